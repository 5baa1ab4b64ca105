//! A value in a file that is replaced atomically: a line with the CRC-32 of the rest, then JSON.
//!
//! Unlike the broker's configuration files it has no backup to fall back to, because an older vote or log would break Raft.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::{Fs, OpenMode};
use serde::Serialize;
use serde::de::DeserializeOwned;

const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;
const CHECKSUM_LINE_BYTES: usize = 9;

pub(super) struct Durable<T> {
    fs: Arc<dyn Fs>,
    directory: PathBuf,
    path: PathBuf,
    value: Mutex<Arc<T>>,
    writing: Mutex<()>,
}

fn checksum_line(json: &[u8]) -> Vec<u8> {
    format!("{:08x}\n", crc32fast::hash(json)).into_bytes()
}

impl<T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static> Durable<T> {
    pub(super) fn open(fs: Arc<dyn Fs>, directory: &Path, name: &str, initial: T) -> io::Result<Arc<Self>> {
        let path = directory.join(name);
        let value = match fs.read(&path, MAX_FILE_BYTES) {
            Ok(bytes) => match bytes.split_at_checked(CHECKSUM_LINE_BYTES) {
                Some((line, json)) if line == checksum_line(json) => serde_json::from_slice(json)?,
                _ => {
                    return Err(io::Error::other(format!(
                        "{name} is corrupt; if the other controllers are running, delete the directory to copy their state"
                    )));
                }
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => initial,
            Err(error) => return Err(error),
        };
        Ok(Arc::new(Self {
            fs,
            directory: directory.to_owned(),
            path,
            value: Mutex::new(Arc::new(value)),
            writing: Mutex::default(),
        }))
    }

    pub(super) fn get(&self) -> Arc<T> {
        Arc::clone(&self.value.lock())
    }

    /// Readers see the change once it is on disk.
    pub(super) async fn update(self: &Arc<Self>, change: impl FnOnce(&mut T) + Send + 'static) -> io::Result<()> {
        let this = Arc::clone(self);
        // Boxed so that tokio's task machinery is instantiated once.
        let write: Box<dyn FnOnce() -> io::Result<()> + Send> = Box::new(move || {
            let _writing = this.writing.lock();
            let mut value = T::clone(&this.get());
            change(&mut value);
            this.replace(&serde_json::to_vec(&value)?)?;
            *this.value.lock() = Arc::new(value);
            Ok(())
        });
        tokio::task::spawn_blocking(write).await?
    }

    fn replace(&self, json: &[u8]) -> io::Result<()> {
        let temporary = self.path.with_extension("tmp");
        let file = self.fs.open(&temporary, OpenMode::CreateTruncate)?;
        file.write_all_at(&[&checksum_line(json), json].concat(), 0)?;
        file.sync_all()?;
        drop(file);
        self.fs.rename(&temporary, &self.path)?;
        self.fs.sync_dir(&self.directory)
    }
}
