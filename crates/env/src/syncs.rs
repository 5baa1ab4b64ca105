//! Counts the syncs of a file system, so that one which hangs can be noticed from another thread.

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Default)]
pub(crate) struct Syncs {
    begun: AtomicU64,
    ended: AtomicU64,
}

impl Syncs {
    pub(crate) const fn new() -> Self {
        Self { begun: AtomicU64::new(0), ended: AtomicU64::new(0) }
    }

    pub(crate) fn count<T>(&self, sync: impl FnOnce() -> T) -> T {
        self.begun.fetch_add(1, Ordering::AcqRel);
        let outcome = sync();
        self.ended.fetch_add(1, Ordering::AcqRel);
        outcome
    }

    /// See [`Fs::awaited_sync`](crate::Fs::awaited_sync).
    pub(crate) fn awaited(&self) -> Option<u64> {
        let ended = self.ended.load(Ordering::Acquire);
        (self.begun.load(Ordering::Acquire) > ended).then_some(ended)
    }
}
