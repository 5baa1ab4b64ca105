//! `config/groupAbsences.json`: since when groups have stayed away from their topics. Without the file, every absence
//! begins anew.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::deletion::Deletion;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

/// The times are in milliseconds since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Absences {
    /// By `topic@group`.
    since_ms: Arc<BTreeMap<String, i64>>,
    /// The hour in which the broker has last looked at them. A finer time would rewrite the file all the time.
    checked_ms: i64,
}

/// What a look at the groups has found. The sets have group and topic.
#[derive(Debug)]
pub(crate) struct Attendance {
    pub(crate) now_ms: i64,
    /// For how long the broker has run since the previous look.
    pub(crate) watched_ms: i64,
    pub(crate) absent: BTreeSet<(String, String)>,
    /// The absent ones that have consumed meanwhile, as a client without heartbeats does.
    pub(crate) used: BTreeSet<(String, String)>,
}

fn key(group: &str, topic: &str) -> String {
    format!("{topic}@{group}")
}

impl Absences {
    pub(crate) fn since_ms(&self, group: &str, topic: &str) -> Option<i64> {
        self.since_ms.get(&key(group, topic)).copied()
    }

    pub(crate) fn all(&self) -> Arc<BTreeMap<String, i64>> {
        Arc::clone(&self.since_ms)
    }

    pub(crate) fn replace(&mut self, since_ms: Arc<BTreeMap<String, i64>>, now_ms: i64) {
        self.checked_ms = if since_ms.is_empty() { 0 } else { now_ms - now_ms % HOUR_MS };
        self.since_ms = since_ms;
    }

    /// Notes that a member of a group reads these topics.
    pub(crate) fn end<'a>(&mut self, group: &str, topics: impl Iterator<Item = &'a str>) {
        for key in topics.map(|topic| key(group, topic)) {
            if self.since_ms.contains_key(&key) {
                Arc::make_mut(&mut self.since_ms).remove(&key);
            }
        }
    }

    /// A new topic or group of that name begins without an absence.
    pub(crate) fn forget(&mut self, deletion: Deletion<'_>) {
        let is_covered = |key: &str| key.split_once('@').is_some_and(|(topic, group)| deletion.covers(group, topic));
        if self.since_ms.keys().any(|key| is_covered(key)) {
            Arc::make_mut(&mut self.since_ms).retain(|key, _| !is_covered(key));
        }
    }

    /// Begins the new absences, and ends those that are over.
    pub(crate) fn update(&mut self, Attendance { now_ms, watched_ms, absent, used }: &Attendance) {
        let previous_look_ms = now_ms - watched_ms;
        // No group can come while the broker is down, and a clock that jumps says nothing about any group.
        let unwatched_ms = previous_look_ms - self.checked_ms;
        let shift_ms = if unwatched_ms.abs() > DAY_MS { unwatched_ms } else { 0 };
        let entry = |pair @ (group, topic): &(String, String)| {
            let since_ms = self.since_ms(group, topic).map_or(previous_look_ms, |since_ms| since_ms + shift_ms);
            // Not at every use, because each change is written and sent to the slaves.
            let is_outdated = used.contains(pair) && since_ms < previous_look_ms - HOUR_MS;
            (key(group, topic), if is_outdated { previous_look_ms } else { since_ms })
        };
        self.replace(Arc::new(absent.iter().map(entry).collect()), *now_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(absences: &mut Absences, day: i64, watched_days: i64, is_used: bool) -> Option<i64> {
        let absent = BTreeSet::from([("g".to_owned(), "T".to_owned())]);
        let used = if is_used { absent.clone() } else { BTreeSet::new() };
        absences.update(&Attendance { now_ms: day * DAY_MS, watched_ms: watched_days * DAY_MS, absent, used });
        absences.since_ms("g", "T").map(|since_ms| day - since_ms / DAY_MS)
    }

    #[test]
    fn an_absence_counts_only_the_time_for_which_the_broker_has_run() {
        let absences = &mut Absences::default();
        assert_eq!(look(absences, 1_000, 0, false), Some(0));
        assert_eq!(look(absences, 1_010, 10, false), Some(10));
        assert_eq!(look(absences, 1_400, 0, false), Some(10), "after a year of downtime");
        assert_eq!(look(absences, 1_012, 2, false), Some(12), "after the clock was set back");
    }

    #[test]
    fn a_member_or_a_commit_ends_an_absence() {
        let absences = &mut Absences::default();
        assert_eq!(look(absences, 1_000, 0, false), Some(0));
        assert_eq!(look(absences, 1_020, 20, false), Some(20));
        assert_eq!(look(absences, 1_021, 1, true), Some(1));
        absences.end("g", ["Other"].into_iter());
        assert!(absences.since_ms("g", "T").is_some());
        absences.end("g", ["T"].into_iter());
        assert_eq!(absences.since_ms("g", "T"), None);
    }
}
