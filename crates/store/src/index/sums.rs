//! `indexchecksums/`: a checksum for each page of an index file, in a file of the same name.
//!
//! ```text
//! 0                        40                44                                            4 before the end
//! | header of the index file | slot pages u32 | a u32 for each page of slots, then of items | CRC-32 of all that |
//! ```
//!
//! They are beside the index, because Apache's store takes every file in `index/` for one of its own. A mismatch only
//! ever causes a rebuild from the log. So checksums that are missing, damaged or cannot be written fail nothing: the
//! pages without one are trusted.

use std::io;
use std::path::{Path, PathBuf};

use rocketmq_env::{Fs, OpenMode};

use super::layout::{HEADER_BYTES, Header, Item, Layout, digest};

/// A lookup reads a whole page for each item on its way, and each page takes four bytes of memory.
pub(super) const PAGE_ITEMS: u32 = 128;
/// Slots per page.
pub(super) const PAGE_SLOTS: usize = 1_024;

const DIRECTORY: &str = "indexchecksums";

/// The checksums of one index file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Sums {
    /// The items before this one are covered.
    pub(super) next_item: u32,
    /// Sums of digests, so that a page can gain and lose items without being read.
    items: Vec<u32>,
    /// Of the slots as they are in the file. Empty if those are not covered.
    pub(super) slots: Vec<u32>,
}

/// The checksums as they were last saved.
#[derive(Debug)]
pub(super) struct SavedSums {
    header: Header,
    pub(super) sums: Sums,
}

impl Default for Sums {
    fn default() -> Self {
        Self { next_item: 1, items: Vec::new(), slots: Vec::new() }
    }
}

impl Sums {
    /// Covers the next item, which has this [`digest`].
    pub(super) fn push(&mut self, digest: u64) {
        let page = (self.next_item / PAGE_ITEMS) as usize;
        if page == self.items.len() {
            self.items.push(0);
        }
        self.items[page] = self.items[page].wrapping_add(digest as u32);
        self.next_item += 1;
    }

    /// Covers one item less, which is `last`.
    pub(super) fn pop(&mut self, last: &Item) {
        self.next_item -= 1;
        let page = (self.next_item / PAGE_ITEMS) as usize;
        self.items[page] = self.items[page].wrapping_sub(digest(self.next_item, last) as u32);
        self.items.truncate(item_pages(self.next_item));
    }

    /// Whether these are the covered items of a page, from the one numbered `first`.
    pub(super) fn match_items(&self, first: u32, items: impl Iterator<Item = Item>) -> bool {
        let add = |sum: u32, (number, item): (u32, Item)| sum.wrapping_add(digest(number, &item) as u32);
        self.items.get((first / PAGE_ITEMS) as usize) == Some(&(first..).zip(items).fold(0, add))
    }

    /// Whether both cover the same items.
    pub(super) fn have_items_of(&self, other: &Self) -> bool {
        self.next_item == other.next_item && self.items == other.items
    }

    /// False if a page of slots is covered, and these are not its bytes.
    pub(super) fn match_slots(&self, page: usize, bytes: &[u8]) -> bool {
        self.slots.get(page).is_none_or(|sum| *sum == slots_sum(bytes))
    }

    /// Writes them for the index file with that header, without a sync.
    pub(super) fn save(&self, fs: &dyn Fs, index_file: &Path, header: &Header, with_slots: bool) {
        let slots = if with_slots { self.slots.as_slice() } else { &[] };
        let mut bytes = header.encode().to_vec();
        bytes.extend([slots.len() as u32].iter().chain(slots).chain(&self.items).flat_map(|sum| sum.to_be_bytes()));
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        let path = path_of(index_file);
        let made = path.parent().map_or(Ok(()), |directory| fs.create_dir_all(directory));
        let file = made.and_then(|()| fs.open(&path, OpenMode::CreateTruncate));
        report("written", &path, file.and_then(|file| file.write_all_at(&bytes, 0)));
    }
}

impl SavedSums {
    /// `None` unless the index file has intact ones.
    pub(super) fn load(fs: &dyn Fs, index_file: &Path, layout: Layout) -> Option<Self> {
        let path = path_of(index_file);
        let most_bytes = HEADER_BYTES + 4 * (2 + slot_pages(layout) + item_pages(layout.items));
        let bytes = report("read", &path, fs.read(&path, most_bytes as u64))?;
        let (content, _) = bytes
            .split_last_chunk()
            .filter(|(content, check)| crc32fast::hash(content) == u32::from_be_bytes(**check))?;
        let (header, rest) = content.split_first_chunk()?;
        let header = Header::decode(header);
        let mut numbers = rest.as_chunks().0.iter().map(|bytes| u32::from_be_bytes(*bytes));
        let slot_count = numbers.next()? as usize;
        let slots: Vec<_> = numbers.by_ref().take(slot_count).collect();
        let sums = Sums { next_item: header.next_item, items: numbers.collect(), slots };
        let fits = [0, slot_pages(layout)].contains(&slot_count) && sums.items.len() == item_pages(sums.next_item);
        fits.then_some(Self { header, sums })
    }

    /// Those that hold for the finished file with this header. `None` if the header is damaged.
    pub(super) fn of_file_with(&self, header: &Header) -> Option<Sums> {
        let saved = &self.header;
        // Apache's broker and earlier releases append to a file without updating its checksums.
        let has_grown = header.next_item > saved.next_item
            && header.end_physical_offset > saved.end_physical_offset
            && header.end_timestamp >= saved.end_timestamp
            && header.begin_physical_offset == saved.begin_physical_offset
            && header.begin_timestamp == saved.begin_timestamp;
        if has_grown {
            return Some(Sums { slots: Vec::new(), ..self.sums.clone() });
        }
        (header == saved).then(|| self.sums.clone())
    }
}

/// The checksum of a page of slots. It is 0 for an empty page, so a new file needs no pass over its slots.
pub(super) fn slots_sum(bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(u32::MAX);
    hasher.update(bytes);
    !hasher.finalize()
}

pub(super) fn slot_pages(layout: Layout) -> usize {
    (layout.slots as usize).div_ceil(PAGE_SLOTS)
}

/// Item 0 is never used.
fn item_pages(next_item: u32) -> usize {
    if next_item > 1 { next_item.div_ceil(PAGE_ITEMS) as usize } else { 0 }
}

/// Makes the saved checksums of an index file durable.
pub(super) fn sync(fs: &dyn Fs, index_file: &Path) {
    let path = path_of(index_file);
    report("synced", &path, fs.open(&path, OpenMode::ReadWrite).and_then(|file| file.sync_all()));
}

/// Removes the checksums of all index files in `index_directory` but those that are `kept`. Apache's broker and earlier
/// releases leave them behind.
pub(super) fn remove_others<'p>(fs: &dyn Fs, index_directory: &Path, kept: impl Iterator<Item = &'p Path>) {
    let directory = index_directory.with_file_name(DIRECTORY);
    let kept: Vec<_> = kept.filter_map(Path::file_name).collect();
    for entry in report("listed", &directory, fs.read_dir(&directory)).unwrap_or_default() {
        if !entry.is_dir && !kept.contains(&entry.name.as_os_str()) {
            let path = directory.join(entry.name);
            report("removed", &path, fs.remove_file(&path));
        }
    }
}

fn path_of(index_file: &Path) -> PathBuf {
    let directory = index_file.parent().unwrap_or(index_file).with_file_name(DIRECTORY);
    directory.join(index_file.file_name().unwrap_or_default())
}

fn report<T>(done: &str, path: &Path, outcome: io::Result<T>) -> Option<T> {
    if let Err(error) = &outcome
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(event = "checksums_behind", "{} cannot be {done}: {error}", path.display());
    }
    outcome.ok()
}
