//! One file under `config/`, with its failures reported as events.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_codec::json;
use rocketmq_env::{Clock, Fs};
use rocketmq_log::with_causes;
use rocketmq_store::{MessageStore, config_file};
use serde::de::DeserializeOwned;

use crate::error::BrokerError;
use crate::event::{BrokerEvent, EventSink};

/// Where a table of the broker is kept on disk.
#[derive(Debug)]
pub struct ConfigFile {
    file: config_file::ConfigFile,
    clock: Arc<dyn Clock>,
    events: EventSink,
    name: &'static str,
    /// Why it could not be written last time.
    failure: Mutex<Option<String>>,
    /// The store that is flushed before each write.
    flush_first: Option<Arc<MessageStore>>,
}

impl ConfigFile {
    /// The file `config/{name}` under the store's root.
    pub fn new(
        fs: &Arc<dyn Fs>,
        clock: &Arc<dyn Clock>,
        events: &EventSink,
        root: &std::path::Path,
        name: &'static str,
    ) -> Self {
        Self {
            file: config_file::ConfigFile::new(Arc::clone(fs), root.join("config").join(name)),
            clock: Arc::clone(clock),
            events: events.clone(),
            name,
            failure: Mutex::default(),
            flush_first: None,
        }
    }

    /// For a file of offsets. They must not reach the disk before the messages they pass, or before the retries and
    /// deliveries derived from those.
    pub fn after_flush_of(self, store: &Arc<MessageStore>) -> Self {
        Self { flush_first: Some(Arc::clone(store)), ..self }
    }

    /// As [`load`](Self::load), for a file that the broker can do without: a damaged file is reported and counts as empty.
    pub fn load_or_reset<T: DeserializeOwned + Default>(&self) -> T {
        self.load().map(Option::unwrap_or_default).unwrap_or_else(|error| {
            let cause = format!("{}; it holds no messages and starts empty", with_causes(&error));
            self.events.emit(BrokerEvent::Repaired { files: self.name, cause });
            T::default()
        })
    }

    /// Wall clock, for data versions.
    pub fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }

    /// Loads the file, or its `.bak` if the file is missing or damaged, which is reported. `None` if neither exists.
    pub fn load<T: DeserializeOwned>(&self) -> Result<Option<T>, BrokerError> {
        let loaded = self.file.load(|bytes| json::from_slice::<T>(&utf8(bytes)));
        let loaded = loaded.map_err(|source| BrokerError::ConfigFile { path: self.file.path().to_owned(), source })?;
        Ok(loaded.map(|loaded| {
            if let Some(cause) = loaded.fallback {
                self.events.emit(BrokerEvent::PreviousVersionLoaded { file: self.name, cause });
            }
            loaded.value
        }))
    }

    /// Replaces the file. The error names the file and the cause; the first failure and the recovery are reported as
    /// events.
    pub fn persist(&self, bytes: &[u8]) -> Result<(), String> {
        let flushed = self.flush_first.as_ref().map_or(Ok(()), |store| store.flush()).map_err(io::Error::other);
        self.note(flushed.and_then(|()| self.file.persist(bytes)))
    }

    /// See [`config_file::ConfigFile::ensure_backup`].
    pub fn ensure_backup(&self) {
        self.file.ensure_backup();
    }

    /// As [`ConfigFile::persist`], but writes only `end` from byte `at` on; see
    /// [`config_file::ConfigFile::replace_end`]. Errors are not reported, because the whole file is written next.
    pub fn replace_end(&self, at: u64, end: &[u8]) -> io::Result<()> {
        self.file.replace_end(at, end)?;
        let _ = self.note(Ok(()));
        Ok(())
    }

    fn note(&self, outcome: io::Result<()>) -> Result<(), String> {
        let file = self.name;
        let cause = outcome.err().map(|error| error.to_string());
        let before = std::mem::replace(&mut *self.failure.lock(), cause.clone());
        match (cause, before) {
            (None, None) => Ok(()),
            (None, Some(_)) => {
                self.events.emit(BrokerEvent::Persisted { file });
                Ok(())
            }
            (Some(cause), before) => {
                let remark =
                    format!("config/{file} cannot be written ({cause}); the broker retries until you fix the cause");
                if before.is_none() {
                    self.events.emit(BrokerEvent::PersistFailed { file, cause });
                }
                Err(remark)
            }
        }
    }

    /// If the last write failed, describes that `what` is unsaved and why.
    pub fn unsaved_changes(&self, what: &str) -> Option<String> {
        let failure = self.failure.lock();
        failure.as_ref().map(|cause| format!("config/{} cannot be written ({cause}) and lacks {what}", self.name))
    }
}

/// Converts UTF-16, as Windows editors save it, to UTF-8; other text is unchanged.
pub(crate) fn utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    let read: fn([u8; 2]) -> u16 = match bytes {
        [0xFF, 0xFE, ..] | [b'{', 0, ..] => u16::from_le_bytes,
        [0xFE, 0xFF, ..] | [0, b'{', ..] => u16::from_be_bytes,
        _ => return Cow::Borrowed(bytes),
    };
    let units: Vec<u16> = bytes.as_chunks().0.iter().map(|unit| read(*unit)).collect();
    Cow::Owned(String::from_utf16_lossy(&units).into_bytes())
}
