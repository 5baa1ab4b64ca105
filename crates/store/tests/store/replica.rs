//! Copying a log to a replica, and cutting it there.

use std::path::Path;
use std::sync::Arc;

use rocketmq_codec::message::MessageRecord;
use rocketmq_env::{FaultFs, VirtualClock};
use rocketmq_store::{Epoch, EpochFile, MessageStore, StoreConfig, StoreError, common_end};

use crate::common::{START_MS, open_os, open_with, put, put_tagged, read_all, small};

fn open(fs: &FaultFs) -> Arc<MessageStore> {
    open_with(small("/store"), fs, &Arc::new(VirtualClock::new(START_MS))).unwrap()
}

/// Puts messages with the key `name`, and returns where each ends.
fn fill(store: &MessageStore, name: &str, count: usize) -> Vec<i64> {
    let put = |n| put_tagged(store, "T", 0, format!("{name}{n:100}").as_bytes(), &format!("KEYS\u{1}{name}\u{2}"));
    (0..count).map(|n| put(n).unwrap().1.end).collect()
}

fn copy(from: &MessageStore, to: &MessageStore, mut position: i64, step: usize) -> Result<(), StoreError> {
    let mut bytes = Vec::new();
    while from.read_log(position + bytes.len() as i64, step, &mut bytes)? > 0 {
        let mut done = to.compare_copy(position, &bytes)?;
        if position + done as i64 >= to.max_physical_offset() {
            done += to.append_copy(position + done as i64, &bytes[done..], |_| false)?;
        }
        bytes.drain(..done);
        position += done as i64;
    }
    Ok(())
}

#[test]
fn a_log_is_copied_in_pieces_of_any_size_from_any_file_and_can_be_continued() {
    let master = open(&FaultFs::new());
    fill(&master, "a", 60);
    for (start, step) in [(0, 7), (0, 10_000), (8192, 333)] {
        let fs = FaultFs::new();
        let slave = open(&fs);
        copy(&master, &slave, start, step).unwrap();
        copy(&master, &slave, start, step).unwrap();
        let first = slave.min_offset("T", 0).unwrap() as usize;
        assert_eq!((first > 0, read_all(&slave, "T", 0)), (start > 0, read_all(&master, "T", 0).split_off(first)));
        assert_eq!(put(&slave, "T", 0, b"next").unwrap().0.queue_offset, 60);
        slave.flush().unwrap();
        fs.power_cut(1);
        assert_eq!(read_all(&open(&fs), "T", 0).len(), 61 - first);
    }
}

#[test]
fn a_copy_that_begins_later_never_claims_to_have_the_start_of_the_log() {
    let (master, fs) = (open(&FaultFs::new()), FaultFs::new());
    fill(&master, "a", 60);
    let (slave, mut bytes, mut starts) = (open(&fs), Vec::new(), Vec::new());
    master.read_log(8192, 1000, &mut bytes).unwrap();
    let note_start = |_: &MessageRecord<'_>| {
        starts.push(slave.min_physical_offset());
        false
    };
    slave.append_copy(8192, &bytes, note_start).unwrap();
    starts.dedup();
    assert_eq!(starts, [8192]);
}

#[test]
fn another_history_another_file_size_and_damage_are_refused() {
    let (master, slave) = (open(&FaultFs::new()), open(&FaultFs::new()));
    let shared = fill(&master, "a", 3)[2];
    copy(&master, &slave, 0, 100).unwrap();
    fill(&master, "b", 30);
    let mut bytes = Vec::new();
    master.read_log(shared, 1000, &mut bytes).unwrap();
    bytes[100] ^= 1;
    assert!(matches!(slave.append_copy(shared, &bytes, |_| false), Err(StoreError::BadCopy { .. })));
    fill(&slave, "c", 1);
    assert!(matches!(copy(&master, &slave, 0, 100), Err(StoreError::Diverged { position }) if position == shared));
    let config = StoreConfig { commit_log_segment_bytes: 8192, ..small("/store") };
    let other = open_with(config, &FaultFs::new(), &Arc::new(VirtualClock::new(START_MS))).unwrap();
    assert!(copy(&master, &other, 0, 100).unwrap_err().to_string().contains("mappedFileSizeCommitLog"));
}

#[test]
fn a_recreated_topic_starts_again_on_the_replica() {
    let fs = FaultFs::new();
    let (master, slave) = (open(&FaultFs::new()), open(&fs));
    fill(&master, "old", 3);
    master.delete_topics(&["T"]).unwrap();
    put(&master, "T", 1, b"first").unwrap();
    put(&master, "T", 0, b"second").unwrap();
    copy(&master, &slave, 0, 4096).unwrap();
    let check = |store: &MessageStore| {
        assert_eq!([read_all(store, "T", 1), read_all(store, "T", 0)].concat(), [&b"first"[..], b"second"])
    };
    check(&slave);
    fs.kill_process();
    check(&open(&fs));
}

#[test]
fn a_cut_takes_queue_entries_and_keys_along() {
    for kept in [0, 1, 20, 45] {
        let fs = FaultFs::new();
        let store = open(&fs);
        let ends = [vec![0], fill(&store, "a", 60)].concat();
        let found = |store: &MessageStore, key| store.query("T", key, 64, 0, i64::MAX).unwrap().physical_offsets.len();
        assert_eq!(found(&store, "a"), 60);
        store.truncate(ends[kept] + 5).unwrap();
        assert_eq!(store.max_physical_offset(), ends[kept]);
        fill(&store, "b", 3);
        let check = |store: &MessageStore| {
            assert_eq!((found(store, "a"), found(store, "b"), read_all(store, "T", 0).len()), (kept, 3, kept + 3))
        };
        check(&store);
        store.flush().unwrap();
        fs.power_cut(kept as u64);
        check(&open(&fs));
    }
}

#[test]
fn a_power_cut_during_a_cut_keeps_the_head_and_after_it_brings_nothing_back() {
    let filled = FaultFs::new();
    let store = open(&filled);
    let (ends, all) = (fill(&store, "a", 70), read_all(&store, "T", 0));
    store.close().unwrap();
    let mut finished = 0;
    for calls in 0.. {
        let fs = filled.fork();
        let store = open(&fs);
        fs.power_off_at(fs.calls() + calls);
        let is_cut = store.truncate(ends[24]).is_ok();
        fs.power_cut(calls);
        drop(store);
        let left = read_all(&open(&fs), "T", 0);
        assert!(
            all.starts_with(&left) && left.len() >= 25 && (!is_cut || left.len() == 25),
            "{} after {calls}",
            left.len()
        );
        finished += usize::from(is_cut);
        if finished == 8 {
            break;
        }
    }
}

#[test]
fn epochs_survive_a_power_cut_and_tell_where_histories_part() {
    let epochs = [(1, 0), (2, 100), (3, 100)].map(|(number, start)| Epoch { number, start });
    let fs = FaultFs::new();
    EpochFile::load(fs.process(), Path::new("/store")).unwrap().replace(&epochs).unwrap();
    fs.power_cut(1);
    let file = EpochFile::load(fs.process(), Path::new("/store")).unwrap();
    assert_eq!((file.up_to(100), file.up_to(99).len()), (epochs.to_vec(), 1));
    assert_eq!(common_end((&epochs[..2], 150), (&epochs, 300)), Some(100));
    assert_eq!(common_end((&epochs, 150), (&epochs, 300)), Some(150));
    assert_eq!(common_end((&epochs[..1], 150), (&epochs[1..], 300)), None);
}

#[test]
fn readers_of_mapped_files_see_whole_messages_while_the_log_is_cut() {
    let directory = tempfile::TempDir::new().unwrap();
    let often = std::time::Duration::from_millis(2);
    let config = StoreConfig {
        flush_interval_consume_queue: often,
        flush_consume_queue_thorough_interval: often,
        ..small(&directory)
    };
    let store = open_os(config.clone());
    std::thread::scope(|scope| {
        let cutting = scope.spawn(|| (0..12).for_each(|_| store.truncate(fill(&store, "a", 30)[1]).unwrap()));
        while !cutting.is_finished() {
            let (_, messages) = crate::common::get(&store, "T", 0, 10);
            assert!(messages.iter().all(|(_, body)| body.len() == 101));
            store.query("T", "a", 64, 0, i64::MAX).unwrap();
        }
    });
    store.close().unwrap();
    let store = open_os(config);
    assert_eq!(
        (read_all(&store, "T", 0).len(), store.query("T", "a", 64, 0, i64::MAX).unwrap().physical_offsets.len()),
        (24, 24)
    );
}
