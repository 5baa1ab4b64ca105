//! Finds the original of a retry. An original has no mark, so that it costs nothing; instead a retry has the end of the log read.
//!
//! What was read is kept for a while, because a failure makes many sends retry.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rocketmq_store::{MessageStore, StoreError};

use super::STEP_BYTES;
use super::marks::{LATE_ORIGINAL_MS, Marked};

const SAMPLE_PERIOD: Duration = Duration::from_secs(1);
const MAX_SAMPLES: usize = (LATE_ORIGINAL_MS / 1_000) as usize;
/// Added to the age that a retry states.
const MARGIN_SAMPLES: usize = 2;
const CHUNK_ENTRIES: usize = 256 * 1024;
/// An entry has 32 bits for a position in its chunk.
const CHUNK_BYTES: i64 = 1 << 30;
/// 16 million messages, in 128 MiB.
const MAX_ENTRIES: usize = 64 * CHUNK_ENTRIES;
/// Each stored retry adds an entry. Sorting the chunk every time would make a burst of retries quadratic.
const MAX_UNSORTED: usize = 1024;
const KEEP_UNUSED: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Recent {
    /// The end of the log, at least [`SAMPLE_PERIOD`] apart, newest first. Ages are counted in these, so that neither a pause of the
    /// process nor the clock of an earlier master shortens the search.
    ends: VecDeque<i64>,
    sampled_at: Duration,
    /// The store time at the oldest sample, while that is the one from the start.
    opened_after_ms: i64,
    /// The positions that lie so many milliseconds before that time, at most one for each sample. Finding one takes a
    /// search of the log, which is too slow for each retry of a burst.
    before_start: BTreeMap<i64, i64>,
    /// By the position at which they start.
    chunks: BTreeMap<i64, Chunk>,
    /// What lies before was given up to stay within [`MAX_ENTRIES`].
    floor: i64,
}

#[derive(Debug)]
struct Chunk {
    end: i64,
    /// The high half of a send key, and the record's distance from the start.
    entries: Vec<u64>,
    /// How many of the first entries are sorted.
    sorted: usize,
    used_at: Duration,
}

impl Chunk {
    fn extend(&mut self, entries: Vec<u64>) {
        self.entries.extend(entries);
        if self.entries.len() - self.sorted > MAX_UNSORTED {
            // It merges the sorted part with the rest.
            self.entries.sort();
            self.sorted = self.entries.len();
        }
    }

    fn distances_of(&self, key: u64) -> impl Iterator<Item = u32> {
        let has_key = move |entry: &&u64| **entry >> 32 == key >> 32;
        let (sorted, unsorted) = self.entries.split_at(self.sorted);
        let rest = &sorted[sorted.partition_point(|entry| entry >> 32 < key >> 32)..];
        rest.iter().take_while(has_key).chain(unsorted.iter().filter(has_key)).map(|entry| *entry as u32)
    }
}

impl Recent {
    pub(super) fn new(store: &MessageStore, now: Duration) -> Self {
        let (ends, opened_after_ms) = ([store.max_physical_offset()].into(), store.last_store_timestamp());
        Self {
            ends,
            sampled_at: now,
            opened_after_ms,
            before_start: BTreeMap::new(),
            chunks: BTreeMap::new(),
            floor: 0,
        }
    }

    /// Samples the end of the log if that is due, and frees what no retry has needed for a while.
    pub(super) fn tick(&mut self, store: &MessageStore, now: Duration) {
        if now >= self.sampled_at + SAMPLE_PERIOD {
            self.ends.push_front(store.max_physical_offset());
            self.ends.truncate(MAX_SAMPLES + 1);
            self.sampled_at = now;
        }
        self.chunks.retain(|_, chunk| now < chunk.used_at + KEEP_UNUSED);
        if self.chunks.is_empty() {
            self.floor = 0;
        }
    }

    /// A position after which lies whatever was stored within the last `age_ms`.
    pub(super) fn start_of(&mut self, store: &MessageStore, age_ms: u64) -> Result<i64, StoreError> {
        let samples = usize::try_from(age_ms.div_ceil(1_000)).unwrap_or(MAX_SAMPLES);
        let samples = samples.saturating_add(MARGIN_SAMPLES).min(MAX_SAMPLES);
        if let Some(end) = self.ends.get(samples) {
            return Ok(*end);
        }
        let before_start_ms = (samples + 1 - self.ends.len()) as i64 * 1_000;
        let position = match self.before_start.entry(before_start_ms) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(unknown) => *unknown.insert(store.position_at_time(self.opened_after_ms - before_start_ms)?),
        };
        Ok(self.ends.back().map_or(position, |oldest| position.min(*oldest)))
    }

    /// Reads one step of what is missing after `from`, unless less than `tolerated` bytes are. Returns whether it has read.
    pub(super) fn read_more(
        &mut self,
        store: &MessageStore,
        (from, end): (i64, i64),
        tolerated: u64,
        now: Duration,
    ) -> Result<bool, StoreError> {
        let (mut gap, mut before, mut until) = (from.max(self.floor).max(store.min_physical_offset()), None, end);
        for (start, chunk) in self.chunks.iter_mut().filter(|(_, chunk)| chunk.end >= from) {
            if *start > gap {
                until = *start;
                break;
            }
            let has_room = chunk.entries.len() < CHUNK_ENTRIES && chunk.end - start < CHUNK_BYTES;
            (gap, before, chunk.used_at) = (gap.max(chunk.end), has_room.then_some(*start), now);
        }
        if end - gap <= tolerated as i64 {
            return Ok(false);
        }
        let (start, mut entries) = (before.unwrap_or(gap), Vec::new());
        let next = store.walk_log(gap, STEP_BYTES, |record| {
            let position = record.physical_offset();
            let distance = u32::try_from(position - start).ok().filter(|_| position < until);
            let key = Marked::of(*record).send_key();
            entries.extend(key.zip(distance).map(|(key, distance)| key >> 32 << 32 | u64::from(distance)));
            position < until
        })?;
        let chunk =
            self.chunks.entry(start).or_insert(Chunk { end: gap, entries: Vec::new(), sorted: 0, used_at: now });
        chunk.end = next.min(until);
        chunk.extend(entries);
        while self.chunks.values().map(|chunk| chunk.entries.len()).sum::<usize>() > MAX_ENTRIES {
            self.floor = self.chunks.pop_first().map_or(self.floor, |(_, chunk)| chunk.end);
        }
        Ok(next > gap)
    }

    /// Adds the positions that may have this send key.
    pub(super) fn find(&self, key: u64, positions: &mut Vec<i64>) {
        for (start, chunk) in &self.chunks {
            positions.extend(chunk.distances_of(key).map(|distance| start + i64::from(distance)));
        }
    }

    pub(super) fn log_truncated(&mut self, end: i64) {
        self.ends.iter_mut().for_each(|sample| *sample = end.min(*sample));
        self.chunks.retain(|_, chunk| chunk.end <= end);
        self.floor = self.floor.min(end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_found_before_and_after_its_entry_is_sorted() {
        let mut chunk = Chunk { end: 0, entries: Vec::new(), sorted: 0, used_at: Duration::ZERO };
        for distance in 0..2_500_u32 {
            chunk.extend(vec![u64::from(distance % 1_000) << 32 | u64::from(distance)]);
        }
        assert!(chunk.sorted > 1_400 && chunk.sorted < 2_400);
        assert_eq!(chunk.distances_of(400 << 32).collect::<Vec<_>>(), [400, 1_400, 2_400]);
    }
}
