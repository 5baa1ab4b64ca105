//! The checks of a read: of a record, and of the queue entry that points to it.

use std::ops::Range;
use std::time::Duration;

use rocketmq_codec::message::{BLANK_MAGIC, RecordParts, decode_record};
use rocketmq_codec::{i32_at, i64_at};
use rocketmq_log::{Cursor, LogError};

use super::checksums::{LOG_BYTES_PER_SLOT, Slots};
use super::is_filler;
use crate::light::is_light;
use crate::queue::Queue;
use crate::queue::ext::is_address;
use crate::record::{BLANK_BYTES, PLACE_BYTES, QUEUE_ID_AT, QUEUE_OFFSET_AT, find_record, has_its_body, record_head};
use crate::tags::{SCHEDULE_TOPIC, TagsCode};
use crate::unit::Unit;

/// Reads intact records.
#[derive(Debug)]
pub(crate) struct Checker<'a> {
    pub(crate) log: Cursor<'a>,
    pub(crate) slots: Slots<'a>,
    delay_levels: &'a [Duration],
}

impl<'a> Checker<'a> {
    pub(super) fn new(log: Cursor<'a>, slots: Slots<'a>, delay_levels: &'a [Duration]) -> Self {
        Self { log, slots, delay_levels }
    }

    /// Prefetches the first bytes of the record at a position, and its checksum.
    pub(crate) fn prefetch(&mut self, position: i64, bytes: usize) {
        if let Ok(at) = u64::try_from(position) {
            self.log.prefetch(at, bytes);
            self.slots.prefetch(at);
        }
    }

    /// Runs `look` on the record that starts at a position, if an intact one does.
    pub(crate) fn with_record<R>(
        &mut self,
        position: i64,
        look: impl FnOnce(&RecordParts<'_>) -> R,
    ) -> Result<Option<R>, LogError> {
        Ok(self.with_written(position, |record| (!is_filler(record)).then(|| look(record)))?.flatten())
    }

    /// The same for a filler too, which is as it was written although it stands for damage.
    pub(super) fn with_written<R>(
        &mut self,
        position: i64,
        look: impl FnOnce(&RecordParts<'_>) -> R,
    ) -> Result<Option<R>, LogError> {
        let Some(head) = record_head(&mut self.log, position)? else { return Ok(None) };
        with_written(&mut self.log, &mut self.slots, position, head.size, look)
    }

    /// Runs `look` on the record of a unit, if that is the intact message at `offset` of the queue.
    pub(crate) fn with_message<R>(
        &mut self,
        (queue, offset): (&Queue, i64),
        unit: Unit,
        look: impl FnOnce(&RecordParts<'_>) -> R,
    ) -> Result<Option<R>, LogError> {
        let look = |record: &RecordParts<'_>| {
            // Records in light queues name the queue that they were sent to.
            let is_its = offset_in(queue, record) == Some(offset) || is_light(queue.topic());
            (is_its && !is_filler(record)).then(|| look(record))
        };
        Ok(with_written(&mut self.log, &mut self.slots, unit.physical_offset, unit.size, look)?.flatten())
    }

    /// The store timestamp of the record at a position, unless its head is damaged. Its body is not read.
    pub(crate) fn store_timestamp(&mut self, position: i64) -> Result<Option<i64>, LogError> {
        let Some(head) = record_head(&mut self.log, position)? else { return Ok(None) };
        let is_right = self.log.with_bytes(position as u64, head.size.max(0) as usize, |bytes| {
            RecordParts::of(bytes).map_or(Ok(false), |record| self.slots.contradict(&record).map(|is_wrong| !is_wrong))
        })?;
        Ok(is_right.unwrap_or(Ok(false))?.then_some(head.store_timestamp))
    }

    /// As [`store_timestamp`](Self::store_timestamp), of the message at `offset` of the queue.
    pub(crate) fn time_of(&mut self, (queue, offset): (&Queue, i64), unit: Unit) -> Result<Option<i64>, LogError> {
        let Ok(at) = u64::try_from(unit.physical_offset) else { return Ok(None) };
        let named =
            self.log.with_bytes(at, PLACE_BYTES, |head| (i32_at(head, QUEUE_ID_AT), i64_at(head, QUEUE_OFFSET_AT)))?;
        let is_its = named == Some((Some(queue.queue_id()), Some(offset))) || is_light(queue.topic());
        if is_its { self.store_timestamp(unit.physical_offset) } else { Ok(None) }
    }

    /// Whether a unit, with its tags code resolved, can be used without its record. That is read only if the checksum has doubts.
    pub(crate) fn trusts(&mut self, (queue, offset): (&Queue, i64), unit: Unit) -> Result<bool, LogError> {
        let is_usable = unit.is_valid() && !unit.is_stand_in();
        let position = u64::try_from(unit.physical_offset).ok().filter(|at| is_usable && *at < self.log.end());
        let Some(position) = position else { return Ok(false) };
        let slot = self.slots.at(position)?;
        let mut matches = slot.is_none_or(|slot| slot.matches_entry(queue.topic(), queue.queue_id(), offset, unit));
        if queue.topic() == SCHEDULE_TOPIC {
            matches &= record_head(&mut self.log, unit.physical_offset)?
                .is_some_and(|head| is_delay(unit, head.store_timestamp));
        }
        Ok(matches || self.confirms((queue, offset), unit)?)
    }

    /// Whether the record of a unit is intact, and agrees with all of it.
    pub(crate) fn confirms(&mut self, (queue, offset): (&Queue, i64), unit: Unit) -> Result<bool, LogError> {
        let levels = self.delay_levels;
        let has_code = |record: &RecordParts<'_>| {
            let wrong_bits = (unit.tags_code ^ unit_of(record, levels).tags_code).count_ones();
            wrong_bits == 0
                || match queue.topic() {
                    SCHEDULE_TOPIC => is_delay(unit, record.store_timestamp()),
                    // Its ext file is gone, and it passes every filter.
                    _ => is_address(unit.tags_code) && wrong_bits > 1,
                }
        };
        Ok(self.with_message((queue, offset), unit, has_code)? == Some(true))
    }

    /// The unit that a record gets.
    pub(crate) fn unit_at(&mut self, position: i64) -> Result<Option<Unit>, LogError> {
        let levels = self.delay_levels;
        self.with_record(position, |record| unit_of(record, levels))
    }

    /// Whether the blank that ends a file starts at a position.
    pub(crate) fn is_blank_at(&mut self, position: u64) -> Result<bool, LogError> {
        let left = self.log.next_segment(position) - position;
        Ok(self.log.with_bytes(position, BLANK_BYTES, |bytes| is_blank(bytes, left))? == Some(true))
    }

    /// The first intact record that starts in `from..until`, within one file.
    pub(super) fn find_intact(&mut self, from: u64, until: u64) -> Result<Option<u64>, LogError> {
        self.find(from, until, |record| !is_filler(record))
    }

    /// The first intact record or filler there that `counts`.
    pub(super) fn find(
        &mut self,
        from: u64,
        until: u64,
        counts: impl Fn(&RecordParts<'_>) -> bool,
    ) -> Result<Option<u64>, LogError> {
        let (Self { log, slots, .. }, reach) = (self, until + PLACE_BYTES as u64 - 1);
        let reach = reach.min(log.next_segment(from)).min(log.end());
        find_record(log, from, reach, |log, at| {
            let Some(head) = record_head(log, at as i64)? else { return Ok(false) };
            Ok(with_written(log, slots, at as i64, head.size, &counts)? == Some(true))
        })
    }

    /// Says which check fails at the start of some damage.
    pub(crate) fn defect(&mut self, damage: Range<u64>) -> Result<String, LogError> {
        let defect = |bytes: &[u8]| match decode_record(bytes, true) {
            Err(error) => error.to_string(),
            Ok((record, _)) if record.physical_offset != damage.start as i64 => {
                format!("a record that belongs to {}", record.physical_offset)
            }
            Ok(_) => "the head, topic or properties of a record are not those that were written".to_owned(),
        };
        Ok(self.log.with_bytes(damage.start, (damage.end - damage.start) as usize, defect)?.unwrap_or_default())
    }

    /// For a position without an intact record: whether one was there. Otherwise the position is wrong.
    pub(crate) fn had_record_at(&mut self, position: i64) -> Result<bool, LogError> {
        let Some(at) = u64::try_from(position).ok().filter(|at| *at < self.log.end()) else { return Ok(false) };
        if record_head(&mut self.log, position)?.is_some() {
            return Ok(true);
        }
        let first = at - at % LOG_BYTES_PER_SLOT;
        Ok(self.slots.have_record_near(at)? && self.find_intact(first, first + LOG_BYTES_PER_SLOT)?.is_none())
    }
}

fn with_written<R>(
    log: &mut Cursor<'_>,
    slots: &mut Slots<'_>,
    position: i64,
    size: i32,
    look: impl FnOnce(&RecordParts<'_>) -> R,
) -> Result<Option<R>, LogError> {
    let (Ok(at), Ok(size)) = (u64::try_from(position), usize::try_from(size)) else { return Ok(None) };
    let seen = log.with_bytes(at, size, |bytes| {
        let record = written(slots, bytes, position)?.filter(|record| record.record.len() == size);
        Ok(record.map(|record| look(&record)))
    })?;
    seen.unwrap_or(Ok(None))
}

/// The record at the start of `bytes`, if it is what was written at a position of the log. Every reader decides by
/// this.
pub(crate) fn written<'b>(
    slots: &mut Slots<'_>,
    bytes: &'b [u8],
    position: i64,
) -> Result<Option<RecordParts<'b>>, LogError> {
    let is_whole = |record: &RecordParts<'_>| record.physical_offset() == position && has_its_body(record);
    match RecordParts::of(bytes).ok().filter(is_whole) {
        Some(record) if !slots.contradict(&record)? => Ok(Some(record)),
        _ => Ok(None),
    }
}

/// Whether `bytes` start with the blank of a file in which `left` bytes are left.
pub(crate) fn is_blank(bytes: &[u8], left: u64) -> bool {
    i32_at(bytes, 4) == Some(BLANK_MAGIC) && i32_at(bytes, 0).is_some_and(|length| length as u64 == left)
}

/// A record's offset, if it was sent to this queue.
pub(crate) fn offset_in(queue: &Queue, record: &RecordParts<'_>) -> Option<i64> {
    let is_here =
        i32_at(record.record, QUEUE_ID_AT) == Some(queue.queue_id()) && *record.topic == *queue.topic().as_bytes();
    i64_at(record.record, QUEUE_OFFSET_AT).filter(|_| is_here)
}

/// Whether a unit has a time that some delay level gives. The levels may have changed since, but they are whole seconds, and a flipped bit
/// leaves a fraction.
fn is_delay(unit: Unit, store_timestamp: i64) -> bool {
    unit.tags_code.wrapping_sub(store_timestamp) % 1_000 == 0
}

fn unit_of(record: &RecordParts<'_>, delay_levels: &[Duration]) -> Unit {
    let (topic, properties) = (String::from_utf8_lossy(record.topic), String::from_utf8_lossy(record.properties));
    let tags_code = TagsCode::of(&topic, &properties, delay_levels).stored_at(record.store_timestamp());
    Unit { physical_offset: record.physical_offset(), size: record.record.len() as i32, tags_code }
}
