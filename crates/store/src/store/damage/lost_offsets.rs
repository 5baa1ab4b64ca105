//! Gives the queues entries for damaged records that recovery could not identify, so that no offset is used twice.

use std::ops::Range;

use rocketmq_codec::message::decode_record;

use crate::integrity::Unidentified;
use crate::light::is_light;
use crate::queue::Queue;
use crate::recover::{Run, Units};
use crate::{MessageStore, StoreError};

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
