//! Counts the messages that a group's filter has passed over. Nothing else shows them: they are neither lag nor dead
//! letters.

use std::ops::Range;

use rocketmq_codec::message::decode_record;
use rocketmq_store::{GetResult, GetStatus};

use crate::meta::topic::Topic;
use crate::names;

/// Counts what a read from `offset` has skipped. `records` are those that it has found. Call it only for a
/// subscription with a filter, because the broker hides purged retries too.
pub(crate) fn count(topic: &Topic, group: &str, queue_id: i32, offset: i64, result: &GetResult, records: &[u8]) {
    let read = offset..result.next_begin_offset;
    let has_read = matches!(result.status, GetStatus::Found | GetStatus::NoMatchedMessage);
    if !has_read || read.end - read.start <= result.count as i64 {
        return;
    }
    // A tool's read of these leaves out the copies of removed messages.
    if names::WAITING_TOPICS.contains(&topic.name()) {
        return;
    }
    topic.stats().count_queue(group, queue_id, |_, queue| {
        // A member that starts again, or another one that broadcasts, reads the same messages.
        let new = queue.newly_filtered(read.clone());
        let found = if new == read { result.count } else { count_within(records, &new) };
        queue.add_skipped(new.end - new.start - found as i64);
    });
}

/// How many of the records have one of these offsets.
fn count_within(mut records: &[u8], offsets: &Range<i64>) -> usize {
    let mut count = 0;
    while let Ok((record, size)) = decode_record(records, false) {
        count += usize::from(offsets.contains(&record.queue_offset));
        records = &records[size..];
    }
    count
}
