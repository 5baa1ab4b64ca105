//! Reads across the archive and the log.

use rocketmq_codec::i32_at;
use rocketmq_codec::message::RecordParts;

use super::History;
use crate::archive::Stamp;
use crate::get::{Boundary, GetResult, GetStatus};
use crate::keys::IndexKey;
use crate::queue::Queue;
use crate::read::{self, Get};
use crate::record::QUEUE_ID_AT;
use crate::unit::QueueEntry;
use crate::{SizeLimits, StoreError};

/// How many damaged messages in a row a search for the nearest intact one passes.
const MAX_DAMAGED: usize = 1_024;

/// What a topic holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TopicUsage {
    /// Readable messages.
    pub messages: i64,
    /// The size of their records; an estimate for queues with more than 1,024, unless the topic has a tally.
    pub bytes: u64,
    /// Store timestamp of the oldest.
    pub oldest_ms: Option<i64>,
}

impl History {
    /// (`DefaultMessageStore#getMessage`)
    pub(crate) fn get(
        &self,
        limits: &SizeLimits,
        queue: &Queue,
        get: Get<'_>,
        mut each: impl FnMut(&RecordParts<'_>),
    ) -> Result<GetResult, StoreError> {
        loop {
            let archive_end = queue.archive_end();
            let (result, scan_end, get) = read::begin(limits, queue.readable(), get);
            if result.status != GetStatus::NoMatchedMessage {
                return Ok(result);
            }
            if get.offset < archive_end {
                if get.is_quick {
                    return Err(StoreError::NotQuick);
                }
                return self.archive.get(&self.integrity.findings, queue, get, scan_end, result, each);
            }
            let result = read::get(&self.integrity, &self.cold, queue, get, scan_end, result, &mut each)?;
            // Otherwise the messages have moved to the archive during the read.
            if result.count > 0 || queue.archive_end() == archive_end {
                return Ok(result);
            }
        }
    }

    /// At most `max_count` entries from `offset` on, or from the first readable one.
    pub(crate) fn entries(&self, queue: &Queue, offset: i64, max_count: usize) -> Result<Vec<QueueEntry>, StoreError> {
        loop {
            let (archive_end, (min, max)) = (queue.archive_end(), queue.readable());
            let from = offset.max(min);
            let entries = if from < archive_end.min(max) {
                let mut entries = self.archive.entries(queue, from, max_count)?;
                let next = entries.last().map_or(from, |last| last.queue_offset + 1);
                entries.append(&mut queue.entries(next, max_count - entries.len())?);
                entries
            } else {
                queue.entries(from, max_count)?
            };
            if queue.archive_end() == archive_end {
                return Ok(entries);
            }
        }
    }

    /// As [`entries`](Self::entries), for a caller that acts on them.
    pub(crate) fn checked_entries(
        &self,
        queue: &Queue,
        offset: i64,
        max_count: usize,
    ) -> Result<Vec<QueueEntry>, StoreError> {
        let entries = self.entries(queue, offset, max_count)?;
        let (mut checker, archive_end) = (self.integrity.checker(), queue.archive_end());
        // The checksums of many entries are worth a wide read.
        if let [only] = &entries[..] {
            self.cold.before_record(&mut checker, only.physical_offset)?;
        }
        for entry in entries.iter().filter(|entry| entry.queue_offset >= archive_end) {
            self.integrity.check_entry(&mut checker, queue, entry)?;
        }
        Ok(entries)
    }

    /// Where and when the message at a queue offset was stored; `None` unless it is readable.
    pub(crate) fn stamp_at(&self, queue: &Queue, offset: i64) -> Result<Option<Stamp>, StoreError> {
        let (min, max) = queue.readable();
        if !(min..max).contains(&offset) {
            return Ok(None);
        }
        if offset >= queue.archive_end()
            && let Some(unit) = queue.unit_at(offset)?
            && let Some(store_timestamp) =
                read::time_of(&self.cold, &mut self.integrity.checker(), (queue, offset), unit)?
        {
            return Ok(Some(Stamp { physical_offset: unit.physical_offset, store_timestamp }));
        }
        if offset < queue.archive_end() { self.archive.stamp_at(queue, offset) } else { Ok(None) }
    }

    /// The first of these offsets that has an intact message.
    fn first_stamp(&self, queue: &Queue, offsets: impl Iterator<Item = i64>) -> Result<Option<Stamp>, StoreError> {
        offsets.take(MAX_DAMAGED).find_map(|offset| self.stamp_at(queue, offset).transpose()).transpose()
    }

    /// (`ConsumeQueue#getOffsetInQueueByTime`)
    pub(crate) fn offset_by_time(&self, queue: &Queue, timestamp: i64, boundary: Boundary) -> Result<i64, StoreError> {
        let is_reached =
            |stored: i64| if boundary == Boundary::Lower { stored >= timestamp } else { stored > timestamp };
        // The log first: what leaves it meanwhile is in the archive by then.
        let mut first = read::first_by_time(&self.integrity, &self.cold, queue, is_reached)?;
        if queue.archive_end() > 0 {
            let archived =
                self.archive.first_where(queue.topic(), queue.queue_id(), |it| is_reached(it.store_timestamp));
            first = archived?.unwrap_or(first);
        }
        let (min, max) = queue.readable();
        Ok((first - i64::from(boundary == Boundary::Upper)).clamp(min, max))
    }

    /// The log position just behind the start of a topic's last readable message that was stored before a time; 0 without one.
    pub(crate) fn position_at(&self, topic: &str, before_ms: i64) -> Result<i64, StoreError> {
        let mut position = 0;
        for queue in self.queues.of_topic(topic) {
            let before = queue.readable().0..self.offset_by_time(&queue, before_ms, Boundary::Lower)?;
            let last = match self.first_stamp(&queue, before.clone().rev())? {
                // The offsets end in a gap.
                None if !before.is_empty() => {
                    let catalog = self.archive.catalog();
                    let runs = catalog.runs_from(topic, queue.queue_id(), before.start).map(|(_, run)| run.last);
                    runs.take_while(|last| last.store_timestamp < before_ms).last()
                }
                last => last,
            };
            let last = last.filter(|last| last.store_timestamp < before_ms);
            position = position.max(last.map_or(0, |last| last.physical_offset + 1));
        }
        Ok(position)
    }

    /// Store timestamp of a topic's oldest readable message.
    pub(super) fn oldest_ms(&self, topic: &str) -> Result<Option<i64>, StoreError> {
        let mut oldest = None;
        for queue in self.queues.of_topic(topic) {
            let (min, max) = queue.readable();
            if min < max {
                // Not the min offset, which lags behind the deletion of a log file.
                let first = self.offset_by_time(&queue, i64::MIN, Boundary::Lower)?;
                let first = self.entries(&queue, first, 1)?.first().map_or(max, |entry| entry.queue_offset);
                let stored = self.first_stamp(&queue, first..max)?.map(|stamp| stamp.store_timestamp);
                oldest = oldest.into_iter().chain(stored).min();
            }
        }
        Ok(oldest)
    }

    /// What a topic holds before a log position.
    pub(crate) fn usage(&self, topic: &str, position: i64) -> Result<TopicUsage, StoreError> {
        let mut usage = TopicUsage::default();
        for queue in self.queues.of_topic(topic) {
            let (min, max) = queue.readable();
            let end = self.first_offset_from(&queue, position)?.clamp(min, max);
            let amount = self.amount(&queue, min..end)?;
            usage.messages += amount.messages;
            usage.bytes += amount.bytes;
        }
        Ok(TopicUsage { oldest_ms: self.oldest_ms(topic)?.filter(|_| usage.messages > 0), ..usage })
    }

    /// Whether a record has expired or was purged.
    pub(crate) fn is_cut_off(&self, record: &RecordParts<'_>) -> bool {
        let queue_id = i32_at(record.record, QUEUE_ID_AT).unwrap_or_default();
        let is_before_cutoff = |topic| record.physical_offset() < self.cutoffs.of_queue(topic, queue_id);
        str::from_utf8(record.topic).is_ok_and(is_before_cutoff)
    }

    /// Runs `look` on the readable record that starts at a commit log offset; false if none does.
    pub(crate) fn with_record_at(
        &self,
        offset: i64,
        mut look: impl FnMut(&RecordParts<'_>),
    ) -> Result<bool, StoreError> {
        let mut look_if_readable =
            |record: &RecordParts<'_>| (!self.is_cut_off(record)).then(|| look(record)).is_some();
        let mut checker = self.integrity.checker();
        self.cold.before_record(&mut checker, offset)?;
        if let Some(is_readable) = self.integrity.with_record(&mut checker, offset, &mut look_if_readable)? {
            return Ok(is_readable);
        }
        drop(checker);
        let mut archived = Vec::new();
        Ok(offset < self.log_start()
            && self.archive.record_at(&self.integrity.findings, offset, &mut archived)?
            && RecordParts::of(&archived).is_ok_and(|record| look_if_readable(&record)))
    }

    /// Completes the ascending offsets that the key index has `found` with older ones from the archive, up to `max_count`.
    pub(crate) fn query_archive(
        &self,
        wanted: (&str, IndexKey<'_>),
        max_count: usize,
        times: (i64, i64),
        mut is_match: impl FnMut(&RecordParts<'_>) -> bool,
        found: &mut Vec<i64>,
    ) -> Result<(), StoreError> {
        // A file that is copied and not yet deleted is in both.
        let is_new = |record: &RecordParts<'_>| !found.contains(&record.physical_offset()) && is_match(record);
        let mut older = self.archive.query(
            &self.integrity.findings,
            wanted,
            max_count.saturating_sub(found.len()),
            times,
            is_new,
        )?;
        found.append(&mut older);
        found.sort_unstable();
        Ok(())
    }
}
