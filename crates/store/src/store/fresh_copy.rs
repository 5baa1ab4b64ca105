//! `freshCopy.json`: this replica has given up its log, and copies its master's from the start. While the file exists,
//! the store lacks messages although its log looks like that of any replica that is behind.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use super::MessageStore;
use crate::StoreError;
use crate::config_file::ConfigFile;
use crate::directory::io_at;
use crate::old_files::OldFiles;

/// The name of the file.
pub const FRESH_COPY_FILE: &str = "freshCopy.json";

/// What becomes of the records that the master does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Tail {
    /// Their messages have been saved elsewhere.
    SetAside,
    /// Their files of the log stay when the other old files are removed.
    Kept,
}

/// Each stage is on disk before its work begins, and that work can be repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Stage {
    Keeping,
    Discarding,
    Copying,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    stage: Stage,
    /// The name of the folder with the old files.
    old_files: String,
    /// Up to here the old log was the same as the master's.
    common_end: i64,
    tail: Tail,
}

#[derive(Debug)]
pub(crate) struct FreshCopy {
    file: ConfigFile,
    record: Mutex<Option<Record>>,
}

impl FreshCopy {
    pub(super) fn load(fs: &Arc<dyn Fs>, root: &Path) -> Result<Self, StoreError> {
        let file = ConfigFile::new(Arc::clone(fs), root.join(FRESH_COPY_FILE));
        // Its `.bak` alone does not count, so that an operator has only one file to delete.
        if !fs.exists(file.path()).map_err(io_at("stat", file.path()))? {
            return Ok(Self { file, record: Mutex::default() });
        }
        let loaded = file.load(|bytes| serde_json::from_slice(bytes)).map_err(io_at("read", file.path()))?;
        Ok(Self { file, record: Mutex::new(loaded.map(|loaded| loaded.value)) })
    }

    fn get(&self) -> Option<Record> {
        self.record.lock().clone()
    }

    fn set(&self, record: Record) -> Result<(), StoreError> {
        // Unlike `persist`, it leaves no moment without the file, in which a crash would end the fresh copy.
        let written = self.file.persist_twice(|out| serde_json::to_writer(out, &record).map_err(io::Error::from));
        written.map_err(io_at("write", self.file.path()))?;
        *self.record.lock() = Some(record);
        Ok(())
    }
}

impl MessageStore {
    /// Whether it has begun a fresh copy, and not completed it.
    pub fn is_copying_afresh(&self) -> bool {
        self.fresh_copy.record.lock().is_some()
    }

    /// The folders with the files that it had before that copy.
    pub fn old_files(&self) -> Vec<PathBuf> {
        self.fresh_copy.get().map(|record| self.old_files_of(&record).folders()).unwrap_or_default()
    }

    /// Durably decides on a fresh copy, for a log that equals the master's up to `common_end`. Nothing may be appended
    /// until [`make_room_for_fresh_copy`](Self::make_room_for_fresh_copy) has succeeded.
    pub fn begin_fresh_copy(&self, common_end: i64, tail: Tail, now_ms: i64) -> Result<(), StoreError> {
        let record = match self.fresh_copy.get() {
            // An unfinished copy has nothing of its own, and the files from before it stay.
            Some(record) if record.stage == Stage::Copying => Record { stage: Stage::Discarding, ..record },
            Some(record) => record,
            None => Record { stage: Stage::Keeping, old_files: format!("old-files-{now_ms}"), common_end, tail },
        };
        self.fresh_copy.set(record)
    }

    /// Keeps the old files, and then has `discard` empty the log. It continues after a crash, and does nothing if no
    /// fresh copy waits for it.
    pub fn make_room_for_fresh_copy<E: From<StoreError>>(
        &self,
        discard: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(record) = self.fresh_copy.get().filter(|record| record.stage != Stage::Copying) else { return Ok(()) };
        if record.stage == Stage::Keeping {
            self.flush().map_err(|error| StoreError::Poisoned { reason: error.to_string() })?;
            self.old_files_of(&record).keep()?;
            self.fresh_copy.set(Record { stage: Stage::Discarding, ..record.clone() })?;
        }
        discard()?;
        Ok(self.fresh_copy.set(Record { stage: Stage::Copying, ..record })?)
    }

    /// Ends a fresh copy that has all that the master has, and removes the old files. Returns the folders that stay.
    pub fn complete_fresh_copy(&self) -> Result<Vec<PathBuf>, StoreError> {
        let Some(record) = self.fresh_copy.get() else { return Ok(Vec::new()) };
        debug_assert_eq!(record.stage, Stage::Copying);
        self.flush().map_err(|error| StoreError::Poisoned { reason: error.to_string() })?;
        let old_files = self.old_files_of(&record);
        // A master with less than both once had has lost data meanwhile, and the old files may be all that is left of
        // it.
        if self.max_physical_offset() >= record.common_end {
            old_files.remove((record.tail == Tail::Kept).then_some(record.common_end))?;
        }
        let (path, root) = (self.fresh_copy.file.path(), &self.config.root);
        self.fs.remove_file(path).map_err(io_at("remove", path))?;
        *self.fresh_copy.record.lock() = None;
        self.fs.sync_dir(root).map_err(io_at("sync", root))?;
        Ok(old_files.folders())
    }

    fn old_files_of<'a>(&'a self, record: &'a Record) -> OldFiles<'a> {
        OldFiles { fs: &*self.fs, config: &self.config, name: &record.old_files }
    }
}
