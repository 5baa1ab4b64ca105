//! What threads share of a log. Run by Miri (internals/contributing/tests.md), which tries many orders, sees reads of
//! bytes that are being written, and ends when all threads wait for each other.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::VirtualClock;
use rocketmq_log::{Appender, FlushError, Flusher, FlusherOptions, LogReader, Segments, Space};

use crate::common::Bare;

const SEGMENT_BYTES: u64 = 32;
const RECORD_BYTES: u64 = 8;

fn open(space: Space) -> Appender {
    Appender::new(Segments::open(Arc::new(Bare), PathBuf::from("/log"), SEGMENT_BYTES).unwrap(), space)
}

/// Appends the record that belongs at the end. Returns its place.
fn append(log: &mut Appender) -> u64 {
    let at = log.reader().end();
    log.append(&[at as u8 + 1; RECORD_BYTES as usize]).unwrap();
    log.publish();
    at
}

/// Reads all records from `from` to the end as of now; files before it may be gone. Returns that end.
fn read(log: &LogReader, from: u64) -> u64 {
    let mut reader = log.cursor();
    let mut at = from;
    while at < reader.end() {
        let whole =
            reader.with_bytes(at, RECORD_BYTES as usize, |bytes| bytes.iter().all(|byte| *byte == at as u8 + 1));
        let whole = whole.unwrap();
        assert!(whole == Some(true) || whole.is_none() && log.files().first_offset().unwrap() > at, "{at}: {whole:?}");
        at += RECORD_BYTES;
    }
    at
}

#[test]
fn readers_see_whole_records_while_one_writes_and_files_are_made_ahead_and_removed() {
    for space in [Space::AsWritten, Space::Reserved] {
        let mut appender = open(space);
        let (log, ahead) = (&appender.reader().clone(), appender.space_ahead());
        let end = 10 * RECORD_BYTES;
        thread::scope(|scope| {
            scope.spawn(move || (0..10).for_each(|at| assert_eq!(append(&mut appender), at * RECORD_BYTES)));
            scope.spawn(move || {
                while log.end() < end {
                    ahead.prepare_next_file().unwrap();
                    ahead.prepare().unwrap();
                    log.files().sync(0, log.end()).unwrap();
                    log.files().remove_before(log.end().saturating_sub(SEGMENT_BYTES)).unwrap();
                    thread::yield_now();
                }
            });
            for _ in 0..2 {
                scope.spawn(move || {
                    let mut at = 0;
                    while at < end {
                        at = read(log, at);
                        thread::yield_now();
                    }
                });
            }
        });
    }
}

/// The flusher of `log`, whose clock stands still: nothing but being asked makes it flush.
fn start(log: &Appender) -> Flusher {
    let options = FlusherOptions {
        clock: Arc::new(VirtualClock::new(0)),
        interval: Duration::from_secs(1),
        before_flush: Box::new(|| 0),
        after_flush: Box::new(|_, _| {}),
    };
    Flusher::start(log.reader().clone(), options).unwrap()
}

#[test]
fn whoever_waits_for_a_flush_hears_of_it() {
    let log = open(Space::AsWritten);
    let (flusher, reader) = (start(&log), log.reader().clone());
    let writing = Mutex::new(log);
    let called = Arc::new(AtomicUsize::new(0));
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                for _ in 0..2 {
                    let (from, end) = {
                        let from = append(&mut writing.lock());
                        (from, from + RECORD_BYTES)
                    };
                    let called = Arc::clone(&called);
                    let done = move |outcome: Result<(), FlushError>| {
                        outcome.unwrap();
                        called.fetch_add(1, Ordering::Relaxed);
                    };
                    flusher.when_flushed(end, Box::new(done));
                    flusher.wait_flushed(end, Duration::from_secs(3600)).unwrap();
                    assert!(flusher.flushed() >= end);
                    read(&reader, from);
                }
            });
        }
    });
    flusher.stop().unwrap();
    assert_eq!((called.load(Ordering::Relaxed), flusher.flushed()), (6, reader.end()));
}

#[test]
fn a_flusher_that_stops_answers_each_who_waits_once() {
    let mut log = open(Space::AsWritten);
    let flusher = start(&log);
    append(&mut log);
    let outcomes = Arc::new(Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                let of_callbacks = Arc::clone(&outcomes);
                flusher.when_flushed(RECORD_BYTES, Box::new(move |outcome| of_callbacks.lock().push(outcome)));
                let waited = flusher.wait_flushed(2 * RECORD_BYTES, Duration::from_secs(3600));
                assert_eq!(waited, Err(FlushError::Closed), "nobody ever writes that far");
            });
        }
        scope.spawn(|| flusher.stop().unwrap());
    });
    assert_eq!(*outcomes.lock(), [const { Ok::<(), FlushError>(()) }; 2]);
}
