//! Reads of records that have left the page cache.
//!
//! All topics share the log, and the kernel answers a page fault with a wide read. So the reader of a small topic would
//! load most of the log. Instead it asks for exactly its pages beforehand, unless [wide reads](demand) are cheaper.
//! That only changes what the disk does: the read itself, and its checks, are the same in both cases.

mod demand;

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::event_loop;
use rocketmq_log::LogError;

use crate::get::MessageFilter;
use crate::integrity::Checker;
use crate::queue::Queue;
use crate::queue::ext::is_address;
use crate::record::record_head;
use crate::unit::{UNIT_BYTES, Unit};
use demand::{Demand, Region, Width, share_of};

/// The end of the log that counts as cached, until a read finds otherwise.
const RECENT_BYTES: u64 = 64 * 1024 * 1024;
/// The most bytes of old records that a thread which must not wait reads at a time. More would hold it up too.
const MAX_CACHED_READ_BYTES: u64 = 256 * 1024;
/// The entries and bytes that are requested ahead of a reader that goes through a queue.
const AHEAD_UNITS: usize = 128;
const AHEAD_BYTES: usize = 4 * 1024 * 1024;
/// What is requested of a single record before its size is known.
const FIRST_BYTES: u64 = 2_048;
/// Records that are further apart than this on average would each cost a wide read.
const SPARSE_GAP_BYTES: u64 = 32 * 1024;
/// A probe of the cache is a system call. Of single and dense reads, the first in each round of housekeeping make one,
/// and after those only a sample.
const PROBES_IN_ROUND: u32 = 1_024;
const PROBE_SAMPLE: u32 = 64;
/// The demand is forgotten after this time, because readers leave and their pages are evicted.
const MEMORY: Duration = Duration::from_secs(60);

/// What a store knows about the parts of its log that are not cached.
#[derive(Debug, Default)]
pub(crate) struct ColdReads {
    demand: Mutex<Demand>,
    /// Saves the lock while every read finds its pages.
    has_demand: AtomicBool,
    /// The uptime at which the demand was last forgotten.
    forgotten_at: Mutex<Duration>,
    /// Nothing before this position is recent, because a recent record was not cached when the log ended here.
    evicted_to: AtomicU64,
    /// The single and dense reads of this round.
    reads: AtomicU32,
}

/// The entries of a queue that a read is about to go through.
#[derive(Clone, Copy)]
pub(crate) struct Upcoming<'a> {
    pub(crate) queue: &'a Queue,
    pub(crate) offset: i64,
    pub(crate) units: &'a [[u8; UNIT_BYTES]],
    pub(crate) filter: Option<&'a dyn MessageFilter>,
    /// The read ends after so many bytes of records.
    pub(crate) max_bytes: usize,
}

impl Upcoming<'_> {
    /// Whether the read looks at a unit's record. Otherwise it needs only its checksum.
    fn wants(&self, unit: Unit) -> bool {
        self.filter.is_none_or(|filter| filter.matches(unit.tags_code))
    }

    /// How many of these units a read of `max_bytes` gets to; at least the first.
    fn count_within(&self, units: &[[u8; UNIT_BYTES]], max_bytes: usize) -> usize {
        let mut bytes = 0_usize;
        let fits = |unit: &Unit| {
            bytes = bytes.saturating_add(if self.wants(*unit) { unit.size.max(0) as usize } else { 0 });
            bytes <= max_bytes
        };
        units.iter().map(Unit::decode).take_while(fits).count().max(1).min(units.len())
    }

    fn records_of(&self, units: &[[u8; UNIT_BYTES]]) -> Vec<Range<u64>> {
        units.iter().map(Unit::decode).filter(|unit| self.wants(*unit)).filter_map(place_of).collect()
    }
}

/// Where the record of a unit is. A damaged unit may name any place, which only wastes a request.
fn place_of(unit: Unit) -> Option<Range<u64>> {
    (unit.is_valid() && !unit.is_stand_in()).then(|| unit.physical_offset as u64..unit.end() as u64)
}

impl ColdReads {
    /// Records before this position are old: they may have to come from the disk.
    pub(crate) fn recent_from(&self, log_end: u64) -> u64 {
        log_end.saturating_sub(RECENT_BYTES).max(self.evicted_to.load(Ordering::Relaxed).min(log_end))
    }

    /// Asks the kernel whether the record at a position is cached.
    pub(crate) fn probe(&self, checker: &mut Checker<'_>, position: u64) -> bool {
        let (is_cached, log_end) = (checker.log.is_cached(position), checker.log.end());
        // What a read brings back now says nothing about the records after it, so none of them is recent any more.
        if !is_cached && position >= self.recent_from(log_end) {
            self.evicted_to.store(log_end, Ordering::Relaxed);
        }
        is_cached
    }

    /// Whether a read of a queue is small, and is known to need no disk.
    pub(crate) fn is_quick(&self, checker: &mut Checker<'_>, read: Upcoming<'_>) -> bool {
        let units = &read.units[..read.count_within(read.units, read.max_bytes)];
        // Any other unit leads to further files.
        let is_plain = |unit: Unit| place_of(unit).is_some() && (read.filter.is_none() || !is_address(unit.tags_code));
        let positions = || units.iter().map(|unit| Unit::decode(unit).physical_offset as u64);
        // Where reads miss the cache, each has to request the pages of the next.
        if !units.iter().map(Unit::decode).all(is_plain)
            || positions().next().is_some_and(|first| self.may_be_cold(checker, first, |_| true))
        {
            return false;
        }
        let records = read.records_of(units);
        records.iter().map(|record| record.end - record.start).sum::<u64>() <= MAX_CACHED_READ_BYTES
            && checker.log.are_known_cached(records)
            && checker.slots.are_known_cached(positions())
    }

    /// Prepares a read of a queue.
    pub(crate) fn before_units(&self, checker: &mut Checker<'_>, read: Upcoming<'_>) -> Result<(), LogError> {
        if event_loop::is_current() {
            return Ok(());
        }
        let units = &read.units[..read.count_within(read.units, read.max_bytes)];
        let mut decoded = units.iter().map(Unit::decode).filter(|unit| place_of(*unit).is_some());
        let Some(first) = decoded.clone().next() else { return Ok(()) };
        // The last, because the requests ahead of an earlier read may have covered the others.
        let wanted = decoded.clone().rfind(|unit| read.wants(*unit));
        let position = wanted.or_else(|| decoded.next_back()).unwrap_or(first).physical_offset as u64;
        let is_sparse = position.saturating_sub(first.physical_offset as u64) > units.len() as u64 * SPARSE_GAP_BYTES;
        let may_be_cold = self.may_be_cold(checker, position, |_| true);
        if !may_be_cold && !is_sparse && !self.is_sampled() {
            return Ok(());
        }
        let is_cached =
            if wanted.is_some() { self.probe(checker, position) } else { checker.slots.is_cached(position) };
        if is_cached && !may_be_cold {
            return Ok(());
        }
        self.request_units(checker, Upcoming { units, ..read }, position, !is_cached)
    }

    /// A hit counts too where others have missed: a neighbor may have brought in only the page that was probed.
    fn request_units(
        &self,
        checker: &mut Checker<'_>,
        read: Upcoming<'_>,
        position: u64,
        is_miss: bool,
    ) -> Result<(), LogError> {
        let (slot, count) = (read.queue.slot().index, read.units.len());
        let mut units = read.units.to_vec();
        if is_miss {
            units.resize(count + AHEAD_UNITS, [0; UNIT_BYTES]);
            let ahead = read.queue.read(read.offset + count as i64, &mut units[count..])?;
            units.truncate(count + ahead);
        }
        let share = share_of(&read.records_of(&units));
        let with_ahead = count + read.count_within(&units[count..], AHEAD_BYTES);

        let mut demand = self.demand.lock();
        self.has_demand.fetch_or(is_miss, Ordering::Relaxed);
        let Some(region) = demand.region_at(position, is_miss) else { return Ok(()) };
        let requested_to = region.requested_to(slot, read.offset);
        let width = match (is_miss, requested_to) {
            (false, _) => region.width(),
            (true, None) if count == 1 => region.note_single(position),
            (true, _) => region.note_queue(slot, share),
        };
        // A read that continues none may be the only one, so nothing is requested ahead of it.
        let (from, to) = requested_to.map_or((0, count), |to| ((to - read.offset) as usize, with_ahead));
        let to = if width == Width::Narrow { to } else { count };
        region.note_requested(slot, read.offset..read.offset + from.max(to) as i64);
        drop(demand);

        if let (Width::Narrow, Some(units)) = (width, units.get(from..to)) {
            let places = units.iter().map(Unit::decode).filter_map(place_of);
            checker.slots.request(places.map(|place| place.start));
            checker.log.request(read.records_of(units));
        }
        Ok(())
    }

    /// Prepares a read of the record at a position, which may come from a client.
    pub(crate) fn before_record(&self, checker: &mut Checker<'_>, position: i64) -> Result<(), LogError> {
        let Ok(at) = u64::try_from(position) else { return Ok(()) };
        let may_be_cold = self.may_be_cold(checker, at, Region::may_miss_single);
        if event_loop::is_current() || !(may_be_cold || self.is_sampled()) {
            return Ok(());
        }
        let is_miss = !self.probe(checker, at);
        if !is_miss && !may_be_cold {
            return Ok(());
        }
        let width = {
            let mut demand = self.demand.lock();
            self.has_demand.fetch_or(is_miss, Ordering::Relaxed);
            let region = demand.region_at(at, is_miss);
            region.map(|region| if is_miss { region.note_single(at) } else { region.note_single_hit() })
        };
        if width != Some(Width::Narrow) {
            return Ok(());
        }
        checker.slots.request([at]);
        checker.log.request(std::iter::once(at..at + FIRST_BYTES));
        let size = record_head(&mut checker.log, position)?.map_or(0, |head| head.size.max(0) as u64);
        checker.log.request((size > FIRST_BYTES).then_some(at..at + size));
        Ok(())
    }

    /// Whether reads have lately missed the cache near a position, and this one `may_miss` there too.
    fn may_be_cold(&self, checker: &Checker<'_>, position: u64, may_miss: fn(&Region) -> bool) -> bool {
        self.has_demand.load(Ordering::Relaxed)
            && position < self.recent_from(checker.log.end())
            && self.demand.lock().region_at(position, false).is_some_and(|region| may_miss(region))
    }

    /// Concurrent readers may lose counts, which saves an atomic operation and harms nothing.
    fn is_sampled(&self) -> bool {
        let reads = self.reads.load(Ordering::Relaxed);
        self.reads.store(reads.wrapping_add(1), Ordering::Relaxed);
        reads < PROBES_IN_ROUND || reads.is_multiple_of(PROBE_SAMPLE)
    }

    /// To be called in each round of housekeeping.
    pub(crate) fn begin_round(&self, uptime: Duration, log_end: u64) {
        self.reads.store(0, Ordering::Relaxed);
        // What is appended after a truncation is recent.
        self.evicted_to.fetch_min(log_end, Ordering::Relaxed);
        let mut forgotten_at = self.forgotten_at.lock();
        if uptime >= *forgotten_at + MEMORY {
            *forgotten_at = uptime;
            let mut demand = self.demand.lock();
            *demand = Demand::default();
            self.has_demand.store(false, Ordering::Relaxed);
        }
    }
}
