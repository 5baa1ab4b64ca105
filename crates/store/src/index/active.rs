//! The index file that is being written.
//!
//! Its slots are kept in memory, and written when it is full or the store closes. Items are written in large batches.
//! This replaces a random page read and write per key with sequential writes. After an unclean stop the slots are
//! rebuilt from the items that the file's [`Mark`] covers.

use std::mem;
use std::path::{Path, PathBuf};
use std::ptr;
use std::sync::Arc;

use rocketmq_env::{Fs, OpenMode, prefetch};
use rocketmq_log::{LogError, LogReader, io_failed};

use super::file::{IndexFile, ItemPage, Search, slot_value};
use super::layout::{Header, ITEM_BYTES, Item, Layout, SLOT_BYTES, digest};
use super::mark::Mark;
use super::sums::{PAGE_SLOTS, Sums, slot_pages, slots_sum};
use crate::StoreError;
use crate::keys::Entry;
use crate::record::record_head;

/// Maximum items buffered in memory; they are written together.
const TAIL_ITEMS: usize = 65_536;
/// Prefetch distance for slots, in items.
const EXPECTED: usize = 8;
/// Pages written at once at most.
const RUN_PAGES: usize = 256;

/// An index file that takes more items.
#[derive(Debug)]
pub(super) struct ActiveFile {
    file: IndexFile,
    /// Number of the last item of each slot. Zeroed memory, so the OS allocates only the pages in use.
    slots: Vec<u32>,
    /// Which pages of slots differ from the file.
    dirty: Vec<bool>,
    /// Items that are not written yet, as bytes.
    tail: Vec<u8>,
    /// How far the others are synced and written.
    mark: Mark,
}

impl ActiveFile {
    /// Creates the file that follows the one with the header `before`. Leaves no file on failure.
    pub(super) fn create(fs: &dyn Fs, path: PathBuf, layout: Layout, before: Option<Header>) -> Result<Self, LogError> {
        let directory = path.parent().unwrap_or(Path::new("."));
        let made = fs.create_dir_all_durably(directory);
        made.map_err(io_failed("create directory", directory, 0))?;
        let file = fs.open(&path, OpenMode::CreateNew).map_err(io_failed("create", &path, 0))?;
        let header = Header::behind(before);
        let filled = file.set_len(layout.file_bytes()).and_then(|()| file.write_all_at(&header.encode(), 0));
        if let Err(source) = filled {
            let error = io_failed("write", &path, 0)(source);
            // The next start drops any leftover.
            let _ = fs.remove_file(&path);
            return Err(error);
        }
        let slots = vec![0; layout.slots as usize];
        Ok(Self::new(IndexFile::new(path, file, layout, header), slots))
    }

    /// Resumes a file that is not full. The pages that have no checksum get one.
    pub(super) fn resume(mut file: IndexFile) -> Result<Self, StoreError> {
        let mut slots = vec![0; file.layout.slots as usize];
        let mut buffer = [0; PAGE_SLOTS * SLOT_BYTES];
        let mut sums = Sums::clone(&file.sums);
        sums.slots.clear();
        for (page, slots) in slots.chunks_mut(PAGE_SLOTS).enumerate() {
            let bytes = file.checked_slots(page, &mut buffer, IndexFile::read)?;
            sums.slots.push(slots_sum(bytes));
            for (slot, bytes) in slots.iter_mut().zip(bytes.as_chunks().0) {
                let number = slot_value(*bytes);
                // Writing zeros would take memory for nothing.
                if number > 0 && number < file.header.next_item {
                    *slot = number;
                }
            }
        }
        file.each_item(sums.next_item..file.header.next_item, |number, item| sums.push(digest(number, &item)))?;
        file.sums = sums;
        Ok(Self::new(file, slots))
    }

    /// Resumes a file whose slots and header cannot be trusted, with the items that `mark` covers. `None` if those are
    /// damaged, as their order or the `saved` checksums show. The header is complete only after
    /// [`cut_to`](Self::cut_to).
    pub(super) fn restore(mut file: IndexFile, mark: Mark, saved: &Sums) -> Result<Option<Self>, LogError> {
        let mut sums = Sums::default();
        let mark = mark.confirmed_by(&file)?;
        let mut slots = vec![0; file.layout.slots as usize];
        let (mut slot_count, mut position, mut is_intact) = (0, file.header.begin_physical_offset, true);
        file.each_item(1..mark.written, |number, item| {
            let previous = mem::replace(&mut slots[file.layout.slot_of(item.hash) as usize], number);
            is_intact &= item.previous == previous && item.physical_offset >= position;
            slot_count += u32::from(previous == 0);
            position = item.physical_offset;
            sums.push(digest(number, &item));
            is_intact &= sums.next_item != saved.next_item || sums.have_items_of(saved);
        })?;
        if !is_intact {
            return Ok(None);
        }
        file.header = Header { slot_count, next_item: mark.written, ..file.header };
        file.sums = sums;
        let mut restored = Self { mark, ..Self::new(file, slots) };
        // Any slot in the file may name an item that is not kept.
        restored.dirty.fill(true);
        Ok(Some(restored))
    }

    /// Removes, in memory, the items of the messages at or after `end`. `None` if no item is left, or the last does not
    /// belong to this log.
    pub(super) fn cut_to(mut self, end: i64, log: &LogReader) -> Result<Option<Self>, StoreError> {
        let Some(last) = self.remove_from(end)? else { return Ok(None) };
        let Some(record) = record_head(&mut log.cursor(), last.physical_offset)? else { return Ok(None) };
        let header = &mut self.file.header;
        (header.end_physical_offset, header.end_timestamp) = (last.physical_offset, record.store_timestamp);
        let is_its_time = match header.next_item - 1 {
            1 => record.store_timestamp == header.begin_timestamp,
            _ => last.time_diff == header.time_diff(record.store_timestamp),
        };
        Ok(is_its_time.then_some(self))
    }

    /// Takes the items at or after `end` out of their slots, newest first, and returns the last of the others.
    fn remove_from(&mut self, end: i64) -> Result<Option<Item>, StoreError> {
        let mut page = ItemPage::default();
        for number in (1..self.file.header.next_item).rev() {
            let item = self.item(number, &mut page)?;
            if item.physical_offset < end {
                return Ok(Some(item));
            }
            let slot = self.file.layout.slot_of(item.hash) as usize;
            let is_damaged = self.slots[slot] != number;
            if is_damaged {
                break;
            }
            (self.slots[slot], self.dirty[slot / PAGE_SLOTS]) = (item.previous, true);
            self.file.header.slot_count = self.file.header.slot_count.saturating_sub(u32::from(item.previous == 0));
            self.file.header.next_item = number;
            if number < self.file.sums.next_item {
                self.file.sums.pop(&item);
            }
            self.tail.truncate(self.tail.len().saturating_sub(ITEM_BYTES));
        }
        Ok(None)
    }

    /// Makes the result of [`cut_to`](Self::cut_to) durable, which must precede the next put. Otherwise a power cut could
    /// bring back a mark that covers removed items, and the messages that have taken their places would not be indexed.
    pub(super) fn save_cut(&mut self, fs: &dyn Fs) -> Result<(), LogError> {
        let kept = self.file.header.next_item;
        self.write_tail()?;
        self.save_sums(fs);
        // A sync of these may have failed.
        let [from, to] = [self.mark.synced.min(kept), kept].map(|number| self.file.layout.item_position(number));
        self.file.file.write_again(from, to - from).map_err(io_failed("write", &self.file.path, from))?;
        self.file.sync(fs)?;
        self.mark = Mark::synced_to(kept);
        self.mark.write(&self.file)?;
        self.file.sync(fs)
    }

    /// Writes the checksums, after all items were written.
    pub(super) fn save_sums(&self, fs: &dyn Fs) {
        let are_slots_written = !self.dirty.contains(&true);
        self.file.sums.save(fs, &self.file.path, &self.file.header, are_slots_written);
    }

    fn new(mut file: IndexFile, slots: Vec<u32>) -> Self {
        let dirty = vec![false; slot_pages(file.layout)];
        file.sums.slots.resize(dirty.len(), 0);
        Self { mark: Mark::synced_to(file.header.next_item), file, slots, dirty, tail: Vec::new() }
    }

    pub(super) fn header(&self) -> &Header {
        &self.file.header
    }

    pub(super) fn file(&self) -> &IndexFile {
        &self.file
    }

    pub(super) fn is_full(&self) -> bool {
        self.file.is_full()
    }

    /// Whether items must be written before more are appended.
    pub(super) fn tail_is_full(&self) -> bool {
        self.tail.len() >= TAIL_ITEMS * ITEM_BYTES
    }

    /// Adds items as long as there is room in the file and in memory. Returns how many.
    pub(super) fn append_all(&mut self, entries: &[Entry]) -> usize {
        let mut taken = 0;
        for (at, entry) in entries.iter().enumerate() {
            if self.is_full() || self.tail_is_full() {
                break;
            }
            // Slots are scattered over megabytes, so prefetch.
            if let Some(later) = entries.get(at + EXPECTED)
                && let Some(slot) = self.slots.get(self.file.layout.slot_of(later.hash) as usize)
            {
                prefetch(ptr::from_ref(slot).cast());
            }
            self.append(entry);
            taken += 1;
        }
        taken
    }

    /// (`IndexFile#putKey`)
    fn append(&mut self, entry: &Entry) {
        let header = &mut self.file.header;
        let slot = self.file.layout.slot_of(entry.hash) as usize;
        let number = header.next_item;
        let (Some(last), Some(dirty)) = (self.slots.get_mut(slot), self.dirty.get_mut(slot / PAGE_SLOTS)) else {
            return;
        };
        let item = Item {
            hash: entry.hash,
            physical_offset: entry.physical_offset,
            time_diff: header.time_diff(entry.store_timestamp),
            previous: *last,
        };
        self.tail.extend_from_slice(&item.encode());
        header.slot_count += u32::from(*last == 0);
        (*last, *dirty) = (number, true);
        if number == 1 {
            header.begin_physical_offset = entry.physical_offset;
            header.begin_timestamp = entry.store_timestamp;
        }
        header.next_item = number + 1;
        header.end_physical_offset = entry.physical_offset;
        header.end_timestamp = entry.store_timestamp;
    }

    /// Writes the items, their mark, and a header that tells Apache's store to drop the file after an unclean stop.
    pub(super) fn write_items(&mut self) -> Result<(), LogError> {
        self.write_tail()?;
        self.file.write(&self.file.header.encode(), 0)?;
        self.mark.write(&self.file)
    }

    fn write_tail(&mut self) -> Result<(), LogError> {
        self.file.write(&self.tail, self.file.layout.item_position(self.mark.written))?;
        for bytes in self.tail.as_chunks().0 {
            self.file.sums.push(self.mark.add(&Item::decode(bytes)));
        }
        self.tail.clear();
        Ok(())
    }

    /// Writes the items for a sync, and returns the mark that it will cover. `None` if all are synced.
    pub(super) fn begin_sync(&mut self) -> Result<Option<Mark>, LogError> {
        if self.mark.synced == self.file.header.next_item {
            return Ok(None);
        }
        self.write_items()?;
        Ok(Some(self.mark))
    }

    /// Records that the sync has succeeded. That needs no second sync: the former mark has the sum of the same items.
    pub(super) fn end_sync(&mut self, covered: &Mark) -> Result<(), LogError> {
        self.mark.note_synced(covered);
        self.mark.write(&self.file)
    }

    /// Writes everything that is not in the file yet.
    pub(super) fn write(&mut self) -> Result<(), LogError> {
        let pages = self.dirty.len();
        let mut page = 0;
        let mut bytes = Vec::new();
        while page < pages {
            let is_dirty = |page: &usize| self.dirty.get(*page).copied().unwrap_or(false);
            let end = (page..pages.min(page + RUN_PAGES)).find(|page| !is_dirty(page));
            let end = end.unwrap_or(pages.min(page + RUN_PAGES));
            if end == page {
                page += 1;
                continue;
            }
            bytes.clear();
            let slots = self.slots.get(page * PAGE_SLOTS..self.slots.len().min(end * PAGE_SLOTS)).unwrap_or_default();
            bytes.extend(slots.iter().flat_map(|number| number.to_be_bytes()));
            self.file.write(&bytes, page_position(self.file.layout, page))?;
            for (sum, bytes) in self.file.sums.slots[page..end].iter_mut().zip(bytes.chunks(PAGE_SLOTS * SLOT_BYTES)) {
                *sum = slots_sum(bytes);
            }
            self.dirty.get_mut(page..end).unwrap_or_default().fill(false);
            page = end;
        }
        self.write_items()
    }

    /// Converts it to an immutable file once it is written.
    pub(super) fn into_file(self) -> Arc<IndexFile> {
        Arc::new(self.file)
    }

    pub(super) fn search(&self, search: &mut Search<'_>) -> Result<(), StoreError> {
        let last = self.slots.get(self.file.layout.slot_of(search.hash) as usize).copied().unwrap_or(0);
        let mut page = ItemPage::default();
        search.run(&self.file.header, last, |number| self.item(number, &mut page))
    }

    fn item(&self, number: u32, page: &mut ItemPage) -> Result<Item, StoreError> {
        let index = number.checked_sub(self.mark.written);
        match index.and_then(|index| self.tail.as_chunks().0.get(index as usize)) {
            Some(bytes) => Ok(Item::decode(bytes)),
            None => self.file.checked_item(number, page),
        }
    }
}

fn page_position(layout: Layout, page: usize) -> u64 {
    layout.slot_position((page * PAGE_SLOTS) as u32)
}
