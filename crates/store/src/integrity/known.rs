//! `damage.json`: the damage in the log that a store knows of. A start reads only the end of the log, and would forget
//! the rest.
//!
//! It only says where to look. A place that is no longer damaged is ignored.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use super::Integrity;
use crate::StoreError;
use crate::config_file::{ConfigFile, is_damage};
use crate::directory::io_at;

/// Damaged records for which no queue has an entry, although they may have been messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Unidentified {
    pub(crate) range: Range<i64>,
    /// The most that there were.
    pub(crate) count: i64,
    /// Whether the queues have [skipped](crate::MessageStore::reserve_lost_offsets) their offsets.
    pub(crate) is_reserved: bool,
}

impl Unidentified {
    pub(crate) fn overlaps(&self, range: &Range<i64>) -> bool {
        self.range.start < range.end && range.start < self.range.end
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Content {
    /// Where each range of the log begins.
    starts: Vec<i64>,
    unidentified: Vec<Unidentified>,
}

#[derive(Debug)]
pub(crate) struct DamageFile {
    file: ConfigFile,
    /// What `file` has. Locked while it is written.
    saved: Mutex<Content>,
}

impl DamageFile {
    pub(crate) fn load(fs: &Arc<dyn Fs>, root: &Path) -> Result<Self, StoreError> {
        let file = ConfigFile::new(Arc::clone(fs), root.join("damage.json"));
        let saved = match file.load(|bytes| serde_json::from_slice(bytes)) {
            // The background pass finds the places again.
            Err(error) if is_damage(&error) => None,
            loaded => loaded.map_err(io_at("read", file.path()))?.map(|loaded| loaded.value),
        };
        Ok(Self { file, saved: Mutex::new(saved.unwrap_or_default()) })
    }
}

impl Integrity {
    /// Notes the damage that earlier runs knew of, and what recovery has found from `scanned_from` on: the `damaged`
    /// ranges, and their `unidentified` parts.
    pub(crate) fn note_known_damage(
        &self,
        scanned_from: u64,
        damaged: &[Range<u64>],
        unidentified: impl Iterator<Item = Unidentified>,
    ) -> Result<(), StoreError> {
        let (earlier, mut checker) = (self.file.saved.lock().clone(), self.checker());
        for start in earlier.starts.into_iter().chain(damaged.iter().map(|range| range.start as i64)) {
            self.is_damaged_at(&mut checker, start)?;
        }
        let unscanned = earlier.unidentified.into_iter().filter(|part| part.range.end <= scanned_from as i64);
        self.findings.set_unidentified(unscanned.chain(unidentified).collect());
        Ok(())
    }

    /// Writes the file, unless it is up to date. A store that has never had damage has none.
    pub(crate) fn save_findings(&self) -> Result<(), StoreError> {
        let (DamageFile { file, .. }, mut saved) = (&self.file, self.file.saved.lock());
        let content = {
            let state = self.findings.0.lock();
            Content { starts: state.ranges.keys().copied().collect(), unidentified: state.unidentified.clone() }
        };
        if content != *saved {
            let json = serde_json::to_vec(&content).map_err(io::Error::from);
            json.and_then(|json| file.persist_with_copy(&json)).map_err(io_at("write", file.path()))?;
            *saved = content;
        }
        Ok(())
    }
}
