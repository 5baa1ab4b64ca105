//! The lock on systems that only have POSIX record locks, such as macOS. Tests run it on Linux too.
//!
//! Such a lock does not exclude its own process, and closing any descriptor of the file releases it. So a process-wide registry
//! lets only one caller at a time open the file.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use super::{open_options, query_lock, set_lock};

static OPEN: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// A locked file; the lock ends when it is dropped. The file must close first, so it is declared first.
#[derive(Debug)]
pub(crate) struct LockedFile {
    pub(crate) file: File,
    _registration: Registration,
}

pub(crate) fn try_lock(path: &Path) -> io::Result<Option<LockedFile>> {
    let Some(registration) = register(path)? else { return Ok(None) };
    let locked = LockedFile { file: open_options().open(path)?, _registration: registration };
    Ok(set_lock(&locked.file, libc::F_SETLK)?.then_some(locked))
}

pub(crate) fn is_locked(path: &Path) -> io::Result<bool> {
    let Some(_registration) = register(path)? else { return Ok(true) };
    query_lock(&File::open(path)?, libc::F_GETLK)
}

#[derive(Debug)]
struct Registration(PathBuf);

fn register(path: &Path) -> io::Result<Option<Registration>> {
    let directory = path.parent().unwrap_or(Path::new(".")).canonicalize()?;
    let path = directory.join(path.file_name().unwrap_or_default());
    // A refused caller must not construct a registration: dropping it would remove the holder's.
    if !OPEN.lock().insert(path.clone()) {
        return Ok(None);
    }
    Ok(Some(Registration(path)))
}

impl Drop for Registration {
    fn drop(&mut self) {
        OPEN.lock().remove(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_survives_refused_attempts_and_queries() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lock");
        let held = try_lock(&path).unwrap().unwrap();
        for _ in 0..3 {
            assert!(try_lock(&path).unwrap().is_none());
            assert!(is_locked(&path).unwrap());
        }
        // This query sees the lock as another process would.
        #[cfg(target_os = "linux")]
        assert!(query_lock(&held.file, libc::F_OFD_GETLK).unwrap());
        drop(held);
        assert!(!is_locked(&path).unwrap());
        assert!(try_lock(&path).unwrap().is_some());
    }
}
