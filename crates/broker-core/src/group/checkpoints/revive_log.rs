//! The queues of the revive topic: how far each is read, and how records are appended to them.

use std::collections::BTreeSet;

use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{ReceiptHandle, body_crc};
use rocketmq_codec::{Refusal, json};
use rocketmq_store::{MessageStore, StoreError};

use super::in_flight::{InFlight, Place, PopCheckpoint, SourceName};
use super::record::{ACK_TAG, AckRecord, BATCH_ACK_TAG, CHECKPOINT_TAG, COPIED_CHECKPOINT_TAG, CheckpointRecord};
use crate::message::batch::InnerMessage;
use crate::message::queue_entries::is_before;
use crate::names;
use crate::pipeline::delivery::Delivery;
use crate::pipeline::writer::{Ticket, Writer};

/// Checkpoints go to a queue by their invisible time, up to these bounds in seconds. Apache's broker revives each queue
/// in order, so a long one would delay the short ones after it.
const REVIVE_QUEUE_SECONDS: [i64; 7] = [5, 15, 30, 60, 300, 1_800, 7_200];

/// In the timer wheel a checkpoint is due this long before its messages are (`PopAckConstants.ackTimeInterval`).
pub(super) const CHECKPOINT_LEAD_MS: i64 = 1_000;

/// One queue of a revive topic.
#[derive(Debug)]
pub(super) struct ReviveQueue {
    pub(super) topic: String,
    pub(super) queue_id: i32,
    /// Memory reflects all records before this offset.
    pub(super) next: i64,
}

/// The revive queues: first those that are written, then those of an earlier cluster name or `reviveQueueNum`.
#[derive(Debug)]
pub(super) struct ReviveLog {
    pub(super) revive_queues: Vec<ReviveQueue>,
    written: usize,
}

impl ReviveLog {
    /// Finds the revive queues, each at its oldest record that may matter.
    pub(super) fn open(writer: &Writer) -> Result<Self, StoreError> {
        let Writer { store, meta, .. } = writer;
        let own = names::revive_topic(&meta.config().broker_cluster_name);
        let written = meta.config().revive_queue_num.clamp(1, REVIVE_QUEUE_SECONDS.len() as i32 + 1);
        let mut others = BTreeSet::new();
        for queue in store.queues().iter().filter(|queue| names::is_revive_topic(queue.topic())) {
            others.insert((queue.topic().to_owned(), queue.queue_id()));
        }
        // The timer wheel may hold records for a queue that is still empty.
        for topic in meta.topics.all().iter().filter(|topic| names::is_revive_topic(topic.name())) {
            others.extend((0..topic.config().read_queue_nums.min(1_024)).map(|id| (topic.name().to_owned(), id)));
        }
        others.retain(|(topic, queue_id)| *topic != own || *queue_id >= written);
        let mut revive_queues = Vec::new();
        for (topic, queue_id) in (0..written).map(|queue_id| (own.clone(), queue_id)).chain(others) {
            let (min, max) = (store.min_offset(&topic, queue_id)?, store.max_offset(&topic, queue_id)?);
            // Apache's offset is that of the last finished record. One beyond the end belongs to another log.
            let finished = meta.offsets.query(names::REVIVE_GROUP, &topic, queue_id).filter(|offset| *offset < max);
            revive_queues.push(ReviveQueue {
                next: finished.map_or(min, |offset| min.max(offset + 1)),
                topic,
                queue_id,
            });
        }
        Ok(Self { revive_queues, written: written as usize })
    }

    pub(super) fn revive_queue_for(&self, invisible_time: i64) -> usize {
        REVIVE_QUEUE_SECONDS.partition_point(|seconds| seconds * 1_000 < invisible_time).min(self.written - 1)
    }

    pub(super) fn queue_id(&self, revive_queue: usize) -> i32 {
        self.revive_queues[revive_queue].queue_id
    }

    /// The place of a record that was just appended, before [`skip`](Self::skip).
    pub(super) fn place(&self, revive_queue: usize) -> Place {
        Place { revive_queue, offset: self.revive_queues[revive_queue].next, is_replayed: false }
    }

    /// Moves past records that memory already reflects. After an unread foreign record they are left to the reader.
    pub(super) fn skip(&mut self, stored: &Stored) {
        for &(revive_queue, offset) in &stored.offsets {
            let next = &mut self.revive_queues[revive_queue].next;
            *next += i64::from(*next == offset);
        }
    }

    pub(super) fn has_unread(&self, store: &MessageStore) -> bool {
        self.revive_queues.iter().any(|revive_queue| revive_queue.has_unread(store))
    }

    /// For each revive queue, where a replay has to start.
    pub(super) fn replay_starts(&self, in_flight: &InFlight) -> Vec<i64> {
        let mut starts: Vec<_> = self.revive_queues.iter().map(|revive_queue| revive_queue.next).collect();
        in_flight.lower_to_oldest(&mut starts);
        starts
    }

    /// Whether a replay needs a record before this position of the commit log.
    pub(super) fn is_needed_before(
        &self,
        store: &MessageStore,
        in_flight: &InFlight,
        position: i64,
    ) -> Result<bool, StoreError> {
        for (revive_queue, start) in self.revive_queues.iter().zip(self.replay_starts(in_flight)) {
            if is_before(store, &revive_queue.topic, revive_queue.queue_id, start, position)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Records that the groups' offsets include the pops up to these records. The mark is in the same table as those
    /// offsets, so after a crash or a failover it shows exactly which pops the table lacks.
    pub(super) fn mark_offsets_moved(&self, writer: &Writer, revive_queue: usize, stored: &Stored) {
        if let Some((_, offset)) = stored.offsets.last() {
            self.revive_queues[revive_queue].commit(writer, names::POP_OFFSETS_GROUP, offset + 1);
        }
    }

    /// Commits where the next replay starts.
    pub(super) fn save_progress(&self, writer: &Writer, in_flight: &InFlight) {
        for (revive_queue, start) in self
            .revive_queues
            .iter()
            .zip(self.replay_starts(in_flight))
            .filter(|(revive_queue, _)| revive_queue.next > 0)
        {
            if revive_queue.committed(writer, names::POP_OFFSETS_GROUP) < Some(revive_queue.next) {
                revive_queue.commit(writer, names::POP_OFFSETS_GROUP, revive_queue.next);
            }
            if revive_queue.committed(writer, names::REVIVE_GROUP).unwrap_or(-1) != start - 1 {
                revive_queue.commit(writer, names::REVIVE_GROUP, start - 1);
            }
        }
    }
}

impl ReviveQueue {
    /// Looks only at memory: asking the store for a queue that does not exist costs a system call.
    pub(super) fn has_unread(&self, store: &MessageStore) -> bool {
        store
            .queues_of(&self.topic)
            .iter()
            .any(|queue| queue.queue_id() == self.queue_id && store.offsets(queue).1 > self.next)
    }

    pub(super) fn committed(&self, writer: &Writer, group: &str) -> Option<i64> {
        writer.meta.offsets.query(group, &self.topic, self.queue_id)
    }

    pub(super) fn commit(&self, writer: &Writer, group: &str, offset: i64) {
        // No consumer would ever take a pending reset of these groups.
        writer.meta.offsets.take_reset(group, &self.topic, self.queue_id, -1);
        writer.meta.offsets.commit(group, &self.topic, self.queue_id, offset);
    }
}

/// Records that are appended together.
pub(super) struct Records<'w> {
    writer: &'w Writer,
    delivery: Delivery<'w>,
    /// The index in the batch and the revive queue of each record that memory will reflect.
    revive_queues: Vec<(usize, usize)>,
}

/// The outcome of an append.
pub(super) struct Stored {
    pub(super) ticket: Ticket,
    /// ReviveQueue and queue offset of each record that memory reflects.
    offsets: Vec<(usize, i64)>,
}

impl<'w> Records<'w> {
    pub(super) fn new(writer: &'w Writer) -> Self {
        Self::after(writer, Delivery::new(writer))
    }

    /// Its records follow these messages in the same append.
    pub(super) fn after(writer: &'w Writer, mut delivery: Delivery<'w>) -> Self {
        // Consumers have to be able to drain a broker whose disk is nearly full. Messages have a rule of their own.
        if delivery.batch.records.is_empty() {
            delivery.batch.records.use_disk_reserve();
        }
        Self { writer, delivery, revive_queues: Vec::new() }
    }

    pub(super) fn checkpoint(
        &mut self,
        log: &ReviveLog,
        revive_queue: usize,
        checkpoint: &PopCheckpoint,
        invisible_time: i64,
        next_offset: Option<i64>,
    ) -> Result<(), Refusal> {
        let tag = checkpoint.timer_copy().map_or(CHECKPOINT_TAG, |_| COPIED_CHECKPOINT_TAG);
        self.push(log, revive_queue, tag, &self.checkpoint_body(checkpoint, invisible_time, next_offset))
    }

    /// Adds a checkpoint that Apache's broker ignores.
    pub(super) fn hidden_checkpoint(
        &mut self,
        log: &ReviveLog,
        revive_queue: usize,
        checkpoint: &PopCheckpoint,
        invisible_time: i64,
        next_offset: Option<i64>,
    ) -> Result<(), Refusal> {
        let body = self.checkpoint_body(checkpoint, invisible_time, next_offset);
        self.push(log, revive_queue, COPIED_CHECKPOINT_TAG, &body)
    }

    /// Adds a checkpoint as Apache's broker writes it, which leaves the timer wheel shortly before `due_ms`.
    pub(super) fn timer_copy(
        &mut self,
        log: &ReviveLog,
        revive_queue: usize,
        checkpoint: &PopCheckpoint,
        due_ms: i64,
    ) -> Result<(), Refusal> {
        let body = self.checkpoint_body(checkpoint, due_ms.saturating_sub(checkpoint.pop_time), None);
        self.schedule(&log.revive_queues[revive_queue], CHECKPOINT_TAG, &body, due_ms - CHECKPOINT_LEAD_MS)
    }

    fn checkpoint_body(&self, checkpoint: &PopCheckpoint, invisible_time: i64, next_offset: Option<i64>) -> Vec<u8> {
        let (config, source) = (self.writer.meta.config(), &checkpoint.source.name);
        let unused = checkpoint.pending.leading_zeros();
        let record = CheckpointRecord {
            acked: (!checkpoint.pending & u32::MAX >> unused).cast_signed(),
            broker_name: Some(config.broker_name.as_str().into()),
            group: source.group.as_str().into(),
            distances: (0..u32::BITS - unused).map(|index| checkpoint.distance(index)).collect(),
            failure: checkpoint.failure().map(Into::into),
            has_failed: checkpoint.has_failed(),
            invisible_time,
            count: (u32::BITS - unused) as u8,
            next_offset,
            pop_time: checkpoint.pop_time,
            queue_id: source.queue_id,
            start_offset: checkpoint.start_offset,
            is_suspended: checkpoint.is_suspended(),
            topic: source.topic.as_str().into(),
            timer_copy: checkpoint.timer_copy(),
        };
        json::to_vec(&record)
    }

    /// Adds an ack of the messages with these bits, if there are any.
    pub(super) fn ack(
        &mut self,
        log: &ReviveLog,
        revive_queue: usize,
        checkpoint: &PopCheckpoint,
        bits: u32,
    ) -> Result<(), Refusal> {
        let offsets: Vec<_> = checkpoint.offsets(bits).collect();
        let (tag, offset, batch) = match offsets[..] {
            [] => return Ok(()),
            [offset] => (ACK_TAG, offset, Vec::new()),
            _ => (BATCH_ACK_TAG, -1, offsets),
        };
        let body = self.ack_body(&checkpoint.source.name, checkpoint.start_offset, checkpoint.pop_time, offset, batch);
        // The timer copy does not include this ack, so a second ack follows it through the wheel.
        if let Some(due_ms) = checkpoint.timer_copy().filter(|_| self.writer.meta.config().timer_wheel_enable) {
            let behind_copy_ms = (due_ms - CHECKPOINT_LEAD_MS / 2).max(self.writer.clock.now_ms() + 10);
            self.schedule(&log.revive_queues[revive_queue], tag, &body, behind_copy_ms)?;
        }
        self.push(log, revive_queue, tag, &body)
    }

    /// Adds the record that a group's messages before `next_offset` have moved to another topic. It is an ack of no
    /// checkpoint, because a checkpoint for `%RETRY%<group>` would stop all redeliveries on Apache's broker.
    pub(super) fn moved(
        &mut self,
        log: &ReviveLog,
        revive_queue: usize,
        source: &SourceName,
        next_offset: i64,
    ) -> Result<(), Refusal> {
        let record = AckRecord {
            group: source.group.as_str().into(),
            next_offset: Some(next_offset),
            queue_id: source.queue_id,
            topic: source.topic.as_str().into(),
            ..AckRecord::default()
        };
        self.push(log, revive_queue, ACK_TAG, &json::to_vec(&record))
    }

    /// Adds an ack as Apache's broker writes it, for a checkpoint that may still be in the timer wheel: it comes out
    /// after the checkpoint.
    pub(super) fn timed_ack(
        &mut self,
        log: &ReviveLog,
        source: &SourceName,
        handle: &ReceiptHandle<'_>,
    ) -> Result<(), Refusal> {
        let Some(revive_queue) =
            log.revive_queues.iter().find(|revive_queue| revive_queue.queue_id == handle.revive_queue_id)
        else {
            return Ok(());
        };
        let ReceiptHandle { start_offset, pop_time, queue_offset, .. } = *handle;
        let body = self.ack_body(source, start_offset, pop_time, queue_offset, Vec::new());
        self.schedule(revive_queue, ACK_TAG, &body, handle.visible_at())
    }

    /// Adds a record that reaches its revive queue through the timer wheel, and memory when it is read from there.
    fn schedule(&mut self, revive_queue: &ReviveQueue, tag: &str, body: &[u8], due_ms: i64) -> Result<(), Refusal> {
        let Writer { clock, meta, .. } = self.writer;
        let latest_ms = clock.now_ms().saturating_add(meta.config().timer_max_delay_sec.saturating_mul(1_000));
        let mut text = tagged(tag, due_ms.min(latest_ms));
        properties::append(&mut text, name::UNIQ_KEY, &format!("{:08X}@{due_ms}@{tag}", body_crc(body)));
        Ok(self.delivery.schedule(self.message(revive_queue, body, text))?)
    }

    fn ack_body(&self, source: &SourceName, start_offset: i64, pop_time: i64, offset: i64, batch: Vec<i64>) -> Vec<u8> {
        let config = self.writer.meta.config();
        json::to_vec(&AckRecord {
            offset,
            batch,
            broker_name: Some(config.broker_name.as_str().into()),
            group: source.group.as_str().into(),
            next_offset: None,
            pop_time,
            queue_id: source.queue_id,
            start_offset,
            topic: source.topic.as_str().into(),
        })
    }

    /// The record has no `UNIQ_KEY`: that keeps it out of the key index, and distinguishes it from foreign records.
    fn push(&mut self, log: &ReviveLog, revive_queue: usize, tag: &str, body: &[u8]) -> Result<(), Refusal> {
        let message = self.message(&log.revive_queues[revive_queue], body, tagged(tag, self.writer.clock.now_ms()));
        self.revive_queues.push((self.delivery.batch.records.len(), revive_queue));
        Ok(self.delivery.add_to_queue(message)?)
    }

    fn message<'a>(&self, revive_queue: &'a ReviveQueue, body: &'a [u8], properties: String) -> InnerMessage<'a> {
        let (host, now_ms) = (self.writer.meta.advertised().store_host, self.writer.clock.now_ms());
        InnerMessage {
            queue_id: revive_queue.queue_id,
            is_counted: false,
            ..InnerMessage::new(&revive_queue.topic, body, properties, host, now_ms)
        }
    }

    /// Appends the records. It wakes no waiter, so the caller may hold locks.
    pub(super) fn store(mut self) -> Result<Stored, Refusal> {
        if self.delivery.batch.records.is_empty() {
            // A repeated ack must not be confirmed before the first one is durable.
            return Ok(Stored {
                ticket: self.writer.ticket(self.writer.store.max_physical_offset()),
                offsets: Vec::new(),
            });
        }
        let (ticket, batch) = (self.delivery.store()?, &self.delivery.batch);
        let offset_of = |(index, revive_queue)| Some((revive_queue, batch.outcome(index)?.queue_offset));
        Ok(Stored { ticket, offsets: self.revive_queues.into_iter().filter_map(offset_of).collect() })
    }
}

/// Apache's broker treats the latest delivery time that it has read as the current time.
fn tagged(tag: &str, deliver_ms: i64) -> String {
    let mut text = String::with_capacity(64);
    properties::append(&mut text, name::TAGS, tag);
    properties::append(&mut text, name::TIMER_DELIVER_MS, &deliver_ms.to_string());
    text
}
