//! Statistics of a topic and of the groups that read it. They are stored with the topic and deleted with it.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use parking_lot::RwLock;
use rocketmq_codec::body::SubscriptionGroupConfig;
use rocketmq_env::prefetch;
use smol_str::SmolStr;

use super::item::{Sample, StatsItem};
use super::spread::LazySpread;

/// This many queues, those with the lowest ids, are counted without a lock.
const INLINE_QUEUES: usize = 4;

/// Bounds of the message size buckets, in bytes (`BrokerMetricsManager#initMetricsView`).
pub(crate) const SIZE_BOUNDS: [u64; 6] = [1 << 10, 4 << 10, 512 << 10, 1 << 20, 2 << 20, 4 << 20];

/// The message count of each bucket; the last is for sizes above all bounds.
pub(crate) type Sizes = [u64; SIZE_BOUNDS.len() + 1];

/// The table of the groups that exist.
pub(crate) type GroupTable = Arc<RwLock<HashMap<String, Arc<SubscriptionGroupConfig>>>>;

/// The counters of a topic.
#[derive(Debug, Default)]
pub struct TopicStats {
    /// Messages that were put, and their bytes.
    pub puts: StatsItem,
    sizes: [AtomicU64; SIZE_BOUNDS.len() + 1],
    /// Transactions for it that were committed, and those that were rolled back.
    pub(crate) commits: StatsItem,
    pub(crate) rollbacks: StatsItem,
    /// Messages that were not stored, because a first copy was.
    pub(crate) duplicates: StatsItem,
    /// How many milliseconds the puts to a queue took.
    put_latencies: [StatsItem; INLINE_QUEUES],
    more_put_latencies: RwLock<BTreeMap<i32, Box<StatsItem>>>,
    /// Messages that were put to the queue of a delay level, and their bytes.
    level_puts: RwLock<BTreeMap<i32, Box<StatsItem>>>,
    /// See [`Measures`](super::measures::Measures).
    pub(super) delays: LazySpread,
    pub(super) commit_times: LazySpread,
    groups: RwLock<HashMap<SmolStr, GroupStats>>,
    existing_groups: GroupTable,
    /// Whether it is one of the system's own (`TopicValidator#isSystemTopic`).
    pub(crate) is_system: bool,
    /// Whether it is a group's topic for retries or dead letters.
    pub(crate) holds_failures: bool,
}

/// The counters of a group on a topic.
#[derive(Debug, Default)]
pub struct GroupStats {
    /// Messages delivered to it, and their bytes.
    pub gets: StatsItem,
    /// Messages that it sent back.
    pub(crate) send_backs: StatsItem,
    /// Those that became dead letters.
    pub(crate) dead_letters: StatsItem,
    /// Popped messages whose invisible time passed.
    pub(crate) revivals: AtomicU64,
    queues: BTreeMap<i32, Box<QueueStats>>,
}

/// The counters of a group on a queue.
#[derive(Debug, Default)]
pub(crate) struct QueueStats {
    /// How many milliseconds it took to get messages.
    pub(crate) get_latency: StatsItem,
    /// Messages that a service of the broker took out of it, and their bytes.
    pub taken: StatsItem,
    /// Where the next pull continues.
    pulled_to: AtomicI64,
    /// Messages that the group's filter has passed over, and the offset up to which they are counted.
    skipped: AtomicI64,
    filtered_to: AtomicI64,
}

impl TopicStats {
    pub(crate) fn new(is_system: bool, holds_failures: bool, existing_groups: GroupTable) -> Self {
        Self { is_system, holds_failures, existing_groups, ..Self::default() }
    }

    /// Prefetches a queue's counters.
    pub(crate) fn prefetch(&self, queue_id: i32) {
        prefetch(std::ptr::from_ref(&self.puts).cast());
        if let Some(latency) = usize::try_from(queue_id).ok().and_then(|index| self.put_latencies.get(index)) {
            prefetch(std::ptr::from_ref(latency).cast());
        }
    }

    /// Counts messages by their sizes.
    pub(crate) fn add_sizes(&self, sizes: &Sizes) {
        for (total, count) in self.sizes.iter().zip(sizes).filter(|(_, count)| **count > 0) {
            total.fetch_add(*count, Ordering::Relaxed);
        }
    }

    /// The number of messages put in each size bucket.
    pub(crate) fn sizes(&self) -> Sizes {
        self.sizes.each_ref().map(|total| total.load(Ordering::Relaxed))
    }

    /// Calls `see` with the counters of each group.
    pub(crate) fn each_group(&self, mut see: impl FnMut(&str, &GroupStats)) {
        self.groups.read().iter().for_each(|(group, counters)| see(group, counters));
    }

    /// Counts how long a put to a queue took.
    pub(crate) fn add_put_latency(&self, queue_id: i32, took_ms: u64) {
        match usize::try_from(queue_id).ok().and_then(|index| self.put_latencies.get(index)) {
            Some(latency) => latency.add(1, took_ms, 0),
            None => add_to(&self.more_put_latencies, queue_id, 1, took_ms, 0),
        }
    }

    /// Counts messages that wait in the queue of a delay level.
    pub(crate) fn add_level_puts(&self, queue_id: i32, requests: u64, messages: u64, bytes: u64) {
        add_to(&self.level_puts, queue_id, requests, messages, bytes);
    }

    /// Calls `count` to update a group's counters.
    pub(crate) fn count_group(&self, group: &str, count: impl Fn(&GroupStats)) {
        if let Some(known) = self.groups.read().get(group) {
            return count(known);
        }
        let mut groups = self.groups.write();
        if self.may_count(group) {
            count(groups.entry(group.into()).or_default());
        }
    }

    /// A deleted group may still have a read or a message in flight, and nothing would remove its new counters. The
    /// broker's services read system topics under names that are in no table. Call it with `groups` locked.
    fn may_count(&self, group: &str) -> bool {
        self.is_system || self.existing_groups.read().contains_key(group)
    }

    /// As [`count_group`](Self::count_group), with the counters of one queue.
    pub(crate) fn count_queue(&self, group: &str, queue_id: i32, count: impl Fn(&GroupStats, &QueueStats)) {
        {
            let groups = self.groups.read();
            if let Some(known) = groups.get(group)
                && let Some(queue) = known.queues.get(&queue_id)
            {
                return count(known, queue);
            }
        }
        let mut groups = self.groups.write();
        if !self.may_count(group) {
            return;
        }
        let known = groups.entry(group.into()).or_default();
        known.queues.entry(queue_id).or_default();
        if let Some(queue) = known.queues.get(&queue_id) {
            count(known, queue);
        }
    }

    /// Up to where a group has pulled a queue, whether it has consumed that or not (`ConsumerOffsetManager#queryPullOffset`).
    pub fn pulled_to(&self, group: &str, queue_id: i32) -> i64 {
        let pulled_to = |group: &GroupStats| Some(group.queues.get(&queue_id)?.pulled_to());
        self.with_group(group, pulled_to).unwrap_or(-1)
    }

    /// How many messages of a queue the group's filter has passed over since the broker's start.
    pub(crate) fn skipped(&self, group: &str, queue_id: i32) -> i64 {
        let skipped = |group: &GroupStats| Some(group.queues.get(&queue_id)?.skipped.load(Ordering::Relaxed));
        self.with_group(group, skipped).unwrap_or(0)
    }

    /// Calls `see` with a group's counters.
    pub fn with_group<T>(&self, group: &str, see: impl FnOnce(&GroupStats) -> Option<T>) -> Option<T> {
        see(self.groups.read().get(group)?)
    }

    /// Calls `see` with a queue's put latency.
    pub(crate) fn with_put_latency<T>(&self, queue_id: i32, see: impl FnOnce(&StatsItem) -> Option<T>) -> Option<T> {
        match usize::try_from(queue_id).ok().and_then(|index| self.put_latencies.get(index)) {
            Some(latency) => see(latency),
            None => see(self.more_put_latencies.read().get(&queue_id)?),
        }
    }

    /// Calls `see` with the puts to a delay level's queue.
    pub(crate) fn with_level_puts<T>(&self, queue_id: i32, see: impl FnOnce(&StatsItem) -> Option<T>) -> Option<T> {
        see(self.level_puts.read().get(&queue_id)?)
    }

    /// Forgets a group (`BrokerStatsManager#onGroupDeleted`).
    pub(crate) fn forget_group(&self, group: &str) {
        self.groups.write().remove(group);
    }

    /// Records the current values of all counters.
    pub(crate) fn sample(&self, sample: &Sample) {
        self.puts.sample(sample);
        self.put_latencies.iter().for_each(|latency| latency.sample(sample));
        for by_queue in [&self.more_put_latencies, &self.level_puts] {
            by_queue.read().values().for_each(|item| item.sample(sample));
        }
        for group in self.groups.read().values() {
            [&group.gets, &group.send_backs, &group.dead_letters].iter().for_each(|item| item.sample(sample));
            for queue in group.queues.values() {
                queue.get_latency.sample(sample);
                queue.taken.sample(sample);
            }
        }
    }
}

impl GroupStats {
    /// The counters of a queue.
    pub(crate) fn queue(&self, queue_id: i32) -> Option<&QueueStats> {
        self.queues.get(&queue_id).map(|queue| &**queue)
    }
}

impl QueueStats {
    /// Records where the next pull continues.
    pub(crate) fn note_pulled_to(&self, offset: i64) {
        self.pulled_to.store(offset, Ordering::Relaxed);
    }

    /// The part of these offsets in which skipped messages are not counted yet. The caller has to count them.
    pub(crate) fn newly_filtered(&self, read: Range<i64>) -> Range<i64> {
        let counted_to = self.filtered_to.fetch_max(read.end, Ordering::Relaxed);
        counted_to.clamp(read.start, read.end)..read.end
    }

    pub(crate) fn add_skipped(&self, count: i64) {
        self.skipped.fetch_add(count, Ordering::Relaxed);
    }

    fn pulled_to(&self) -> i64 {
        self.pulled_to.load(Ordering::Relaxed)
    }
}

fn add_to(items: &RwLock<BTreeMap<i32, Box<StatsItem>>>, queue_id: i32, times: u64, sum: u64, bytes: u64) {
    if let Some(item) = items.read().get(&queue_id) {
        return item.add(times, sum, bytes);
    }
    items.write().entry(queue_id).or_default().add(times, sum, bytes);
}
