//! Messages that are appended together, from a producer or from the broker itself.

use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{HostAddr, MAX_PROPERTIES_BYTES, MessageRecord, lite, properties};
use rocketmq_store::{MessageStore, PutBatch, PutError, PutMessage, PutOutcome, QueueHandle};

use super::duplicates::{Checks, Duplicate, RecordKeys};
use crate::index::Lookups;
use crate::meta::topic::Topic;
use crate::names;
use crate::stats::puts::Puts;

/// A batch that held more than this frees its memory when it is cleared.
const KEEP_BYTES: usize = 1024 * 1024;
/// Informational properties. They are left out, in this order, if the broker's copy of a message would not fit
/// otherwise.
const OPTIONAL: [&str; 7] = [
    name::TIMER_ENQUEUE_MS,
    name::TIMER_DEQUEUE_MS,
    name::WAIT,
    name::CLUSTER,
    name::MSG_REGION,
    name::TRACE_SWITCH,
    name::ORIGIN_MESSAGE_ID,
];

/// Leaves out informational properties while there is no room for the others.
pub(crate) fn make_fit(text: &mut String) {
    for optional in OPTIONAL {
        if text.len() > MAX_PROPERTIES_BYTES {
            properties::remove(text, optional);
        }
    }
}

/// Removes the place in a lite topic from the properties of a copy. Apache's broker would index a dead letter by it.
pub(crate) fn remove_place(text: &mut String) {
    if properties::get(text, name::INNER_MULTI_DISPATCH).is_some_and(|queue| queue.starts_with(lite::QUEUE_PREFIX)) {
        properties::remove(text, name::INNER_MULTI_DISPATCH);
        properties::remove(text, name::INNER_MULTI_QUEUE_OFFSET);
    }
}

/// A message that the broker itself stores.
#[derive(Debug)]
pub(crate) struct InnerMessage<'a> {
    /// Where it goes, unless it has to wait.
    pub(crate) topic: &'a str,
    pub(crate) queue_id: i32,
    pub(crate) flag: i32,
    pub(crate) sys_flag: i32,
    pub(crate) born_timestamp: i64,
    pub(crate) born_host: HostAddr,
    pub(crate) store_host: HostAddr,
    pub(crate) reconsume_times: i32,
    pub(crate) prepared_transaction_offset: i64,
    pub(crate) body: &'a [u8],
    pub(crate) properties: String,
    /// Whether it counts in its topic's statistics; the broker's internal records do not.
    pub(crate) is_counted: bool,
}

impl<'a> InnerMessage<'a> {
    /// A message that the broker creates at `now_ms`, in queue 0.
    pub(crate) fn new(topic: &'a str, body: &'a [u8], properties: String, host: HostAddr, now_ms: i64) -> Self {
        Self {
            topic,
            queue_id: 0,
            flag: 0,
            sys_flag: 0,
            born_timestamp: now_ms,
            born_host: host,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body,
            properties,
            is_counted: true,
        }
    }

    /// A stored message on its way to another queue.
    pub(crate) fn of(record: &MessageRecord<'a>, topic: &'a str, queue_id: i32, properties: String) -> Self {
        Self {
            topic,
            queue_id,
            flag: record.flag,
            sys_flag: record.sys_flag,
            born_timestamp: record.born_timestamp,
            born_host: record.born_host,
            store_host: record.store_host,
            reconsume_times: record.reconsume_times,
            prepared_transaction_offset: 0,
            body: record.body,
            properties,
            is_counted: true,
        }
    }
}

/// What deduplication has made of a record that was added to a [`Batch`].
pub(crate) enum Fate<'a> {
    /// It is new, and has this index among the records that remain.
    Kept(usize),
    /// It was left out.
    Duplicate(&'a Duplicate),
}

/// Encoded records with their statistics. Its memory is reused.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(crate) records: PutBatch,
    pub(crate) puts: Puts,
    /// One of its topics is a parent of lite topics.
    pub(crate) has_lite: bool,
    /// The term in which the numbers of its attempts were checked, if it has any.
    pub(crate) sequence_term: Option<u32>,
    pub(crate) checks: Checks,
    /// Of the first records, as far as they are known.
    pub(crate) keys: Vec<RecordKeys>,
    /// What deduplication needs from its files.
    pub(crate) lookups: Lookups,
    /// In the order of their indexes, which count all records that were added.
    pub(crate) duplicates: Vec<Duplicate>,
}

impl Batch {
    /// Adds a message of the broker's own to `queue` of `topic`.
    pub(crate) fn push(
        &mut self,
        store: &MessageStore,
        topic: Option<&Topic>,
        queue: &QueueHandle,
        mut message: InnerMessage<'_>,
    ) -> Result<(), PutError> {
        remove_place(&mut message.properties);
        make_fit(&mut message.properties);
        self.has_lite |= topic.is_some_and(Topic::is_lite);
        let put = PutMessage {
            queue,
            flag: message.flag,
            sys_flag: message.sys_flag,
            born_timestamp: message.born_timestamp,
            born_host: message.born_host,
            store_host: message.store_host,
            reconsume_times: message.reconsume_times,
            prepared_transaction_offset: message.prepared_transaction_offset,
            body: message.body,
            properties: &message.properties,
        };
        let before = self.records.byte_len();
        self.records.push_copy(store, &put)?;
        if message.is_counted
            && let Some(topic) = topic
        {
            self.puts.add(topic.stats(), queue, 1, self.records.byte_len() - before);
        }
        Ok(())
    }

    /// Removes records that are stored already.
    pub(crate) fn leave_out(&mut self, duplicates: Vec<Duplicate>) {
        if duplicates.is_empty() {
            return;
        }
        debug_assert!(
            duplicates.is_sorted_by(|a, b| a.index < b.index),
            "duplicates are in the order of their records"
        );
        let records: Vec<_> = self.records.records().collect();
        // From the last to the first, because each removal shifts the indexes after it.
        for Duplicate { index, first, .. } in duplicates.iter().rev() {
            let is_half = records[*index].topic == names::TRANS_HALF_TOPIC.as_bytes();
            self.puts.remove(*index, records[*index].record.len(), is_half.then_some(&first.topic));
        }
        self.records.remove(duplicates.iter().map(|duplicate| duplicate.index));
        // They are read again, which is rare.
        self.keys.clear();
        self.duplicates = duplicates;
    }

    /// Once the batch is stored, gives its duplicates the positions of first copies that were in it.
    pub(crate) fn locate_first_copies(&mut self) {
        for at in 0..self.duplicates.len() {
            if let Some(outcome) = self.duplicates[at].in_batch.and_then(|index| self.outcome(index)) {
                self.duplicates[at].first.outcome = outcome;
            }
        }
    }

    /// The fate of the record that was added with this index.
    #[inline]
    pub(crate) fn fate(&self, index: usize) -> Fate<'_> {
        match self.duplicates.binary_search_by_key(&index, |duplicate| duplicate.index) {
            Ok(at) => Fate::Duplicate(&self.duplicates[at]),
            Err(duplicates_before) => Fate::Kept(index - duplicates_before),
        }
    }

    /// Where a record or its first copy is stored.
    #[inline]
    pub(crate) fn outcome(&self, index: usize) -> Option<PutOutcome> {
        match self.fate(index) {
            Fate::Kept(index) => self.records.outcome(index),
            Fate::Duplicate(duplicate) => Some(duplicate.first.outcome),
        }
    }

    pub(crate) fn clear(&mut self) {
        if self.records.byte_len() > KEEP_BYTES {
            (self.records, self.keys) = Default::default();
        } else {
            self.records.clear();
        }
        self.puts.clear();
        self.has_lite = false;
        self.sequence_term = None;
        self.checks = Checks::default();
        self.keys.clear();
        self.lookups = Lookups::default();
        self.duplicates = Vec::new();
    }
}
