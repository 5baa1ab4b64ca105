//! The bytes of a record: its fixed fields, the blank that ends a file, and the search for records in possibly corrupt
//! bytes. (`MessageDecoder`)

use rocketmq_codec::message::{BLANK_MAGIC, MAGIC_V1, MAGIC_V2, RecordParts, body_crc, sys_flag};
use rocketmq_codec::{i32_at, i64_at};
use rocketmq_log::{Cursor, LogError};

pub(crate) const BODY_CRC_AT: usize = 8;
pub(crate) const QUEUE_ID_AT: usize = 12;
pub(crate) const QUEUE_OFFSET_AT: usize = 20;
const PHYSICAL_OFFSET_AT: usize = 28;
pub(crate) const SYS_FLAG_AT: usize = 36;

/// Bytes needed to recognize the start of a record: through its physical offset field.
pub(crate) const PLACE_BYTES: usize = PHYSICAL_OFFSET_AT + 8;

/// Bytes to the end of its store timestamp, with the longest born host.
pub(crate) const HEAD_BYTES: usize = 76;

/// Bytes of a blank record, which must stay free after every other record.
pub(crate) const BLANK_BYTES: usize = 8;

/// Read size when searching for records.
const CHUNK_BYTES: u64 = 64 * 1024;

/// The fixed fields of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RecordHead {
    pub(crate) size: i32,
    pub(crate) store_timestamp: i64,
}

/// Whether `bytes` start like a record whose stored physical offset is `physical_offset`.
pub(crate) fn begins_at(bytes: &[u8], physical_offset: i64) -> bool {
    matches!(i32_at(bytes, 4), Some(MAGIC_V1 | MAGIC_V2)) && i64_at(bytes, PHYSICAL_OFFSET_AT) == Some(physical_offset)
}

/// Reads the head of the record that starts at `offset`; `None` if no record does. (`CommitLog#pickupStoreTimestamp`)
pub(crate) fn record_head(reader: &mut Cursor<'_>, offset: i64) -> Result<Option<RecordHead>, LogError> {
    let Ok(at) = u64::try_from(offset) else { return Ok(None) };
    Ok(reader.with_bytes(at, HEAD_BYTES, |bytes| RecordHead::of(bytes, offset))?.flatten())
}

impl RecordHead {
    /// The head at the start of `bytes`, if it is that of the record at `offset`.
    pub(crate) fn of(bytes: &[u8], offset: i64) -> Option<Self> {
        let is_v6 = i32_at(bytes, SYS_FLAG_AT)? & sys_flag::BORN_HOST_V6 != 0;
        let (size, store_timestamp) = (i32_at(bytes, 0)?, i64_at(bytes, if is_v6 { 68 } else { 56 })?);
        begins_at(bytes, offset).then_some(Self { size, store_timestamp })
    }
}

/// Likely record starts in `bytes`, which are at position `at` of the log.
pub(crate) fn likely_record_starts(bytes: &[u8], at: u64) -> impl Iterator<Item = usize> {
    let windows = bytes.windows(PLACE_BYTES).enumerate();
    windows.filter(move |(index, window)| begins_at(window, (at + *index as u64) as i64)).map(|(index, _)| index)
}

/// The first place in `from..until`, which lies in one file, where a record begins that `is_match`.
pub(crate) fn find_record(
    reader: &mut Cursor<'_>,
    from: u64,
    until: u64,
    mut is_match: impl FnMut(&mut Cursor<'_>, u64) -> Result<bool, LogError>,
) -> Result<Option<u64>, LogError> {
    let (mut at, mut found) = (from, Vec::new());
    while at + PLACE_BYTES as u64 <= until {
        let len = CHUNK_BYTES.min(until - at);
        reader.with_bytes(at, len as usize, |bytes| {
            // Most of a file may be empty.
            if bytes.iter().any(|byte| *byte != 0) {
                found.extend(likely_record_starts(bytes, at).map(|index| at + index as u64));
            }
        })?;
        for place in found.drain(..) {
            if is_match(reader, place)? {
                return Ok(Some(place));
            }
        }
        // Overlaps, so that a head across the border is seen.
        at += len - (PLACE_BYTES as u64 - 1);
    }
    Ok(None)
}

/// The blank record that ends a file in which `length` bytes are left.
pub(crate) fn blank(length: u64) -> [u8; BLANK_BYTES] {
    // The file size was checked to fit when the store opened.
    let length = i32::try_from(length).unwrap_or(i32::MAX).to_be_bytes();
    let magic = BLANK_MAGIC.to_be_bytes();
    let mut bytes = [0; BLANK_BYTES];
    bytes[..4].copy_from_slice(&length);
    bytes[4..].copy_from_slice(&magic);
    bytes
}

/// Whether a message with this sysFlag gets an offset and a unit in its queue.
pub(crate) fn has_queue_offset(flag: i32) -> bool {
    matches!(sys_flag::transaction_type(flag), 0 | sys_flag::TRANSACTION_COMMIT)
}

/// Whether a record's body has the CRC that Apache's format holds.
pub(crate) fn has_its_body(record: &RecordParts<'_>) -> bool {
    i32_at(record.record, BODY_CRC_AT) == Some(body_crc(record.body))
}
