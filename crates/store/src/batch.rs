//! Messages encoded ahead of a put, outside of all locks.

use std::ops::Range;

use rocketmq_codec::message::properties::PROPERTY_SEPARATOR;
use rocketmq_codec::message::{
    MAX_PROPERTIES_BYTES, MAX_TOPIC_BYTES, RecordError, RecordFields, RecordParts, body_crc, decode_record,
    encode_record, sys_flag,
};

use crate::keys::{IndexedFields, TopicHash};
use crate::light::names_light_queue;
use crate::message::{Arrival, PutMessage, PutOutcome};
use crate::record::{BLANK_BYTES, has_queue_offset};
use crate::tags::TagsCode;
use crate::{PutError, StoreConfig, StoreProperties};

/// How much larger than its body a record may be (`MessageExtEncoder#encode`).
const RECORD_OVERHEAD_BYTES: usize = 64 * 1024;

/// Messages on their way into the store, as encoded records. A connection keeps one and reuses its memory.
#[derive(Debug, Default)]
pub struct PutBatch {
    pub(crate) bytes: Vec<u8>,
    pub(crate) entries: Vec<Entry>,
    /// What the records are indexed by.
    pub(crate) key_hashes: Vec<i32>,
    pub(crate) uses_disk_reserve: bool,
    pub(crate) keeps_last_time: bool,
    pub(crate) expected_offset: Option<i64>,
    topics: TopicHash,
}

/// What the append needs to know of a record.
#[derive(Debug)]
pub(crate) struct Entry {
    /// Its arrival notification; the append fills in the offsets.
    pub(crate) arrival: Arrival,
    pub(crate) record: Range<usize>,
    pub(crate) tags_code: TagsCode,
    /// Its part of [`PutBatch::key_hashes`].
    pub(crate) keys: Range<usize>,
    /// Prepared and rollback messages take no offset of the queue and get no unit.
    pub(crate) has_queue_offset: bool,
    /// Must lie in the same file as the record before it.
    pub(crate) joined: bool,
}

impl PutBatch {
    /// An empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Removes all messages but keeps the allocation.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.entries.clear();
        self.key_hashes.clear();
        self.uses_disk_reserve = false;
        self.keeps_last_time = false;
        self.expected_offset = None;
    }

    /// Lets the put fail with [`UnexpectedOffset`](crate::StoreError::UnexpectedOffset) unless the queue of the first
    /// message ends at `offset`. No other put can come between that check and the append.
    pub fn expect_offset(&mut self, offset: i64) {
        self.expected_offset = Some(offset);
    }

    /// Lets this batch be stored although the disk is above its limit: for messages that have to move before retention can free space.
    pub fn use_disk_reserve(&mut self) {
        self.uses_disk_reserve = true;
    }

    /// Gives this batch the store timestamp of the log's last record instead of the clock's time.
    pub fn keep_last_time(&mut self) {
        self.keeps_last_time = true;
    }

    /// How many messages it holds.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether it holds none.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Bytes of its records.
    pub fn byte_len(&self) -> usize {
        self.bytes.len()
    }

    /// Removes the messages from index `len` on. A batch request is rejected as a whole if one of its messages is.
    pub fn truncate(&mut self, len: usize) {
        if let Some(first) = self.entries.get(len) {
            self.bytes.truncate(first.record.start);
            self.entries.truncate(len);
        }
    }

    /// Removes the messages with these indexes, which ascend.
    pub fn remove(&mut self, indexes: impl Iterator<Item = usize>) {
        let (mut indexes, mut index, mut end) = (indexes.peekable(), 0, 0);
        // The next message of a batch request takes the place of its first.
        let mut may_join = true;
        self.entries.retain_mut(|entry| {
            let is_kept = indexes.next_if_eq(&index).is_none();
            (index, may_join) = (index + 1, may_join && entry.joined);
            if is_kept {
                self.bytes.copy_within(entry.record.clone(), end);
                (entry.record, entry.joined) = (end..end + entry.record.len(), may_join);
                (end, may_join) = (entry.record.end, true);
            }
            is_kept
        });
        self.bytes.truncate(end);
    }

    /// Appends to the properties of each record what `more` writes, in stored form. That must not be keys or tags.
    ///
    /// # Errors
    /// If that does not fit into a record. The batch must be cleared then.
    pub fn add_properties(&mut self, mut more: impl FnMut(&RecordParts<'_>, &mut String)) -> Result<(), PutError> {
        let (mut bytes, mut text) = (Vec::with_capacity(self.bytes.len() + 160 * self.entries.len()), String::new());
        for entry in &mut self.entries {
            let Ok(parts) = RecordParts::of(self.bytes.get(entry.record.clone()).unwrap_or_default()) else { continue };
            let is_separated = parts.properties.last().is_none_or(|last| char::from(*last) == PROPERTY_SEPARATOR);
            text.clear();
            more(&parts, &mut text);
            if !is_separated && !text.is_empty() {
                text.insert(0, PROPERTY_SEPARATOR);
            }
            let (need, start) = (parts.properties.len() + text.len(), bytes.len());
            let too_long = |_| PutError::PropertiesSizeExceeded { need, have: MAX_PROPERTIES_BYTES };
            let length = i16::try_from(need).map_err(too_long)?;
            entry.arrival.size = entry.arrival.size.saturating_add(text.len() as i32);
            // A record begins with its size, and ends with the length of its properties and those.
            bytes.extend(entry.arrival.size.to_be_bytes());
            bytes.extend(&parts.record[4..parts.record.len() - parts.properties.len() - 2]);
            bytes.extend(length.to_be_bytes());
            bytes.extend(parts.properties);
            bytes.extend(text.as_bytes());
            entry.record = start..bytes.len();
        }
        self.bytes = bytes;
        Ok(())
    }

    /// Its records. They have their positions once they are stored.
    pub fn records(&self) -> impl Iterator<Item = RecordParts<'_>> {
        (0..self.len()).filter_map(|index| self.record(index))
    }

    /// The record of message `index`.
    #[inline]
    pub fn record(&self, index: usize) -> Option<RecordParts<'_>> {
        RecordParts::of(self.bytes.get(self.entries.get(index)?.record.clone())?).ok()
    }

    /// The offsets of message `index` after a successful put; `None` if there is no such message.
    #[inline]
    pub fn outcome(&self, index: usize) -> Option<PutOutcome> {
        let Arrival { queue_offset, physical_offset, store_timestamp, .. } = self.entries.get(index)?.arrival;
        Some(PutOutcome { queue_offset, physical_offset, store_timestamp })
    }

    /// The topic of message `index`, read from its record; empty if there is no such message.
    pub fn topic(&self, index: usize) -> String {
        let record = self.entries.get(index).and_then(|entry| self.bytes.get(entry.record.clone()));
        let record = record.and_then(|record| decode_record(record, false).ok());
        record.map(|(record, _)| record.topic.into_owned()).unwrap_or_default()
    }

    /// The arrivals to dispatch once the batch is stored.
    pub(crate) fn arrivals(&self) -> impl Iterator<Item = &Arrival> + Clone {
        self.entries.iter().filter(|entry| entry.has_queue_offset).map(|entry| &entry.arrival)
    }

    /// Adds a message whose body has at most `max_body` bytes. A `joined` one shares a log file with the one before.
    pub(crate) fn encode(
        &mut self,
        config: &StoreConfig,
        message: &PutMessage<'_>,
        found: StoreProperties<'_>,
        joined: bool,
        max_body: usize,
    ) -> Result<usize, PutError> {
        check_len(message.body.len(), max_body)?;
        // Without an early end, so that it is vectorized.
        if message.properties.bytes().fold(u8::MAX, u8::min) == 0 {
            let at = message.properties.bytes().position(|byte| byte == 0).unwrap_or_default();
            return Err(PutError::ZeroInProperties { at });
        }
        let body_crc = body_crc(message.body);
        let StoreProperties { unique_key, keys, tags, inner_num, light_queues } = found;
        check_kind(message, inner_num, light_queues)?;
        let start = self.bytes.len();
        let fields = RecordFields {
            topic: message.queue.topic(),
            queue_id: message.queue.queue_id(),
            flag: message.flag,
            sys_flag: message.sys_flag,
            born_timestamp: message.born_timestamp,
            born_host: message.born_host,
            store_host: message.store_host,
            reconsume_times: message.reconsume_times,
            prepared_transaction_offset: message.prepared_transaction_offset,
            body: message.body,
            body_crc,
            properties: message.properties,
        };
        encode_record(&mut self.bytes, &fields).map_err(|error| refused(&error, message))?;
        let size = self.bytes.len() - start;
        let room = usize::try_from(config.commit_log_segment_bytes).map_or(usize::MAX, |bytes| bytes - BLANK_BYTES);
        if let Err(error) = check_len(size, room.min(max_body + RECORD_OVERHEAD_BYTES)) {
            self.bytes.truncate(start);
            return Err(error);
        }
        let first_key = self.key_hashes.len();
        if config.message_index_enable {
            let [unique_key, list, tag] = [unique_key, keys, tags].map(|value| value.map(str::as_bytes));
            let (topic, push) = (message.queue.topic().as_bytes(), |hash| self.key_hashes.push(hash));
            IndexedFields { unique_key, list, tag }.each_hash(topic, message.sys_flag, &mut self.topics, push);
        }
        self.entries.push(Entry {
            arrival: Arrival {
                slot: message.queue.slot(),
                queue_offset: 0,
                tags_code: 0,
                physical_offset: 0,
                size: i32::try_from(size).unwrap_or(i32::MAX),
                store_timestamp: 0,
            },
            record: start..start + size,
            keys: first_key..self.key_hashes.len(),
            tags_code: TagsCode::of_tags(tags).in_topic(
                message.queue.topic(),
                message.properties,
                &config.message_delay_levels,
            ),
            has_queue_offset: has_queue_offset(message.sys_flag),
            joined: joined && start > 0,
        });
        Ok(self.entries.len() - 1)
    }
}

/// Rejects messages for queue types that this store does not write. Stored as plain messages, they would never reach
/// those queues.
#[inline]
fn check_kind(message: &PutMessage<'_>, inner_num: Option<&str>, light_queues: Option<&str>) -> Result<(), PutError> {
    let topic = || message.queue.topic().to_string();
    if inner_num.is_some() || message.sys_flag & (sys_flag::INNER_BATCH | sys_flag::NEED_UNWRAP) != 0 {
        return Err(PutError::InnerBatch { topic: topic() });
    }
    match light_queues.filter(|names| names_light_queue(message.queue.topic(), names)) {
        Some(names) => Err(PutError::LightQueues { topic: topic(), names: names.to_owned() }),
        None => Ok(()),
    }
}

#[inline]
fn check_len(need: usize, have: usize) -> Result<(), PutError> {
    if need > have { Err(PutError::MessageSizeExceeded { need, have }) } else { Ok(()) }
}

fn refused(error: &RecordError, message: &PutMessage<'_>) -> PutError {
    match error {
        RecordError::Length { field: "properties", .. } => {
            PutError::PropertiesSizeExceeded { need: message.properties.len(), have: MAX_PROPERTIES_BYTES }
        }
        RecordError::Length { field: "topic", .. } => {
            PutError::TopicTooLong { need: message.queue.topic().len(), have: MAX_TOPIC_BYTES }
        }
        _ => PutError::MessageSizeExceeded { need: message.body.len(), have: i32::MAX as usize },
    }
}
