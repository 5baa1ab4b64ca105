//! Faults that change bytes on a disk without an error: under a running node, and together with a crash.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::i64_at;
use rocketmq_codec::message::{RecordParts, decode_record};
use rocketmq_codec::request_code::DELETE_TOPIC_IN_BROKER;
use rocketmq_env::Fs;
use rocketmq_store::{Fault, record_hash};

use crate::client::{Attempt, Client, until};
use crate::cluster::Cluster;
use crate::disk::{Disk, Flip, STORE};
use crate::faults::{Faults, cut_power, replace_disk};
use crate::kernel::random::{millis, number, one_in, pick};
use crate::kernel::{self, Host};
use crate::workloads::create_topic;
use crate::workloads::ledger::pull;
use crate::workloads::message::{Message, name_of};

const QUEUES: usize = 3;
/// Where the checkpoint has the position up to which the log is flushed.
const FLUSHED_POSITION_AT: usize = 4_080;

static TOPICS: AtomicU64 = AtomicU64::new(0);
/// The file and the byte of each flip in the only copy of a record. Its fillers can outlast the disk that has it.
static LOST: Mutex<Vec<(PathBuf, u64)>> = Mutex::new(Vec::new());

/// In a cluster that is well. The workloads go on reading, and another node may have to copy the log meanwhile. Whoever
/// finds the damage, it has to be repaired.
pub(crate) fn flip_bits(faults: &mut Faults<'_>, host: Host) {
    faults.heal();
    faults.cluster.settle();
    let disk = faults.cluster.node(host).disk.clone();
    let mut places: Vec<_> = (0..number(1..6)).filter_map(|_| disk.place_in_log()).collect();
    let queue_flips = number(0..4);
    // The files of a queue also have the entries of expired messages, which nothing reads.
    if !faults.cluster.plan.expires {
        places.extend((0..queue_flips).filter_map(|_| disk.place_in_queue()));
    }
    wait_for_flush(faults.cluster);
    let flips: Vec<_> = places.into_iter().filter_map(|(path, at)| disk.flip(path, at)).collect();
    if one_in(2) {
        let other = faults.another(host);
        replace_disk(faults, other);
        faults.heal();
    }
    await_repair(faults.cluster, host, flips);
}

/// A node crashes, and its log is damaged when it starts again, in the records of any topic. Often the others crash
/// with it, so that it may be elected before its repair. The workloads must miss nothing.
pub(crate) fn damage_crashed_replica(faults: &mut Faults<'_>, host: Host) {
    faults.heal();
    faults.cluster.settle();
    let disk = faults.cluster.node(host).disk.clone();
    // So that a power cut takes from the others none of the records that are damaged here.
    let copied_end = records_of(&disk).last().map_or(0, |last| last.range.end);
    wait_for_flush(faults.cluster);
    let crashing = if one_in(2) { faults.cluster.hosts() } else { vec![host] };
    crash(faults, host);
    crashing.into_iter().for_each(|other| faults.cluster.node(other).kill());

    let mut records = flushed_records_of(&disk);
    let others: Vec<_> = faults.cluster.nodes.iter().filter(|node| node.host != host).collect();
    records.retain(|record| record.range.end <= copied_end && others.iter().all(|node| record.is_on(&node.disk)));
    let mut flips = Vec::new();
    for record in choose(&records) {
        // The end of the log is lost if only zeros are left of it.
        let is_last = flushed_position(&disk) <= record.range.end + record.bytes.len() as u64;
        flips.extend(if is_last || one_in(2) { record.flip_bit(&disk) } else { record.zero(&disk) });
    }
    faults.heal();
    await_repair(faults.cluster, host, flips);
}

/// A single broker crashes, and has damage in a topic of this fault. It has to start, report exactly those messages,
/// serve all others, and give new offsets to new ones.
pub(crate) fn damage_crashed_broker(faults: &mut Faults<'_>, host: Host) {
    faults.heal();
    faults.cluster.settle();
    let (plan, topic) = (faults.cluster.plan, format!("Damaged{}", TOPICS.fetch_add(1, Ordering::Relaxed)));
    let (mut client, disk) = (Client::new(plan, None), faults.cluster.node(host).disk.clone());
    until(|| create_topic(&mut client, &topic, QUEUES, ""));
    for index in 0..number(3..12) {
        let mut message = Message::new(&topic, &format!("{topic}-{index}"), number(0..QUEUES as u64) as usize);
        until(|| message.send(&mut client));
        kernel::sleep(millis(0..50));
    }
    wait_for_flush(faults.cluster);
    crash(faults, host);

    let mut sent = flushed_records_of(&disk);
    sent.retain(|record| record.topic == topic);
    let (lost, mut flips) = (choose(&sent), Vec::new());
    for record in &lost {
        // Only a later message of its queue is sure to show which message the zeros were.
        let is_followed =
            |later: &Record| later.queue == record.queue && later.offset > record.offset && !lost.contains(&later);
        let is_alone =
            lost.iter().all(|other| other == record || other.range.start.abs_diff(record.range.start) > 4_096);
        let may_vanish = is_alone && sent.iter().any(is_followed);
        flips.extend(if may_vanish && one_in(2) { record.zero(&disk) } else { record.flip_bit(&disk) });
    }
    faults.heal();
    for _ in 0..number(1..3) {
        faults.cluster.settle();
        sent.iter().for_each(|record| until(|| record.check(&mut client, lost.contains(&record))));
        if one_in(2) {
            crash(faults, host);
        } else {
            faults.cluster.node(host).stop();
        }
    }
    faults.cluster.settle();
    for queue in 0..QUEUES {
        let count = sent.iter().filter(|record| record.queue == queue).count() as i64;
        let end = until(|| pull(&mut client, &topic, (queue, false), 0, 0)).number("maxOffset");
        assert!(end == count, "{topic}/{queue} had {count} messages, and continues at offset {end}");
    }

    // The operator restores the file, so that the checks at the end of the run find nothing of this.
    until(|| client.call(DELETE_TOPIC_IN_BROKER, &[("topic", &topic)], &[]));
    faults.cluster.node(host).stop();
    assert!(flips.iter().all(|flip| disk.has(flip)), "the damaged bytes were not kept");
    disk.beyond_repair.lock().extend(flips);
    disk.undo_flips_beyond_repair();
}

fn wait_for_flush(cluster: &Cluster) {
    kernel::sleep(Duration::from_millis(cluster.plan.save_ms + 500));
}

/// A kill or a power cut. That spares checkpoint and checksums: without them, some damage cannot be detected
/// (internals/storage.md).
fn crash(faults: &mut Faults<'_>, host: Host) {
    let node = faults.cluster.node(host);
    node.kill();
    if one_in(2) {
        ["checkpoint", "checksums"].iter().flat_map(|name| node.disk.list(name)).for_each(|path| node.disk.sync(&path));
        cut_power(faults, host);
    }
}

/// Returns once each flip is repaired of which another node has a copy.
fn await_repair(cluster: &mut Cluster, host: Host, flips: Vec<Flip>) {
    let disk = cluster.node(host).disk.clone();
    // Retention may have deleted all other copies.
    let has_copy =
        |flip: &Flip| cluster.nodes.iter().any(|node| node.host != host && !node.disk.list(&flip.0).is_empty());
    until(|| {
        flips
            .iter()
            .find(|flip| disk.has(flip) && has_copy(flip))
            .map_or(Ok(()), |flip| Err(format!("{flip:?} is not repaired")))
    });
    for flip in flips.into_iter().filter(|flip| disk.has(flip)) {
        LOST.lock().push((flip.0.clone(), flip.1));
        disk.beyond_repair.lock().push(flip);
    }
}

/// Whether `store verify` has found a filler for a record of which no node had a good copy. A new replica gets one from
/// a master that has the damage.
pub(crate) fn is_filler_for_lost_record(Fault { file, offset, what }: &Fault) -> bool {
    let Some((len, _)) = what.split_once(" bytes are damaged: a filler ") else { return false };
    let filler = *offset..offset + len.parse::<u64>().unwrap();
    LOST.lock().iter().any(|(path, at)| path == file && filler.contains(at))
}

/// A few, and mostly recent ones, because recovery reads those.
fn choose(records: &[Record]) -> Vec<&Record> {
    let mut chosen = Vec::new();
    for _ in 0..number(1..5).min(records.len() as u64) {
        let reach = records.len().min(pick(&[1, 5, 30, 1_000]));
        let record = &records[records.len() - 1 - number(0..reach as u64) as usize];
        if !chosen.contains(&record) {
            chosen.push(record);
        }
    }
    chosen
}

/// A record as it is on a disk.
#[derive(PartialEq)]
struct Record {
    file: PathBuf,
    /// Where it begins in that file.
    at: u64,
    /// Where it is in the log.
    range: Range<u64>,
    bytes: Vec<u8>,
    topic: String,
    queue: usize,
    offset: i64,
    name: String,
}

fn records_of(disk: &Disk) -> Vec<Record> {
    let mut records = Vec::new();
    for file in disk.list("commitlog") {
        let (bytes, mut at) = (disk.files.read(&file, 1 << 20).unwrap_or_default(), 0);
        while let Ok((record, len)) = decode_record(&bytes[at..], true) {
            let start = record.physical_offset as u64;
            records.push(Record {
                file: file.clone(),
                at: at as u64,
                range: start..start + len as u64,
                bytes: bytes[at..at + len].to_vec(),
                topic: record.topic.to_string(),
                queue: record.queue_id as usize,
                offset: record.queue_offset,
                name: name_of(&record),
            });
            at += len;
        }
    }
    records.sort_by_key(|record| record.range.start);
    records
}

fn flushed_position(disk: &Disk) -> u64 {
    let checkpoint = disk.files.read(&Path::new(STORE).join("checkpoint"), 1 << 20).unwrap_or_default();
    i64_at(&checkpoint, FLUSHED_POSITION_AT).unwrap_or(0) as u64
}

fn flushed_records_of(disk: &Disk) -> Vec<Record> {
    let flushed = flushed_position(disk);
    records_of(disk).into_iter().filter(|record| record.range.end <= flushed).collect()
}

impl Record {
    fn is_on(&self, disk: &Disk) -> bool {
        let file = disk.files.read(&self.file, 1 << 20).unwrap_or_default();
        file.get(self.at as usize..).is_some_and(|rest| rest.starts_with(&self.bytes))
    }

    /// Most bytes are in the body, but head and topic matter more.
    fn flip_bit(&self, disk: &Disk) -> Vec<Flip> {
        let (len, parts) = (self.bytes.len(), RecordParts::of(&self.bytes).unwrap());
        let topic_at = parts.body_offset + parts.body.len();
        let part = pick(&[0..len, 0..40, 0..parts.body_offset, topic_at..topic_at + parts.topic.len() + 3]);
        trace!("damages {}/{} at offset {}", self.topic, self.queue, self.offset);
        let at = number(part.start as u64..part.end as u64);
        let mut flips = Vec::from_iter(disk.flip(self.file.clone(), self.at + at));
        // The broker promises to find all but one in 65,000 flips outside the body.
        let body = parts.body_offset as u64..topic_at as u64;
        if !body.contains(&at) && !body.is_empty() && self.hash_on(disk) == Some(record_hash(&parts)) {
            flips.extend(disk.flip(self.file.clone(), self.at + body.start));
        }
        flips
    }

    fn hash_on(&self, disk: &Disk) -> Option<u32> {
        let file = disk.files.read(&self.file, 1 << 20).ok()?;
        let bytes = file.get(self.at as usize..)?.get(..self.bytes.len())?;
        RecordParts::of(bytes).ok().map(|parts| record_hash(&parts))
    }

    fn zero(&self, disk: &Disk) -> Vec<Flip> {
        trace!("zeroes {}/{} at offset {}", self.topic, self.queue, self.offset);
        let set_bytes = (self.at..).zip(&self.bytes).filter(|(_, byte)| **byte != 0);
        set_bytes.filter_map(|(at, byte)| disk.corrupt(self.file.clone(), at, *byte)).collect()
    }

    fn check(&self, client: &mut Client, is_lost: bool) -> Attempt {
        let Self { topic, queue, offset, name, .. } = self;
        let response = pull(client, topic, (*queue, false), *offset, 0)?;
        let is_reported = response.0.remark.as_deref() == Some("MESSAGE_DAMAGED");
        let served = response.records().first().map(name_of);
        assert!(is_reported == is_lost, "{topic}/{queue} at {offset}: lost is {is_lost}, reported is {is_reported}");
        assert!(is_lost || served.as_ref() == Some(name), "{topic}/{queue} has {served:?} in place of {name}");
        Ok(())
    }
}
