//! A read-only view of a file system: writes stay in memory.
//!
//! This lets recovery, which truncates and repairs files, run unchanged on a store that must not or cannot be modified.

mod file;

use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::fs::{DirEntry, DiskSpace, File, Fs, Metadata, OpenMode};
use file::{Changes, OverlayFile};

/// An overlay that keeps every change in memory until the last clone is dropped. The underlying file system is only
/// read. Memory is allocated per written 4 KiB page.
#[derive(Debug, Clone)]
pub struct OverlayFs {
    below: Arc<dyn Fs>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// Files that were opened for writing or created here.
    files: HashMap<PathBuf, Arc<Mutex<Changes>>>,
    directories: HashSet<PathBuf>,
    /// Paths that exist below but were removed here.
    removed: HashSet<PathBuf>,
    /// By directory, the names that it had below when it was first listed. `None` unless the overlay is frozen.
    listings: Option<HashMap<PathBuf, HashSet<OsString>>>,
}

impl State {
    /// Whether a path, or a directory above it, was missing when its parent was first listed.
    fn has_appeared_later(&self, path: &Path) -> bool {
        let Some(listings) = &self.listings else { return false };
        let mut steps = path.ancestors().filter_map(|path| path.parent().zip(path.file_name()));
        steps.any(|(parent, name)| listings.get(parent).is_some_and(|names| !names.contains(name)))
    }
}

impl OverlayFs {
    /// `below` with nothing changed.
    pub fn new(below: Arc<dyn Fs>) -> Self {
        Self { below, state: Arc::default() }
    }

    /// The same for a file system that another process writes to. A file that appears below in a directory that has
    /// been listed stays hidden, so the overlay can create its own file of that name.
    pub fn frozen(below: Arc<dyn Fs>) -> Self {
        Self { below, state: Arc::new(Mutex::new(State { listings: Some(HashMap::new()), ..State::default() })) }
    }

    fn read_dir_below(&self, state: &mut State, path: &Path) -> io::Result<Vec<DirEntry>> {
        if state.has_appeared_later(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let mut listed = self.below.read_dir(path);
        let Some(listings) = &mut state.listings else { return listed };
        let found = || listed.iter().flatten().map(|entry| entry.name.clone()).collect();
        let names = listings.entry(path.to_owned()).or_insert_with(found);
        if let Ok(entries) = &mut listed {
            entries.retain(|entry| names.contains(&entry.name));
        }
        listed
    }

    fn handle(&self, path: &Path, changes: Arc<Mutex<Changes>>) -> io::Result<Arc<dyn File>> {
        let from_below = changes.lock().is_from_below();
        let below = from_below.then(|| self.below.open(path, OpenMode::Read)).transpose()?;
        Ok(Arc::new(OverlayFile { below, changes }))
    }

    fn make(&self, state: &mut State, path: &Path) -> io::Result<Arc<dyn File>> {
        let changes = Arc::new(Mutex::new(Changes::of_new_file()));
        state.files.insert(path.to_owned(), Arc::clone(&changes));
        state.removed.remove(path);
        self.handle(path, changes)
    }

    fn metadata_in(&self, state: &State, path: &Path) -> io::Result<Metadata> {
        if let Some(changes) = state.files.get(path) {
            let len = changes.lock().len();
            let modified_ms = self.below.metadata(path).map_or(0, |below| below.modified_ms);
            return Ok(Metadata { len, modified_ms, is_dir: false });
        }
        if state.directories.contains(path) {
            return Ok(Metadata { len: 0, modified_ms: 0, is_dir: true });
        }
        if state.removed.contains(path) || state.has_appeared_later(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        self.below.metadata(path)
    }

    fn exists_in(&self, state: &State, path: &Path) -> io::Result<bool> {
        match self.metadata_in(state, path) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }
}

impl Fs for OverlayFs {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut state = self.state.lock();
        let exists = self.exists_in(&state, path)?;
        match mode {
            OpenMode::Read | OpenMode::ReadWrite if !exists => Err(io::ErrorKind::NotFound.into()),
            OpenMode::CreateNew if exists => Err(io::ErrorKind::AlreadyExists.into()),
            OpenMode::CreateNew | OpenMode::CreateTruncate => self.make(&mut state, path),
            OpenMode::Read | OpenMode::ReadWrite => {
                if let Some(changes) = state.files.get(path) {
                    return self.handle(path, Arc::clone(changes));
                }
                if mode == OpenMode::Read {
                    return self.below.open(path, mode);
                }
                let len = self.below.metadata(path)?.len;
                let changes = Arc::new(Mutex::new(Changes::to_file_of(len)));
                state.files.insert(path.to_owned(), Arc::clone(&changes));
                self.handle(path, changes)
            }
        }
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        for directory in path.ancestors().filter(|path| !path.as_os_str().is_empty()) {
            if self.exists_in(&state, directory)? {
                break;
            }
            state.removed.remove(directory);
            state.directories.insert(directory.to_owned());
        }
        Ok(())
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let state = &mut *self.state.lock();
        let mut entries = match self.read_dir_below(state, path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound && state.directories.contains(path) => Vec::new(),
            Err(error) => return Err(error),
        };
        entries.retain(|entry| !state.removed.contains(&path.join(&entry.name)));
        let files = state.files.keys().map(|path| (path, false));
        let directories = state.directories.iter().map(|path| (path, true));
        for (made, is_dir) in files.chain(directories).filter(|(made, _)| made.parent() == Some(path)) {
            let name = made.file_name().unwrap_or(OsStr::new("")).to_owned();
            if entries.iter().all(|entry| entry.name != name) {
                entries.push(DirEntry { name, is_dir });
            }
        }
        Ok(entries)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        self.metadata_in(&state, path)?;
        state.files.remove(path);
        state.removed.insert(path.to_owned());
        Ok(())
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        if !self.read_dir(path)?.is_empty() {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let mut state = self.state.lock();
        state.directories.remove(path);
        state.removed.insert(path.to_owned());
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let bytes = self.read(from, u64::MAX)?;
        self.open(to, OpenMode::CreateTruncate)?.write_all_at(&bytes, 0)?;
        self.remove_file(from)
    }

    fn sync_dir(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        self.metadata_in(&self.state.lock(), path)
    }

    fn disk_space(&self, path: &Path) -> io::Result<DiskSpace> {
        self.below.disk_space(path)
    }

    /// The lock always succeeds: the overlay is private to this process.
    fn try_lock(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        self.open(path, OpenMode::CreateTruncate).map(Some)
    }

    fn is_locked(&self, path: &Path) -> io::Result<bool> {
        self.below.is_locked(path)
    }
}

#[cfg(test)]
mod tests;
