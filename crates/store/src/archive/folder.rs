//! The directory of the archive: its listing and its manifests.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{Fs, OpenMode};

use super::format::{Description, Listed, Name, TRAILER_BYTES, seal, trailer, unseal};
use crate::StoreError;
use crate::directory::{entries, io_at};

const MAX_MANIFEST_BYTES: u64 = 1 << 30;
/// Exists while a new replica has not copied all objects of its master.
const INCOMPLETE: &str = "incomplete";

#[derive(Debug)]
pub(crate) struct Folder {
    pub(super) fs: Arc<dyn Fs>,
    pub(super) directory: PathBuf,
}

/// What is in the directory.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    pub(crate) names: BTreeSet<Name>,
    pub(crate) strays: Vec<PathBuf>,
    pub(super) is_incomplete: bool,
}

impl Listing {
    /// The log files that have a manifest.
    pub(crate) fn manifests(&self) -> impl Iterator<Item = i64> {
        self.names.iter().filter_map(|name| if let Name::Manifest { log_file } = name { Some(*log_file) } else { None })
    }
}

impl Folder {
    pub(crate) fn of(fs: &Arc<dyn Fs>, root: &Path) -> Self {
        Self { fs: Arc::clone(fs), directory: root.join("archive") }
    }

    pub(crate) fn path(&self, name: Name) -> PathBuf {
        self.directory.join(name.to_string())
    }

    pub(crate) fn list(&self) -> Result<Listing, StoreError> {
        let mut listing = Listing::default();
        for entry in entries(&*self.fs, &self.directory)? {
            match entry.name.to_str().filter(|_| !entry.is_dir).and_then(Name::parse) {
                Some(name) => drop(listing.names.insert(name)),
                None if entry.name == INCOMPLETE => listing.is_incomplete = true,
                None => listing.strays.push(self.directory.join(entry.name)),
            }
        }
        Ok(listing)
    }

    /// `None` if it is damaged.
    pub(crate) fn manifest(&self, log_file: i64) -> Result<Option<Vec<Listed>>, StoreError> {
        let path = self.path(Name::Manifest { log_file });
        let listed = unseal(&self.fs.read(&path, MAX_MANIFEST_BYTES).map_err(io_at("read", &path))?);
        Ok(listed.filter(|all: &Vec<Listed>| all.iter().all(|each| each.description.log_file == log_file)))
    }

    /// The description at the end of an object; `None` if it is damaged.
    pub(crate) fn description(&self, name: Name) -> Result<Option<Description>, StoreError> {
        let path = self.path(name);
        let read = || {
            let file = self.fs.open(&path, OpenMode::Read)?;
            let file_len = file.len()?;
            let tail = |len: usize| {
                let mut bytes = vec![0; len.min(file_len as usize)];
                let position = file_len - bytes.len() as u64;
                file.read_exact_at(&mut bytes, position).map(|()| bytes)
            };
            let Some((_, len)) = trailer(&tail(TRAILER_BYTES)?) else { return Ok(None) };
            Ok(unseal(&tail(len + TRAILER_BYTES)?))
        };
        read().map_err(io_at("read", &path))
    }

    /// Replaces a manifest atomically, or removes it if it would be empty. That is durable after [`sync`](Self::sync).
    pub(crate) fn write_manifest(&self, log_file: i64, objects: &[Listed<&Description>]) -> Result<(), StoreError> {
        let (path, draft) = (self.path(Name::Manifest { log_file }), self.path(Name::Draft { log_file }));
        if objects.is_empty() {
            return self.remove(&path);
        }
        let write = || {
            let file = self.fs.open(&draft, OpenMode::CreateTruncate)?;
            file.write_all_at(&seal(&objects)?, 0)?;
            file.sync_all()?;
            self.fs.rename(&draft, &path)
        };
        write().map_err(io_at("write", &path))
    }

    pub(super) fn create(&self) -> Result<(), StoreError> {
        self.fs.create_dir_all_durably(&self.directory).map_err(io_at("create", &self.directory))
    }

    pub(crate) fn sync(&self) -> Result<(), StoreError> {
        self.fs.sync_dir(&self.directory).map_err(io_at("sync", &self.directory))
    }

    pub(super) fn sync_file(&self, name: Name) -> Result<(), StoreError> {
        let path = self.path(name);
        self.fs.open(&path, OpenMode::ReadWrite).and_then(|file| file.sync_all()).map_err(io_at("sync", &path))
    }

    pub(super) fn remove(&self, path: &Path) -> Result<(), StoreError> {
        match self.fs.remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(io_at("remove", path)),
        }
    }

    pub(super) fn set_incomplete(&self, is_incomplete: bool) -> Result<(), StoreError> {
        let path = self.directory.join(INCOMPLETE);
        if is_incomplete {
            self.create()?;
            let created = self.fs.open(&path, OpenMode::CreateTruncate).and_then(|file| file.sync_all());
            created.map_err(io_at("create", &path))?;
        } else {
            self.remove(&path)?;
        }
        self.sync()
    }
}
