//! The messages that a queue's former owner has finished beyond its last commit, so that the next owner does not repeat
//! them. An offset cannot say that, because it stops at the first unfinished message.
//!
//! The entries are saved and copied with the offsets, and any later change of the offset ends one. Losing one costs
//! duplicates, and never a message.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

/// A broker keeps no more entries than this. One lasts for a moment, unless its group has stopped.
const MAX_ENTRIES: usize = 8_192;

/// What came with a commit.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Finished {
    /// The committed offset.
    pub offset: i64,
    /// A bit for each offset from there on. Only clients read it.
    pub bits: String,
}

/// By group, topic and queue id. They are nested, so that a commit need not build a key.
#[derive(Debug, Default)]
pub(super) struct FinishedTable {
    groups: HashMap<String, HashMap<String, BTreeMap<i32, Finished>>>,
    count: usize,
}

impl FinishedTable {
    pub(super) fn is_full(&self) -> bool {
        self.count >= MAX_ENTRIES
    }

    pub(super) fn insert(&mut self, group: &str, topic: &str, queue_id: i32, finished: Finished) {
        let queues = self.groups.entry(group.to_owned()).or_default().entry(topic.to_owned()).or_default();
        self.count += usize::from(queues.insert(queue_id, finished).is_none());
    }

    pub(super) fn of_pair(&self, group: &str, topic: &str) -> Option<&BTreeMap<i32, Finished>> {
        self.groups.get(group)?.get(topic)
    }

    /// Returns whether the queue had an entry.
    pub(super) fn forget_queue(&mut self, group: &str, topic: &str, queue_id: i32) -> bool {
        let Some(queues) = self.groups.get_mut(group).and_then(|topics| topics.get_mut(topic)) else { return false };
        let had_entry = queues.remove(&queue_id).is_some();
        self.count -= usize::from(had_entry);
        if queues.is_empty() {
            self.forget_pair(group, topic);
        }
        had_entry
    }

    pub(super) fn forget_pair(&mut self, group: &str, topic: &str) {
        let Some(topics) = self.groups.get_mut(group) else { return };
        self.count -= topics.remove(topic).map_or(0, |queues| queues.len());
        if topics.is_empty() {
            self.groups.remove(group);
        }
    }

    /// Each group with each topic that it has an entry for.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (&String, &String)> {
        self.groups.iter().flat_map(|(group, topics)| topics.keys().map(move |topic| (group, topic)))
    }
}
