//! The store's housekeeping thread: writes consume queue tails, schedules queue syncs and syncs the checkpoint.
//! (`FlushConsumeQueueService`)

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use rocketmq_env::Clock;
use rocketmq_log::{Flusher, with_causes};

use crate::checkpoint::StoreCheckpoint;
use crate::commit_log::{CommitLog, MAPPED_READ_BYTES};
use crate::disk::Disk;
use crate::dispatch::{Dispatcher, Progress};
use crate::health::End;
use crate::history::History;
use crate::index::Index;
use crate::pending_writes::PendingWrites;
use crate::queue_syncer::QueueSyncer;
use crate::queues::Queues;
use crate::retention::{Retention, RetentionGuard};
use crate::{RetentionConfig, StoreError};

/// How long a flush of the commit log may take before the queues are synced without it.
pub(crate) const LOG_FLUSH_TIMEOUT: Duration = Duration::from_secs(30);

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
    /// Returns the thread's task. Each run returns how long to sleep.
    pub(crate) fn task(self: Arc<Self>) -> impl FnMut(bool) -> Duration + Send {
        let mut thorough_at = self.clock.uptime() + self.thorough_interval;
        let mut thorough_end = self.commit_log.log.end();
        let mut retention = Retention::new(self.clock.uptime());
        move |is_last| {
            let mut written_to = self.written_to.lock();
            let began = self.clock.uptime();
            self.commit_log.log.files().release_maps(MAPPED_READ_BYTES);
            self.history.integrity.checksums.release_maps(MAPPED_READ_BYTES);
            self.dispatcher.catch_up();
            // The queues record write failures, which block puts until a retry here succeeds.
            let written = self.settle().and_then(|()| self.retry_if_disk_full(|| self.queues.write_tails_if_due()));
            let now = self.clock.uptime();
            // Triggered by size as well as time, to bound what the next recovery must scan.
            let is_due = now >= thorough_at
                || self.commit_log.log.end().saturating_sub(thorough_end)
                    >= self.commit_log.log.files().segment_bytes();
            if written.is_ok() && is_due && written_to.is_none() && !self.syncer.is_busy() {
                thorough_at = now + self.thorough_interval;
                thorough_end = self.commit_log.log.end();
                self.save_checksums();
                let progress = self.dispatcher.progress();
                // Failed writes are retried.
                *written_to = self.queues.write_tails().is_ok().then(|| (self.commit_log.log.end(), progress));
            }
            self.queues.health.require_recovery_on_error(self.checkpoint.sync());
            retention.step(&self, self.clock.uptime());
            if retention.due() <= self.clock.uptime() || is_last {
                return Duration::ZERO;
            }
            // Done just before sleeping, so that only one thread runs at a time under a virtual clock.
            if let Some((log_end, progress)) = written_to.take() {
                self.syncer.sync_behind(&self.flusher, log_end, progress);
            } else if self.queues.has_full() {
                self.syncer.wake();
            }
            self.interval.min(retention.due().saturating_sub(began))
        }
    }

    /// After a failure, the next start only has to compute more of them.
    pub(crate) fn save_checksums(&self) {
        if let Err(error) = self.history.integrity.checksums.save(self.commit_log.log.start(), self.flusher.flushed()) {
            tracing::warn!(event = "checksums_behind", "the checksums cannot be saved: {}", with_causes(&error));
        }
    }

    /// Completes any startup writes that failed on a full disk.
    fn settle(&self) -> Result<(), StoreError> {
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
    fn retry_if_disk_full(&self, write: impl Fn() -> Result<(), StoreError>) -> Result<(), StoreError> {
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
