//! The message of a schedule. It is checked and encoded like a producer's.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rocketmq_codec::message::properties::{self, NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR, name};
use rocketmq_codec::{Refusal, excerpt, response_code};

use crate::context::Core;
use crate::message::parsed_properties::{PRIORITY, ParsedProperties};
use crate::message::sender_properties::Setter;
use crate::meta::schedules::{Schedule, Template};
use crate::names;
use crate::ops::send::{SendBatch, SendOptions, SendRequest};

/// The queues of a topic that a schedule creates, as for a producer (`DefaultMQProducer#defaultTopicQueueNums`).
const CREATED_QUEUES: i32 = 4;

/// Refuses properties that would delay a message, hold it back, or make one firing a duplicate of another.
pub(super) fn check_properties(template: &Template) -> Result<(), String> {
    for (key, value) in &template.properties {
        if [key, value].iter().any(|text| text.is_empty() || text.contains([NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR]))
        {
            return Err(format!(
                "the property {key:?} has an empty name or value, or contains U+0001 or U+0002",
                key = excerpt(key)
            ));
        }
        let mut text = String::new();
        properties::append(&mut text, key, value);
        let is_plain = ParsedProperties { priority: None, is_lite: false, ..ParsedProperties::of(&text) }
            == ParsedProperties::default();
        let is_set_later = [name::UNIQ_KEY, name::SCHEDULE, name::SCHEDULE_DUE_MS, name::SCHEDULE_MISSED];
        if !is_plain
            || !Setter::Producer.may_set(key)
            || key.contains(name::DEDUPLICATION)
            || is_set_later.contains(&key.as_str())
        {
            return Err(format!("its message cannot have the property {key}", key = excerpt(key)));
        }
    }
    Ok(())
}

/// Refuses a message that could not be sent now. It creates the topic if a producer's send would.
pub(super) fn check_sendable(core: &Core, schedule: &Schedule) -> Result<(), Refusal> {
    if schedule.definition.message.properties.contains_key(PRIORITY)
        && !core.meta.topics.select(&schedule.topic).is_some_and(|topic| topic.has_priorities())
    {
        let remark = "a priority needs a topic with message.type=PRIORITY; set that, or leave the priority out";
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    let options = SendOptions {
        default_topic: names::AUTO_CREATE_TOPIC_KEY_TOPIC,
        default_topic_queue_nums: CREATED_QUEUES,
        ..SendOptions::default()
    };
    add(core, &mut SendBatch::default(), schedule, String::new(), options)
}

/// Adds the message to a batch, with `text` before the template's properties.
pub(super) fn add(
    core: &Core,
    batch: &mut SendBatch,
    schedule: &Schedule,
    mut text: String,
    options: SendOptions<'_>,
) -> Result<(), Refusal> {
    let template = &schedule.definition.message;
    let body = STANDARD.decode(&template.body).map_err(|error| Refusal::system_error(format!("its body: {error}")))?;
    template.properties.iter().for_each(|(key, value)| properties::append(&mut text, key, value));
    let advertised = core.meta.advertised();
    let request = SendRequest {
        topic: &schedule.topic,
        queue_id: -1,
        properties: &text,
        body: &body,
        born_timestamp: core.clock.now_ms(),
        peer: SocketAddr::new(advertised.store_host.ip, advertised.port),
        options,
    };
    batch.add(core, &request).map(drop)
}
