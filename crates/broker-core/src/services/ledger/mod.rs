//! The ledger: how many bytes a topic has, live in the commit log, in the archive, and waiting in other topics.
//!
//! The store counts the first two, and its full disk asks it directly. Nothing here is saved or replicated: each
//! replica counts from its own log, for the topics that it is asked about.

mod records;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use rocketmq_store::{StoreError, TopicSize};

use super::timer::Timers;
use crate::error::Attempt;
use crate::pipeline::writer::Writer;
use waiting::Waiting;

/// The bytes of a topic's records. A message whose retention has ended is not among them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TopicBytes {
    pub(crate) stored: TopicSize,
    /// Timers, delay levels and open transactions. Retries belong to the topics of their groups.
    pub(crate) waiting: u64,
}

impl TopicBytes {
    pub(crate) fn total(self) -> u64 {
        self.stored.total() + self.waiting
    }
}

pub(crate) struct Ledger {
    writer: Arc<Writer>,
    timers: Option<Arc<Mutex<Timers>>>,
    /// It is locked while the log is read.
    waiting: Mutex<Waiting>,
    is_outdated: AtomicBool,
    /// The last count of each topic, for those who must not wait.
    counted: Mutex<BTreeMap<String, TopicBytes>>,
}

impl Ledger {
    pub(crate) fn new(writer: Arc<Writer>, timers: Option<Arc<Mutex<Timers>>>) -> Self {
        Self { writer, timers, waiting: Mutex::default(), is_outdated: false.into(), counted: Mutex::default() }
    }

    /// Lets the waiting messages be counted afresh, because the log was cut or another broker has delivered them so
    /// far.
    pub(crate) fn outdate(&self) {
        self.is_outdated.store(true, Ordering::Release);
    }

    /// Reads what has begun or ceased to wait. These topics are among those that are followed from then on. Blocks.
    pub(crate) fn follow(&self, topics: &[&str]) -> Attempt {
        let mut waiting = self.waiting.lock();
        if self.is_outdated.swap(false, Ordering::AcqRel) {
            waiting.start_over();
        }
        waiting.follow(&self.writer, self.timers.as_deref(), topics)
    }

    /// Counts a topic, with its waiting messages as far as they are [followed](Self::follow). A message that was
    /// delivered since counts twice. Blocks.
    pub(crate) fn count(&self, topic: &str) -> Result<TopicBytes, StoreError> {
        let waiting = self.waiting.lock().of(topic).map_or(0, |records| records.bytes());
        let bytes = TopicBytes { stored: self.writer.store.topic_size(topic)?, waiting };
        self.counted.lock().insert(topic.to_owned(), bytes);
        Ok(bytes)
    }

    /// Frees what is kept for all other topics. Blocks.
    pub(crate) fn keep_only(&self, topics: &[&str]) {
        let topics: BTreeSet<_> = topics.iter().copied().collect();
        self.waiting.lock().keep_only(&topics);
        let mut counted = self.counted.lock();
        let others: Vec<_> = counted.keys().filter(|topic| !topics.contains(topic.as_str())).cloned().collect();
        for topic in others {
            counted.remove(&topic);
            self.writer.store.forget_topic_size(&topic);
        }
    }

    /// The last count of a topic, if it is kept. It does not block.
    pub(crate) fn last_count(&self, topic: &str) -> Option<TopicBytes> {
        self.counted.lock().get(topic).copied()
    }

    /// The last count of each topic that is kept. It does not block.
    pub(crate) fn last_counts(&self) -> BTreeMap<String, TopicBytes> {
        self.counted.lock().clone()
    }
}
