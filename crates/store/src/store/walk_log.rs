//! Reading the commit log in its own order, without the queues.

use rocketmq_codec::message::RecordParts;

use super::MessageStore;
use crate::StoreError;
use crate::commit_log::MAPPED_READ_BYTES;
use crate::walk::{CHUNK_BYTES, walk};

impl MessageStore {
    /// Shows `visit` the records of the commit log that start at or after `from`, until it returns false or about
    /// `max_bytes` are passed. Returns where to continue.
    pub fn walk_log(
        &self,
        from: i64,
        max_bytes: u64,
        visit: impl FnMut(&RecordParts<'_>) -> bool,
    ) -> Result<i64, StoreError> {
        let (log, mut at) = (&self.commit_log.log, u64::try_from(from).unwrap_or(0));
        self.while_open(|| Ok(walk(log, &mut at, max_bytes, visit)?))?;
        log.files().release_maps(MAPPED_READ_BYTES);
        Ok(at.min(log.end()) as i64)
    }

    /// Runs `look` on the record that starts at a position of the commit log, even if it is no longer served.
    pub fn with_log_record<R>(
        &self,
        position: i64,
        look: impl FnOnce(&RecordParts<'_>) -> R,
    ) -> Result<Option<R>, StoreError> {
        let integrity = &self.history.integrity;
        self.while_open(|| integrity.with_record(&mut integrity.checker(), position, look))
    }

    /// A position of the commit log before which all records were stored before `timestamp_ms`. No record needs to
    /// start there.
    pub fn position_at_time(&self, timestamp_ms: i64) -> Result<i64, StoreError> {
        let (mut low, mut high) = (self.min_physical_offset(), self.max_physical_offset());
        if self.last_store_timestamp() < timestamp_ms {
            return Ok(high);
        }
        while high - low > CHUNK_BYTES as i64 {
            let (middle, mut is_before) = (low + (high - low) / 2, false);
            let next = self.walk_log(middle, u64::MAX, |record| {
                is_before = record.store_timestamp() < timestamp_ms;
                false
            })?;
            if is_before { low = next } else { high = middle }
        }
        Ok(low)
    }
}
