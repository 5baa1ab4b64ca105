//! One consume queue: units of 20 bytes that hold each message's position in the commit log.
//!
//! Units are readable as soon as they are appended: the newest are in a tail in memory, which a background thread writes to
//! the files. What a crash takes from the tail is rebuilt from the commit log. (`ConsumeQueue`)

mod bounds;
mod buffered;
mod expire;
pub(crate) mod ext;
mod handle;
mod recovery;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::{Mutex, MutexGuard};
use rocketmq_env::prefetch;
use rocketmq_log::{LogError, Segments, SyncBatch};
use smol_str::SmolStr;

use bounds::Bounds;
use buffered::BufferedSegments;
pub use handle::QueueHandle;
pub(crate) use recovery::{Durability, Head, Kept};

use crate::queue::ext::{Ext, Window};
use crate::slot::Slot;
use crate::unit::{QueueEntry, UNIT_BYTES, Unit};

/// A tail of this length wakes the background thread.
pub(crate) const TAIL_FULL_BYTES: usize = 64 * 1024;

/// At this length the appender writes the tail itself, which bounds memory regardless of the background thread. That
/// thread may block for a second while a full file is synced, so this allows for 800,000 messages.
pub(crate) const TAIL_LIMIT_BYTES: usize = 16 * 1024 * 1024;

/// Bytes of a tail written at a time. They are copied first, which blocks appends.
const TAIL_PART_BYTES: usize = 1024 * 1024;

/// Initial capacity of a tail; reallocating costs more than this memory.
const FIRST_TAIL_BYTES: usize = 8 * UNIT_BYTES;

/// A record without body, topic and properties.
pub(crate) const SMALLEST_RECORD_BYTES: i64 = 91;

/// One consume queue.
#[derive(Debug)]
pub struct Queue {
    state: Mutex<State>,
    topic: SmolStr,
    queue_id: i32,
    slot: Slot,
    /// One writer of the files at a time.
    writing: Mutex<()>,
    /// One sync of the files at a time. A writer may wait for that, not the other way round.
    syncing: Mutex<()>,
    /// Whether the background thread has this queue on its list of files to sync.
    pub(crate) is_unsynced: AtomicBool,
    /// Whether it is on the list of queues with a full file.
    pub(crate) has_full_file: AtomicBool,
    bounds: Bounds,
}

#[derive(Debug)]
struct State {
    units: BufferedSegments,
    /// End in the commit log of the last message.
    max_physical_offset: i64,
    /// The ext files that hold the tags codes instead of the units, if enabled.
    ext: Option<Box<Ext>>,
    /// The files are gone: what is still dispatched is dropped.
    is_destroyed: bool,
    /// The background thread has this queue on its list of tails to write, or will.
    is_listed: bool,
    /// First readable unit, as a byte position.
    min_position: i64,
}

/// What became of an appended unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Appended {
    /// It is in the tail now.
    Added,
    /// The queue has it already, or is destroyed.
    Repeat,
    /// Units before it are missing.
    Gap,
    /// Its offset is implausible; no checksum covers that field of a record.
    Impossible,
}

impl Queue {
    pub(crate) fn new(topic: SmolStr, queue_id: i32, files: Segments, ext: Option<Ext>) -> Self {
        let state = State {
            units: BufferedSegments::new(files, 0),
            max_physical_offset: -1,
            ext: ext.map(Box::new),
            is_destroyed: false,
            is_listed: false,
            min_position: 0,
        };
        Self {
            state: Mutex::new(state),
            topic,
            queue_id,
            slot: Slot::default(),
            writing: Mutex::new(()),
            syncing: Mutex::new(()),
            is_unsynced: AtomicBool::new(false),
            has_full_file: AtomicBool::new(false),
            bounds: Bounds::default(),
        }
    }

    /// The same in its slot.
    pub(crate) fn at(self, slot: Slot) -> Self {
        Self { slot, ..self }
    }

    /// Its topic.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Its number within the topic.
    pub fn queue_id(&self) -> i32 {
        self.queue_id
    }

    /// Its index in the put path's tables.
    pub(crate) fn slot(&self) -> Slot {
        self.slot
    }

    /// Prefetches the queue before an append.
    pub(crate) fn prefetch(self: &Arc<Self>) {
        prefetch(Arc::as_ptr(self).cast());
    }

    /// The first offset in the log.
    pub(crate) fn min_offset(&self) -> i64 {
        self.state.lock().min_position / UNIT_BYTES as i64
    }

    /// One more than the last readable offset; 0 if it never held a message.
    pub(crate) fn max_offset(&self) -> i64 {
        self.state.lock().units.end() / UNIT_BYTES as i64
    }

    /// Min and max offset in the log, as a consistent snapshot. Readers get [`readable`](Queue::readable).
    pub(crate) fn offsets(&self) -> (i64, i64) {
        let state = self.state.lock();
        (state.min_position / UNIT_BYTES as i64, state.units.end() / UNIT_BYTES as i64)
    }

    /// End in the commit log of its last message, -1 without one.
    pub(crate) fn max_physical_offset(&self) -> i64 {
        self.state.lock().max_physical_offset
    }

    /// Units per file.
    pub(crate) fn units_per_file(&self) -> i64 {
        self.state.lock().units.files.segment_bytes() as i64 / UNIT_BYTES as i64
    }

    /// The queue, held for appends.
    pub(crate) fn appends(&self) -> Appends<'_> {
        let state = self.state.lock();
        Appends { tail_before: state.units.tail.len(), state }
    }

    /// Sets whether the queue is on the list of tails to write. Returns whether that changed.
    pub(crate) fn set_listed(&self, is_listed: bool) -> bool {
        std::mem::replace(&mut self.state.lock().is_listed, is_listed) != is_listed
    }

    /// Copies units from `offset` on, at most as many as `buffer` holds, not crossing into the next file. Returns how many.
    pub(crate) fn read(&self, offset: i64, buffer: &mut [[u8; UNIT_BYTES]]) -> Result<usize, LogError> {
        let state = self.state.lock();
        let position = offset.saturating_mul(UNIT_BYTES as i64);
        if position < state.min_position || position >= state.units.end() {
            return Ok(0);
        }
        let wanted = buffer.as_flattened_mut();
        let wanted = wanted.get_mut(..wanted.len().min(state.units.left_at(position))).unwrap_or_default();
        let in_files = state.units.copy(position, wanted);
        let files = Arc::clone(&state.units.files);
        drop(state);
        let found = in_files == 0 || files.read(position as u64, wanted.get_mut(..in_files).unwrap_or_default())?;
        Ok(if found { wanted.len() / UNIT_BYTES } else { 0 })
    }

    /// Whether a read of `count` units from `offset` on would not wait for the disk. Together they are at most a page.
    pub(crate) fn are_cached(&self, offset: i64, count: usize) -> bool {
        const PAGE_BYTES: i64 = 4_096;
        let state = self.state.lock();
        let first = offset.saturating_mul(UNIT_BYTES as i64);
        if first >= state.units.tail_position {
            return true;
        }
        let last = first.saturating_add((count * UNIT_BYTES) as i64).min(state.units.tail_position) - 1;
        let files = Arc::clone(&state.units.files);
        drop(state);
        // Pages are counted from the start of a file.
        let page_of = |position: i64| position % files.segment_bytes() as i64 / PAGE_BYTES;
        files.is_cached(first as u64) && (page_of(first) == page_of(last) || files.is_cached(last as u64))
    }

    /// Resolves a unit's tags code, which may be in the ext files; `window` caches bytes for the following units.
    pub(crate) fn tags_code(&self, tags_code: i64, window: &mut Window) -> Result<i64, LogError> {
        window.tags_code(tags_code, |position| self.state.lock().ext.as_ref().map(|ext| ext.probe(position)))
    }

    /// The unit at `offset`.
    pub(crate) fn unit_at(&self, offset: i64) -> Result<Option<Unit>, LogError> {
        let mut buffer = [[0; UNIT_BYTES]];
        Ok((self.read(offset, &mut buffer)? == 1).then(|| Unit::decode(&buffer[0])))
    }

    /// Returns at most `max_count` entries from `offset`, or from the first unit.
    pub(crate) fn entries(&self, offset: i64, max_count: usize) -> Result<Vec<QueueEntry>, LogError> {
        let (min_offset, max_offset) = self.offsets();
        let from = offset.max(min_offset);
        let count = usize::try_from(max_offset - from).unwrap_or(0).min(max_count);
        let mut units = vec![[0; UNIT_BYTES]; count];
        let mut have = 0;
        while have < count {
            let read = self.read(from + have as i64, units.get_mut(have..).unwrap_or_default())?;
            if read == 0 {
                // Expired meanwhile.
                break;
            }
            have += read;
        }
        let mut ext = Window::default();
        let entry = |(index, bytes)| {
            let Unit { physical_offset, size, tags_code } = Unit::decode(bytes);
            let tags_code = self.tags_code(tags_code, &mut ext)?;
            Ok(QueueEntry { queue_offset: from + index as i64, physical_offset, size, tags_code })
        };
        units.iter().take(have).enumerate().map(entry).collect()
    }

    /// Durably replaces the units at some offsets, unless they have expired.
    pub(crate) fn rewrite(&self, units: &BTreeMap<i64, Unit>) -> Result<(), LogError> {
        let (_nobody_writes, _nor_syncs) = (self.writing.lock(), self.syncing.lock());
        let files = Arc::clone(&self.state.lock().units.files);
        let mut written = None;
        for (offset, unit) in units {
            let (position, mut state) = (offset * UNIT_BYTES as i64, self.state.lock());
            if let Ok(in_tail) = usize::try_from(position - state.units.tail_position) {
                let place = state.units.tail.get_mut(in_tail..in_tail + UNIT_BYTES);
                place.into_iter().for_each(|place| place.copy_from_slice(&unit.encode()));
            } else if position >= state.min_position {
                drop(state);
                files.write(position as u64, &unit.encode())?;
                written.get_or_insert(position as u64..0).end = position as u64 + UNIT_BYTES as u64;
            }
        }
        written.map_or(Ok(()), |written| files.sync(written.start, written.end))
    }

    /// Writes the tail to the files. `written` is called after each part, under the write lock, with whether the part
    /// started a new file. Before a new file is started all but the last are synced, so recovery finds holes only in
    /// the last two.
    pub(crate) fn write_tail(&self, written: impl Fn(bool)) -> Result<(), LogError> {
        let _guard = self.writing.lock();
        let (end, ext) = {
            let state = self.state.lock();
            if state.units.tail.is_empty() {
                return Ok(());
            }
            (state.units.end(), state.ext.as_ref().map(|ext| ext.units.part(usize::MAX)))
        };
        // Write the ext data before the units that point to it.
        if let Some(part) = ext {
            part.write(|files, file_start| files.sync(file_start - files.segment_bytes(), file_start))?;
            if let Some(ext) = &mut self.state.lock().ext {
                ext.units.written(&part);
            }
        }
        while let Some(has_begun_file) = self.write_tail_part(end)? {
            written(has_begun_file);
        }
        Ok(())
    }

    /// Writes what a part of the tail holds below `end`, and returns whether that started a file; `None` if nothing is
    /// left.
    fn write_tail_part(&self, end: i64) -> Result<Option<bool>, LogError> {
        let part = {
            let units = &self.state.lock().units;
            units.part(usize::try_from(end - units.tail_position).unwrap_or(0).min(TAIL_PART_BYTES))
        };
        if part.is_empty() {
            return Ok(None);
        }
        let mut has_begun_file = false;
        part.write(|files, file_start| {
            has_begun_file = true;
            self.sync_before((file_start - files.segment_bytes()) as i64)
        })?;
        self.state.lock().units.written(&part);
        Ok(Some(has_begun_file))
    }

    /// Ensures that everything before `position` is on disk. Usually it is, because the file was synced when it filled
    /// up.
    fn sync_before(&self, position: i64) -> Result<(), LogError> {
        let is_synced = || self.state.lock().units.synced_position >= position;
        if is_synced() {
            return Ok(());
        }
        let one_at_a_time = self.syncing.lock();
        if is_synced() { Ok(()) } else { self.sync_locked(&one_at_a_time) }
    }

    /// Makes the files durable.
    pub(crate) fn sync(&self) -> Result<(), LogError> {
        self.sync_locked(&self.syncing.lock())
    }

    fn sync_locked(&self, _guard: &MutexGuard<'_, ()>) -> Result<(), LogError> {
        let (ext, own) = {
            let state = self.state.lock();
            (state.ext.as_ref().map(|ext| ext.units.unsynced()), state.units.unsynced())
        };
        // Sync the ext data before the units that point to it.
        for (files, range, _) in ext.iter().chain([&own]) {
            files.sync(range.start, range.end)?;
        }
        let mut state = self.state.lock();
        if let (Some(files), Some((_, _, to))) = (&mut state.ext, ext) {
            files.units.synced(to);
        }
        state.units.synced(own.2);
        Ok(())
    }

    /// Adds the files of the units, not the ext files, to a batch. Returns the position up to which it makes them durable.
    pub(crate) fn sync_with(&self, batch: &mut SyncBatch) -> Result<i64, LogError> {
        let _one_at_a_time = self.syncing.lock();
        let (files, range, written) = self.state.lock().units.unsynced();
        batch.add(&files, range.start, range.end)?;
        Ok(written)
    }

    /// Releases the files, which are no longer used.
    pub(crate) fn release(&self) {
        let state = self.state.lock();
        state.units.files.release();
        if let Some(ext) = &state.ext {
            ext.units.files.release();
        }
    }

    /// Everything below is in the files.
    pub(crate) fn written(&self) -> i64 {
        self.state.lock().units.tail_position
    }

    /// The files are on disk up to `position`.
    pub(crate) fn synced(&self, position: i64) {
        self.state.lock().units.synced(position);
    }

    /// Bytes that wait to be written to the files.
    pub(crate) fn tail_bytes(&self) -> usize {
        let state = self.state.lock();
        state.units.tail.len() + state.ext.as_ref().map_or(0, |ext| ext.units.tail.len())
    }
}

/// A queue locked for appending.
pub(crate) struct Appends<'q> {
    /// Bytes in the tail at first.
    tail_before: usize,
    state: MutexGuard<'q, State>,
}

impl Appends<'_> {
    /// Ends the appends and returns how far the tail has grown.
    pub(crate) fn end(mut self) -> TailGrowth {
        let tail = &self.state.units.tail;
        let (bytes, end) = (self.tail_before..tail.len(), tail.as_ptr_range().end.cast_mut());
        let to_list = !bytes.is_empty() && !std::mem::replace(&mut self.state.is_listed, true);
        TailGrowth { bytes, to_list, end }
    }

    /// Appends the unit of a message, idempotently. A queue without units may start anywhere; in one with units a gap is
    /// filled with blanks if `fill_gap` (they are gone for good) and reported otherwise.
    /// (`ConsumeQueue#putMessagePositionInfo`, `#fillPreBlank`)
    pub(crate) fn append(
        &mut self,
        queue_offset: i64,
        mut unit: Unit,
        store_timestamp: i64,
        fill_gap: bool,
    ) -> Appended {
        let state = &mut *self.state;
        let position = queue_offset.saturating_mul(UNIT_BYTES as i64);
        let end = state.units.end();
        if unit.end() <= state.max_physical_offset || position < end || state.is_destroyed {
            return Appended::Repeat;
        }
        if position > end {
            if !state.can_skip_to(position, unit.physical_offset) {
                return Appended::Impossible;
            }
            if !fill_gap {
                return Appended::Gap;
            }
            state.skip_to(position);
        }
        if let Some(ext) = &mut state.ext {
            unit.tags_code = ext.push(unit.tags_code, store_timestamp);
        }
        if state.units.tail.capacity() == 0 {
            state.units.tail.reserve(FIRST_TAIL_BYTES);
        }
        state.units.tail.extend_from_slice(&unit.encode());
        state.max_physical_offset = unit.end();
        Appended::Added
    }
}

/// How appends changed a queue's tail.
pub(crate) struct TailGrowth {
    /// From how many bytes to how many it has grown.
    pub(crate) bytes: Range<usize>,
    /// It is to be put on the list of tails to write.
    pub(crate) to_list: bool,
    /// Where in memory the next unit goes.
    pub(crate) end: *mut u8,
}

impl State {
    /// Whether the log has room before `physical_offset` for the messages of the units missing before `position`.
    /// Without this check one flipped bit would fill memory and disk with blanks.
    fn can_skip_to(&self, position: i64, physical_offset: i64) -> bool {
        if self.units.end() == 0 {
            return position <= i64::MAX / 2;
        }
        let missing = (position - self.units.end()) / UNIT_BYTES as i64;
        missing <= (physical_offset - self.max_physical_offset) / SMALLEST_RECORD_BYTES
    }

    /// Makes `position` the end of a queue that has no units below it: blanks before it in the same file.
    fn skip_to(&mut self, position: i64) {
        let segment_bytes = self.units.files.segment_bytes() as i64;
        if self.units.end() == 0 {
            self.units.tail_position = position - position % segment_bytes;
            self.units.synced_position = self.units.tail_position;
            self.min_position = position;
        }
        while self.units.end() < position {
            self.units.tail.extend_from_slice(&Unit::BLANK.encode());
        }
    }
}
