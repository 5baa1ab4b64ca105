//! The store's directory, with its lock file and abort file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{DirEntry, File, Fs, OpenMode};
use rocketmq_log::sync_failed;

use crate::error::ignore_disk_full;
use crate::{StoreConfig, StoreError};

/// Creates the store directory and the log directory, by which read-only users recognize a store. A crashed start may
/// have created these or their subdirectories without syncing the directory entries, and a lost entry loses everything
/// below it.
pub(crate) fn make_root(fs: &dyn Fs, config: &StoreConfig) -> Result<(), StoreError> {
    let durably = |directory: &Path| fs.create_dir_all_durably(directory);
    let exists = |directory: &Path| fs.exists(directory).map_err(io_at("stat", directory));
    durably(&config.root).map_err(io_at("create", &config.root))?;
    if exists(&config.commit_log_dir)? {
        durably(&config.commit_log_dir).map_err(sync_failed(&config.commit_log_dir))?;
    }
    for directory in ["consumequeue", "consumequeue_ext"].map(|name| config.root.join(name)) {
        if exists(&directory)? {
            durably(&directory).map_err(sync_failed(&directory))?;
            // Syncs the topics' entries; a queue's entry is synced with its first file.
            fs.sync_dir(&directory).map_err(sync_failed(&directory))?;
        }
    }
    if exists(&config.commit_log_dir)? {
        return Ok(());
    }
    for above in config.root.ancestors().skip(1).take_while(|path| !path.as_os_str().is_empty()) {
        match durably(above) {
            // A process that cannot read a directory did not create its subdirectory either.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => break,
            outcome => outcome.map_err(sync_failed(above))?,
        }
    }
    // Created last, so that its existence implies all of the above.
    durably(&config.commit_log_dir).map_err(io_at("create", &config.commit_log_dir))
}

/// Names and paths of a directory's subdirectories; empty if it does not exist. Plain files are added to `strays`.
pub(crate) fn subdirectories(
    fs: &dyn Fs,
    directory: &Path,
    strays: &mut Vec<PathBuf>,
) -> Result<Vec<(String, PathBuf)>, StoreError> {
    let mut found = Vec::new();
    for entry in entries(fs, directory)? {
        let path = directory.join(&entry.name);
        match entry.name.into_string() {
            Ok(name) if entry.is_dir => found.push((name, path)),
            _ if entry.is_dir => {}
            _ => strays.push(path),
        }
    }
    Ok(found)
}

/// Lists a directory. Empty if it does not exist or is the file system's lost+found, which is usually unreadable.
pub(crate) fn entries(fs: &dyn Fs, directory: &Path) -> Result<Vec<DirEntry>, StoreError> {
    match fs.read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied && directory.ends_with("lost+found") => {
            Ok(Vec::new())
        }
        entries => entries.map_err(io_at("read directory", directory)),
    }
}

/// Fails if there is no commit log or a store is running on it, whose pending writes would look like corruption.
pub(crate) fn check_stopped(fs: &dyn Fs, config: &StoreConfig) -> Result<(), StoreError> {
    let (lock, log) = (config.root.join("lock"), &config.commit_log_dir);
    if fs.is_locked(&lock).map_err(io_at("ask for the lock", &lock))? {
        return Err(StoreError::Locked { root: config.root.clone() });
    }
    fs.read_dir(log).map(drop).map_err(io_at("read directory", log))
}

/// Locks a store's directory until the result is dropped (`DefaultMessageStore#start`).
pub fn lock(fs: &dyn Fs, root: &Path) -> Result<Arc<dyn File>, StoreError> {
    let path = root.join("lock");
    let lock = fs.try_lock(&path).map_err(io_at("lock", &path))?;
    let lock = lock.ok_or_else(|| StoreError::Locked { root: root.to_owned() })?;
    // The same content as Apache writes; it plays no part in locking.
    ignore_disk_full(lock.write_all_at(b"lock", 0).map_err(io_at("write", &path)))?;
    Ok(lock)
}

/// Second line of our abort file; Apache's has none. The file is empty if the disk was full.
const ABORT_IS_OURS: &str = "rocketmq-native";

/// Writes the file from which the next start detects an unclean stop, and which implementation it was.
/// (`DefaultMessageStore#createTempFile`)
pub(crate) fn write_abort(fs: &dyn Fs, root: &Path) -> Result<(), StoreError> {
    let path = root.join("abort");
    let file = fs.open(&path, OpenMode::CreateTruncate).map_err(io_at("create", &path))?;
    let text = format!("{}\n{ABORT_IS_OURS}\n", std::process::id());
    ignore_disk_full(file.write_all_at(text.as_bytes(), 0).map_err(io_at("write", &path)))?;
    file.sync_all().map_err(sync_failed(&path))?;
    Ok(fs.sync_dir(root).map_err(sync_failed(root))?)
}

/// Whether the last run shut down cleanly.
pub(crate) fn was_clean(fs: &dyn Fs, root: &Path) -> Result<bool, StoreError> {
    let path = root.join("abort");
    Ok(!fs.exists(&path).map_err(io_at("stat", &path))?)
}

/// Whether this implementation ran last and did not shut down cleanly.
pub(crate) fn abort_is_ours(fs: &dyn Fs, root: &Path) -> Result<bool, StoreError> {
    let path = root.join("abort");
    let text = match fs.read(&path, 1 << 20) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        text => text.map_err(io_at("read", &path))?,
    };
    Ok(text.is_empty() || text.trim_ascii_end().ends_with(ABORT_IS_OURS.as_bytes()))
}

/// Names the operation and the path of an I/O error.
pub fn io_at(op: &'static str, path: &Path) -> impl Fn(io::Error) -> StoreError {
    move |source| StoreError::Io { op, path: path.to_owned(), source }
}
