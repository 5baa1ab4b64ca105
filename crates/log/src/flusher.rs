//! Group commit: a thread that makes the log durable. All waiters that arrive during one fdatasync are covered by the
//! next; there is no batching timer.

use std::io;
use std::mem;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::panics::{catch, injection_point};
use rocketmq_env::{Clock, Parker, Worker};

use crate::{LogReader, with_causes};

/// Runs once the outcome of a flush is known, on the flusher's thread (or at once if it is known already).
pub type FlushDone = Box<dyn FnOnce(Result<(), FlushError>) + Send>;

/// See [`FlusherOptions::after_flush`].
pub type AfterFlush = Box<dyn Fn(i64, Result<u64, &str>) + Send>;

/// Why a position is not on disk.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FlushError {
    /// An fdatasync failed. The disk's contents are unknown and a later successful fdatasync proves nothing, so no more
    /// writes are allowed.
    #[error("flush failed: {0}")]
    Failed(Arc<str>),
    /// The flush timed out (Apache: FLUSH_DISK_TIMEOUT). It may still complete.
    #[error("flush took too long")]
    Timeout,
    /// The log was closed before.
    #[error("the log is closed")]
    Closed,
}

/// What a [`Flusher`] needs besides the log.
pub struct FlusherOptions {
    /// Time and timers.
    pub clock: Arc<dyn Clock>,
    /// Flush interval when no flush is requested.
    pub interval: Duration,
    /// Called before each flush; what it returns goes to `after_flush`.
    pub before_flush: Box<dyn Fn() -> i64 + Send>,
    /// Called after each flush with its end position or its error, before waiters are notified. No flush follows a
    /// failed one.
    pub after_flush: AfterFlush,
}

impl std::fmt::Debug for FlusherOptions {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("FlusherOptions").field("interval", &self.interval).finish_non_exhaustive()
    }
}

/// The flusher of one log.
#[derive(Debug)]
pub struct Flusher {
    clock: Arc<dyn Clock>,
    shared: Arc<Shared>,
    worker: Worker,
}

struct Shared {
    log: LogReader,
    flushed: AtomicU64,
    /// Held during a flush.
    flushing: Mutex<()>,
    failure: OnceLock<Arc<str>>,
    waiting: Mutex<Waiting>,
    times: Mutex<(u64, Duration)>,
}

#[derive(Default)]
struct Waiting {
    /// Positions and their callbacks.
    list: Vec<(u64, FlushDone)>,
    /// There will be no other flush.
    is_closed: bool,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Shared").field("flushed", &self.flushed).finish_non_exhaustive()
    }
}

impl Flusher {
    /// Starts the thread for `log`, of which everything published so far is durable.
    pub fn start(log: LogReader, options: FlusherOptions) -> io::Result<Self> {
        let flushed = AtomicU64::new(log.end());
        let shared = Arc::new(Shared {
            log,
            flushed,
            flushing: Mutex::default(),
            failure: OnceLock::new(),
            waiting: Mutex::default(),
            times: Mutex::default(),
        });
        let clock = Arc::clone(&options.clock);
        let worker = Worker::start("rocketmq-flush", Parker::new(&clock), options.interval, {
            let shared = Arc::clone(&shared);
            move |is_last| {
                shared.work(&options, is_last);
                options.interval
            }
        })?;
        Ok(Self { clock, shared, worker })
    }

    /// Up to where the log is durable.
    pub fn flushed(&self) -> u64 {
        self.shared.flushed.load(Ordering::Acquire)
    }

    /// Runs `cut`, which shortens the log, with flushing paused.
    pub fn while_paused<R>(&self, cut: impl FnOnce() -> R) -> R {
        let _flushing = self.shared.flushing.lock();
        let outcome = cut();
        self.shared.flushed.fetch_min(self.shared.log.end(), Ordering::AcqRel);
        outcome
    }

    /// How many flushes there were, and how long they took together.
    pub fn times(&self) -> (u64, Duration) {
        *self.shared.times.lock()
    }

    /// Runs `done` as soon as everything below `position` (which must be published) is durable, or cannot be.
    pub fn when_flushed(&self, position: u64, done: FlushDone) {
        let mut waiting = self.shared.waiting.lock();
        let outcome = self.shared.outcome(position).or(waiting.is_closed.then_some(Err(FlushError::Closed)));
        if let Some(outcome) = outcome {
            drop(waiting);
            return done(outcome);
        }
        waiting.list.push((position, done));
        let is_first = waiting.list.len() == 1;
        drop(waiting);
        if is_first {
            self.worker.unparker().unpark();
        }
    }

    /// Waits until everything below `position` is durable, at most `timeout`.
    pub fn wait_flushed(&self, position: u64, timeout: Duration) -> Result<(), FlushError> {
        let parker = Parker::new(&self.clock);
        let (unparker, outcome) = (parker.unparker(), Arc::new(OnceLock::new()));
        let done = {
            let outcome = Arc::clone(&outcome);
            move |flushed| {
                // Called once.
                let _ = outcome.set(flushed);
                unparker.unpark();
            }
        };
        self.when_flushed(position, Box::new(done));
        parker.park_for(timeout);
        outcome.get().cloned().unwrap_or(Err(FlushError::Timeout))
    }

    /// Flushes what is published, notifies the waiters, and stops the thread. Idempotent.
    pub fn stop(&self) -> Result<(), FlushError> {
        self.worker.stop();
        self.shared.failure.get().map_or(Ok(()), |failure| Err(FlushError::Failed(Arc::clone(failure))))
    }
}

impl Shared {
    fn outcome(&self, position: u64) -> Option<Result<(), FlushError>> {
        if self.flushed.load(Ordering::Acquire) >= position {
            return Some(Ok(()));
        }
        self.failure.get().map(|failure| Err(FlushError::Failed(Arc::clone(failure))))
    }

    fn work(&self, options: &FlusherOptions, is_last: bool) {
        let waiting = mem::take(&mut self.waiting.lock().list);
        self.fail_on_panic(|| self.flush(options));
        self.notify(waiting);
        if is_last {
            let late = {
                let mut waiting = self.waiting.lock();
                waiting.is_closed = true;
                mem::take(&mut waiting.list)
            };
            self.notify(late);
        }
    }

    /// The thread has to outlive a panic, or the waiters would never be notified.
    fn fail_on_panic(&self, step: impl FnOnce()) {
        if let Err(panic) = catch(step) {
            self.failure.get_or_init(|| panic.into());
        }
    }

    fn flush(&self, options: &FlusherOptions) {
        let _flushing = self.flushing.lock();
        let before = (options.before_flush)();
        let from = self.flushed.load(Ordering::Acquire);
        let to = self.log.end();
        if from >= to || self.failure.get().is_some() {
            return;
        }
        injection_point("flush");
        let (files, began) = (self.log.files(), options.clock.uptime());
        match files.sync(from, to) {
            Ok(()) => {
                let (count, took) = *self.times.lock();
                *self.times.lock() = (count + 1, took + (options.clock.uptime() - began));
                self.flushed.store(to, Ordering::Release);
                (options.after_flush)(before, Ok(to));
                if from / files.segment_bytes() < to / files.segment_bytes() {
                    // A failure only leaves more files open.
                    let _ = files.close_before(to);
                }
            }
            Err(error) => {
                let reason = self.failure.get_or_init(|| with_causes(&error).into());
                (options.after_flush)(before, Err(reason));
            }
        }
    }

    fn notify(&self, waiting: Vec<(u64, FlushDone)>) {
        for (position, done) in waiting {
            self.fail_on_panic(|| done(self.outcome(position).unwrap_or(Err(FlushError::Closed))));
        }
    }
}
