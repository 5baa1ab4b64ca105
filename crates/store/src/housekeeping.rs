//! The store's housekeeping thread: writes consume queue tails, schedules queue syncs, syncs the checkpoint and runs
//! retention. (`FlushConsumeQueueService`)

use std::sync::Arc;
use std::time::Duration;

use crate::background::Background;
use crate::commit_log::MAPPED_READ_BYTES;
use crate::retention::Retention;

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
            self.history.cold.begin_round(began, self.commit_log.log.end());
            self.index.release_pages();
            self.dispatcher.catch_up();
            self.commit_log.try_finish_rollback();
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
}
