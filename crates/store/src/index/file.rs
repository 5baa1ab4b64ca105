//! Reading index files.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{File, Fs, RandomReads};
use rocketmq_log::{LogError, io_failed, sync_failed};

use super::layout::{HEADER_BYTES, Header, ITEM_BYTES, Item, Layout, SLOT_BYTES};

/// An index file that does not change any more.
#[derive(Debug, Clone)]
pub(super) struct IndexFile {
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
    /// For searches.
    pub(super) reads: Arc<RandomReads>,
    pub(super) layout: Layout,
    pub(super) header: Header,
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
        Self { path, reads: Arc::new(RandomReads::new(Arc::clone(&file))), file, layout, header }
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

    /// Makes what is written durable, the file's name included.
    pub(super) fn sync(&self, fs: &dyn Fs) -> Result<(), LogError> {
        self.file.sync_all().map_err(sync_failed(&self.path))?;
        let directory = self.path.parent().unwrap_or(Path::new("."));
        fs.sync_dir(directory).map_err(sync_failed(directory))
    }

    pub(super) fn search(&self, search: &mut Search<'_>) -> Result<(), LogError> {
        let slot = self.layout.slot_of(search.hash);
        let last = self.slot_by(|bytes, offset| self.reads.read_exact_at(bytes, offset), slot)?;
        search.run(&self.header, last, |number| self.mapped_item(number))
    }

    /// As [`item`](Self::item), through the mapping.
    pub(super) fn mapped_item(&self, number: u32) -> Result<Item, LogError> {
        self.item_by(|bytes, offset| self.reads.read_exact_at(bytes, offset), number)
    }

    pub(super) fn slot(&self, slot: u32) -> Result<u32, LogError> {
        self.slot_by(|bytes, offset| self.file.read_exact_at(bytes, offset), slot)
    }

    pub(super) fn item(&self, number: u32) -> Result<Item, LogError> {
        self.item_by(|bytes, offset| self.file.read_exact_at(bytes, offset), number)
    }

    fn slot_by(&self, read: impl Fn(&mut [u8], u64) -> io::Result<()>, slot: u32) -> Result<u32, LogError> {
        let (mut bytes, offset) = ([0; SLOT_BYTES], self.layout.slot_position(slot));
        read(&mut bytes, offset).map_err(io_failed("read", &self.path, offset))?;
        Ok(u32::try_from(i32::from_be_bytes(bytes)).unwrap_or(0))
    }

    fn item_by(&self, read: impl Fn(&mut [u8], u64) -> io::Result<()>, number: u32) -> Result<Item, LogError> {
        let (mut bytes, offset) = ([0; ITEM_BYTES], self.layout.item_position(number));
        read(&mut bytes, offset).map_err(io_failed("read", &self.path, offset))?;
        Ok(Item::decode(&bytes))
    }

    pub(super) fn read(&self, bytes: &mut [u8], offset: u64) -> Result<(), LogError> {
        self.file.read_exact_at(bytes, offset).map_err(io_failed("read", &self.path, offset))
    }

    pub(super) fn write(&self, bytes: &[u8], offset: u64) -> Result<(), LogError> {
        self.file.write_all_at(bytes, offset).map_err(io_failed("write", &self.path, offset))
    }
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
        item: impl Fn(u32) -> Result<Item, LogError>,
    ) -> Result<(), LogError> {
        if !header.matches(self.begin, self.end) {
            return Ok(());
        }
        let mut number = last_of_slot;
        // Items point to older ones only, so that a damaged file cannot cause a cycle.
        let mut below = header.next_item;
        // A message with the key twice has two consecutive items.
        let mut looked_at = self.found.last().copied();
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
