//! The code paths of macOS and Windows, run on Linux.
#![cfg(target_os = "linux")]

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use rocketmq_env::{Clock, Fs, OpenMode, SystemClock};
use rocketmq_store::{MessageStore, StoreConfig, StoreError, rebuild, verify};

use crate::common::*;
use crate::portable_fs::PortableFs::{self, MacOs, Windows};

/// Sorted.
const TOPICS: [&str; 9] = ["%RETRY%a|b", "AUX", "ORDERS", "Orders", "a:b*", "a@7cb@00000000", "com1", "dot.", "orders"];

fn open(system: PortableFs, config: &StoreConfig) -> Arc<MessageStore> {
    MessageStore::open(config.clone(), Arc::new(system), Arc::new(SystemClock::new())).unwrap()
}

/// The body of each message is its topic.
fn put_to(store: &MessageStore, topics: &[&str]) {
    for topic in topics {
        let _ = put(store, topic, 0, topic.as_bytes()).unwrap();
    }
}

fn assert_holds(store: &MessageStore, topics: &[&str], count: usize) {
    for topic in topics {
        assert_eq!(read_all(store, topic, 0), vec![topic.as_bytes(); count], "{topic}");
    }
    assert_eq!(store.queues().len(), topics.len());
}

fn directories(root: &Path) -> Vec<String> {
    let entries = fs::read_dir(root.join("consumequeue")).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn reserved_and_colliding_topics_survive_a_restart_a_rebuild_and_a_move_to_linux() {
    for system in [MacOs, Windows] {
        let directory = tempfile::tempdir().unwrap();
        let config =
            StoreConfig { enable_consume_queue_ext: true, consume_queue_ext_segment_bytes: 4096, ..small(&directory) };
        for count in 1..=2 {
            let store = open(system, &config);
            put_to(&store, &TOPICS);
            assert_holds(&store, &TOPICS, count);
            store.close().unwrap();
        }
        let (fs, clock): (Arc<dyn Fs>, Arc<dyn Clock>) = (Arc::new(system), Arc::new(SystemClock::new()));
        rebuild(&config, &fs, &clock, |_, _| ()).unwrap();
        let report = verify(&config, &fs, |_, _| ()).unwrap();
        assert_eq!((report.fault_count, report.queues), (0, 9), "{report:?}");
        assert_holds(&open_os(config), &TOPICS, 2);
    }
}

#[test]
fn linux_names_directories_as_apache_does_and_its_commit_log_opens_on_windows() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_os(small(&directory));
    put_to(&store, &TOPICS);
    store.close().unwrap();
    assert_eq!(directories(directory.path()), TOPICS);
    fs::remove_dir_all(directory.path().join("consumequeue")).unwrap();
    assert_holds(&open(Windows, &small(&directory)), &TOPICS, 1);
}

#[test]
fn deleting_a_topic_keeps_the_one_that_differs_in_case_and_frees_its_name() {
    for (deleted, kept, plain) in [("Orders", "orders", "ORDERS"), ("orders", "Orders", "Orders")] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(Windows, &small(&directory));
        put_to(&store, &["Orders", "orders", "a|b"]);
        store.close().unwrap();
        let store = open(Windows, &small(&directory));
        assert_eq!(store.delete_topics(&[deleted]).unwrap() + store.delete_topics(&["a|b"]).unwrap(), 2);
        put_to(&store, &["ORDERS"]);
        store.close().unwrap();
        let names = directories(directory.path());
        assert!(names.len() == 2 && names.contains(&plain.to_owned()), "{names:?}");
        assert_holds(&open(Windows, &small(&directory)), &[kept, "ORDERS"], 1);
    }
}

#[test]
fn a_topic_whose_escaped_name_is_too_long_is_refused_before_a_put() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(Windows, &small(&directory));
    assert!(matches!(store.queue(&"|".repeat(100), 0), Err(StoreError::IllegalTopic { .. })));
}

#[test]
fn a_topic_with_two_directories_prevents_the_start() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(Windows, &small(&directory));
    put_to(&store, &["a|b"]);
    store.close().unwrap();
    fs::create_dir(directory.path().join("consumequeue/a|b")).unwrap();
    let error = MessageStore::open(small(&directory), Arc::new(MacOs), Arc::new(SystemClock::new())).unwrap_err();
    assert!(format!("{error:?}").contains("topic a|b also has the directory"), "{error:?}");
}

#[test]
fn without_hole_punching_recovery_erases_stale_bytes_and_keeps_files_sparse() {
    const BYTES: u64 = 8_000_000;
    let directory = tempfile::tempdir().unwrap();
    let config =
        StoreConfig { commit_log_segment_bytes: BYTES, consume_queue_segment_bytes: BYTES, ..small(&directory) };
    let store = open(MacOs, &config);
    put_to(&store, &["Orders"; 3]);
    store.close().unwrap();
    let files = ["commitlog", "consumequeue/Orders/0"].map(|name| directory.path().join(name).join("0".repeat(20)));
    for (path, at) in files.iter().flat_map(|path| [(path, BYTES / 3), (path, BYTES - 5)]) {
        MacOs.open(path, OpenMode::ReadWrite).unwrap().write_all_at(b"stale", at).unwrap();
    }
    fs::write(directory.path().join("abort"), "").unwrap();
    assert_holds(&open(MacOs, &config), &["Orders"], 3);
    for path in files {
        assert!(fs::metadata(&path).unwrap().blocks() * 512 < BYTES / 8, "{path:?}");
        assert!(fs::read(&path).unwrap()[1024..].iter().all(|byte| *byte == 0), "{path:?}");
    }
}
