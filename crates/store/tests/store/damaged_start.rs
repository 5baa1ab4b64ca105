//! A store starts with damage in its log, after any kind of stop. It keeps the bytes, names the messages, and uses no
//! offset twice.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{Clock, FaultFs, Fs, OpenMode, VirtualClock};
use rocketmq_store::{Damage, MessageStore, rebuild, verify};

use crate::common::lockstep::Lockstep;
use crate::common::*;

/// `Quiet` gets one message, in the middle of the log. One flipped bit turns each of the others into another one.
const QUEUES: [(&str, i32); 4] = [("T0", 0), ("T0", 1), ("T1", 0), ("Quiet", 0)];
const COUNT: usize = 40;
const QUIET: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    Clean,
    /// After the log was flushed, and before the queues were written.
    Kill,
    /// The same, with a checkpoint that is up to date on the disk, but no checksums.
    PowerCut,
    /// After the queues were written, but before the checkpoint knew.
    KillWithQueues,
    /// After the checkpoint knew of the queues, but before the checksums were saved.
    KillWithCheckpoint,
}

#[derive(Debug, Clone)]
struct Sent {
    queue: usize,
    offset: i64,
    record: Range<i64>,
}

struct Scene {
    fs: FaultFs,
    sent: Vec<Sent>,
}

/// Its threads are asleep, so nothing is written or flushed unless the test asks for it.
fn open(fs: &FaultFs) -> Arc<MessageStore> {
    Lockstep::open(small("/store"), fs, START_MS).unwrap().store
}

fn body(number: usize) -> Vec<u8> {
    format!("{number:03}{}", "b".repeat(130)).into_bytes()
}

fn send(store: &MessageStore, number: usize) -> Sent {
    let queue = if number == QUIET { 3 } else { number % 3 };
    let (topic, queue_id) = QUEUES[queue];
    let (outcome, ticket) = put_tagged(store, topic, queue_id, &body(number), "TAGS\u{1}t\u{2}").unwrap();
    Sent { queue, offset: outcome.queue_offset, record: outcome.physical_offset..ticket.end }
}

fn log_file(position: i64) -> (PathBuf, u64) {
    (format!("/store/commitlog/{:020}", position - position % 4096).into(), position as u64 % 4096)
}

impl Scene {
    fn stopped(stop: Stop) -> Self {
        let (fs, checkpoint) = (FaultFs::new(), Path::new("/store/checkpoint"));
        let store = open(&fs);
        let mut sent = vec![send(&store, 0), send(&store, 1)];
        store.close().unwrap();
        let store = open(&fs);
        sent.extend((2..COUNT).map(|number| send(&store, number)));
        store.flush().unwrap();
        let before_queues = fs.read(checkpoint, 4096).unwrap();
        let saved_checksums = Path::new("/store/checksums.json");
        let before_checksums = fs.read(saved_checksums, 4096).unwrap();
        match stop {
            Stop::Clean | Stop::KillWithQueues | Stop::KillWithCheckpoint => store.close().unwrap(),
            Stop::Kill | Stop::PowerCut => fs.kill_process(),
        }
        drop(store);
        if stop == Stop::KillWithQueues {
            fs.open(checkpoint, OpenMode::ReadWrite).unwrap().write_all_at(&before_queues, 0).unwrap();
            drop(fs.open(Path::new("/store/abort"), OpenMode::CreateNew).unwrap());
        }
        if stop == Stop::KillWithCheckpoint {
            fs.remove_file(saved_checksums).unwrap();
            fs.open(saved_checksums, OpenMode::CreateNew).unwrap().write_all_at(&before_checksums, 0).unwrap();
            drop(fs.open(Path::new("/store/abort"), OpenMode::CreateNew).unwrap());
        }
        if stop == Stop::PowerCut {
            fs.open(checkpoint, OpenMode::ReadWrite).unwrap().sync_all().unwrap();
            fs.power_cut(1);
            fs.remove_file(Path::new("/store/checksums/00000000000000000000")).unwrap();
        }
        Self { fs, sent }
    }

    fn fork(&self) -> Self {
        Self { fs: self.fs.fork(), sent: self.sent.clone() }
    }

    fn flip(&self, position: i64, mask: u8) {
        let (file, at) = log_file(position);
        self.fs.corrupt(&file, at, mask).unwrap();
    }

    fn overwrite(&self, range: Range<i64>, byte: u8) {
        for position in range {
            let (file, at) = log_file(position);
            self.fs.open(&file, OpenMode::ReadWrite).unwrap().write_all_at(&[byte], at).unwrap();
        }
    }

    fn log(&self) -> Vec<Vec<u8>> {
        (0..3).map(|file| self.fs.read(&log_file(file * 4096).0, 4096).unwrap()).collect()
    }

    fn count_in(&self, queue: usize) -> i64 {
        self.sent.iter().filter(|sent| sent.queue == queue).count() as i64
    }

    /// Exactly the messages with these numbers are reported as damaged, and all others are there.
    fn assert_lacks(&self, store: &MessageStore, lost: &[usize], context: &str) {
        for (number, Sent { queue, offset, .. }) in self.sent.iter().enumerate() {
            let (result, found) = get(store, QUEUES[*queue].0, QUEUES[*queue].1, *offset);
            let expected = (!lost.contains(&number)).then(|| (*offset, body(number)));
            assert_eq!(
                (found.first(), result.is_damaged),
                (expected.as_ref(), expected.is_none()),
                "{number}: {context}"
            );
        }
    }

    /// The same, and new messages continue where the log and each queue had ended.
    fn assert_continues(&self, store: &MessageStore, lost: &[usize], context: &str) {
        self.assert_lacks(store, lost, context);
        assert_eq!(store.max_physical_offset(), self.sent[COUNT - 1].record.end, "{context}");
        for (queue, (topic, queue_id)) in QUEUES.into_iter().enumerate() {
            let (outcome, _) = put(store, topic, queue_id, b"new").unwrap();
            assert_eq!(outcome.queue_offset, self.count_in(queue), "{topic}/{queue_id}: {context}");
        }
        assert_eq!(store.queues().len(), QUEUES.len(), "{context}");
    }

    fn rebuild(&self) {
        let clock: Arc<dyn Clock> = Arc::new(VirtualClock::new(START_MS));
        rebuild(&small("/store"), &self.fs.process(), &clock, |_, _| ()).unwrap();
    }

    fn faults(&self) -> Vec<String> {
        let report = verify(&small("/store"), &self.fs.process(), |_, _| ()).unwrap();
        report.faults.into_iter().map(|fault| fault.what).collect()
    }
}

#[test]
fn a_flip_in_any_byte_of_a_record_costs_that_message_alone_after_a_kill() {
    let stopped = Scene::stopped(Stop::Kill);
    // In the middle of a queue, the only one of its queue, and the last of the log.
    for number in [10, QUIET, COUNT - 1] {
        let record = stopped.sent[number].record.clone();
        for position in record.clone().filter(|at| !(record.start + 90..record.end - 20).contains(at)) {
            let (scene, context) = (stopped.fork(), format!("byte {} of {number}", position - record.start));
            scene.flip(position, if number == QUIET { 1 << (position % 8) } else { 1 });
            let (before, store) = (scene.log(), open(&scene.fs));
            assert_eq!(store.damage(), [(Damage::Log(record.start, record.end), false)], "{context}");
            assert!(scene.log() == before, "{context}");
            scene.assert_continues(&store, &[number], &context);
        }
    }
}

#[test]
fn a_flip_in_a_body_or_a_length_costs_that_message_alone_after_a_power_cut_has_taken_the_checksums() {
    let stopped = Scene::stopped(Stop::PowerCut);
    for number in [10, QUIET, COUNT - 1] {
        for at in [0, 3, 5, 9, 35, 87, 100, 221] {
            let scene = stopped.fork();
            scene.flip(scene.sent[number].record.start + at, 4);
            scene.assert_continues(&open(&scene.fs), &[number], &format!("byte {at} of {number}"));
        }
    }
}

#[test]
fn damage_in_several_places_and_across_the_end_of_a_file_is_named_by_verify_and_outlives_restarts_and_a_rebuild() {
    for stop in [Stop::Clean, Stop::Kill, Stop::KillWithQueues] {
        let (scene, context) = (Scene::stopped(stop), format!("{stop:?}"));
        assert_eq!(scene.sent[17].record.start, 4096);
        scene.overwrite(scene.sent[15].record.start + 50..scene.sent[17].record.start + 50, 0);
        scene.overwrite(scene.sent[25].record.clone(), 0xFF);
        scene.flip(scene.sent[COUNT - 2].record.start + 27, 1);
        let (lost, faults) = ([15, 16, 17, 25, COUNT - 2], scene.faults());
        assert_eq!(faults.len(), 4, "{context}: {faults:?}");
        assert!(faults[2].ends_with("(message 8 in queue 1 of topic T0)"), "{context}: {faults:?}");
        let store = open(&scene.fs);
        scene.assert_lacks(&store, &lost, &context);
        let found = store.damage();
        assert_eq!(found.len(), if stop == Stop::Clean { 0 } else { 4 }, "{context}");
        store.close().unwrap();
        let store = open(&scene.fs);
        assert_eq!(store.damage(), found, "{context}");
        store.close().unwrap();
        assert_eq!(scene.faults(), faults, "{context}");
        scene.rebuild();
        assert_eq!(scene.faults(), faults, "{context}");
        scene.assert_continues(&open(&scene.fs), &lost, &context);
    }
}

#[test]
fn a_last_record_of_a_queue_that_cannot_be_read_is_known_by_the_entry_that_the_queue_had() {
    for (stop, is_rebuilt) in [(Stop::KillWithQueues, false), (Stop::Clean, true)] {
        let scene = Scene::stopped(stop);
        for number in [QUIET, COUNT - 2] {
            scene.overwrite(scene.sent[number].record.clone(), 0);
        }
        if is_rebuilt {
            scene.rebuild();
        }
        scene.assert_continues(&open(&scene.fs), &[QUIET, COUNT - 2], &format!("{stop:?}"));
    }
}

#[test]
fn each_queue_that_may_have_had_an_unknown_record_skips_its_offset_once() {
    let scene = Scene::stopped(Stop::Kill);
    let record = scene.sent[COUNT - 2].record.clone();
    scene.overwrite(record.clone(), 0);
    // Nothing is put in the first run.
    open(&scene.fs).close().unwrap();
    let store = open(&scene.fs);
    let description = store.describe_damage(&Damage::Log(record.start, record.end)).unwrap();
    assert!(description.contains("up to 1 whose queue is unknown"), "{description}");
    put(&store, "T0", 0, b"new").unwrap();
    store.flush().unwrap();
    scene.fs.kill_process();
    let store = open(&scene.fs);
    scene.assert_lacks(&store, &[COUNT - 2], "after the reservation");
    for (queue, (topic, queue_id)) in QUEUES.into_iter().enumerate() {
        // The first has a record behind the damage, and the new message. The third is the one that had the record.
        let next = scene.count_in(queue) + [1, 1, 0, 1][queue];
        assert_eq!(put(&store, topic, queue_id, b"new").unwrap().0.queue_offset, next, "{queue}");
    }
}

#[test]
fn a_repair_brings_back_the_entries_of_records_that_could_not_be_read() {
    let (scene, peer) = (Scene::stopped(Stop::Kill), open(&Scene::stopped(Stop::Clean).fs));
    for number in [10, QUIET, COUNT - 2] {
        scene.overwrite(scene.sent[number].record.clone(), 0);
    }
    let store = open(&scene.fs);
    while let Some((Damage::Log(start, end), _)) = store.damage().pop() {
        assert!(store.repair_log(start, &peer.read_intact(start, end, 1 << 20).unwrap()).unwrap());
    }
    scene.fs.power_cut(1);
    let store = open(&scene.fs);
    assert_eq!(store.damage(), []);
    scene.assert_continues(&store, &[], "repaired");
    store.close().unwrap();
    assert_eq!(scene.faults(), [""; 0]);
}

#[test]
fn past_the_flushed_position_a_flipped_bit_is_damage_and_a_hole_is_the_end_of_the_log() {
    let fs = FaultFs::new();
    let store = open(&fs);
    let mut sent: Vec<_> = (0..30).map(|number| send(&store, number)).collect();
    store.flush().unwrap();
    sent.extend((30..COUNT).map(|number| send(&store, number)));
    fs.kill_process();
    drop(store);
    let stopped = Scene { fs, sent };
    for (number, at) in [35, COUNT - 1].into_iter().flat_map(|number| [2, 6, 10, 30, 100].map(|at| (number, at))) {
        let scene = stopped.fork();
        scene.flip(scene.sent[number].record.start + at, 0x10);
        scene.assert_continues(&open(&scene.fs), &[number], &format!("byte {at} of {number}"));
    }
    let torn = stopped.sent[35].record.clone();
    for hole in [torn.clone(), torn.start..torn.start + 4, torn.start + 100..torn.start + 150] {
        let scene = stopped.fork();
        scene.overwrite(hole.clone(), 0);
        assert_eq!(scene.faults(), [""; 0], "{hole:?}");
        let store = open(&scene.fs);
        assert_eq!((store.max_physical_offset(), store.damage()), (torn.start, vec![]), "{hole:?}");
    }
}

#[test]
fn a_hole_at_the_length_of_the_properties_is_not_taken_for_a_flip_in_another_length() {
    const PROPERTIES: &str = "TAGS\u{1}tt\u{2}";
    // In one of the two, the total length has the bit that the length of the properties has.
    for body_bytes in [100, 100 + PROPERTIES.len()] {
        let fs = FaultFs::new();
        let store = open(&fs);
        send(&store, 0);
        store.flush().unwrap();
        let (torn, ticket) = put_tagged(&store, "Torn", 0, &vec![b'b'; body_bytes], PROPERTIES).unwrap();
        fs.kill_process();
        drop(store);
        let scene = Scene { fs, sent: Vec::new() };
        scene.overwrite(ticket.end - PROPERTIES.len() as i64 - 2..ticket.end, 0);
        let store = open(&scene.fs);
        assert_eq!((store.max_physical_offset(), store.damage()), (torn.physical_offset, vec![]), "{body_bytes}");
    }
}

#[test]
fn a_truncation_is_not_misled_by_a_damaged_length() {
    let scene = Scene::stopped(Stop::Kill);
    let record = scene.sent[30].record.clone();
    scene.flip(record.start + 3, 0x80);
    let store = open(&scene.fs);
    store.truncate(record.end).unwrap();
    assert_eq!(store.max_physical_offset(), record.end);
    store.truncate(record.end - 1).unwrap();
    assert_eq!((store.max_physical_offset(), store.damage()), (record.start, vec![]));
}

#[test]
fn damage_that_only_a_checksum_shows_is_still_known_after_a_second_kill() {
    let scene = Scene::stopped(Stop::Kill);
    scene.flip(scene.sent[5].record.end - 2, 1);
    for start in ["first start", "second start"] {
        let store = open(&scene.fs);
        scene.assert_lacks(&store, &[5], start);
        store.flush().unwrap();
        scene.fs.kill_process();
    }
}

#[test]
fn a_damaged_head_gets_no_new_checksum_although_recovery_begins_behind_it() {
    const BORN_TIMESTAMP_AT: i64 = 40;
    let scene = Scene::stopped(Stop::KillWithCheckpoint);
    scene.flip(scene.sent[10].record.start + BORN_TIMESTAMP_AT, 1);
    let store = open(&scene.fs);
    send(&store, COUNT);
    store.close().unwrap();
    scene.assert_lacks(&open(&scene.fs), &[10], "after a kill and a clean stop");
}

#[test]
fn zeros_in_the_end_of_the_last_flushed_record_do_not_free_its_offset() {
    let scene = Scene::stopped(Stop::Clean);
    let end = scene.sent[COUNT - 1].record.end;
    scene.overwrite(end - 100..end, 0);
    scene.assert_lacks(&open(&scene.fs), &[COUNT - 1], "a start");
}
