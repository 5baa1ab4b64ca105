//! Changes of the tables as records in the commit log, so that they share the epochs and the order of messages.
//!
//! A change holds the new value of one entry, which makes a replay idempotent. A set of changes is one JSON object per line. It is
//! split over as many records as it needs, and counts once its last record is in the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use rocketmq_codec::Refusal;
use rocketmq_codec::body::{MessageQueue, SubscriptionGroupConfig, TopicConfig, TopicQueueMappingDetail};
use rocketmq_codec::message::MessageRecord;
use rocketmq_store::{Doubt, MessageStore};
use serde::{Deserialize, Serialize};

use super::delivery::{CHUNK, read_record};
use crate::error::store_error;
use crate::message::batch::{Batch, InnerMessage};
use crate::message::queue_entries::first_offset_from;
use crate::meta::Meta;
use crate::meta::creators::Kind;
use crate::meta::generation::Generation;
use crate::meta::journal::Key;
use crate::meta::order_info::OrderInfo;
use crate::meta::request_modes::RequestMode;
use crate::meta::schedules::Schedule;
use crate::meta::versions::{Item, Version};
use crate::names::CHANGE_TOPIC;
use crate::quota::{Quota, Subject};

/// A set is closed when it has grown to this size.
pub(super) const SET_BYTES: usize = 256 * 1024;
const RECORD_BYTES: usize = 16 * 1024;
/// Bits of a record's flag.
const FIRST: i32 = 1;
const LAST: i32 = 2;
/// On an empty set, which earlier releases take for no more than that.
const LAST_WORD: i32 = 4;
/// In a field that no sender can set, because a broker without a change log lets clients write to its topic.
const MARK: i64 = -0x4348_414E_4745;

/// The new value of an entry; `None` if it was removed.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum Change {
    Topic {
        name: String,
        config: Option<TopicConfig>,
        mapping: Option<TopicQueueMappingDetail>,
        /// It was removed, and its queues are still to be deleted.
        #[serde(default)]
        is_deleting: bool,
        /// Its messages before this position have expired, and a longer retention does not bring them back.
        #[serde(default)]
        cutoff: i64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        creator: Option<String>,
    },
    Group {
        name: String,
        config: Option<SubscriptionGroupConfig>,
        forbidden: BTreeMap<String, i32>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        creator: Option<String>,
    },
    Mode(RequestMode),
    Offset {
        group: String,
        topic: String,
        queue_id: i32,
        offset: Option<i64>,
        reset: Option<i64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        generation: Option<Generation>,
        /// What an orderly pop has in flight in the queue.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        batch: Option<OrderInfo>,
    },
    Lock {
        group: String,
        queue: MessageQueue,
        holder: Option<String>,
    },
    /// The topic's messages before this position are deleted. It is written only after the removal of the topic was confirmed,
    /// because no truncation could bring them back.
    Deletion {
        topic: String,
        position: i64,
    },
    /// The topic's messages before this position are dropped. As a deletion, it follows a confirmation of the master's role.
    Purge {
        topic: String,
        position: i64,
    },
    /// Has no password and no policy: a slave fetches the user, encrypted, before it acknowledges the record.
    User {
        name: String,
    },
    Schedule {
        name: String,
        schedule: Option<Arc<Schedule>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        creator: Option<String>,
    },
    Quota {
        subject: Subject,
        entry: Option<Quota>,
    },
    /// The cluster's record has changed. As with a user, a slave fetches it before it acknowledges this.
    Cluster,
    /// All parts of the log that were written while the time was in doubt.
    Doubts(Vec<Doubt>),
    /// Comes with the item's value, so that a slave never has a version before the value that it stands for.
    Version {
        item: Item,
        version: Option<Version>,
        value: Box<Change>,
    },
}

impl Change {
    pub(super) fn of(key: &Key, meta: &Meta, store: &MessageStore) -> Self {
        match key.clone() {
            Key::Topic(name) => {
                let (config, is_deleting) = meta.topics.entry(&name);
                Self::Topic {
                    config,
                    is_deleting,
                    cutoff: store.cutoff(&name),
                    mapping: meta.static_topics.mapping(&name),
                    creator: meta.creators.get(Kind::Topic, &name),
                    name,
                }
            }
            Key::Group(name) => {
                let config = meta.groups.get(&name).as_deref().cloned();
                let creator = meta.creators.get(Kind::Group, &name);
                Self::Group { config, forbidden: meta.groups.forbidden_of(&name), creator, name }
            }
            Key::Mode { group, topic } => Self::Mode(meta.request_modes.get(&meta.config(), &group, &topic)),
            Key::Offset { group, topic, queue_id } => {
                let (offset, reset, generation) = meta.offsets.entry(&group, &topic, queue_id);
                let batch = meta.order_infos.lock().batch(&group, &topic, queue_id).cloned();
                Self::Offset { group, topic, queue_id, offset, reset, generation, batch }
            }
            Key::Lock { group, queue } => Self::Lock { holder: meta.locks.holder(&group, &queue), group, queue },
            Key::Deletion { topic, position } => Self::Deletion { topic, position },
            Key::Purge { topic, position } => Self::Purge { topic, position },
            Key::User(name) => Self::User { name },
            Key::Schedule(name) => {
                let creator = meta.creators.get(Kind::Schedule, &name);
                Self::Schedule { schedule: meta.schedules.get(&name), creator, name }
            }
            Key::Quota(subject) => Self::Quota { entry: meta.quotas.get(&subject), subject },
            Key::Cluster => Self::Cluster,
            Key::Doubts => Self::Doubts(store.doubts()),
            Key::Version(item) => {
                let version = meta.versions.get(&item);
                let key = match item.clone() {
                    Item::Topic(name) => Key::Topic(name),
                    Item::Group(name) | Item::Ban(name, _) => Key::Group(name),
                    Item::Mode(group, topic) => Key::Mode { group, topic },
                };
                Self::Version { item, version, value: Box::new(Self::of(&key, meta, store)) }
            }
        }
    }

    pub(super) fn write(&self, lines: &mut Vec<u8>) -> Result<(), Refusal> {
        serde_json::to_writer(&mut *lines, self).map_err(Refusal::system_error)?;
        lines.push(b'\n');
        Ok(())
    }
}

/// The records of a set. They may use the disk's reserve, so that deletions, resets and locks work on a full disk.
pub(super) fn encode(store: &MessageStore, meta: &Meta, lines: &[u8], now_ms: i64) -> Result<Batch, Refusal> {
    encode_with(0, store, meta, lines, now_ms)
}

/// The record with which a master that stops on purpose has its slaves fetch its progress.
pub(super) fn encode_last_word(store: &MessageStore, meta: &Meta, now_ms: i64) -> Result<Batch, Refusal> {
    encode_with(LAST_WORD, store, meta, b"\n", now_ms)
}

/// For a record of the change log's topic.
pub(crate) fn is_last_word(record: &MessageRecord<'_>) -> bool {
    record.prepared_transaction_offset == MARK && record.flag & LAST_WORD != 0
}

fn encode_with(bits: i32, store: &MessageStore, meta: &Meta, mut lines: &[u8], now_ms: i64) -> Result<Batch, Refusal> {
    let (mut batch, queue) = (Batch::default(), store.queue(CHANGE_TOPIC, 0).map_err(store_error)?);
    let record_bytes = RECORD_BYTES.min(store.config().commit_log_segment_bytes as usize / 2);
    batch.records.use_disk_reserve();
    loop {
        let (body, rest) = lines.split_at(lines.len().min(record_bytes));
        let flag = if batch.records.is_empty() { FIRST } else { 0 } | if rest.is_empty() { LAST } else { 0 };
        let message = InnerMessage::new(CHANGE_TOPIC, body, String::new(), meta.advertised().store_host, now_ms);
        let message = InnerMessage { flag: flag | bits, prepared_transaction_offset: MARK, ..message };
        batch.push(store, None, &queue, message).map_err(Refusal::system_error)?;
        if rest.is_empty() {
            return Ok(batch);
        }
        lines = rest;
    }
}

/// A complete set, as it was read.
pub(crate) struct ChangeSet {
    /// Where its first record starts in the commit log.
    pub(crate) start: i64,
    /// Where its last record ends.
    pub(crate) end: i64,
    lines: Vec<u8>,
}

impl ChangeSet {
    /// An error stands for a change of a later release.
    pub(crate) fn changes(&self) -> impl Iterator<Item = serde_json::Result<Change>> {
        self.lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).map(serde_json::from_slice)
    }
}

/// Passes the sets that start at `position` or later to `each`, in order. A master that failed may have left one incomplete.
/// Returns how many records were damaged.
pub(crate) fn read_from(
    store: &MessageStore,
    position: i64,
    mut each: impl FnMut(ChangeSet) -> Result<(), Refusal>,
) -> Result<usize, Refusal> {
    let mut next = first_offset_from(store, CHANGE_TOPIC, 0, position).map_err(store_error)?;
    let (mut open, mut buffer, mut damaged) = (None, Vec::new(), 0);
    loop {
        let entries = store.entries(CHANGE_TOPIC, 0, next, CHUNK).map_err(store_error)?;
        let Some(last) = entries.last() else { return Ok(damaged) };
        next = last.queue_offset + 1;
        for entry in entries {
            let Some(record) = read_record(store, entry.physical_offset, &mut buffer)? else {
                (open, damaged) = (None, damaged + 1);
                continue;
            };
            if record.prepared_transaction_offset != MARK {
                continue;
            }
            if record.flag & FIRST != 0 {
                open = Some(ChangeSet { start: entry.physical_offset, end: 0, lines: Vec::new() });
            }
            if let Some(set) = &mut open {
                set.lines.extend_from_slice(record.body);
                set.end = entry.physical_offset + i64::from(entry.size);
            }
            open.take_if(|_| record.flag & LAST != 0).map_or(Ok(()), &mut each)?;
        }
    }
}
