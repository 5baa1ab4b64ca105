//! Maps keys to positions in the commit log, for deduplication and for lite topics.
//!
//! New entries are in a table in memory, and older ones in [files](files). An entry may be outdated, as after a truncation, because
//! every hit is checked against its record. It is dropped once its owner's horizon, a time or a position, has reached its `until`.

mod files;
mod filter;
mod key_map;
mod lookups;
mod restoration;
mod run;
mod table;

use std::ops::Range;
use std::sync::Arc;

pub(crate) use files::Files;
pub(crate) use files::{discard, verify};
pub(crate) use key_map::KeyMap;
pub(crate) use lookups::Lookups;
pub(crate) use restoration::Restoration;
use rocketmq_codec::message::RecordParts;
use rocketmq_store::{MessageStore, StoreError};
pub(crate) use run::{Entry, Run};
use table::Table;

/// A table of this many entries is written to a file. It just fits into 2^19 buckets.
const TABLE_ENTRIES: usize = 400_000;
/// No more are taken while that fails.
const MAX_TABLE_ENTRIES: usize = 2 * TABLE_ENTRIES;

#[derive(Debug, Default)]
pub(crate) struct Index<T> {
    table: Table,
    /// The table before, until it is in a file.
    sealed: Option<Arc<Table>>,
    runs: Vec<Run>,
    /// The records before this position are indexed; `None` if all are, because the writer adds them itself.
    followed: Option<i64>,
    /// The run and the entry at which the background check goes on.
    checked_to: (u64, u64),
    /// What the owner knows about the entries. It is saved with them.
    pub(crate) facts: T,
}

impl<T> Index<T> {
    pub(crate) fn position(&self, store: &MessageStore) -> i64 {
        self.followed.unwrap_or_else(|| store.max_physical_offset())
    }

    pub(crate) fn is_current(&self) -> bool {
        self.followed.is_none()
    }

    pub(crate) fn has_files(&self) -> bool {
        !self.runs.is_empty()
    }

    pub(crate) fn should_be_written(&self) -> bool {
        self.table.len() >= TABLE_ENTRIES
    }

    pub(crate) fn is_full(&self) -> bool {
        self.table.len() >= MAX_TABLE_ENTRIES
    }

    /// From now on others may append to the log.
    pub(crate) fn resume_following(&mut self, store: &MessageStore) {
        self.followed = Some(self.position(store));
    }

    /// From now on the owner inserts the entries of the records that it appends.
    pub(crate) fn stop_following(&mut self) {
        self.followed = None;
    }

    /// Passes a part of the log that has no entries, if the next records are in it.
    pub(crate) fn skip(&mut self, part: Range<i64>) {
        if self.followed.is_some_and(|followed| part.contains(&followed)) {
            self.followed = Some(part.end);
        }
    }

    /// Indexes the next records, and returns whether none are left. `is_writer` says that all further ones are inserted as
    /// they are appended.
    pub(crate) fn follow(
        &mut self,
        store: &MessageStore,
        (max_bytes, is_writer): (u64, bool),
        add: impl Fn(&mut Self, &RecordParts<'_>),
    ) -> Result<bool, StoreError> {
        let Some(from) = self.followed else { return Ok(true) };
        let end = store.max_physical_offset();
        let next = store.follow_log(from, max_bytes, |record| {
            add(self, record);
            !self.is_full()
        })?;
        self.followed = Some(next).filter(|next| !is_writer || *next < end);
        Ok(next >= end)
    }

    pub(crate) fn insert(&mut self, entry: Entry, horizon: u32) {
        self.table.insert(entry, horizon);
    }

    /// Adds the positions that may have this key, and are in no file yet.
    pub(crate) fn find_in_memory(&self, key: u64, positions: &mut Vec<i64>) {
        self.table.find(key, positions);
        self.sealed.iter().for_each(|sealed| sealed.find(key, positions));
    }

    /// The files with entries that outlast a horizon, in the order in which they end.
    pub(crate) fn runs_after(&self, horizon: u32) -> Vec<Run> {
        let mut runs: Vec<_> = self.runs.iter().filter(|run| run.summary.until > horizon).cloned().collect();
        runs.sort_by_key(|run| run.summary.until);
        runs
    }
}
