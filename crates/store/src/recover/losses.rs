//! Gives the messages in damaged parts of the log their queue entries, so that their readers learn of them and no
//! offset is used twice.
//!
//! A damaged record that can still be read gets its own entry. The others get [placeholders](Unit::placeholder), where
//! a later record of a queue shows that offsets are missing, or where the queue's files had an entry. What is left then
//! is [`Unidentified`].

use std::ops::Range;
use std::sync::Arc;

use rocketmq_codec::message::{MessageRecord, decode_record};
use smol_str::SmolStr;

use super::units::Units;
use crate::StoreError;
use crate::integrity::{Reading, Unidentified, messages_between};
use crate::light::is_light;
use crate::queue::Queue;
use crate::queues::Queues;
use crate::record::has_queue_offset;
use crate::unit::Unit;

/// The last entry that a queue's files had before they were truncated or removed.
#[derive(Debug)]
pub(crate) struct FormerEnd {
    pub(crate) topic: SmolStr,
    pub(crate) queue_id: i32,
    pub(crate) offset: i64,
    pub(crate) unit: Unit,
}

impl FormerEnd {
    pub(super) fn of(queue: &Queue, offset: i64, unit: Unit) -> Self {
        Self { topic: queue.topic().into(), queue_id: queue.queue_id(), offset, unit }
    }
}

/// The damage that a scan has passed, in the order of the log.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    pub(crate) ranges: Vec<Range<u64>>,
    unreadable: Vec<Unreadable>,
}

/// Damaged records that do not say which messages they were.
#[derive(Debug)]
struct Unreadable {
    range: Range<i64>,
    /// The most records that there were.
    count: i64,
    /// How many of them no queue has an entry for.
    unclaimed: i64,
}

impl Losses {
    pub(super) fn add_unreadable(&mut self, queues: &Queues, range: Range<u64>, count: i64) -> Result<(), StoreError> {
        let range = range.start as i64..range.end as i64;
        debug_assert!(
            self.unreadable.last().is_none_or(|last| last.range.start <= range.start),
            "unreadable parts are added in the order of the log, in which they are searched"
        );
        let entries = messages_between(queues, range.clone())?;
        let own = entries.iter().filter(|(queue, _)| !is_light(queue.topic()));
        let claimed: i64 = own.map(|(_, offsets)| offsets.end - offsets.start).sum();
        self.unreadable.push(Unreadable { range, count, unclaimed: (count - claimed).max(0) });
        Ok(())
    }

    /// The unreadable parts that lie after a queue's last message, and begin before a position.
    fn between(&self, queue: &Queue, position: i64) -> Range<usize> {
        let after = queue.max_physical_offset();
        let first = self.unreadable.partition_point(|part| part.range.end <= after);
        first..self.unreadable.partition_point(|part| part.range.start < position).max(first)
    }

    /// Whether the offsets that a queue lacks before `offset` may be those of unreadable records before a position.
    pub(super) fn explain_gap(&self, queue: &Queue, offset: i64, position: i64) -> bool {
        if self.unreadable.is_empty() {
            return false;
        }
        let room: i64 = self.unreadable[self.between(queue, position)].iter().map(|part| part.count).sum();
        (1..=room).contains(&offset.saturating_sub(queue.max_offset()))
    }

    /// Appends the placeholders for a gap that is [explained](Self::explain_gap).
    pub(super) fn fill_gap(&mut self, queues: &Queues, queue: &Arc<Queue>, offset: i64, position: i64) {
        let between = self.between(queue, position);
        let parts = &mut self.unreadable[between];
        let mut missing = offset - queue.max_offset();
        // If too few records are unclaimed, the queue has skipped these offsets, because nobody knew whose those
        // records were.
        let are_unclaimed = parts.iter().map(|part| part.unclaimed).sum::<i64>() >= missing;
        for part in parts {
            let room = if are_unclaimed { part.unclaimed } else { part.count };
            let share = missing.min(room);
            queues.append_placeholders(queue, part.range.start, share);
            missing -= share;
            part.unclaimed = (part.unclaimed - share).max(0);
        }
        debug_assert_eq!(missing, 0, "only a gap that the unreadable records explain is filled");
    }

    /// Lets each queue whose files ended with an unreadable record reach as far again.
    pub(super) fn restore_ends(&mut self, units: &Units<'_>, ends: &[FormerEnd]) -> Result<(), StoreError> {
        for FormerEnd { topic, queue_id, offset, unit } in ends {
            let position = unit.physical_offset;
            let is_unreadable = self.unreadable.iter().any(|part| part.range.contains(&position));
            if !is_unreadable || is_light(topic) || units.deleted_topics.covers(topic, position) {
                continue;
            }
            let queue = units.queues.get(topic, *queue_id)?;
            if self.explain_gap(&queue, offset + 1, position + 1) {
                self.fill_gap(units.queues, &queue, offset + 1, position + 1);
            }
        }
        Ok(())
    }

    pub(crate) fn unidentified(&self) -> impl Iterator<Item = Unidentified> {
        let parts = self.unreadable.iter().filter(|part| part.unclaimed > 0);
        parts.map(|part| Unidentified { range: part.range.clone(), count: part.unclaimed, is_reserved: false })
    }
}

/// The reading of a damaged record that continues its queue, unless several do and name different messages.
pub(super) fn identify<'r>(units: &Units<'_>, readings: &'r [Reading]) -> Option<MessageRecord<'r>> {
    let mut fitting = readings.iter().filter_map(|reading| {
        let (record, _) = decode_record(&reading.record, false).ok()?;
        let next_offset = units.queues.find(&record.topic, record.queue_id).map_or(0, |queue| queue.max_offset());
        let fits = reading.is_certain
            || record.queue_offset == next_offset
            || !has_queue_offset(record.sys_flag)
            || units.deleted_topics.covers(&record.topic, record.physical_offset);
        fits.then_some(record)
    });
    let first = fitting.next()?;
    let is_same = |other: MessageRecord<'_>| {
        (other.queue_id, other.queue_offset) == (first.queue_id, first.queue_offset)
            && other.topic == first.topic
            && has_queue_offset(other.sys_flag) == has_queue_offset(first.sys_flag)
    };
    fitting.all(is_same).then_some(first)
}
