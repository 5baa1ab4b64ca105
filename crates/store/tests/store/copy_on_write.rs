//! A full disk that copies on write also refuses to erase what a failed put has written.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_env::{FaultFs, Fs, VirtualClock};
use rocketmq_store::{FlushDiskType, MessageStore, PutBatch, StoreConfig};

use crate::common::*;
use crate::index::until;

const STORED: &[u8] = b"stored";
/// Enough for some records of the batch.
const FREE_BYTES: u64 = 2 * 512;

/// A store with one message, whose disk has filled up in the middle of a batch.
struct Fixture {
    fs: FaultFs,
    clock: Arc<VirtualClock>,
    store: Arc<MessageStore>,
}

fn config() -> StoreConfig {
    // The batch fits into the first file.
    StoreConfig { flush_disk_type: FlushDiskType::SyncFlush, commit_log_segment_bytes: 1 << 16, ..small("/store") }
}

impl Fixture {
    fn new(free_bytes: u64) -> Self {
        let fs = FaultFs::new();
        let clock = Arc::new(VirtualClock::new(START_MS));
        let store = open_with(config(), &fs, &clock).unwrap();
        put(&store, "Topic", 0, STORED).unwrap();
        // After a clean start, no thread has anything to write that could take the free sectors.
        store.close().unwrap();
        let store = open_with(config(), &fs, &clock).unwrap();
        let mut batch = PutBatch::new();
        for _ in 0..20 {
            // All records are as long as the first, so a leftover one would follow the next put without a gap.
            push(&mut batch, &store, "Topic", 0, b"failed", "");
        }
        fs.set_copy_on_write(true);
        fs.set_free_bytes(Some(free_bytes));
        let error = store.put(&mut batch).unwrap_err();
        assert!(error.is_storage_full(), "{error:?}");
        Self { fs, clock, store }
    }

    fn has_failed_records(&self) -> bool {
        let path = "/store/commitlog/00000000000000000000".as_ref();
        let bytes = self.fs.read(path, u64::MAX).unwrap();
        bytes.windows(6).any(|window| window == b"failed")
    }

    fn read_after_kill(self) -> Vec<Vec<u8>> {
        self.fs.kill_process();
        drop(self.store);
        read_all(&open_with(config(), &self.fs, &self.clock).unwrap(), "Topic", 0)
    }
}

#[test]
fn puts_fail_until_there_is_space_and_the_first_one_erases_the_failed_records() {
    let fixture = Fixture::new(FREE_BYTES);
    assert!(fixture.has_failed_records());
    let error = put(&fixture.store, "Topic", 0, b"denied").unwrap_err();
    assert!(error.is_storage_full(), "{error:?}");
    assert_eq!(read_all(&fixture.store, "Topic", 0), [STORED]);
    fixture.fs.set_free_bytes(None);
    put(&fixture.store, "Topic", 0, b"second").unwrap();
    assert_eq!(fixture.read_after_kill(), [STORED, b"second"]);
}

#[test]
fn the_failed_records_are_erased_without_a_further_put() {
    let fixture = Fixture::new(FREE_BYTES);
    fixture.fs.set_free_bytes(None);
    until("the failed records are erased", || {
        fixture.clock.advance(Duration::from_millis(100));
        !fixture.has_failed_records()
    });
    assert_eq!(fixture.read_after_kill(), [STORED]);
}

#[test]
fn a_close_erases_the_failed_records() {
    let fixture = Fixture::new(FREE_BYTES);
    fixture.fs.set_free_bytes(None);
    fixture.store.close().unwrap();
    assert!(!fixture.has_failed_records());
}

#[test]
fn the_failed_records_do_not_bring_a_deleted_topic_back() {
    let fixture = Fixture::new(FREE_BYTES);
    fixture.fs.set_free_bytes(None);
    fixture.store.delete_topics(&["Topic"]).unwrap();
    assert!(!fixture.has_failed_records());
}

#[test]
fn a_put_that_has_written_nothing_needs_no_space_for_its_rollback() {
    let fixture = Fixture::new(0);
    let error = put(&fixture.store, "Topic", 0, b"denied").unwrap_err();
    assert!(error.to_string().starts_with("cannot write"), "{error:?}");
}

#[test]
fn a_replica_can_repeat_a_truncation_that_the_full_disk_has_refused() {
    let fixture = Fixture::new(FREE_BYTES);
    let error = fixture.store.truncate(0).unwrap_err();
    assert!(error.is_storage_full(), "{error:?}");
    fixture.fs.set_free_bytes(None);
    fixture.store.truncate(0).unwrap();
    put(&fixture.store, "Topic", 0, b"second").unwrap();
    assert_eq!(fixture.read_after_kill(), [b"second"]);
}
