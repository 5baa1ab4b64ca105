//! Keeps deletions apart from the services that copy messages into POP retry topics.
//!
//! Such a service reads messages and waits for the disk before it stores their copies. Meanwhile a deletion could remove the
//! retry topic because it is still empty, and the copies would be lost with it. Or it could remove the original topic, and the
//! copies would outlive that. A deletion must not wait for those reads, so the service starts over after one.

use parking_lot::{Mutex, MutexGuard};

/// Counts the deletions of topics and groups.
#[derive(Default)]
pub(crate) struct DeletionFence(Mutex<u64>);

/// While it exists, no other deletion runs and no copy is stored.
#[must_use]
pub(crate) struct Fenced<'a> {
    _count: MutexGuard<'a, u64>,
}

/// The moment at which a service has begun to look at topics and groups.
#[derive(Clone, Copy)]
pub(super) struct Watch<'a> {
    fence: &'a DeletionFence,
    deletions: u64,
}

impl DeletionFence {
    /// A deletion holds the result from its first look at the retry topics until they have left the table.
    pub(crate) fn begin_deletion(&self) -> Fenced<'_> {
        let mut count = self.0.lock();
        *count += 1;
        Fenced { _count: count }
    }

    pub(super) fn watch(&self) -> Watch<'_> {
        Watch { fence: self, deletions: *self.0.lock() }
    }
}

impl<'a> Watch<'a> {
    /// `None` if something was deleted since, and from then on. The service then has to drop what it has prepared.
    pub(super) fn confirm(self) -> Option<Fenced<'a>> {
        let count = self.fence.0.lock();
        (*count == self.deletions).then_some(Fenced { _count: count })
    }
}
