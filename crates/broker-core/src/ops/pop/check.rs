//! The request of a pop, whether it is allowed, and which queues it reads (`PopMessageProcessor#processRequest`).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rocketmq_codec::message::RetryKind;
use rocketmq_codec::{Refusal, response_code};
use smol_str::SmolStr;

use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::group::limits::Allowance;
use crate::group::stranded::Moving;
use crate::group::{ReadAccess, retries};
use crate::limits;
use crate::meta::attributes;
use crate::meta::group_limits::GroupLimits;
use crate::meta::lite::LiteGroup;
use crate::meta::topic::Topic;
use crate::ops::quotas::reads::{self, Reader};
use crate::subscription::Subscription;
use crate::waiters::Interest;

/// Bytes of one pop, unless its first message is larger.
const MAX_BYTES: usize = 4 * 1024 * 1024;

/// Counts pops. Its hash stands in for a random number, and makes a simulation repeatable.
static POPS: AtomicU64 = AtomicU64::new(0);

/// Where a group starts in the queues of a topic that is new to it (`common/constant/ConsumeInitMode.java`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PopStart {
    /// At the first message.
    First,
    /// At the last message.
    Last,
    /// At the first message stored at or after this time, in milliseconds since the epoch.
    Time(i64),
}

/// A pop.
#[derive(Debug)]
pub struct PopRequest {
    /// The client.
    pub channel: Arc<dyn ClientChannel>,
    /// The consumer group.
    pub group: SmolStr,
    /// The topic and its filter, from the function `subscription` of the `pop` module.
    pub subscription: Arc<Subscription>,
    /// The part of those messages that the client has handlers for. It gets the others only if no member wants them.
    pub handled: Option<Arc<Subscription>>,
    /// `None` for all queues.
    pub queue_id: Option<i32>,
    /// From 1 to 32. A pop that does not wait may ask for 0, which only stores the first offsets of a new group.
    pub max_messages: usize,
    /// A pop that goes by priority leaves the messages below this one, because its client can get such elsewhere. It is
    /// 0 for a pop that waits, which those messages would wake again and again.
    pub min_priority: i32,
    /// Milliseconds until an unacknowledged message is redelivered.
    pub invisible_time: i64,
    /// How long the pop is held if it finds nothing.
    pub wait: Duration,
    /// Where a new group starts.
    pub start: PopStart,
    /// A queue delivers nothing more until its last batch is acknowledged or visible again.
    pub orderly: bool,
    /// An orderly pop with the id of the previous one gets the same batch again, as after a lost response.
    pub attempt_id: Option<SmolStr>,
    /// The client renews the invisible time of its messages by itself.
    pub is_renewed: bool,
    /// The uptime of the connection clock at which the client stops waiting for the response, if it says so.
    pub gives_up_at: Option<Duration>,
    /// The client tells its application of messages that the group has missed.
    pub reports_gaps: bool,
}

impl PopRequest {
    pub(crate) fn topic(&self) -> &str {
        &self.subscription.data.topic
    }

    /// Whether an orderly batch in flight closes its queue to it. Members of earlier releases pop the group's retry
    /// topic in order, and the group's offset does not pass their batch.
    pub(super) fn respects_batches(&self) -> bool {
        self.orderly || retries::is_own_topic(self.topic(), &self.group)
    }

    /// The filter by which it competes with other members for a message.
    pub(super) fn wanted(&self) -> &Subscription {
        self.handled.as_ref().unwrap_or(&self.subscription)
    }

    #[inline]
    pub(crate) fn reader(&self) -> Option<Reader<'_>> {
        Reader::of(&*self.channel, &self.group)
    }

    /// How many bytes it may return, unless its first message is larger.
    pub(crate) fn max_bytes(&self) -> usize {
        MAX_BYTES.min(reads::max_bytes(self.reader()))
    }

    /// What it waits for if it is held from now on.
    pub(crate) fn interest(&self, core: &Core) -> Interest {
        let (channel, subscription) = (Arc::clone(&self.channel), Arc::clone(&self.subscription));
        let deadline = core.clock.uptime().saturating_add(self.wait);
        Interest { channel, group: self.group.clone(), subscription, offset: 0, deadline }
    }
}

/// A topic that a pop reads.
pub(super) struct PopTopic {
    pub(super) topic: Arc<Topic>,
    pub(super) retry: RetryKind,
}

/// A pop that has passed its checks.
pub(super) struct CheckedPop {
    pub(super) topics: Vec<PopTopic>,
    /// The index of a topic and one of its queues, in the order in which it reads them.
    pub(super) queues: Vec<(usize, i32)>,
    /// The retries at which it stops, because they are about to move.
    pub(super) moving: Moving,
    /// The filters of the members that want other messages than this pop.
    pub(super) rivals: Vec<Arc<Subscription>>,
    pub(super) max_retries: i32,
    limits: Option<GroupLimits>,
    /// The queue of the lowest priority, if the pop goes by priority.
    lowest_queue: Option<i32>,
    /// Whether it reads each retry with the first attempts of its priority.
    ranks_retries: bool,
}

impl CheckedPop {
    /// The priority that a queue has for this pop, if it goes by priority.
    pub(super) fn priority_of(&self, topic: &PopTopic, queue_id: i32) -> Option<i32> {
        let is_ranked = self.ranks_retries || topic.retry == RetryKind::None;
        self.lowest_queue.map(|lowest| if is_ranked { (queue_id - lowest).abs() } else { 0 })
    }

    /// What the group's limits allow now; `None` if it has none.
    pub(super) fn allowance<'a>(&self, core: &'a Core, request: &'a PopRequest) -> Option<Allowance<'a>> {
        let attempt_id = request.attempt_id.as_deref().filter(|_| request.orderly);
        self.limits.map(|limits| core.groups.allowance(&request.group, limits, attempt_id))
    }
}

pub(super) fn check_pop(core: &Core, request: &PopRequest) -> Result<CheckedPop, Refusal> {
    let (config, group, name) = (core.meta.config(), &*request.group, request.topic());
    let ReadAccess { group: group_config, topic } = core.groups.check_read(group, name, request.queue_id)?;
    if let Some(LiteGroup { parent, .. }) = LiteGroup::of(&group_config) {
        let remark =
            format!("group {group} consumes the lite topics of {parent}; use a lite consumer, or another group");
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    core.groups.checkpoints.check_loaded()?;

    let random = mix(POPS.fetch_add(1, Ordering::Relaxed));
    let percent = (random % 100) as u8;
    let priority_factor =
        || group_config.attributes.get(attributes::PRIORITY_FACTOR).and_then(|factor| factor.parse().ok());
    let by_priority = topic.has_priorities() && !request.orderly && percent < priority_factor().unwrap_or(100);
    let lowest_queue = if by_priority { topic.lowest_queue(&config) } else { None };
    let mut topics = vec![PopTopic { topic, retry: RetryKind::None }];
    let mut moving = Moving::default();
    if !retries::is_own_topic(name, group) {
        topics.extend(retries::pop_topics(&core.meta, group, name).map(|(topic, retry)| PopTopic { topic, retry }));
    } else if let Some(reading) = core.clients.consumers.reading(group) {
        moving = Moving::of(&core.groups, &reading);
    }
    let retries_first = match by_priority {
        true => config
            .pop_from_retry_probability_for_priority
            .or((config.use_separate_retry_queue == Some(false)).then_some(0)),
        false => Some(config.pop_from_retry_probability),
    };
    // An orderly group has retries only from before it became one, and they are older than its next messages.
    topics.rotate_left(usize::from(request.orderly || retries_first.is_none_or(|share| percent < share)));
    let (mut queues, first) = (Vec::new(), if by_priority { 0 } else { (random >> 48) as i32 });
    for (index, PopTopic { topic, retry }) in topics.iter().enumerate() {
        let count = topic.config().read_queue_nums;
        limits::check_queues(topic.name(), count)?;
        let nth = |n| (index, (first + if config.priority_order_asc { count - 1 - n } else { n }) % count);
        match request.queue_id.filter(|_| *retry == RetryKind::None) {
            Some(only) => queues.push((index, only)),
            None => queues.extend((0..count).map(nth)),
        }
    }
    let ranks_retries = retries_first.is_none();
    if ranks_retries {
        // It is stable, so the retries of a priority stay before its first attempts.
        queues.sort_by_key(|(_, queue_id)| if config.priority_order_asc { -queue_id } else { *queue_id });
    }
    let rivals = core.clients.consumers.popping(group, request.wanted());
    let limits = GroupLimits::of(&group_config.attributes);
    let max_retries = group_config.retry_max_times;
    Ok(CheckedPop { topics, queues, moving, rivals, max_retries, limits, lowest_queue, ranks_retries })
}

/// The finalizer of SplitMix64.
fn mix(counter: u64) -> u64 {
    let value = counter.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let value = (value ^ value >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let value = (value ^ value >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
    value ^ value >> 31
}
