//! Goes through the commit log, record by record, without copying.

use rocketmq_codec::message::{RecordError, RecordParts};
use rocketmq_env::prefetch_bytes;
use rocketmq_log::{LogError, LogReader};

use crate::record::find_record;

/// Bytes scanned at a time; a larger record is scanned on its own.
pub(crate) const CHUNK_BYTES: u64 = 256 * 1024;
/// Prefetch distance.
const EXPECTED_BYTES: usize = 2048;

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
/// whose stored offset matches its position. [`MessageStore::follow_log`](crate::MessageStore::follow_log) is for
/// readers that must not believe a damaged record.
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
