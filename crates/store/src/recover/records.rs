//! Reads and classifies log records, using the checkpoint.

use rocketmq_codec::message::{MAGIC_V1, MessageRecord, RecordError, decode_record};
use rocketmq_log::{Cursor, LogError, LogReader};

use crate::StoreError;
use crate::checkpoint::CheckpointValues;
use crate::record::find_record;

/// The records of a log that is being recovered or inspected.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Records<'a> {
    pub(crate) log: &'a LogReader,
    pub(crate) max_message_bytes: usize,
    pub(crate) values: CheckpointValues,
    /// Whether the last stop was clean (no abort file).
    pub(crate) was_clean: bool,
}

/// What is at a position of the log.
pub(super) enum Found<T> {
    Record(T, u64),
    Blank,
    Nothing,
}

impl Records<'_> {
    /// Reads the entry at `at`. A record must be complete, with a valid CRC and a matching physical offset. One that
    /// may be torn counts as corrupt, unless it is known to be flushed.
    pub(super) fn record_at<T>(
        &self,
        reader: &mut Cursor<'_>,
        at: u64,
        read: impl FnOnce(&MessageRecord<'_>) -> T,
    ) -> Result<Found<T>, LogError> {
        let read = |record: &MessageRecord<'_>, bytes: &[u8]| {
            (looks_torn(record, bytes), self.is_on_disk(record), read(record))
        };
        let (looks_torn, is_on_disk, value, size) = match self.whole_record_at(reader, at, read)? {
            Found::Record((looks_torn, is_on_disk, value), size) => (looks_torn, is_on_disk, value, size),
            Found::Blank => return Ok(Found::Blank),
            Found::Nothing => return Ok(Found::Nothing),
        };
        let mut is_followed = || Ok(!matches!(self.whole_record_at(reader, at + size, |_, _| ())?, Found::Nothing));
        let is_damage = looks_torn && !(is_on_disk && (self.is_flushed_position_known() || is_followed()?));
        Ok(if is_damage { Found::Nothing } else { Found::Record(value, size) })
    }

    /// The same, but also accepts records that look torn.
    pub(super) fn whole_record_at<T>(
        &self,
        reader: &mut Cursor<'_>,
        at: u64,
        read: impl FnOnce(&MessageRecord<'_>, &[u8]) -> T,
    ) -> Result<Found<T>, LogError> {
        let left = self.log.files().segment_bytes() - at % self.log.files().segment_bytes();
        let head = reader.with_bytes(at, 8, |head| match decode_record(head, false) {
            Err(RecordError::Blank { .. }) => Found::Blank,
            Err(RecordError::Short { need, .. }) if need as u64 <= left => Found::Record((), need as u64),
            _ => Found::Nothing,
        })?;
        let size = match head {
            Some(Found::Record((), size)) => size,
            Some(Found::Blank) => return Ok(Found::Blank),
            _ => return Ok(Found::Nothing),
        };
        let found = reader.with_bytes(at, size as usize, |bytes| match whole_record(bytes, at) {
            Some(record) => Found::Record(read(&record, bytes), size),
            None => Found::Nothing,
        })?;
        Ok(found.unwrap_or(Found::Nothing))
    }

    /// The log is on disk up to here, as far as the checkpoint knows exactly.
    pub(super) fn flushed_position(&self) -> Option<u64> {
        self.values.flushed_position.and_then(|position| u64::try_from(position).ok())
    }

    /// Whether Apache's store was the last that was closed. One that ran for moments leaves the checkpoint as it was, but the log is
    /// longer.
    pub(crate) fn was_apache_last(&self) -> Result<bool, LogError> {
        let Some(closed_at) = self.flushed_position() else { return Ok(true) };
        let mut reader = self.log.cursor();
        let is_record = |found: &Found<()>| matches!(found, Found::Record((), _));
        let found = self.record_at(&mut reader, closed_at, |_| ())?;
        if !matches!(found, Found::Blank) {
            return Ok(is_record(&found));
        }
        let next_file = reader.next_segment(closed_at);
        Ok(is_record(&self.record_at(&mut reader, next_file, |_| ())?))
    }

    /// Whether the checkpoint says that a record reached the disk.
    pub(super) fn is_on_disk(&self, record: &MessageRecord<'_>) -> bool {
        match self.values.flushed_position {
            Some(position) => record.physical_offset < position,
            // Of the records stored in the same millisecond as the last that was flushed, some may be later.
            None if self.was_clean => record.store_timestamp <= self.values.physic_msg_timestamp,
            None => record.store_timestamp < self.values.physic_msg_timestamp,
        }
    }

    /// By position, or after a clean stop, it is certain what is on disk; by a timestamp that others share it is not.
    fn is_flushed_position_known(&self) -> bool {
        self.was_clean || self.values.flushed_position.is_some()
    }

    /// Whether a valid-looking record can be trusted only after checking what follows it.
    pub(super) fn is_suspect(&self, record: &MessageRecord<'_>, bytes: &[u8]) -> bool {
        looks_torn(record, bytes) && !(self.is_flushed_position_known() && self.is_on_disk(record))
    }

    /// Looks for a valid record after `damage`: in the same file as far as two records of the largest size reach, and
    /// at the start of each later file.
    pub(super) fn find_behind(
        &self,
        damage: u64,
        matches: impl Fn(&MessageRecord<'_>) -> bool,
    ) -> Result<Option<u64>, StoreError> {
        let is_match = |reader: &mut Cursor<'_>, at| {
            let found = self.whole_record_at(reader, at, |record, _| matches(record))?;
            Ok::<_, LogError>(matches!(found, Found::Record(true, _)))
        };
        let mut reader = self.log.cursor();
        let file_end = reader.next_segment(damage);
        let until = file_end.min(damage + 2 * (self.max_message_bytes as u64 + 64 * 1024));
        if let Some(at) = find_record(&mut reader, damage + 1, until, is_match)? {
            return Ok(Some(at));
        }
        for later in self.log.files().segments().iter().map(|segment| segment.base()).filter(|base| *base >= file_end) {
            if is_match(&mut reader, later)? {
                return Ok(Some(later));
            }
        }
        Ok(None)
    }
}

/// The record at the start of `bytes`, if it is complete, its CRC is valid and its physical offset is `at`.
pub(crate) fn whole_record(bytes: &[u8], at: u64) -> Option<MessageRecord<'_>> {
    let (record, _) = decode_record(bytes, true).ok()?;
    (record.physical_offset == at as i64 && !record.topic.as_bytes().contains(&0)).then_some(record)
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
