//! Moves the start of one queue forward, and deletes the log files that no queue needs any more.

use rocketmq_log::with_causes;

use super::MessageStore;
use crate::StoreError;
use crate::cutoffs::name_of_queue;
use crate::queue::Queue;

/// What [`MessageStore::drop_before`] has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dropped {
    /// How many messages it has dropped.
    pub messages: i64,
    /// The size of the log files that it has deleted.
    pub freed_bytes: u64,
}

impl MessageStore {
    /// Durably drops the messages of a queue before `offset`, as [`purge`](Self::purge) does for a topic. Then it
    /// deletes the first files of the log, as far as no queue has a readable message in them. Blocks. After a failure
    /// it can be repeated.
    ///
    /// # Errors
    /// [`StoreError::BeyondQueue`] if the queue has not reached `offset`.
    pub fn drop_before(&self, topic: &str, queue_id: i32, offset: i64) -> Result<Dropped, StoreError> {
        self.change_history(|_| {
            let queue = self.queues.find(topic, queue_id);
            let (start, end) = queue.as_ref().map_or((0, 0), |queue| queue.readable());
            if offset > end {
                return Err(StoreError::BeyondQueue { topic: topic.to_owned(), queue_id, offset, end });
            }
            // The caller may just have stored a snapshot of these messages. A power cut must not take both.
            self.flush().map_err(|error| StoreError::Poisoned { reason: with_causes(&error) })?;
            if let Some(queue) = &queue
                && offset > start
            {
                self.cut_off(queue, offset)?;
            }
            self.background.retry_if_disk_full(|| self.history.cutoffs.save())?;
            self.history.archive.tidy()?;
            let freed_bytes = self.delete_unused_files()?;
            self.background.checkpoint.touch();
            Ok(Dropped { messages: (offset - start).max(0), freed_bytes })
        })
    }

    fn cut_off(&self, queue: &Queue, offset: i64) -> Result<(), StoreError> {
        let Some(entry) = self.history.checked_entries(queue, offset - 1, 1)?.pop() else { return Ok(()) };
        // Where the archive has a gap, the entry is a later one, which has to stay.
        let position = entry.physical_offset + i64::from(entry.queue_offset < offset);
        let topic = queue.topic();
        // Only a topic's cutoff also frees its files in the archive.
        if self.queues.of_topic(topic).len() == 1 {
            self.history.raise_cutoff(topic, position)
        } else {
            self.history.raise_cutoff(&name_of_queue(topic, queue.queue_id()), position)
        }
    }

    /// Returns how many bytes of the log they were.
    fn delete_unused_files(&self) -> Result<u64, StoreError> {
        let _no_housekeeping = self.background.written_to.lock();
        let files = self.commit_log.log.files();
        let Some(needed_from) = self.first_needed_position()? else { return Ok(0) };
        // Recovery could not rebuild the units of deleted records, and would assign their offsets again.
        self.background.sync_queues()?;
        let removed = files.remove_before(needed_from.min(self.background.safe_log_start()))?;
        let log_start = self.min_physical_offset();
        self.background.index.remove_before(log_start)?;
        for queue in self.queues.all() {
            queue.remove_expired(log_start)?;
        }
        self.background.save_checksums();
        // Puts that a full disk has stopped go on at once.
        self.background.disk.check()?;
        Ok(removed as u64 * files.segment_bytes())
    }

    /// The position of the oldest readable message in the log; `None` if that is in its first file.
    fn first_needed_position(&self) -> Result<Option<u64>, StoreError> {
        let first_file_end = self.min_physical_offset() + self.config.commit_log_segment_bytes as i64;
        // Later messages may be in no queue yet.
        let mut needed_from = self.dispatcher.progress().physical_offset;
        for queue in self.queues.all() {
            if needed_from < first_file_end {
                break;
            }
            let in_log = queue.min_offset().max(queue.archive_end());
            if let Some(first) = self.history.checked_entries(&queue, in_log, 1)?.pop() {
                needed_from = needed_from.min(first.physical_offset);
            }
        }
        Ok((needed_from >= first_file_end).then_some(needed_from as u64))
    }
}
