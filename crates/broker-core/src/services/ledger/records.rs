//! The records that wait for one topic. Adding one again changes nothing, so a read of their queues can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;

/// Where a record waits. The order is that in which the records of one kind leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// A timer's rolled copies and its recall have the same slot and id. So has a message that was sent twice.
    Timer {
        slot_ms: i64,
        id: u64,
        position: i64,
    },
    Level {
        level: i32,
        offset: i64,
    },
    /// A half message's copies have the offset at which it was first stored.
    Half {
        origin: i64,
    },
}

/// The position under which a recall is kept, so that no purge removes it.
const RECALL: i64 = i64::MAX;

/// A record that waits.
#[derive(Debug, Clone, Copy)]
pub(super) struct Record {
    pub(super) position: i64,
    pub(super) bytes: u32,
    /// Milliseconds since the epoch; `i64::MIN` for a half message, which may be committed at any time.
    pub(super) due_ms: i64,
    /// How often a timer was stored again.
    pub(super) rolls: u32,
}

#[derive(Debug, Default)]
pub(super) struct Records {
    by_key: BTreeMap<Key, Record>,
    bytes: u64,
    /// No record is before this position; `None` without any.
    oldest: Option<i64>,
}

fn timers_of(slot_ms: i64, id: u64) -> impl RangeBounds<Key> {
    Key::Timer { slot_ms, id, position: 0 }..Key::Timer { slot_ms, id, position: RECALL }
}

fn timers_until(slot_ms: i64) -> impl RangeBounds<Key> {
    ..=Key::Timer { slot_ms, id: u64::MAX, position: RECALL }
}

fn level_before(level: i32, offset: i64) -> impl RangeBounds<Key> {
    Key::Level { level, offset: i64::MIN }..Key::Level { level, offset }
}

fn halves() -> impl RangeBounds<Key> {
    Key::Half { origin: i64::MIN }..
}

impl Records {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    fn levels(&self) -> impl Iterator<Item = i32> {
        let after = |level: &i32| match self.by_key.range(Key::Level { level: *level, offset: i64::MAX }..).next() {
            Some((Key::Level { level, .. }, _)) => Some(*level),
            _ => None,
        };
        std::iter::successors(after(&i32::MIN), after)
    }

    /// A rolled copy takes the place of its predecessor.
    pub(super) fn add_timer(&mut self, slot_ms: i64, id: u64, record: Record) {
        if self.by_key.contains_key(&Key::Timer { slot_ms, id, position: RECALL }) {
            return;
        }
        if let Some(rolls) = record.rolls.checked_sub(1)
            && let Some((&key, _)) = self.by_key.range(timers_of(slot_ms, id)).find(|(_, other)| other.rolls == rolls)
        {
            self.remove(key);
        }
        self.insert(Key::Timer { slot_ms, id, position: record.position }, record);
    }

    /// The recall is kept until it is due, because its timer is stored again until then.
    pub(super) fn recall_timer(&mut self, slot_ms: i64, id: u64, due_ms: i64) {
        self.remove_where(timers_of(slot_ms, id), |_, _| true);
        let recall = Record { position: RECALL, bytes: 0, due_ms, rolls: 0 };
        self.insert(Key::Timer { slot_ms, id, position: RECALL }, recall);
    }

    pub(super) fn add_to_level(&mut self, level: i32, offset: i64, record: Record) {
        self.insert(Key::Level { level, offset }, record);
    }

    pub(super) fn add_half(&mut self, origin: i64, record: Record) {
        self.insert(Key::Half { origin }, record);
    }

    /// Removes the timers that were due by a time, and of each level the messages before its first `undelivered`
    /// offset.
    pub(super) fn remove_delivered(&mut self, delivered_ms: i64, undelivered: impl Fn(i32) -> i64) {
        self.remove_where(timers_until(delivered_ms), |_, record| record.due_ms <= delivered_ms);
        for level in self.levels().collect::<Vec<_>>() {
            self.remove_where(level_before(level, undelivered(level)), |_, _| true);
        }
    }

    /// Removes the half messages that have `ended`, and those before the position that the checks have reached.
    pub(super) fn remove_ended(&mut self, ended: &BTreeSet<i64>, checked_to: i64) {
        self.remove_where(halves(), |key, record| {
            record.position < checked_to || matches!(key, Key::Half { origin } if ended.contains(&origin))
        });
    }

    /// Removes what will not be delivered: all before a position at which the topic `is_deleted`, and the delayed
    /// messages before `purged_to`. A purge leaves transactions alone.
    pub(super) fn remove_dropped(&mut self, purged_to: i64, is_deleted: impl Fn(i64) -> bool) {
        if self.oldest.is_none_or(|oldest| oldest >= purged_to && !is_deleted(oldest)) {
            return;
        }
        self.remove_where(.., |key, record| {
            is_deleted(record.position) || record.position < purged_to && !matches!(key, Key::Half { .. })
        });
        self.oldest = self.by_key.values().map(|record| record.position).min();
    }

    fn insert(&mut self, key: Key, record: Record) {
        self.remove(key);
        self.by_key.insert(key, record);
        self.bytes += u64::from(record.bytes);
        self.oldest = Some(self.oldest.map_or(record.position, |oldest| oldest.min(record.position)));
    }

    fn remove(&mut self, key: Key) {
        self.bytes -= self.by_key.remove(&key).map_or(0, |record| u64::from(record.bytes));
    }

    fn remove_where(&mut self, keys: impl RangeBounds<Key>, is_gone: impl Fn(Key, &Record) -> bool) {
        let gone = self.by_key.range(keys).filter(|(key, record)| is_gone(**key, record));
        for key in gone.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(position: i64, rolls: u32) -> Record {
        Record { position, bytes: 100, due_ms: 5_500, rolls }
    }

    #[test]
    fn a_timer_counts_once_however_often_it_is_rolled_or_read_and_twice_if_it_was_sent_twice() {
        let mut records = Records::default();
        for _ in 0..2 {
            for (position, rolls) in [(10, 0), (20, 0), (30, 1), (40, 1), (50, 2)] {
                records.add_timer(5_000, 1, record(position, rolls));
            }
            assert_eq!(records.bytes(), 200);
        }
        records.remove_delivered(5_499, |_| 0);
        assert_eq!(records.bytes(), 200);
        records.remove_delivered(5_500, |_| 0);
        assert_eq!(records.bytes(), 0);
    }

    #[test]
    fn a_recalled_timer_does_not_count_again_when_it_is_rolled_after_a_purge() {
        let mut records = Records::default();
        records.add_timer(5_000, 1, record(10, 0));
        records.add_timer(5_000, 2, record(20, 0));
        records.recall_timer(5_000, 2, 5_001);
        assert_eq!(records.bytes(), 100);
        records.remove_dropped(11, |_| false);
        records.add_timer(5_000, 2, record(30, 1));
        assert_eq!(records.bytes(), 0);
    }

    #[test]
    fn each_level_loses_its_own_delivered_messages() {
        let mut records = Records::default();
        for (level, offset, due_ms) in [(1, 0, 10), (1, 1, 30), (7, 0, 20), (7, 1, 40)] {
            records.add_to_level(level, offset, Record { due_ms, ..record(due_ms, 0) });
        }
        records.add_half(0, record(50, 0));
        assert_eq!(records.bytes(), 500);
        records.remove_delivered(0, |level| i64::from(level == 7));
        assert_eq!(records.bytes(), 400);
    }
}
