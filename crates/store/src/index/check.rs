//! Verifies index files: each item against its record, and the slots and headers against the items.
//!
//! Items are in log order (`IndexService#buildIndex` skips records before the last indexed one), so one pass over the
//! log sees them all: each record's items come next. Slots are not trusted. They are recomputed from the items and
//! compared, which finds unreachable items and broken chains.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::PathBuf;

use rocketmq_codec::message::RecordParts;
use rocketmq_env::{Fs, OpenMode};

use super::file::IndexFile;
use super::layout::{Header, ITEM_BYTES, Item, Layout, SLOT_BYTES};
use super::load::{self, CheckContext};
use crate::keys::{Entry, TopicHash, push_entries};
use crate::{StoreConfig, StoreError};

/// Items, or slots, read together.
const CHUNK: u32 = 4_096;

/// Something wrong in an index file.
pub(crate) struct IndexFault {
    pub(crate) file: PathBuf,
    /// Byte of the file.
    pub(crate) offset: u64,
    pub(crate) what: String,
    /// Whether the next start rebuilds that part of the file, because an unclean stop left it unfinished.
    pub(crate) is_unfinished: bool,
}

/// Checks the index files against the records of a pass over the log.
pub(crate) struct IndexCheck {
    current: Option<FileCheck>,
    files: VecDeque<FileCheck>,
    log_start: i64,
    /// The damaged ranges of the log so far, which have a fault of their own.
    pub(crate) damage: Vec<Range<u64>>,
    /// Places of the first and last message that are indexed.
    range: (i64, i64),
    topics: TopicHash,
    entries: Vec<Entry>,
    faults: Vec<IndexFault>,
    /// Files that do not belong to the index.
    pub(crate) strays: Vec<PathBuf>,
    /// Items that are right.
    pub(crate) items: u64,
    /// Messages in the indexed range with a key that is not indexed.
    pub(crate) unindexed: u64,
}

struct FileCheck {
    file: IndexFile,
    before: Option<Header>,
    is_unfinished: bool,
    /// The next start keeps the items before this one even of an unfinished file.
    synced: u32,
    /// The item to check next.
    number: u32,
    chunk: Vec<u8>,
    chunk_first: u32,
    /// Number of the last item of each slot, and how many have one.
    slots: Vec<u32>,
    used: u32,
    /// Offset of the last message with a correct item.
    last_offset: i64,
}

impl IndexCheck {
    /// Lists the files. One of another length than the settings give is a fault.
    pub(crate) fn open(fs: &dyn Fs, config: &StoreConfig, context: &CheckContext<'_>) -> Result<Self, StoreError> {
        let log_start = context.log.files().first_offset().unwrap_or(0) as i64;
        let layout = Layout::of(config);
        let (mut files, mut faults) = (VecDeque::<FileCheck>::new(), Vec::new());
        let (paths, strays) = load::list(fs, &config.root.join("index"))?;
        for path in paths {
            let Some(file) = load::open(fs, &path, layout, OpenMode::Read)? else {
                let what = format!(
                    "the file has another length than maxHashSlotNum={} and maxIndexNum={} give, {} bytes",
                    layout.slots,
                    layout.items,
                    layout.file_bytes()
                );
                faults.push(IndexFault { file: path, offset: 0, what, is_unfinished: !context.was_clean });
                continue;
            };
            let before = files.back().map(|before| &before.file);
            let is_unfinished = !context.is_on_disk(&file, before);
            let before = before.map(|before| before.header);
            let synced = context.mark_of(&file)?.map_or(0, |mark| mark.synced);
            files.push_back(FileCheck::new(file, before, is_unfinished, synced));
        }
        let first = files.front().map_or(i64::MAX, |file| file.file.header.begin_physical_offset);
        let last = files.back().map_or(0, |file| file.file.header.end_physical_offset);
        let (topics, entries) = (TopicHash::default(), Vec::new());
        let (range, current) = ((first, last), files.pop_front());
        let damage = Vec::new();
        Ok(Self { current, files, log_start, damage, range, topics, entries, faults, strays, items: 0, unindexed: 0 })
    }

    /// What was found since the last call.
    pub(crate) fn take_faults(&mut self) -> Vec<IndexFault> {
        std::mem::take(&mut self.faults)
    }

    /// The next record of the log.
    pub(crate) fn record(&mut self, record: &RecordParts<'_>) -> Result<(), StoreError> {
        self.entries.clear();
        push_entries(record, &mut self.topics, &mut self.entries);
        let place = record.physical_offset();
        let mut wanted = self.entries.len();
        while let Some((item, behind)) = self.next_item()? {
            let Some(file) = &mut self.current else { break };
            if item.physical_offset > place && !file.is_misplaced(&item, behind) {
                break;
            }
            if item.physical_offset != place {
                self.faults.extend(file.wrong_place(&item, self.log_start, &self.damage));
            } else if !self.entries.iter().any(|entry| entry.hash == item.hash) {
                self.faults.push(file.wrong_item(format!("hash {} is no key's of the record at {place}", item.hash)));
            } else {
                wanted = wanted.saturating_sub(1);
                self.items += 1;
                file.last_offset = place;
                self.faults.extend(file.wrong_time(&item, record.store_timestamp()));
            }
            self.faults.extend(file.settle(&item));
        }
        if wanted > 0 && (self.range.0..self.range.1).contains(&place) {
            self.unindexed += 1;
        }
        Ok(())
    }

    /// Called at the end of the log: any remaining items are dangling.
    pub(crate) fn finish(&mut self) -> Result<(), StoreError> {
        while let Some((item, _)) = self.next_item()? {
            let Some(file) = &mut self.current else { break };
            // An item can be synced before its record is, and the next start removes those past the end of the log.
            file.synced = 0;
            self.faults.extend(file.wrong_place(&item, self.log_start, &self.damage));
            self.faults.extend(file.settle(&item));
        }
        Ok(())
    }

    /// Returns the next item to check and the log offset of the one after it; finishes exhausted files.
    fn next_item(&mut self) -> Result<Option<(Item, Option<i64>)>, StoreError> {
        while let Some(file) = &mut self.current {
            if let Some(item) = file.item(file.number)? {
                let behind = file.item(file.number + 1)?;
                return Ok(Some((item, behind.map(|item| item.physical_offset))));
            }
            file.finish(&mut self.faults)?;
            self.current = self.files.pop_front();
        }
        Ok(None)
    }
}

impl FileCheck {
    fn new(file: IndexFile, before: Option<Header>, is_unfinished: bool, synced: u32) -> Self {
        let (number, chunk, chunk_first, used) = (1, Vec::new(), 0, 0);
        let last_offset = before.map_or(0, |before| before.end_physical_offset);
        Self { file, before, is_unfinished, synced, number, chunk, chunk_first, slots: Vec::new(), used, last_offset }
    }

    /// How many items there are, and one more.
    fn end(&self) -> u32 {
        self.file.header.next_item.min(self.file.layout.items)
    }

    fn item(&mut self, number: u32) -> Result<Option<Item>, StoreError> {
        // There is no item 0.
        if !(1..self.end()).contains(&number) {
            return Ok(None);
        }
        let index = number.checked_sub(self.chunk_first).map(|index| index as usize);
        if let Some(found) = index.and_then(|index| self.chunk.as_chunks::<ITEM_BYTES>().0.get(index)) {
            return Ok(Some(Item::decode(found)));
        }
        // Keep the previous item for look-behind.
        self.chunk_first = number.saturating_sub(1).max(1);
        let count = (self.end() - self.chunk_first).min(CHUNK);
        self.chunk.resize(count as usize * ITEM_BYTES, 0);
        self.file.read(&mut self.chunk, self.file.layout.item_position(self.chunk_first))?;
        let index = (number - self.chunk_first) as usize;
        Ok(self.chunk.as_chunks().0.get(index).map(Item::decode))
    }

    /// Whether an item that points past the scan position can never match: it is outside the file's range, or out of
    /// order.
    fn is_misplaced(&self, item: &Item, behind: Option<i64>) -> bool {
        let place = item.physical_offset;
        // A power cut may have torn the header of an unfinished file.
        place > self.file.header.end_physical_offset && !self.is_unfinished
            || behind.is_some_and(|behind| behind < place && behind >= self.last_offset)
    }

    fn wrong_place(&self, item: &Item, log_start: i64, damage: &[Range<u64>]) -> Option<IndexFault> {
        let place = item.physical_offset;
        // The log lost its head since.
        let is_expired = place < log_start && place >= self.last_offset;
        let is_damaged = damage.iter().any(|range| range.contains(&place.cast_unsigned()));
        (!is_expired && !is_damaged).then(|| self.wrong_item(format!("points to {place}, where no such record is")))
    }

    fn wrong_time(&self, item: &Item, timestamp: i64) -> Option<IndexFault> {
        let header = self.file.header;
        let of_header = |offset, name, have| {
            let what = format!("{name} of the header is {have}, its record was stored at {timestamp}");
            (have != timestamp).then(|| self.fault(offset, what))
        };
        let wrong_begin = (self.number == 1).then(|| of_header(0, "beginTimestamp", header.begin_timestamp)).flatten();
        let is_last = self.number + 1 == self.end();
        let wrong_end = || is_last.then(|| of_header(8, "endTimestamp", header.end_timestamp)).flatten();
        if let Some(wrong) = wrong_begin.or_else(wrong_end) {
            return Some(wrong);
        }
        // The first item's time is counted from the end of the file before.
        let base = if self.number == 1 { Header::behind(Some(self.before?)) } else { header };
        let want = base.time_diff(timestamp);
        (item.time_diff != want).then(|| self.wrong_item(format!("timeDiff is {}, should be {want}", item.time_diff)))
    }

    /// Finishes an item by entering it in its slot.
    fn settle(&mut self, item: &Item) -> Option<IndexFault> {
        if self.slots.is_empty() {
            self.slots = vec![0; self.file.layout.slots as usize];
        }
        let slot = self.file.layout.slot_of(item.hash);
        let expected = std::mem::replace(self.slots.get_mut(slot as usize)?, self.number);
        self.used += u32::from(expected == 0);
        let wrong = (item.previous != expected).then(|| {
            let what = format!("the one before it in slot {slot} is {}, should be {expected}", item.previous);
            self.wrong_item(what)
        });
        self.number += 1;
        wrong
    }

    /// Compares slots and header with the items.
    fn finish(&mut self, faults: &mut Vec<IndexFault>) -> Result<(), StoreError> {
        let (header, layout) = (self.file.header, self.file.layout);
        let mut wrong = |offset, name: &str, have: i64, want: i64| {
            if have != want {
                faults.push(self.fault(offset, format!("{name} of the header is {have}, should be {want}")));
            }
        };
        if header.next_item > layout.items {
            wrong(36, "indexCount", i64::from(header.next_item), i64::from(layout.items));
        }
        wrong(32, "hashSlotCount", i64::from(header.slot_count), i64::from(self.used));
        let (first, last) = (self.item(1)?, self.item(self.end().saturating_sub(1))?);
        let ends = [
            (16, "beginPhyOffset", header.begin_physical_offset, first),
            (24, "endPhyOffset", header.end_physical_offset, last),
        ];
        for (offset, name, have, item) in ends {
            if let Some(item) = item.filter(|item| item.physical_offset != have) {
                let what = format!("{name} of the header is {have}, its item points to {}", item.physical_offset);
                faults.push(self.fault(offset, what));
            }
        }
        let mut bytes = Vec::new();
        for first in (0..layout.slots).step_by(CHUNK as usize) {
            bytes.resize((layout.slots - first).min(CHUNK) as usize * SLOT_BYTES, 0);
            self.file.read(&mut bytes, layout.slot_position(first))?;
            for (slot, found) in (first..).zip(bytes.as_chunks().0) {
                let (found, want) = (i32::from_be_bytes(*found), self.slots.get(slot as usize).copied().unwrap_or(0));
                if i64::from(found) != i64::from(want) {
                    let what = format!("slot {slot} names item {found}, should be {want}");
                    faults.push(self.fault(layout.slot_position(slot), what));
                }
            }
        }
        Ok(())
    }

    /// A fault of the item being checked.
    fn wrong_item(&self, what: String) -> IndexFault {
        let number = self.number;
        let fault = self.fault(self.file.layout.item_position(number), format!("item {number}: {what}"));
        IndexFault { is_unfinished: self.is_unfinished && number >= self.synced, ..fault }
    }

    fn fault(&self, offset: u64, what: String) -> IndexFault {
        IndexFault { file: self.file.path.clone(), offset, what, is_unfinished: self.is_unfinished }
    }
}
