//! The checksum of one record and its queue entry. `integrity/checksums.rs` has its layout and its files.

use rocketmq_codec::message::{RecordParts, properties};
use rocketmq_codec::{i32_at, i64_at};
use twox_hash::XxHash3_64;

use crate::record::{QUEUE_ID_AT, QUEUE_OFFSET_AT};
use crate::tags::SCHEDULE_TOPIC;
use crate::unit::Unit;

/// A checksum with the place of its record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PlacedChecksum {
    pub(crate) position: u64,
    pub(crate) size: u32,
    pub(crate) checksum: Checksum,
}

impl PlacedChecksum {
    pub(crate) fn new(record: &RecordParts<'_>, checksum: Checksum) -> Self {
        Self { position: record.physical_offset() as u64, size: record.record.len() as u32, checksum }
    }
}

/// The contents of a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Checksum(pub(crate) u32);

impl Checksum {
    pub(crate) fn of(record: &RecordParts<'_>) -> Self {
        let [tags] = properties::bytes_of_each(record.properties, [properties::name::TAGS]);
        let tags_code = tags.map_or(0, |tags| properties::java_string_hash(&String::from_utf8_lossy(tags)).into());
        Self::with_tags_code(record, tags_code)
    }

    /// The same, without a pass over the properties.
    #[inline]
    pub(crate) fn with_tags_code(record: &RecordParts<'_>, tags_code: i64) -> Self {
        let unit = Unit { physical_offset: record.physical_offset(), size: record.record.len() as i32, tags_code };
        let (queue_id, offset) = (i32_at(record.record, QUEUE_ID_AT), i64_at(record.record, QUEUE_OFFSET_AT));
        let entry = entry_hash(record.topic, queue_id.unwrap_or_default(), offset.unwrap_or_default(), unit);
        let value = record_hash(record) << 8 | entry;
        Self(value << 8 | crc8(value))
    }

    pub(crate) fn matches_record(self, record: &RecordParts<'_>) -> bool {
        self.0 >> 16 == record_hash(record)
    }

    pub(crate) fn is_well_formed(self) -> bool {
        self.0 & 0xFF == crc8(self.0 >> 8)
    }

    pub(crate) fn matches_entry(self, topic: &str, queue_id: i32, offset: i64, unit: Unit) -> bool {
        self.is_well_formed() && self.0 >> 8 & 0xFF == entry_hash(topic.as_bytes(), queue_id, offset, unit)
    }
}

/// The 16 bits that cover all of a record but its body.
#[inline]
pub fn record_hash(record: &RecordParts<'_>) -> u32 {
    let (head, rest) = record.record.split_at(record.body_offset);
    let hash = XxHash3_64::oneshot(head) ^ XxHash3_64::oneshot(&rest[record.body.len()..]).rotate_left(1);
    (hash >> 48) as u32
}

/// 8 bits, which change with every single bit of the unit.
#[inline]
fn entry_hash(topic: &[u8], queue_id: i32, offset: i64, unit: Unit) -> u32 {
    // There it is a time, which depends on the settings.
    let tags_code = if topic == SCHEDULE_TOPIC.as_bytes() { 0 } else { unit.tags_code };
    let place = (offset as u64 ^ (queue_id as u64) << 40).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 56;
    let bits = (unit.physical_offset ^ i64::from(unit.size) ^ tags_code) as u64 ^ place;
    bits.to_le_bytes().into_iter().fold(0, |hash, byte| hash ^ u32::from(byte))
}

/// Of 24 bits. It shows any damage within one byte, and with it neither zeros nor ones are well formed.
fn crc8(value: u32) -> u32 {
    const TABLE: [u8; 256] = {
        let (mut table, mut step) = ([0; 256], 0);
        while step < 256 * 8 {
            let crc = if step % 8 == 0 { (step / 8) as u8 } else { table[step / 8] };
            table[step / 8] = crc << 1 ^ if crc < 0x80 { 0 } else { 0x07 };
            step += 1;
        }
        table
    };
    value.to_be_bytes()[1..].iter().fold(0xA5, |crc: u8, byte| TABLE[usize::from(crc ^ byte)]).into()
}
