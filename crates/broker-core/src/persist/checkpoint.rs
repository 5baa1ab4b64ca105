//! The file under `config/` in which a state outlives its records.
//!
//! Its `.bak` is a copy, not the previous version: that one would need log that retention has deleted, or that a truncation has replaced.

use std::io::{self, BufRead, Write};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_env::Fs;
use rocketmq_store::MessageStore;
use rocketmq_store::config_file::{ConfigFile, Loaded, is_damage};

use crate::error::BrokerError;

/// The part of the log that a checkpoint stands for: all before `from`, and nothing from `to` on.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Reach {
    pub(crate) from: i64,
    pub(crate) to: i64,
    /// How much of that all in-sync replicas had.
    pub(crate) confirmed: i64,
}

/// What is on disk.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Saved {
    /// `None` without a usable file.
    pub(crate) reach: Option<Reach>,
    pub(crate) bytes: u64,
    /// A file is damaged, differs from the other, or counts records that the log has lost.
    pub(crate) is_invalid: bool,
    /// The last write has failed.
    pub(crate) has_failed: bool,
}

#[derive(Debug)]
pub(crate) struct CheckpointFile {
    name: &'static str,
    /// Locked during a write.
    file: Mutex<ConfigFile>,
    saved: Mutex<Saved>,
    /// What was wrong at the start.
    pub(crate) damage: Option<String>,
}

impl CheckpointFile {
    /// Also returns the state, if either file is usable. `read` gets whether it reads the copy. Writes nothing.
    pub(crate) fn open<T>(
        fs: &Arc<dyn Fs>,
        store: &MessageStore,
        name: &'static str,
        read: impl Fn(&mut dyn BufRead, bool) -> io::Result<(T, Reach)>,
    ) -> Result<(Self, Option<T>), BrokerError> {
        let file = ConfigFile::new(Arc::clone(fs), store.config().root.join(name));
        let (loaded, damage) = match file.load_stream(read) {
            Ok(Some(Loaded { value, fallback })) => {
                (Some(value), fallback.map(|why| format!("{why}; its .bak is used")))
            }
            Ok(None) => (None, None),
            Err(error) if is_damage(&error) => (None, Some(format!("{error}; the commit log is read instead"))),
            Err(source) => return Err(BrokerError::ConfigFile { path: file.path().to_owned(), source }),
        };
        let ((state, reach), bytes) = (loaded.unzip(), file.copied_len());
        let is_invalid = damage.is_some() || state.is_some() && bytes.is_none();
        let saved = Saved { reach, bytes: bytes.unwrap_or(0), is_invalid, has_failed: false };
        Ok((Self { name, file: file.into(), saved: saved.into(), damage }, state))
    }

    pub(crate) fn saved(&self) -> Saved {
        *self.saved.lock()
    }

    /// Whether it has to be written although the state has not changed. Waits for a write in flight.
    pub(crate) fn must_be_saved(&self) -> bool {
        let (_no_write, saved) = (self.file.lock(), self.saved());
        saved.is_invalid || saved.has_failed
    }

    /// The position from which a start would need the log.
    pub(crate) fn position(&self) -> i64 {
        self.saved().reach.map_or(0, |reach| reach.from)
    }

    /// Records that the log ends here, or is about to. Returns whether the files have to be written before it grows again.
    pub(crate) fn log_ends_at(&self, end: i64) -> bool {
        let saved = &mut *self.saved.lock();
        saved.is_invalid |= saved.reach.is_some_and(|reach| reach.to > end);
        saved.is_invalid
    }

    /// Durably replaces both files.
    pub(crate) fn save(
        &self,
        store: &MessageStore,
        write: impl FnOnce(&mut dyn Write) -> io::Result<Reach>,
    ) -> Result<(), String> {
        let file = self.file.lock();
        let written = file.persist_twice(|out| {
            let reach = write(out)?;
            // What a power cut takes from the log is replaced by other records.
            store.flush().map_err(io::Error::other)?;
            debug_assert!(reach.to <= store.max_physical_offset(), "{} is ahead of the log", self.name);
            // If one of the next calls fails, either version may be the one that a start finds.
            let either = &mut self.saved.lock().reach;
            let old = either.unwrap_or_default();
            *either = Some(Reach { from: old.from.min(reach.from), to: old.to.max(reach.to), ..old });
            Ok(Some(reach))
        });
        let written = written.map(|(reach, bytes)| Saved { reach, bytes, ..Saved::default() });
        let saved = &mut *self.saved.lock();
        saved.has_failed = true;
        *saved = written.map_err(|error| format!("{} cannot be written: {error}", self.name))?;
        Ok(())
    }
}
