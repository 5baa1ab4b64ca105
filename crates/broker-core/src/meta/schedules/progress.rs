//! `config/scheduleProgress.json`: a checkpoint of the firings in the commit log.
//!
//! It holds only firings that no failover truncates, and is written after the log was flushed. So it is never ahead of the log, and
//! nothing in it has to be undone.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::ScheduleTable;
use super::timing::DueTimes;
use crate::limits::NOTABLE_STEP_MS;

/// No time up to this one fires.
pub(crate) const BEGINNING_MS: i64 = 0;

/// A schedule remembers this many gaps, the latest ones.
const MAX_GAPS: usize = 4;

/// The times after the first and before the second. None of them has fired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Gap(pub(crate) i64, pub(crate) i64);

/// What a schedule has fired. A later value is greater.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Fired {
    /// The highest time that has fired.
    pub(crate) due_ms: i64,
    /// How many of the schedule's times so far got no message.
    pub(crate) missed: u64,
    /// How many times have fired in gaps.
    #[serde(default)]
    refilled: u64,
    /// The time of the last firing, if the clock had gone back before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) resumed_ms: Option<i64>,
    /// Long stretches before `due_ms` that were passed over, in order. If a wrong clock did that, they are still to come.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) gaps: Vec<Gap>,
    /// The unique id of the last message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) message_id: Option<String>,
}

impl Fired {
    /// The time that fired last.
    pub(crate) fn last_ms(&self) -> i64 {
        self.resumed_ms.unwrap_or(self.due_ms)
    }

    /// `last` with one more time, which is after all that have fired or in a gap. `missed` times directly before it got no message.
    pub(crate) fn after(last: Option<&Self>, times: &DueTimes, due_ms: i64, missed: u64) -> Self {
        let none = || Self {
            due_ms: BEGINNING_MS,
            missed: 0,
            refilled: 0,
            resumed_ms: None,
            gaps: Vec::new(),
            message_id: None,
        };
        let mut fired = last.cloned().unwrap_or_else(none);
        let is_notable =
            |&Gap(from, to): &Gap| to - from > NOTABLE_STEP_MS && times.next(from).is_some_and(|next| next < to);
        if let Some(at) = fired.gaps.iter().position(|Gap(from, to)| *from < due_ms && due_ms < *to) {
            let Gap(from, to) = fired.gaps[at];
            fired.gaps.splice(at..=at, Some(Gap(from, due_ms)).filter(is_notable).into_iter().chain([Gap(due_ms, to)]));
            fired.refilled += 1;
        } else {
            debug_assert!(due_ms > fired.due_ms, "{due_ms} may have fired already");
            fired.gaps.extend(Some(Gap(fired.due_ms, due_ms)).filter(is_notable));
            fired.due_ms = due_ms;
        }
        fired.gaps.drain(..fired.gaps.len().saturating_sub(MAX_GAPS));
        Self { missed: fired.missed + missed, resumed_ms: None, ..fired }
    }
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
        if self.fired.get(&id).is_none_or(|last| *last < fired) {
            self.fired.insert(id, fired);
        }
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
