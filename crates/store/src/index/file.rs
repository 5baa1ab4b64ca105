//! Reading index files.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{File, Fs, RandomReads};
use rocketmq_log::{LogError, io_failed, sync_failed};

use super::layout::{HEADER_BYTES, Header, ITEM_BYTES, Item, Layout, SLOT_BYTES};
use super::sums::{self, PAGE_ITEMS, PAGE_SLOTS, Sums};
use crate::StoreError;

/// An index file that does not change any more.
#[derive(Debug, Clone)]
pub(super) struct IndexFile {
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
    /// For searches.
    pub(super) reads: Arc<RandomReads>,
    pub(super) layout: Layout,
    pub(super) header: Header,
    pub(super) sums: Sums,
}

/// The page of items that was read last, so that a pass over neighbors checks it once.
#[derive(Default)]
pub(super) struct ItemPage {
    numbers: Range<u32>,
    bytes: Vec<u8>,
}

/// Items store time in seconds, messages in milliseconds.
const SECOND_MS: i64 = 1_000;

/// Items that a pass over a file reads together.
const PASS_ITEMS: u32 = 16_384;

/// What a query looks for in a file, and what it has found so far.
pub(super) struct Search<'a> {
    pub(super) hash: i32,
    pub(super) begin: i64,
    pub(super) end: i64,
    pub(super) max_count: usize,
    /// Messages before are gone.
    pub(super) log_start: i64,
    /// Whether the message at an offset matches the query. Needed because key hashes collide and item times are
    /// approximate.
    pub(super) is_match: &'a mut dyn FnMut(i64) -> Result<bool, LogError>,
    /// Places of messages, the newest of each file first.
    pub(super) found: Vec<i64>,
}

impl IndexFile {
    pub(super) fn new(path: PathBuf, file: Arc<dyn File>, layout: Layout, header: Header) -> Self {
        Self { path, reads: Arc::new(RandomReads::new(Arc::clone(&file))), file, layout, header, sums: Sums::default() }
    }

    /// Reads the header of an open file.
    pub(super) fn load(path: PathBuf, file: Arc<dyn File>, layout: Layout) -> Result<Self, LogError> {
        let mut bytes = [0; HEADER_BYTES];
        file.read_exact_at(&mut bytes, 0).map_err(io_failed("read", &path, 0))?;
        Ok(Self::new(path, file, layout, Header::decode(&bytes)))
    }

    /// Whether no item fits any more.
    pub(super) fn is_full(&self) -> bool {
        self.header.next_item >= self.layout.items
    }

    /// How many of the last items belong to the last message.
    pub(super) fn items_of_last_message(&self) -> Result<usize, LogError> {
        let mut count = 0;
        for number in (1..self.header.next_item).rev() {
            if self.item(number)?.physical_offset != self.header.end_physical_offset {
                break;
            }
            count += 1;
        }
        Ok(count)
    }

    /// Passes the items with these numbers to `each`, in order.
    pub(super) fn each_item(&self, numbers: Range<u32>, mut each: impl FnMut(u32, Item)) -> Result<(), LogError> {
        let mut bytes = Vec::new();
        for first in numbers.clone().step_by(PASS_ITEMS as usize) {
            bytes.resize((numbers.end - first).min(PASS_ITEMS) as usize * ITEM_BYTES, 0);
            self.read(&mut bytes, self.layout.item_position(first))?;
            (first..).zip(bytes.as_chunks().0).for_each(|(number, bytes)| each(number, Item::decode(bytes)));
        }
        Ok(())
    }

    /// Makes what is written durable, the file's name and its saved checksums included.
    pub(super) fn sync(&self, fs: &dyn Fs) -> Result<(), LogError> {
        self.file.sync_all().map_err(sync_failed(&self.path))?;
        let directory = self.path.parent().unwrap_or(Path::new("."));
        fs.sync_dir(directory).map_err(sync_failed(directory))?;
        sums::sync(fs, &self.path);
        Ok(())
    }

    pub(super) fn search(&self, search: &mut Search<'_>) -> Result<(), StoreError> {
        if !self.header.matches(search.begin, search.end) {
            return Ok(());
        }
        let slot = self.layout.slot_of(search.hash) as usize;
        let mut buffer = [0; PAGE_SLOTS * SLOT_BYTES];
        let slots = self.checked_slots(slot / PAGE_SLOTS, &mut buffer, Self::read_mapped)?;
        let last = slot_value(slots.as_chunks().0[slot % PAGE_SLOTS]);
        let mut page = ItemPage::default();
        search.run(&self.header, last, |number| self.checked_item(number, &mut page))
    }

    /// The bytes of a page of slots. Fails if they do not match their checksum.
    pub(super) fn checked_slots<'b>(
        &self,
        page: usize,
        buffer: &'b mut [u8; PAGE_SLOTS * SLOT_BYTES],
        read: fn(&Self, &mut [u8], u64) -> Result<(), LogError>,
    ) -> Result<&'b [u8], StoreError> {
        let first = page * PAGE_SLOTS;
        let bytes = &mut buffer[..(self.layout.slots as usize - first).min(PAGE_SLOTS) * SLOT_BYTES];
        let offset = self.layout.slot_position(first as u32);
        read(self, bytes, offset)?;
        if self.sums.match_slots(page, bytes) { Ok(bytes) } else { Err(self.damaged_at(offset)) }
    }

    /// An item, through the mapping. Fails if its page does not match its checksum.
    pub(super) fn checked_item(&self, number: u32, page: &mut ItemPage) -> Result<Item, StoreError> {
        if number >= self.sums.next_item {
            let mut bytes = [0; ITEM_BYTES];
            self.read_mapped(&mut bytes, self.layout.item_position(number))?;
            return Ok(Item::decode(&bytes));
        }
        if !page.numbers.contains(&number) {
            let start = number - number % PAGE_ITEMS;
            let numbers = start.max(1)..self.sums.next_item.min(start + PAGE_ITEMS);
            let offset = self.layout.item_position(numbers.start);
            page.numbers = Range::default();
            page.bytes.resize(numbers.len() * ITEM_BYTES, 0);
            self.read_mapped(&mut page.bytes, offset)?;
            if !self.sums.match_items(numbers.start, page.bytes.as_chunks().0.iter().map(Item::decode)) {
                return Err(self.damaged_at(offset));
            }
            page.numbers = numbers;
        }
        Ok(Item::decode(&page.bytes.as_chunks().0[(number - page.numbers.start) as usize]))
    }

    fn damaged_at(&self, offset: u64) -> StoreError {
        StoreError::IndexDamaged { path: self.path.clone(), offset }
    }

    pub(super) fn slot(&self, slot: u32) -> Result<u32, LogError> {
        let mut bytes = [0; SLOT_BYTES];
        self.read(&mut bytes, self.layout.slot_position(slot))?;
        Ok(slot_value(bytes))
    }

    pub(super) fn item(&self, number: u32) -> Result<Item, LogError> {
        let mut bytes = [0; ITEM_BYTES];
        self.read(&mut bytes, self.layout.item_position(number))?;
        Ok(Item::decode(&bytes))
    }

    fn read_mapped(&self, bytes: &mut [u8], offset: u64) -> Result<(), LogError> {
        self.reads.read_exact_at(bytes, offset).map_err(io_failed("read", &self.path, offset))
    }

    pub(super) fn read(&self, bytes: &mut [u8], offset: u64) -> Result<(), LogError> {
        self.file.read_exact_at(bytes, offset).map_err(io_failed("read", &self.path, offset))
    }

    pub(super) fn write(&self, bytes: &[u8], offset: u64) -> Result<(), LogError> {
        self.file.write_all_at(bytes, offset).map_err(io_failed("write", &self.path, offset))
    }
}

/// The number of the last item of a slot.
pub(super) fn slot_value(bytes: [u8; SLOT_BYTES]) -> u32 {
    u32::try_from(i32::from_be_bytes(bytes)).unwrap_or(0)
}

impl Search<'_> {
    /// Whether an older file may have more. (`IndexService#queryOffset`)
    pub(super) fn continues_in_older_file(&self, header: &Header) -> bool {
        header.begin_timestamp >= self.begin && self.found.len() < self.max_count
    }

    /// Follows the items of a slot, from its last one. (`IndexFile#selectPhyOffset`)
    pub(super) fn run(
        &mut self,
        header: &Header,
        last_of_slot: u32,
        mut item: impl FnMut(u32) -> Result<Item, StoreError>,
    ) -> Result<(), StoreError> {
        if !header.matches(self.begin, self.end) {
            return Ok(());
        }
        let mut number = last_of_slot;
        // Items point to older ones only, so that a damaged file cannot cause a cycle.
        let mut below = header.next_item;
        // A message with the key twice has two consecutive items.
        let mut looked_at = None;
        // A message's items may span two files, and a search starts over when a file has been rebuilt.
        let found_from = self.found.last().copied().unwrap_or(i64::MAX);
        while number > 0 && number < below && self.found.len() < self.max_count {
            let item = item(number)?;
            if item.time_diff < 0 {
                break;
            }
            let time = header.time_of(number, &item);
            if time.saturating_add(SECOND_MS) < self.begin || item.physical_offset < self.log_start {
                break;
            }
            let place = item.physical_offset;
            if item.hash == self.hash
                && place < found_from
                && time.saturating_sub(SECOND_MS) <= self.end
                && looked_at.replace(place) != Some(place)
                && (self.is_match)(place)?
            {
                self.found.push(place);
            }
            below = number;
            number = item.previous;
        }
        Ok(())
    }
}
