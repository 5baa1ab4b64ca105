//! Recovery of a queue's files: finds where the units end and what to truncate.

use std::sync::Arc;

use rocketmq_log::{LogError, Segments};

use super::{Queue, SMALLEST_RECORD_BYTES, State};
use crate::unit::{UNIT_BYTES, Unit};

/// Read size near the likely end of the units: one file block, rounded to whole units.
const NEAR_BYTES: usize = 4096 / UNIT_BYTES * UNIT_BYTES;

/// Read size for a full scan.
const CHUNK_BYTES: usize = 64 * 1024 / UNIT_BYTES * UNIT_BYTES;

/// How many blanks and zeroed units the check of a search passes.
const MAX_PASSED_UNITS: i64 = 256;

/// What is known of the files of all queues before they are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Durability {
    /// This store was closed cleanly: contiguous units, followed by zeros.
    Closed,
    /// The units of all records that start below this physical offset are on disk; any subset of the later ones may be.
    Below(i64),
    /// Nothing; the last three files may have holes.
    Nothing,
}

/// What a queue with a gap between its files keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kept {
    /// There is no gap.
    All,
    /// The files after the gap: the records of the missing units are gone as well.
    Behind,
    /// None: the units are to be rebuilt from the log.
    Nothing,
}

/// What a queue's files begin with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Head {
    /// The unit's number, not 0.
    pub(crate) queue_offset: i64,
    pub(crate) unit: Unit,
}

impl Head {
    /// Whether a record at these offsets is one of those missing before it. No checksum covers a record's queue offset: there
    /// must be room in the log for the messages between.
    pub(crate) fn is_behind(&self, queue_offset: i64, physical_offset: i64) -> bool {
        let (missing, bytes) = (self.queue_offset - queue_offset, self.unit.physical_offset - physical_offset);
        queue_offset >= 0 && missing > 0 && missing <= bytes / SMALLEST_RECORD_BYTES
    }
}

/// The last unit and where it ends.
struct End {
    position: u64,
    last: Option<Unit>,
}

/// Unless a method states otherwise, the queue is not shared yet.
impl Queue {
    /// Finds the last unit in the files, and truncates after it. With the files in order that takes a few reads,
    /// however long they are; `is_unit_of` returns whether the log has the record of the unit at an offset. A unit that
    /// extends past `log_end` is damaged, or its record is gone. (`ConsumeQueue#recover`)
    ///
    /// Returns the last unit that the files had, with its offset, if it is one of those that were not known to be on
    /// disk.
    pub(crate) fn recover(
        &self,
        known: Durability,
        log_end: i64,
        is_unit_of: impl Fn(i64, Unit) -> Result<bool, LogError>,
    ) -> Result<Option<(i64, Unit)>, LogError> {
        let mut state = self.state.lock();
        let state = &mut *state;
        let files = Arc::clone(&state.units.files);
        let Some(first) = files.first_offset() else {
            drop(files);
            state.reset()?;
            return Ok(None);
        };
        let is_in_log = |unit: Unit| unit == Unit::BLANK || unit.end() <= log_end;
        let end = match known {
            Durability::Nothing => scan(&files, is_in_log)?,
            Durability::Closed => search(&files, is_in_log)?.0,
            Durability::Below(physical_offset) => end_of_durable_units(&files, physical_offset, is_unit_of)?,
        };
        let last = end.last.filter(|last| *last != Unit::BLANK);
        let has_more =
            matches!(known, Durability::Below(_)) && read_unit(&files, end.position)?.is_some_and(Unit::is_valid);
        let former_last = if has_more { last_unit(&files)? } else { None };
        drop(files);
        let files = state.units.files_mut()?;
        if known == Durability::Closed {
            files.remove_behind(end.position)?;
        } else if end.position == 0 && known == Durability::Nothing {
            // Its first file was only just created. Recreating it guarantees that its directory entry and its parent's
            // are synced.
            files.clear()?;
        } else {
            files.truncate(end.position)?;
        }
        let segment_bytes = files.segment_bytes() as i64;
        let tail_position = end.position as i64;
        let maybe_unsynced =
            if known == Durability::Nothing { 3 * segment_bytes } else { tail_position % segment_bytes };
        state.units.tail_position = tail_position;
        state.units.synced_position = (tail_position - maybe_unsynced).max(first as i64);
        state.min_position = first as i64;
        state.max_physical_offset = last.map_or(-1, Unit::end);
        if matches!(known, Durability::Below(_)) && end.last == Some(Unit::BLANK) {
            // Nothing but blanks is left.
            state.reset()?;
        }
        state.settle_ext(end.last)?;
        Ok(former_last)
    }

    /// The first unit in the files, unless it is number 0 or stands for none.
    pub(crate) fn head(&self) -> Result<Option<Head>, LogError> {
        let files = Arc::clone(&self.state.lock().units.files);
        let Some(first) = files.first_offset().filter(|first| *first > 0) else { return Ok(None) };
        let unit = read_unit(&files, first)?.filter(|unit| unit.is_valid() && *unit != Unit::BLANK);
        Ok(unit.map(|unit| Head { queue_offset: first as i64 / UNIT_BYTES as i64, unit }))
    }

    /// Closes a gap between the files, which no crash leaves, if there is one: see [`Kept`]. `log_start` is the start of the
    /// commit log; nothing is removed yet if all must go.
    pub(crate) fn close_gap(&self, log_start: i64) -> Result<Kept, LogError> {
        let mut state = self.state.lock();
        let Some((_, behind)) = state.units.files.last_gap() else { return Ok(Kept::All) };
        let unit = read_unit(&state.units.files, behind)?;
        let has_gap_expired =
            unit.is_some_and(|unit| unit.is_valid() && unit != Unit::BLANK && unit.physical_offset <= log_start);
        if !has_gap_expired {
            return Ok(Kept::Nothing);
        }
        state.units.files_mut()?.remove_before(behind)?;
        Ok(Kept::Behind)
    }

    /// Removes all units; the queue restarts at the offset found in the log.
    pub(crate) fn clear(&self) -> Result<(), LogError> {
        let mut state = self.state.lock();
        state.max_physical_offset = -1;
        state.reset()
    }

    /// Removes all units of messages at or after `physical_offset`; returns whether there were any.
    /// (`ConsumeQueue#truncateDirtyLogicFiles`)
    pub(crate) fn truncate(&self, physical_offset: i64) -> Result<bool, LogError> {
        let (min, max) = self.offsets();
        if self.max_physical_offset() <= physical_offset {
            return Ok(false);
        }
        let cut = self.bisect(physical_offset, min, max)?;
        if cut == max {
            // The last unit is damaged. It must not make later messages seem to be older ones.
            self.state.lock().max_physical_offset = physical_offset;
            return Ok(false);
        }
        let last = if cut > min { self.unit_at(cut - 1)? } else { None };
        let mut state = self.state.lock();
        let state = &mut *state;
        state.units.truncate(cut * UNIT_BYTES as i64)?;
        let last = last.filter(|last| *last != Unit::BLANK);
        state.max_physical_offset = last.map_or(-1, Unit::end);
        if last.is_none() {
            // Nothing but blanks is left.
            state.reset()?;
        }
        state.settle_ext(last)?;
        Ok(true)
    }

    /// As [`truncate`](Queue::truncate), while others read the queue.
    pub(crate) fn cut(&self, log_start: i64, log_end: i64) -> Result<(), LogError> {
        let (_nobody_writes, _nor_syncs) = (self.writing.lock(), self.syncing.lock());
        {
            // Expired units count too, or a queue that keeps only those would start again at offset 0.
            let mut state = self.state.lock();
            state.min_position = state.units.files.first_offset().map_or(state.min_position, |first| first as i64);
        }
        loop {
            match self.truncate(log_end) {
                // A reader holds the files for one read.
                Err(LogError::InUse { .. }) => std::thread::yield_now(),
                Err(error) => return Err(error),
                Ok(_) => return self.correct_min_offset(log_start),
            }
        }
    }

    /// Moves the min offset to the first message at or after `physical_offset`, the start of the commit log.
    /// (`ConsumeQueue#correctMinOffset`)
    pub(crate) fn correct_min_offset(&self, physical_offset: i64) -> Result<(), LogError> {
        let (min, max) = self.offsets();
        let is_first = |unit: Unit| unit != Unit::BLANK && unit.physical_offset >= physical_offset;
        if min == max || self.unit_at(min)?.is_some_and(is_first) {
            return Ok(());
        }
        let first = self.first_at_or_behind(physical_offset, min, max)?;
        let mut state = self.state.lock();
        state.min_position = state.min_position.max(first * UNIT_BYTES as i64);
        Ok(())
    }

    /// First offset in `low..high` whose message starts at or after `physical_offset`. A damaged unit or a blank can mislead the search
    /// to a later one, and messages before the result are dropped, so the units before it have to agree.
    pub(crate) fn first_at_or_behind(&self, physical_offset: i64, low: i64, mut high: i64) -> Result<i64, LogError> {
        loop {
            let first = self.bisect(physical_offset, low, high)?;
            let (mut agreeing, mut later) = (0, None);
            for offset in (low.max(first - MAX_PASSED_UNITS)..first).rev() {
                let Some(unit) = self.unit_at(offset)? else { break };
                if unit.is_valid() && unit != Unit::BLANK {
                    later = (unit.physical_offset >= physical_offset).then_some(offset);
                    agreeing += 1;
                }
                if later.is_some() || agreeing == 2 {
                    break;
                }
            }
            let Some(later) = later else { return Ok(first) };
            high = later;
        }
    }

    /// Blanks lie before everything.
    fn bisect(&self, physical_offset: i64, mut low: i64, mut high: i64) -> Result<i64, LogError> {
        while low < high {
            let middle = low + (high - low) / 2;
            if self.unit_at(middle)?.is_some_and(|unit| unit == Unit::BLANK || unit.physical_offset < physical_offset) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }
}

impl State {
    fn reset(&mut self) -> Result<(), LogError> {
        self.units.clear()?;
        self.min_position = 0;
        let Some(ext) = &mut self.ext else { return Ok(()) };
        ext.units.clear()
    }

    fn settle_ext(&mut self, last: Option<Unit>) -> Result<(), LogError> {
        if self.units.end() <= 0 {
            return Ok(());
        }
        let Some(ext) = &mut self.ext else { return Ok(()) };
        ext.settle(last.map(|last| last.tags_code))
    }
}

/// Finds the end of the units whose records start before `below`, and repairs one whose flipped bit would end them
/// early.
fn end_of_durable_units(
    files: &Segments,
    below: i64,
    is_unit_of: impl Fn(i64, Unit) -> Result<bool, LogError>,
) -> Result<End, LogError> {
    let is_below = |unit: Unit| unit.physical_offset < below;
    loop {
        let (found, is_near) = search(files, is_below)?;
        // Bytes past the end are arbitrary, so a long search may have been misled.
        let is_certain = match found.last {
            Some(last) if !is_near => is_unit_of(found.position as i64 / UNIT_BYTES as i64 - 1, last)?,
            _ => true,
        };
        let end = if is_certain { found } else { scan(files, is_below)? };
        let Some(repaired) = flipped_unit(files, &end, below, &is_unit_of)? else { return Ok(end) };
        files.write(end.position, &repaired.encode())?;
    }
}

/// The last unit in some files, with its offset.
fn last_unit(files: &Segments) -> Result<Option<(i64, Unit)>, LogError> {
    let (end, _) = search(files, |_| true)?;
    Ok(end.last.map(|unit| (end.position as i64 / UNIT_BYTES as i64 - 1, unit)))
}

/// What the unit after `end` should be, if one flipped bit hides that its record lies before `below`. No scan would bring it back.
fn flipped_unit(
    files: &Segments,
    end: &End,
    below: i64,
    is_unit_of: impl Fn(i64, Unit) -> Result<bool, LogError>,
) -> Result<Option<Unit>, LogError> {
    let Some(unit) = read_unit(files, end.position)?.filter(|unit| unit.physical_offset != 0 || unit.size != 0) else {
        return Ok(None);
    };
    let after = end.last.map_or(-1, |last| last.physical_offset);
    let moved = (0..64).map(|bit| Unit { physical_offset: unit.physical_offset ^ 1 << bit, ..unit });
    // Any size will do until a check repairs it.
    for other in moved.chain([Unit { size: unit.size.max(SMALLEST_RECORD_BYTES as i32), ..unit }]) {
        let is_possible = other != unit && other.is_valid() && (after + 1..below).contains(&other.physical_offset);
        if is_possible && is_unit_of(end.position as i64 / UNIT_BYTES as i64, other)? {
            return Ok(Some(other));
        }
    }
    Ok(None)
}

/// Reads on from the start of the third last file, to the first unit that does not follow the one before or is not
/// `accepted`.
fn scan(files: &Segments, accepted: impl Fn(Unit) -> bool) -> Result<End, LogError> {
    let segments = files.segments();
    let first = segments.first().map_or(0, |first| first.base());
    let start = segments.iter().rev().take(3).next_back().map_or(first, |start| start.base());
    let mut end = follow(files, start, &accepted)?;
    if end.position == start && start > first {
        // The third last file is empty: not left by any crash, but its predecessor may still be whole.
        end.last = read_unit(files, start - UNIT_BYTES as u64)?.filter(|unit| unit.is_valid());
        if end.last.is_some_and(|last| !accepted(last)) {
            end = follow(files, first, &accepted)?;
        }
    }
    Ok(end)
}

/// Goes from unit to unit.
fn follow(files: &Segments, start: u64, accepted: impl Fn(Unit) -> bool) -> Result<End, LogError> {
    let mut end = End { position: start, last: None };
    let mut buffer = vec![0; CHUNK_BYTES];
    while end.position < files.end_of_files() {
        let left = files.end_of_files() - end.position;
        let left = usize::try_from(left).map_or(buffer.len(), |left| left.min(buffer.len()));
        let bytes = buffer.get_mut(..left).unwrap_or_default();
        if !files.read(end.position, bytes)? || !follow_in(bytes, &mut end, &accepted) {
            break;
        }
    }
    Ok(end)
}

/// Moves `end` over the units in `bytes`; false if it met one that does not belong there.
fn follow_in(bytes: &[u8], end: &mut End, accepted: impl Fn(Unit) -> bool) -> bool {
    for bytes in bytes.as_chunks().0 {
        let unit = Unit::decode(bytes);
        // Compare with the previous start, not its end, so that a corrupt length affects only that message.
        let follows = end.last.is_none_or(|last| unit.physical_offset > last.physical_offset || last == Unit::BLANK);
        if !unit.is_valid() || !follows || !accepted(unit) {
            return false;
        }
        end.last = Some(unit);
        end.position += UNIT_BYTES as u64;
    }
    true
}

/// Finds the end of the `accepted` units, assuming that none follows it. Also returns whether it is close enough to a
/// file's start that all units in between were read.
fn search(files: &Segments, accepted: impl Fn(Unit) -> bool) -> Result<(End, bool), LogError> {
    let accepted = |unit: Unit| unit.is_valid() && accepted(unit);
    let mut first = 0;
    for segment in files.segments().iter().rev() {
        first = segment.base();
        files.expect_random_reads(first, true)?;
        let found = search_file(files, first, accepted)?;
        files.expect_random_reads(first, false)?;
        if let Some(found) = found {
            return Ok(found);
        }
    }
    Ok((End { position: first, last: None }, true))
}

/// Looks near the start of the file that starts at `first`, then uses binary search. `None` if it has no unit.
fn search_file(files: &Segments, first: u64, accepted: impl Fn(Unit) -> bool) -> Result<Option<(End, bool)>, LogError> {
    let segment_bytes = files.segment_bytes();
    let mut near = [0; NEAR_BYTES];
    let len = usize::try_from(segment_bytes).map_or(NEAR_BYTES, |len| len.min(NEAR_BYTES));
    let near = near.get_mut(..len).unwrap_or_default();
    files.read(first, near)?;
    let mut end = End { position: first, last: None };
    let goes_on = follow_in(near, &mut end, &accepted);
    if end.last.is_none() {
        return Ok(None);
    }
    if !goes_on {
        return Ok(Some((end, true)));
    }
    let unit_bytes = UNIT_BYTES as u64;
    let (mut low, mut high) = (end.position / unit_bytes, (first + segment_bytes) / unit_bytes);
    let is_near = low == high;
    while low < high {
        let middle = low + (high - low) / 2;
        let position = middle * unit_bytes;
        // Elsewhere the question costs more than the read.
        let is_hole = cfg!(target_os = "linux") && !files.may_have_data(position)?;
        let unit = if is_hole { None } else { read_unit(files, position)? };
        match unit.filter(|unit| accepted(*unit)) {
            Some(unit) => {
                end.last = Some(unit);
                low = middle + 1;
            }
            None => high = middle,
        }
    }
    end.position = low * unit_bytes;
    Ok(Some((end, is_near)))
}

fn read_unit(files: &Segments, position: u64) -> Result<Option<Unit>, LogError> {
    let mut bytes = [0; UNIT_BYTES];
    Ok(files.read(position, &mut bytes)?.then(|| Unit::decode(&bytes)))
}
