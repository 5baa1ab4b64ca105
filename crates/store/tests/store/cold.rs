//! How much a read takes from a real disk when the log has left the page cache.

use std::fs;
use std::os::fd::AsRawFd;
use std::sync::Arc;

use rocketmq_store::{IndexKey, MessageStore, PutBatch, StoreConfig, TagFilter};

use crate::common::{open_os, push};

const QUEUES: usize = 200;
const PER_QUEUE: usize = 160;
const BODY: [u8; 1_200] = [7; 1_200];
const LOG_BYTES: u64 = (QUEUES * PER_QUEUE * BODY.len()) as u64;

/// The queues take turns in the log, and every eighth message of each has the tag `rare`.
fn filled() -> (tempfile::TempDir, StoreConfig) {
    // The usual directory for temporary files may be in memory.
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let config = StoreConfig {
        commit_log_segment_bytes: 16 << 20,
        max_hash_slot_num: 50_000,
        max_index_num: 100_000,
        ..StoreConfig::new(directory.path())
    };
    let store = open_os(config.clone());
    for offset in 0..PER_QUEUE {
        let (mut batch, tag) = (PutBatch::new(), if offset % 8 == 0 { "rare" } else { "usual" });
        for queue_id in 0..QUEUES {
            let properties = format!("KEYS\u{1}{queue_id}-{offset}\u{2}TAGS\u{1}{tag}\u{2}");
            push(&mut batch, &store, "T", queue_id as i32, &BODY, &properties);
        }
        store.put(&mut batch).unwrap();
    }
    store.close().unwrap();
    (directory, config)
}

/// The bytes that this thread reads from the disk during `read`, in a store whose log was evicted.
fn disk_bytes(config: &StoreConfig, read: impl FnOnce(&Arc<MessageStore>)) -> u64 {
    let read_bytes = || {
        let counts = fs::read_to_string("/proc/thread-self/io").unwrap();
        counts.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse::<u64>().ok()).unwrap()
    };
    let store = open_os(config.clone());
    for entry in ["commitlog", "checksums"].iter().flat_map(|name| fs::read_dir(config.root.join(name)).unwrap()) {
        let file = fs::File::open(entry.unwrap().path()).unwrap();
        // SAFETY: the descriptor is open for the duration of the call; no memory is passed.
        assert_eq!(unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) }, 0);
    }
    let before = read_bytes();
    read(&store);
    let bytes = read_bytes() - before;
    store.close().unwrap();
    bytes
}

/// Returns how many messages it has read.
fn drain(store: &MessageStore, queue_id: i32, step: usize, filter: Option<&TagFilter>) -> usize {
    let (mut offset, mut count) = (0, 0);
    while offset < PER_QUEUE as i64 {
        let filter = filter.map(|filter| filter as _);
        let result = store.get("T", queue_id, offset, step, 1 << 20, filter, &mut Vec::new()).unwrap();
        (offset, count) = (result.next_begin_offset, count + result.count);
    }
    count
}

#[test]
fn a_reader_of_a_small_part_of_the_log_takes_little_more_than_that_from_the_disk() {
    let (_directory, config) = filled();
    let check = |what: &str, messages: usize, read: &dyn Fn(&Arc<MessageStore>)| {
        let factor = disk_bytes(&config, read) as f64 / (messages * BODY.len()) as f64;
        assert!((1.0..12.0).contains(&factor), "{what} reads {factor} times its bytes");
    };
    for step in [1, 32] {
        check("a queue", PER_QUEUE, &|store| assert_eq!(drain(store, 0, step, None), PER_QUEUE));
    }
    // Neighbors share pages, so each finds some of its own in the cache.
    check("three queues", 3 * PER_QUEUE, &|store| (0..3).for_each(|queue_id| _ = drain(store, queue_id, 32, None)));
    // It needs the checksums of all entries.
    let rare = TagFilter::exact(&["rare"]);
    check("a filter", PER_QUEUE / 2, &|store| assert_eq!(drain(store, 0, 32, Some(&rare)), PER_QUEUE / 8));
    check("lookups", PER_QUEUE, &|store| {
        for offset in 0..PER_QUEUE {
            let found = store.query("T", IndexKey::Key(&format!("0-{offset}")), 1, 0, i64::MAX).unwrap();
            assert_eq!(found.physical_offsets.len(), 1);
        }
    });
    let store = open_os(config.clone());
    let entries = store.entries("T", 0, 0, PER_QUEUE).unwrap();
    store.close().unwrap();
    drop(store);
    check("single records", PER_QUEUE, &|store| {
        assert!(entries.iter().all(|entry| store.record_at(entry.physical_offset, &mut Vec::new()).unwrap()));
    });
}

#[test]
fn readers_that_want_much_of_the_log_together_read_it_wide() {
    let (_directory, config) = filled();
    // Their own pages are less than half of the log.
    let bytes =
        disk_bytes(&config, |store| (0..QUEUES as i32).step_by(15).for_each(|id| _ = drain(store, id, 32, None)));
    assert!(bytes > LOG_BYTES * 3 / 4, "{bytes} of {LOG_BYTES} bytes");
}
