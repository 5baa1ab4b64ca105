//! Many logs share one flush of the drive.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{FaultFs, FilePool, Fs, Operation};
use rocketmq_log::{Segments, SyncBatch};

const FILE_BYTES: u64 = 1024;

fn directory(number: u8) -> PathBuf {
    format!("/store/topic-{number}/0").into()
}

/// Five new logs behind a pool, as consume queues are, and a batch that has them all.
fn batched(fs: &FaultFs) -> (Vec<Segments>, SyncBatch) {
    fs.create_dir_all_durably(Path::new("/store")).unwrap();
    let pool: Arc<dyn Fs> = Arc::new(FilePool::new(fs.process(), "/store".into(), 2));
    let mut batch = SyncBatch::default();
    let logs = (1..=5).map(|number| {
        let log = Segments::open(Arc::clone(&pool), directory(number), FILE_BYTES).unwrap();
        log.write(0, &[number; FILE_BYTES as usize]).unwrap();
        batch.add(&log, 0, FILE_BYTES).unwrap();
        log
    });
    (logs.collect(), batch)
}

fn with_drive_cache() -> FaultFs {
    let fs = FaultFs::new();
    fs.set_drive_cache(true);
    fs
}

fn survives_power_cuts(fs: &FaultFs, number: u8) -> bool {
    (0..20).all(|seed| {
        let fs = fs.fork();
        fs.power_cut(seed);
        let bytes = fs.read(&directory(number).join("0".repeat(20)), FILE_BYTES);
        bytes.is_ok_and(|bytes| bytes == [number; FILE_BYTES as usize])
    })
}

#[test]
fn one_sync_makes_the_files_and_directories_of_all_logs_durable() {
    let fs = with_drive_cache();
    let (_logs, batch) = batched(&fs);
    assert!(!(1..=5).any(|number| survives_power_cuts(&fs, number)));
    let directory_syncs = fs.calls_of(Operation::SyncDir);
    batch.finish().unwrap();
    assert_eq!((fs.calls_of(Operation::Sync), directory_syncs), (1, 1), "the directory is that of the store");
    assert!((1..=5).all(|number| survives_power_cuts(&fs, number)));
}

#[test]
fn a_log_that_is_removed_meanwhile_does_not_keep_the_others_from_the_disk() {
    let fs = with_drive_cache();
    let (logs, batch) = batched(&fs);
    logs[0].destroy().unwrap();
    batch.finish().unwrap();
    assert!((2..=5).all(|number| survives_power_cuts(&fs, number)));
}

#[test]
fn where_syncs_cannot_share_a_flush_each_log_is_synced() {
    let fs = FaultFs::new();
    batched(&fs).1.finish().unwrap();
    assert!((1..=5).all(|number| survives_power_cuts(&fs, number)));
}
