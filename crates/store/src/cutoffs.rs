//! `config/topicCutoffs.json`, which Apache ignores: the log position before which a topic's messages have expired or were purged.
//! A queue that was truncated alone has a cutoff of its own.
//!
//! A position means the same on every replica and after a rebuild, does not move with the clock, and never covers a message that is
//! stored later.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use crate::StoreError;
use crate::config_file::ConfigFile;
use crate::directory::io_at;
use crate::doubts::Doubt;

/// No topic has this in its name.
pub(crate) const COPIES_SUFFIX: &str = "#copies";

/// The name under which a cutoff is kept for the copies of a topic's messages in other topics. The store's owner applies it.
pub fn copies_of(topic: &str) -> String {
    [topic, COPIES_SUFFIX].concat()
}

/// The name under which a cutoff is kept for one queue. No topic has a slash in its name.
pub(crate) fn name_of_queue(topic: &str, queue_id: i32) -> String {
    format!("{topic}/{queue_id}")
}

/// The topic that a cutoff belongs to, and its queue if it has only one.
pub(crate) fn scope_of(name: &str) -> (&str, Option<i32>) {
    name.split_once('/').map_or((name, None), |(topic, queue_id)| (topic, queue_id.parse().ok()))
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CutoffsFile {
    topic_table: Arc<BTreeMap<String, i64>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restored_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    doubts: Vec<Doubt>,
}

#[derive(Debug)]
pub(crate) struct Cutoffs {
    /// Copied on a change while a reader has it, so that the periodic readers copy nothing.
    table: RwLock<Arc<BTreeMap<String, i64>>>,
    /// See [`MessageStore::restored_ms`](crate::MessageStore::restored_ms).
    restored_ms: RwLock<Option<i64>>,
    /// In the order of the log.
    pub(crate) doubts: RwLock<Vec<Doubt>>,
    file: Mutex<ConfigFile>,
    is_unsaved: AtomicBool,
    /// Why the content comes from the previous version of the file, if it does.
    pub(crate) fallback: Option<String>,
}

impl Cutoffs {
    /// Loads the file under `root`, for a log that ends at `log_end`.
    pub(crate) fn load(fs: Arc<dyn Fs>, root: &Path, log_end: i64) -> Result<Self, StoreError> {
        let file = ConfigFile::new(fs, root.join("config").join("topicCutoffs.json"));
        let loaded = file.load(|bytes| serde_json::from_slice(bytes)).map_err(io_at("read", file.path()))?;
        let (content, fallback): (CutoffsFile, _) = loaded.map(|it| (it.value, it.fallback)).unwrap_or_default();
        let cutoffs = Self {
            table: content.topic_table.into(),
            restored_ms: content.restored_ms.into(),
            doubts: content.doubts.into(),
            file: file.into(),
            is_unsaved: false.into(),
            fallback,
        };
        cutoffs.cap(log_end);
        Ok(cutoffs)
    }

    /// 0 for a topic without one.
    pub(crate) fn of(&self, topic: &str) -> i64 {
        self.table.read().get(topic).copied().unwrap_or(0)
    }

    /// The higher one of a queue's own cutoff and its topic's.
    pub(crate) fn of_queue(&self, topic: &str, queue_id: i32) -> i64 {
        let table = self.table.read();
        if table.is_empty() {
            return 0;
        }
        table.get(topic).max(table.get(&name_of_queue(topic, queue_id))).copied().unwrap_or(0)
    }

    pub(crate) fn all(&self) -> Arc<BTreeMap<String, i64>> {
        Arc::clone(&self.table.read())
    }

    /// In memory. 0 removes it.
    pub(crate) fn set(&self, topic: &str, position: i64) {
        let mut shared = self.table.write();
        let table = Arc::make_mut(&mut shared);
        let before = if position > 0 { table.insert(topic.to_owned(), position) } else { table.remove(topic) };
        self.is_unsaved.fetch_or(before.unwrap_or(0) != position, Ordering::AcqRel);
    }

    pub(crate) fn restored_ms(&self) -> Option<i64> {
        *self.restored_ms.read()
    }

    /// In memory.
    pub(crate) fn set_restored_ms(&self, time_ms: Option<i64>) {
        let before = std::mem::replace(&mut *self.restored_ms.write(), time_ms);
        self.is_unsaved.fetch_or(before != time_ms, Ordering::AcqRel);
    }

    /// In memory.
    pub(crate) fn set_doubts(&self, doubts: Vec<Doubt>) {
        let mut own = self.doubts.write();
        self.is_unsaved.fetch_or(*own != doubts, Ordering::AcqRel);
        *own = doubts;
    }

    /// Lowers all to the end of a log that has lost its tail. That must be saved before the log grows again.
    /// Otherwise new messages are stored below the old cutoff, and a start after a crash counts them as expired.
    pub(crate) fn cap(&self, log_end: i64) {
        for (topic, &position) in &*self.all() {
            if position > log_end {
                self.set(topic, log_end);
            }
        }
        let doubts = self.doubts.read().iter().map(|doubt| doubt.capped(log_end)).collect();
        self.set_doubts(doubts);
    }

    /// Writes the file, unless it is up to date.
    pub(crate) fn save(&self) -> Result<(), StoreError> {
        let file = self.file.lock();
        // The flag is cleared before the content is read, so a change during the write sets it again. Clearing it
        // afterwards would leave that change out of this file and of the next.
        if !self.is_unsaved.swap(false, Ordering::AcqRel) {
            return Ok(());
        }
        let doubts = self.doubts.read().clone();
        let content = CutoffsFile { topic_table: self.all(), restored_ms: self.restored_ms(), doubts };
        let bytes = serde_json::to_vec_pretty(&content).map_err(io::Error::from);
        let written = bytes.and_then(|bytes| file.persist_with_copy(&bytes)).map_err(io_at("write", file.path()));
        if written.is_err() {
            self.is_unsaved.store(true, Ordering::Release);
        }
        written
    }
}
