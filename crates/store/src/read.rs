//! Reading: by queue offset, by commit log offset, by time.

use rocketmq_codec::message::RecordParts;
use rocketmq_log::LogError;

use crate::cold::{ColdReads, Upcoming};
use crate::get::{GetResult, GetStatus, MessageFilter};
use crate::integrity::{Checker, Integrity, Suspect};
use crate::queue::Queue;
use crate::queue::ext::Window;
use crate::unit::{UNIT_BYTES, Unit};
use crate::{SizeLimits, StoreError};

/// Units read from a queue at a time.
const CHUNK_UNITS: usize = 64;
/// The most units that a quick read goes through.
const MAX_QUICK_UNITS: i64 = 4 * CHUNK_UNITS as i64;

/// Records are far apart, so upcoming ones are prefetched: how many units ahead, and how many bytes of each.
#[derive(Debug, Clone, Copy)]
struct Prefetch {
    units: usize,
    bytes: usize,
}

/// The hardware prefetcher handles the rest of the record, if it is read at all.
const PREFETCH_HEADS: Prefetch = Prefetch { units: 6, bytes: 128 };

/// A check begins with the lengths at both ends of a record, so a usual one is fetched whole. The CPU limits its
/// outstanding fetches, so that is done for few records.
const PREFETCH_WHOLE: Prefetch = Prefetch { units: 2, bytes: PREFETCHED_RECORD_BYTES };
pub(crate) const PREFETCHED_RECORD_BYTES: usize = 1_536;

/// Most bytes a get may return whatever is configured or requested (`DefaultMessageStore#MAX_PULL_MSG_SIZE`).
const MAX_PULL_BYTES: usize = 128 << 20;

/// What a get asks for.
#[derive(Clone, Copy)]
pub(crate) struct Get<'a> {
    pub(crate) offset: i64,
    pub(crate) max_count: usize,
    pub(crate) max_bytes: usize,
    pub(crate) filter: Option<&'a dyn MessageFilter>,
    /// Messages from this position of the commit log on are not returned yet.
    pub(crate) log_end: i64,
    /// It fails with [`StoreError::NotQuick`] unless it is small, and known to need no disk.
    pub(crate) is_quick: bool,
}

/// State of the loop over the units.
struct Loop<'a> {
    integrity: &'a Integrity,
    queue: &'a Queue,
    /// The request, capped by the configured limits.
    get: Get<'a>,
    result: GetResult,
    /// The start of the log, once a unit has pointed below it.
    expired_below: Option<i64>,
    /// For a filter.
    ext: Window,
}

/// The result of a get before anything is read: `NoMatchedMessage` if the queue has its offset. Also returns the offset at which a
/// scan stops, and the request within the configured limits. (`DefaultMessageStore#getMessage`)
pub(crate) fn begin<'a>(
    limits: &SizeLimits,
    (min_offset, max_offset): (i64, i64),
    get: Get<'a>,
) -> (GetResult, i64, Get<'a>) {
    let offset = get.offset;
    let (status, next_begin_offset) = if max_offset == 0 {
        (GetStatus::NoMessageInQueue, 0)
    } else if offset < min_offset {
        (GetStatus::OffsetTooSmall, min_offset)
    } else if offset == max_offset {
        (GetStatus::OffsetOverflowOne, offset)
    } else if offset > max_offset {
        (GetStatus::OffsetOverflowBadly, max_offset)
    } else {
        (GetStatus::NoMatchedMessage, offset)
    };
    let result = GetResult { min_offset, max_offset, ..GetResult::empty(status, next_begin_offset) };
    let scan_units =
        limits.max_filter_message_bytes().max(get.max_count.saturating_mul(UNIT_BYTES)).div_ceil(UNIT_BYTES);
    let scan_end = offset.saturating_add(i64::try_from(scan_units).unwrap_or(i64::MAX)).min(max_offset);
    let max_bytes = get.max_bytes.clamp(100, MAX_PULL_BYTES).min(limits.max_transfer_bytes());
    (result, scan_end, Get { max_bytes, ..get })
}

/// Continues after [`begin`]: passes intact messages from the log to `each`.
pub(crate) fn get(
    integrity: &Integrity,
    cold: &ColdReads,
    queue: &Queue,
    get: Get<'_>,
    scan_end: i64,
    result: GetResult,
    mut each: impl FnMut(&RecordParts<'_>),
) -> Result<GetResult, StoreError> {
    let units_per_file = queue.units_per_file();
    let file_end = get.offset - get.offset % units_per_file + units_per_file;
    let scan_end = scan_end.min(file_end);
    let mut state = Loop { integrity, queue, get, result, expired_below: None, ext: Window::default() };
    let mut checker = integrity.checker();
    let mut buffer = [[0; UNIT_BYTES]; CHUNK_UNITS];
    // A filter skips most records based on their units alone.
    let prefetch = if get.filter.is_none() { PREFETCH_WHOLE } else { PREFETCH_HEADS };
    'chunks: while state.result.next_begin_offset < scan_end && !state.has_all() {
        // Without a filter, read only as many units as are needed.
        let wanted = if get.filter.is_none() { (state.get.max_count - state.result.count).max(1) } else { CHUNK_UNITS };
        let next = state.result.next_begin_offset;
        let wanted = wanted.min(CHUNK_UNITS).min(usize::try_from(scan_end - next).unwrap_or(CHUNK_UNITS));
        if get.is_quick && (next - get.offset >= MAX_QUICK_UNITS || !queue.are_cached(next, wanted)) {
            return Err(StoreError::NotQuick);
        }
        let read = queue.read(next, &mut buffer[..wanted])?;
        if read == 0 {
            // The units have expired meanwhile, or the offset lies in a gap between the archive and the log.
            let first = queue.min_offset();
            if next < first {
                let gone =
                    GetResult { status: GetStatus::MessageWasRemoving, next_begin_offset: first, ..state.result };
                return Ok(if state.result.count > 0 { state.result } else { gone });
            }
            return Ok(GetResult { status: GetStatus::OffsetFoundNull, next_begin_offset: file_end, ..state.result });
        }
        let max_bytes = get.max_bytes.saturating_sub(state.result.bytes);
        let upcoming = Upcoming { queue, offset: next, units: &buffer[..read], filter: get.filter, max_bytes };
        if get.is_quick && !cold.is_quick(&mut checker, upcoming) {
            return Err(StoreError::NotQuick);
        }
        cold.before_units(&mut checker, upcoming)?;
        for (index, bytes) in buffer[..read].iter().enumerate() {
            let from = if index == 0 { 0 } else { index + prefetch.units };
            let to = index + 1 + prefetch.units;
            for ahead in buffer[from.min(read)..to.min(read)].iter().map(Unit::decode) {
                checker.prefetch(ahead.physical_offset, prefetch.bytes.min(ahead.size as usize));
            }
            if !state.take(&mut checker, Unit::decode(bytes), &mut each)? {
                break 'chunks;
            }
        }
    }
    Ok(state.result)
}

impl Loop<'_> {
    /// Whether the requested count is reached; one message is always allowed.
    fn has_all(&self) -> bool {
        self.result.count > 0 && self.result.count >= self.get.max_count
    }

    /// Handles the unit at `next`; false when the result is full before it.
    fn take(
        &mut self,
        checker: &mut Checker<'_>,
        unit: Unit,
        each: &mut impl FnMut(&RecordParts<'_>),
    ) -> Result<bool, StoreError> {
        let size = usize::try_from(unit.size).unwrap_or(0);
        if self.has_all() || self.result.count > 0 && self.result.bytes + size > self.get.max_bytes {
            return Ok(false);
        }
        let offset = self.result.next_begin_offset;
        // A unit that points beyond the log is damaged, and must not block its queue.
        if unit.physical_offset >= self.get.log_end && unit.physical_offset < self.integrity.log.end() as i64 {
            if offset == self.get.offset {
                self.result.status = GetStatus::OffsetOverflowOne;
            }
            return Ok(false);
        }
        // Expired messages get a result of their own. Java goes on to the next message, so nobody notices the gap.
        if self.expired_below.is_some_and(|log_start| unit.physical_offset >= log_start) {
            return Ok(false);
        }
        if self.expired_below.is_some() {
            self.result.next_begin_offset += 1;
            return Ok(true);
        }
        let (place, filter, follows_damage) = ((self.queue, offset), self.get.filter, self.result.is_damaged);
        let unit =
            Unit { tags_code: filter.map_or(Ok(0), |_| self.queue.tags_code(unit.tags_code, &mut self.ext))?, ..unit };
        let is_wanted = if filter.is_some_and(|filter| !filter.matches(unit.tags_code)) {
            checker.trusts(place, unit)?.then_some(false)
        } else {
            checker.with_message(place, unit, |record| {
                let is_wanted = !follows_damage && filter.is_none_or(|filter| filter.matches_record(record.record));
                is_wanted.then(|| each(record)).is_some()
            })?
        };
        match is_wanted {
            None => return self.pass(unit),
            Some(_) if follows_damage => return Ok(false),
            Some(true) => {
                self.result.status = GetStatus::Found;
                self.result.count += 1;
                self.result.bytes += size;
            }
            Some(false) => {}
        }
        self.result.next_begin_offset += 1;
        Ok(true)
    }

    /// The unit at `next` has no intact record. Such units get a result of their own, so that their reader learns of them.
    fn pass(&mut self, unit: Unit) -> Result<bool, StoreError> {
        let (offset, integrity) = (self.result.next_begin_offset, self.integrity);
        let is_first = offset == self.get.offset;
        if integrity.is_expired((self.queue, offset), unit)? {
            if !is_first {
                return Ok(false);
            }
            self.expired_below = Some(integrity.log.start() as i64);
        } else {
            match integrity.findings.meet(Suspect::entry(self.queue, offset), Some(unit.physical_offset)) {
                Err(repairing) if is_first => return Err(repairing),
                Ok(()) if is_first || self.result.is_damaged => self.result.is_damaged = true,
                _ => return Ok(false),
            }
        }
        self.result.status = GetStatus::MessageWasRemoving;
        self.result.next_begin_offset += 1;
        Ok(true)
    }
}

/// When the message of a unit was stored.
enum StoreTime {
    At(i64),
    /// Its file was deleted: it was stored before all that are left.
    Gone,
    /// The unit or its record is damaged; use the following units.
    Damaged,
}

/// See [`Checker::time_of`].
pub(crate) fn time_of(
    cold: &ColdReads,
    checker: &mut Checker<'_>,
    place: (&Queue, i64),
    unit: Unit,
) -> Result<Option<i64>, LogError> {
    cold.before_record(checker, unit.physical_offset)?;
    checker.time_of(place, unit)
}

fn timestamp_of(
    integrity: &Integrity,
    cold: &ColdReads,
    checker: &mut Checker<'_>,
    queue: &Queue,
    offset: i64,
) -> Result<StoreTime, LogError> {
    let Some(unit) = queue.unit_at(offset)? else { return Ok(StoreTime::Gone) };
    Ok(match time_of(cold, checker, (queue, offset), unit)? {
        Some(stored) => StoreTime::At(stored),
        // Checked after the read, because files may be deleted concurrently.
        None if integrity.is_expired((queue, offset), unit)? => StoreTime::Gone,
        None => StoreTime::Damaged,
    })
}

/// The offset of a queue's first message in the log whose store timestamp `is_reached`. Timestamps never decrease along a queue, so
/// one binary search over all its units gives what Apache finds by choosing a file first. (`ConsumeQueue#getOffsetInQueueByTime`)
pub(crate) fn first_by_time(
    integrity: &Integrity,
    cold: &ColdReads,
    queue: &Queue,
    is_reached: impl Fn(i64) -> bool,
) -> Result<i64, StoreError> {
    let mut checker = integrity.checker();
    let (mut low, mut high) = queue.offsets();
    while low < high {
        let middle = low + (high - low) / 2;
        let (mut at, mut found) = (middle, StoreTime::Damaged);
        while at < high && matches!(found, StoreTime::Damaged) {
            found = timestamp_of(integrity, cold, &mut checker, queue, at)?;
            at += 1;
        }
        let is_before = match found {
            StoreTime::At(stored) => !is_reached(stored),
            StoreTime::Gone => true,
            StoreTime::Damaged => false,
        };
        if is_before {
            low = at;
        } else {
            high = middle;
        }
    }
    Ok(low)
}
