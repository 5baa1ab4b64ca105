//! Lets one pop at a time move a group's offsets on a topic (`PopMessageProcessor.QueueLockManager`).

use std::hash::{BuildHasher, RandomState};

use parking_lot::{Mutex, MutexGuard};

use crate::names::pop_origin;

/// A fixed set of locks, picked by a hash, so that a group or a topic needs no state of its own.
#[derive(Debug, Default)]
pub(crate) struct PopLocks {
    locks: [Mutex<()>; 32],
    hasher: RandomState,
}

impl PopLocks {
    pub(crate) fn lock(&self, group: &str, topic: &str) -> MutexGuard<'_, ()> {
        self.of(group, topic).lock()
    }

    pub(crate) fn try_lock(&self, group: &str, topic: &str) -> Option<MutexGuard<'_, ()>> {
        self.of(group, topic).try_lock()
    }

    /// A retry topic has the lock of its origin, because one pop reads both.
    fn of(&self, group: &str, topic: &str) -> &Mutex<()> {
        let (topic, _) = pop_origin(topic, group);
        &self.locks[self.hasher.hash_one((group, topic)) as usize % self.locks.len()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_and_its_retry_topics_share_a_lock() {
        let locks = PopLocks::default();
        let lock_of = |topic| std::ptr::from_ref(MutexGuard::mutex(&locks.lock("G", topic)));
        assert_eq!([lock_of("%RETRY%G_T"), lock_of("%RETRY%G+T")], [lock_of("T"); 2]);
    }
}
