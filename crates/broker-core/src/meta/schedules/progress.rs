//! `config/scheduleProgress.json`: a checkpoint of the firings in the commit log.
//!
//! It holds only firings that no failover truncates, and is written after the log was flushed. So it is never ahead of the log, and
//! nothing in it has to be undone.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::ScheduleTable;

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
    /// The queue offset of the next firing, if it is known. It shows whether retention has deleted any that this lacks.
    pub(crate) next_offset: Option<i64>,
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
        (self.position, self.next_offset) = (of_master.position, of_master.next_offset);
        of_master.fired.into_iter().for_each(|(id, fired)| self.add(id, fired));
    }
}
