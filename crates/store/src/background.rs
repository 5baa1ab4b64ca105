//! The parts of a store that its housekeeping thread works on, and the writes that make the queues durable.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use rocketmq_env::Clock;
use rocketmq_log::{Flusher, with_causes};

use crate::checkpoint::StoreCheckpoint;
use crate::commit_log::CommitLog;
use crate::disk::Disk;
use crate::dispatch::{Dispatcher, Progress};
use crate::health::End;
use crate::history::History;
use crate::index::Index;
use crate::pending_writes::PendingWrites;
use crate::queue_syncer::QueueSyncer;
use crate::queues::Queues;
use crate::{RetentionConfig, StoreError};

/// How long a flush of the commit log may take before the queues are synced without it.
pub(crate) const LOG_FLUSH_TIMEOUT: Duration = Duration::from_secs(30);

type IsNeeded = Box<dyn Fn(i64) -> Result<bool, StoreError> + Send + Sync>;

/// Lets the store's owner keep files that it still needs.
#[derive(Default)]
pub(crate) struct RetentionGuard {
    pub(crate) is_needed: RwLock<Option<IsNeeded>>,
    pub(crate) wanted_log_start: AtomicI64,
}

impl std::fmt::Debug for RetentionGuard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("RetentionGuard").field(&self.wanted_log_start).finish()
    }
}

/// What the thread works on.
#[derive(Debug)]
pub(crate) struct Background {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) commit_log: Arc<CommitLog>,
    pub(crate) flusher: Flusher,
    pub(crate) queues: Arc<Queues>,
    pub(crate) dispatcher: Arc<Dispatcher>,
    pub(crate) checkpoint: Arc<StoreCheckpoint>,
    pub(crate) syncer: QueueSyncer,
    pub(crate) interval: Duration,
    pub(crate) thorough_interval: Duration,
    pub(crate) retention: RwLock<RetentionConfig>,
    pub(crate) disk: Disk,
    pub(crate) index: Arc<Index>,
    pub(crate) history: Arc<History>,
    /// The store is read-only: no file is deleted, not even from its in-memory view.
    pub(crate) keeps_files: AtomicBool,
    /// Remaining rounds that delete expired files at any hour.
    pub(crate) manual_rounds: AtomicU32,
    pub(crate) retention_guard: RetentionGuard,
    pub(crate) pending_writes: Mutex<Option<PendingWrites>>,
    /// Log end and progress up to which queues are written and wait for a sync. Locked during a round.
    pub(crate) written_to: Mutex<Option<(u64, Progress)>>,
}

impl Background {
    /// After a failure, the next start only has to compute more of them.
    pub(crate) fn save_checksums(&self) {
        if let Err(error) = self.history.integrity.checksums.save(self.commit_log.log.start(), self.flusher.flushed()) {
            tracing::warn!(event = "checksums_behind", "the checksums cannot be saved: {}", with_causes(&error));
        }
    }

    /// Completes any startup writes that failed on a full disk.
    pub(crate) fn settle(&self) -> Result<(), StoreError> {
        let mut pending_writes = self.pending_writes.lock();
        let Some(start) = &*pending_writes else { return Ok(()) };
        self.queues.health.trusted()?;
        if let Err(error) =
            self.retry_if_disk_full(|| start.write(&self.commit_log.log, &self.queues, &self.checkpoint))
        {
            let reason = with_causes(&error);
            if !error.is_storage_full() {
                self.queues.health.require_recovery(&error);
                self.queues.health.end(End::Poisoned(reason.clone()));
            }
            self.queues.health.change(|reasons| reasons.pending_writes = Some(reason));
            return Err(error);
        }
        *pending_writes = None;
        self.queues.health.change(|reasons| reasons.pending_writes = None);
        self.index.advance();
        Ok(())
    }

    /// If `write` fails on a full disk, releases the commit log's reserved space and retries.
    pub(crate) fn retry_if_disk_full(&self, write: impl Fn() -> Result<(), StoreError>) -> Result<(), StoreError> {
        match write() {
            Err(error) if error.is_storage_full() => {
                self.commit_log.release_reserved_space()?;
                write()
            }
            outcome => outcome,
        }
    }

    /// Makes all dispatched units durable, after the records they point to, and updates the checkpoint.
    pub(crate) fn sync_queues(&self) -> Result<(), StoreError> {
        self.settle()?;
        let progress = self.dispatcher.progress();
        self.retry_if_disk_full(|| self.queues.write_tails())?;
        if self.flusher.wait_flushed(self.commit_log.log.end(), LOG_FLUSH_TIMEOUT).is_err() {
            // The disk is slow; retry in the next round. A failed flush poisons the store itself.
            return Ok(());
        }
        self.syncer.sync(progress)
    }
}
