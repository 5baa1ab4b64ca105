//! What the indexer and the flush thread need of new records, passed on from the append that had them in the CPU's cache.
//!
//! It is only a shorter way. For whatever is missing here, they read the log: after a start or a truncation, and
//! when they have fallen far behind.

use std::mem;
use std::ops::Range;

use parking_lot::Mutex;
use rocketmq_codec::message::RecordParts;

use crate::batch::PutBatch;
use crate::checksum::{Checksum, PlacedChecksum};
use crate::keys::{Entry, KeyHashes, TopicHash, push_entries};

/// About two seconds of checksums at full speed, or half a second of keys. They take 8 and 12 MiB.
const MAX_ITEMS: usize = 512 * 1024;
/// A smaller buffer is kept however little it is used.
const KEPT_ITEMS: usize = 1024;

/// The keys and checksums of the newest records.
#[derive(Debug, Default)]
pub(crate) struct AppendCaches {
    pub(crate) keys: AppendCache<Entry>,
    pub(crate) checksums: AppendCache<PlacedChecksum>,
}

impl AppendCaches {
    /// Adds those of a batch that fills this range of the log. Calls must come in the order of the log.
    pub(crate) fn add(&self, range: Range<u64>, batch: &PutBatch) {
        self.keys.add(range.clone(), |keys| {
            for entry in &batch.entries {
                let (physical_offset, store_timestamp) = (entry.arrival.physical_offset, entry.arrival.store_timestamp);
                let hashes = &batch.key_hashes[entry.keys.clone()];
                keys.extend(hashes.iter().map(|hash| Entry { hash: *hash, physical_offset, store_timestamp }));
            }
        });
        self.checksums.add(range, |checksums| {
            for (entry, record) in batch.entries.iter().zip(batch.records()) {
                let checksum = Checksum::with_tags_code(&record, entry.arrival.tags_code);
                debug_assert_eq!(checksum, Checksum::of(&record), "a walk through the log finds the same checksum");
                debug_assert!(has_keys_of(&record, &batch.key_hashes[entry.keys.clone()]));
                checksums.push(PlacedChecksum::new(&record, checksum));
            }
        });
    }

    /// The same for records that were copied from another log, with the tags codes of their units.
    pub(crate) fn add_copied(&self, range: Range<u64>, records: &[(RecordParts<'_>, Option<i64>)], has_index: bool) {
        if has_index {
            let mut topics = TopicHash::default();
            self.keys.add(range.clone(), |keys| {
                records.iter().for_each(|(record, _)| push_entries(record, &mut topics, keys));
            });
        }
        self.checksums.add(range, |checksums| {
            for (record, tags_code) in records {
                let checksum = match tags_code {
                    Some(code) => Checksum::with_tags_code(record, *code),
                    None => Checksum::of(record),
                };
                debug_assert_eq!(checksum, Checksum::of(record), "a walk through the log finds the same checksum");
                checksums.push(PlacedChecksum::new(record, checksum));
            }
        });
    }

    /// The log is about to be cut, and other records may take the places of these.
    pub(crate) fn clear(&self) {
        *self.keys.0.lock() = Run::default();
        *self.checksums.0.lock() = Run::default();
    }
}

/// Whether a walk through the log finds the same keys. A store without an index computes none.
fn has_keys_of(record: &RecordParts<'_>, hashes: &[i32]) -> bool {
    hashes.is_empty() || KeyHashes::default().of(record).eq(hashes.iter().copied())
}

/// The items of one range of the log, for one reader.
#[derive(Debug)]
pub(crate) struct AppendCache<T>(Mutex<Run<T>>);

#[derive(Debug)]
struct Run<T> {
    range: Range<u64>,
    /// Those of all records that start in `range`, in their order.
    items: Vec<T>,
}

impl<T> Default for AppendCache<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Default for Run<T> {
    fn default() -> Self {
        Self { range: 0..0, items: Vec::new() }
    }
}

impl<T> AppendCache<T> {
    fn add(&self, range: Range<u64>, append: impl FnOnce(&mut Vec<T>)) {
        let run = &mut *self.0.lock();
        if run.range.end != range.start || run.items.len() >= MAX_ITEMS {
            run.items.clear();
            run.range.start = range.start;
        }
        run.range.end = range.end;
        append(&mut run.items);
    }

    /// Replaces `items` with those of all records from the position `from` on, and returns where these records end. With
    /// `None` the caller has to read the log at `from`, and `items` is empty.
    pub(crate) fn take(&self, from: u64, items: &mut Vec<T>, position_of: impl Fn(&T) -> u64) -> Option<u64> {
        items.clear();
        let mut run = self.0.lock();
        let Range { start, end } = run.range;
        if from < start {
            return None;
        }
        // The two buffers take turns, so that an append seldom has to enlarge one.
        mem::swap(&mut run.items, items);
        run.range.start = end;
        if run.items.capacity() > KEPT_ITEMS.max(8 * items.len()) {
            run.items = Vec::new();
        }
        drop(run);
        items.drain(..items.partition_point(|item| position_of(item) < from));
        (from < end).then_some(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records of 10 bytes, whose items are their positions.
    fn add(append_cache: &AppendCache<u64>, range: Range<u64>) {
        append_cache.add(range.clone(), |items| items.extend(range.step_by(10)));
    }

    fn take(append_cache: &AppendCache<u64>, from: u64) -> (Option<u64>, Vec<u64>) {
        let mut items = vec![7];
        (append_cache.take(from, &mut items, |position| *position), items)
    }

    #[test]
    fn a_reader_gets_each_item_once_and_none_that_it_has_read_from_the_log() {
        let append_cache = AppendCache::default();
        add(&append_cache, 0..20);
        add(&append_cache, 20..40);
        assert_eq!(take(&append_cache, 10), (Some(40), vec![10, 20, 30]));
        assert_eq!(take(&append_cache, 40), (None, vec![]));
        add(&append_cache, 40..60);
        assert_eq!(take(&append_cache, 60), (None, vec![]));
    }

    #[test]
    fn a_reader_is_sent_to_the_log_for_a_gap_and_for_what_did_not_fit() {
        let append_cache = AppendCache::default();
        add(&append_cache, 0..20);
        add(&append_cache, 50..60);
        assert_eq!(take(&append_cache, 0), (None, vec![]));
        assert_eq!(take(&append_cache, 50), (Some(60), vec![50]));
        let full = 60 + 10 * MAX_ITEMS as u64;
        add(&append_cache, 60..full);
        add(&append_cache, full..full + 10);
        assert_eq!(take(&append_cache, 60), (None, vec![]));
        assert_eq!(take(&append_cache, full), (Some(full + 10), vec![full]));
    }
}
