//! Real files with the restrictions of macOS or Windows: names ignore case, and none of Linux's own calls exist.
#![cfg(target_os = "linux")]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{DirEntry, DiskSpace, File, Fs, Map, Metadata, OpenMode, OsFs};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortableFs {
    MacOs,
    Windows,
}

impl PortableFs {
    /// The path, with each existing component spelt as it is on disk.
    fn resolve(self, path: &Path) -> io::Result<PathBuf> {
        let mut resolved = PathBuf::new();
        for component in path {
            let text = component.to_str().unwrap().to_ascii_lowercase();
            let is_reserved =
                text.contains(['|', ':', '*']) || text.ends_with('.') || ["aux", "com1"].contains(&&*text);
            if self == Self::Windows && is_reserved {
                return Err(io::ErrorKind::InvalidFilename.into());
            }
            let mut names = OsFs.read_dir(&resolved).unwrap_or_default().into_iter().map(|entry| entry.name);
            resolved.push(names.find(|name| name.eq_ignore_ascii_case(component)).as_deref().unwrap_or(component));
        }
        Ok(resolved)
    }
}

impl Fs for PortableFs {
    fn has_windows_names(&self) -> bool {
        *self == Self::Windows
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let path = self.resolve(path)?;
        if *self == Self::Windows && path.is_dir() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        Ok(Arc::new(PortableFile { file: OsFs.open(&path, mode)?, system: *self, mode }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        OsFs.rename(&self.resolve(from)?, &self.resolve(to)?)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        OsFs.create_dir_all(&self.resolve(path)?)
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        OsFs.read_dir(&self.resolve(path)?)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        OsFs.remove_file(&self.resolve(path)?)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        OsFs.remove_dir(&self.resolve(path)?)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        OsFs.sync_dir(&self.resolve(path)?)
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        OsFs.metadata(&self.resolve(path)?)
    }

    fn disk_space(&self, path: &Path) -> io::Result<DiskSpace> {
        OsFs.disk_space(&self.resolve(path)?)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        OsFs.try_lock(&self.resolve(path)?)
    }
}

/// Implements only the required methods, as real files do outside Linux.
#[derive(Debug)]
struct PortableFile {
    file: Arc<dyn File>,
    system: PortableFs,
    mode: OpenMode,
}

impl File for PortableFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        self.file.write_at(bytes, offset)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync_all()
    }

    fn sync_all(&self) -> io::Result<()> {
        // `FlushFileBuffers` needs write access.
        if self.system == PortableFs::Windows && self.mode == OpenMode::Read {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.file.sync_all()
    }

    fn map(&self) -> io::Result<Option<Map>> {
        if self.system == PortableFs::Windows { Ok(None) } else { self.file.map() }
    }
}
