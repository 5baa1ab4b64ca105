//! Maps the keys of marked records to their positions in the commit log.
//!
//! New entries are in a table in memory, and older ones in [files](files). An entry may be outdated, as after a truncation, because
//! every hit is checked against its record.

mod files;
mod filter;
mod run;
mod table;

use std::io;
use std::sync::Arc;

pub(super) use files::Files;
use rocketmq_store::{MessageStore, StoreError};
use run::{Entry, Run};
use table::Table;

use super::marks::Marked;

/// A table of this many entries is written to a file. It just fits into 2^19 buckets.
const TABLE_ENTRIES: usize = 400_000;
/// No more are taken while that fails.
const MAX_TABLE_ENTRIES: usize = 2 * TABLE_ENTRIES;

#[derive(Debug, Default)]
pub(super) struct Index {
    table: Table,
    /// The table before, until it is in a file.
    sealed: Option<Arc<Table>>,
    runs: Vec<Run>,
    /// The records before this position are indexed; `None` if all are, because the writer adds them itself.
    followed: Option<i64>,
    /// When the latest retry was stored.
    pub(super) last_retry_ms: i64,
}

impl Index {
    pub(super) fn position(&self, store: &MessageStore) -> i64 {
        self.followed.unwrap_or_else(|| store.max_physical_offset())
    }

    pub(super) fn is_current(&self) -> bool {
        self.followed.is_none()
    }

    pub(super) fn should_be_written(&self) -> bool {
        self.table.len() >= TABLE_ENTRIES
    }

    pub(super) fn is_full(&self) -> bool {
        self.table.len() >= MAX_TABLE_ENTRIES
    }

    /// From now on others may append to the log.
    pub(super) fn resume_following(&mut self, store: &MessageStore) {
        self.followed = Some(self.position(store));
    }

    /// Indexes the next records, and returns whether none are left. `is_writer` says that all further ones come through [`add`](Self::add).
    pub(super) fn follow(&mut self, store: &MessageStore, max_bytes: u64, is_writer: bool) -> Result<bool, StoreError> {
        let Some(from) = self.followed else { return Ok(true) };
        let end = store.max_physical_offset();
        let next = store.walk_log(from, max_bytes, |record| {
            self.add(&Marked::of(*record));
            !self.is_full()
        })?;
        self.followed = Some(next).filter(|next| !is_writer || *next < end);
        Ok(next >= end)
    }

    pub(super) fn add(&mut self, marked: &Marked<'_>) {
        self.last_retry_ms = self.last_retry_ms.max(marked.retried_ms.unwrap_or_default());
        for (key, until_ms) in marked.entries() {
            let (position, until) = (marked.record.physical_offset(), seconds(until_ms).saturating_add(1));
            self.table.insert(Entry { key, position, until }, seconds(marked.record.store_timestamp()));
        }
    }

    /// Adds the positions that may have this key.
    pub(super) fn find(&self, key: u64, positions: &mut Vec<i64>) -> io::Result<()> {
        self.table.find(key, positions);
        self.sealed.iter().for_each(|sealed| sealed.find(key, positions));
        self.runs.iter().try_for_each(|run| run.find(key, positions))
    }

    pub(super) fn log_truncated(&mut self, end: i64) {
        self.followed = self.followed.map(|followed| followed.min(end));
    }
}

fn seconds(time_ms: i64) -> u32 {
    u32::try_from(time_ms.max(0) / 1_000).unwrap_or(u32::MAX)
}
