//! Logs whose space is reserved ahead, on the real file system.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use rocketmq_env::{DiskSpace, Fault, FaultFs, Fs, Operation, OsFs};
use rocketmq_log::{Appender, LogError, Segments, Space, SpaceAhead};

const SEGMENT_BYTES: u64 = 1 << 20;

const SPACES: [Space; 3] = [Space::AsWritten, Space::Reserved, Space::Mapped];

fn open_on(fs: Arc<dyn Fs>, directory: &Path, space: Space) -> Appender {
    Appender::new(Segments::open(fs, directory.to_owned(), SEGMENT_BYTES).unwrap(), space)
}

/// Adds bytes that everybody may see at once. Returns where they end.
fn append(log: &mut Appender, bytes: &[u8]) -> u64 {
    log.append(bytes).unwrap();
    log.publish();
    log.reader().end()
}

/// All that is published.
fn read_all(log: &Appender) -> Vec<u8> {
    let mut read = vec![0; log.reader().end() as usize];
    assert!(log.reader().files().read(0, &mut read).unwrap());
    read
}

/// Bytes that tell their place.
fn pattern(at: u64, len: usize) -> Vec<u8> {
    (at..at + len as u64).map(|at| (at * 31 + at / 251) as u8).collect()
}

#[test]
fn what_is_appended_in_pieces_of_all_sizes_is_read_back_and_is_in_the_files() {
    for (space, is_ahead) in SPACES.into_iter().flat_map(|space| [(space, false), (space, true)]) {
        let directory = tempfile::tempdir().unwrap();
        let mut log = open_on(Arc::new(OsFs), directory.path(), space);
        let ahead = log.space_ahead();
        let (mut end, mut length) = (0, 1);
        while end < 3 * SEGMENT_BYTES {
            // 1, 7, 49 ... 40,353: many across the ends of windows, and some of files.
            length = if length > 40_000 { 1 } else { length * 7 };
            end = append(&mut log, &pattern(end, length));
            if is_ahead {
                ahead.prepare_next_file().unwrap();
                ahead.prepare().unwrap();
            }
        }
        ahead.remove_next_file().unwrap();
        assert!(read_all(&log) == pattern(0, end as usize), "{space:?}, ahead {is_ahead}");
        for segment in log.reader().files().segments() {
            let bytes = std::fs::read(segment.path()).unwrap();
            let written = (end - segment.base()).min(SEGMENT_BYTES) as usize;
            assert!(bytes[..written] == pattern(segment.base(), written), "{}", segment.path().display());
        }
    }
}

#[test]
fn what_is_discarded_or_cut_becomes_zero_and_is_written_to_again() {
    for space in SPACES {
        let directory = tempfile::tempdir().unwrap();
        let mut log = open_on(Arc::new(OsFs), directory.path(), space);
        log.truncate(0).unwrap();
        append(&mut log, &[1; 1_000]);
        log.append(&[3; 2 * SEGMENT_BYTES as usize]).unwrap();
        log.discard().unwrap();
        log.truncate(500).unwrap();
        assert_eq!(append(&mut log, &[2; 100]), 600);
        let bytes = std::fs::read(log.reader().files().segments()[0].path()).unwrap();
        let expected = [vec![1; 500], vec![2; 100], vec![0; SEGMENT_BYTES as usize - 600]].concat();
        assert!(bytes == expected, "{space:?}");
    }
}

#[test]
fn a_log_that_somebody_reads_is_not_cut() {
    let mut log = open_on(FaultFs::new().process(), Path::new("/log"), Space::AsWritten);
    append(&mut log, &[1; 100]);
    let reader = log.reader().clone();
    assert!(matches!(log.truncate(50), Err(LogError::InUse { .. })));
    assert_eq!(reader.end(), 100);
}

#[test]
fn what_prepares_the_space_ahead_never_touches_what_was_appended() {
    for space in [Space::Reserved, Space::Mapped] {
        let directory = tempfile::tempdir().unwrap();
        let mut log = open_on(Arc::new(OsFs), directory.path(), space);
        let done = AtomicBool::new(false);
        let end = 24 * SEGMENT_BYTES;
        thread::scope(|scope| {
            let until_done = |prepare: fn(&SpaceAhead)| {
                let (ahead, done) = (log.space_ahead(), &done);
                scope.spawn(move || {
                    while !done.load(Ordering::Relaxed) {
                        prepare(&ahead);
                    }
                });
            };
            until_done(|ahead| assert!(ahead.prepare().is_ok()));
            until_done(|ahead| ahead.prepare_next_file().unwrap());
            let mut at = 0;
            while at < end {
                at = append(&mut log, &pattern(at, 1_024));
            }
            done.store(true, Ordering::Relaxed);
        });
        assert!(read_all(&log) == pattern(0, end as usize), "{space:?}");
    }
}

#[test]
fn a_sync_that_fails_for_those_who_prepare_fails_for_those_who_wait_as_well() {
    let prepare: [fn(&SpaceAhead) -> bool; 2] =
        [|ahead| ahead.prepare().is_err(), |ahead| ahead.prepare_next_file().is_err()];
    for (way, prepare) in prepare.into_iter().enumerate() {
        let fs = FaultFs::new();
        let open = |space| open_on(fs.process(), Path::new("/log"), space);
        if way == 1 {
            // A file that somebody else made may have no entry yet.
            append(&mut open(Space::AsWritten), b"first");
        }
        let mut log = open(Space::Reserved);
        log.truncate(0).unwrap();
        append(&mut log, &[1; 8 * 1_024]);
        let path_contains = "/log/0".to_owned();
        fs.inject(Fault { operation: Operation::Sync, path_contains, after: 0, times: 1, os_error: Some(5) });
        assert!(prepare(&log.space_ahead()), "{way}: nothing was synced");
        let outcome = log.reader().files().sync(0, log.reader().end());
        assert!(outcome.is_err_and(|error| error.is_sync_failure()), "{way}");
    }
}

#[test]
fn what_an_earlier_process_could_not_sync_is_written_again() {
    let fs = FaultFs::new();
    let open = || Segments::open(fs.process(), "/log".into(), SEGMENT_BYTES).unwrap();
    let bytes = pattern(0, 3 * SEGMENT_BYTES as usize / 2);
    {
        let files = open();
        for (at, part) in (0..).step_by(SEGMENT_BYTES as usize).zip(bytes.chunks(SEGMENT_BYTES as usize)) {
            files.write(at, part).unwrap();
        }
        fs.inject(Fault {
            operation: Operation::Sync,
            path_contains: String::new(),
            after: 0,
            times: 2,
            os_error: Some(5),
        });
        assert!(files.sync(0, SEGMENT_BYTES).is_err() && files.sync(SEGMENT_BYTES, 2 * SEGMENT_BYTES).is_err());
    }
    fs.kill_process();
    let files = open();
    files.write_again(0, bytes.len() as u64).unwrap();
    files.sync(0, files.end_of_files()).unwrap();
    drop(files);
    fs.power_cut(1);
    let mut found = vec![0; bytes.len()];
    assert!(open().read(0, &mut found).unwrap());
    assert!(found == bytes);
}

#[test]
fn a_power_cut_leaves_no_empty_file_before_the_last_though_none_was_made_ahead() {
    for seed in 0..64 {
        let fs = FaultFs::new();
        let files = Segments::open(fs.process(), "/log".into(), 4096).unwrap();
        [0, 4096, 8192, 12_288].into_iter().for_each(|base| files.write(base, &[1; 4096]).unwrap());
        drop(files);
        fs.power_cut(seed);
        let reopened = Segments::open(fs.process(), "/log".into(), 4096);
        assert!(reopened.is_ok(), "{seed}: {reopened:?}");
    }
}

#[test]
fn the_file_made_ahead_is_reserved_as_a_whole_when_a_quarter_is_written_and_the_disk_has_room_for_eight() {
    for (free_files, written, is_reserved) in
        [(8, SEGMENT_BYTES / 4, true), (8, SEGMENT_BYTES / 4 - 1, false), (7, SEGMENT_BYTES / 4, false)]
    {
        let fs = FaultFs::new();
        let mut log = open_on(fs.process(), Path::new("/log"), Space::Mapped);
        let bytes = free_files * SEGMENT_BYTES;
        let space = DiskSpace { total_bytes: 2 * bytes, free_bytes: bytes, available_bytes: bytes };
        fs.set_disk_space(Some(space));
        append(&mut log, &vec![1; written as usize]);
        let before = fs.calls_of(Operation::Allocate);
        log.space_ahead().prepare_next_file().unwrap();
        log.space_ahead().prepare_next_file().unwrap();
        let reserved = fs.calls_of(Operation::Allocate) - before;
        assert_eq!(reserved, u64::from(is_reserved), "{free_files} files, {written} bytes");
        append(&mut log, &vec![1; (SEGMENT_BYTES - written) as usize]);
        fs.set_free_bytes(Some(0));
        let has_room = log.append(&vec![2; SEGMENT_BYTES as usize]).is_ok();
        assert_eq!(has_room, is_reserved, "{free_files} files, {written} bytes");
    }
}

#[test]
fn the_appender_reserves_no_space_itself() {
    for space in SPACES {
        let fs = FaultFs::new();
        let mut log = open_on(fs.process(), Path::new("/log"), space);
        while append(&mut log, &[1; 50_000]) < 2 * SEGMENT_BYTES {}
        assert_eq!(fs.calls_of(Operation::Allocate), 0, "{space:?}");
    }
}

#[test]
fn an_append_that_a_full_disk_has_refused_is_not_repeated_through_the_mapping() {
    let fs = FaultFs::new();
    let mut log = open_on(fs.process(), Path::new("/log"), Space::Mapped);
    let start = append(&mut log, &pattern(0, 1_024));
    while log.space_ahead().prepare().unwrap() {}
    fs.set_free_bytes(Some(0));
    // It begins in prepared space, and ends in space that is not reserved.
    let bytes = pattern(start, SEGMENT_BYTES as usize / 2);
    for _ in 0..2 {
        assert!(log.append(&bytes).is_err_and(|error| error.is_storage_full()));
    }
    fs.set_free_bytes(None);
    let end = append(&mut log, &bytes);
    assert!(read_all(&log) == pattern(0, end as usize));
}

#[test]
fn much_is_written_back_in_parts_before_it_is_synced_and_a_part_that_is_lost_fails_the_sync() {
    let fs = FaultFs::new();
    let files = Segments::open(fs.process(), "/log".into(), 1 << 26).unwrap();
    let mut log = Appender::new(files, Space::Mapped);
    let end = append(&mut log, &vec![1; 16 << 20]);
    log.reader().files().sync(0, end).unwrap();
    assert_eq!(fs.calls_of(Operation::WriteBack), 0, "that is little");
    let much = append(&mut log, &vec![1; (16 << 20) + 1]);
    log.reader().files().sync(end, much).unwrap();
    // Three parts, and as one is begun the one before is waited for.
    assert_eq!(fs.calls_of(Operation::WriteBack), 5);
    let path_contains = "/log/0".to_owned();
    fs.inject(Fault { operation: Operation::WriteBack, path_contains, after: 2, times: 1, os_error: Some(5) });
    let end = append(&mut log, &vec![1; 30 << 20]);
    let outcome = log.reader().files().sync(much, end);
    assert!(outcome.is_err_and(|error| error.is_sync_failure()));
}

#[test]
fn a_sync_of_nothing_makes_a_cut_durable() {
    for seed in 0..64 {
        let fs = FaultFs::new();
        let open = || Segments::open(fs.process(), "/log".into(), SEGMENT_BYTES).unwrap();
        let mut files = open();
        files.write(0, &[1; 4096]).unwrap();
        files.sync(0, 4096).unwrap();
        files.truncate(1024).unwrap();
        files.sync(1024, 1024).unwrap();
        drop(files);
        fs.power_cut(seed);
        let mut found = vec![9; 4096];
        assert!(open().read(0, &mut found).unwrap());
        assert!(found == [vec![1; 1024], vec![0; 3072]].concat(), "{seed}");
    }
}

#[test]
fn a_log_that_was_truncated_to_nothing_stays_so_after_a_power_cut() {
    for seed in 0..16 {
        let fs = FaultFs::new();
        let mut files = Segments::open(fs.process(), "/log".into(), 4096).unwrap();
        files.write(0, &[1; 2048]).unwrap();
        files.sync(0, 2048).unwrap();
        files.truncate(0).unwrap();
        files.sync(0, 0).unwrap();
        drop(files);
        fs.power_cut(seed);
        assert!(!Segments::open(fs.process(), "/log".into(), 4096).unwrap().may_have_data(0).unwrap(), "{seed}");
    }
}
