//! `config/changeLog.json`: up to which position of the commit log the files of the tables have every change.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use rocketmq_codec::json;
use rocketmq_env::Unparker;
use serde::{Deserialize, Serialize};

use crate::persist::config_file::ConfigFile;

#[derive(Default, Serialize, Deserialize)]
struct CheckpointFile {
    position: Option<i64>,
}

/// The position of the tables in the change log. The offsets have their own, because they are written less often.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    /// Of the tables in memory. This and `saved` are negative while they are unknown.
    applied: AtomicI64,
    saved: AtomicI64,
    file: Mutex<ConfigFile>,
    writer: Unparker,
}

impl Checkpoint {
    /// `writer` is woken to call [`save`](Self::save).
    pub(crate) fn load(file: ConfigFile, writer: Unparker) -> Self {
        let position = file.load_or_reset::<CheckpointFile>().position.unwrap_or(-1);
        Self { applied: position.into(), saved: position.into(), file: Mutex::new(file), writer }
    }

    /// The tables in memory have every change before this position.
    pub(crate) fn applied(&self) -> Option<i64> {
        Some(self.applied.load(Ordering::Acquire)).filter(|position| *position >= 0)
    }

    /// The files have every change before this position.
    pub(crate) fn saved(&self) -> i64 {
        self.saved.load(Ordering::Acquire)
    }

    pub(crate) fn set_applied(&self, position: i64) {
        if self.applied.swap(position, Ordering::AcqRel) != position {
            self.writer.unpark();
        }
    }

    /// Calls `persist_tables`, never concurrently, and then writes the position. Returns whether all is on disk. Blocks.
    pub(crate) fn save(&self, persist_tables: impl FnOnce() -> bool) -> bool {
        let file = self.file.lock();
        let position = self.applied.load(Ordering::Acquire);
        let write = || file.persist(&json::to_vec_pretty(&CheckpointFile { position: Some(position) })).is_ok();
        let is_saved = persist_tables() && (position == self.saved() || write());
        if is_saved {
            self.saved.store(position, Ordering::Release);
        }
        is_saved
    }
}
