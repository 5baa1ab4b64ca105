//! `config/scheduleProgress.json`: a checkpoint of the firings in the commit log.
//!
//! It holds only firings that no failover truncates, and is written after the log was flushed. So it is never ahead of the log, and
//! nothing in it has to be undone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use super::ScheduleTable;
use crate::error::BrokerError;
use crate::persist::Table;
use crate::persist::config_file::ConfigFile;

/// The last firing of a schedule. A later one is greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Fired {
    pub(crate) due_ms: i64,
    /// How many of the schedule's times so far got no message.
    pub(crate) missed: u64,
}

/// How far the schedules have fired.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ScheduleProgress {
    /// It has every firing before this position of the commit log.
    pub(crate) position: i64,
    /// By the schedule's id.
    pub(crate) fired: BTreeMap<String, Fired>,
}

impl ScheduleProgress {
    /// Idempotent, so a part of the log may be read again.
    pub(crate) fn add(&mut self, id: String, fired: Fired) {
        self.fired.entry(id).and_modify(|last| *last = fired.max(*last)).or_insert(fired);
    }

    /// Forgets deleted schedules.
    pub(crate) fn keep_only(&mut self, schedules: &ScheduleTable) {
        let ids: BTreeSet<_> = schedules.values().map(|schedule| &schedule.id).collect();
        self.fired.retain(|id, _| ids.contains(id));
    }

    /// For a slave, whose log may begin after the last firing of a schedule.
    pub(crate) fn merge(&mut self, of_master: Self, schedules: &ScheduleTable) {
        self.keep_only(schedules);
        self.position = of_master.position;
        of_master.fired.into_iter().for_each(|(id, fired)| self.add(id, fired));
    }
}

/// The checkpoint with its file.
#[derive(Debug)]
pub(crate) struct ProgressFile {
    current: Mutex<ScheduleProgress>,
    /// What the file holds. Locked during a write.
    written: Mutex<ScheduleProgress>,
    saved_position: AtomicI64,
    file: ConfigFile,
}

impl ProgressFile {
    pub(in crate::meta) fn load(file: ConfigFile) -> Result<Self, BrokerError> {
        let loaded = file.load::<ScheduleProgress>()?.unwrap_or_default();
        Ok(Self {
            saved_position: loaded.position.into(),
            written: loaded.clone().into(),
            current: loaded.into(),
            file,
        })
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, ScheduleProgress> {
        self.current.lock()
    }

    /// The file has every firing before this position.
    pub(crate) fn saved_position(&self) -> i64 {
        self.saved_position.load(Ordering::Acquire)
    }

    /// Durably moves the position back to the end of a log that has lost confirmed records. It would skip the next firings otherwise.
    pub(crate) fn rewind(&self, log_end: i64) -> Result<(), String> {
        let mut current = self.lock();
        current.position = current.position.min(log_end);
        drop(current);
        if self.saved_position() > log_end { self.save() } else { Ok(()) }
    }

    fn save(&self) -> Result<(), String> {
        let mut written = self.written.lock();
        let current = self.lock().clone();
        if *written != current {
            self.file.persist(&json::to_vec_pretty(&current))?;
            self.saved_position.store(current.position, Ordering::Release);
            *written = current;
        }
        Ok(())
    }
}

impl Table for ProgressFile {
    fn persist(&self) -> bool {
        self.save().is_ok()
    }

    /// The log keeps what the file lacks.
    fn unsaved_changes(&self) -> Option<String> {
        None
    }
}
