//! One topic: its configuration, queue handles and counters.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use rocketmq_codec::body::TopicConfig;
use rocketmq_codec::message::properties;
use rocketmq_store::{MessageStore, QueueHandle, StoreError};

use super::attributes::{MESSAGE_TYPE, START_DELIVER_TIME};
use super::deduplication::Policy;
use super::{Meta, lite};
use crate::config::BrokerConfig;
use crate::names;
use crate::stats::topic::{GroupTable, TopicStats};

/// Maximum number of cached queue handles per topic. The queue count comes from a client or a file, up to `i32::MAX`,
/// so it must not size an allocation.
const KEPT_QUEUES: usize = 1024;

/// How many of them, lowest ids first, are stored inline. With so many topics that none is in the CPU cache, each
/// dependent load counts.
const INLINE_QUEUES: usize = 4;

pub(crate) const PRIORITY_TYPE: &str = "PRIORITY";

/// What a new topic still lacks before a write to it may be acknowledged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TopicWait {
    #[default]
    None,
    Route,
    /// `TopicConfigManager#createTopicInSendMessageMethod` writes the table first, too.
    DiskAndRoute,
}

/// One version of a topic's configuration with handles of its queues. A change of the configuration creates a new one.
#[derive(Debug)]
pub struct Topic {
    pub(super) config: TopicConfig,
    /// The table version that added the topic. Once that is written, the topic survives a restart.
    pub(super) since: u64,
    /// Handles of the lowest queue ids, created on first use.
    queues: [OnceLock<QueueHandle>; INLINE_QUEUES],
    /// Handles of the remaining queues.
    more_queues: OnceLock<Box<[OnceLock<QueueHandle>]>>,
    /// Created on first use, and shared by all versions.
    stats: OnceLock<Arc<TopicStats>>,
    /// For its counters.
    groups: GroupTable,
    is_system: bool,
    is_lite: bool,
    has_priorities: bool,
    has_start_times: bool,
    deduplication: Policy,
    /// Looked up on first use. A static topic that gets a queue also gets a new version.
    static_share: OnceLock<Option<Box<[i32]>>>,
}

impl Topic {
    pub(super) fn new(config: TopicConfig, since: u64, is_system: bool, groups: GroupTable) -> Self {
        let (queues, more_queues, stats, static_share) = Default::default();
        let deduplication = Policy::of(&config.attributes);
        let (is_lite, has_priorities) = (is_of_type(&config, lite::TYPE), is_of_type(&config, PRIORITY_TYPE));
        let has_start_times = config.attributes.get(START_DELIVER_TIME).is_some_and(|value| value == "true");
        Self {
            config,
            since,
            queues,
            more_queues,
            stats,
            groups,
            is_system,
            is_lite,
            has_priorities,
            has_start_times,
            deduplication,
            static_share,
        }
    }

    /// The time for which a message with these properties asks in the way of Alibaba's client, if the topic allows that.
    #[inline]
    pub(crate) fn start_time<'a>(&self, properties: &'a str) -> Option<&'a str> {
        self.has_start_times.then(|| properties::get(properties, "__STARTDELIVERTIME")).flatten()
    }

    /// The only queues that take sends, if it is a static topic with queues on other brokers.
    #[inline]
    pub(crate) fn static_share(&self, meta: &Meta) -> Option<&[i32]> {
        self.static_share.get_or_init(|| meta.static_topics.share(self.name(), &meta.config().broker_name)).as_deref()
    }

    /// Those of `ids` that are its queues on this broker.
    pub(crate) fn own_queues(&self, meta: &Meta, ids: Range<i32>) -> impl Iterator<Item = i32> {
        let share = self.static_share(meta);
        ids.filter(move |id| share.is_none_or(|share| share.binary_search(id).is_ok()))
    }

    /// Whether it is a parent of lite topics.
    pub fn is_lite(&self) -> bool {
        self.is_lite
    }

    /// Whether its queues stand for priorities.
    pub(crate) fn has_priorities(&self) -> bool {
        self.has_priorities
    }

    /// The queue of its lowest priority, if it has priorities.
    pub(crate) fn lowest_queue(&self, config: &BrokerConfig) -> Option<i32> {
        let last = || (self.config.write_queue_nums - 1).max(0);
        self.has_priorities().then(|| if config.priority_order_asc { 0 } else { last() })
    }

    pub(crate) fn deduplication(&self) -> Policy {
        self.deduplication
    }

    /// The next version.
    pub(super) fn with(&self, config: TopicConfig) -> Self {
        Self { stats: Arc::clone(self.stats()).into(), ..self.without_stats(config) }
    }

    /// The next version, whose counters begin anew.
    pub(super) fn without_stats(&self, config: TopicConfig) -> Self {
        Self::new(config, self.since, self.is_system, Arc::clone(&self.groups))
    }

    /// The configuration.
    pub fn config(&self) -> &TopicConfig {
        &self.config
    }

    /// The topic's name.
    pub fn name(&self) -> &str {
        &self.config.topic_name
    }

    /// A queue's handle. The caller has checked the id against the queue counts.
    #[inline]
    pub fn queue(&self, store: &MessageStore, queue_id: i32) -> Result<Cow<'_, QueueHandle>, StoreError> {
        let index = usize::try_from(queue_id).unwrap_or(usize::MAX);
        match self.kept_queue(index) {
            Some(queue) => Ok(Cow::Borrowed(queue)),
            None => self.open_queue(store, queue_id, index),
        }
    }

    fn open_queue(
        &self,
        store: &MessageStore,
        queue_id: i32,
        index: usize,
    ) -> Result<Cow<'_, QueueHandle>, StoreError> {
        let count = usize::try_from(self.config.read_queue_nums.max(self.config.write_queue_nums)).unwrap_or_default();
        let queue = store.queue(&self.config.topic_name, queue_id)?;
        let slot = self.queues.get(index).or_else(|| {
            let more = || (INLINE_QUEUES..count.min(KEPT_QUEUES)).map(|_| OnceLock::new()).collect();
            self.more_queues.get_or_init(more).get(index - INLINE_QUEUES)
        });
        Ok(match slot {
            Some(slot) => Cow::Borrowed(slot.get_or_init(|| queue)),
            None => Cow::Owned(queue),
        })
    }

    /// Its counters, if they exist.
    pub(crate) fn known_stats(&self) -> Option<&TopicStats> {
        self.stats.get().map(|stats| &**stats)
    }

    /// Its counters, created on first use.
    pub fn stats(&self) -> &Arc<TopicStats> {
        self.stats.get_or_init(|| {
            let holds_failures = names::holds_failed_messages(self.name());
            Arc::new(TopicStats::new(self.is_system, holds_failures, Arc::clone(&self.groups)))
        })
    }

    /// Prefetches a queue for an upcoming put.
    #[inline]
    pub fn prefetch_queue(&self, queue_id: i32) {
        self.stats().prefetch(queue_id);
        if let Some(queue) = usize::try_from(queue_id).ok().and_then(|index| self.kept_queue(index)) {
            queue.prefetch();
        }
    }

    #[inline]
    fn kept_queue(&self, index: usize) -> Option<&QueueHandle> {
        match self.queues.get(index) {
            Some(slot) => slot.get(),
            None => self.more_queues.get()?.get(index - INLINE_QUEUES)?.get(),
        }
    }
}

pub(crate) fn is_of_type(config: &TopicConfig, kind: &str) -> bool {
    config.attributes.get(MESSAGE_TYPE).is_some_and(|own| own == kind)
}

/// Bits of `topicSysFlag` (`common/sysflag/TopicSysFlag.java`). Routes have no attributes, but every name server passes this number
/// on. So its high bits tell senders what they need to know before their first send (`ts/route/topic-route-data.ts`).
pub mod topic_sys_flag {
    use super::{BrokerConfig, PRIORITY_TYPE, TopicConfig, is_of_type, lite};

    /// The bits from 8 on are this broker's.
    const EXTENDED: i32 = 1 << 30;
    const PRIORITIES: i32 = 1 << 29;
    /// The last queue has the lowest priority.
    const DESCENDING: i32 = 1 << 28;
    const SHARE_SHIFT: i32 = 8;
    const MAX_SHARE: i32 = (1 << 20) - 1;

    /// What a topic is registered with.
    pub fn for_routes(topic: &TopicConfig, config: &BrokerConfig) -> i32 {
        let share = topic.attributes.get(lite::FIRST_QUEUES).and_then(|count| count.parse::<i32>().ok());
        let bits = match share.filter(|_| is_of_type(topic, lite::TYPE)) {
            Some(share) => share.clamp(1, MAX_SHARE) << SHARE_SHIFT,
            None if is_of_type(topic, PRIORITY_TYPE) => {
                PRIORITIES | if config.priority_order_asc { 0 } else { DESCENDING }
            }
            None => return topic.topic_sys_flag,
        };
        EXTENDED | bits | topic.topic_sys_flag & 0xFF
    }

    /// The number of queues by which a broker gets its share of the lite topics, if that is not its number of write queues.
    pub fn lite_share(flags: i32) -> Option<i32> {
        Some(flags >> SHARE_SHIFT & MAX_SHARE).filter(|share| flags & EXTENDED != 0 && *share > 0)
    }

    /// A unit topic.
    pub(crate) const UNIT: i32 = 1;
    /// Has unit subscribers.
    pub(crate) const UNIT_SUB: i32 = 2;
}
