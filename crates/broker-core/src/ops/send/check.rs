//! Whether a message may be sent (`AbstractSendMessageProcessor#msgCheck`).

use std::sync::Arc;

use rocketmq_codec::body::perm;
use rocketmq_codec::message::{MAX_PROPERTIES_BYTES, batch, properties, sys_flag};
use rocketmq_codec::{Refusal, response_code};

use super::request::SendRequest;
use crate::context::Core;
use crate::message::batch::remove_place;
use crate::message::destination::set_destination;
use crate::message::parsed_properties::ParsedProperties;
use crate::meta::attributes::has_batch_queues;
use crate::meta::topic::{Topic, topic_sys_flag};
use crate::names;
use crate::ops::quotas::creations::{Kind, creating};
use crate::pipeline::routing::waiting_queue;

/// Room for the properties that transaction checks add to a half message.
const CHECK_PROPERTIES_BYTES: usize = 80;
/// Room for those that place a message in its lite topic, also after a wait.
const LITE_PROPERTIES_BYTES: usize = 1_024;

/// Refuses a send before the time from which the broker accepts any.
pub(super) fn check_started(core: &Core) -> Result<(), Refusal> {
    let start = core.meta.config().start_accept_send_request_timestamp;
    if start > 0 && core.clock.now_ms() < start {
        let remark = format!("broker unable to service, until {start}");
        return Err(Refusal::new(response_code::SYSTEM_ERROR, remark));
    }
    Ok(())
}

/// The topic to send to, created if that is allowed.
pub(super) fn check_topic(core: &Core, request: &SendRequest<'_>) -> Result<Arc<Topic>, Refusal> {
    let name = request.topic;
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
        None => creating(core, request.options.account, (Kind::Topic, [name]), || create_topic(core, request))??,
    };
    // Clients take the queues of a static topic from its mapping, which has no permissions.
    if topic.config().perm & perm::WRITE == 0 && core.meta.static_topics.mapping(name).is_some() {
        return Err(Refusal::new(response_code::NO_PERMISSION, format!("static topic {name} is read-only")));
    }
    if has_batch_queues(&topic.config().attributes) {
        let remark = format!(
            "topic {name} has queue.type=BatchCQ from Apache's broker, whose queues this broker cannot write; send to a new topic"
        );
        return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, remark));
    }
    Ok(topic)
}

#[inline]
pub(super) fn check_queue_id(request: &SendRequest<'_>, topic: &Topic) -> Result<(), Refusal> {
    let config = topic.config();
    if request.queue_id >= config.write_queue_nums.max(config.read_queue_nums) {
        let remark = format!(
            "request queueId[{}] is illegal, topic {} has {} queues to read and {} to write Producer: {}",
            request.queue_id, config.topic_name, config.read_queue_nums, config.write_queue_nums, request.peer
        );
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    topic.prefetch_queue(request.queue_id);
    Ok(())
}

/// The queue of a send to a static topic of which this broker has a `share`. No consumer would read any other.
pub(super) fn static_queue(core: &Core, request: &SendRequest<'_>, share: &[i32], turn: u32) -> Result<i32, Refusal> {
    let SendRequest { topic, queue_id, .. } = request;
    let index = match queue_id {
        ..0 => (turn as usize).checked_rem(share.len()),
        _ => share.binary_search(queue_id).ok(),
    };
    index.map(|index| share[index]).ok_or_else(|| {
        let broker = &core.meta.config().broker_name;
        let remark = format!(
            "queue {queue_id} of static topic {topic} is not on broker {broker}; use a remoting client of version 5 or later"
        );
        Refusal::new(response_code::NOT_LEADER_FOR_QUEUE, remark)
    })
}

fn create_topic(core: &Core, request: &SendRequest<'_>) -> Result<Arc<Topic>, Refusal> {
    core.writer.check_confirmable()?;
    let is_retry = request.topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX);
    let flags = match request.options.unit_mode {
        true if is_retry => topic_sys_flag::UNIT_SUB,
        true => topic_sys_flag::UNIT,
        false => 0,
    };
    let queue_nums = request.options.default_topic_queue_nums;
    let has_name = |text: &str| properties::get(text, properties::name::LITE_TOPIC).is_some();
    let is_lite = !names::holds_failed_messages(request.topic)
        && match request.options.is_batch {
            true => batch::iter(request.body).flatten().any(|element| has_name(&element.properties)),
            false => has_name(request.properties),
        };
    let topics = &core.meta.topics;
    let template = request.options.default_topic;
    if let Some(created) = topics.create_in_send_message(request.topic, template, queue_nums, flags, is_lite) {
        return core.groups.start_in_new_topic(request.topic).and(created);
    }
    if is_retry {
        return topics.ensure(request.topic, 1, false, flags);
    }
    let remark = format!("topic[{}] not exist, apply first please!{}", request.topic, names::SUGGEST_TODO);
    Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark))
}

/// SUBSCRIPTION_GROUP_NOT_EXIST with Apache's remark.
pub(crate) fn no_such_group(group: &str) -> Refusal {
    let remark = format!("subscription group not exist, {group} {}", names::SUGGEST_TODO);
    Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark)
}

/// Whether a message may have to do with lite topics.
#[inline]
pub(super) fn concerns_lite(topic: &Topic, text: &str) -> bool {
    topic.is_lite() || text.contains(properties::name::LITE_TOPIC)
}

/// Checks that a message names a lite topic exactly if its topic is a parent. One that was received before loses its old place.
pub(super) fn check_lite(core: &Core, topic: &Topic, text: &mut String) -> Result<(), Refusal> {
    let parent = topic.name();
    let illegal = |remark| Refusal::new(response_code::MESSAGE_ILLEGAL, remark);
    match (properties::get(text, properties::name::LITE_TOPIC), topic.is_lite()) {
        (None, false) => return Ok(()),
        (Some(_), false) if names::holds_failed_messages(parent) => {}
        (Some(_), false) => {
            return Err(illegal(format!(
                "the message names a lite topic, but topic {parent} has none: set its attribute message.type to LITE"
            )));
        }
        (None, true) => {
            return Err(illegal(format!("topic {parent} has message.type=LITE, so a message needs a lite topic")));
        }
        (Some(name), true) => {
            names::validate_lite_topic(name).map_err(illegal)?;
            if text.len() + LITE_PROPERTIES_BYTES > MAX_PROPERTIES_BYTES {
                return Err(core.writer.message_illegal());
            }
            core.writer.lite.check_send(parent, name)?;
        }
    }
    remove_place(text);
    Ok(())
}

/// The queue in which a sent message waits, with its properties rewritten for that; `None` if it is delivered
/// immediately.
#[inline]
pub(crate) fn queue_of_sent(
    core: &Core,
    parsed: &ParsedProperties,
    request: &SendRequest<'_>,
    topic: &str,
    queue_id: i32,
    properties: &mut String,
) -> Result<Option<(&'static str, i32)>, Refusal> {
    // Clients below 4.6.1 leave the mark in what they send back.
    let is_retry = parsed.delay_level > 0 && request.options.reconsume_times > 0;
    if !parsed.is_half || is_retry {
        if !parsed.is_half && sys_flag::transaction_type(request.options.sys_flag) != 0 {
            let remark = format!(
                "the message is illegal: sysFlag {} says that it belongs to a transaction, but it has no property {}=true",
                request.options.sys_flag,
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
