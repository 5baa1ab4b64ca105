//! The bodies of the records in the revive topic (`store/pop/PopCheckPoint.java`, `AckMsg.java`, `BatchAckMsg.java`).

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

/// Tags of the records.
pub(super) const CHECKPOINT_TAG: &str = "ck";
/// A checkpoint that has a copy in the timer wheel. Apache's broker skips this tag, and waits for the copy.
pub(super) const COPIED_CHECKPOINT_TAG: &str = "ckCopied";
pub(super) const ACK_TAG: &str = "ack";
pub(super) const BATCH_ACK_TAG: &str = "bAck";

/// Messages that were popped together.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct CheckpointRecord<'a> {
    /// A bit for each message that is acknowledged already.
    #[serde(rename = "bm")]
    pub(super) acked: i32,
    #[serde(rename = "bn")]
    pub(super) broker_name: Option<Cow<'a, str>>,
    #[serde(rename = "c")]
    pub(super) group: Cow<'a, str>,
    /// Each message's distance from the start offset. Without them the messages are consecutive.
    #[serde(rename = "d")]
    pub(super) distances: Vec<i32>,
    /// Why the consumer failed. Apache's broker ignores it.
    #[serde(rename = "fl", skip_serializing_if = "Option::is_none")]
    pub(super) failure: Option<Cow<'a, str>>,
    #[serde(rename = "it")]
    pub(super) invisible_time: i64,
    #[serde(rename = "n")]
    pub(super) count: u8,
    /// Where the pop moved the group's offset. Apache's broker ignores it.
    #[serde(rename = "no", skip_serializing_if = "Option::is_none")]
    pub(super) next_offset: Option<i64>,
    #[serde(rename = "pt")]
    pub(super) pop_time: i64,
    #[serde(rename = "q")]
    pub(super) queue_id: i32,
    /// It waits for its retry. Apache's broker ignores it.
    #[serde(rename = "rt", skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_failed: bool,
    #[serde(rename = "so")]
    pub(super) start_offset: i64,
    #[serde(rename = "sp")]
    pub(super) is_suspended: bool,
    #[serde(rename = "t")]
    pub(super) topic: Cow<'a, str>,
    /// When its copy in the timer wheel is due.
    #[serde(rename = "tc", skip_serializing_if = "Option::is_none")]
    pub(super) timer_copy: Option<i64>,
}

impl CheckpointRecord<'_> {
    /// The queue offsets of its messages; `None` unless they are from 1 to 32 valid ones.
    pub(super) fn offsets(&self) -> Option<Vec<i64>> {
        let distance = |index: u8| self.distances.get(usize::from(index)).copied().unwrap_or(index.into());
        let offset = |index| self.start_offset.checked_add(u32::try_from(distance(index)).ok()?.into());
        let is_valid = (1..=32).contains(&self.count) && self.start_offset >= 0;
        is_valid.then(|| (0..self.count).map(offset).collect())?
    }
}

/// Messages of a checkpoint that need no revival.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct AckRecord<'a> {
    /// -1 in a batch.
    #[serde(rename = "ao", alias = "ackOffset")]
    pub(super) offset: i64,
    #[serde(rename = "aol", alias = "ackOffsetList", skip_serializing_if = "Vec::is_empty")]
    pub(super) batch: Vec<i64>,
    #[serde(rename = "bn", alias = "brokerName")]
    pub(super) broker_name: Option<Cow<'a, str>>,
    #[serde(rename = "c", alias = "consumerGroup")]
    pub(super) group: Cow<'a, str>,
    /// Only in the record of a move, which ends no checkpoint: where the group continues in the queue. Apache's broker
    /// and earlier releases ignore it.
    #[serde(rename = "no", skip_serializing_if = "Option::is_none")]
    pub(super) next_offset: Option<i64>,
    #[serde(rename = "pt", alias = "popTime")]
    pub(super) pop_time: i64,
    #[serde(rename = "q", alias = "queueId")]
    pub(super) queue_id: i32,
    #[serde(rename = "so", alias = "startOffset")]
    pub(super) start_offset: i64,
    #[serde(rename = "t", alias = "topic")]
    pub(super) topic: Cow<'a, str>,
}

/// What a checkpoint or the record of a move says about its group's offset.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct OffsetRecord<'a> {
    #[serde(rename = "c")]
    pub(super) group: Cow<'a, str>,
    #[serde(rename = "no")]
    pub(super) next_offset: Option<i64>,
    #[serde(rename = "q")]
    pub(super) queue_id: i32,
    #[serde(rename = "t")]
    pub(super) topic: Cow<'a, str>,
}
