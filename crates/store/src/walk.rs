//! Goes through the commit log, record by record, without copying.

use rocketmq_codec::message::{RecordError, RecordParts};
use rocketmq_env::prefetch_bytes;
use rocketmq_log::{LogError, LogReader};

use crate::commit_log::MAPPED_READ_BYTES;
use crate::record::find_record;
use crate::{MessageStore, StoreError};

/// Bytes scanned at a time; a larger record is scanned on its own.
const CHUNK_BYTES: u64 = 256 * 1024;
/// Prefetch distance.
const EXPECTED_BYTES: usize = 2048;

impl MessageStore {
    /// Shows `visit` the records of the commit log that start at or after `from`, until it returns false or about `max_bytes` are
    /// passed. Returns where to continue.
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

    /// A position of the commit log before which all records were stored before `timestamp_ms`. No record needs to start there.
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

/// Why a run over a chunk ended.
enum End {
    Chunk,
    /// The visitor has had enough.
    Enough,
    /// A record of this length starts here and extends past the chunk.
    Record(u64),
    /// The rest of the file is blank.
    Blank,
    /// The bytes here are not a record.
    Damage,
}

/// Moves `at` over the records that `visit` has seen. False when the end of the log is reached.
///
/// This is for speed, and checks only lengths and physical offsets. What fails that is skipped, up to the next record
/// whose stored offset matches its position. [`MessageStore::follow_log`] is for readers that must not believe a
/// damaged record.
pub(crate) fn walk(
    log: &LogReader,
    at: &mut u64,
    max_bytes: u64,
    mut visit: impl FnMut(&RecordParts<'_>) -> bool,
) -> Result<bool, LogError> {
    let mut reader = log.cursor();
    let stop_at = at.saturating_add(max_bytes);
    let mut wanted = CHUNK_BYTES;
    while *at < stop_at {
        // Files may have been removed from the log's head.
        *at = log.start().max(*at);
        if *at >= reader.end() {
            return Ok(false);
        }
        let next_file = reader.next_segment(*at);
        let left = next_file.min(reader.end()) - *at;
        let len = left.min(wanted);
        wanted = CHUNK_BYTES;
        let len_wanted = usize::try_from(len).unwrap_or(usize::MAX);
        match reader.with_bytes(*at, len_wanted, |bytes| run(bytes, left, at, &mut visit))? {
            Some(End::Chunk) => {}
            Some(End::Enough) => break,
            Some(End::Record(size)) => wanted = size.max(CHUNK_BYTES),
            Some(End::Damage) => {
                let until = next_file.min(reader.end());
                *at = find_record(&mut reader, *at + 1, until, |_, _| Ok(true))?.unwrap_or(until);
            }
            // At the file's blank, or in a file that was just removed.
            Some(End::Blank) | None => *at = next_file,
        }
    }
    Ok(true)
}

/// Goes over the records of a chunk; `left` bytes may be read from its start.
fn run(bytes: &[u8], left: u64, at: &mut u64, visit: &mut impl FnMut(&RecordParts<'_>) -> bool) -> End {
    let start = *at;
    loop {
        let position = usize::try_from(*at - start).unwrap_or(usize::MAX);
        let rest = bytes.get(position..).unwrap_or_default();
        if rest.is_empty() {
            return End::Chunk;
        }
        match RecordParts::of(rest) {
            Ok(record) if record.physical_offset() == *at as i64 => {
                prefetch_after(record.record);
                *at += record.record.len() as u64;
                if !visit(&record) {
                    return End::Enough;
                }
            }
            Err(RecordError::Blank { .. }) => return End::Blank,
            Err(RecordError::Short { need, .. }) if need as u64 <= left - position as u64 => {
                return End::Record(need as u64);
            }
            _ => return End::Damage,
        }
    }
}

/// Prefetches as many bytes as the record has, a little past it.
fn prefetch_after(record: &[u8]) {
    prefetch_bytes(record.as_ptr().wrapping_add(EXPECTED_BYTES), record.len());
}
