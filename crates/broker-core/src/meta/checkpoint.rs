//! `config/changeLog.json`: up to which position of the commit log the files of the tables have every change.

use std::hash::{BuildHasher, RandomState};

use parking_lot::Mutex;
use rocketmq_codec::json;
use rocketmq_env::Unparker;
use serde::{Deserialize, Serialize};

use crate::persist::config_file::ConfigFile;

#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Content {
    position: Option<i64>,
    /// Random, and the same on all replicas of one log.
    log_id: Option<String>,
    /// Whether a slave has followed this store. `ts/data-directory/replica.ts` reads it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_had_slave: bool,
}

/// The position of the tables in the change log. The offsets have their own, because they are written less often.
#[derive(Debug)]
pub struct TableCheckpoint {
    /// Of the tables in memory.
    current: Mutex<Content>,
    saved: Mutex<Content>,
    file: Mutex<ConfigFile>,
    writer: Unparker,
}

impl TableCheckpoint {
    /// `writer` is woken to call [`save`](Self::save).
    pub(crate) fn load(file: ConfigFile, writer: Unparker) -> Self {
        let content: Content = file.load_or_reset();
        Self { current: content.clone().into(), saved: content.into(), file: file.into(), writer }
    }

    /// The tables in memory have every change before this position.
    pub(crate) fn applied(&self) -> Option<i64> {
        self.current.lock().position
    }

    /// The files have every change before this position.
    pub(crate) fn saved(&self) -> i64 {
        self.saved.lock().position.unwrap_or(0)
    }

    pub(crate) fn set_applied(&self, position: i64) {
        if self.current.lock().position.replace(position) != Some(position) {
            self.writer.unpark();
        }
    }

    /// Moves past a set of changes. Orderly pops record their offsets all the time, so such a set causes no write.
    pub(crate) fn advance(&self, position: i64, has_only_offsets: bool) {
        self.current.lock().position = Some(position);
        if !has_only_offsets {
            self.writer.unpark();
        }
    }

    /// Has the position written if [`advance`](Self::advance) has left that out.
    pub(crate) fn request_save(&self) {
        let applied = self.applied();
        if applied != self.saved.lock().position {
            self.writer.unpark();
        }
    }

    /// The id of the log that this one is a copy of, or that others copy.
    pub fn log_id(&self) -> Option<String> {
        self.current.lock().log_id.clone()
    }

    /// For a master: the id of its log, which gets one if it has none.
    pub(crate) fn name_log(&self) -> String {
        let random = || format!("{:016x}", RandomState::new().hash_one(()));
        let id = self.current.lock().log_id.get_or_insert_with(random).clone();
        self.writer.unpark();
        id
    }

    /// For a master. From now on it is no single server, which may be started without its protection.
    pub(crate) fn note_slave(&self) {
        self.current.lock().has_had_slave = true;
        self.writer.unpark();
    }

    /// Writes the id of the log if the file lacks it, and leaves the position as it is. Blocks.
    pub(crate) fn save_log_id(&self) -> std::io::Result<()> {
        let file = self.file.lock();
        let saved = self.saved.lock().clone();
        let content = Content { log_id: self.log_id(), ..saved.clone() };
        if content != saved {
            file.persist(&json::to_vec_pretty(&content)).map_err(std::io::Error::other)?;
            *self.saved.lock() = content;
        }
        Ok(())
    }

    /// For a slave whose log the master's continues.
    pub(crate) fn adopt(&self, log_id: Option<String>, position: i64) {
        *self.current.lock() = Content { position: Some(position), log_id, has_had_slave: false };
    }

    /// Calls `persist_tables`, never concurrently, and then writes the position. Returns whether all is on disk. Blocks.
    pub(crate) fn save(&self, persist_tables: impl FnOnce() -> bool) -> bool {
        let file = self.file.lock();
        let content = self.current.lock().clone();
        let is_changed = content != *self.saved.lock();
        let is_saved = persist_tables() && (!is_changed || file.persist(&json::to_vec_pretty(&content)).is_ok());
        if is_saved {
            *self.saved.lock() = content;
        }
        is_saved
    }
}
