//! A value in a file that is replaced atomically: a line with the CRC-32 of the rest, then JSON.
//!
//! Unlike the broker's configuration files it has no backup to fall back to, because an older vote or log would break Raft.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::{Fs, OpenMode};
use rocketmq_remoting::task::spawn_blocking;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Event, OnEvent};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);
const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;
const CHECKSUM_LINE_BYTES: usize = 9;

pub(super) struct Durable<T> {
    fs: Arc<dyn Fs>,
    directory: PathBuf,
    path: PathBuf,
    value: Mutex<Arc<T>>,
    writing: Mutex<()>,
    /// Why the last write failed.
    failure: Mutex<Option<String>>,
    on_event: OnEvent,
}

pub(super) trait Content: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// Receives the creation time of the file that is about to hold this value.
    fn stamp(&mut self, _created: Option<u64>) {}
}

fn checksum_line(json: &[u8]) -> Vec<u8> {
    format!("{:08x}\n", crc32fast::hash(json)).into_bytes()
}

impl<T: Content> Durable<T> {
    pub(super) fn open(
        fs: Arc<dyn Fs>,
        directory: &Path,
        name: &str,
        initial: T,
        on_event: OnEvent,
    ) -> io::Result<Arc<Self>> {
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
            failure: Mutex::default(),
            on_event,
        }))
    }

    pub(super) fn get(&self) -> Arc<T> {
        Arc::clone(&self.value.lock())
    }

    /// What keeps it from being written at present, and the remedy.
    pub(super) fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    /// Readers see the change once it is on disk. It is retried until then, which to Raft is only a slow disk. A failed sync is safe
    /// to retry, because each attempt writes a whole new file.
    pub(super) async fn update(self: &Arc<Self>, change: impl Fn(&mut T) + Send + Sync + 'static) {
        let change = Arc::new(change);
        loop {
            let (this, change) = (Arc::clone(self), Arc::clone(&change));
            // Boxed so that tokio's task machinery is instantiated once.
            let write: Box<dyn FnOnce() -> io::Result<()> + Send> = Box::new(move || this.try_update(&*change));
            let written = spawn_blocking(write).await.unwrap_or_else(|panic| Err(panic.into()));
            let path = self.path.display();
            let Err(cause) = written else {
                if self.failure.lock().take().is_some() {
                    (self.on_event)(Event::Change(format!("the controller can write {path} again")));
                }
                return;
            };
            let failure = format!("the controller cannot write {path}: {cause}; it continues once the cause is fixed");
            if self.failure.lock().replace(failure.clone()).is_none() {
                (self.on_event)(Event::Problem(failure));
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    pub(super) fn try_update(&self, change: &dyn Fn(&mut T)) -> io::Result<()> {
        let _writing = self.writing.lock();
        let mut value = T::clone(&self.get());
        change(&mut value);
        let temporary = self.path.with_extension("tmp");
        let file = self.fs.open(&temporary, OpenMode::CreateTruncate)?;
        value.stamp(self.fs.created_ns(&temporary));
        let json = serde_json::to_vec(&value)?;
        file.write_all_at(&[checksum_line(&json), json].concat(), 0)?;
        file.sync_all()?;
        drop(file);
        self.fs.rename(&temporary, &self.path)?;
        self.fs.sync_dir(&self.directory)?;
        *self.value.lock() = Arc::new(value);
        Ok(())
    }
}
