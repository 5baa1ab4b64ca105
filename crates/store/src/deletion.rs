//! Deletion of topics. (`DefaultMessageStore#deleteTopics`, `ConsumeQueueStore#deleteTopic`)
//!
//! Only the queues are deleted; records stay in the commit log until its files expire. Recovery rebuilds queues from
//! records, so it must know which records belong to a deleted topic. (After an unclean stop Apache restores such
//! queues, and if the topic was recreated meanwhile, its first messages are lost.) So `config/deletedTopics.json`,
//! which Apache ignores, holds the log position up to which a topic's records are void. It is written before the first
//! file is removed, so the next start can finish an interrupted deletion.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use crate::config_file::ConfigFile;
use crate::directory::io_at;
use crate::queues::Queues;
use crate::{MessageStore, StoreError};

/// `config/deletedTopics.json`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeletedTopicsFile {
    /// Topic to end of the commit log when it was deleted.
    topic_table: BTreeMap<String, i64>,
}

impl DeletedTopicsFile {
    /// Whether a record of `topic` at `physical_offset` belongs to a topic that was deleted.
    pub(crate) fn covers(&self, topic: &str, physical_offset: i64) -> bool {
        self.topic_table.get(topic).is_some_and(|end| physical_offset < *end)
    }
}

/// Which records belong to deleted topics.
#[derive(Debug)]
pub(crate) struct DeletedTopics {
    file: ConfigFile,
    /// Why the content comes from the previous version of the file, if it does.
    fallback: Option<String>,
    content: Mutex<DeletedTopicsFile>,
}

impl DeletedTopics {
    /// Loads the file under `root`.
    pub(crate) fn load(fs: Arc<dyn Fs>, root: &Path) -> Result<Self, StoreError> {
        let path = root.join("config").join("deletedTopics.json");
        let file = ConfigFile::new(fs, path);
        let loaded = file.load(|bytes| serde_json::from_slice(bytes)).map_err(io_at("read", file.path()))?;
        let (content, fallback) = loaded.map(|loaded| (loaded.value, loaded.fallback)).unwrap_or_default();
        Ok(Self { file, fallback, content: Mutex::new(content) })
    }

    /// Whether a record of `topic` at `physical_offset` belongs to a topic that was deleted.
    pub(crate) fn covers(&self, topic: &str, physical_offset: i64) -> bool {
        self.content.lock().covers(topic, physical_offset)
    }

    /// The deletions so far.
    pub(crate) fn all(&self) -> DeletedTopicsFile {
        self.content.lock().clone()
    }

    /// Caps the deletion positions at `end`, so that new records never count as deleted: the log may have lost its
    /// tail, or everything, since.
    pub(crate) fn cap(&self, end: i64) -> Result<(), StoreError> {
        if self.content.lock().topic_table.values().all(|deleted_to| *deleted_to <= end) {
            return Ok(());
        }
        self.change(|table| table.values_mut().for_each(|deleted_to| *deleted_to = end.min(*deleted_to)))
    }

    /// Durably records that `topics` were deleted when the log ended at `end`. Drops entries with no records left:
    /// there are none before `log_start`.
    pub(crate) fn add(&self, topics: &[&str], end: i64, log_start: i64) -> Result<(), StoreError> {
        self.change(|table| {
            table.retain(|_, end| *end > log_start);
            table.extend(topics.iter().map(|topic| ((*topic).to_owned(), end)));
        })
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<String, i64>)) -> Result<(), StoreError> {
        let mut content = self.content.lock();
        let mut changed = content.clone();
        change(&mut changed.topic_table);
        let bytes = serde_json::to_vec_pretty(&changed).map_err(io::Error::from);
        bytes.and_then(|bytes| self.file.persist_with_copy(&bytes)).map_err(io_at("write", self.file.path()))?;
        *content = changed;
        Ok(())
    }

    /// Finishes what a crash interrupted: removes queues that have no message stored after the deletion of their topic.
    pub(crate) fn finish(&self, queues: &Queues) -> Result<(), StoreError> {
        let table = self.content.lock().topic_table.clone();
        for (topic, end) in table {
            let mut of_topic = queues.of_topic(&topic);
            of_topic.retain(|queue| queue.max_physical_offset() <= end);
            queues.destroy(&topic, &of_topic)?;
        }
        Ok(())
    }
}

impl MessageStore {
    /// What is wrong with `config/deletedTopics.json`, if this store was opened with its previous version: a topic that was
    /// deleted last may have queues again.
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

    /// Each deleted topic with the end of the commit log at its deletion.
    pub fn deletions(&self) -> BTreeMap<String, i64> {
        self.deleted_topics.all().topic_table
    }

    /// Repeats on a replica the deletion of a topic at log position `end`. Queues with newer messages stay: they belong to a new topic
    /// of the same name.
    pub fn repeat_deletion(&self, topic: &str, end: i64) -> Result<(), StoreError> {
        let _guard = self.deleting.lock();
        self.queues.health.ensure_running()?;
        self.dispatcher.drain();
        if !self.is_deleted(topic, end - 1) {
            self.deleted_topics.add(&[topic], end, self.history.start())?;
        }
        let mut queues = self.queues.of_topic(topic);
        queues.retain(|queue| queue.max_physical_offset() <= end);
        self.commit_log
            .exclusively(|_, offsets| queues.iter().for_each(|queue| offsets.set_closed(queue.slot(), true)));
        self.queues.destroy(topic, &queues)?;
        self.history.forget_deleted(topic)
    }

    /// Deletes the queues of topics with their files and archived messages, durably. A topic that is used again starts at offset 0. Returns how
    /// many of the topics had queues.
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
        // Under the append lock, so every record of these queues precedes the end and none can follow.
        let (queues, closed, end) = self.commit_log.exclusively(|end, offsets| {
            let queues: Vec<_> = topics.iter().map(|topic| self.queues.of_topic(topic)).collect();
            let mut slots: Vec<_> = queues.iter().flatten().map(|queue| queue.slot()).collect();
            // Queues closed by an earlier, partly failed attempt stay closed whatever the outcome of this one.
            slots.retain(|slot| offsets.is_open(*slot));
            slots.iter().for_each(|slot| offsets.set_closed(*slot, true));
            (queues, slots, end)
        });
        if let Err(error) = self.deleted_topics.add(&topics, end, self.history.start()) {
            self.commit_log.exclusively(|_, offsets| closed.iter().for_each(|slot| offsets.set_closed(*slot, false)));
            return Err(error);
        }
        self.dispatcher.drain();
        for (topic, queues) in topics.iter().zip(&queues) {
            self.queues.destroy(topic, queues)?;
            self.history.forget_deleted(topic)?;
        }
        Ok(topics.len())
    }

    /// Removes queues of which all messages are gone from the commit log and the archive, with their files; the next message gets offset 0.
    /// Returns the topics that lost a queue. (`ConsumeQueueStore#cleanExpired`)
    pub fn clean_expired_queues(&self, is_kept: impl Fn(&str) -> bool) -> Result<BTreeSet<String>, StoreError> {
        let _guard = self.deleting.lock();
        self.queues.health.ensure_running()?;
        self.dispatcher.drain();
        let log_start = self.min_physical_offset();
        let mut removed = BTreeSet::new();
        for queue in self.queues.all() {
            let is_expired =
                || queue.has_only_expired(log_start) && queue.archive_end() == 0 && !is_kept(queue.topic());
            let closed = is_expired()
                && self.commit_log.exclusively(|_, offsets| {
                    // Messages that wait for their units are newer.
                    let has_all_units = queue.max_offset() == offsets.next(queue.slot());
                    has_all_units && is_expired() && {
                        offsets.set_closed(queue.slot(), true);
                        true
                    }
                });
            if closed {
                self.queues.destroy(queue.topic(), &[Arc::clone(&queue)])?;
                removed.insert(queue.topic().to_string());
            }
        }
        Ok(removed)
    }

    /// Enables deletion of expired commit log files at any hour for the next rounds. (`#executeDeleteFilesManually`)
    pub fn delete_expired_files(&self) {
        let rounds = &self.background.manual_rounds;
        rounds.store(crate::retention::MANUAL_ROUNDS, std::sync::atomic::Ordering::Release);
    }
}
