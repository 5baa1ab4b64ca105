//! What the bytes of a damaged record still say. That only identifies its message: no checksum here is long enough to
//! prove a repair.

use std::ops::Range;

use rocketmq_codec::i32_at;
use rocketmq_codec::message::{BLANK_MAGIC, MAX_PROPERTIES_BYTES, MAX_TOPIC_BYTES, RecordParts, body_crc, sys_flag};
use rocketmq_log::LogError;

use super::Checker;
use crate::checksum::Checksum;
use crate::record::{BODY_CRC_AT, SYS_FLAG_AT, has_its_body};

/// A record begins with its total length.
const LENGTH_BYTES: usize = 4;
/// Where the body begins if both hosts are IPv4, and what each IPv6 host adds.
const BODY_AT: usize = 88;
const IPV6_EXTRA_BYTES: usize = 12;
/// The most that follows a body: topic and properties, with their lengths.
const TRAILER_BYTES: usize = MAX_TOPIC_BYTES + MAX_PROPERTIES_BYTES + 4;
/// The bytes are copied, and a whole file may be damaged. A larger record counts as unreadable.
const MAX_RECORD_BYTES: u64 = 64 * 1024 * 1024;
/// However a body lies in its file, a lost sector zeroes one of its chunks of this size.
const HALF_SECTOR_BYTES: usize = 256;
const CRC_POLYNOMIAL: u32 = 0xEDB8_8320;

/// A record as it may have been written, except for its body.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) record: Vec<u8>,
    /// The byte in which it differs from the log, by one bit.
    flipped: Option<usize>,
    /// It is as in the log, and has its checksum.
    pub(crate) is_certain: bool,
}

impl Checker<'_> {
    /// What the first record in some damage may have been.
    pub(crate) fn readings(&mut self, damage: Range<u64>) -> Result<Vec<Reading>, LogError> {
        let (checksum, len) =
            (self.slots.trusted_at(damage.start)?, (damage.end - damage.start).min(MAX_RECORD_BYTES) as usize);
        let found = self.log.with_bytes(damage.start, len, |bytes| readings(bytes, damage.start, checksum))?;
        Ok(found.unwrap_or_default())
    }

    /// Shows `visit` the records in some damage whose topic and properties are not in doubt.
    pub(crate) fn read_remains(
        &mut self,
        mut damage: Range<u64>,
        mut visit: impl FnMut(&RecordParts<'_>),
    ) -> Result<(), LogError> {
        loop {
            let readings = self.readings(damage.clone())?;
            let mut records = readings.iter().filter_map(|reading| RecordParts::of(&reading.record).ok());
            let Some(first) = records.next() else { return Ok(()) };
            if records.all(|other| (other.topic, other.properties) == (first.topic, first.properties)) {
                visit(&first);
            }
            damage.start += first.record.len() as u64;
        }
    }
}

/// The records that `bytes`, which are at `at` of the log, may begin with. If one fits as it is, that is the only one.
/// Otherwise they are all that fit with one bit flipped.
fn readings(bytes: &[u8], at: u64, checksum: Option<Checksum>) -> Vec<Reading> {
    let fitting = |bytes: &[u8]| {
        let record = RecordParts::of(bytes).ok().filter(|record| record.physical_offset() == at as i64)?;
        // The first comparison is the quick one.
        let has_checksum = checksum.is_none_or(|sum| sum.matches_record(&record) && sum == Checksum::of(&record));
        has_checksum.then(|| record.record.to_vec())
    };
    if let Some(record) = fitting(bytes) {
        return vec![Reading { record, flipped: None, is_certain: checksum.is_some() }];
    }
    let (mut trial, mut found) = (bytes.to_vec(), Vec::new());
    for index in around_body(bytes).into_iter().flatten() {
        for bit in 0..8 {
            trial[index] = bytes[index] ^ 1 << bit;
            found.extend(fitting(&trial).map(|record| Reading { record, flipped: Some(index), is_certain: false }));
        }
        trial[index] = bytes[index];
    }
    found
}

/// Where the head and the trailer are, by the lengths in the head. If one of those is the flipped one, the trailer does
/// not matter.
fn around_body(bytes: &[u8]) -> [Range<usize>; 2] {
    let length_at = |at| i32_at(bytes, at).and_then(|length| usize::try_from(length).ok()).unwrap_or(0);
    let ipv6_hosts = i32_at(bytes, SYS_FLAG_AT).unwrap_or(0) & (sys_flag::BORN_HOST_V6 | sys_flag::STORE_HOST_V6);
    let body_at = BODY_AT + ipv6_hosts.count_ones() as usize * IPV6_EXTRA_BYTES;
    let body_end = body_at + length_at(body_at - 4);
    [0..body_at.min(bytes.len()), body_end..length_at(0).min(body_end + TRAILER_BYTES).min(bytes.len())]
}

/// The length of the record at the start of `bytes`, if one flipped bit is all that is wrong with it. What a crash has
/// kept from the disk reads as zeros, so a byte that is zero does not count as flipped.
pub(super) fn flipped_record_len(bytes: &[u8], at: u64) -> Option<usize> {
    readings(bytes, at, None).into_iter().find_map(|reading| {
        let record = RecordParts::of(&reading.record).ok()?;
        let flipped = match reading.flipped {
            Some(index) => has_its_body(&record).then_some(index)?,
            None => flipped_in_body(&record)?,
        };
        let len = reading.record.len();
        let is_length = flipped < LENGTH_BYTES || flipped >= record.body_offset + record.body.len();
        let may_be_torn = bytes[flipped] == 0 || is_length && ends_in_hole(bytes, len);
        (!may_be_torn).then_some(len)
    })
}

/// Whether zeros reach from the record of `len` bytes to where the length of the next would be. A hole that begins at
/// the length of its properties shortens a record, and one bit of another length may make up for that.
fn ends_in_hole(bytes: &[u8], len: usize) -> bool {
    bytes[len - 1..].iter().take(1 + LENGTH_BYTES).all(|byte| *byte == 0)
}

/// The byte of a record, in its body or in the body's CRC, in which one flipped bit explains why the two disagree.
fn flipped_in_body(record: &RecordParts<'_>) -> Option<usize> {
    let difference = (i32_at(record.record, BODY_CRC_AT)? ^ body_crc(record.body)).cast_unsigned();
    if difference.is_power_of_two() {
        return Some(BODY_CRC_AT + difference.leading_zeros() as usize / 8);
    }
    // A large body has so many bits that one of them may explain a lost sector by chance.
    if record.body.as_chunks().0.contains(&[0; HALF_SECTOR_BYTES]) {
        return None;
    }
    // A CRC is linear, so what a bit changes in it depends only on how many bits follow.
    let mut change = 1_u32;
    for bits_from_end in 1..=8 * record.body.len() {
        change = change >> 1 ^ if change & 1 == 0 { 0 } else { CRC_POLYNOMIAL };
        if change & i32::MAX.cast_unsigned() == difference {
            return Some(record.body_offset + record.body.len() - bits_from_end.div_ceil(8));
        }
    }
    None
}

/// Whether `bytes` have at least one of the two fields of the blank of a file in which `left` bytes are left.
pub(super) fn resembles_blank(bytes: &[u8], left: u64) -> bool {
    i32_at(bytes, 4) == Some(BLANK_MAGIC) || i32_at(bytes, 0).is_some_and(|length| length as u64 == left)
}
