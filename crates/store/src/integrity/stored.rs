//! A log that nobody is writing to, and whose end is not known yet, as recovery, `verify` and `rebuild` read it.
//!
//! Bytes that fail the [checks](super::check) are either damage or the torn end of the log:
//!
//! - Before the flushed position they are damage, unless the log has lost its whole end, so that only zeros are left
//!   there.
//! - After it a crash may have kept any subset of the writes, so intact records behind them prove nothing. They are
//!   damage only if one [flipped bit](super::remains) explains them.
//! - Without a flushed position, as after Apache's broker, they are also damage if a record follows that was flushed by
//!   its timestamp.

use std::ops::Range;

use rocketmq_codec::message::{MAGIC_V1, MessageRecord, RecordParts, decode_record};
use rocketmq_log::{LogError, LogReader};

use super::check::written;
use super::checksums::StoredChecksums;
use super::remains::{flipped_record_len, resembles_blank};
use super::{Checker, EndRule, Piece, Slots};
use crate::StoreConfig;
use crate::checkpoint::CheckpointValues;
use crate::queue::SMALLEST_RECORD_BYTES;
use crate::record::{BLANK_BYTES, PLACE_BYTES};

/// What a record may have beyond `maxMessageSize`.
const OVERHEAD_BYTES: u64 = 64 * 1024;

/// A log as the last run has left it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StoredLog<'a> {
    pub(crate) log: &'a LogReader,
    pub(crate) checksums: &'a StoredChecksums,
    pub(crate) config: &'a StoreConfig,
    pub(crate) values: CheckpointValues,
    /// Whether the last stop was clean (no abort file).
    pub(crate) was_clean: bool,
}

/// The rule for a stored log: it ends at a torn write. A [filler](super::filler) counts as a record, because it lists
/// the offsets of the lost messages.
pub(crate) struct EndsAtTear<'a> {
    log: StoredLog<'a>,
    /// The store timestamp of the last record, or 0.
    last_timestamp: i64,
}

impl EndRule for EndsAtTear<'_> {
    /// With its bytes.
    type Record<'r> = (&'r MessageRecord<'r>, &'r [u8]);

    fn with_record<T>(
        &mut self,
        checker: &mut Checker<'_>,
        at: u64,
        read: impl FnOnce(Self::Record<'_>) -> T,
    ) -> Result<Option<(T, u64)>, LogError> {
        let found = self.log.with_record(checker, at, |record, bytes| {
            (read((record, bytes)), at + bytes.len() as u64, record.store_timestamp)
        })?;
        let Some((value, end, store_timestamp)) = found else { return Ok(None) };
        self.last_timestamp = store_timestamp;
        Ok(Some((value, end)))
    }

    fn judge<T>(&self, checker: &mut Checker<'_>, at: u64) -> Result<(Piece<T>, u64), LogError> {
        let end = self.log.damage_end(checker, at, self.last_timestamp)?;
        Ok(end.map_or((Piece::End, at), |end| (Piece::Damage(at..end), end)))
    }
}

impl<'a> StoredLog<'a> {
    pub(crate) fn checker(&self) -> Checker<'a> {
        Checker::new(self.log.cursor(), self.checksums.cursor(), &self.config.message_delay_levels)
    }

    /// For a cursor. `last_timestamp` is the store timestamp of the record before its start, or 0.
    pub(crate) fn rule(self, last_timestamp: i64) -> EndsAtTear<'a> {
        EndsAtTear { log: self, last_timestamp }
    }

    /// Runs `read` on the record at `at`, if one is there that is neither damaged nor torn.
    pub(crate) fn with_record<T>(
        &self,
        checker: &mut Checker<'_>,
        at: u64,
        read: impl FnOnce(&MessageRecord<'_>, &[u8]) -> T,
    ) -> Result<Option<T>, LogError> {
        let found = checker.with_written(at as i64, |parts| {
            let record = decoded(parts)?;
            if !self.is_suspect(&record, parts.record) {
                return Some((read(&record, parts.record), None));
            }
            let next = at + parts.record.len() as u64;
            self.is_on_disk(&record).then(|| (read(&record, parts.record), Some(next)))
        })?;
        let Some((value, must_follow)) = found.flatten() else { return Ok(None) };
        let Some(next) = must_follow else { return Ok(Some(value)) };
        let is_followed = checker.with_written(next as i64, |_| ())?.is_some() || checker.is_blank_at(next)?;
        Ok(is_followed.then_some(value))
    }

    /// The record at the start of `bytes`, which are at `at`, if [`with_record`](Self::with_record) would accept it
    /// whatever follows.
    pub(crate) fn plain_record<'b>(
        &self,
        slots: &mut Slots<'_>,
        bytes: &'b [u8],
        at: u64,
    ) -> Result<Option<MessageRecord<'b>>, LogError> {
        let Some(parts) = written(slots, bytes, at as i64)? else { return Ok(None) };
        Ok(decoded(&parts).filter(|record| !self.is_suspect(record, parts.record)))
    }

    /// The log is on disk up to here, as far as the checkpoint knows exactly.
    pub(crate) fn flushed_position(&self) -> Option<u64> {
        self.values.flushed_position.and_then(|position| u64::try_from(position).ok())
    }

    /// Whether Apache's store was the last that was closed. One that ran for moments leaves the checkpoint as it was,
    /// but the log is longer.
    pub(crate) fn was_apache_last(&self) -> Result<bool, LogError> {
        let Some(closed_at) = self.flushed_position() else { return Ok(true) };
        let mut checker = self.checker();
        let next = if checker.is_blank_at(closed_at)? { checker.log.next_segment(closed_at) } else { closed_at };
        Ok(self.with_record(&mut checker, next, |_, _| ())?.is_some())
    }

    /// Whether the checkpoint says that a record reached the disk.
    pub(crate) fn is_on_disk(&self, record: &MessageRecord<'_>) -> bool {
        self.is_flushed(record.physical_offset, record.store_timestamp)
    }

    fn is_flushed(&self, position: i64, store_timestamp: i64) -> bool {
        match self.values.flushed_position {
            Some(flushed) => position < flushed,
            // Of the records stored in the same millisecond as the last that was flushed, some may be later.
            None if self.was_clean => store_timestamp <= self.values.physic_msg_timestamp,
            None => store_timestamp < self.values.physic_msg_timestamp,
        }
    }

    /// Whether a valid-looking record can be trusted only after checking what follows it.
    fn is_suspect(&self, record: &MessageRecord<'_>, bytes: &[u8]) -> bool {
        // By position, or after a clean stop, it is certain what is on disk; by a timestamp that others share it is
        // not.
        let is_certain = self.was_clean || self.values.flushed_position.is_some();
        !(is_certain && self.is_on_disk(record)) && looks_torn(record, bytes)
    }

    /// Where the damage ends that begins at `at`; `None` if the log ends there instead.
    fn damage_end(&self, checker: &mut Checker<'_>, at: u64, last_timestamp: i64) -> Result<Option<u64>, LogError> {
        let file_end = checker.log.next_segment(at);
        if self.log.files().segment_at(at).is_none() {
            return Ok(Some(file_end));
        }
        let limit = match self.flushed_position() {
            Some(flushed) if at < flushed => self.is_written_up_to(checker, at, flushed)?.then_some(flushed),
            Some(_) => None,
            None => self.flushed_record_behind(checker, at, last_timestamp)?,
        };
        let Some(limit) = limit.map(|limit| limit.min(file_end)) else { return self.flipped_record_end(checker, at) };
        Ok(Some(checker.find(at + 1, limit, |_| true)?.unwrap_or(limit)))
    }

    /// Whether the log still reaches the flushed position: it does not end in more zeros there than the length of empty
    /// properties, the length of the record at `at` leads there, or it has a record between `at` and there.
    fn is_written_up_to(&self, checker: &mut Checker<'_>, at: u64, flushed: u64) -> Result<bool, LogError> {
        if checker.log.with_bytes(flushed.saturating_sub(3), 3, |last| last != [0; 3])? == Some(true) {
            return Ok(true);
        }
        let is_last_record = |length: &[u8]| u32::try_from(flushed - at).is_ok_and(|left| length == left.to_be_bytes());
        if checker.log.with_bytes(at, size_of::<u32>(), is_last_record)? == Some(true) {
            return Ok(true);
        }
        let (mut from, until) = (at + 1, checker.log.end().min(flushed + 1));
        while from < until {
            if checker.find(from, until, |_| true)?.is_some() {
                return Ok(true);
            }
            from = checker.log.next_segment(from);
        }
        Ok(false)
    }

    /// Looks for a flushed record after `at`: in the same file as far as two records of the largest size reach, and at
    /// the start of each later file. Records older than the one before `at` are leftovers of an earlier truncation.
    fn flushed_record_behind(
        &self,
        checker: &mut Checker<'_>,
        at: u64,
        last_timestamp: i64,
    ) -> Result<Option<u64>, LogError> {
        // A clean stop has flushed everything, even if its checkpoint is lost.
        let is_all_flushed = self.was_clean && self.values.physic_msg_timestamp == 0;
        let counts = |record: &RecordParts<'_>| {
            let timestamp = record.store_timestamp();
            timestamp >= last_timestamp && (is_all_flushed || self.is_flushed(record.physical_offset(), timestamp))
        };
        if let Some(found) = checker.find(at + 1, at + 2 * self.largest_record_bytes(), counts)? {
            return Ok(Some(found));
        }
        for later in self.log.files().segments().iter().map(|segment| segment.base()).filter(|base| *base > at) {
            if checker.with_written(later as i64, counts)? == Some(true) {
                return Ok(Some(later));
            }
        }
        Ok(None)
    }

    /// The end of the record at `at`, if it was written whole and one of its bits has flipped since.
    fn flipped_record_end(&self, checker: &mut Checker<'_>, at: u64) -> Result<Option<u64>, LogError> {
        if checker.log.with_bytes(at, PLACE_BYTES, |head| head != [0; PLACE_BYTES])? != Some(true) {
            return Ok(None);
        }
        let room = (checker.log.next_segment(at) - at).saturating_sub(BLANK_BYTES as u64);
        let len = room.min(self.largest_record_bytes()) as usize;
        let found = checker.log.with_bytes(at, len, |bytes| flipped_record_len(bytes, at))?;
        Ok(found.flatten().map(|len| at + len as u64))
    }

    /// Whether an intact record closely follows the torn one at which the log ends.
    pub(crate) fn has_record_behind(&self, end: u64, last_timestamp: i64) -> Result<bool, LogError> {
        let mut checker = self.checker();
        // The usual end is zeros, which are not worth searching.
        if checker.log.with_bytes(end, PLACE_BYTES, |head| head != [0; PLACE_BYTES])? != Some(true) {
            return Ok(false);
        }
        let is_newer = |record: &RecordParts<'_>| record.store_timestamp() >= last_timestamp;
        Ok(checker.find(end + 1, end + 2 * self.largest_record_bytes(), is_newer)?.is_some())
    }

    fn largest_record_bytes(&self) -> u64 {
        self.config.max_message_bytes as u64 + OVERHEAD_BYTES
    }

    /// How many records there were in some damage. Without their checksums, as many as have room in it.
    pub(crate) fn count_records(&self, checker: &mut Checker<'_>, damage: Range<u64>) -> Result<i64, LogError> {
        let (len, ends_file) = (damage.end - damage.start, damage.end == checker.log.next_segment(damage.start));
        // A blank has no checksum, so only the record after it shows that those of this part were written.
        let are_known = checker.slots.trusted_at(damage.start)?.is_some()
            || ends_file && checker.slots.trusted_at(damage.end)?.is_some();
        if are_known {
            return checker.slots.count(damage);
        }
        let is_blank = |bytes: &[u8]| ends_file && resembles_blank(bytes, len);
        if checker.log.with_bytes(damage.start, BLANK_BYTES, is_blank)? == Some(true) {
            return Ok(0);
        }
        Ok(len as i64 / SMALLEST_RECORD_BYTES)
    }
}

/// No topic has a zero, but one that a torn write has lost reads as zeros.
fn decoded<'b>(parts: &RecordParts<'b>) -> Option<MessageRecord<'b>> {
    let (record, _) = decode_record(parts.record, false).ok()?;
    (!parts.topic.contains(&0)).then_some(record)
}

/// Whether the end of a record may never have reached the disk. The CRC covers the body only, and lengths reveal a loss
/// before the properties; lost property bytes read as zeros up to the end of a sector or the record.
fn looks_torn(record: &MessageRecord<'_>, bytes: &[u8]) -> bool {
    const SECTOR_BYTES: usize = 512;
    let topic_length_bytes = if record.magic == MAGIC_V1 { 1 } else { 2 };
    let before = record.body_offset + record.body.len() + topic_length_bytes + record.topic.len() + 2;
    let properties = bytes.get(before..).unwrap_or_default();
    if !properties.contains(&0) {
        return false;
    }
    let start = record.physical_offset as usize + before;
    let mut zeros = properties.iter().enumerate().filter(|(_, byte)| **byte == 0).map(|(index, _)| index + 1);
    zeros.any(|end| end == properties.len() || (start + end).is_multiple_of(SECTOR_BYTES))
}
