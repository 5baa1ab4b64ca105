//! How many members in a row have died at a queue's offset, so that the next one can look for a message that kills
//! them.
//!
//! A member that dies cannot report it. So it commits beforehand the count that will be true if it dies, and takes that
//! back when it releases the queue. The counts are only in memory: losing them costs further crashes, and never a
//! message.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;

use super::QueueOf;

/// What the member that takes a queue is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Crashes {
    /// How many members have died at this offset.
    pub count: i32,
    /// The time since the last of them committed that count.
    pub age: Duration,
}

struct Mark {
    offset: i64,
    count: i32,
    /// An uptime of the connection clock.
    at: Duration,
}

/// By group, topic and queue. Only a queue with a generation has an entry, which bounds them.
#[derive(Default)]
pub(crate) struct CrashCounts(Mutex<HashMap<(String, String, i32), Mark>>);

impl CrashCounts {
    /// A count of 0 takes the last one back.
    pub(crate) fn set(&self, queue: QueueOf<'_>, offset: i64, count: i32, now: Duration) {
        let mut marks = self.0.lock();
        if count > 0 {
            marks.insert(key_of(queue), Mark { offset, count, at: now });
        } else {
            marks.remove(&key_of(queue));
        }
    }

    /// The count at the group's offset. One at another offset is outdated, because the group has moved since.
    pub(crate) fn at(&self, queue: QueueOf<'_>, offset: Option<i64>, now: Duration) -> Option<Crashes> {
        let (mut marks, key) = (self.0.lock(), key_of(queue));
        let mark = marks.get(&key)?;
        if Some(mark.offset) == offset {
            return Some(Crashes { count: mark.count, age: now.saturating_sub(mark.at) });
        }
        marks.remove(&key);
        None
    }

    /// Forgets the selected pairs of group and topic.
    pub(crate) fn forget(&self, is_gone: impl Fn(&str, &str) -> bool) {
        self.0.lock().retain(|(group, topic, _), _| !is_gone(group, topic));
    }
}

fn key_of(QueueOf { group, topic, queue_id, .. }: QueueOf<'_>) -> (String, String, i32) {
    (group.to_owned(), topic.to_owned(), queue_id)
}
