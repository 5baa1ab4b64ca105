//! Threads that get the commit log's space ready before it is needed, so that appends do not wait for the file system.
//! (`AllocateMappedFileService`)

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rocketmq_env::{Clock, Parker, Worker};
use rocketmq_log::SpaceAhead;

/// Space is reserved each time the log grows by this much (a fraction of the reservation) or by a quarter of a file.
const STEP_BYTES: u64 = 1024 * 1024;

/// From this size on, a system call for each append costs less than prepared space.
const LARGE_APPEND_BYTES: u64 = 24 * 1024;

/// How often the next file is checked while the current one fills, starting when one such fraction is full.
const FILE_STEPS: u64 = 8;

/// Retry interval for a failed file creation.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The threads and what wakes them.
#[derive(Debug)]
pub(crate) struct Preallocator {
    pub(crate) log: SpaceAhead,
    segment_bytes: u64,
    step_bytes: u64,
    /// Log end at which to wake a thread next.
    next: AtomicU64,
    /// Log end after which the next file is checked again.
    file_wanted_at: AtomicU64,
    /// Bytes of the appends since the last step that prepared space would have made cheaper.
    small_bytes: AtomicU64,
    /// Reserves space, and writes zeros to it.
    space: Worker,
    /// Creates the next file and reserves its space, which takes a second where the disk is busy.
    file: Worker,
}

impl Preallocator {
    /// Starts them for `log`.
    pub(crate) fn start(log: SpaceAhead, clock: &Arc<dyn Clock>) -> io::Result<Self> {
        let segment_bytes = log.segment_bytes();
        let step_bytes = STEP_BYTES.min(segment_bytes / 4);
        let space = Worker::start("rocketmq-space", Parker::new(clock), Duration::MAX, {
            let log = log.clone();
            move |is_last| {
                // After a failure the append makes a system call, and reports the error if that fails too.
                if is_last || !log.prepare().is_ok_and(|more| more) {
                    return Duration::MAX;
                }
                // Yield, or threads that share this CPU stall until the work is done.
                thread::yield_now();
                Duration::ZERO
            }
        })?;
        let file = Worker::start("rocketmq-file", Parker::new(clock), Duration::MAX, {
            let log = log.clone();
            move |is_last| {
                if is_last || log.prepare_next_file().is_ok() { Duration::MAX } else { RETRY_INTERVAL }
            }
        })?;
        let (next, file_wanted_at) = (AtomicU64::new(step_bytes), AtomicU64::new(0));
        Ok(Self { log, segment_bytes, step_bytes, next, file_wanted_at, small_bytes: AtomicU64::new(0), space, file })
    }

    /// The log ends at `end` now, after an append of so many bytes.
    pub(crate) fn grown_to(&self, end: u64, bytes: u64) {
        if bytes < LARGE_APPEND_BYTES || self.log.is_synced_after_each_write() {
            self.small_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        // Fast path for most puts, avoiding a division.
        if end < self.next.load(Ordering::Relaxed) {
            return;
        }
        // Not at the end of the file, for that may be near when the disk is busy.
        let is_begun = end % self.segment_bytes >= self.segment_bytes / FILE_STEPS;
        let file_step = end.next_multiple_of((self.segment_bytes / FILE_STEPS).max(1));
        if is_begun && self.file_wanted_at.fetch_max(file_step, Ordering::Relaxed) < file_step {
            // The next put wakes the other: one thread at a time.
            return self.file.unparker().unpark();
        }
        let next = end - end % self.step_bytes + self.step_bytes;
        if self.next.fetch_max(next, Ordering::Relaxed) >= next {
            return;
        }
        if self.small_bytes.swap(0, Ordering::Relaxed) >= self.step_bytes / 2 {
            self.space.unparker().unpark();
        }
    }

    /// Ends the threads.
    pub(crate) fn stop(&self) {
        self.space.stop();
        self.file.stop();
    }
}
