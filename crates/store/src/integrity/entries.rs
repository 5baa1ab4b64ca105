//! The queue entries of the messages in damaged ranges of the log.

use std::ops::Range;
use std::sync::Arc;

use rocketmq_codec::message::decode_record;
use rocketmq_log::LogError;

use super::Unidentified;
use crate::light::is_light;
use crate::queue::Queue;
use crate::queues::Queues;
use crate::recover::{Run, Units};
use crate::{MessageStore, StoreError};

/// The most queues that a description names.
const SHOWN_QUEUES: usize = 20;

/// Offsets of a queue.
type Messages = (Arc<Queue>, Range<i64>);

/// The queues that have entries for a range of the log, with their offsets.
pub(crate) fn messages_between(queues: &Queues, range: Range<i64>) -> Result<Vec<Messages>, LogError> {
    let mut found = Vec::new();
    for queue in queues.all().into_iter().filter(|queue| queue.max_physical_offset() > range.start) {
        let (min, max) = queue.offsets();
        let first = queue.first_at_or_behind(range.start, min, max)?;
        let offsets = first..queue.first_at_or_behind(range.end, first, max)?;
        found.extend((!offsets.is_empty()).then_some((queue, offsets)));
    }
    Ok(found)
}

/// Names the messages in a damaged range.
pub(crate) fn describe_messages(
    queues: &Queues,
    range: Range<i64>,
    unidentified: &[Unidentified],
) -> Result<String, LogError> {
    let name = |(queue, Range { start, end }): Messages| {
        let which =
            if end - start == 1 { format!("message {start}") } else { format!("messages {start} to {}", end - 1) };
        format!("{which} in queue {} of topic {}", queue.queue_id(), queue.topic())
    };
    let mut names: Vec<_> = messages_between(queues, range.clone())?.into_iter().map(name).collect();
    if let Some(more) = names.len().checked_sub(SHOWN_QUEUES).filter(|more| *more > 0) {
        names.truncate(SHOWN_QUEUES);
        names.push(format!("messages in {more} more queues"));
    }
    let count: i64 = unidentified.iter().filter(|part| part.overlaps(&range)).map(|part| part.count).sum();
    if count > 0 {
        names.push(format!(
            "up to {count} whose queue is unknown, so each queue without a later message counts that many as damaged"
        ));
    }
    Ok(if names.is_empty() { "no queue has an entry for them".to_owned() } else { names.join(", ") })
}

impl MessageStore {
    /// Lets each queue skip the offsets that it may have given to damaged records whose queue is unknown. The first put
    /// does this, so a replica that only copies another log keeps that log's offsets. Blocks if there are any.
    ///
    /// # Errors
    /// If the queues cannot be written. It can be repeated.
    pub fn reserve_lost_offsets(&self) -> Result<(), StoreError> {
        let findings = &self.history.integrity.findings;
        if !findings.has_offsets_to_reserve() {
            return Ok(());
        }
        let _not_truncated = self.deleting.lock();
        self.writable()?;
        self.dispatcher.drain();
        for Unidentified { range, count, .. } in findings.take_offsets_to_reserve() {
            let queues = self.queues.all();
            for queue in queues.iter().filter(|it| it.max_physical_offset() < range.end && !is_light(it.topic())) {
                self.extend_queue(queue, || self.queues.append_placeholders(queue, range.start, count));
            }
        }
        self.sync_entries()?;
        self.history.integrity.save_findings()?;
        findings.offsets_reserved();
        Ok(())
    }

    /// Durably gives the records that are about to repair a range the entries that recovery could not know.
    pub(super) fn restore_entries(&self, range: Range<i64>, mut records: &[u8]) -> Result<(), StoreError> {
        let findings = &self.history.integrity.findings;
        let may_lack_queue = findings.0.lock().unidentified.iter().any(|part| part.overlaps(&range));
        // Otherwise a record without a queue is of a topic that was deleted.
        let dispatched_to = if may_lack_queue { -1 } else { i64::MAX };
        let deleted_topics = self.deleted_topics.all();
        let units = Units { queues: &self.queues, deleted_topics, dispatched_to, config: self.config() };
        let (mut run, mut has_appended) = (Run::new(), false);
        while let Ok((record, size)) = decode_record(records, false) {
            units.add(&record, &mut run)?;
            records = &records[size..];
        }
        for (queue, pending) in run.units() {
            let (offset, unit) = (pending.queue_offset, pending.unit);
            if offset >= queue.max_offset() {
                self.extend_queue(queue, || self.queues.append(queue, offset, unit, pending.store_timestamp));
                has_appended = true;
            } else if queue.unit_at(offset)?.is_some_and(|known| known.is_stand_in()) {
                queue.rewrite(&[(offset, unit)].into())?;
            }
        }
        if has_appended || may_lack_queue { self.sync_entries() } else { Ok(()) }
    }

    /// Runs `append`, unless a later message of the queue is on its way to it.
    fn extend_queue(&self, queue: &Queue, append: impl FnOnce()) {
        self.commit_log.exclusively(|_, offsets| {
            if offsets.is_open(queue.slot()) && offsets.next(queue.slot()) == queue.max_offset() {
                append();
                offsets.set(queue.slot(), queue.max_offset());
            }
        });
    }

    /// No scan after a crash would bring these entries back, because the checkpoint is past their records.
    fn sync_entries(&self) -> Result<(), StoreError> {
        self.queues.write_tails()?;
        self.queues.sync()
    }
}
