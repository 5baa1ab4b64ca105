//! Tells a thread that must not wait for the disk which reads it may make. None of these calls waits itself.

use super::MessageStore;
use crate::record::{HEAD_BYTES, record_head};

impl MessageStore {
    /// Messages before this position of the log are old. They are far from its end, or were stored before a recent
    /// one was found to be evicted.
    pub fn recent_from(&self) -> i64 {
        self.history.cold.recent_from(self.commit_log.log.end()) as i64
    }

    /// Whether a read of a queue from an offset on, which stops at the position `log_end`, may wait for the disk. An
    /// error is left to that read.
    pub fn is_old(&self, topic: &str, queue_id: i32, offset: i64, log_end: i64) -> bool {
        match self.first_read(topic, queue_id, offset) {
            FirstRead::Disk => true,
            FirstRead::At(position) if position < log_end => {
                position < self.recent_from() || !self.is_record_cached(position)
            }
            _ => false,
        }
    }

    /// As [`is_record_cached`](Self::is_record_cached), for the message at a queue offset and its entry.
    pub fn is_message_cached(&self, topic: &str, queue_id: i32, offset: i64) -> bool {
        match self.first_read(topic, queue_id, offset) {
            FirstRead::Nothing => true,
            FirstRead::Disk => false,
            FirstRead::At(position) => self.is_record_cached(position),
        }
    }

    /// Whether a read of the one record at a position needs no disk. It needs none either if there is no such record.
    pub fn is_record_cached(&self, position: i64) -> bool {
        // The kernel evicts nothing that it has not written yet.
        if position >= self.flushed_physical_offset() {
            return true;
        }
        if position < self.min_physical_offset() {
            return !self.has_archive();
        }
        let (cold, mut checker, at) = (&self.history.cold, self.history.integrity.checker(), position as u64);
        if !cold.probe(&mut checker, at) {
            return false;
        }
        if position >= self.recent_from() {
            return true;
        }
        // The head may reach into the next page.
        if !checker.log.is_cached(at + HEAD_BYTES as u64) || !checker.slots.is_cached(at) {
            return false;
        }
        let Ok(Some(head)) = record_head(&mut checker.log, position) else { return true };
        checker.log.is_cached(at + head.size.max(1) as u64 - 1)
    }

    /// Where the first readable message from an offset on is.
    fn first_read(&self, topic: &str, queue_id: i32, offset: i64) -> FirstRead {
        let Ok(Some(queue)) = self.up_to_date_queue(topic, queue_id) else { return FirstRead::Nothing };
        let (min, max) = queue.readable();
        let offset = offset.max(min);
        if offset >= max {
            return FirstRead::Nothing;
        }
        if offset < queue.archive_end() || !queue.are_cached(offset, 1) {
            return FirstRead::Disk;
        }
        queue.unit_at(offset).ok().flatten().map_or(FirstRead::Nothing, |unit| FirstRead::At(unit.physical_offset))
    }
}

enum FirstRead {
    Nothing,
    /// In the archive, or its entry is not cached.
    Disk,
    /// At this position of the log.
    At(i64),
}
