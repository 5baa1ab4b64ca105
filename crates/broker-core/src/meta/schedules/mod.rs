//! Recurring schedules as they were set: `config/schedules.json`. Apache's broker has none, and ignores the file.

pub(crate) mod progress;
pub(crate) mod timing;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use super::journal::{Journal, Key};
use crate::error::BrokerError;
use crate::persist::table_file::TableFile;
use crate::persist::{Table, Written};
pub use timing::Timing;

/// What is sent when several times are due at once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub enum CatchUp {
    /// One message, for the latest.
    #[default]
    Latest,
    /// One for each, up to a limit.
    All,
}

/// What a schedule sends.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "ScheduledMessage"))]
pub struct Template {
    /// In Base64.
    pub(crate) body: String,
    /// With tags, keys and priority.
    #[serde(default)]
    pub(crate) properties: BTreeMap<String, String>,
}

impl Template {
    /// The size of its body and properties.
    pub(crate) fn bytes(&self) -> usize {
        let properties: usize = self.properties.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.body.trim_end_matches('=').len() * 3 / 4 + properties
    }
}

/// What a client sets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "ScheduleDefinition", optional_fields = nullable))]
pub struct Definition {
    pub(crate) timing: Timing,
    #[serde(default)]
    pub(crate) catch_up: CatchUp,
    pub(crate) message: Template,
    /// A time is skipped while this group has not finished the last message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_for: Option<String>,
    /// The other broker that fires it. This one only remembers that, so that no second schedule is created while the
    /// other is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fires_on: Option<String>,
}

/// An entry of the table. Firing does not change it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    /// The key of its progress, so that a new schedule does not inherit that of a deleted one.
    pub(crate) id: String,
    pub(crate) topic: String,
    pub(crate) definition: Definition,
    /// When it got its timing, or was resumed. Only later times are due.
    pub(crate) since_ms: i64,
    pub(crate) is_paused: bool,
}

/// By name.
pub type ScheduleTable = BTreeMap<String, Arc<Schedule>>;

/// In the shape that [`TableFile`] requires.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct SchedulesFile {
    schedule_table: ScheduleTable,
    data_version: i64,
}

/// All schedules of the broker.
#[derive(Debug)]
pub(crate) struct Schedules {
    table: Mutex<ScheduleTable>,
    file: TableFile,
    journal: Arc<Journal>,
}

impl Schedules {
    pub(super) fn load(file: TableFile, journal: Arc<Journal>) -> Result<Self, BrokerError> {
        let table = file.file().load::<SchedulesFile>()?.unwrap_or_default().schedule_table;
        Ok(Self { table: Mutex::new(table), file: file.loaded(), journal })
    }

    pub(crate) fn get(&self, name: &str) -> Option<Arc<Schedule>> {
        self.table.lock().get(name).cloned()
    }

    pub(crate) fn all(&self) -> ScheduleTable {
        self.table.lock().clone()
    }

    /// The table, unless it has a change that the file or the log lacks.
    pub(crate) fn all_if_saved(&self) -> Option<ScheduleTable> {
        let table = self.table.lock();
        (self.file.is_up_to_date() && !self.journal.has_pending()).then(|| table.clone())
    }

    /// Adds, replaces or removes an entry.
    pub(crate) fn put(&self, name: &str, schedule: Option<Arc<Schedule>>) {
        let mut table = self.table.lock();
        if table.get(name) == schedule.as_ref() {
            return;
        }
        let former = match schedule {
            Some(schedule) => table.insert(name.to_owned(), schedule),
            None => table.remove(name),
        };
        self.file.changed(name, former.is_none());
        self.journal.note(|| Key::Schedule(name.to_owned()));
    }

    pub(crate) fn replace(&self, of_master: ScheduleTable) {
        let mut table = self.table.lock();
        if *table != of_master {
            *table = of_master;
            self.file.changed("", false);
        }
    }

    /// Runs `then` when all changes so far are on disk, or could not be written.
    pub(crate) fn when_written(&self, then: Written) {
        self.file.when_written(then);
    }
}

impl Table for Schedules {
    fn persist(&self) -> bool {
        self.file.write(|| {
            let table = self.table.lock();
            let due = self.file.due();
            let schedule_table = match &due.added {
                Some(names) => names.iter().filter_map(|name| Some((name.clone(), table.get(name)?.clone()))).collect(),
                None => table.clone(),
            };
            drop(table);
            (due, json::to_vec_pretty(&SchedulesFile { schedule_table, data_version: self.file.file().now_ms() }))
        })
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("schedules")
    }
}
