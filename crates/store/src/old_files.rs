//! The files of a store that is copied afresh, kept as a store directory of their own. They are second names of the
//! same files where the file system allows that, so keeping them takes no time and leaves the store as it is.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use rocketmq_env::{Fs, OpenMode};

use crate::directory::{entries, io_at};
use crate::{StoreConfig, StoreError};

const COPY_BYTES: usize = 1 << 20;

pub(crate) struct OldFiles<'a> {
    pub(crate) fs: &'a dyn Fs,
    pub(crate) config: &'a StoreConfig,
    pub(crate) name: &'a str,
}

impl OldFiles<'_> {
    pub(crate) fn folder(&self) -> PathBuf {
        self.config.root.join("set-aside").join(self.name)
    }

    /// For a log on a disk of its own, whose files cannot be linked into [`folder`](Self::folder). The log ignores
    /// folders.
    fn folder_beside_log(&self) -> PathBuf {
        self.config.commit_log_dir.join(self.name)
    }

    /// The folders that exist.
    pub(crate) fn folders(&self) -> Vec<PathBuf> {
        let mut folders = vec![self.folder(), self.folder_beside_log()];
        folders.retain(|folder| self.fs.exists(folder).unwrap_or(true));
        folders
    }

    /// Durably keeps log, archive and tables. The queues and indexes follow from those. It can be repeated.
    pub(crate) fn keep(&self) -> Result<(), StoreError> {
        let (root, log) = (&self.config.root, &self.config.commit_log_dir);
        // The tables are changed in place, so a second name would not preserve them.
        self.each_file(&root.join("config"), &self.folder().join("config"), copy)?;
        self.each_file(&root.join("archive"), &self.folder().join("archive"), link_or_copy)?;
        let link_on_same_disk = |fs: &dyn Fs, from: &Path, to: &Path| match fs.hard_link(from, to) {
            Err(error) if error.kind() != ErrorKind::CrossesDevices => copy(fs, from, to),
            linked => linked,
        };
        match self.each_file(log, &self.folder().join("commitlog"), link_on_same_disk) {
            Err(StoreError::Io { source, .. }) if source.kind() == ErrorKind::CrossesDevices => {
                self.each_file(log, &self.folder_beside_log(), link_or_copy)
            }
            kept => kept,
        }
    }

    /// Removes them, except for the files of the log that reach beyond `kept_from`. It can be repeated.
    pub(crate) fn remove(&self, kept_from: Option<i64>) -> Result<(), StoreError> {
        let file_bytes = self.config.commit_log_segment_bytes as i64;
        let is_kept = |name: &str| match (name.parse::<i64>(), kept_from) {
            (Ok(start), Some(position)) => start + file_bytes > position,
            _ => false,
        };
        for log in [self.folder().join("commitlog"), self.folder_beside_log()] {
            self.remove_folder(&log, is_kept)?;
        }
        for name in ["archive", "config"] {
            self.remove_folder(&self.folder().join(name), |_| false)?;
        }
        self.remove_folder(&self.folder(), |_| true)
    }

    fn each_file(
        &self,
        from: &Path,
        to: &Path,
        keep: impl Fn(&dyn Fs, &Path, &Path) -> io::Result<()>,
    ) -> Result<(), StoreError> {
        self.fs.create_dir_all_durably(to).map_err(io_at("create", to))?;
        for entry in entries(self.fs, from)?.iter().filter(|entry| !entry.is_dir) {
            let (source, target) = (from.join(&entry.name), to.join(&entry.name));
            // An interrupted attempt may have left a part of it.
            unless_missing(self.fs.remove_file(&target)).map_err(io_at("remove", &target))?;
            // The temporary file of a table comes and goes.
            unless_missing(keep(self.fs, &source, &target)).map_err(io_at("keep", &source))?;
        }
        self.fs.sync_dir(to).map_err(io_at("sync", to))
    }

    /// Removes the files that are not kept, and the folder if that leaves it empty.
    fn remove_folder(&self, folder: &Path, is_kept: impl Fn(&str) -> bool) -> Result<(), StoreError> {
        let mut is_empty = true;
        for entry in entries(self.fs, folder)? {
            if entry.is_dir || is_kept(&entry.name.to_string_lossy()) {
                is_empty = false;
                continue;
            }
            let path = folder.join(&entry.name);
            self.fs.remove_file(&path).map_err(io_at("remove", &path))?;
        }
        if !is_empty {
            return Ok(());
        }
        unless_missing(self.fs.remove_dir(folder)).map_err(io_at("remove", folder))
    }
}

fn unless_missing(outcome: io::Result<()>) -> io::Result<()> {
    match outcome {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        outcome => outcome,
    }
}

/// File systems refuse links with many different errors. If something else is wrong, the copy fails too.
fn link_or_copy(fs: &dyn Fs, from: &Path, to: &Path) -> io::Result<()> {
    fs.hard_link(from, to).or_else(|_cannot_link| copy(fs, from, to))
}

/// The copy is private, because a table may have secrets.
fn copy(fs: &dyn Fs, from: &Path, to: &Path) -> io::Result<()> {
    let source = fs.open(from, OpenMode::Read)?;
    let target = fs.create_private(to)?;
    let mut buffer = vec![0; COPY_BYTES];
    let mut position = 0;
    loop {
        let count = source.read_at(&mut buffer, position)?;
        if count == 0 {
            return target.sync_all();
        }
        target.write_all_at(&buffer[..count], position)?;
        position += count as u64;
    }
}
