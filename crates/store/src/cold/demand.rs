//! Decides between narrow and wide reads, by how much the readers of a part of the log want together.
//!
//! A narrow read asks the disk for the pages of its records. A wide one leaves it to the kernel, which reads hundreds
//! of kilobytes around each page. That is cheaper once the readers would ask for most of those bytes anyway, or make
//! so many requests that the disk takes as long.

use std::collections::HashMap;
use std::ops::Range;

/// What a disk reads in the time of one request. A volume with 3,000 requests and 125 MB a second has about this.
const REQUEST_BYTES: u64 = 32 * 1024;
/// Readers within the same part of this size are likely to find each other's pages.
const REGION_BYTES: u64 = 1 << 30;
/// Wide reads are chosen once narrow ones would take this share of their time.
const WIDE_FROM_SHARE: f64 = 0.8;
/// So many single reads in a row that miss the cache close to each other are taken for a scan.
const SCAN_READS: u64 = 8;
/// After so many single reads in a row have found their pages, preparing them costs more than the wide read of a rare miss.
const HITS_UNTIL_CACHED: u32 = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Width {
    Narrow,
    Wide,
}

/// The parts of the log in which reads have missed the cache.
#[derive(Debug, Default)]
pub(super) struct Demand {
    regions: HashMap<u64, Region>,
}

/// A share is the time of narrow reads, as a part of the time that a wide read of the whole region takes.
#[derive(Debug, Default)]
pub(super) struct Region {
    /// Of all readers.
    share: f64,
    /// By the slot of their queue.
    queues: HashMap<u32, QueueReader>,
    /// The position of the first of the latest single reads that lie close together, and their number.
    scan: (u64, u64),
    /// The single reads since the last miss of any reader.
    single_hits: u32,
}

#[derive(Debug, Default)]
struct QueueReader {
    share: f64,
    /// The offsets that it has last read, with those that were requested ahead of it.
    requested: Range<i64>,
}

impl Demand {
    /// The region of a position, if a read has missed the cache there, as `is_miss` says of this one.
    pub(super) fn region_at(&mut self, position: u64, is_miss: bool) -> Option<&mut Region> {
        let number = position / REGION_BYTES;
        if !is_miss {
            return self.regions.get_mut(&number);
        }
        let region = self.regions.entry(number).or_default();
        region.single_hits = 0;
        Some(region)
    }
}

impl Region {
    pub(super) fn width(&self) -> Width {
        if self.share >= WIDE_FROM_SHARE { Width::Wide } else { Width::Narrow }
    }

    /// Whether a single read is likely enough to miss that it should be prepared.
    pub(super) fn may_miss_single(&self) -> bool {
        self.single_hits < HITS_UNTIL_CACHED
    }

    /// Notes a single read that has found its first page.
    pub(super) fn note_single_hit(&mut self) -> Width {
        self.single_hits = self.single_hits.saturating_add(1);
        self.width()
    }

    /// Notes a miss of a reader whose next records are unknown. Such reads count by what they have cost so far.
    pub(super) fn note_single(&mut self, position: u64) -> Width {
        let (first, count) = self.scan;
        let is_close = count > 0 && position.abs_diff(first) <= SCAN_READS * REQUEST_BYTES;
        self.scan = if is_close { (first, count + 1) } else { (position, 1) };
        self.share += REQUEST_BYTES as f64 / REGION_BYTES as f64;
        if self.scan.1 > SCAN_READS { Width::Wide } else { self.width() }
    }

    /// Notes a miss of a queue's reader, which is expected to go on with this [share](share_of).
    pub(super) fn note_queue(&mut self, slot: u32, share: f64) -> Width {
        let reader = self.queues.entry(slot).or_default();
        self.share += share - reader.share;
        reader.share = share;
        self.width()
    }

    /// Up to which offset a queue's records were requested, if a read from `offset` continues an earlier one.
    pub(super) fn requested_to(&self, slot: u32, offset: i64) -> Option<i64> {
        let Range { start, end } = self.queues.get(&slot)?.requested;
        (start..=end).contains(&offset).then_some(end)
    }

    pub(super) fn note_requested(&mut self, slot: u32, offsets: Range<i64>) {
        self.queues.entry(slot).or_default().requested = offsets;
    }
}

/// The share of a reader of these records, which are in the order of the log.
pub(super) fn share_of(records: &[Range<u64>]) -> f64 {
    let (mut cost, mut span) = (0_u64, 0_u64);
    for (record, next) in records.iter().zip(records.iter().skip(1)) {
        let distance = next.start.saturating_sub(record.start);
        cost += distance.min(record.end - record.start + REQUEST_BYTES);
        span += distance;
    }
    cost as f64 / span.max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD_BYTES: u64 = 1_300;

    /// The share of a queue that has every `nth` record of the log.
    fn share_of_every(nth: u64, record_bytes: u64) -> f64 {
        let starts = (0..100).map(|index| index * nth * record_bytes);
        share_of(&starts.map(|start| start..start + record_bytes).collect::<Vec<_>>())
    }

    fn width_of_queues(count: u32, share: f64) -> Width {
        let mut region = Region::default();
        (0..count).for_each(|slot| _ = region.note_queue(slot, share));
        region.width()
    }

    #[test]
    fn the_queues_that_are_read_count_together() {
        let share = share_of_every(800, RECORD_BYTES);
        assert_eq!([8, 80].map(|count| width_of_queues(count, share)), [Width::Narrow, Width::Wide]);
        assert_eq!(width_of_queues(1, share_of_every(1, RECORD_BYTES)), Width::Wide);
    }

    #[test]
    fn the_same_part_of_the_log_is_read_wide_in_small_records_and_narrow_in_large_ones() {
        let widths = [100, 100_000].map(|bytes| width_of_queues(1, share_of_every(50, bytes)));
        assert_eq!(widths, [Width::Wide, Width::Narrow]);
    }

    #[test]
    fn a_queue_counts_once_and_by_its_latest_share() {
        let mut region = Region::default();
        let widths = [0.5, 0.5, 1.0, 0.1].map(|share| region.note_queue(7, share));
        assert_eq!(widths, [Width::Narrow, Width::Narrow, Width::Wide, Width::Narrow]);
    }

    #[test]
    fn single_reads_become_wide_in_a_scan_or_once_they_have_cost_as_much() {
        let first_wide = |step: u64| {
            let mut region = Region::default();
            (0..40_000).position(|index| region.note_single(index * step % REGION_BYTES) == Width::Wide)
        };
        assert_eq!([4_096, 1_000_003].map(first_wide), [Some(8), Some(26_214)]);
    }

    #[test]
    fn single_reads_count_as_cached_after_many_hits_until_the_next_miss() {
        let mut demand = Demand::default();
        let region = demand.region_at(5, true).unwrap();
        (1..HITS_UNTIL_CACHED).for_each(|_| _ = region.note_single_hit());
        assert!(region.may_miss_single());
        region.note_single_hit();
        assert!(!demand.region_at(6, false).unwrap().may_miss_single());
        assert!(demand.region_at(7, true).unwrap().may_miss_single());
    }

    #[test]
    fn a_region_is_known_from_its_first_miss_on() {
        let mut demand = Demand::default();
        let known = [(5, false), (5, true), (6, false), (REGION_BYTES, false)]
            .map(|(position, is_miss)| demand.region_at(position, is_miss).is_some());
        assert_eq!(known, [false, true, true, false]);
    }
}
