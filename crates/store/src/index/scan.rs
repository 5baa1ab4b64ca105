//! Goes through the commit log for the keys in it.

use rocketmq_codec::message::RecordParts;
use rocketmq_log::{LogError, LogReader};

use crate::append_cache::AppendCache;
use crate::integrity::Integrity;
use crate::keys::{Entry, TopicHash, push_entries};
use crate::walk::walk;

/// Maximum entries and bytes per scan.
const SCAN_ENTRIES: usize = 1_024;
const SCAN_BYTES: u64 = 4 * 1024 * 1024;

/// Where the indexer is in the log.
#[derive(Debug, Default)]
pub(super) struct Scanner {
    /// Start of the next record.
    pub(super) at: u64,
    topics: TopicHash,
}

impl Scanner {
    pub(super) fn new(at: u64) -> Self {
        Self { at, topics: TopicHash::default() }
    }

    /// Puts the entries of the next records into `entries`, which is empty. False when the end of the log is reached.
    pub(super) fn advance(
        &mut self,
        integrity: &Integrity,
        append_cache: &AppendCache<Entry>,
        entries: &mut Vec<Entry>,
    ) -> Result<bool, LogError> {
        if let Some(end) = append_cache.take(self.at, entries, |entry| entry.physical_offset as u64) {
            self.at = end;
            return Ok(end < integrity.log.end());
        }
        // Keys and topic are all that is used, so the body need not be intact. A checksum that cannot be read accuses
        // no record.
        let mut slots = integrity.checksums.cursor();
        self.scan(&integrity.log, entries, |record| slots.contradict(record).unwrap_or(false))
    }

    /// The same, from the log alone.
    pub(super) fn scan(
        &mut self,
        log: &LogReader,
        entries: &mut Vec<Entry>,
        mut is_damaged: impl FnMut(&RecordParts<'_>) -> bool,
    ) -> Result<bool, LogError> {
        walk(log, &mut self.at, SCAN_BYTES, |record| {
            if !is_damaged(record) {
                push_entries(record, &mut self.topics, entries);
            }
            entries.len() < SCAN_ENTRIES
        })
    }
}
