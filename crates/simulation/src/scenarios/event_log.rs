//! An application's store, with two threads that append at expected offsets and truncate, and another process that
//! follows it. Each life ends with a kill, a power cut or a close.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker::EmbeddedStore;
use rocketmq_codec::body::TopicConfigSerializeWrapper;
use rocketmq_codec::json;
use rocketmq_env::{Fs, SystemClock};
use rocketmq_store::{
    FileSizes, HostAddr, MessageStore, PutBatch, PutMessage, ReadSource, StoreConfig, StoreError, StoreReader,
};

use crate::disk::{Disk, STORE};
use crate::kernel::{self, Host, random};

const HOST: Host = 1;
const LIVES: u64 = 25;
const QUEUES: [(&str, i32); 3] = [("Events", 0), ("Events", 1), ("Solo", 0)];

/// What the application knows of a queue.
#[derive(Default)]
struct Known {
    /// The bodies that have to survive, by offset: those that were flushed, or that the reader has seen.
    durable: BTreeMap<i64, String>,
    /// The highest offset of a truncation that has begun, and of one that has ended.
    truncating_to: i64,
    truncated_to: i64,
}

#[derive(Default)]
struct Model {
    queues: [Known; QUEUES.len()],
    conflicts: u64,
    freed_bytes: u64,
    followed: u64,
}

type Shared = Arc<Mutex<Model>>;

pub(super) fn run() {
    let disk = Disk::new();
    let model = Shared::default();
    for life in 0..=LIVES {
        let is_last = life == LIVES;
        let is_stopping = Arc::new(AtomicBool::new(false));
        let fs = disk.mount();
        let of_writer = Arc::clone(&model);
        let stops = Arc::clone(&is_stopping);
        let writer = kernel::spawn(HOST, "writer", move || write(fs, &of_writer, life, &stops));
        // Otherwise there may be no directory to read.
        kernel::sleep(random::millis(if life == 0 { 500..501 } else { 0..60 }));
        let fs = disk.files.process_with(|_, _| kernel::preempt());
        let of_reader = Arc::clone(&model);
        let reader = kernel::spawn(HOST, "reader", move || follow(fs, &of_reader, life));
        kernel::sleep(random::millis(10..900));
        if is_last || random::one_in(5) {
            is_stopping.store(true, Ordering::Release);
            while kernel::is_alive(writer) {
                kernel::sleep(Duration::from_millis(10));
            }
        }
        kernel::kill(writer);
        kernel::kill(reader);
        if !random::one_in(3) {
            trace!("FAULT the power fails");
            disk.files.power_cut(random::number(0..u64::MAX));
        }
    }
    let bytes = disk.files.read(&Path::new(STORE).join("config/topics.json"), u64::MAX).unwrap();
    let table: TopicConfigSerializeWrapper = json::from_slice(&bytes).unwrap();
    let counts: Vec<_> = table.topic_config_table.values().map(|topic| topic.read_queue_nums).collect();
    assert_eq!(counts, [2, 1]);
    let Model { conflicts, freed_bytes, followed, .. } = *model.lock();
    assert!(conflicts > 0 && freed_bytes > 0 && followed > 0, "not staged: {conflicts} {freed_bytes} {followed}");
}

fn config() -> StoreConfig {
    let mut config = StoreConfig::new(STORE);
    config.commit_log_segment_bytes = 4_096;
    config.consume_queue_segment_bytes = 200;
    config.max_hash_slot_num = 16;
    config.max_index_num = 64;
    config.flush_interval_commit_log = Duration::from_millis(40);
    config.retention.file_reserved_time = Duration::MAX;
    config.retention.clean_file_forcibly_enable = Some(false);
    config
}

fn write(fs: Arc<dyn Fs>, model: &Shared, life: u64, is_stopping: &AtomicBool) {
    let embedded = EmbeddedStore::open(config(), fs, Arc::new(SystemClock::new())).unwrap();
    check_recovered(embedded.store(), model);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !is_stopping.load(Ordering::Acquire) {
                    let index = random::index(QUEUES.len());
                    if random::one_in(6) {
                        truncate(embedded.store(), model, index);
                    } else {
                        append(&embedded, model, index, life);
                    }
                }
            });
        }
    });
    embedded.close().unwrap();
}

fn check_recovered(store: &MessageStore, model: &Shared) {
    for (index, (topic, queue_id)) in QUEUES.into_iter().enumerate() {
        let min = store.min_offset(topic, queue_id).unwrap();
        let max = store.max_offset(topic, queue_id).unwrap();
        let bodies = bodies_from(store, index, min);
        assert_eq!(bodies.len() as i64, max - min, "{topic}/{queue_id} has a gap");
        let known = &model.lock().queues[index];
        assert!((known.truncated_to..=known.truncating_to).contains(&min), "{topic}/{queue_id} begins at {min}");
        for (offset, body) in known.durable.range(min..) {
            assert_eq!(bodies.get(offset), Some(body), "{topic}/{queue_id} has lost offset {offset}");
        }
    }
}

/// Each body names the offset that its put has expected, so it shows a put that has lost a race unnoticed.
fn bodies_from(store: &MessageStore, index: usize, mut offset: i64) -> BTreeMap<i64, String> {
    let (topic, queue_id) = QUEUES[index];
    let mut bodies = BTreeMap::new();
    loop {
        let found = store.get_each(topic, queue_id, offset, 32, usize::MAX, None, |record| {
            bodies.insert(record.queue_offset(), String::from_utf8(record.body.to_vec()).unwrap());
        });
        let found = found.unwrap();
        assert!(!found.is_damaged, "{topic}/{queue_id} is damaged at {offset}");
        if found.next_begin_offset <= offset {
            break;
        }
        offset = found.next_begin_offset;
    }
    for (offset, body) in &bodies {
        assert!(body.starts_with(&format!("{offset} ")), "{topic}/{queue_id} has {body:?} at offset {offset}");
    }
    bodies
}

fn append(embedded: &EmbeddedStore, model: &Shared, index: usize, life: u64) {
    let (topic, queue_id) = QUEUES[index];
    let store = embedded.store();
    let queue = embedded.queue(topic, queue_id).unwrap();
    let expected = store.max_offset(topic, queue_id).unwrap();
    kernel::sleep(random::millis(0..8));
    let end = expected + random::number(1..4) as i64;
    let tail = random::number(0..u64::MAX);
    let body_at = |offset| format!("{offset} {tail} life={life} more={}", offset + 1 < end);
    let mut batch = PutBatch::new();
    batch.expect_offset(expected);
    for offset in expected..end {
        let host = HostAddr { ip: [127, 0, 0, 1].into(), port: 1 };
        let message = PutMessage {
            queue: &queue,
            flag: 0,
            sys_flag: 0,
            born_timestamp: 0,
            born_host: host,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: &body_at(offset).into_bytes(),
            properties: "KEYS\u{1}key\u{2}",
        };
        batch.push(store, &message).unwrap();
    }
    match store.put(&mut batch) {
        Err(StoreError::UnexpectedOffset { .. }) => return model.lock().conflicts += 1,
        outcome => drop(outcome.unwrap()),
    }
    if random::one_in(4) {
        store.flush().unwrap();
        model.lock().queues[index].durable.extend((expected..end).map(|offset| (offset, body_at(offset))));
    }
}

/// The queue's last messages stand for the snapshot, which may not be flushed yet.
fn truncate(store: &MessageStore, model: &Shared, index: usize) {
    let (topic, queue_id) = QUEUES[index];
    let snapshot = bodies_from(store, index, (store.max_offset(topic, queue_id).unwrap() - 2).max(0));
    let Some((&last, _)) = snapshot.last_key_value() else { return };
    let before = last + 1 - random::number(0..3).min(last as u64) as i64;
    {
        let known = &mut model.lock().queues[index];
        known.truncating_to = known.truncating_to.max(before);
    }
    let dropped = store.drop_before(topic, queue_id, before).unwrap();
    let model = &mut *model.lock();
    model.freed_bytes += dropped.freed_bytes;
    let known = &mut model.queues[index];
    known.truncated_to = known.truncated_to.max(before);
    known.durable.extend(snapshot);
}

fn follow(fs: Arc<dyn Fs>, model: &Shared, life: u64) {
    let clock = Arc::new(SystemClock::new());
    let source = ReadSource { config: config(), sizes: FileSizes::default(), is_replica: false, fs, clock };
    let reader = StoreReader::open(source).unwrap();
    let mut ends = [0; QUEUES.len()];
    loop {
        for (index, (topic, queue_id)) in QUEUES.into_iter().enumerate() {
            let store = reader.store();
            let min = store.min_offset(topic, queue_id).unwrap();
            let max = store.max_offset(topic, queue_id).unwrap();
            assert!(max >= ends[index], "{topic}/{queue_id} has gone back from {} to {max}", ends[index]);
            let bodies = bodies_from(&store, index, ends[index]);
            let model = &mut *model.lock();
            let known = &mut model.queues[index];
            assert!(min <= known.truncating_to, "the reader finds that {topic}/{queue_id} begins at {min}");
            let mut kept = ends[index].max(known.truncating_to)..max;
            assert!(kept.all(|offset| bodies.contains_key(&offset)), "the reader misses a message of {topic}");
            // A crash may have left a part of an earlier life's last batch.
            let is_inside_batch = |(_, body): (_, &String)| body.ends_with(&format!("life={life} more=true"));
            assert!(!bodies.last_key_value().is_some_and(is_inside_batch), "the reader sees a part of a batch");
            ends[index] = max;
            // Before this life's writer has recovered, the reader may see what a kill has left in the page cache.
            for (offset, body) in bodies.into_iter().filter(|(_, body)| body.contains(&format!("life={life} "))) {
                model.followed += 1;
                known.durable.insert(offset, body);
            }
        }
        kernel::sleep(random::millis(1..30));
        if let Some(advance) = reader.prepare().unwrap() {
            reader.advance(advance);
        }
    }
}
