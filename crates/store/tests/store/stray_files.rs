//! Files of others among those of the store: a desktop's, an editor's, copies. They are named and left alone, by the store and by
//! its tools; what belongs to the store and is damaged is refused all the same.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{Clock, Fault, FaultFs, Fs, OpenMode, Operation, VirtualClock};
use rocketmq_log::LogError;
use rocketmq_store::{MessageStore, StoreConfig, StoreError, rebuild, verify};

use crate::common::*;

const DIRECTORIES: [&str; 7] = [
    "commitlog",
    "consumequeue",
    "consumequeue/Topic",
    "consumequeue/Topic/0",
    "consumequeue_ext",
    "consumequeue_ext/Topic/0",
    "index",
];

/// Name and content.
const STRAYS: [(&str, &[u8]); 12] = [
    (".DS_Store", b"Bud1"),
    ("Thumbs.db", b"x"),
    ("desktop.ini", b""),
    (".00000000000000000000.swp", b"b0VIM"),
    ("00000000000000000000~", b"x"),
    ("00000000000000000000 (1)", b"x"),
    ("00000000000000000000.bak", b"x"),
    ("the-bad-empty-file", b""),
    ("123", b""),
    ("4", b"x"),
    // Named like a segment, but there is none, and nothing in it.
    ("00000000000000000007", b""),
    ("00000000000004096000", b""),
];

fn config() -> StoreConfig {
    StoreConfig { enable_consume_queue_ext: true, consume_queue_ext_segment_bytes: 130, ..small("/store") }
}

fn open(fs: &FaultFs) -> Result<Arc<MessageStore>, StoreError> {
    open_with(config(), fs, &Arc::new(VirtualClock::new(START_MS)))
}

/// A closed store with 20 messages, and these.
fn filled() -> (FaultFs, Vec<Vec<u8>>) {
    let fs = FaultFs::new();
    let store = open(&fs).unwrap();
    let bodies: Vec<Vec<u8>> = (0..20_u8).map(|number| vec![number; 300]).collect();
    for body in &bodies {
        put_tagged(&store, "Topic", 0, body, &format!("KEYS\u{1}key-{}\u{2}TAGS\u{1}t\u{2}", body[0])).unwrap();
    }
    store.close().unwrap();
    (fs, bodies)
}

fn make(fs: &FaultFs, path: &Path, content: &[u8]) {
    fs.open(path, OpenMode::CreateNew).unwrap().write_all_at(content, 0).unwrap();
}

#[test]
fn files_of_others_are_named_and_left_alone_by_the_store_and_its_tools() {
    for directory in DIRECTORIES {
        let (fs, bodies) = filled();
        let mut strays: Vec<PathBuf> = Vec::new();
        for (name, content) in STRAYS {
            let path = Path::new("/store").join(directory).join(name);
            make(&fs, &path, content);
            strays.push(path);
        }
        strays.sort();
        let is_there = |path: &PathBuf| fs.exists(path).unwrap();
        let index_files = || fs.read_dir(Path::new("/store/index")).unwrap().len();
        let index_files_before = index_files();
        let named = |mut found: Vec<PathBuf>| {
            found.sort();
            assert!(found == strays || directory.starts_with("consumequeue_ext"), "{directory}: {found:?}");
        };
        let report = verify(&config(), &fs.process(), |_, _| ()).unwrap();
        assert_eq!((report.fault_count, report.units), (0, 20), "{directory}: {report:?}");
        named(report.strays);
        for _ in 0..2 {
            let store = open(&fs).unwrap();
            named(store.stray_files().to_owned());
            assert_eq!(read_all(&store, "Topic", 0), bodies, "{directory}");
            assert_eq!(store.query("Topic", "key-3", 9, 0, i64::MAX).unwrap().physical_offsets.len(), 1);
            store.close().unwrap();
        }
        assert_eq!(index_files(), index_files_before, "{directory}: index files were made anew");
        let clock: Arc<dyn Clock> = Arc::new(VirtualClock::new(START_MS));
        rebuild(&config(), &fs.process(), &clock, |_, _| ()).unwrap();
        // An empty file of a queue's is made anew with it.
        let is_kept = |path: &PathBuf| is_there(path) || path.file_name().unwrap().len() == 20;
        assert!(strays.iter().all(is_kept), "{directory}");
        assert_eq!(read_all(&open(&fs).unwrap(), "Topic", 0), bodies, "{directory}");
    }
}

#[test]
fn the_sizes_of_a_store_are_not_taken_from_files_of_others() {
    let (fs, _) = filled();
    for directory in DIRECTORIES {
        for (name, content) in STRAYS {
            make(&fs, &Path::new("/store").join(directory).join(name), content);
        }
    }
    let mut found = StoreConfig::new("/store");
    found.take_file_sizes_from_disk(&fs).unwrap();
    let config = config();
    let sizes = |config: &StoreConfig| {
        let StoreConfig { commit_log_segment_bytes, consume_queue_segment_bytes, .. } = *config;
        (commit_log_segment_bytes, consume_queue_segment_bytes, config.max_hash_slot_num, config.max_index_num)
    };
    assert_eq!(sizes(&found), sizes(&config));
}

#[test]
fn what_a_file_system_keeps_for_its_check_need_not_be_readable() {
    let (fs, bodies) = filled();
    for directory in ["", "commitlog", "consumequeue", "consumequeue/Topic", "consumequeue_ext", "index"] {
        fs.create_dir_all(&Path::new("/store").join(directory).join("lost+found")).unwrap();
    }
    let path_contains = "lost+found".to_owned();
    fs.inject(Fault { operation: Operation::Open, path_contains, after: 0, times: u64::MAX, os_error: Some(13) });
    let mut sizes = config();
    sizes.take_file_sizes_from_disk(&fs).unwrap();
    assert_eq!(verify(&config(), &fs.process(), |_, _| ()).unwrap().fault_count, 0);
    let store = open(&fs).unwrap();
    assert!(store.stray_files().is_empty());
    assert_eq!(read_all(&store, "Topic", 0), bodies);
}

#[test]
fn the_log_and_its_queues_grow_into_empty_files_that_lie_in_their_way() {
    let (fs, mut bodies) = filled();
    for path in ["commitlog/00000000000000020480", "consumequeue/Topic/0/00000000000000001000"] {
        make(&fs, &Path::new("/store").join(path), b"");
    }
    let store = open(&fs).unwrap();
    assert_eq!(store.stray_files().len(), 2);
    for number in 20..80 {
        put(&store, "Topic", 0, &[number; 300]).unwrap();
        bodies.push(vec![number; 300]);
    }
    store.close().unwrap();
    let store = open(&fs).unwrap();
    assert_eq!((store.stray_files().len(), read_all(&store, "Topic", 0)), (0, bodies));
}

#[test]
fn a_directory_in_the_place_of_a_file_to_come_is_named() {
    let (fs, bodies) = filled();
    let in_the_way = PathBuf::from("/store/commitlog/00000000000000040960");
    fs.create_dir_all(&in_the_way).unwrap();
    let store = open(&fs).unwrap();
    assert_eq!(store.stray_files(), [in_the_way]);
    assert_eq!(read_all(&store, "Topic", 0), bodies);
}

#[test]
fn a_topic_is_deleted_though_others_have_files_among_those_of_its_queues() {
    let (fs, _) = filled();
    let stray = Path::new("/store/consumequeue/Topic/0/.DS_Store");
    make(&fs, stray, b"Bud1");
    let store = open(&fs).unwrap();
    assert_eq!(store.delete_topics(&["Topic"]).unwrap(), 1);
    assert!(store.find_queue("Topic", 0).unwrap().is_none() && fs.exists(stray).unwrap());
    put(&store, "Topic", 0, b"anew").unwrap();
    store.close().unwrap();
    assert_eq!(read_all(&open(&fs).unwrap(), "Topic", 0), [b"anew"]);
}

#[test]
fn a_file_of_the_store_that_is_damaged_or_missing_is_refused_by_name() {
    type Damage = fn(&FaultFs, &Path);
    let cut: Damage = |fs, path| fs.open(path, OpenMode::ReadWrite).unwrap().set_len(100).unwrap();
    let empty: Damage = |fs, path| fs.open(path, OpenMode::ReadWrite).unwrap().set_len(0).unwrap();
    let renamed: Damage = |fs, path| fs.rename(path, &path.with_extension("bak")).unwrap();
    let offset_by_one: Damage = |fs, path| make(fs, &path.with_file_name("00000000000000004097"), &[0; 4096]);
    for damage in [cut, empty, renamed, offset_by_one] {
        let (fs, _) = filled();
        damage(&fs, Path::new("/store/commitlog/00000000000000004096"));
        let error = open(&fs).unwrap_err();
        assert!(
            matches!(
                error,
                StoreError::Log(
                    LogError::SegmentLength { .. } | LogError::SegmentMissing { .. } | LogError::SegmentName { .. }
                )
            ),
            "{error:?}"
        );
        assert!(error.to_string().contains("commitlog/0000000000000000409"), "{error}");
        assert!(verify(&config(), &fs.process(), |_, _| ()).unwrap().fault_count > 0);
    }
}
