//! Lets one pop at a time move a group's offsets on a topic (`PopMessageProcessor.QueueLockManager`).

use std::hash::{BuildHasher, RandomState};

use parking_lot::{Mutex, MutexGuard};

/// A fixed set of locks, picked by a hash, so that a group or a topic needs no state of its own.
#[derive(Debug, Default)]
pub(crate) struct PopLocks {
    locks: [Mutex<()>; 32],
    hasher: RandomState,
}

impl PopLocks {
    pub(crate) fn lock(&self, group: &str, topic: &str) -> MutexGuard<'_, ()> {
        self.locks[self.hasher.hash_one((group, topic)) as usize % self.locks.len()].lock()
    }
}
