//! The entries of the tables that have changed and are not in the commit log yet.

use std::collections::BTreeSet;
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use rocketmq_codec::body::MessageQueue;
use rocketmq_env::Unparker;

use super::versions::Item;
use crate::quota::Subject;

/// Names what has changed. Its value is read when the record is written, so several changes of one entry share a record.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Topic(String),
    Group(String),
    Mode { group: String, topic: String },
    Offset { group: String, topic: String, queue_id: i32 },
    Lock { group: String, queue: MessageQueue },
    Deletion { topic: String, position: i64 },
    Purge { topic: String, position: i64 },
    User(String),
    Schedule(String),
    Quota(Subject),
    Cluster,
    Doubts,
    Version(Item),
}

/// Collects keys while this broker is a master whose slaves follow its change log.
#[derive(Debug)]
pub(crate) struct Journal {
    is_recording: AtomicBool,
    /// Stays set until the keys are in the log, so that no message overtakes the change that it depends on.
    has_pending: AtomicBool,
    pending: Mutex<BTreeSet<Key>>,
    /// With fixed roles: the connections of the slaves that have copied the tables.
    followers: Mutex<BTreeSet<u64>>,
    recorder: Unparker,
}

impl Journal {
    /// `recorder` is woken to write the keys, in case no append does that first.
    pub(crate) fn new(recorder: Unparker) -> Self {
        let (is_recording, has_pending, pending, followers) = Default::default();
        Self { is_recording, has_pending, pending, followers, recorder }
    }

    pub(crate) fn is_recording(&self) -> bool {
        self.is_recording.load(Ordering::SeqCst)
    }

    pub(crate) fn start(&self) {
        self.is_recording.store(true, Ordering::SeqCst);
    }

    pub(crate) fn add_follower(&self, connection: u64) {
        let mut followers = self.followers.lock();
        followers.insert(connection);
        self.start();
    }

    pub(crate) fn disconnected(&self, connection: u64) {
        self.followers.lock().remove(&connection);
    }

    pub(crate) fn stop_unless_followed(&self) {
        let followers = self.followers.lock();
        if followers.is_empty() {
            self.stop();
        }
    }

    /// Forgets the keys: as a slave, this broker gets the tables of the next master.
    pub(crate) fn stop(&self) {
        let mut pending = self.pending.lock();
        self.is_recording.store(false, Ordering::SeqCst);
        self.has_pending.store(false, Ordering::Release);
        pending.clear();
    }

    pub(crate) fn note(&self, key: impl FnOnce() -> Key) {
        if self.is_recording() {
            self.restore([key()]);
            self.recorder.unpark();
        }
    }

    pub(crate) fn has_pending(&self) -> bool {
        self.has_pending.load(Ordering::Acquire)
    }

    /// The keys to write. Call [`restore`](Self::restore) afterwards.
    pub(crate) fn take(&self) -> BTreeSet<Key> {
        mem::take(&mut self.pending.lock())
    }

    /// Takes back the keys that were not written.
    pub(crate) fn restore(&self, keys: impl IntoIterator<Item = Key>) {
        let mut pending = self.pending.lock();
        if self.is_recording() {
            pending.extend(keys);
        }
        self.has_pending.store(!pending.is_empty(), Ordering::Release);
    }
}
