//! Copying the commit log between replicas, byte for byte. Only whole, checked records enter the copy, so it never has a torn end.

use std::ops::Range;

use rocketmq_codec::i32_at;
use rocketmq_codec::message::{
    BLANK_MAGIC, MAGIC_V1, MAGIC_V2, MessageRecord, RecordError, RecordParts, decode_record,
};

use super::MessageStore;
use crate::StoreError;
use crate::deletion::DeletedTopicsFile;
use crate::integrity::{AtDamage, LogCursor, Piece, is_filler};
use crate::message::Arrival;
use crate::record::{BLANK_BYTES, find_record, has_queue_offset};
use crate::recover::{Run, Units};
use crate::unit::Unit;

const DAMAGED_RECORD: &str = "the record is damaged";
const OTHER_FILE_SIZE: &str = "the files have another size; all replicas need the same mappedFileSizeCommitLog";

impl MessageStore {
    /// Appends at most `max_bytes` of the commit log from `position` on to `out`, never across two files. Returns how many: 0 at the
    /// end of the log, and before its start. They are not [checked](Self::check_log), but fillers stand in for what is lost.
    pub fn read_log(&self, position: i64, max_bytes: usize, out: &mut Vec<u8>) -> Result<usize, StoreError> {
        let (mut reader, at) = (self.commit_log.log.cursor(), position.max(0) as u64);
        let len = (reader.end().min(reader.next_segment(at)).saturating_sub(at) as usize).min(max_bytes);
        let (start, _) = (out.len(), reader.with_bytes(at, len, |bytes| out.extend_from_slice(bytes))?);
        self.fill_lost_ranges(at, &mut out[start..]);
        Ok(out.len() - start)
    }

    /// Appends whole, checked records from the one at `start` to `out`: about `max_bytes` of them, and none from `end` or another file.
    /// Of the blank that ends a file it appends only the head. Returns where the last record starts, and where the next page does. Both
    /// are `start` if the log does not have it, or while damage there waits for its repair.
    pub fn read_records(
        &self,
        Range { start, end }: Range<i64>,
        max_bytes: usize,
        out: &mut Vec<u8>,
    ) -> Result<(i64, i64), StoreError> {
        let end = end.min(self.commit_log.log.cursor().next_segment(start.max(0) as u64) as i64);
        let max_bytes = usize::try_from(end - start).unwrap_or(0).min(max_bytes);
        let (first, end) = (out.len(), end.min(self.check_log(start, max_bytes)?));
        self.read_log(start, max_bytes, out)?;
        let (mut last, mut taken) = (0, 0);
        while let Some(len) = i32_at(out, first + taken).and_then(|len| usize::try_from(len).ok()) {
            if len < BLANK_BYTES || start + (taken + len) as i64 > end {
                break;
            }
            if is_blank(&out[first + taken..]) {
                out.truncate(first + taken + BLANK_BYTES);
                return Ok((start + last as i64, start + (taken + len) as i64));
            }
            let read = out.len() - first;
            if taken == 0 && read < len {
                self.read_log(start + read as i64, len - read, out)?;
            }
            if out.len() < first + taken + len {
                break;
            }
            (last, taken) = (taken, taken + len);
        }
        out.truncate(first + taken);
        Ok((start + last as i64, start + taken as i64))
    }

    /// The start of a record about `distance` bytes before `position`; `position` itself if there is none before it.
    pub fn record_before(&self, position: i64, distance: i64) -> Result<i64, StoreError> {
        let Some(first) = self.commit_log.log.files().first_offset() else { return Ok(position) };
        let (mut reader, end, mut distance) = (self.commit_log.log.cursor(), position as u64, distance.max(1) as u64);
        loop {
            let from = end.saturating_sub(distance);
            if from <= first {
                return Ok(first.min(end) as i64);
            }
            let until = reader.next_segment(from).min(end);
            if let Some(found) = find_record(&mut reader, from, until, |_, _| Ok(true))? {
                return Ok(found as i64);
            }
            distance *= 2;
        }
    }

    /// Compares the whole records in `bytes`, which start at `position` of another log, with this log as far as it goes. Returns how
    /// many bytes are equal.
    ///
    /// # Errors
    /// [`StoreError::Diverged`] at the first record that differs.
    pub fn compare_copy(&self, position: i64, bytes: &[u8]) -> Result<usize, StoreError> {
        let (mut checker, mut done) = (self.history.integrity.checker(), 0);
        loop {
            let (at, rest) = (position as u64 + done as u64, &bytes[done..]);
            if at >= checker.log.end() || rest.len() < BLANK_BYTES {
                return Ok(done);
            }
            let len = i32_at(rest, 0).unwrap_or(0).max(BLANK_BYTES as i32) as usize;
            // What follows a blank is arbitrary.
            let compared = if is_blank(rest) { BLANK_BYTES } else { len.min(rest.len()) };
            // Damage on either side is no other history.
            if checker.log.with_bytes(at, compared, |own| *own == rest[..compared])? != Some(true)
                && (LogCursor::new(&mut checker, at, AtDamage::End).skip()? != Piece::End
                    || !checker.had_record_at(at as i64)?)
            {
                match RecordParts::of(rest) {
                    Ok(record) if is_filler(&record) => {}
                    Err(RecordError::Short { .. }) if (at + len as u64) < checker.log.end() => return Ok(done),
                    _ => return Err(StoreError::Diverged { position: at as i64 }),
                }
            }
            if len > rest.len() {
                return Ok(done);
            }
            done += len;
        }
    }

    /// Appends the complete records in `bytes`, which start at `position` of another log, and passes each to `each`.
    /// Returns how many bytes that were; the caller passes the rest again when it has more. An empty log can begin at
    /// the start of any file. Nothing else may write to the store meanwhile. `each` returns whether its record may use the
    /// [disk's reserve](crate::PutBatch::use_disk_reserve).
    ///
    /// # Errors
    /// [`StoreError::BadCopy`], and those of [`put`](MessageStore::put). Records before the failure may have been appended.
    pub fn append_copy(
        &self,
        position: i64,
        bytes: &[u8],
        mut each: impl FnMut(&MessageRecord<'_>) -> bool,
    ) -> Result<usize, StoreError> {
        let mut done = 0;
        while let Some(piece) = self.next_piece(position + done as i64, &bytes[done..])? {
            let at = position + done as i64;
            self.continue_at(at)?;
            done += if is_blank(piece) {
                self.commit_log.append_copy(&piece[..BLANK_BYTES], true, true, 0, &[], &self.dispatcher)?;
                piece.len()
            } else {
                self.append_records(at, &bytes[done..], &mut each)?
            };
        }
        self.ahead.grown_to(self.commit_log.log.end(), done as u64);
        Ok(done)
    }

    fn continue_at(&self, position: i64) -> Result<(), StoreError> {
        match self.max_physical_offset() {
            end if end == position => Ok(()),
            0 if position > 0 && (position as u64).is_multiple_of(self.config.commit_log_segment_bytes) => {
                self.writable()?;
                self.history.archive.set_incomplete(true)?;
                // Removes an empty first file.
                self.commit_log.cut(0)?;
                Ok(self.commit_log.cut(position as u64)?)
            }
            0 => Err(StoreError::BadCopy { position, why: OTHER_FILE_SIZE }),
            _ => Err(StoreError::BadCopy { position, why: "this log ends elsewhere" }),
        }
    }

    /// The record, or the blank rest of a file, at the start of `bytes`; `None` while it is incomplete.
    fn next_piece<'b>(&self, position: i64, bytes: &'b [u8]) -> Result<Option<&'b [u8]>, StoreError> {
        let Some(len) = piece_len(position, bytes)? else { return Ok(None) };
        let file_bytes = self.config.commit_log_segment_bytes as i64;
        let left = (file_bytes - position % file_bytes) as usize;
        let fits = if is_blank(bytes) { len == left } else { len + BLANK_BYTES <= left };
        if fits { Ok(bytes.get(..len)) } else { Err(StoreError::BadCopy { position, why: OTHER_FILE_SIZE }) }
    }

    /// Appends records with one write, up to a blank or to the first message of a queue.
    fn append_records(
        &self,
        position: i64,
        bytes: &[u8],
        each: &mut impl FnMut(&MessageRecord<'_>) -> bool,
    ) -> Result<usize, StoreError> {
        let units = Units {
            queues: &self.queues,
            deleted_topics: DeletedTopicsFile::default(),
            dispatched_to: -1,
            config: &self.config,
        };
        let (mut run, mut done, mut uses_reserve) = (Run::new(), 0, true);
        while let Some(piece) =
            self.next_piece(position + done as i64, &bytes[done..])?.filter(|piece| !is_blank(piece))
        {
            let position = position + done as i64;
            let Some(record) = whole_record(piece, position as u64) else {
                return Err(StoreError::BadCopy { position, why: DAMAGED_RECORD });
            };
            if record.queue_offset == 0 && has_queue_offset(record.sys_flag) {
                if done > 0 {
                    break;
                }
                self.restart_queue(&record)?;
            }
            units.add(&record, &mut run)?;
            uses_reserve &= each(&record);
            done += piece.len();
        }
        let arrivals = run.arrivals();
        self.commit_log.append_copy(
            &bytes[..done],
            false,
            uses_reserve,
            run.last.store_timestamp,
            &arrivals,
            &self.dispatcher,
        )?;
        self.hand_over(position as u64, &bytes[..done], &arrivals);
        Ok(done)
    }

    /// Gives the indexer and the flush thread what they need of whole records that were just appended at `position`.
    fn hand_over(&self, position: u64, bytes: &[u8], arrivals: &[Arrival]) {
        let mut records = Vec::with_capacity(arrivals.len());
        let mut arrivals = arrivals.iter().peekable();
        let mut rest = bytes;
        while let Ok(record) = RecordParts::of(rest) {
            rest = &rest[record.record.len()..];
            // Not every record has a unit, and one in a light queue has several.
            while arrivals.next_if(|arrival| arrival.physical_offset < record.physical_offset()).is_some() {}
            let own = arrivals.next_if(|arrival| arrival.physical_offset == record.physical_offset());
            if !is_filler(&record) {
                records.push((record, own.map(|arrival| arrival.tags_code)));
            }
        }
        let end = position + (bytes.len() - rest.len()) as u64;
        self.commit_log.append_caches.add_copied(position..end, &records, self.config.message_index_enable);
    }

    /// Lets each queue that has no message here continue at the given offset, as on a replica where its messages have expired. Takes
    /// topic, queue id and offset. Durable when it returns. Nothing else may write to the store meanwhile.
    pub fn continue_expired_queues(&self, ends: &[(String, i32, i64)]) -> Result<(), StoreError> {
        let (log_start, mut is_changed) = (self.min_physical_offset(), false);
        for (topic, queue_id, end) in ends.iter().filter(|_| log_start > 0) {
            if self.max_offset(topic, *queue_id)? > 0 {
                continue;
            }
            // The last unit of an expired queue, which is what holds its offset on disk.
            let (queue, unit) =
                (self.queues.get(topic, *queue_id)?, Unit { physical_offset: log_start - 1, size: 1, tags_code: 0 });
            let mut appends = queue.appends();
            appends.append(end - 1, unit, 0, true);
            let grown = appends.end();
            if self.queues.tail_grew(&queue, &grown) {
                self.queues.write_long_tail(&queue)?;
            }
            queue.correct_min_offset(log_start)?;
            self.commit_log.exclusively(|_, offsets| offsets.set(queue.slot(), queue.max_offset()));
            is_changed = true;
        }
        if is_changed { self.background.sync_queues() } else { Ok(()) }
    }

    /// Not every master's deletions are in the log, but a queue that starts again at 0 was deleted some time after its last message.
    fn restart_queue(&self, first: &MessageRecord<'_>) -> Result<(), StoreError> {
        self.dispatcher.drain();
        let old = self.queues.find(&first.topic, first.queue_id).filter(|queue| queue.max_offset() > 0);
        old.map_or(Ok(()), |old| self.repeat_deletion(&first.topic, old.max_physical_offset()))
    }
}

/// What [`check_copy`] has read.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct CheckedCopy {
    /// Those of the complete records. The caller passes the rest again when it has more.
    pub bytes: usize,
    /// How many records that were.
    pub records: u32,
    /// How many of them stand in for messages that were lost to damage.
    pub fillers: u32,
}

/// Checks the records in `bytes`, which start at `position` of a log, as [`MessageStore::append_copy`] would.
///
/// # Errors
/// [`StoreError::BadCopy`] at the first one that is damaged.
pub fn check_copy(position: i64, bytes: &[u8]) -> Result<CheckedCopy, StoreError> {
    let mut checked = CheckedCopy::default();
    loop {
        let position = position + checked.bytes as i64;
        let rest = &bytes[checked.bytes..];
        let Some(piece) = piece_len(position, rest)?.and_then(|len| rest.get(..len)) else { return Ok(checked) };
        checked.bytes += piece.len();
        if is_blank(piece) {
            continue;
        }
        if whole_record(piece, position as u64).is_none() {
            return Err(StoreError::BadCopy { position, why: DAMAGED_RECORD });
        }
        checked.records += 1;
        checked.fillers += u32::from(RecordParts::of(piece).is_ok_and(|record| is_filler(&record)));
    }
}

/// The length of the record or blank at the start of `bytes`; `None` while its head is incomplete.
pub(super) fn piece_len(position: i64, bytes: &[u8]) -> Result<Option<usize>, StoreError> {
    let (Some(len), Some(magic)) = (i32_at(bytes, 0), i32_at(bytes, 4)) else { return Ok(None) };
    if !matches!(magic, MAGIC_V1 | MAGIC_V2 | BLANK_MAGIC) || len < BLANK_BYTES as i32 {
        return Err(StoreError::BadCopy { position, why: "no record starts there" });
    }
    Ok(Some(len as usize))
}

/// The record at the start of `bytes`, if it is complete, its CRC is valid and its physical offset is `at`.
pub(super) fn whole_record(bytes: &[u8], at: u64) -> Option<MessageRecord<'_>> {
    let (record, _) = decode_record(bytes, true).ok()?;
    (record.physical_offset == at as i64 && !record.topic.as_bytes().contains(&0)).then_some(record)
}

pub(super) fn is_blank(piece: &[u8]) -> bool {
    i32_at(piece, 4) == Some(BLANK_MAGIC)
}
