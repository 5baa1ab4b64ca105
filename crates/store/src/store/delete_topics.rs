//! Deleting the queues of topics in a running store. [`deletion`](crate::deletion) has the file that makes it durable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::MessageStore;
use crate::StoreError;
use crate::queue::Queue;

impl MessageStore {
    /// What is wrong with `config/deletedTopics.json`, if this store was opened with its previous version: a topic that
    /// was deleted last may have queues again.
    pub fn deleted_topics_fallback(&self) -> Option<&str> {
        self.deleted_topics.fallback.as_deref()
    }

    /// Whether `topic` was deleted after the record at `physical_offset` was stored.
    pub fn is_deleted(&self, topic: &str, physical_offset: i64) -> bool {
        self.deleted_topics.covers(topic, physical_offset)
    }

    /// Whether a topic of this name was deleted, even if it has been recreated.
    pub fn was_ever_deleted(&self, topic: &str) -> bool {
        self.is_deleted(topic, -1)
    }

    /// Whether a queue of `topic` has a message that ends after `position` of the commit log.
    pub fn has_messages_after(&self, topic: &str, position: i64) -> bool {
        self.dispatcher.drain();
        self.queues.of_topic(topic).iter().any(|queue| queue.max_physical_offset() > position)
    }

    /// The end of the commit log at the last deletion of `topic`.
    pub fn deleted_at(&self, topic: &str) -> Option<i64> {
        self.deleted_topics.position_of(topic)
    }

    /// Each deleted topic with the end of the commit log at its deletion.
    pub fn deletions(&self) -> BTreeMap<String, i64> {
        self.deleted_topics.all().topic_table
    }

    /// Repeats on a replica the deletion of a topic at log position `end`. Queues with newer messages stay: they belong
    /// to a new topic of the same name.
    pub fn repeat_deletion(&self, topic: &str, end: i64) -> Result<(), StoreError> {
        let _guard = self.deleting.lock();
        self.queues.health.ensure_running()?;
        self.dispatcher.drain();
        if !self.is_deleted(topic, end - 1) {
            self.deleted_topics.add(&[topic], end, &self.history.obsolete_deletions())?;
        }
        let mut queues = self.queues.of_topic(topic);
        queues.retain(|queue| queue.max_physical_offset() <= end);
        self.close_to_puts(&queues);
        self.queues.destroy(topic, &queues)?;
        self.history.forget_deleted(topic)
    }

    /// Deletes the queues of topics with their files and archived messages, durably. A topic that is used again starts
    /// at offset 0. Returns how many of the topics had queues.
    ///
    /// A put through a handle of a deleted queue fails as a whole with [`StoreError::TopicDeleted`];
    /// [`MessageStore::queue`] returns a handle to a new queue. Earlier messages are deleted with the topic, though
    /// [`MessageStore::record_at`] finds them until their commit log file is deleted.
    ///
    /// # Errors
    /// Either nothing was deleted, or the topics reject puts until a retry succeeds or the store is reopened, which
    /// finishes the deletion.
    pub fn delete_topics(&self, topics: &[&str]) -> Result<usize, StoreError> {
        let _guard = self.deleting.lock();
        self.queues.health.ensure_running()?;
        let topics: Vec<&str> =
            topics.iter().copied().filter(|topic| !self.queues.of_topic(topic).is_empty()).collect();
        if topics.is_empty() {
            return Ok(0);
        }
        // The end is read and the queues are closed under one append lock. A put in between would be stored after the
        // end, lose its queue, and come back with the next recovery as a message of a new topic.
        let (queues, closed, end) = self.commit_log.exclusively(|end, offsets| {
            let queues: Vec<_> = topics.iter().map(|topic| self.queues.of_topic(topic)).collect();
            let mut slots: Vec<_> = queues.iter().flatten().map(|queue| queue.slot()).collect();
            // Queues closed by an earlier, partly failed attempt stay closed whatever the outcome of this one.
            slots.retain(|slot| offsets.is_open(*slot));
            for slot in &slots {
                offsets.set_closed(*slot, true);
            }
            (queues, slots, end)
        });
        // The deletion is recorded before a file is removed. In the other order, recovery after a crash in between
        // would rebuild the queues from the log, or leave the topic with only some of them.
        let record = || {
            // The records of a failed put lie beyond that end, so a recovery would bring the topic back with them.
            self.commit_log.finish_rollback()?;
            self.deleted_topics.add(&topics, end, &self.history.obsolete_deletions())
        };
        if let Err(error) = record() {
            self.commit_log.exclusively(|_, offsets| {
                for slot in &closed {
                    offsets.set_closed(*slot, false);
                }
            });
            return Err(error);
        }
        // Earlier puts may still wait for their units. They name their queue by its slot, which a new queue may get
        // once this one is destroyed.
        self.dispatcher.drain();
        for (topic, queues) in topics.iter().zip(&queues) {
            self.queues.destroy(topic, queues)?;
            self.history.forget_deleted(topic)?;
        }
        self.background.checkpoint.touch();
        Ok(topics.len())
    }

    /// Removes queues of which all messages are gone from the commit log and the archive, with their files; the next
    /// message gets offset 0. Returns the topics that lost a queue. (`ConsumeQueueStore#cleanExpired`)
    pub fn clean_expired_queues(&self, is_kept: impl Fn(&str) -> bool) -> Result<BTreeSet<String>, StoreError> {
        let _guard = self.deleting.lock();
        self.queues.health.ensure_running()?;
        self.dispatcher.drain();
        let log_start = self.min_physical_offset();
        let mut removed = BTreeSet::new();
        for queue in self.queues.all() {
            let is_expired =
                || queue.has_only_expired(log_start) && queue.archive_end() == 0 && !is_kept(queue.topic());
            if is_expired() && self.close_if_idle(&queue, is_expired) {
                self.queues.destroy(queue.topic(), &[Arc::clone(&queue)])?;
                removed.insert(queue.topic().to_string());
            }
        }
        Ok(removed)
    }

    /// Closes a queue to puts if it still `is_expired` and no message is on its way to it. Returns whether it did.
    fn close_if_idle(&self, queue: &Queue, is_expired: impl Fn() -> bool) -> bool {
        self.commit_log.exclusively(|_, offsets| {
            // A put may have been acknowledged since the caller looked, and its message would be destroyed with the
            // queue. Either it still waits for its unit, or it has one and the queue is no longer expired.
            let has_all_units = queue.max_offset() == offsets.next(queue.slot());
            if !has_all_units || !is_expired() {
                return false;
            }
            offsets.set_closed(queue.slot(), true);
            true
        })
    }

    /// From now on a put to one of these queues fails with [`StoreError::TopicDeleted`].
    pub(super) fn close_to_puts(&self, queues: &[Arc<Queue>]) {
        self.commit_log.exclusively(|_, offsets| {
            for queue in queues {
                offsets.set_closed(queue.slot(), true);
            }
        });
    }
}
