//! Reads the revive topic into memory (`PopReviveService#consumeReviveMessage`).

use rocketmq_codec::message::MessageRecord;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::{Refusal, json};

use super::in_flight::{InFlight, Place, PopCheckpoint, SourceName};
use super::record::{
    ACK_TAG, AckRecord, BATCH_ACK_TAG, CHECKPOINT_TAG, COPIED_CHECKPOINT_TAG, CheckpointRecord, OffsetRecord,
};
use super::revive_log::{ReviveLog, ReviveQueue};
use super::uptime_ms;
use crate::error::store_error;
use crate::names;
use crate::pipeline::delivery::{CHUNK, Delivery, read_record};
use crate::pipeline::writer::Writer;
use crate::services::runner::Attempt;

/// Which records are new to memory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// All: the broker is becoming writable.
    Everything,
    /// Those that came through the timer wheel or from a client. One chunk of each revive queue is read, because pops
    /// wait meanwhile.
    Foreign,
}

/// Whether the timer wheel may hold checkpoints and acks of Apache's broker.
pub(super) fn has_timers(writer: &Writer) -> bool {
    writer.meta.config().timer_wheel_enable && writer.store.max_offset(names::TIMER_TOPIC, 0).is_ok_and(|max| max > 0)
}

/// Applies unread records, and returns whether that was all of them.
pub(super) fn read_log(writer: &Writer, log: &mut ReviveLog, in_flight: &mut InFlight, scope: Scope) -> Attempt<bool> {
    let (mut delivery, mut buffer, mut is_complete) = (Delivery::new(writer), Vec::new(), true);
    for (index, revive_queue) in log.revive_queues.iter_mut().enumerate() {
        let moved_to = revive_queue.committed(writer, names::POP_OFFSETS_GROUP).unwrap_or(0);
        while scope == Scope::Everything || revive_queue.has_unread(&writer.store) {
            let entries = writer.store.entries(&revive_queue.topic, revive_queue.queue_id, revive_queue.next, CHUNK)?;
            for entry in &entries {
                if let Some(message) = delivery.read(&revive_queue.topic, entry.physical_offset, &mut buffer)?
                    && (scope == Scope::Everything || is_foreign(&message))
                {
                    let place = Place { revive_queue: index, offset: entry.queue_offset, is_replayed: true };
                    let moves_offset = scope == Scope::Everything && entry.queue_offset >= moved_to;
                    if apply(writer, in_flight, &message, place, moves_offset).is_none() {
                        delivery.drop_message(&revive_queue.topic, "the record is not a valid POP checkpoint or ack");
                    }
                }
                revive_queue.next = entry.queue_offset + 1;
            }
            if entries.is_empty() {
                break;
            }
            if scope == Scope::Foreign {
                is_complete &= entries.len() < CHUNK;
                break;
            }
        }
        if scope == Scope::Everything && revive_queue.next > 0 {
            revive_queue.commit(writer, names::POP_OFFSETS_GROUP, revive_queue.next);
        }
    }
    delivery.commit()?;
    Ok(is_complete)
}

/// Moves the groups' offsets as the pops and moves before a position of the commit log did, so that no later replay
/// repeats those.
pub(crate) fn replay_pops_before(writer: &Writer, position: i64) -> Result<(), Refusal> {
    let (topic, mut buffer) = (names::revive_topic(&writer.meta.config().broker_cluster_name), Vec::new());
    for queue in writer.store.queues_of(&topic) {
        let mut revive_queue = ReviveQueue { topic: topic.clone(), queue_id: queue.queue_id(), next: 0 };
        revive_queue.next = revive_queue.committed(writer, names::POP_OFFSETS_GROUP).unwrap_or(0);
        loop {
            let mut entries =
                writer.store.entries(&topic, revive_queue.queue_id, revive_queue.next, CHUNK).map_err(store_error)?;
            entries.retain(|entry| entry.physical_offset < position);
            let Some(last) = entries.last() else { break };
            revive_queue.next = last.queue_offset + 1;
            for entry in entries {
                // A promotion reads these records again, and reports those that are damaged.
                let message = read_record(&writer.store, entry.physical_offset, &mut buffer)?;
                if let Some(message) = message
                    && matches!(properties::get(&message.properties, name::TAGS), Some(CHECKPOINT_TAG | ACK_TAG))
                    && let Ok(record) = json::from_slice::<OffsetRecord<'_>>(message.body)
                    && let Some(next) = record.next_offset
                    && !writer.store.is_deleted(&record.topic, entry.physical_offset)
                {
                    writer.meta.offsets.replay_pop(&record.group, &record.topic, record.queue_id, next);
                }
            }
            revive_queue.commit(writer, names::POP_OFFSETS_GROUP, revive_queue.next);
        }
    }
    Ok(())
}

/// Whether a record came through the timer wheel or from a client.
fn is_foreign(message: &MessageRecord<'_>) -> bool {
    properties::get(&message.properties, name::UNIQ_KEY).is_some()
}

/// `None` if the record is invalid.
fn apply(
    writer: &Writer,
    in_flight: &mut InFlight,
    message: &MessageRecord<'_>,
    place: Place,
    moves_offset: bool,
) -> Option<()> {
    match properties::get(&message.properties, name::TAGS)? {
        CHECKPOINT_TAG | COPIED_CHECKPOINT_TAG => {
            let record: CheckpointRecord<'_> = json::from_slice(message.body).ok()?;
            let (source, offsets) = (SourceName::new(&record.group, &record.topic, record.queue_id), record.offsets()?);
            if writer.store.is_deleted(&source.topic, message.physical_offset)
                || is_foreign(message) && in_flight.copy_arrived(&source, record.start_offset, record.pop_time)
            {
                return Some(());
            }
            if let Some(next) = record.next_offset.filter(|_| moves_offset) {
                writer.meta.offsets.replay_pop(&source.group, &source.topic, source.queue_id, next);
            }
            let elapsed_ms = writer.record_times.elapsed_ms(record.pop_time);
            let due_ms = uptime_ms(writer).saturating_add(record.invisible_time.saturating_sub(elapsed_ms));
            let mut checkpoint = PopCheckpoint::starting_at(
                in_flight.source(&source),
                record.start_offset,
                &offsets,
                record.pop_time,
                due_ms,
            )
            .suspended(record.is_suspended)
            // Earlier releases recorded only the reason.
            .failed(record.has_failed || record.failure.is_some(), record.failure.as_deref());
            checkpoint.set_timer_copy(record.timer_copy);
            checkpoint.pending &= !record.acked.cast_unsigned();
            // One that was carried forward replaces its older record.
            in_flight.end(&source, record.start_offset, record.pop_time, u32::MAX);
            if checkpoint.pending != 0 {
                in_flight.insert(place, checkpoint);
            }
        }
        tag @ (ACK_TAG | BATCH_ACK_TAG) => {
            let record: AckRecord<'_> = json::from_slice(message.body).ok()?;
            let source = SourceName::new(&record.group, &record.topic, record.queue_id);
            if let Some(next) = record.next_offset {
                if moves_offset && !writer.store.is_deleted(&source.topic, message.physical_offset) {
                    writer.meta.offsets.replay_pop(&source.group, &source.topic, source.queue_id, next);
                }
            } else if let Some((_, checkpoint)) = in_flight.find(&source, record.start_offset, record.pop_time) {
                let offsets = if tag == ACK_TAG { &[record.offset][..] } else { &record.batch };
                let bits = checkpoint.pending_among(offsets.iter().copied());
                in_flight.end(&source, record.start_offset, record.pop_time, bits);
            }
        }
        _ => return None,
    }
    Some(())
}
