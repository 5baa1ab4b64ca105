//! Sending a message back for a retry (`AbstractSendMessageProcessor#consumerSendMsgBack`).

use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::body::perm;
use rocketmq_codec::header::ConsumerSendMsgBackRequestHeader;
use rocketmq_codec::message::properties;
use rocketmq_codec::message::properties::name;
use rocketmq_codec::{Refusal, response_code};

use super::check::no_such_group;
use crate::context::Core;
use crate::deduplication::marks::mark_failed;
use crate::group::{attempts, dropped_retries, retries};
use crate::message::batch::InnerMessage;
use crate::message::duplicates::Checks;
use crate::message::failure;
use crate::message::origin::Origin;
use crate::meta::lite::LiteGroup;
use crate::meta::topic::topic_sys_flag;
use crate::names;
use crate::pipeline::delivery::{Delivery, NotAdded, read_record};
use crate::pipeline::writer::Ticket;

/// The delay level of the first retry (`DefaultMQPushConsumer`: 10 s).
const FIRST_RETRY_LEVEL: i32 = 3;
/// The properties that a message may have from a delay level or a timer.
const EARLIER_WAIT: [&str; 8] = [
    name::DELAY,
    name::TIMER_DELIVER_MS,
    name::TIMER_DELAY_SEC,
    name::TIMER_OUT_MS,
    name::TIMER_ENQUEUE_MS,
    name::TIMER_DEQUEUE_MS,
    name::TIMER_ROLL_TIMES,
    name::REAL_TOPIC,
];

/// How long a retry waits.
#[derive(Clone, Copy)]
enum Delay {
    Level(i32),
    Millis(i64),
}

impl Delay {
    fn write_to(self, text: &mut String) {
        match self {
            Self::Level(level) => properties::set(text, name::DELAY, &level.to_string()),
            Self::Millis(delay_ms) => {
                // What is left of an earlier wait would replace this one, or count as it.
                for earlier in EARLIER_WAIT {
                    properties::remove(text, earlier);
                }
                properties::set(text, name::TIMER_DELAY_MS, &delay_ms.to_string());
            }
        }
    }
}

/// Stores a copy of a failed message for the group's retry topic, or as a dead letter if it has no attempts left. Also
/// returns the size of the copy in bytes.
pub fn send_back(core: &Core, back: &ConsumerSendMsgBackRequestHeader<'_>) -> Result<(Ticket, usize), Refusal> {
    check_writable(core, &back.group)?;
    let stored = store_copy(core, back, None)?;
    core.waiters.wake_arrived(&mut Vec::new());
    Ok(stored)
}

/// A deferred message needs no permission, because its queue would stall on a read-only broker.
fn check_writable(Core { meta, .. }: &Core, group: &str) -> Result<(), Refusal> {
    meta.groups.find(group).ok_or_else(|| no_such_group(group))?;
    let forbidden =
        |what| Err(Refusal::new(response_code::NO_PERMISSION, format!("the {what} sending message is forbidden")));
    if meta.config().broker_permission & perm::WRITE == 0 {
        return forbidden(format!("broker[{}]", meta.advertised().host));
    }
    match meta.topics.select(&names::retry_topic(group)) {
        Some(topic) if topic.config().perm & perm::WRITE == 0 => forbidden(format!("topic[{}]", topic.name())),
        _ => Ok(()),
    }
}

/// With `deferrals`, the message has not failed, and its copy uses no attempt.
fn store_copy(
    core: &Core,
    back: &ConsumerSendMsgBackRequestHeader<'_>,
    deferrals: Option<i32>,
) -> Result<(Ticket, usize), Refusal> {
    let meta = &core.meta;
    let group = meta.groups.find(&back.group).ok_or_else(|| no_such_group(&back.group))?;
    core.writer.acks.check_capacity()?;
    let flags = if back.unit_mode { topic_sys_flag::UNIT_SUB } else { 0 };
    let retry_topic =
        meta.topics.ensure(&names::retry_topic(&back.group), group.retry_queue_nums.max(0), false, flags)?;
    let mut buffer = Vec::new();
    let Some(message) = read_record(&core.store, back.offset, &mut buffer)? else {
        return Err(Refusal::system_error(format_args!("look message by offset failed, {}", back.offset)));
    };
    let dlq = names::dlq_topic(&back.group);
    let (read_from, _) = names::pop_origin(&message.topic, &back.group);
    // To a group that reads them, dead letters are messages of the dead letter topic. A replay sends a group's own letter
    // back, and keeps its origin and its count.
    let is_read_letter = read_from.starts_with(names::DLQ_GROUP_TOPIC_PREFIX)
        && (read_from != dlq || back.delay_level < 0 || core.clients.consumers.subscribes(&back.group, &dlq));
    let has_origin = names::holds_failed_messages(read_from) && !is_read_letter;
    let origin = if has_origin { Origin::of(&message).named_topic.unwrap_or(read_from) } else { read_from };
    let used = match is_read_letter {
        true => attempts::retries_used(&message.topic, message.reconsume_times),
        false => message.reconsume_times,
    };
    let retry = used.saturating_add(deferrals.is_none().into());
    let copy = |topic, queue_id, delay: Option<Delay>| {
        let mut text = message.properties.to_string();
        properties::set(&mut text, name::RETRY_TOPIC, origin);
        properties::remove(&mut text, name::DEFERRALS);
        if delay.is_some() {
            retries::mark_as_sent(&mut text, &retry_topic);
            deferrals.inspect(|count| properties::append(&mut text, name::DEFERRALS, &count.to_string()));
        }
        properties::set(&mut text, name::WAIT, "false");
        delay.unwrap_or(Delay::Level(0)).write_to(&mut text);
        if properties::get(&text, name::ORIGIN_MESSAGE_ID).is_none() {
            properties::append(&mut text, name::ORIGIN_MESSAGE_ID, &message.offset_message_id());
        }
        if let Some(reason) = &back.failure {
            failure::record(&mut text, reason);
        }
        mark_failed(&mut text, back.copy_id.as_deref(), back.retry_age.map(|_| core.clock.now_ms()));
        InnerMessage {
            is_counted: false,
            store_host: meta.advertised().store_host,
            reconsume_times: retry,
            ..InnerMessage::of(&message, topic, queue_id, text)
        }
    };

    // Apache's broker discards the message of a group without retry queues; here it becomes a dead letter.
    let queues = group.retry_queue_nums.min(retry_topic.config().read_queue_nums);
    let has_attempts =
        deferrals.is_some() || attempts::allows(retry, back.max_reconsume_times.unwrap_or(group.retry_max_times));
    let level = if back.delay_level == 0 { used.saturating_add(FIRST_RETRY_LEVEL) } else { back.delay_level };
    let mut delivery = Delivery::new(&core.writer);
    if back.copy_id.is_some() {
        let retry_age_ms = back.retry_age.map(i64::unsigned_abs);
        delivery.batch.checks = Checks { is_sent_back: true, retry_age_ms, ..Checks::default() };
    }
    // Lite consumers read no retry topic, but their group may have other members.
    let is_read = LiteGroup::of(&group).is_none_or(|lite| lite.parent != origin)
        || core.clients.consumers.subscribes(&back.group, retry_topic.name());
    let mut retried_after = None;
    if has_attempts && is_read && queues > 0 && level > 0 {
        // A dead letter outlives its topic, and so can be replayed to a new one of that name.
        let is_replay = has_origin && read_from.starts_with(names::DLQ_GROUP_TOPIC_PREFIX);
        if !is_replay && dropped_retries::is_of_deleted_topic(&core.store, origin, back.offset) {
            return Ok((Ticket::default(), 0));
        }
        let queue_id = (message.queue_offset % i64::from(queues)) as i32;
        let mut schedule = |delay| delivery.schedule(copy(retry_topic.name(), queue_id, Some(delay))).map(|()| delay);
        let scheduled = match back.delay_ms {
            // Timers may be disabled, or too many may be due at that time.
            Some(ms) => schedule(Delay::Millis(ms)).or_else(|_| schedule(Delay::Level(level_for(core, ms)))),
            None => schedule(Delay::Level(level)),
        };
        match scheduled {
            Ok(delay) => retried_after = Some(delay),
            Err(NotAdded::Transient(refusal)) => return Err(refusal),
            // No later attempt would store this retry, so the message becomes a dead letter.
            Err(NotAdded::Permanent(_)) => {}
        }
    }
    let topic = if retried_after.is_some() {
        meta.topics.inherit_retention(&retry_topic, origin);
        Arc::clone(&retry_topic)
    } else if origin == dlq {
        // It is a dead letter already, and the group would read each copy again.
        return Ok((Ticket::default(), 0));
    } else {
        let dead_letters = meta.topics.ensure(&dlq, names::DLQ_QUEUES, false, 0)?;
        if delivery.add(copy(&dlq, 0, None)).is_err() {
            // Its properties may leave no room for more.
            delivery.add(InnerMessage { properties: message.properties.to_string(), ..copy(&dlq, 0, None) })?;
        }
        dead_letters
    };
    let ticket = delivery.store()?.and(meta.topics.wait_of(&topic).into());
    let bytes = delivery.batch.records.byte_len();
    if delivery.batch.duplicates.is_empty() && (deferrals.is_none() || retried_after.is_none()) {
        count_send_back(core, &back.group, origin, retried_after, bytes);
    }
    Ok((ticket, bytes))
}

/// The shortest delay level that lasts at least this long, or else the longest.
fn level_for(core: &Core, delay_ms: i64) -> i32 {
    let wanted = Duration::from_millis(delay_ms.try_into().unwrap_or_default());
    let levels = || (1..).zip(&core.store.config().message_delay_levels);
    let sufficient = levels().filter(|(_, delay)| **delay >= wanted).min_by_key(|(_, delay)| **delay);
    sufficient.or_else(|| levels().max_by_key(|(_, delay)| **delay)).map_or(1, |(level, _)| level)
}

/// Makes the message at a commit log offset a dead letter of a group. It wakes no waiter, because a pop calls it under its locks.
pub(crate) fn to_dead_letters(core: &Core, group: &str, offset: i64, failure: Option<&str>) -> Result<Ticket, Refusal> {
    check_writable(core, group)?;
    store_copy(core, &own_request(group, offset, -1, failure), None).map(|(ticket, _)| ticket)
}

/// Copies the message at a commit log offset to a group's retry topic, for a member with another filter. The count of
/// its deferrals is its delay level. It wakes no waiter.
pub(crate) fn defer(core: &Core, group: &str, offset: i64, deferrals: i32) -> Result<Ticket, Refusal> {
    store_copy(core, &own_request(group, offset, deferrals, None), Some(deferrals)).map(|(ticket, _)| ticket)
}

/// Makes a dead letter of a message that cannot be deferred. It wakes no waiter.
pub(crate) fn give_up_deferring(core: &Core, group: &str, offset: i64, failure: &str) -> Result<Ticket, Refusal> {
    store_copy(core, &own_request(group, offset, -1, Some(failure)), None).map(|(ticket, _)| ticket)
}

fn own_request<'a>(
    group: &'a str,
    offset: i64,
    delay_level: i32,
    failure: Option<&'a str>,
) -> ConsumerSendMsgBackRequestHeader<'a> {
    ConsumerSendMsgBackRequestHeader {
        offset,
        group: group.into(),
        delay_level,
        origin_msg_id: None,
        origin_topic: None,
        unit_mode: false,
        max_reconsume_times: None,
        failure: failure.map(Into::into),
        retry_age: None,
        copy_id: None,
        delay_ms: None,
    }
}

/// Counts a message that a group sent back to a delay level or as a dead letter. The delay queue's counter is updated
/// too. A dead letter does not count toward its topic, and neither kind toward the broker's incoming messages
/// (`AbstractSendMessageProcessor#consumerSendMsgBack`).
fn count_send_back(core: &Core, group: &str, topic: &str, retried_after: Option<Delay>, bytes: usize) {
    if let Some(topic) = core.meta.topics.select(topic) {
        topic.stats().count_group(group, |group| {
            group.send_backs.add(1, 1, 0);
            if retried_after.is_none() {
                group.dead_letters.add(1, 1, 0);
            }
        });
    }
    if let Some(Delay::Level(delay_level)) = retried_after
        && let Some(waits_in) = core.meta.topics.select(names::RMQ_SYS_SCHEDULE_TOPIC)
    {
        let levels = i32::try_from(core.store.config().message_delay_levels.len()).unwrap_or(i32::MAX);
        waits_in.stats().puts.add(1, 1, bytes as u64);
        waits_in.stats().add_level_puts(delay_level.min(levels) - 1, 1, 1, bytes as u64);
    }
}
