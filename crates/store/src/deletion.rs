//! Deletion of topics. (`DefaultMessageStore#deleteTopics`, `ConsumeQueueStore#deleteTopic`)
//!
//! Only the queues are deleted; records stay in the commit log until its files expire. Recovery rebuilds queues from
//! records, so it must know which records belong to a deleted topic. (After an unclean stop Apache restores such
//! queues, and if the topic was recreated meanwhile, its first messages are lost.) So `config/deletedTopics.json`,
//! which Apache ignores, holds the log position up to which a topic's records are void. It is written before the first
//! file is removed, so the next start can finish an interrupted deletion.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use crate::StoreError;
use crate::config_file::ConfigFile;
use crate::directory::io_at;
use crate::queues::Queues;

/// `config/deletedTopics.json`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeletedTopicsFile {
    /// Topic to end of the commit log when it was deleted.
    pub(crate) topic_table: BTreeMap<String, i64>,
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
    pub(crate) fallback: Option<String>,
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

    /// Where the log ended when `topic` was last deleted.
    pub(crate) fn position_of(&self, topic: &str) -> Option<i64> {
        self.content.lock().topic_table.get(topic).copied()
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
        self.change(|table| {
            for deleted_to in table.values_mut() {
                *deleted_to = end.min(*deleted_to);
            }
        })
    }

    /// Durably records that `topics` were deleted when the log ended at `end`. Drops the `obsolete` entries.
    pub(crate) fn add(&self, topics: &[&str], end: i64, obsolete: &[String]) -> Result<(), StoreError> {
        self.change(|table| {
            for topic in obsolete {
                table.remove(topic);
            }
            table.extend(topics.iter().map(|topic| ((*topic).to_owned(), end)));
        })
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<String, i64>)) -> Result<(), StoreError> {
        let mut content = self.content.lock();
        let mut changed = content.clone();
        change(&mut changed.topic_table);
        let bytes = serde_json::to_vec_pretty(&changed).map_err(io::Error::from);
        bytes.and_then(|bytes| self.file.persist_with_copy(&bytes)).map_err(io_at("write", self.file.path()))?;
        // Only now, because a deletion whose write has failed leaves the topic as it was.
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
