//! Which offsets of a queue readers get, where that differs from the units that point into the log.

use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};

use super::Queue;

/// A cache of what the cutoffs and the archive say about a queue, so that reads of other queues look nothing up.
#[derive(Debug)]
pub(super) struct Bounds {
    /// The messages before this offset have expired or were purged.
    cutoff: AtomicI64,
    archive_start: AtomicI64,
    archive_end: AtomicI64,
}

impl Default for Bounds {
    fn default() -> Self {
        Self { cutoff: 0.into(), archive_start: i64::MAX.into(), archive_end: 0.into() }
    }
}

impl Queue {
    /// Min and max offset as readers see them.
    pub(crate) fn readable(&self) -> (i64, i64) {
        // First: a file's records are in the archive before the units give them up.
        let (min, max) = self.offsets();
        let Bounds { cutoff, archive_start, .. } = &self.bounds;
        (min.min(archive_start.load(Ordering::Acquire)).max(cutoff.load(Ordering::Acquire)).min(max), max)
    }

    /// The messages before this offset are read from the archive; 0 if it has none.
    pub(crate) fn archive_end(&self) -> i64 {
        self.bounds.archive_end.load(Ordering::Acquire)
    }

    pub(crate) fn set_cutoff(&self, offset: i64) {
        self.bounds.cutoff.store(offset, Ordering::Release);
    }

    pub(crate) fn set_archived(&self, offsets: Option<Range<i64>>) {
        let Range { start, end } = offsets.unwrap_or(Range { start: i64::MAX, end: 0 });
        self.bounds.archive_start.store(start, Ordering::Release);
        self.bounds.archive_end.store(end, Ordering::Release);
    }
}
