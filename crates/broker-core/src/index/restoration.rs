//! Finds damaged entries in the files of an index, and gets them back from the log while the index is in use.
//!
//! Entries are sorted, so the intact neighbors of a damaged one bound its key. Every record with a key in those bounds is added again.
//! An entry that is there twice does no harm.

use std::io;
use std::ops::RangeInclusive;

use parking_lot::Mutex;
use rocketmq_codec::message::RecordParts;
use rocketmq_store::{MessageStore, StoreError};

use super::Index;
use super::run::{Entry, Run, STREAM_ENTRIES, merge};

const STEP_BYTES: u64 = 16 << 20;

/// A damaged run, and the entries that may be missing from it.
pub(crate) struct Restoration {
    run: Run,
    /// Ascending.
    gaps: Vec<RangeInclusive<u64>>,
    found: Vec<Entry>,
}

impl Restoration {
    /// Checks the next entries of an index. Returns a run in which that or a lookup has found damage.
    pub(crate) fn find<T>(index: &Mutex<Index<T>>) -> io::Result<Option<Self>> {
        let (runs, (number, start)) = {
            let index = index.lock();
            (index.runs.clone(), index.checked_to)
        };
        let next = runs.iter().filter(|run| run.summary.number >= number).min_by_key(|run| run.summary.number);
        index.lock().checked_to = match next {
            Some(run) => {
                let (number, start) = (run.summary.number, if run.summary.number == number { start } else { 0 });
                run.read_each(start, STREAM_ENTRIES)?;
                if start + STREAM_ENTRIES < run.summary.count {
                    (number, start + STREAM_ENTRIES)
                } else {
                    (number + 1, 0)
                }
            }
            None => (0, 0),
        };
        runs.into_iter().find(Run::is_damaged).map(Self::of).transpose()
    }

    fn of(run: Run) -> io::Result<Self> {
        let (mut gaps, mut last_key, mut is_open) = (Vec::new(), 0, false);
        for entry in run.each_entry() {
            match entry? {
                Some(Entry { key, .. }) => {
                    gaps.extend(is_open.then_some(last_key..=key));
                    (last_key, is_open) = (key, false);
                }
                None => is_open = true,
            }
        }
        gaps.extend(is_open.then_some(last_key..=u64::MAX));
        Ok(Self { run, gaps, found: Vec::new() })
    }

    /// The owner passes every entry that its records give.
    pub(crate) fn offer(&mut self, entry: Entry) {
        let gap = self.gaps.get(self.gaps.partition_point(|gap| *gap.end() < entry.key));
        self.found.extend(gap.filter(|gap| gap.contains(&entry.key)).map(|_| entry));
    }

    /// Shows `offer` the records of the log from a position on. Returns false if it has ended early because the broker `is_stopping`.
    pub(crate) fn read_log(
        &mut self,
        store: &MessageStore,
        mut from: i64,
        offer: impl Fn(&mut Self, &RecordParts<'_>),
        is_stopping: impl Fn() -> bool,
    ) -> Result<bool, StoreError> {
        let end = store.max_physical_offset();
        while from < end.min(store.max_physical_offset()) && !is_stopping() {
            from = store.follow_log(from, STEP_BYTES, |record| {
                offer(self, record);
                true
            })?;
        }
        Ok(!is_stopping())
    }

    /// The name of the damaged file.
    pub(crate) fn number(&self) -> u64 {
        self.run.summary.number
    }

    /// The most entries that the new run has, and those in order.
    pub(super) fn entries(&mut self) -> (u64, impl Iterator<Item = io::Result<Entry>>) {
        self.found.sort_unstable();
        let intact = self.run.each_entry().filter_map(Result::transpose);
        let sources: Vec<Box<dyn Iterator<Item = _>>> =
            vec![Box::new(intact), Box::new(self.found.iter().copied().map(Ok))];
        (self.run.summary.count + self.found.len() as u64, merge(sources))
    }
}
