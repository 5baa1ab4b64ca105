//! Goes through the commit log, record by record, for the keys in it.

use rocketmq_codec::message::{RecordError, RecordParts};
use rocketmq_env::prefetch_bytes;
use rocketmq_log::{LogError, LogReader};

use super::keys::{Entry, TopicHash, push_entries};
use crate::record::{PLACE_BYTES, likely_record_starts};

/// Bytes scanned at a time; a larger record is scanned on its own.
const CHUNK_BYTES: u64 = 256 * 1024;
/// Maximum entries and bytes per scan.
const SCAN_ENTRIES: usize = 1_024;
const SCAN_BYTES: u64 = 4 * 1024 * 1024;
/// Prefetch distance.
const EXPECTED_BYTES: usize = 2048;

/// Where the indexer is in the log.
#[derive(Debug, Default)]
pub(super) struct Scanner {
    /// Start of the next record.
    pub(super) at: u64,
    topics: TopicHash,
}

/// Why a run over a chunk ended.
enum End {
    /// Enough entries, or the chunk's end.
    Chunk,
    /// A record of this length starts here and extends past the chunk.
    Record(u64),
    /// The rest of the file is blank.
    Blank,
    /// The bytes here are not a record.
    Damage,
}

impl Scanner {
    pub(super) fn new(at: u64) -> Self {
        Self { at, topics: TopicHash::default() }
    }

    /// Appends the entries of the next records. False when the end of the log is reached.
    ///
    /// Only a record's physical offset is validated: recovery checked the rest, and later records were written by this
    /// process. Corruption that a clean start did not check is skipped, up to the next record whose stored offset
    /// matches its position.
    pub(super) fn scan(&mut self, log: &LogReader, entries: &mut Vec<Entry>) -> Result<bool, LogError> {
        let mut reader = log.cursor();
        let stop_at = self.at.saturating_add(SCAN_BYTES);
        let mut wanted = CHUNK_BYTES;
        while entries.len() < SCAN_ENTRIES && self.at < stop_at {
            // Files may have been removed from the log's head.
            self.at = self.at.max(log.files().first_offset().unwrap_or(0));
            if self.at >= reader.end() {
                return Ok(false);
            }
            let next_file = reader.next_segment(self.at);
            let left = next_file.min(reader.end()) - self.at;
            let len = left.min(wanted);
            wanted = CHUNK_BYTES;
            let (at, len_wanted) = (self.at, usize::try_from(len).unwrap_or(usize::MAX));
            match reader.with_bytes(at, len_wanted, |bytes| self.run(bytes, left, entries))? {
                Some(End::Chunk) => {}
                Some(End::Record(size)) => wanted = size.max(CHUNK_BYTES),
                Some(End::Damage) if len < left => {}
                // After corruption that extends to the file's end, at its blank, or in a file that was just removed.
                Some(End::Blank | End::Damage) | None => self.at = next_file,
            }
        }
        Ok(true)
    }

    /// Goes over the records of a chunk; `left` bytes may be read from its start.
    fn run(&mut self, bytes: &[u8], left: u64, entries: &mut Vec<Entry>) -> End {
        let start = self.at;
        loop {
            let position = usize::try_from(self.at - start).unwrap_or(usize::MAX);
            let rest = bytes.get(position..).unwrap_or_default();
            if rest.is_empty() || entries.len() >= SCAN_ENTRIES {
                return End::Chunk;
            }
            match RecordParts::of(rest) {
                Ok(record) if record.physical_offset() == self.at as i64 => {
                    prefetch_after(record.record);
                    push_entries(&record, &mut self.topics, entries);
                    self.at += record.record.len() as u64;
                }
                Err(RecordError::Blank { .. }) => return End::Blank,
                Err(RecordError::Short { need, .. }) if need as u64 <= left - position as u64 => {
                    return End::Record(need as u64);
                }
                _ => {
                    let behind = rest
                        .get(1..)
                        .and_then(|behind| likely_record_starts(behind, self.at + 1).next())
                        .map(|index| index + 1);
                    // Rescan the bytes that may start a record extending past the chunk.
                    let skipped = behind.unwrap_or(rest.len().saturating_sub(PLACE_BYTES - 1)).max(1);
                    self.at += skipped as u64;
                    if behind.is_none() {
                        return End::Damage;
                    }
                }
            }
        }
    }
}

/// Prefetches as many bytes as the record has, a little past it.
fn prefetch_after(record: &[u8]) {
    prefetch_bytes(record.as_ptr().wrapping_add(EXPECTED_BYTES), record.len());
}
