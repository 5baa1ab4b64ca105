//! Reads a queue's messages from the archive, with the results that the log would give.

use rocketmq_codec::message::RecordParts;

use super::Archive;
use super::format::Entry;
use super::object::{Object, intact_record};
use crate::StoreError;
use crate::get::{GetResult, GetStatus};
use crate::integrity::Findings;
use crate::queue::Queue;
use crate::read::Get;
use crate::unit::QueueEntry;

/// Entries that one read takes for a filter.
const FILTER_ENTRIES: usize = 256;

impl Archive {
    /// Passes messages before the offset `scan_end` to `each`. `result` has the queue's offsets, and nothing found yet.
    pub(crate) fn get(
        &self,
        findings: &Findings,
        queue: &Queue,
        get: Get<'_>,
        scan_end: i64,
        mut result: GetResult,
        mut each: impl FnMut(&RecordParts<'_>),
    ) -> Result<GetResult, StoreError> {
        let may_match = |entry: &Entry| get.filter.is_none_or(|filter| filter.matches(entry.tags_code.into()));
        let has_room = |count: usize, bytes: usize, entry: &Entry| {
            count == 0 || count < get.max_count && bytes + entry.size as usize <= get.max_bytes
        };
        // Messages that are gone get a result of their own, so that their reader learns of them.
        let gone = |result: GetResult, next_begin_offset| match result.next_begin_offset == get.offset {
            true => GetResult { status: GetStatus::MessageWasRemoving, next_begin_offset, ..result },
            false => result,
        };
        let damaged = |result: GetResult, object: &Object| match object.suspect(findings) {
            _ if result.next_begin_offset > get.offset => Ok(result),
            passes => passes.map(|()| GetResult { is_damaged: true, ..gone(result, get.offset + 1) }),
        };
        let mut bytes = Vec::new();
        while result.next_begin_offset < scan_end && result.count < get.max_count.max(1) {
            let next = result.next_begin_offset;
            let Some((object, run)) = self.catalog().find(queue.topic(), queue.queue_id(), next, |_| true) else {
                break;
            };
            if run.first_offset > next {
                return Ok(gone(result, run.first_offset));
            }
            let wanted = if get.filter.is_some() { FILTER_ENTRIES } else { (get.max_count - result.count).max(1) };
            let entries = object.entries(&run, next, wanted.min((scan_end - next) as usize))?;
            let mut in_memory = 0..0;
            for (index, entry) in entries.iter().enumerate() {
                if !object.holds(&run, entry) {
                    return damaged(result, &object);
                }
                if !has_room(result.count, result.bytes, entry) {
                    return Ok(result);
                }
                if may_match(entry) {
                    if entry.position < in_memory.start || entry.end() > in_memory.end {
                        // One read takes the neighbors that are wanted too.
                        in_memory = entry.position..entry.end();
                        for (count, later) in (result.count + 1..).zip(&entries[index + 1..]) {
                            let taken = result.bytes + (in_memory.end - in_memory.start) as usize;
                            if later.position != in_memory.end || !may_match(later) || !has_room(count, taken, later) {
                                break;
                            }
                            in_memory.end = later.end();
                        }
                        object.read(in_memory.start, (in_memory.end - in_memory.start) as usize, &mut bytes)?;
                    }
                    let record = &bytes[(entry.position - in_memory.start) as usize..][..entry.size as usize];
                    let Some(record) = intact_record(entry, record) else { return damaged(result, &object) };
                    if get.filter.is_none_or(|filter| filter.matches_record(record.record)) {
                        each(&record);
                        result.status = GetStatus::Found;
                        (result.count, result.bytes) = (result.count + 1, result.bytes + record.record.len());
                    }
                }
                result.next_begin_offset += 1;
            }
        }
        Ok(result)
    }

    /// A queue's entries from `offset` on, or from the first after it: at most `max_count`.
    pub(crate) fn entries(
        &self,
        queue: &Queue,
        mut offset: i64,
        max_count: usize,
    ) -> Result<Vec<QueueEntry>, StoreError> {
        let mut found = Vec::new();
        while found.len() < max_count {
            let Some((object, run)) = self.catalog().find(queue.topic(), queue.queue_id(), offset, |_| true) else {
                break;
            };
            offset = offset.max(run.first_offset);
            for entry in object.entries(&run, offset, max_count - found.len())? {
                let (physical_offset, size) = (entry.stamp.physical_offset, entry.size.cast_signed());
                found.push(QueueEntry {
                    queue_offset: offset,
                    physical_offset,
                    size,
                    tags_code: entry.tags_code.into(),
                });
                offset += 1;
            }
        }
        Ok(found)
    }

    /// Where and when the message at a queue offset was stored, if the archive has it.
    pub(crate) fn stamp_at(&self, queue: &Queue, offset: i64) -> Result<Option<super::Stamp>, StoreError> {
        let span = self.catalog().find(queue.topic(), queue.queue_id(), offset, |_| true);
        let Some((object, run)) = span.filter(|(_, run)| run.first_offset <= offset) else { return Ok(None) };
        if offset == run.first_offset || offset == run.end_offset() - 1 {
            return Ok(Some(if offset == run.first_offset { run.first } else { run.last }));
        }
        let Some(entry) = object.entries(&run, offset, 1)?.pop() else { return Ok(None) };
        Ok(object.confirms(&run, &entry)?.then_some(entry.stamp))
    }
}
