//! What a batch asks of deduplication, and what it gets back.

use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{RecordParts, decode_record};
use rocketmq_store::PutOutcome;

use super::destination::destination;
use crate::names;

/// What the records of a batch are looked up for.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    /// One has a stamp.
    pub(crate) has_stamps: bool,
    /// One is a retry, whose first attempt was at most this long ago.
    pub(crate) retry_age_ms: Option<u64>,
    /// It commits a half message, and whether that was a retry.
    pub(crate) is_commit: bool,
    pub(crate) commits_retry: bool,
    /// A consumer has sent it back, under an id that its retry will have too.
    pub(crate) is_sent_back: bool,
    /// One frees ids.
    pub(crate) releases: bool,
    /// The ascending indexes of the half messages whose senders run no local transaction for a duplicate, and so need
    /// no half message to end.
    pub(crate) skippable_halves: Vec<usize>,
}

/// What deduplication has read from a record. A record that no other has a key in common with is not read again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RecordKeys {
    /// The key of its stamp, and the key that all attempts of its send share.
    pub(crate) stamp: Option<u64>,
    pub(crate) send: Option<u64>,
    /// Until when it holds its stamp. A half message holds none before its commit.
    pub(crate) window_end_ms: Option<i64>,
    /// When it was stored by a retry.
    pub(crate) retried_ms: Option<i64>,
    pub(crate) has_id: bool,
    pub(crate) has_copy_id: bool,
    pub(crate) is_half: bool,
    /// It is for a retry or dead letter topic.
    pub(crate) is_failure: bool,
}

/// A record that was left out of its batch.
#[derive(Debug)]
pub struct Duplicate {
    pub(crate) index: usize,
    /// The index of the first copy, if that is in the same batch.
    pub(crate) in_batch: Option<usize>,
    /// Whether the first copy comes from another send, and not from an earlier attempt of this one.
    pub is_repeat: bool,
    /// What stands for it.
    pub first: FirstCopy,
}

/// A stored message, as the response to its send has described it.
#[derive(Debug, Default)]
pub struct FirstCopy {
    pub(crate) outcome: PutOutcome,
    pub(crate) topic: String,
    /// The queue that it is for, after any wait.
    pub queue_id: i32,
    pub(crate) properties: String,
}

impl FirstCopy {
    pub(crate) fn of(parts: &RecordParts<'_>) -> Option<Self> {
        let (record, _) = decode_record(parts.record, false).ok()?;
        let waits_for = destination(&record.properties).filter(|_| names::WAITING_TOPICS.contains(&&*record.topic));
        let (topic, queue_id) = waits_for.unwrap_or((&record.topic, record.queue_id));
        let outcome = PutOutcome {
            queue_offset: record.queue_offset,
            physical_offset: record.physical_offset,
            store_timestamp: record.store_timestamp,
        };
        Some(Self { outcome, topic: topic.to_owned(), queue_id, properties: record.properties.to_string() })
    }

    /// The id that its sender gave it.
    pub fn unique_id(&self) -> Option<&str> {
        properties::get(&self.properties, name::UNIQ_KEY)
    }
}
