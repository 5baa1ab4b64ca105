//! A small table that is written whole whenever it differs from its file.

use parking_lot::{Mutex, MutexGuard};
use rocketmq_codec::json;
use serde::Serialize;

use super::Table;
use super::config_file::ConfigFile;

/// A value with its file.
#[derive(Debug)]
pub struct Snapshot<T> {
    value: Mutex<T>,
    /// What the file holds. Locked during a write.
    written: Mutex<T>,
    file: ConfigFile,
    /// What is lost if the file cannot be written; `None` if nothing of value is.
    loss: Option<&'static str>,
}

impl<T: Clone> Snapshot<T> {
    pub(crate) fn new(loaded: T, file: ConfigFile, loss: Option<&'static str>) -> Self {
        Self { written: Mutex::new(loaded.clone()), value: Mutex::new(loaded), file, loss }
    }

    /// The current value.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.value.lock()
    }
}

impl<T: Clone + PartialEq + Serialize> Table for Snapshot<T> {
    fn persist(&self) -> bool {
        let mut written = self.written.lock();
        let value = self.lock().clone();
        let is_saved = *written == value || self.file.persist(&json::to_vec_pretty(&value)).is_ok();
        if is_saved {
            *written = value;
        }
        is_saved
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes(self.loss?)
    }
}
