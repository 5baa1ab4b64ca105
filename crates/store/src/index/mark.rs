//! The checkpoint of an index file: which of its items a start can keep after an unclean stop.
//!
//! ```text
//! 0            4           8             12        20
//! | synced u32 | check u32 | written u32 | sum u64 |
//! ```
//!
//! The mark takes the place of item 0, which Apache's store neither reads nor writes. So it goes with its file when
//! Apache's broker or an earlier release drops that, and it stays true when they append to it.
//!
//! The items before `synced` are on disk. Those from there to `written` outlast a kill, but a power cut may lose any of
//! them, so they count only if they add up to `sum`. `check` covers `synced` and the header's fields for the first
//! message, which the items alone do not give.

use std::ops::Range;

use rocketmq_codec::{i32_at, i64_at};
use rocketmq_log::LogError;

use super::file::IndexFile;
use super::layout::{Header, ITEM_BYTES, Item, digest};
use crate::checkpoint::check_of;

/// How far the items of a file are synced and written. Both are numbers of a next item, as in the header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) synced: u32,
    pub(super) written: u32,
    /// Of the digests of the items in between. Unlike a CRC, a sum can lose its first items while more are added.
    sum: u64,
}

impl Mark {
    /// All items before `next_item` are on disk.
    pub(super) fn synced_to(next_item: u32) -> Self {
        Self { synced: next_item, written: next_item, sum: 0 }
    }

    /// Reads a file's mark; `None` if it has no intact one.
    pub(super) fn read(file: &IndexFile) -> Result<Option<Self>, LogError> {
        let mut bytes = [0; ITEM_BYTES];
        file.read(&mut bytes, file.layout.item_position(0))?;
        let [synced, check, written] = [0, 4, 8].map(|at| i32_at(&bytes, at).unwrap_or(0).cast_unsigned());
        let mark = Self { synced, written, sum: i64_at(&bytes, 12).unwrap_or(0).cast_unsigned() };
        let is_intact = (1..=file.layout.items).contains(&synced) && check == mark.check(&file.header);
        Ok(is_intact.then_some(mark))
    }

    pub(super) fn write(&self, file: &IndexFile) -> Result<(), LogError> {
        let mut bytes = [0; ITEM_BYTES];
        bytes[..4].copy_from_slice(&self.synced.to_be_bytes());
        bytes[4..8].copy_from_slice(&self.check(&file.header).to_be_bytes());
        bytes[8..12].copy_from_slice(&self.written.to_be_bytes());
        bytes[12..].copy_from_slice(&self.sum.to_be_bytes());
        file.write(&bytes, file.layout.item_position(0))
    }

    fn check(&self, header: &Header) -> u32 {
        check_of([self.synced.into(), header.begin_timestamp, header.begin_physical_offset]) as u32
    }

    /// Numbers of the items that are written and not synced.
    pub(super) fn unsynced(&self) -> Range<u32> {
        self.synced..self.written
    }

    /// Notes that the next item was written, and returns its digest.
    pub(super) fn add(&mut self, item: &Item) -> u64 {
        let digest = digest(self.written, item);
        self.sum = self.sum.wrapping_add(digest);
        self.written += 1;
        digest
    }

    /// Notes the end of a sync that began when the mark was `earlier`.
    pub(super) fn note_synced(&mut self, earlier: &Self) {
        self.synced = earlier.written;
        self.sum = self.sum.wrapping_sub(earlier.sum);
    }

    /// The mark without the unsynced items, unless the file has all of them.
    pub(super) fn confirmed_by(self, file: &IndexFile) -> Result<Self, LogError> {
        let mut found = Self::synced_to(self.synced);
        if self.written <= file.layout.items {
            file.each_item(self.unsynced(), |_, item| _ = found.add(&item))?;
        }
        Ok(if found == self { self } else { Self::synced_to(self.synced) })
    }
}
