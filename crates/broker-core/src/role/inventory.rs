//! `stateFiles.json`: which checkpoints this directory has. Without it a start could not tell a file that is lost from one that was never
//! needed. It stands outside `config/`, so that it outlives the loss of that whole folder.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Fs;
use rocketmq_store::config_file::ConfigFile;

use super::states::STATES;
use crate::derived::Presence;

pub(super) struct Inventory {
    fs: Arc<dyn Fs>,
    root: PathBuf,
    file: ConfigFile,
    /// What the file lists.
    listed: Mutex<BTreeSet<String>>,
    /// What this run has seen. A file that disappears while the broker runs stays in it, so that the next start reports that.
    seen: Mutex<BTreeSet<String>>,
}

impl Inventory {
    /// A file that cannot be read counts as empty, because it holds nothing but evidence.
    pub(super) fn load(fs: &Arc<dyn Fs>, root: &Path) -> Self {
        let file = ConfigFile::new(Arc::clone(fs), root.join("stateFiles.json"));
        let listed = file.load(|bytes| serde_json::from_slice(bytes)).ok().flatten().map(|loaded| loaded.value);
        Self {
            fs: Arc::clone(fs),
            root: root.to_owned(),
            file,
            listed: Mutex::new(listed.unwrap_or_default()),
            seen: Mutex::default(),
        }
    }

    pub(super) fn presence(&self, file: &str) -> Presence {
        let exists = |name: &str| self.fs.metadata(&self.root.join(name)).is_ok_and(|found| found.len > 0);
        if exists(file) || exists(&format!("{file}.bak")) {
            Presence::Found
        } else if self.listed.lock().contains(file) {
            Presence::Lost
        } else {
            Presence::Absent
        }
    }

    /// Adds the files that have appeared, and drops those whose loss the start has reported. The next call repeats a failed write.
    pub(super) fn update(&self) {
        let mut seen = self.seen.lock();
        for &file in STATES.iter().flat_map(|state| state.checkpoints) {
            if !seen.contains(file) && self.presence(file) == Presence::Found {
                seen.insert(file.to_owned());
            }
        }
        let mut listed = self.listed.lock();
        if *listed != *seen {
            match serde_json::to_vec_pretty(&*seen).map_err(io::Error::from).and_then(|text| self.file.persist(&text)) {
                Ok(()) => listed.clone_from(&seen),
                Err(error) => tracing::debug!(cause = %error, "cannot write stateFiles.json"),
            }
        }
    }
}
