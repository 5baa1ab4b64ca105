//! The one path for messages that the broker stores again: delay levels, timers, retries and transactions.
//!
//! An error means "retry later": the caller must not advance past the message. What can never be delivered is reported as dropped, once
//! the rest of its batch is stored.

use std::collections::BTreeMap;
use std::mem;

use rocketmq_codec::Refusal;
use rocketmq_codec::message::{MessageRecord, decode_record};
use rocketmq_store::{MessageStore, StoreError};

use super::routing::waiting_queue;
use super::writer::{Ticket, Writer};
use crate::error::store_error;
use crate::message::batch::{Batch, InnerMessage};
use crate::message::destination::destination;
use crate::message::origin::Origin;
use crate::message::parsed_properties::ParsedProperties;
use crate::meta::topic::Topic;
use crate::names;

/// A service handles at most this many messages in one batch.
pub(crate) const CHUNK: usize = 1024;
const CHUNK_BYTES: usize = 4 * 1024 * 1024;

/// Messages that are stored together. Dropping it without [`commit`](Self::commit) stores and reports nothing.
pub(crate) struct Delivery<'w> {
    writer: &'w Writer,
    pub(crate) batch: Batch,
    /// Counts by topic and cause.
    dropped: BTreeMap<(String, String), u64>,
    /// Counts by topic, of the messages whose topic was deleted. A new one may have its name.
    orphans: BTreeMap<String, u64>,
}

/// Why a message was not added.
#[derive(Debug)]
pub(crate) enum NotAdded {
    /// It may work later.
    Transient(Refusal),
    /// It never will.
    Permanent(Refusal),
}

impl From<NotAdded> for Refusal {
    fn from((NotAdded::Transient(refusal) | NotAdded::Permanent(refusal)): NotAdded) -> Self {
        refusal
    }
}

impl<'w> Delivery<'w> {
    pub(crate) fn new(writer: &'w Writer) -> Self {
        Self { writer, batch: Batch::default(), dropped: BTreeMap::new(), orphans: BTreeMap::new() }
    }

    /// Whether it should be committed before more is added.
    pub(crate) fn is_full(&self) -> bool {
        self.batch.records.byte_len() > CHUNK_BYTES
    }

    /// Reads a message that waits in `topic`. One that is missing or damaged is dropped. One that was purged since the
    /// caller found it is no loss to report.
    pub(crate) fn read<'r>(
        &mut self,
        topic: &str,
        physical_offset: i64,
        buffer: &'r mut Vec<u8>,
    ) -> Result<Option<MessageRecord<'r>>, Refusal> {
        let record = read_record(&self.writer.store, physical_offset, buffer)?.filter(|record| record.topic == topic);
        if record.is_none() && physical_offset >= self.writer.store.cutoff(topic) {
            self.drop_message(topic, "the record is missing from the commit log or damaged; run `store verify`");
        }
        Ok(record)
    }

    /// Where a waiting message goes. One whose topic was deleted after it was stored is dropped. So is one that was purged, which the
    /// purge has reported.
    pub(crate) fn destination<'r>(&mut self, waiting: &'r MessageRecord<'_>) -> Option<(&'r str, i32)> {
        let Some((topic, queue_id)) = destination(&waiting.properties).filter(|to| to.0 != names::TRANS_HALF_TOPIC)
        else {
            self.drop_message(&waiting.topic, "the message names no valid destination");
            return None;
        };
        // Retention can free space only once this record has moved, so a nearly full disk must not refuse that.
        if waiting.physical_offset < self.writer.store.wanted_log_start() {
            self.batch.records.use_disk_reserve();
        }
        if self.writer.store.is_deleted(topic, waiting.physical_offset) {
            *self.orphans.entry(topic.to_owned()).or_default() += 1;
            return None;
        }
        (!Origin::of(waiting).is_purged(&self.writer.store, waiting.physical_offset)).then_some((topic, queue_id))
    }

    /// Adds a message that waits first if its properties say so.
    pub(crate) fn schedule(&mut self, mut message: InnerMessage<'_>) -> Result<(), NotAdded> {
        let parsed = ParsedProperties::of(&message.properties);
        let waits_in = waiting_queue(self.writer, &parsed, message.topic, message.queue_id, &mut message.properties);
        match waits_in.map_err(NotAdded::Transient)? {
            Some((topic, queue_id)) => self.add(InnerMessage { topic, queue_id, ..message }),
            None => self.add(message),
        }
    }

    /// Adds a message that does not wait. If its queue was removed meanwhile, it goes to one that consumers still read.
    pub(crate) fn add(&mut self, message: InnerMessage<'_>) -> Result<(), NotAdded> {
        let topic = self.writer.meta.topics.select(message.topic);
        let readable = topic
            .as_ref()
            .filter(|_| message.topic != names::RMQ_SYS_SCHEDULE_TOPIC)
            .map_or(0, |topic| topic.config().read_queue_nums);
        let queue_id = if readable > 0 { message.queue_id % readable } else { message.queue_id };
        self.push(topic.as_deref(), InnerMessage { queue_id, ..message })
    }

    /// Adds a record that only the broker reads, to exactly the queue that it names.
    pub(crate) fn add_to_queue(&mut self, message: InnerMessage<'_>) -> Result<(), NotAdded> {
        self.push(None, message)
    }

    fn push(&mut self, topic: Option<&Topic>, message: InnerMessage<'_>) -> Result<(), NotAdded> {
        let store = &self.writer.store;
        let queue = store.queue(message.topic, message.queue_id).map_err(|error| match error {
            StoreError::IllegalTopic { .. } | StoreError::BatchConsumeQueue { .. } => {
                NotAdded::Permanent(store_error(error))
            }
            _ => NotAdded::Transient(store_error(error)),
        })?;
        let pushed = self.batch.push(store, topic, &queue, message);
        pushed.map_err(|error| NotAdded::Permanent(self.writer.put_refused(error)))
    }

    /// As [`add`](Self::add), but a message that can never be stored is dropped.
    pub(crate) fn deliver(&mut self, message: InnerMessage<'_>) -> Result<(), Refusal> {
        let topic = message.topic;
        match self.add(message) {
            Err(NotAdded::Transient(refusal)) => return Err(refusal),
            Err(NotAdded::Permanent(refusal)) => self.drop_message(topic, &refusal.remark),
            Ok(()) => {}
        }
        Ok(())
    }

    pub(crate) fn drop_message(&mut self, topic: &str, cause: &str) {
        *self.dropped.entry((topic.to_owned(), cause.to_owned())).or_default() += 1;
    }

    /// Stores what was added, wakes the consumers that wait for it, and reports what was dropped.
    pub(crate) fn commit(&mut self) -> Result<Ticket, Refusal> {
        let ticket = self.store()?;
        if !self.batch.records.is_empty() {
            self.writer.waiters.wake_arrived(&mut Vec::new());
        }
        Ok(ticket)
    }

    /// As [`commit`](Self::commit), but it wakes no waiter, so the caller may hold locks.
    pub(crate) fn store(&mut self) -> Result<Ticket, Refusal> {
        let mut ticket = Ticket::default();
        if !self.batch.records.is_empty() {
            ticket = self.writer.append(&mut self.batch)?;
        }
        let health = &self.writer.stats.health;
        for ((topic, cause), count) in mem::take(&mut self.dropped) {
            health.report_dropped(&topic, count, &cause, || !self.writer.is_deleted(&topic));
        }
        for (topic, count) in mem::take(&mut self.orphans) {
            health.report_dropped(&topic, count, "the topic was deleted", || false);
        }
        Ok(ticket)
    }
}

/// The record that begins at a position of the commit log, if one does.
pub(crate) fn read_record<'r>(
    store: &MessageStore,
    physical_offset: i64,
    buffer: &'r mut Vec<u8>,
) -> Result<Option<MessageRecord<'r>>, Refusal> {
    buffer.clear();
    crate::lanes::blocking::check_may_read(store, physical_offset)?;
    store.record_at(physical_offset, buffer).map_err(store_error)?;
    Ok(decode_record(buffer, false).ok().map(|(record, _)| record))
}
