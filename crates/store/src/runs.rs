//! `intactRuns.json`: the runs of a broker through which its commit log has lost nothing.
//!
//! Each start adds a random id, which the controller records. A log whose list lacks the recorded id does not continue the last
//! run: it may have lost its end in a crash, or it comes from a backup.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use crate::config_file::ConfigFile;
use crate::directory::{io_at, was_clean};
use crate::{FlushDiskType, StoreConfig, StoreError};

/// After more starts than this without reaching the controller, a log is no longer known to be intact.
const MAX_RUNS: usize = 16;
/// What the controller records for a broker that names no run.
const UNTRACKED: u64 = 0;

/// What a directory knows about the runs on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Runs {
    ids: Vec<u64>,
    /// The last run acknowledged only what was on disk.
    is_sync_flush: bool,
    /// The confirm offset, once the last run has stopped cleanly.
    stopped_at: Option<i64>,
}

impl Default for Runs {
    /// Those of a directory without the file.
    fn default() -> Self {
        Self { ids: vec![UNTRACKED], is_sync_flush: false, stopped_at: Some(0) }
    }
}

impl Runs {
    /// Begins the run `id`. Returns up to where the log is known to be confirmed.
    pub fn start(&mut self, id: u64, store_was_clean: bool, is_sync_flush: bool) -> i64 {
        let confirmed = self.stopped_at.take().filter(|_| store_was_clean);
        if confirmed.is_none() && !self.is_sync_flush {
            self.ids.clear();
        }
        self.ids.drain(..self.ids.len().saturating_sub(MAX_RUNS - 1));
        self.ids.push(id);
        self.is_sync_flush = is_sync_flush;
        confirmed.unwrap_or(0)
    }

    /// Begins the run `id` with a log that continues no other.
    pub fn start_anew(&mut self, id: u64) {
        self.ids = vec![id];
    }

    /// Ends the run cleanly.
    pub fn stop(&mut self, confirm_offset: i64) {
        self.stopped_at = Some(confirm_offset);
    }

    /// Oldest first; the last is the current run.
    pub fn ids(&self) -> &[u64] {
        &self.ids
    }
}

/// The runs of a store.
#[derive(Debug)]
pub struct RunFile {
    file: ConfigFile,
    runs: Mutex<Runs>,
    confirmed: i64,
}

impl RunFile {
    /// Begins a run, in memory. It has to precede [`MessageStore::open`](crate::MessageStore::open), which writes the abort file.
    pub fn load(fs: &Arc<dyn Fs>, config: &StoreConfig) -> Result<Self, StoreError> {
        let file = ConfigFile::new(Arc::clone(fs), config.root.join("intactRuns.json"));
        let mut runs = match file.load(|bytes| serde_json::from_slice(bytes)) {
            Ok(None) => Runs::default(),
            Ok(Some(loaded)) if loaded.fallback.is_none() => loaded.value,
            // A damaged or outdated file proves nothing.
            _ => Runs { stopped_at: None, ..Runs::default() },
        };
        let is_sync_flush = config.flush_disk_type == FlushDiskType::SyncFlush;
        let confirmed = runs.start(random_id(), was_clean(&**fs, &config.root)?, is_sync_flush);
        Ok(Self { file, runs: Mutex::new(runs), confirmed })
    }

    /// The confirm offset at which the previous run stopped cleanly, or 0.
    pub fn confirmed_before(&self) -> i64 {
        self.confirmed
    }

    /// See [`Runs::ids`].
    pub fn ids(&self) -> Vec<u64> {
        self.runs.lock().ids.clone()
    }

    /// Writes the file; with a confirm offset, for a clean stop. After a failure the next run does not count as intact.
    pub fn save(&self, stopped_at: Option<i64>) -> Result<(), StoreError> {
        self.write(|runs| stopped_at.into_iter().for_each(|offset| runs.stop(offset)))
    }

    /// Has to succeed before the log is discarded. The broker then registers again before it takes a role.
    pub fn start_anew(&self) -> Result<(), StoreError> {
        self.write(|runs| runs.start_anew(random_id()))
    }

    fn write(&self, change: impl FnOnce(&mut Runs)) -> Result<(), StoreError> {
        let mut runs = self.runs.lock();
        change(&mut runs);
        let written = serde_json::to_vec(&*runs).map_err(Into::into).and_then(|bytes| self.file.persist(&bytes));
        written.map_err(io_at("write", self.file.path()))
    }
}

/// It has 53 bits, so that any reader of JSON keeps it exact.
fn random_id() -> u64 {
    (RandomState::new().hash_one(()) >> 11).max(UNTRACKED + 1)
}

#[cfg(test)]
mod tests {
    use rocketmq_env::FaultFs;

    use super::*;

    /// One run on `fs`; returns whether it continues the run `previous`, and its id.
    fn run(fs: &FaultFs, flush: FlushDiskType, previous: u64, stopped_at: Option<i64>) -> (bool, u64) {
        let config = StoreConfig { flush_disk_type: flush, ..StoreConfig::new("/store") };
        let file = RunFile::load(&(fs.process() as Arc<dyn Fs>), &config).unwrap();
        file.save(stopped_at).unwrap();
        (file.ids().contains(&previous), *file.ids().last().unwrap())
    }

    #[test]
    fn a_crash_is_remembered_through_later_clean_stops() {
        let (fs, flush) = (FaultFs::new(), FlushDiskType::AsyncFlush);
        let (_, stopped) = run(&fs, flush, UNTRACKED, Some(5));
        let (is_intact, crashed) = run(&fs, flush, stopped, None);
        assert!(is_intact);
        assert_eq!([(); 2].map(|()| run(&fs, flush, crashed, Some(5)).0), [false; 2]);
    }

    #[test]
    fn the_setting_of_the_run_that_crashed_decides() {
        let fs = FaultFs::new();
        let (_, synchronous) = run(&fs, FlushDiskType::SyncFlush, UNTRACKED, None);
        let (is_intact, asynchronous) = run(&fs, FlushDiskType::AsyncFlush, synchronous, None);
        assert_eq!((is_intact, run(&fs, FlushDiskType::SyncFlush, asynchronous, None).0), (true, false));
    }
}
