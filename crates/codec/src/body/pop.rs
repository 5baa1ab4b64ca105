//! Acknowledging many popped messages at once.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer};

/// Body of BATCH_ACK_MESSAGE (200151), `BatchAckMessageRequestBody.java`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct BatchAckMessageRequestBody {
    /// One for each checkpoint.
    pub acks: Vec<BatchAck>,
}

/// Messages of one checkpoint, `BatchAck.java`. The fields are those of a receipt handle.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct BatchAck {
    /// Bit `i`, counted from the lowest of the first byte, stands for the offset `start_offset + i`.
    #[serde(rename = "b", alias = "bitSet", deserialize_with = "from_base64")]
    pub bit_set: Vec<u8>,
    /// Consumer group.
    #[serde(rename = "c", alias = "consumerGroup")]
    pub consumer_group: String,
    /// Milliseconds.
    #[serde(rename = "it", alias = "invisibleTime")]
    pub invisible_time: i64,
    /// Milliseconds since the epoch.
    #[serde(rename = "pt", alias = "popTime")]
    pub pop_time: i64,
    /// Queue.
    #[serde(rename = "q", alias = "queueId")]
    pub queue_id: i32,
    /// A [`RetryKind`](crate::message::RetryKind) as its digit.
    #[serde(rename = "r", alias = "retry")]
    pub retry: String,
    /// Revive queue.
    #[serde(rename = "rq", alias = "reviveQueueId")]
    pub revive_queue_id: i32,
    /// First queue offset of the checkpoint.
    #[serde(rename = "so", alias = "startOffset")]
    pub start_offset: i64,
    /// The original topic, also for redelivered messages.
    #[serde(rename = "t", alias = "topic")]
    pub topic: String,
}

impl BatchAck {
    /// The queue offsets that are acknowledged.
    pub fn offsets(&self) -> impl Iterator<Item = i64> {
        let bytes = (0_i64..).zip(&self.bit_set).filter(|(_, byte)| **byte != 0);
        bytes
            .flat_map(|(index, byte)| (0..8).filter(move |bit| byte >> bit & 1 == 1).map(move |bit| index * 8 + bit))
            .map(|distance| self.start_offset.saturating_add(distance))
    }
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?.unwrap_or_default();
    let mut bytes = vec![0; base64::decoded_len_estimate(text.len())];
    let length = STANDARD.decode_slice(text, &mut bytes).map_err(serde::de::Error::custom)?;
    bytes.truncate(length);
    Ok(bytes)
}
