//! Makes the store of a single broker from a [backup](super::backup), in the steps in which a new slave copies its master.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{Clocks, Fs};
use rocketmq_store::io_at;

use super::Runtime;
use super::archive::NOT_STARTED;
use super::backup::{State, Summary};
use super::gate::{Gate, Verdict};
use super::slave::Copied;
use super::snapshot::Tables;
use crate::config::BrokerConfig;
use crate::error::Attempt;
use crate::meta::progress::Progress;

const MALFORMED: &str = "the backup is malformed";

/// The files of one broker's backup.
#[derive(Debug, Clone)]
pub struct BackupFiles {
    /// As [`state`](super::backup::state) has made it.
    pub state: PathBuf,
    /// Pages of the log in their order, each file with the positions of its first record and of the next file's.
    pub log: Vec<(PathBuf, i64, i64)>,
    /// Each has the description of an object in its first line, and then its bytes.
    pub archive: Vec<PathBuf>,
}

/// Fills the empty directory `root`. `progress` receives the bytes of each file that is done. Blocks.
pub fn restore(
    root: &Path,
    files: &BackupFiles,
    fs: &Arc<dyn Fs>,
    clocks: &Clocks,
    progress: impl Fn(usize),
) -> Attempt {
    let read = |path: &PathBuf| fs.read(path, u64::MAX / 2).map_err(io_at("read", path));
    let bytes = read(&files.state)?;
    let (summary, rest) = first_line(&bytes)?;
    let (state, mut rest) = first_line(rest)?;
    let (summary, state): (Summary, State) = (serde_json::from_slice(summary)?, serde_json::from_slice(state)?);
    let config = BrokerConfig::new(root).with_settings(&summary.settings)?;
    Runtime::offline(config, fs, clocks, |runtime| {
        let store = &runtime.core.store;
        // Its settings are in force already, as those of the backup. Nodes that join later get them from the record.
        runtime.core.meta.cluster.lock().record = state.cluster;
        runtime.core.meta.cluster.changed();
        // The tables are newer than the whole log. Without the log's id, no former replica takes this store for its master's.
        runtime.adopt_tables(Tables { position: Some(summary.log_end), log_id: None, ..state.tables })?;
        for (path, start, end) in &files.log {
            let mut records = read(path)?;
            let stored = records.len();
            // The blank at the end of a log file is stored without its padding.
            records.resize(usize::try_from(end - start)?, 0);
            runtime.append_copy(*start, &records, &mut Copied::default())?;
            progress(stored);
        }
        if store.max_physical_offset() != summary.log_end {
            return Err(format!("{MALFORMED}: its log does not end at {}", summary.log_end).into());
        }
        let deferred = runtime.defer_lite_indexing();
        for path in &files.archive {
            let bytes = read(path)?;
            let (description, content) = first_line(&bytes)?;
            let mut object = store.receive_object(serde_json::from_slice(description)?)?;
            object.append(content)?;
            runtime.adopt_object(object)?;
            progress(bytes.len());
        }
        drop(deferred);
        if store.is_archive_incomplete() {
            store.set_archive_incomplete(false)?;
        }
        let mut gate = Gate::new(runtime, true, None);
        for (part, len) in &state.snapshots {
            let snapshot = rest.split_off(..*len).ok_or(MALFORMED)?;
            if let Verdict::Fetch(wanted) = gate.check()?
                && wanted == part
            {
                gate.receive(wanted, snapshot)?;
                gate.check()?;
            }
        }
        runtime.adopt_progress(Progress { backup_ms: Some(summary.time_ms), ..state.progress })?;
        store.set_restored_ms(Some(NOT_STARTED));
        progress(bytes.len());
        Ok(store.save_cutoffs()?)
    })
}

fn first_line(bytes: &[u8]) -> Result<(&[u8], &[u8]), &'static str> {
    let end = bytes.iter().position(|byte| *byte == b'\n').ok_or(MALFORMED)?;
    Ok((&bytes[..end], &bytes[end + 1..]))
}
