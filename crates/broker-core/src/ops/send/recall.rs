//! Recalling timer messages (`broker/processor/RecallMessageProcessor.java`).

use std::borrow::Cow;
use std::net::SocketAddr;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use rocketmq_codec::message::properties;
use rocketmq_codec::message::properties::name;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::IndexKey;

use crate::config::BrokerConfig;
use crate::context::Core;
use crate::deduplication::release;
use crate::error::store_error;
use crate::lanes::blocking::check_may_block;
use crate::message::batch::InnerMessage;
use crate::names;
use crate::pipeline::delivery::{Delivery, read_record};
use crate::pipeline::writer::Ticket;

/// Java's `Base64.getUrlEncoder` and `getUrlDecoder`.
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(
    &alphabet::URL_SAFE,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A producer's request to recall a timer message.
#[derive(Debug)]
pub struct RecallRequest<'a> {
    /// The topic of the message.
    pub topic: &'a str,
    /// The handle from the response to its send.
    pub handle: &'a str,
    /// The producer's group.
    pub producer_group: Option<&'a str>,
    /// The producer's address.
    pub peer: SocketAddr,
}

/// Stores a marker that is due together with the recalled message, and returns the id of that one. Its deduplication id is free
/// from then on.
pub fn recall_timer(core: &Core, recall: &RecallRequest<'_>) -> Result<(String, Ticket), Refusal> {
    let illegal = |remark: &str| Refusal::new(response_code::ILLEGAL_OPERATION, remark);
    if !core.meta.config().recall_message_enable {
        let remark = "recall failed, operation is forbidden (recallMessageEnable is false)";
        return Err(Refusal::new(response_code::NO_PERMISSION, remark));
    }
    let Some(topic) = core.meta.topics.select(recall.topic) else {
        let remark = format!("recall failed, the topic[{}] not exist", recall.topic);
        return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark));
    };
    let handle = RecallHandle::decode(recall.handle).ok_or_else(|| illegal("recall handle is invalid"))?;
    if handle.topic != recall.topic {
        return Err(illegal("recall failed, topic not match"));
    }
    if handle.broker_name != core.meta.config().broker_name {
        return Err(illegal("recall failed, broker service not available"));
    }
    let now_ms = core.clock.now_ms();
    let mut deliver_ms = handle.deliver_ms;
    if deliver_ms <= now_ms && may_be_postponed(core) {
        deliver_ms = postponed_to(core, &handle)?.unwrap_or(deliver_ms);
    }
    let left_ms = deliver_ms.saturating_sub(now_ms);
    if left_ms <= 0 || left_ms >= core.meta.config().timer_max_delay_sec.saturating_mul(1_000) {
        return Err(illegal("recall failed, timestamp invalid"));
    }
    core.writer.acks.check_capacity()?;
    let mut text = String::new();
    for (name, value) in [
        (name::TAGS, "_RECALL_TAG_"),
        (name::TIMER_DEL_UNIQKEY, &*delete_key(&core.meta.config(), &handle.topic, &handle.message_id)),
        (name::UNIQ_KEY, &handle.message_id),
        (name::TIMER_DELIVER_MS, &deliver_ms.to_string()),
        (name::BORN_TIMESTAMP, &now_ms.to_string()),
    ] {
        properties::append(&mut text, name, value);
    }
    if let Some(group) = recall.producer_group.filter(|group| !group.is_empty()) {
        properties::append(&mut text, name::PRODUCER_GROUP, group);
    }
    let marker = InnerMessage::new(&handle.topic, b"0", text, core.meta.advertised().store_host, now_ms);
    let mut delivery = Delivery::new(&core.writer);
    delivery.schedule(InnerMessage { born_host: recall.peer.into(), ..marker })?;
    if core.writer.deduplication.may_have_ids(core.store.max_physical_offset()) {
        let key = release::key(handle.topic.as_bytes(), handle.message_id.as_bytes());
        let times = (now_ms, topic.deduplication().window_ms);
        release::add_to(&mut delivery.batch, (&core.store, core.meta.advertised().store_host), &[key], times)?;
    }
    let ticket = delivery.commit()?;
    Ok((handle.message_id, ticket))
}

/// Whether a timer may wait beyond the time in its handle, because a clock that was behind has counted its delay. A
/// recall then searches the key index.
pub fn may_be_postponed(core: &Core) -> bool {
    core.writer.record_times.has_doubts()
}

/// The latest delivery time among the copies of a timer. One that was postponed has its right time there.
fn postponed_to(core: &Core, handle: &RecallHandle) -> Result<Option<i64>, Refusal> {
    /// A timer is stored again about once in two days, and the newest copies are found first.
    const MAX_COPIES: usize = 8;
    check_may_block()?;
    let key = IndexKey::Unique(&handle.message_id);
    let found = core.store.query(names::TIMER_TOPIC, key, MAX_COPIES, 0, i64::MAX).map_err(store_error)?;
    let mut buffer = Vec::new();
    let mut latest_ms = None;
    for position in found.physical_offsets {
        let Some(copy) = read_record(&core.store, position, &mut buffer)? else { continue };
        let [topic, id, time] =
            properties::get_each(&copy.properties, [name::REAL_TOPIC, name::UNIQ_KEY, name::TIMER_DELIVER_MS]);
        if topic == Some(&handle.topic) && id == Some(&handle.message_id) {
            latest_ms = latest_ms.max(time.and_then(|time| time.parse().ok()));
        }
    }
    Ok(latest_ms)
}

/// The key by which a marker names the recalled message (`TimerMessageStore#buildDeleteKey`).
pub(crate) fn delete_key<'k>(config: &BrokerConfig, topic: &str, unique_key: &'k str) -> Cow<'k, str> {
    if config.append_topic_for_timer_delete_key { format!("{topic}+{unique_key}").into() } else { unique_key.into() }
}

/// The handle with which a producer recalls a timer message (`common/producer/RecallMessageHandle.java`).
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RecallHandle {
    pub(crate) topic: String,
    pub(crate) broker_name: String,
    pub(crate) deliver_ms: i64,
    pub(crate) message_id: String,
}

/// The name of the broker that has made a recall handle; `None` if the handle is invalid.
pub fn broker_of_handle(handle: &str) -> Option<String> {
    Some(RecallHandle::decode(handle)?.broker_name)
}

impl RecallHandle {
    /// The handle of a message that waits for its time, by its properties (`SendMessageProcessor#attachRecallHandle`).
    pub(crate) fn text_for(broker_name: &str, properties: &str) -> Option<String> {
        let names = [name::REAL_TOPIC, name::TIMER_OUT_MS, name::UNIQ_KEY];
        let [Some(topic), Some(due_ms), Some(message_id)] = properties::get_each(properties, names) else {
            return None;
        };
        if topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX) {
            return None;
        }
        // The start of a slot would be mistaken for the end of the previous one.
        let deliver_ms = due_ms.parse::<i64>().ok()? + 1;
        Some(URL_SAFE.encode(format!("v1 {topic} {broker_name} {deliver_ms} {message_id}")))
    }

    /// Decodes a handle; `None` if it is invalid.
    pub(crate) fn decode(text: &str) -> Option<Self> {
        let text = String::from_utf8(URL_SAFE.decode(text).ok()?).ok()?;
        let mut parts = text.split(' ');
        let (Some("v1"), Some(topic), Some(broker_name), Some(deliver_ms), Some(message_id)) =
            (parts.next(), parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return None;
        };
        Some(Self {
            topic: topic.to_owned(),
            broker_name: broker_name.to_owned(),
            // As in Java, a non-numeric value counts as already due.
            deliver_ms: deliver_ms.parse().unwrap_or(-1),
            message_id: message_id.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_names_message_broker_and_time() {
        let properties = "UNIQ_KEY\u{1}ID\u{2}TIMER_OUT_MS\u{1}5000\u{2}REAL_TOPIC\u{1}T\u{2}";
        let text = RecallHandle::text_for("b", properties).unwrap();
        assert_eq!(text, "djEgVCBiIDUwMDEgSUQ=");
        let [topic, broker_name, message_id] = ["T", "b", "ID"].map(str::to_owned);
        let handle = RecallHandle { topic, broker_name, deliver_ms: 5_001, message_id };
        assert_eq!(RecallHandle::decode(&text), Some(handle));
        // Java's decoder also accepts missing padding.
        assert!(RecallHandle::decode(text.trim_end_matches('=')).is_some());
        for bad in ["", "v1 T b 5001 ID", "djEgVCBi", "\u{e9}"] {
            assert_eq!(RecallHandle::decode(bad), None, "{bad}");
        }
        assert_eq!(RecallHandle::text_for("b", &properties.replace("\u{1}T\u{2}", "\u{1}%RETRY%G\u{2}")), None);
    }
}
