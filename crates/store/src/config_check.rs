//! Whether the settings fit the formats of the files.

use std::ops::RangeInclusive;

use rocketmq_codec::invalid_value::{InvalidValue, Unit};

use crate::index::Layout;
use crate::queue::ext;
use crate::unit::UNIT_BYTES;
use crate::{StoreConfig, StoreError};

/// Apache keeps the lengths of files, and the numbers in them, in an int.
const MAX_INT: u64 = i32::MAX as u64;

impl StoreConfig {
    /// The sizes of a commit log file. The smallest are only useful in tests.
    pub const COMMIT_LOG_FILE_BYTES: RangeInclusive<u64> = 1024..=MAX_INT;
    /// The sizes of an ext file.
    pub const EXT_FILE_BYTES: RangeInclusive<u64> = ext::MIN_SEGMENT_BYTES..=MAX_INT;
    /// The values of `maxHashSlotNum`.
    pub const HASH_SLOTS: RangeInclusive<u64> = 1..=MAX_INT;
    /// The values of `maxIndexNum`. An index file holds one item less.
    pub const INDEX_ITEMS: RangeInclusive<u64> = 2..=MAX_INT;
    /// `diskMaxUsedSpaceRatio` acts as the nearest of these.
    pub const MAX_USED_PERCENT: RangeInclusive<u8> = 10..=95;
    /// `diskSpaceCleanForciblyRatio` acts as the nearest of these.
    pub const CLEAN_FORCIBLY_PERCENT: RangeInclusive<u8> = 30..=85;
    /// `diskSpaceWarningLevelRatio` acts as the nearest of these.
    pub const WARNING_LEVEL_PERCENT: RangeInclusive<u8> = 35..=90;

    /// Rejects invalid settings, and rounds those that can be rounded.
    pub fn check(&mut self) -> Result<(), StoreError> {
        let unit_bytes = UNIT_BYTES as u64;
        self.consume_queue_segment_bytes = self.consume_queue_segment_bytes.max(1).next_multiple_of(unit_bytes);
        let (slots, items) = (u64::from(self.max_hash_slot_num), u64::from(self.max_index_num));
        for (name, value, unit, range) in [
            ("mappedFileSizeCommitLog", self.commit_log_segment_bytes, Unit::Bytes, Self::COMMIT_LOG_FILE_BYTES),
            ("mappedFileSizeConsumeQueueExt", self.consume_queue_ext_segment_bytes, Unit::Bytes, Self::EXT_FILE_BYTES),
            ("maxHashSlotNum", slots, Unit::Count, Self::HASH_SLOTS),
            ("maxIndexNum", items, Unit::Count, Self::INDEX_ITEMS),
        ] {
            Self::check_range(name, value, unit, range)?;
        }
        if Layout::of(self).file_bytes() > MAX_INT {
            let why =
                format!("20 * maxIndexNum + 4 * maxHashSlotNum + 40 is the size of an index file, at most {MAX_INT}");
            return Err(StoreError::Config { name: "maxIndexNum", value: items, why });
        }
        Ok(())
    }

    /// Refuses the setting `name` unless its value is in `range`.
    pub fn check_range(
        name: &'static str,
        value: u64,
        unit: Unit,
        range: RangeInclusive<u64>,
    ) -> Result<(), StoreError> {
        if range.contains(&value) {
            return Ok(());
        }
        let range = i128::from(*range.start())..=i128::from(*range.end());
        Err(StoreError::Config { name, value, why: InvalidValue::number(&value.to_string(), unit, range).to_string() })
    }
}

/// The value in `range` that is nearest to `percent`.
pub(crate) fn nearest_percent(percent: u8, range: RangeInclusive<u8>) -> u32 {
    percent.clamp(*range.start(), *range.end()).into()
}
