//! Checks a message from a producer and converts it to what the store keeps (`proxy/grpc/v2/producer/SendMessageActivity.java`).

use std::borrow::Cow;
use std::fmt::{Display, Write};

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::names::validate_lite_topic;
use rocketmq_codec::compression::{CompressionError, CompressionType, decompress};
use rocketmq_codec::message::properties::{NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR, name};

use super::outgoing::{BORN_HOST, PRIORITY, TRACE_CONTEXT, is_system_property};
use super::proto::{Code, Encoding, Message, MessageType, Status, SystemProperties, name_of};
use super::status::{Outcome, ensure};

const MAX_USER_PROPERTIES: usize = 128;
/// Limit on user properties, tag and keys combined.
const MAX_USER_PROPERTY_BYTES: usize = 16 * 1024;
const MAX_MESSAGE_GROUP_BYTES: usize = 63;
const MAX_MESSAGE_ID_BYTES: usize = 255;
const MAX_RECOVERY_SECONDS: i64 = 3_600;

/// A message that has passed the checks.
pub(super) struct Checked<'a> {
    pub(super) message_type: MessageType,
    /// See [`ordering_key`].
    pub(super) group: Option<&'a str>,
    pub(super) born_ms: i64,
    pub(super) properties: String,
    pub(super) body: Cow<'a, [u8]>,
}

pub(super) fn check<'a>(core: &Core, message: &'a Message) -> Outcome<Checked<'a>> {
    let system = message.system_properties.as_deref();
    let system = system.ok_or_else(|| Status::new(Code::IllegalMessageId, "the message has no system properties"))?;
    let body = plain_body(core, message, system)?;
    let mut properties = Properties(String::with_capacity(256));
    add_user_properties(&mut properties, message, system)?;
    let id = &system.message_id;
    let is_valid = is_text(id) && id.len() <= MAX_MESSAGE_ID_BYTES && !id.contains(' ');
    ensure!(is_valid, IllegalMessageId, "a message id has 1 to {MAX_MESSAGE_ID_BYTES} bytes and no white space");
    properties.add(name::UNIQ_KEY, id);
    // The broker uses this group to find producers for transaction checks.
    properties.add(name::PRODUCER_GROUP, name_of(&message.topic));
    let now_ms = core.clock().now_ms();
    let born_ms = system.born_timestamp.map_or(now_ms, |born| born.ms());
    properties.add(name::BORN_TIMESTAMP, born_ms);
    for (name, value) in [(BORN_HOST, &*system.born_host), (TRACE_CONTEXT, system.trace_context())] {
        ensure!(!value.contains(char::is_control), BadRequest, "{name} cannot contain control characters");
        if !value.is_empty() {
            properties.add(name, value);
        }
    }
    let message_type = add_type(&mut properties, core, system, now_ms)?;
    let group = ordering_key(system);
    Ok(Checked { message_type, group, born_ms, properties: properties.0, body })
}

/// What keeps a message in one queue with others: its message group, or its lite topic.
pub(super) fn ordering_key(system: &SystemProperties) -> Option<&str> {
    [system.message_group(), system.lite_topic()].into_iter().find(|key| !key.is_empty())
}

struct Properties(String);

impl Properties {
    fn add(&mut self, name: &str, value: impl Display) {
        // Writing to a string cannot fail.
        let _ = write!(self.0, "{name}{NAME_VALUE_SEPARATOR}{value}{PROPERTY_SEPARATOR}");
    }
}

/// Not blank, and without control characters, two of which separate stored properties.
fn is_text(text: &str) -> bool {
    !text.trim().is_empty() && !text.contains(char::is_control)
}

/// Remoting clients cannot read gzip, so such a body is stored uncompressed.
fn plain_body<'a>(core: &Core, message: &'a Message, system: &SystemProperties) -> Outcome<Cow<'a, [u8]>> {
    let limit = core.max_message_bytes();
    let too_large =
        || Status::new(Code::MessageBodyTooLarge, format!("the body is larger than maxMessageSize ({limit} bytes)"));
    let body = if system.body_encoding() == Encoding::Gzip && !message.body.is_empty() {
        Cow::Owned(decompress(CompressionType::Zlib, &message.body, limit).map_err(|error| match error {
            CompressionError::TooLarge { .. } => too_large(),
            error => Status::new(Code::MessageCorrupted, format!("the body is not GZIP: {error}")),
        })?)
    } else {
        Cow::Borrowed(&*message.body)
    };
    ensure!(!body.is_empty(), MessageBodyEmpty, "the body of a message cannot be empty");
    if body.len() > limit { Err(too_large()) } else { Ok(body) }
}

fn add_user_properties(properties: &mut Properties, message: &Message, system: &SystemProperties) -> Outcome<()> {
    let (user, tag) = (&message.user_properties, system.tag());
    let bytes: usize = user.iter().flat_map(|(key, value)| [key, value]).chain(&system.keys).map(String::len).sum();
    ensure!(
        user.len() <= MAX_USER_PROPERTIES && bytes + tag.len() <= MAX_USER_PROPERTY_BYTES,
        MessagePropertiesTooLarge,
        "a message may have {MAX_USER_PROPERTIES} properties, of {MAX_USER_PROPERTY_BYTES} bytes with its tag and keys"
    );
    for (key, value) in user {
        ensure!(!is_system_property(key), IllegalMessagePropertyKey, "the property {key} is reserved for the system");
        let is_valid = !key.is_empty() && !key.contains(char::is_control) && !value.contains(char::is_control);
        ensure!(is_valid, IllegalMessagePropertyKey, "the property {key:?} has no name or has a control character");
        properties.add(key, value);
    }
    if !tag.is_empty() {
        let is_valid = is_text(tag) && !tag.contains('|');
        ensure!(is_valid, IllegalMessageTag, "a tag cannot be blank, or contain '|' or control characters");
        properties.add(name::TAGS, tag);
    }
    if !system.keys.is_empty() {
        let is_valid = system.keys.iter().all(|key| key.is_empty() || is_text(key));
        ensure!(is_valid, IllegalMessageKey, "a key cannot be blank or contain control characters");
        properties.add(name::KEYS, system.keys.join(" "));
    }
    Ok(())
}

/// Adds the properties that give a message its type, and returns that. If there are several, the last one here wins.
fn add_type(properties: &mut Properties, core: &Core, system: &SystemProperties, now_ms: i64) -> Outcome<MessageType> {
    let mut message_type = MessageType::Normal;
    if !system.lite_topic().is_empty() || system.message_type() == MessageType::Lite {
        validate_lite_topic(system.lite_topic()).map_err(|remark| Status::new(Code::IllegalLiteTopic, remark))?;
        properties.add(name::LITE_TOPIC, system.lite_topic());
        message_type = MessageType::Lite;
    }
    if let Some(priority) = system.priority {
        ensure!(priority >= 0, BadRequest, "a priority cannot be negative");
        properties.add(PRIORITY, priority);
        message_type = MessageType::Priority;
    }
    if let group @ [_, ..] = system.message_group().as_bytes() {
        ensure!(
            is_text(system.message_group()) && group.len() <= MAX_MESSAGE_GROUP_BYTES,
            IllegalMessageGroup,
            "a message group has at most {MAX_MESSAGE_GROUP_BYTES} bytes, is not blank and has no control characters"
        );
        properties.add(name::SHARDING_KEY, system.message_group());
        message_type = MessageType::Fifo;
    }
    if let Some(delivery) = system.delivery_timestamp {
        let config = core.config();
        let limit = config.max_delay_time_mills.min(config.timer_max_delay_sec.saturating_mul(1_000));
        ensure!(
            delivery.ms().saturating_sub(now_ms) <= limit,
            IllegalDeliveryTime,
            "the delay is longer than {limit} ms: see the broker's settings maxDelayTimeMills and timerMaxDelaySec"
        );
        properties.add(name::TIMER_DELIVER_MS, delivery.ms());
        message_type = MessageType::Delay;
    }
    if system.message_type() == MessageType::Transaction {
        properties.add(name::TRANSACTION_PREPARED, true);
        if let Some(recovery) = system.orphaned_transaction_recovery_duration {
            let is_valid = (0..=MAX_RECOVERY_SECONDS).contains(&recovery.seconds);
            ensure!(is_valid, BadRequest, "a transaction's recovery duration is at most {MAX_RECOVERY_SECONDS} s");
            properties.add(name::CHECK_IMMUNITY_TIME_IN_SECONDS, recovery.seconds);
        }
        message_type = MessageType::Transaction;
    }
    Ok(message_type)
}
