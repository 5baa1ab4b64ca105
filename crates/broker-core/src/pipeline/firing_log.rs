//! The firings of schedules as records in the commit log.
//!
//! A firing is appended directly before its message, and counts only if the next record is that message. A log can lose only its end, so
//! wherever a crash or a failover cuts it, a due time has fired exactly if its message is there.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MessageRecord, decode_record};
use rocketmq_store::{MessageStore, StoreError};
use serde::{Deserialize, Serialize};

use super::batch::{Batch, InnerMessage};
use super::delivery::{CHUNK, first_offset_from, is_before};
use super::store_error;
use super::writer::Writer;
use crate::event::BrokerEvent;
use crate::meta::schedules::progress::{Fired, ScheduleProgress};
use crate::names::FIRING_TOPIC;

/// In a field that no sender can set, because other brokers let clients write to the topic.
const MARK: i64 = -0x4649_5249_4E47;

/// The body of a record.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Firing {
    pub(crate) schedule_id: String,
    pub(crate) message_id: String,
    pub(crate) fired: Fired,
}

impl Firing {
    /// Adds its record. The caller adds the message next.
    pub(crate) fn add_to(&self, batch: &mut Batch, Writer { store, meta, clock, .. }: &Writer) -> Result<(), Refusal> {
        let body = serde_json::to_vec(self).map_err(Refusal::system_error)?;
        let queue = store.queue(FIRING_TOPIC, 0).map_err(store_error)?;
        let record =
            InnerMessage::new(FIRING_TOPIC, &body, String::new(), meta.advertised().store_host, clock.now_ms());
        let record = InnerMessage { prepared_transaction_offset: MARK, ..record };
        batch.push(store, None, &queue, record).map_err(Refusal::system_error)
    }

    /// `None` unless `record` is a firing and `next` its message.
    fn completed(record: &MessageRecord<'_>, next: &MessageRecord<'_>) -> Option<Self> {
        let firing: Self = serde_json::from_slice(record.body).ok()?;
        let is_its_message = properties::get(&next.properties, name::UNIQ_KEY) == Some(firing.message_id.as_str());
        (record.prepared_transaction_offset == MARK && is_its_message).then_some(firing)
    }
}

/// What lies at the position of a firing.
enum Found {
    /// The log ends behind it. On a slave its message may still arrive.
    Open,
    Damaged,
    /// With the end of the record behind it.
    Closed(Option<Firing>, i64),
}

fn read_at(store: &MessageStore, position: i64, bytes: &mut Vec<u8>) -> Result<Found, StoreError> {
    bytes.clear();
    // From the log itself, which still has a message that was purged or whose topic was deleted.
    let read = match store.records_from(position, 2, usize::MAX, bytes) {
        Err(StoreError::NoRecord { .. }) => return Ok(Found::Damaged),
        read => read?,
    };
    let Ok((record, length)) = decode_record(bytes, false) else { return Ok(Found::Damaged) };
    if let Ok((next, _)) = decode_record(bytes.get(length..).unwrap_or_default(), false) {
        return Ok(Found::Closed(Firing::completed(&record, &next), read.next_physical_offset));
    }
    match store.records_from(read.next_physical_offset, 1, usize::MAX, &mut Vec::new()) {
        Err(StoreError::NoRecord { .. }) => Ok(Found::Damaged),
        // One that was appended meanwhile is for the next call.
        read => read.map(|_| Found::Open),
    }
}

/// Adds the firings that `progress` lacks, as far as their messages end by `limit`.
fn read_into(progress: &mut ScheduleProgress, writer: &Writer, limit: i64) -> Result<(), StoreError> {
    let Writer { store, meta, .. } = writer;
    let (mut next, mut bytes) = (first_offset_from(store, FIRING_TOPIC, 0, progress.position)?, Vec::new());
    loop {
        let entries = store.entries(FIRING_TOPIC, 0, next, CHUNK)?;
        let Some(last) = entries.last() else { return Ok(()) };
        next = last.queue_offset + 1;
        for entry in entries {
            let end = entry.physical_offset + i64::from(entry.size);
            if end > limit {
                return Ok(());
            }
            match read_at(store, entry.physical_offset, &mut bytes)? {
                Found::Closed(firing, message_end) if message_end <= limit => {
                    firing.into_iter().for_each(|firing| progress.add(firing.schedule_id, firing.fired));
                }
                Found::Closed(..) | Found::Open => return Ok(()),
                Found::Damaged => {
                    let cause = format!(
                        "the firing at {} of the commit log is damaged, so its due time may fire again; run `store verify`",
                        entry.physical_offset
                    );
                    meta.config().events.emit(BrokerEvent::Repaired { files: "the progress of schedules", cause });
                }
            }
            progress.position = end;
        }
    }
}

/// How far the schedules have fired by the whole log. For a master, before its first firing.
pub(crate) fn read_progress(writer: &Writer) -> Result<ScheduleProgress, Refusal> {
    let checkpoint = &writer.meta.schedule_progress;
    checkpoint.rewind(writer.store.max_physical_offset()).map_err(Refusal::system_error)?;
    let mut progress = checkpoint.lock().clone();
    read_into(&mut progress, writer, i64::MAX).map_err(store_error)?;
    Ok(progress)
}

/// Moves the checkpoint in memory to the confirm offset, on masters and slaves.
pub(crate) fn advance_checkpoint(writer: &Writer) -> Result<(), StoreError> {
    let meta = &writer.meta;
    let mut checkpoint = meta.schedule_progress.lock();
    read_into(&mut checkpoint, writer, writer.replicas.confirm_offset())?;
    // A slave may not have applied a schedule yet whose firing it has. And a deletion that is not saved can be undone by a crash.
    if let Some(schedules) = meta.is_master().then(|| meta.schedules.all_if_saved()).flatten() {
        checkpoint.keep_only(&schedules);
    }
    Ok(())
}

/// Whether a firing before this position of the commit log is missing from the checkpoint's file.
pub(crate) fn is_unsaved_before(Writer { store, meta, .. }: &Writer, position: i64) -> Result<bool, StoreError> {
    let first = first_offset_from(store, FIRING_TOPIC, 0, meta.schedule_progress.saved_position())?;
    is_before(store, FIRING_TOPIC, 0, first, position)
}
