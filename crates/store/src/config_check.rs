//! Whether the settings fit the formats of the files.

use crate::index::Layout;
use crate::queue::ext;
use crate::unit::UNIT_BYTES;
use crate::{StoreConfig, StoreError};

/// Smallest commit log file; only useful in tests.
const MIN_SEGMENT_BYTES: u64 = 1024;

impl StoreConfig {
    /// Rejects invalid settings, and rounds those that can be rounded.
    pub(crate) fn check(&mut self) -> Result<(), StoreError> {
        let unit_bytes = UNIT_BYTES as u64;
        self.consume_queue_segment_bytes = self.consume_queue_segment_bytes.max(1).next_multiple_of(unit_bytes);
        let (slots, items) = (u64::from(self.max_hash_slot_num), u64::from(self.max_index_num));
        let (log, ext) = (self.commit_log_segment_bytes, self.consume_queue_ext_segment_bytes);
        // Apache keeps all these lengths and numbers in an int.
        let most = i32::MAX as u64;
        let wrong = [
            ("mappedFileSizeCommitLog", log, log < MIN_SEGMENT_BYTES, "less than 1024 bytes"),
            ("mappedFileSizeCommitLog", log, log > most, "more than 2,147,483,647 bytes"),
            ("maxHashSlotNum", slots, slots == 0, "less than 1"),
            ("maxIndexNum", items, items < 2, "less than 2: an index file holds one item less than this number"),
            (
                "maxIndexNum",
                items,
                Layout::of(self).file_bytes() > most,
                "an index file would be longer than 2,147,483,647 bytes",
            ),
            ("mappedFileSizeConsumeQueueExt", ext, ext < ext::MIN_SEGMENT_BYTES, "less than one unit"),
            ("mappedFileSizeConsumeQueueExt", ext, ext > most, "more than 2,147,483,647 bytes"),
        ];
        let wrong = wrong.into_iter().find(|(_, _, is_wrong, _)| *is_wrong);
        wrong.map_or(Ok(()), |(name, value, _, why)| Err(StoreError::Config { name, value, why }))
    }
}
