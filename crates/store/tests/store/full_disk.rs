//! A disk that messages filled: the store stops, starts, is read from and deletes what expired; puts are refused until there is
//! room, and then go on by themselves.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rocketmq_env::{Clock, Fault, FaultFs, Operation, VirtualClock};
use rocketmq_store::{FlushDiskType, MessageStore, RetentionConfig, StoreConfig, StoreError, rebuild};

use crate::common::*;

const ENOSPC: i32 = 28;
const FLUSHES: [FlushDiskType; 2] = [FlushDiskType::SyncFlush, FlushDiskType::AsyncFlush];

struct Fixture {
    fs: FaultFs,
    clock: Arc<VirtualClock>,
    config: StoreConfig,
    /// What was put and not refused.
    bodies: Vec<Vec<u8>>,
}

impl Fixture {
    fn new(flush_disk_type: FlushDiskType) -> Self {
        let config = StoreConfig { flush_disk_type, ..small("/store") };
        Self { fs: FaultFs::new(), clock: Arc::new(VirtualClock::new(START_MS)), config, bodies: Vec::new() }
    }

    fn open(&self) -> Arc<MessageStore> {
        open_with(self.config.clone(), &self.fs, &self.clock).unwrap()
    }

    fn put(&mut self, store: &MessageStore, number: usize) -> Result<(), StoreError> {
        let body = format!("{number:0200}").into_bytes();
        let properties = format!("KEYS\u{1}key-{number}\u{2}");
        put_tagged(store, "Topic", (number % 3) as i32, &body, &properties)?;
        self.bodies.push(body);
        Ok(())
    }

    fn until(&self, what: &str, mut condition: impl FnMut() -> bool) {
        let began = Instant::now();
        while !condition() {
            assert!(began.elapsed() < Duration::from_secs(60), "never happened: {what}");
            self.clock.advance(Duration::from_millis(100));
            std::thread::yield_now();
        }
    }

    /// All that was put is there.
    fn check(&self, store: &MessageStore) {
        let mut found: Vec<_> = (0..3).flat_map(|queue_id| read_all(store, "Topic", queue_id)).collect();
        found.sort();
        assert_eq!(found, self.bodies);
    }
}

#[test]
fn a_store_that_messages_filled_stops_starts_and_is_read_and_takes_puts_once_there_is_room() {
    for (flush_disk_type, is_killed) in FLUSHES.into_iter().flat_map(|flush| [(flush, false), (flush, true)]) {
        let mut fixture = Fixture::new(flush_disk_type);
        let mut store = fixture.open();
        (0..20).for_each(|number| fixture.put(&store, number).unwrap());
        fixture.fs.set_free_bytes(Some(16 * 1024));
        let mut refused = (20..400).find(|number| fixture.put(&store, *number).is_err()).unwrap();
        fixture.fs.set_free_bytes(Some(0));
        for _ in 0..2 {
            if is_killed {
                fixture.fs.kill_process();
            } else {
                store.close().unwrap();
            }
            drop(store);
            store = fixture.open();
            fixture.check(&store);
            // Which file met the full disk first depends on the threads, so the log may have some room left.
            let error;
            (refused, error) =
                (refused..400).find_map(|number| Some((number, fixture.put(&store, number).err()?))).unwrap();
            assert!(error.is_storage_full() || matches!(error, StoreError::ConsumeQueuesBehind { .. }), "{error:?}");
        }
        fixture.fs.set_free_bytes(None);
        fixture.until("puts are taken", || store.writable().is_ok());
        (refused..refused + 40).for_each(|number| fixture.put(&store, number).unwrap());
        assert_eq!(store.query("Topic", "key-5", 9, 0, i64::MAX).unwrap().physical_offsets.len(), 1);
        store.close().unwrap();
        drop(store);
        fixture.check(&fixture.open());
    }
}

#[test]
fn from_whichever_call_of_a_stop_on_there_is_no_room_the_next_start_can_be_read_and_goes_on_when_there_is() {
    let takes_room =
        [Operation::Write, Operation::Allocate, Operation::SetLen, Operation::Create, Operation::CreateDir];
    for (flush_disk_type, operation) in FLUSHES.into_iter().flat_map(|flush| takes_room.map(|taken| (flush, taken))) {
        for after in 0.. {
            let mut fixture = Fixture::new(flush_disk_type);
            let store = fixture.open();
            (0..40).for_each(|number| fixture.put(&store, number).unwrap());
            store.wait_flushed(store.max_physical_offset(), Duration::from_secs(60)).unwrap();
            let path_contains = String::new();
            fixture.fs.inject(Fault { operation, path_contains, after, times: u64::MAX, os_error: Some(ENOSPC) });
            let context = format!("{flush_disk_type:?}, {operation:?} {after}");
            let calls = fixture.fs.calls_of(operation);
            store.close().unwrap_or_else(|error| panic!("{context}: {error:?}"));
            drop(store);
            let store = fixture.open();
            fixture.check(&store);
            let is_last = fixture.fs.calls_of(operation) - calls <= after;
            fixture.fs.heal();
            fixture.until(&format!("puts are taken: {context}"), || store.writable().is_ok());
            (40..60).for_each(|number| fixture.put(&store, number).unwrap());
            for number in [0, 39, 59] {
                let found = store.query("Topic", &format!("key-{number}"), 9, 0, i64::MAX).unwrap();
                assert_eq!(found.physical_offsets.len(), 1, "{context}: key-{number}");
            }
            if after % 2 == 0 {
                store.close().unwrap();
            } else {
                store.wait_flushed(store.max_physical_offset(), Duration::from_secs(60)).unwrap();
                fixture.fs.power_cut(after);
            }
            drop(store);
            fixture.check(&fixture.open());
            if is_last {
                break;
            }
        }
    }
}

#[test]
fn expired_files_make_room_for_a_store_that_was_started_on_a_full_disk() {
    for flush_disk_type in FLUSHES {
        let mut fixture = Fixture::new(flush_disk_type);
        fixture.fs.set_clock(Arc::clone(&fixture.clock) as Arc<dyn Clock>);
        fixture.config.retention = RetentionConfig {
            file_reserved_time: Duration::from_secs(3600),
            delete_when: (0..24).collect(),
            ..RetentionConfig::default()
        };
        let store = fixture.open();
        fixture.fs.set_free_bytes(Some(64 * 1024));
        (0..1_000).find(|number| fixture.put(&store, *number).is_err()).unwrap();
        fixture.fs.set_free_bytes(Some(0));
        store.close().unwrap();
        drop(store);
        fixture.clock.advance(Duration::from_secs(7200));
        let store = fixture.open();
        fixture.check(&store);
        // A put proves no deletion: the log's last file may have some room left.
        fixture.until("expired files are deleted", || store.min_physical_offset() > 0);
        fixture.until("puts are taken", || put(&store, "Topic", 0, b"again").is_ok());
    }
}

#[test]
fn a_rebuild_says_that_it_had_no_room() {
    let mut fixture = Fixture::new(FlushDiskType::AsyncFlush);
    let store = fixture.open();
    (0..40).for_each(|number| fixture.put(&store, number).unwrap());
    store.close().unwrap();
    let fault = Fault {
        operation: Operation::Write,
        path_contains: "consumequeue".to_owned(),
        after: 0,
        times: u64::MAX,
        os_error: Some(ENOSPC),
    };
    fixture.fs.inject(fault);
    let clock = Arc::clone(&fixture.clock) as Arc<dyn Clock>;
    let error = rebuild(&fixture.config, &fixture.fs.process(), &clock, |_, _| ()).unwrap_err();
    assert!(error.is_storage_full(), "{error:?}");
    fixture.fs.heal();
    fixture.fs.kill_process();
    fixture.check(&fixture.open());
}
