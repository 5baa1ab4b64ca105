//! The request of a pop, whether it is allowed, and which queues it reads (`PopMessageProcessor#processRequest`).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rocketmq_codec::body::perm;
use rocketmq_codec::message::{RecordParts, RetryKind};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::MessageFilter;
use smol_str::SmolStr;

use crate::context::Core;
use crate::meta::attributes;
use crate::meta::topic::Topic;
use crate::services::pop::is_retry_for;
use crate::subscription::{Filter, Subscription};
use crate::{limits, names};

/// Counts pops. Its hash stands in for a random number, and makes a simulation repeatable.
static POPS: AtomicU64 = AtomicU64::new(0);

/// A pop.
#[derive(Debug)]
pub struct PopRequest {
    /// The consumer group.
    pub group: SmolStr,
    /// The topic and its filter, from the function `subscription` of the `pop` module.
    pub subscription: Arc<Subscription>,
    /// `None` for all queues.
    pub queue_id: Option<i32>,
    /// From 1 to 32. A pop that does not wait may ask for 0, which only stores the first offsets of a new group.
    pub max_messages: usize,
    /// Milliseconds until an unacknowledged message is redelivered.
    pub invisible_time: i64,
    /// How long the pop is held if it finds nothing.
    pub wait: Duration,
    /// Whether a new group starts at the first message of a queue instead of the last.
    pub from_start: bool,
    /// A queue delivers nothing more until its last batch is acknowledged or visible again.
    pub orderly: bool,
    /// An orderly pop with the id of the previous one gets the same batch again, as after a lost response.
    pub attempt_id: Option<SmolStr>,
}

impl PopRequest {
    pub(super) fn topic(&self) -> &str {
        &self.subscription.data.topic
    }
}

/// A topic that a pop reads, and the order of its queues.
pub(super) struct PopTopic {
    pub(super) topic: Arc<Topic>,
    pub(super) retry: RetryKind,
    pub(super) queue_ids: Vec<i32>,
}

/// Checks a pop, and returns its topics in the order in which it reads them.
pub(super) fn check_pop(core: &Core, request: &PopRequest) -> Result<Vec<PopTopic>, Refusal> {
    let (config, group, name) = (core.meta.config(), &*request.group, request.topic());
    let forbidden =
        |what: String| Refusal::new(response_code::NO_PERMISSION, format!("{what} does not permit popping"));
    if config.broker_permission & perm::READ == 0 {
        return Err(forbidden(format!("brokerPermission of broker {}", config.broker_name)));
    }
    let topic = find_topic(core, name)?;
    if topic.config().perm & perm::READ == 0 {
        return Err(forbidden(format!("the permission of topic {name}")));
    }
    let count = topic.config().read_queue_nums;
    if let Some(queue_id) = request.queue_id.filter(|queue_id| !(0..count).contains(queue_id)) {
        let remark = format!("queueId[{queue_id}] is illegal, topic:[{name}] topicConfig.readQueueNums:[{count}]");
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    let group_config = core.meta.groups.find(group).ok_or_else(|| {
        let remark = format!("subscription group [{group}] does not exist, {}", names::SUGGEST_TODO);
        Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark)
    })?;
    if !group_config.consume_enable || core.meta.groups.is_read_forbidden(group, name) {
        return Err(forbidden(format!("the configuration of group {group} for topic {name}")));
    }
    let message_type = topic.config().attributes.get(attributes::MESSAGE_TYPE).map(String::as_str);
    if message_type == Some("LITE") || group_config.attributes.contains_key(attributes::LITE_BIND_TOPIC) {
        return Err(lite_topics_unsupported());
    }
    core.checkpoints.check_loaded()?;

    let random = mix(POPS.fetch_add(1, Ordering::Relaxed));
    let percent = (random % 100) as u8;
    let priority_factor =
        || group_config.attributes.get(attributes::PRIORITY_FACTOR).and_then(|factor| factor.parse().ok());
    let by_priority =
        message_type == Some("PRIORITY") && !request.orderly && percent < priority_factor().unwrap_or(100);
    let with_queues = |topic: Arc<Topic>, retry, only: Option<i32>| {
        let count = topic.config().read_queue_nums;
        limits::check_queues(topic.name(), count)?;
        let first = if by_priority { 0 } else { (random >> 48) as i32 };
        let nth = |index| (first + if config.priority_order_asc { count - 1 - index } else { index }) % count;
        let queue_ids = only.map_or_else(|| (0..count).map(nth).collect(), |queue_id| vec![queue_id]);
        Ok::<_, Refusal>(PopTopic { topic, retry, queue_ids })
    };
    let mut topics = vec![with_queues(topic, RetryKind::None, request.queue_id)?];
    if !request.orderly {
        // Both are read whatever `enableRetryTopicV2` says, so that changing it strands nothing.
        for retry in [RetryKind::V1, RetryKind::V2] {
            if let Some(topic) = core.meta.topics.select(&names::pop_topic(name, group, retry)) {
                topics.push(with_queues(topic, retry, None)?);
            }
        }
        let retries_first = if by_priority {
            config.pop_from_retry_probability_for_priority
        } else {
            config.pop_from_retry_probability
        };
        topics.rotate_left(usize::from(percent < retries_first));
    }
    Ok(topics)
}

pub(super) fn find_topic(core: &Core, name: &str) -> Result<Arc<Topic>, Refusal> {
    core.meta.topics.select(name).ok_or_else(|| {
        let remark = format!("topic[{name}] not exist, apply first please! {}", names::SUGGEST_TODO);
        Refusal::new(response_code::TOPIC_NOT_EXIST, remark)
    })
}

/// The refusal of every request for lite topics.
pub fn lite_topics_unsupported() -> Refusal {
    let remark = "this broker does not support lite topics; use a normal or FIFO topic";
    Refusal::new(response_code::REQUEST_CODE_NOT_SUPPORTED, remark)
}

/// The finalizer of SplitMix64.
fn mix(counter: u64) -> u64 {
    let value = counter.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let value = (value ^ value >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let value = (value ^ value >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
    value ^ value >> 31
}

/// The subscription's filter; on a retry topic it also skips the messages of other groups.
pub(super) struct PopFilter<'a> {
    subscribed: Option<&'a Filter>,
    /// The retry topic and the group.
    retry: Option<(&'a str, &'a str)>,
}

impl<'a> PopFilter<'a> {
    /// `None` if every message passes.
    pub(super) fn of(request: &'a PopRequest, topic: &'a PopTopic) -> Option<Self> {
        let subscribed = request.subscription.filter();
        let retry = (topic.retry != RetryKind::None).then(|| (topic.topic.name(), &*request.group));
        (subscribed.is_some() || retry.is_some()).then_some(Self { subscribed, retry })
    }
}

impl MessageFilter for PopFilter<'_> {
    fn matches(&self, tags_code: i64) -> bool {
        self.subscribed.is_none_or(|filter| filter.matches(tags_code))
    }

    fn matches_record(&self, record: &[u8]) -> bool {
        let is_own =
            |(topic, group)| RecordParts::of(record).is_ok_and(|parts| is_retry_for(parts.properties, topic, group));
        self.retry.is_none_or(is_own) && self.subscribed.is_none_or(|filter| filter.matches_record(record))
    }
}
