//! Whether a message may be sent (`AbstractSendMessageProcessor#msgCheck`, `SendMessageProcessor#handleRetryAndDLQ`).

use std::net::SocketAddr;
use std::sync::Arc;

use rocketmq_codec::body::perm;
use rocketmq_codec::header::SendMessageRequestHeaderV2;
use rocketmq_codec::message::{MAX_PROPERTIES_BYTES, properties, sys_flag};
use rocketmq_codec::{Refusal, response_code};

use crate::context::Core;
use crate::group::attempts;
use crate::meta::topic::{Topic, topic_sys_flag};
use crate::names;
use crate::pipeline::parsed_properties::ParsedProperties;
use crate::pipeline::routing::{set_destination, waiting_queue};

/// Room for the properties that transaction checks add to a half message.
const CHECK_PROPERTIES_BYTES: usize = 80;

/// The topic to send to, created if that is allowed. `cached` has passed these checks since the topic table last changed.
pub(super) fn check_send(
    core: &Core,
    peer: SocketAddr,
    cached: Option<Arc<Topic>>,
    header: &SendMessageRequestHeaderV2<'_>,
) -> Result<Arc<Topic>, Refusal> {
    let start = core.meta.config().start_accept_send_request_timestamp;
    if start > 0 && core.clock.now_ms() < start {
        let remark = format!("broker unable to service, until {start}");
        return Err(Refusal::new(response_code::SYSTEM_ERROR, remark));
    }
    if let Some(topic) = cached
        && topic.name() == header.topic
    {
        return check_queue_id(peer, header, topic);
    }
    let name = &*header.topic;
    if core.meta.config().broker_permission & perm::WRITE == 0 && core.meta.topics.is_order_topic(name) {
        let remark = format!("the broker[{}] sending message is forbidden", core.meta.advertised().host);
        return Err(Refusal::new(response_code::NO_PERMISSION, remark));
    }
    names::validate_topic(name).map_err(|remark| Refusal::new(response_code::INVALID_PARAMETER, remark))?;
    if names::is_not_allowed_send_topic(name) {
        let remark = format!("Sending message to topic[{name}] is forbidden.");
        return Err(Refusal::new(response_code::NO_PERMISSION, remark));
    }
    let topic = match core.meta.topics.select(name) {
        Some(topic) => topic,
        None => create_topic(core, header)?,
    };
    if topic.config().attributes.get("queue.type").is_some_and(|kind| kind == "BatchCQ") {
        let remark = format!("topic {name} has queue.type=BatchCQ, which this broker cannot write");
        return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, remark));
    }
    check_queue_id(peer, header, topic)
}

fn check_queue_id(
    peer: SocketAddr,
    header: &SendMessageRequestHeaderV2<'_>,
    topic: Arc<Topic>,
) -> Result<Arc<Topic>, Refusal> {
    let config = topic.config();
    if header.queue_id >= config.write_queue_nums.max(config.read_queue_nums) {
        let remark = format!(
            "request queueId[{}] is illegal, topic {} has {} queues to read and {} to write Producer: {}",
            header.queue_id, config.topic_name, config.read_queue_nums, config.write_queue_nums, peer
        );
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    topic.prefetch_queue(header.queue_id);
    Ok(topic)
}

fn create_topic(core: &Core, header: &SendMessageRequestHeaderV2<'_>) -> Result<Arc<Topic>, Refusal> {
    core.writer.check_confirmable()?;
    let is_retry = header.topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX);
    let flags = match header.unit_mode {
        Some(true) if is_retry => topic_sys_flag::UNIT_SUB,
        Some(true) => topic_sys_flag::UNIT,
        _ => 0,
    };
    let queue_nums = header.default_topic_queue_nums;
    let created = core
        .meta
        .topics
        .create_in_send_message(&header.topic, &header.default_topic, queue_nums, flags)
        .or_else(|| is_retry.then(|| core.meta.topics.ensure(&header.topic, 1, false, flags)));
    let Some(created) = created else {
        let remark = format!("topic[{}] not exist, apply first please!{}", header.topic, names::SUGGEST_TODO);
        return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark));
    };
    created
}

/// The dead letter topic for a message sent to a retry topic with no attempts left.
pub(super) fn dead_letter_topic(
    core: &Core,
    topic: &Topic,
    header: &SendMessageRequestHeaderV2<'_>,
) -> Result<Option<Arc<Topic>>, Refusal> {
    let group = names::pull_owner(topic.name()).unwrap_or_default();
    let config = core.meta.groups.find(group).ok_or_else(|| no_such_group(group))?;
    let max_reconsume_times = header.max_reconsume_times.unwrap_or(config.retry_max_times);
    // A group with locks consumes in order; its messages must not be redelivered after later ones.
    if attempts::allows(header.reconsume_times.unwrap_or_default(), max_reconsume_times)
        && core.meta.locks.is_lock_all_expired(group)
    {
        return Ok(None);
    }
    core.meta.topics.ensure(&names::dlq_topic(group), names::DLQ_QUEUES, false, 0).map(Some)
}

/// SUBSCRIPTION_GROUP_NOT_EXIST with Apache's remark.
pub(super) fn no_such_group(group: &str) -> Refusal {
    let remark = format!("subscription group not exist, {group} {}", names::SUGGEST_TODO);
    Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark)
}

/// Messages that need services this broker does not have must not be stored as if they were plain.
pub(super) fn refuse_unsupported(parsed: &ParsedProperties) -> Result<(), Refusal> {
    if parsed.is_lite {
        let remark = "this broker does not support messages of lite topics yet; the message was not stored";
        return Err(Refusal::new(response_code::REQUEST_CODE_NOT_SUPPORTED, remark));
    }
    Ok(())
}

/// The queue in which a sent message waits, with its properties rewritten for that; `None` if it is delivered
/// immediately.
pub(crate) fn queue_of_sent(
    core: &Core,
    parsed: &ParsedProperties,
    header: &SendMessageRequestHeaderV2<'_>,
    topic: &str,
    queue_id: i32,
    properties: &mut String,
) -> Result<Option<(&'static str, i32)>, Refusal> {
    // Clients below 4.6.1 leave the mark in what they send back.
    let is_retry = parsed.delay_level > 0 && header.reconsume_times.is_some_and(|times| times > 0);
    if !parsed.is_half || is_retry {
        if !parsed.is_half && sys_flag::transaction_type(header.sys_flag) != 0 {
            let remark = format!(
                "the message is illegal: sysFlag {} says that it belongs to a transaction, but it has no property {}=true",
                header.sys_flag,
                properties::name::TRANSACTION_PREPARED
            );
            return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, remark));
        }
        return waiting_queue(&core.writer, parsed, topic, queue_id, properties);
    }
    if core.meta.config().reject_transaction_message {
        let remark = format!("the broker[{}] sending transaction message is forbidden", core.meta.advertised().host);
        return Err(Refusal::new(response_code::NO_PERMISSION, remark));
    }
    if let Some(id) = properties::get(properties, properties::name::UNIQ_KEY).map(str::to_owned) {
        properties::set(properties, properties::name::TRANSACTION_ID, &id);
    }
    set_destination(properties, topic, queue_id);
    // What would make a check or the commit fail is refused now, while the producer can still roll back.
    if parsed.is_timer {
        waiting_queue(&core.writer, parsed, topic, queue_id, &mut properties.clone())?;
    }
    if properties.len() + CHECK_PROPERTIES_BYTES > MAX_PROPERTIES_BYTES {
        return Err(core.writer.message_illegal());
    }
    Ok(Some((names::TRANS_HALF_TOPIC, 0)))
}
