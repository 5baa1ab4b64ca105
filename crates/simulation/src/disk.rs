//! A node's disk: it outlives processes, takes time, and can kill a process in a chosen call.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::{FaultFs, Fs, OpenMode, Operation, SystemClock};

use crate::kernel::{self, random};

pub(crate) const STORE: &str = "/store";

#[derive(Clone)]
pub(crate) struct Disk {
    pub(crate) files: FaultFs,
    pub(crate) behavior: Arc<Mutex<Behavior>>,
}

#[derive(Default)]
pub(crate) struct Behavior {
    /// Syncs of paths with this text take up to so many milliseconds.
    pub(crate) slow: Option<(&'static str, u64)>,
    /// The process dies after so many more calls on paths with this text.
    pub(crate) crash: Option<(&'static str, u64)>,
}

impl Disk {
    pub(crate) fn new() -> Self {
        let files = FaultFs::new();
        files.set_clock(Arc::new(SystemClock::new()));
        // The record format cannot detect every sector that is torn in the middle (docs/failures.md).
        files.set_whole_sectors(true);
        Self { files, behavior: Arc::default() }
    }

    /// The view of a new process.
    pub(crate) fn mount(&self) -> Arc<dyn Fs> {
        let behavior = Arc::clone(&self.behavior);
        self.files.kill_process();
        self.files.process_with(move |operation, path| {
            let has = |text| path.to_string_lossy().contains(text);
            let (crashes, sync_ms) = {
                let Behavior { slow, crash } = &mut *behavior.lock();
                let counted = crash.as_mut().filter(|(text, _)| operation != Operation::Read && has(*text));
                counted.into_iter().for_each(|(_, left)| *left -= 1);
                (crash.take_if(|(_, left)| *left == 0).is_some(), slow.filter(|(text, _)| has(*text)).map(|it| it.1))
            };
            if crashes {
                trace!("dies before {operation:?} of {}", path.display());
                kernel::kill(kernel::own_pid());
            }
            match operation {
                Operation::Sync | Operation::SyncDir => {
                    kernel::sleep(Duration::from_micros(100) + random::millis(0..sync_ms.unwrap_or(2)));
                }
                _ => kernel::preempt(),
            }
        })
    }

    pub(crate) fn heal(&self) {
        *self.behavior.lock() = Behavior::default();
        self.files.heal();
        self.files.set_free_bytes(None);
    }

    /// The files at or below a path of the store.
    pub(crate) fn list(&self, path: impl AsRef<Path>) -> Vec<PathBuf> {
        let path = Path::new(STORE).join(path);
        match self.files.metadata(&path) {
            Ok(found) if found.is_dir => {
                self.files.read_dir(&path).unwrap().iter().flat_map(|entry| self.list(path.join(&entry.name))).collect()
            }
            Ok(_) => vec![path],
            Err(_) => Vec::new(),
        }
    }

    pub(crate) fn sync(&self, path: &Path) {
        self.files.open(path, OpenMode::ReadWrite).unwrap().sync_all().unwrap();
        self.files.sync_dir(path.parent().unwrap()).unwrap();
    }

    pub(crate) fn remove(&self, path: &Path) {
        self.files.remove_file(path).unwrap();
        self.files.sync_dir(path.parent().unwrap()).unwrap();
    }

    pub(crate) fn cut(&self, path: &Path) {
        let file = self.files.open(path, OpenMode::ReadWrite).unwrap();
        file.set_len(random::number(0..file.len().unwrap().max(1))).unwrap();
        self.sync(path);
    }
}
