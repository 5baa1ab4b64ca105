//! Deleted topics on the write path. Their waiting messages outlive them, and must not count for a new topic of the
//! name.

use std::sync::Arc;

use super::writer::Writer;
use crate::deletion::{Deletion, Holder};
use crate::meta::topic::Topic;
use crate::stats::timers::DeletedRecords;

impl Writer {
    /// Whether a topic was deleted, and has not been created again.
    pub(crate) fn is_deleted(&self, topic: &str) -> bool {
        let topics = &self.meta.topics;
        !topics.contains(topic) && (topics.is_being_deleted(topic) || self.store.was_ever_deleted(topic))
    }

    /// The topic for which the record at a position of the commit log was stored, unless that was deleted since.
    pub(crate) fn topic_of(&self, name: &str, position: i64) -> Option<Arc<Topic>> {
        // In this order, because a new topic appears only after the store has recorded the deletion.
        let topic = self.meta.topics.select(name)?;
        if self.store.is_deleted(name, position) { None } else { Some(topic) }
    }

    /// Counts that the half message at a position of the commit log has begun or ceased to wait.
    pub(crate) fn count_half(&self, topic: &str, position: i64, change: i64) {
        self.stats.count_half(topic, change, || self.topic_of(topic, position).is_some());
    }
}

impl DeletedRecords for Writer {
    fn is_for_deleted(&self, topic: &str, position: i64) -> bool {
        // In this order, because the store records a deletion before that ends.
        self.meta.topics.is_being_deleted(topic) || self.store.is_deleted(topic, position)
    }
}

impl Holder for Writer {
    fn forget(&self, deletion: Deletion<'_>) {
        let Self {
            meta,
            stats,
            // `Groups` calls these, because that has to follow the change of the offsets.
            waiters: _,
            lite: _,
            // They compare the positions of their records with the deletions that the store has recorded.
            store: _,
            deduplication: _,
            // A check ends when its half message is looked at next, and a line of sends when it has been idle.
            checks: _,
            sequences: _,
            // They have nothing by topic or group.
            clock: _,
            connection_clock: _,
            replicas: _,
            acks: _,
            latest_ends: _,
            inherited_ends: _,
            record_times: _,
            congested_slots: _,
            writable: _,
            recording: _,
            store_failed: _,
        } = self;
        meta.forget(deletion);
        stats.forget(deletion);
    }
}
