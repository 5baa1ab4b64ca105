//! An immutable file of entries in the order of their keys, followed by their filter.
//!
//! An entry is `key u64 | position i64 | until u32 | check u32`, big endian. Without the check, a damaged entry would look like an expired one.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rocketmq_env::{File, event_loop};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64 as Hash;

use super::filter::{Filter, scaled};

const ENTRY_BYTES: usize = 24;
const CHECKED_BYTES: usize = 20;
/// Entries that a lookup reads at a time, and that a merge does.
const LOOKUP_ENTRIES: u64 = 128;
pub(super) const STREAM_ENTRIES: u64 = 32 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub(crate) key: u64,
    /// Of the record in the commit log.
    pub(crate) position: i64,
    /// The horizon from which it is no longer needed.
    pub(crate) until: u32,
}

/// `number` is that of the entry in its file.
fn check_of(number: u64, fields: &[u8]) -> [u8; 4] {
    (Hash::oneshot_with_seed(number, fields) as u32).to_be_bytes()
}

impl Entry {
    fn decode(bytes: &[u8; ENTRY_BYTES]) -> Self {
        let number =
            |at: usize, len: usize| bytes[at..at + len].iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        Self { key: number(0, 8), position: number(8, 8).cast_signed(), until: number(16, 4) as u32 }
    }
}

/// What the manifest says about a run.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Summary {
    /// The name of its file.
    pub(super) number: u64,
    pub(super) count: u64,
    /// The latest of its entries.
    pub(super) until: u32,
    pub(super) filter_bytes: u64,
    filter_hash: u64,
}

#[derive(Debug, Clone)]
pub(crate) struct Run {
    pub(super) summary: Summary,
    file: Arc<dyn File>,
    /// While it fits into the memory for filters.
    pub(super) filter: Option<Arc<Filter>>,
    is_damaged: Arc<AtomicBool>,
}

impl Run {
    pub(super) fn open(file: Arc<dyn File>, summary: Summary) -> io::Result<Self> {
        let expected =
            summary.count.checked_mul(ENTRY_BYTES as u64).and_then(|it| it.checked_add(summary.filter_bytes));
        if Some(file.len()?) != expected {
            return Err(io::Error::other(format!("file {} has the wrong length", summary.number)));
        }
        Ok(Self { summary, file, filter: None, is_damaged: Arc::default() })
    }

    /// Durably writes at most `most` entries, which come in order.
    pub(super) fn write(
        file: Arc<dyn File>,
        number: u64,
        most: u64,
        entries: impl Iterator<Item = io::Result<Entry>>,
    ) -> io::Result<Self> {
        let (mut summary, mut filter) = (Summary { number, ..Summary::default() }, Filter::for_keys(most));
        let (mut bytes, mut written) = (Vec::new(), 0);
        for entry in entries {
            let Entry { key, position, until } = entry?;
            bytes.extend(key.to_be_bytes());
            bytes.extend(position.to_be_bytes());
            bytes.extend(until.to_be_bytes());
            bytes.extend(check_of(summary.count, &bytes[bytes.len() - CHECKED_BYTES..]));
            filter.add(key);
            (summary.count, summary.until) = (summary.count + 1, summary.until.max(until));
            if summary.count % STREAM_ENTRIES == 0 {
                file.write_all_at(&bytes, written)?;
                written += bytes.len() as u64;
                bytes.clear();
            }
        }
        file.write_all_at(&bytes, written)?;
        file.write_all_at(&filter.0, written + bytes.len() as u64)?;
        file.sync_all()?;
        (summary.filter_bytes, summary.filter_hash) = (filter.0.len() as u64, Hash::oneshot(&filter.0));
        Ok(Self { summary, file, filter: Some(Arc::new(filter)), is_damaged: Arc::default() })
    }

    pub(super) fn read_filter(&self) -> io::Result<Filter> {
        let Summary { count, filter_bytes, filter_hash, .. } = self.summary;
        let mut bytes = vec![0; filter_bytes as usize];
        self.read_at(&mut bytes, count * ENTRY_BYTES as u64)?;
        if Hash::oneshot(&bytes) != filter_hash {
            return Err(self.damaged());
        }
        Ok(Filter(bytes))
    }

    /// Whether [`find`](Self::find) has to read.
    pub(crate) fn may_have(&self, key: u64) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.may_have(key))
    }

    /// Adds the positions that have this key.
    pub(crate) fn find(&self, key: u64, positions: &mut Vec<i64>) -> io::Result<()> {
        if !self.may_have(key) {
            return Ok(());
        }
        let count = self.summary.count;
        // The first entry that is not below the key lies in `low..=high`. Keys are hashes, so a guess misses it by little.
        let (mut low, mut high, mut guess) = (0, count, scaled(key, count));
        let mut entries = loop {
            let start = guess.saturating_sub(LOOKUP_ENTRIES / 2).min(high.saturating_sub(LOOKUP_ENTRIES)).max(low);
            let entries = self.read(start, LOOKUP_ENTRIES)?;
            let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return Ok(()) };
            let end = start + entries.len() as u64;
            if last.key < key {
                (low, guess) = (end, end + scaled(key - last.key, count));
            } else if first.key >= key && start > low {
                (high, guess) = (start, start.saturating_sub(scaled(first.key - key, count)));
            } else {
                low = end;
                break entries;
            }
        };
        loop {
            positions.extend(entries.iter().filter(|entry| entry.key == key).map(|entry| entry.position));
            if entries.last().is_none_or(|last| last.key > key) {
                return Ok(());
            }
            entries = self.read(low, LOOKUP_ENTRIES)?;
            low += LOOKUP_ENTRIES;
        }
    }

    /// Whether a read has found damage in it.
    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    fn damaged(&self) -> io::Error {
        self.is_damaged.store(true, Ordering::Relaxed);
        io::Error::other(format!("file {} is damaged; a running broker restores it from the log", self.summary.number))
    }

    /// All entries, in order.
    pub(super) fn entries(&self) -> impl Iterator<Item = io::Result<Entry>> {
        self.each_entry().map(|entry| entry?.ok_or_else(|| self.damaged()))
    }

    /// The same, with `None` for each that is damaged.
    pub(super) fn each_entry(&self) -> impl Iterator<Item = io::Result<Option<Entry>>> {
        let (mut read, mut buffered) = (0, Vec::new().into_iter());
        std::iter::from_fn(move || {
            if buffered.len() == 0 {
                match self.read_each(read, STREAM_ENTRIES) {
                    Ok(entries) => (read, buffered) = (read + STREAM_ENTRIES, entries.into_iter()),
                    Err(error) => return Some(Err(error)),
                }
            }
            buffered.next().map(Ok)
        })
    }

    fn read_at(&self, bytes: &mut [u8], position: u64) -> io::Result<()> {
        event_loop::assert_outside("a file of the index of ids or lite topics");
        self.file.read_exact_at(bytes, position)
    }

    fn read(&self, start: u64, most: u64) -> io::Result<Vec<Entry>> {
        self.read_each(start, most)?.into_iter().collect::<Option<_>>().ok_or_else(|| self.damaged())
    }

    pub(super) fn read_each(&self, start: u64, most: u64) -> io::Result<Vec<Option<Entry>>> {
        let mut bytes = vec![0; most.min(self.summary.count.saturating_sub(start)) as usize * ENTRY_BYTES];
        self.read_at(&mut bytes, start * ENTRY_BYTES as u64)?;
        let checked = |(at, it): (u64, &[u8; ENTRY_BYTES])| {
            (it[CHECKED_BYTES..] == check_of(at, &it[..CHECKED_BYTES])).then(|| Entry::decode(it))
        };
        let entries: Vec<_> = (start..).zip(bytes.as_chunks().0).map(checked).collect();
        if entries.contains(&None) {
            self.is_damaged.store(true, Ordering::Relaxed);
        }
        Ok(entries)
    }
}

/// The entries of all runs, in order.
pub(super) fn merged(runs: &[Run]) -> impl Iterator<Item = io::Result<Entry>> {
    merge(runs.iter().map(Run::entries).collect())
}

/// The entries of sources that are in order each.
pub(super) fn merge(sources: Vec<impl Iterator<Item = io::Result<Entry>>>) -> impl Iterator<Item = io::Result<Entry>> {
    let mut sources: Vec<_> = sources.into_iter().map(Iterator::peekable).collect();
    std::iter::from_fn(move || {
        // An error sorts first.
        let heads =
            sources.iter_mut().enumerate().filter_map(|(at, source)| Some((source.peek()?.as_ref().ok().copied(), at)));
        let (_, least) = heads.min()?;
        sources[least].next()
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use rocketmq_env::{FaultFs, OpenMode};

    use super::*;

    fn run_of(mut entries: Vec<Entry>) -> Run {
        entries.sort_unstable();
        let file = FaultFs::new().process().open(Path::new("/run"), OpenMode::CreateNew).unwrap();
        Run::write(file, 1, entries.len() as u64, entries.into_iter().map(Ok)).unwrap()
    }

    fn found(run: &Run, key: u64) -> Vec<i64> {
        let mut positions = Vec::new();
        run.find(key, &mut positions).unwrap();
        positions
    }

    #[test]
    fn every_key_is_found_with_all_its_positions_however_the_keys_are_spread() {
        let spreads: [fn(u64) -> u64; 4] =
            [|it| Hash::oneshot(&it.to_be_bytes()), |it| it * 2, |it| u64::MAX - it * 2, |it| (it / 300) << 59];
        for (spread, count) in spreads.into_iter().flat_map(|spread| [0, 1, 128, 3_000].map(|count| (spread, count))) {
            let entries: Vec<_> =
                (0..count).map(|it| Entry { key: spread(it), position: it as i64, until: 1 }).collect();
            let run = Run { filter: None, ..run_of(entries.clone()) };
            let filter = run.read_filter().unwrap();
            for key in entries.iter().step_by(7).map(|entry| entry.key) {
                let expected: Vec<_> = entries.iter().filter(|it| it.key == key).map(|it| it.position).collect();
                assert_eq!((found(&run, key), filter.may_have(key)), (expected, true));
                assert!(found(&run, key ^ 1).is_empty());
            }
        }
    }

    #[test]
    fn a_damaged_entry_is_an_error_and_not_a_miss() {
        let run = run_of((1..=3).map(|key| Entry { key, position: 7, until: 1 }).collect());
        run.file.write_all_at(&[0; ENTRY_BYTES], ENTRY_BYTES as u64).unwrap();
        assert!(run.find(2, &mut Vec::new()).unwrap_err().to_string().contains("file 1 is damaged"));
    }

    #[test]
    fn a_filter_passes_under_one_percent_of_other_keys() {
        let key = |it: u64| Hash::oneshot(&it.to_be_bytes());
        let mut filter = Filter::for_keys(20_000);
        (0..20_000).for_each(|it| filter.add(key(it)));
        assert!((20_000..40_000).filter(|it| filter.may_have(key(*it))).count() < 200);
    }

    #[test]
    fn a_merge_has_all_entries_in_order() {
        let entry = |it: u64| Entry { key: it * 7_919 % 100_003, position: it as i64, until: 1 };
        let runs = [0..40_000, 40_000..40_000, 40_000..41_000].map(|range| run_of(range.map(entry).collect()));
        let all: Vec<_> = merged(&runs).map(Result::unwrap).collect();
        assert!(all.len() == 41_000 && all.is_sorted());
    }
}
