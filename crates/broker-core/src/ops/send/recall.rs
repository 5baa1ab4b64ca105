//! Recalling timer messages (`broker/processor/RecallMessageProcessor.java`).

use std::borrow::Cow;
use std::net::SocketAddr;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{RecordParts, properties};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::{IndexKey, StoreError};

use crate::config::BrokerConfig;
use crate::context::Core;
use crate::deduplication::release;
use crate::error::store_error;
use crate::lanes::blocking::check_may_block;
use crate::message::batch::{Batch, InnerMessage};
use crate::names;
use crate::pipeline::delivery::Delivery;
use crate::pipeline::writer::Ticket;

/// A timer is stored again about once in two days, and the newest copies are found first.
const MAX_COPIES: usize = 8;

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
/// from then on. A repeated recall stores nothing, because each marker counts as one waiting message less. Blocks.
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
    check_may_block()?;
    // Two recalls of one message would each find no marker, and both store one.
    let _alone = core.recall_lock.lock();
    let now_ms = core.clock.now_ms();
    let mut deliver_ms = handle.deliver_ms;
    // A timer may wait beyond the time in its handle, because a clock that was behind has counted its delay. One that
    // was postponed has its right time in its latest copy.
    if deliver_ms <= now_ms && core.writer.record_times.has_doubts() {
        let copies = copies_of(core, &handle).map_err(store_error)?;
        deliver_ms = copies.iter().filter_map(|copy| copy.deliver_ms).max().unwrap_or(deliver_ms);
    }
    let left_ms = deliver_ms.saturating_sub(now_ms);
    if left_ms <= 0 || left_ms >= core.meta.config().timer_max_delay_sec.saturating_mul(1_000) {
        return Err(illegal("recall failed, timestamp invalid"));
    }
    core.writer.acks.check_capacity()?;
    // An earlier marker may still wait for the disk or the slaves. The ticket comes before the search, so that it fails
    // if a change of role truncates the marker that the search has found.
    let whole_log = core.writer.append(&mut Batch::default())?;
    if is_recalled(core, &handle, deliver_ms)? {
        return Ok((handle.message_id, whole_log));
    }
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

/// A record of a timer, or of its marker.
struct TimerCopy {
    position: i64,
    is_marker: bool,
    is_rolled: bool,
    deliver_ms: Option<i64>,
}

/// The newest records in the timer topic with the topic and id of a handle, the newest first.
fn copies_of(core: &Core, handle: &RecallHandle) -> Result<Vec<TimerCopy>, StoreError> {
    let mut copies = Vec::new();
    let note = |record: &RecordParts<'_>| {
        let names = [name::REAL_TOPIC, name::TIMER_DEL_UNIQKEY, name::TIMER_ROLL_TIMES, name::TIMER_DELIVER_MS];
        let [topic, recalls, rolls, time] = properties::bytes_of_each(record.properties, names);
        if topic != Some(handle.topic.as_bytes()) {
            return false;
        }
        copies.push(TimerCopy {
            position: record.physical_offset(),
            is_marker: recalls.is_some(),
            is_rolled: rolls.is_some(),
            deliver_ms: time.and_then(|time| str::from_utf8(time).ok()?.parse().ok()),
        });
        true
    };
    let key = IndexKey::Unique(&handle.message_id);
    core.store.query_where(names::TIMER_TOPIC, key, MAX_COPIES, (0, i64::MAX), note)?;
    copies.sort_unstable_by_key(|copy| -copy.position);
    Ok(copies)
}

/// Whether a marker for that time was stored since the message was last sent. A sender may use an id again.
fn is_recalled(core: &Core, handle: &RecallHandle, deliver_ms: i64) -> Result<bool, Refusal> {
    let copies = match copies_of(core, handle) {
        // A rebuild can take an hour. A count that is too low does less harm than a message that cannot be recalled.
        Err(error) if error.is_index_incomplete() => return Ok(false),
        copies => copies.map_err(store_error)?,
    };
    let mut since_send = copies.iter().take_while(|copy| copy.is_marker || copy.is_rolled);
    Ok(since_send.any(|copy| copy.is_marker && copy.deliver_ms == Some(deliver_ms)))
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
