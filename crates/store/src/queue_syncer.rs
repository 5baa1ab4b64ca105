//! A thread that makes the consume queues and the key index durable, so that the one that writes the queues' tails does
//! not wait for the disk: a tail in memory grows until it is written.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::{Clock, Parker, Worker};
use rocketmq_log::Flusher;

use crate::StoreError;
use crate::checkpoint::StoreCheckpoint;
use crate::dispatch::Progress;
use crate::index::Index;
use crate::queues::Queues;

/// The thread and its pending requests.
#[derive(Debug)]
pub(crate) struct QueueSyncer {
    shared: Arc<Shared>,
    worker: Worker,
}

#[derive(Debug)]
struct Shared {
    queues: Arc<Queues>,
    checkpoint: Arc<StoreCheckpoint>,
    /// All units up to here are in the files, and their records on disk.
    written: Mutex<Option<Progress>>,
    /// Whether a full sync was requested and has not finished.
    is_requested: AtomicBool,
}

impl QueueSyncer {
    pub(crate) fn start(
        clock: &Arc<dyn Clock>,
        queues: &Arc<Queues>,
        checkpoint: &Arc<StoreCheckpoint>,
        index: Arc<Index>,
    ) -> io::Result<Self> {
        let shared = Arc::new(Shared {
            queues: Arc::clone(queues),
            checkpoint: Arc::clone(checkpoint),
            written: Mutex::new(None),
            is_requested: AtomicBool::new(false),
        });
        let worker = Worker::start("rocketmq-queues", Parker::new(clock), Duration::MAX, {
            let shared = Arc::clone(&shared);
            move |is_last| {
                if is_last {
                    return Duration::MAX;
                }
                // The queues record a failure: from then on the checkpoint stays where it is.
                let _ = shared.queues.sync_full();
                let written = shared.written.lock().take();
                let Some(progress) = written else { return Duration::MAX };
                let _ = shared.sync(progress);
                // The index records a failed sync, and a failed write is repeated with the next checkpoint.
                let _ = index.sync_items();
                shared.is_requested.store(false, Ordering::Release);
                Duration::ZERO
            }
        })?;
        Ok(Self { shared, worker })
    }

    /// Wakes the thread to sync queues that have full files.
    pub(crate) fn wake(&self) {
        self.worker.unparker().unpark();
    }

    /// Whether a sync of all is in flight.
    pub(crate) fn is_busy(&self) -> bool {
        self.shared.is_requested.load(Ordering::Acquire)
    }

    /// Syncs all queues and updates the checkpoint once the log is flushed up to `log_end`. The queue files hold the
    /// units up to `progress`, whose records precede `log_end`.
    pub(crate) fn sync_behind(&self, flusher: &Flusher, log_end: u64, progress: Progress) {
        self.shared.is_requested.store(true, Ordering::Release);
        let (shared, worker) = (Arc::clone(&self.shared), self.worker.unparker().clone());
        let when_flushed = move |outcome: Result<(), _>| {
            if outcome.is_ok() {
                *shared.written.lock() = Some(progress);
                worker.unpark();
            } else {
                // A failed flush poisons the store itself.
                shared.is_requested.store(false, Ordering::Release);
            }
        };
        flusher.when_flushed(log_end, Box::new(when_flushed));
    }

    /// Syncs all queues immediately, on this thread, and updates the checkpoint: see
    /// [`sync_behind`](QueueSyncer::sync_behind).
    pub(crate) fn sync(&self, progress: Progress) -> Result<(), StoreError> {
        self.shared.sync(progress)
    }

    /// Ends the thread.
    pub(crate) fn stop(&self) {
        self.worker.stop();
    }
}

impl Shared {
    fn sync(&self, progress: Progress) -> Result<(), StoreError> {
        self.queues.sync()?;
        if self.queues.health.trusted().is_err() {
            return Ok(());
        }
        self.checkpoint.queues_flushed(progress.store_timestamp, progress.physical_offset)
    }
}
