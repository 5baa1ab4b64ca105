//! A node's disk: it outlives processes, takes time, and can kill a process in a chosen call.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::i32_at;
use rocketmq_codec::message::RecordParts;
use rocketmq_env::{Fault, FaultFs, Fs, OpenMode, Operation, SystemClock};

use crate::kernel::{self, random};

pub(crate) const STORE: &str = "/store";

#[derive(Clone)]
pub(crate) struct Disk {
    pub(crate) files: FaultFs,
    pub(crate) behavior: Arc<Mutex<Behavior>>,
    /// Damage of which no other node had a good copy.
    pub(crate) beyond_repair: Arc<Mutex<Vec<Flip>>>,
}

#[derive(Default)]
pub(crate) struct Behavior {
    /// Syncs of paths with this text take so many milliseconds.
    pub(crate) slow: Option<(&'static str, Range<u64>)>,
    /// The next broker takes so long to open its store.
    pub(crate) slow_start: Option<Duration>,
    /// No sync ends.
    pub(crate) hangs: bool,
    /// A sync has met that.
    pub(crate) has_hung: bool,
    /// The process dies after so many more calls on paths with this text.
    pub(crate) crash: Option<(&'static str, u64)>,
}

/// A byte of a file, the wrong value that it was given, and the bits in which that differs.
#[derive(Debug)]
pub(crate) struct Flip(pub(crate) PathBuf, pub(crate) u64, u8, u8);

impl Disk {
    pub(crate) fn new() -> Self {
        let files = FaultFs::new();
        files.set_clock(Arc::new(SystemClock::new()));
        // The record format cannot detect every sector that is torn in the middle (internals/storage.md).
        files.set_whole_sectors(true);
        files.set_measured_dirs(["commitlog", "archive"].map(|name| Path::new(STORE).join(name)).into());
        Self { files, behavior: Arc::default(), beyond_repair: Arc::default() }
    }

    /// The view of a new process.
    pub(crate) fn mount(&self) -> Arc<dyn Fs> {
        let behavior = Arc::clone(&self.behavior);
        self.files.kill_process();
        self.files.process_with(move |operation, path| {
            let has = |text| path.to_string_lossy().contains(text);
            let (crashes, sync_ms) = {
                let Behavior { slow, crash, .. } = &mut *behavior.lock();
                let counted = crash.as_mut().filter(|(text, _)| operation != Operation::Read && has(*text));
                counted.into_iter().for_each(|(_, left)| *left -= 1);
                (
                    crash.take_if(|(_, left)| *left == 0).is_some(),
                    slow.clone().filter(|(text, _)| has(*text)).map(|it| it.1),
                )
            };
            if crashes {
                trace!("dies before {operation:?} of {}", path.display());
                kernel::kill(kernel::own_pid());
            }
            let is_of_broker = path.parent() == Some(Path::new(STORE)) && !has("namesrv");
            let delay = behavior.lock().slow_start.take_if(|_| is_of_broker);
            delay.into_iter().for_each(kernel::sleep);
            match operation {
                Operation::Sync | Operation::SyncDir => {
                    kernel::sleep(Duration::from_micros(100) + random::millis(sync_ms.unwrap_or(0..2)));
                    while behavior.lock().hangs {
                        behavior.lock().has_hung = true;
                        kernel::sleep(Duration::from_millis(200));
                    }
                }
                _ => kernel::preempt(),
            }
        })
    }

    pub(crate) fn heal(&self) {
        *self.behavior.lock() = Behavior::default();
        self.files.heal();
        self.files.set_free_bytes(None);
        self.files.set_copy_on_write(false);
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

    /// Removes the files at or below a path of the store.
    pub(crate) fn remove_all(&self, path: impl AsRef<Path>) {
        self.list(path).iter().for_each(|path| self.remove(path));
    }

    /// Creates or replaces a file of the store.
    pub(crate) fn write(&self, path: impl AsRef<Path>, text: &str) {
        let path = Path::new(STORE).join(path);
        self.remove_all(&path);
        self.files.create_dir_all_durably(path.parent().unwrap()).unwrap();
        self.files.open(&path, OpenMode::CreateNew).unwrap().write_all_at(text.as_bytes(), 0).unwrap();
        self.sync(&path);
    }

    /// Until the disk is healed, no file whose path has this text can be opened or created.
    pub(crate) fn refuse_to_open(&self, text: &str) {
        let (operation, path_contains) = (Operation::Open, text.to_owned());
        self.files.inject(Fault { operation, path_contains, after: 0, times: u64::MAX, os_error: Some(libc::EIO) });
    }

    /// Flips a bit of `text`, where a file below `directory` first has it.
    pub(crate) fn flip_text(&self, directory: &str, text: &str) -> Flip {
        let find = |path: PathBuf| {
            let bytes = self.files.read(&path, u64::MAX).unwrap();
            let at = bytes.windows(text.len()).position(|window| window == text.as_bytes())?;
            self.flip(path, at as u64)
        };
        self.list(directory).into_iter().find_map(find).unwrap_or_else(|| panic!("no file has {text:?}"))
    }

    /// A file of the log, and a byte of one of its records.
    pub(crate) fn place_in_log(&self) -> Option<(PathBuf, u64)> {
        self.place_in("commitlog", |rest| RecordParts::of(rest).ok().map(|record| record.record.len()))
    }

    /// A file of a queue, and a byte of one of its entries.
    pub(crate) fn place_in_queue(&self) -> Option<(PathBuf, u64)> {
        let is_entry = |rest: &[u8]| i32_at(rest, 8).is_some_and(|size| size > 0);
        self.place_in("consumequeue", |rest| is_entry(rest).then_some(20))
    }

    fn place_in(&self, directory: &str, next_len: impl Fn(&[u8]) -> Option<usize>) -> Option<(PathBuf, u64)> {
        let path = random::pick(&Some(self.list(directory)).filter(|files| !files.is_empty())?);
        let (bytes, mut end) = (self.files.read(&path, 1 << 20).ok()?, 0);
        while let Some(len) = next_len(&bytes[end..]) {
            end += len;
        }
        (end > 0).then(|| (path, random::number(0..end as u64)))
    }

    /// `None` if the file is gone.
    pub(crate) fn flip(&self, path: PathBuf, at: u64) -> Option<Flip> {
        let mask = 1 << random::number(0..8);
        trace!("byte {at} of {} flips with mask {mask}", path.display());
        self.corrupt(path, at, mask)
    }

    /// Flips the bits of `mask`.
    pub(crate) fn corrupt(&self, path: PathBuf, at: u64, mask: u8) -> Option<Flip> {
        let wrong = self.byte(&path, at)? ^ mask;
        self.files.corrupt(&path, at, mask).ok().map(|()| Flip(path, at, wrong, mask))
    }

    pub(crate) fn has(&self, Flip(path, at, wrong, _): &Flip) -> bool {
        self.byte(path, *at) == Some(*wrong)
    }

    /// Leaves only the damage that the product could have repaired.
    pub(crate) fn undo_flips_beyond_repair(&self) {
        for flip in self.beyond_repair.lock().drain(..).filter(|flip| self.has(flip)) {
            self.files.corrupt(&flip.0, flip.1, flip.3).unwrap();
        }
    }

    fn byte(&self, path: &Path, at: u64) -> Option<u8> {
        let mut byte = [0];
        self.files.open(path, OpenMode::Read).and_then(|file| file.read_exact_at(&mut byte, at)).ok().map(|()| byte[0])
    }

    pub(crate) fn cut(&self, path: &Path) {
        let file = self.files.open(path, OpenMode::ReadWrite).unwrap();
        file.set_len(random::number(0..file.len().unwrap().max(1))).unwrap();
        self.sync(path);
    }
}
