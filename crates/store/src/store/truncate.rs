//! Truncating a running store, for a replica whose last messages the new master does not have.

use std::thread;
use std::time::Duration;

use rocketmq_log::with_causes;

use super::MessageStore;
use crate::StoreError;
use crate::health::End;

impl MessageStore {
    /// Durably removes every record that ends after `position`, with its queue entry and its keys. Others may read
    /// meanwhile, but not write.
    ///
    /// # Errors
    /// [`StoreError::BadCopy`] for a position before the start of the log. After a failure of the disk the store takes no more
    /// writes, and the next start recovers a log that ends somewhere between `position` and its old end. A disk that
    /// refuses the first write, as a full btrfs does, leaves the store as it was.
    pub fn truncate(&self, position: i64) -> Result<(), StoreError> {
        self.queues.health.ensure_running()?;
        if position >= self.max_physical_offset() {
            return Ok(());
        }
        let end = self.record_boundary(position)?;
        debug_assert!(end <= position, "no record that ends after the position may stay");
        self.while_quiet(|| self.cut(end))
    }

    /// Durably removes all records, queues, keys and the archive, so that a copy can begin at any file. Others may read
    /// meanwhile, but not write.
    ///
    /// # Errors
    /// After a failure of the disk the store takes no more writes, and the next start recovers some first part of the log.
    pub fn discard_log(&self) -> Result<(), StoreError> {
        self.while_quiet(|| {
            self.history.before_cut(0)?;
            self.background.checkpoint.rewind(0, 0)?;
            self.dispatcher.rewind(0);
            self.history.integrity.cut(0, 0)?;
            // The log goes before the queues. After a crash in between, recovery finds no log and clears the queues
            // too.
            self.commit_log.cut(0)?;
            let queues = self.queues.all();
            self.close_to_puts(&queues);
            for of_topic in queues.chunk_by(|a, b| a.topic() == b.topic()) {
                self.queues.destroy(of_topic[0].topic(), of_topic)?;
            }
            self.deleted_topics.cap(0)?;
            self.history.after_cut()?;
            self.background.index.cut(0)
        })
    }

    /// Runs `shorten` while everything is on disk and no background work runs.
    fn while_quiet(&self, shorten: impl FnOnce() -> Result<(), StoreError>) -> Result<(), StoreError> {
        let _no_deletion = self.deleting.lock();
        let health = &self.queues.health;
        health.ensure_running()?;
        // A full disk that copies on write would refuse a step halfway, and only a restart repairs that. So it has to
        // refuse this write instead, after which the call can be repeated.
        self.background.checkpoint.write_again()?;
        let mut no_housekeeping = self.background.written_to.lock();
        self.dispatcher.drain();
        self.flush().map_err(|error| StoreError::Poisoned { reason: error.to_string() })?;
        // A sync of the queues that is planned or in flight has noted a record of the old log. If it ended after the
        // cut, it would move the checkpoint to that record. New records would be stored below it, and after a crash
        // recovery would take their units for durable, though they may never have been written.
        *no_housekeeping = None;
        while self.background.syncer.is_busy() {
            thread::sleep(Duration::from_millis(1));
        }
        let shortened = self.background.flusher.while_paused(shorten);
        if let Err(error) = &shortened {
            // Some parts are cut and others are not, and only recovery makes them agree again.
            health.require_recovery(error);
            health.end(End::Poisoned(with_causes(error)));
        }
        shortened
    }

    /// The last position up to `position` that is not inside a record or inside damage.
    pub fn record_boundary(&self, position: i64) -> Result<i64, StoreError> {
        if position < self.min_physical_offset() {
            return Err(StoreError::BadCopy { position, why: "this log starts later" });
        }
        Ok(self.history.integrity.boundary(position as u64)? as i64)
    }

    fn cut(&self, end: i64) -> Result<(), StoreError> {
        let last = self.record_before(end, 1)?;
        self.history.before_cut(end)?;
        // The checkpoint goes back before the log does. In the other order, a crash in between would leave a log that
        // ends before its flushed position, and the next start would report that flushed records are lost.
        self.background.checkpoint.rewind(last, end)?;
        // Otherwise the next sync of the queues would move the checkpoint forward to a removed record again.
        self.dispatcher.rewind(last);
        self.history.integrity.cut(last, end)?;
        for queue in self.queues.all().iter().filter(|queue| queue.max_physical_offset() > end) {
            queue.cut(self.min_physical_offset(), end)?;
            self.queues.note_unsynced(queue);
            self.commit_log.exclusively(|_, offsets| offsets.set(queue.slot(), queue.max_offset()));
        }
        self.commit_log.cut(end as u64)?;
        // A deletion or a cutoff beyond the new end would cover the messages that are stored there next.
        self.deleted_topics.cap(end)?;
        self.history.after_cut()?;
        self.background.index.cut(end)
    }
}
