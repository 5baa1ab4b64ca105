//! Which types of message a topic accepts from gRPC clients (`DefaultTopicMessageTypeValidator.java`).

use rocketmq_codec::body::TopicConfig;

use super::proto::MessageType::{self, Delay, Fifo, Lite, Normal, Priority, Transaction};
use super::status::{Outcome, ensure};

pub(super) const ALL_TYPES: &[MessageType] = &[Normal, Fifo, Delay, Transaction, Lite, Priority];

/// The types that a topic accepts, by its attribute `message.type`.
pub(super) fn accepted_types(topic: &TopicConfig) -> &'static [MessageType] {
    match topic.attributes.get("message.type").map_or("", String::as_str) {
        "MIXED" => &[Normal, Fifo, Delay, Transaction, Priority],
        "FIFO" => &[Fifo],
        "DELAY" => &[Delay],
        "TRANSACTION" => &[Transaction],
        "PRIORITY" => &[Priority],
        "LITE" => &[Lite],
        _ => &[Normal],
    }
}

pub(super) fn check_type(topic: &TopicConfig, message_type: MessageType) -> Outcome<()> {
    let (accepted, name) = (accepted_types(topic), |kind: &MessageType| format!("{kind:?}").to_uppercase());
    ensure!(
        accepted.contains(&message_type),
        MessagePropertyConflictWithType,
        "topic {} accepts only {} messages: set its attribute message.type to {}{}",
        topic.topic_name,
        accepted.iter().map(name).collect::<Vec<_>>().join(", "),
        name(&message_type),
        if message_type == Lite { "" } else { " or MIXED" }
    );
    Ok(())
}
