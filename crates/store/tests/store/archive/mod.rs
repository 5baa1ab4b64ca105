//! Retention by topic: messages that expire before their log file does, and messages that outlive it in the archive.

mod crashes;
mod full_disk;
mod inspection;
mod reads;
mod shares;
mod sizes;
mod unread;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_env::{Clock, Fault, FaultFs, Fs, Operation};
use rocketmq_store::{FlushDiskType, Keep, MessageStore, RetentionConfig, StoreConfig};

use crate::common::lockstep::{Lockstep, STORE_THREADS, settle_threads};
use crate::common::*;

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);
const LONG: Keep = Keep::Exactly(Duration::from_secs(90 * 86_400));

/// Its log shrinks to one file whenever retention runs.
fn config() -> StoreConfig {
    let retention = RetentionConfig {
        max_log_bytes: Some(1),
        clean_file_forcibly_enable: Some(true),
        delete_commit_log_files_interval: Duration::from_millis(1),
        ..RetentionConfig::default()
    };
    StoreConfig { retention, flush_disk_type: FlushDiskType::SyncFlush, ..small("/store") }
}

struct World {
    fs: FaultFs,
    running: Lockstep,
}

impl World {
    fn open_at(fs: &FaultFs, config: StoreConfig, now_ms: i64) -> Self {
        let running = Lockstep::open(config, fs, now_ms).unwrap();
        fs.set_clock(running.clock.clone());
        let world = Self { fs: fs.clone(), running };
        world.keep(&[("Audit", LONG)]);
        world
    }

    fn open(fs: &FaultFs) -> Self {
        Self::open_at(fs, config(), START_MS)
    }

    fn reopen(self) -> Self {
        self.store().close().unwrap();
        let (fs, now_ms) = (self.fs.clone(), self.now_ms());
        drop(self);
        Self::open_at(&fs, config(), now_ms)
    }

    fn store(&self) -> &MessageStore {
        &self.running.store
    }

    fn now_ms(&self) -> i64 {
        self.running.clock.now_ms()
    }

    fn keep(&self, rules: &[(&str, Keep)]) {
        let rules: Arc<BTreeMap<_, _>> =
            Arc::new(rules.iter().map(|(topic, keep)| ((*topic).to_owned(), *keep)).collect());
        self.store().set_retention_rules(move || Arc::clone(&rules));
    }

    fn jump(&self, by: Duration) {
        self.running.clock.jump(by);
        settle_threads(&self.running.clock, STORE_THREADS);
    }

    /// Lets retention run once, at least a minute later.
    fn clean(&self) {
        self.jump(60 * SECOND);
        self.running.advance(SECOND);
    }

    fn expire(&self) {
        self.store().expire_messages(|_| true).unwrap();
    }

    /// Stores numbered messages of `Audit` in two queues, a second apart, between large ones of `Plain`. Returns where they start.
    fn fill(&self, numbers: std::ops::Range<usize>) -> Vec<i64> {
        let positions = numbers.map(|number| {
            let properties =
                format!("UNIQ_KEY\u{1}ID{number}\u{2}KEYS\u{1}key-{number} all\u{2}TAGS\u{1}t{}\u{2}", number % 3);
            let stored = put_tagged(self.store(), "Audit", (number % 2) as i32, &body(number), &properties).unwrap().0;
            put(self.store(), "Plain", 0, &[b'x'; 700]).unwrap();
            self.jump(SECOND);
            stored.physical_offset
        });
        let positions = positions.collect();
        self.running.wait_flushed(self.store().max_physical_offset()).unwrap();
        positions
    }

    /// The numbers of the readable messages of `Audit`. Each must be at its offset.
    fn numbers(&self) -> Vec<usize> {
        let mut numbers = Vec::new();
        for queue_id in 0..2 {
            let min = self.store().min_offset("Audit", queue_id).unwrap() as usize;
            for (offset, read) in (min..).zip(read_all(self.store(), "Audit", queue_id)) {
                numbers.push(offset * 2 + queue_id as usize);
                assert_eq!(read, body(offset * 2 + queue_id as usize));
            }
        }
        numbers.sort_unstable();
        numbers
    }

    fn find(&self, key: &str) -> Vec<i64> {
        self.store().query("Audit", key, 64, 0, i64::MAX).unwrap().physical_offsets
    }

    fn body_at(&self, position: i64) -> Option<Vec<u8>> {
        let mut record = Vec::new();
        self.store().record_at(position, &mut record).unwrap().then(|| records(&record).remove(0).1)
    }

    fn has_one_log_file(&self) -> bool {
        self.store().max_physical_offset() - self.store().min_physical_offset() <= 4096
    }

    /// The names in `archive/`, sorted.
    fn files(&self) -> Vec<String> {
        let entries = self.fs.read_dir(Path::new("/store/archive")).unwrap_or_default();
        let mut names: Vec<_> = entries.into_iter().map(|entry| entry.name.into_string().unwrap()).collect();
        names.sort();
        names
    }
}

fn body(number: usize) -> Vec<u8> {
    format!("message {number}").into_bytes()
}

fn range(numbers: std::ops::Range<usize>) -> Vec<usize> {
    numbers.collect()
}

/// A store with 20 messages of `Audit`, most of them in the archive, and where they start.
fn archived() -> (World, Vec<i64>) {
    let world = World::open(&FaultFs::new());
    let positions = world.fill(0..20);
    world.clean();
    assert!(world.has_one_log_file() && world.store().min_physical_offset() > positions[14]);
    (world, positions)
}

fn failing(operation: Operation, os_error: i32) -> Fault {
    Fault { operation, path_contains: "archive".to_owned(), after: 0, times: u64::MAX, os_error: Some(os_error) }
}
