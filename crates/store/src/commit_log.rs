//! The append: one lock, one timestamp, one write for a whole batch.
//!
//! A record never spans files. It is appended if its size and 8 bytes more are left in the file; otherwise a blank record
//! (length of the rest, magic 0xCBD43194) ends the file and the record starts the next one. (`CommitLog`)

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use rocketmq_codec::message::patch_record;
use rocketmq_env::Clock;
use rocketmq_log::{Appender, LogError, LogReader, with_causes};

use crate::StoreError;
use crate::append_cache::AppendCaches;
use crate::batch::PutBatch;
use crate::dispatch::{Claim, Dispatcher};
use crate::health::{End, Health};
use crate::message::{Arrival, PutTicket};
use crate::record::{BLANK_BYTES, blank};
use crate::slot_tables::NextOffsets;

/// A file's mapped pages are released after this many bytes were read through them.
pub(crate) const MAPPED_READ_BYTES: u64 = 16 * 1024 * 1024;

/// The commit log's writing end.
#[derive(Debug)]
pub(crate) struct CommitLog {
    pub(crate) log: LogReader,
    pub(crate) append_caches: Arc<AppendCaches>,
    health: Arc<Health>,
    clock: Arc<dyn Clock>,
    append: Mutex<AppendState>,
    /// Store timestamp of the last published record; updated after the log's end.
    last_store_timestamp: AtomicI64,
}

#[derive(Debug)]
struct AppendState {
    log: Appender,
    offsets: NextOffsets,
    /// Where the log rolled over within the batch: (index of the first record after the roll, end of the one before).
    rolls: Vec<(usize, u64)>,
}

impl CommitLog {
    pub(crate) fn new(
        log: Appender,
        clock: Arc<dyn Clock>,
        last_store_timestamp: i64,
        offsets: NextOffsets,
        health: Arc<Health>,
    ) -> Self {
        let reader = log.reader().clone();
        let append = AppendState { log, offsets, rolls: Vec::new() };
        let last_store_timestamp = AtomicI64::new(last_store_timestamp);
        Self {
            log: reader,
            append_caches: Arc::default(),
            health,
            clock,
            append: Mutex::new(append),
            last_store_timestamp,
        }
    }

    /// Store timestamp of a record below the log's end; no record published later has an earlier one.
    pub(crate) fn last_store_timestamp(&self) -> i64 {
        self.last_store_timestamp.load(Ordering::Acquire)
    }

    /// Rejects further puts and waits for those in flight.
    pub(crate) fn close(&self) {
        // An append checks the health under the lock. So it either has the lock now, and is waited for, or takes it
        // later, and is refused. In the other order, one could be acknowledged after the last flush of the store.
        self.health.end(End::Closed);
        drop(self.append.lock());
    }

    /// Releases the files after closing.
    pub(crate) fn release(&self) {
        self.append.lock().log.release();
    }

    /// Releases the space reserved past the log's end, for other writers on a full disk.
    pub(crate) fn release_reserved_space(&self) -> Result<(), LogError> {
        self.append.lock().log.release_reserved_space()
    }

    /// Completes a rollback that a full disk has refused.
    pub(crate) fn finish_rollback(&self) -> Result<(), LogError> {
        self.roll_back(&mut self.append.lock().log)
    }

    /// The same without waiting for an append, which begins with that rollback anyway.
    pub(crate) fn try_finish_rollback(&self) {
        if let Some(mut state) = self.append.try_lock() {
            // The next append reports the failure.
            let _ = self.roll_back(&mut state.log);
        }
    }

    /// Runs `work` with the end of the log, and of its queues, while nothing is appended.
    pub(crate) fn exclusively<R>(&self, work: impl FnOnce(i64, &mut NextOffsets) -> R) -> R {
        let mut state = self.append.lock();
        let _critical = self.health.domain.critical_section();
        work(self.log.end() as i64, &mut state.offsets)
    }

    /// Appends the records, all or none, and hands them to the dispatcher.
    pub(crate) fn append<'d>(
        &self,
        batch: &mut PutBatch,
        dispatcher: &'d Dispatcher,
    ) -> Result<(PutTicket, Option<Claim<'d>>), StoreError> {
        let mut state = self.append.lock();
        let _critical = self.health.domain.critical_section();
        let state = &mut *state;
        self.check_writable(batch.uses_disk_reserve)?;
        // A sender looks its queue up before it takes the lock, and the topic may be deleted in between. The deletion
        // closes the queue under this lock. Without the check, the message would be acknowledged and be in no queue.
        if let Some(deleted) = batch.entries.iter().position(|entry| !state.offsets.is_open(entry.arrival.slot)) {
            return Err(StoreError::TopicDeleted { topic: batch.topic(deleted) });
        }
        if let Some((expected, first)) = batch.expected_offset.zip(batch.entries.first()) {
            let actual = state.offsets.next(first.arrival.slot);
            if actual != expected {
                return Err(StoreError::UnexpectedOffset { expected, actual });
            }
        }
        self.roll_back(&mut state.log)?;
        let start = self.log.end();
        // The search by time and recovery need timestamps that never decrease, whatever the wall clock does.
        let last_ms = self.last_store_timestamp();
        let store_timestamp =
            if batch.keeps_last_time && last_ms > 0 { last_ms } else { self.clock.now_ms().max(last_ms) };
        let end = self.place(batch, start, store_timestamp, &mut state.offsets, &mut state.rolls)?;
        if let Err(error) = write(&mut state.log, batch, &state.rolls) {
            // The offsets are returned before the lock is released, so the next append leaves no gap in a queue.
            roll_back_offsets(batch, &mut state.offsets);
            // The caller gets the first failure, and the next append meets the rollback's.
            let _ = self.roll_back(&mut state.log);
            return Err(error.into());
        }
        // Readers see nothing of the batch before this, so none can have read a record that was then discarded.
        state.log.publish();
        // The flush thread reads the timestamp, flushes up to the log's end, and writes the timestamp to the
        // checkpoint. If it were set before the end, the checkpoint could claim that this batch is on disk when it is
        // not.
        self.last_store_timestamp.store(store_timestamp, Ordering::Release);
        debug_assert_eq!(self.log.end(), end, "records are written where they were placed");
        // Keys, checksums and queue entries are handed over under the lock. Otherwise the next append could hand over
        // its own first, and a queue would get the entry for offset 8 before that for offset 7.
        self.append_caches.add(start..end, batch);
        let claim = dispatcher.enqueue(batch.arrivals(), batch.len());
        Ok((PutTicket { end: end as i64, store_timestamp }, claim))
    }

    fn check_writable(&self, uses_disk_reserve: bool) -> Result<(), StoreError> {
        match self.health.writable() {
            Err(StoreError::DiskFull { .. }) if uses_disk_reserve => Ok(()),
            writable => writable,
        }
    }

    /// Appends records of another log as they are, or the blank that `ends_file`.
    pub(crate) fn append_copy(
        &self,
        bytes: &[u8],
        ends_file: bool,
        uses_disk_reserve: bool,
        store_timestamp: i64,
        arrivals: &[Arrival],
        dispatcher: &Dispatcher,
    ) -> Result<(), StoreError> {
        let mut state = self.append.lock();
        let _critical = self.health.domain.critical_section();
        self.check_writable(uses_disk_reserve)?;
        self.roll_back(&mut state.log)?;
        if let Err(error) = state.log.append(bytes) {
            let _ = self.roll_back(&mut state.log);
            return Err(error.into());
        }
        if ends_file {
            state.log.end_file();
        }
        state.log.publish();
        self.dispatch_placed(state, store_timestamp, arrivals, dispatcher);
        Ok(())
    }

    /// Takes over the records up to `end` that another process has written to the files of this log.
    pub(crate) fn adopt(&self, end: u64, store_timestamp: i64, arrivals: &[Arrival], dispatcher: &Dispatcher) {
        let mut state = self.append.lock();
        let _critical = self.health.domain.critical_section();
        state.log.adopt(end);
        self.dispatch_placed(state, store_timestamp, arrivals, dispatcher);
    }

    /// For records that have just been published, and have got their offsets elsewhere.
    fn dispatch_placed(
        &self,
        mut state: MutexGuard<'_, AppendState>,
        store_timestamp: i64,
        arrivals: &[Arrival],
        dispatcher: &Dispatcher,
    ) {
        self.last_store_timestamp.fetch_max(store_timestamp, Ordering::AcqRel);
        for arrival in arrivals {
            let next = state.offsets.next(arrival.slot).max(arrival.queue_offset.saturating_add(1));
            state.offsets.set(arrival.slot, next);
        }
        let claim = dispatcher.enqueue(arrivals.iter(), arrivals.len());
        drop(state);
        dispatcher.finish(claim, arrivals.iter());
    }

    /// Erases the bytes of a failed append, which must not reappear as valid records after the next, shorter append. A
    /// full disk that copies on write refuses that too, so the rollback is repeated until there is space.
    fn roll_back(&self, log: &mut Appender) -> Result<(), LogError> {
        if !log.has_unpublished() {
            return Ok(());
        }
        log.discard().inspect_err(|error| {
            if !error.is_storage_full() {
                self.health.end(End::Poisoned(with_causes(error)));
            }
        })
    }

    /// See [`Appender::cut`].
    pub(crate) fn cut(&self, end: u64) -> Result<(), LogError> {
        let mut state = self.append.lock();
        self.append_caches.clear();
        state.log.cut(end)
    }

    /// Assigns each record its position and patches it in. Returns the end of the last record.
    fn place(
        &self,
        batch: &mut PutBatch,
        start: u64,
        store_timestamp: i64,
        offsets: &mut NextOffsets,
        rolls: &mut Vec<(usize, u64)>,
    ) -> Result<u64, StoreError> {
        // Only this step can fail, and it comes before any queue offset is taken.
        self.find_rolls(batch, start, rolls)?;
        let segment_bytes = self.log.files().segment_bytes();
        let mut rolls = rolls.iter().peekable();
        let mut at = start;
        for (index, entry) in batch.entries.iter_mut().enumerate() {
            let starts_file = rolls.next_if(|(first_behind, _)| *first_behind == index).is_some();
            if starts_file {
                at = at.next_multiple_of(segment_bytes);
            }
            let arrival = &mut entry.arrival;
            let queue_offset = if entry.has_queue_offset { offsets.take(arrival.slot) } else { 0 };
            arrival.queue_offset = queue_offset;
            arrival.physical_offset = at as i64;
            arrival.store_timestamp = store_timestamp;
            arrival.tags_code = entry.tags_code.stored_at(store_timestamp);
            debug_assert!(
                at % segment_bytes + (entry.record.len() + BLANK_BYTES) as u64 <= segment_bytes,
                "a record leaves room for a blank record in its file"
            );
            if let Some(record) = batch.bytes.get_mut(entry.record.clone()) {
                patch_record(record, queue_offset, at as i64, store_timestamp);
            }
            at += entry.record.len() as u64;
        }
        Ok(at)
    }

    /// Finds the records that start a new file. The messages of one batch request stay in one file.
    fn find_rolls(&self, batch: &PutBatch, start: u64, rolls: &mut Vec<(usize, u64)>) -> Result<(), StoreError> {
        rolls.clear();
        let segment_bytes = self.log.files().segment_bytes();
        let room = segment_bytes - start % segment_bytes;
        if (batch.bytes.len() + BLANK_BYTES) as u64 <= room {
            return Ok(());
        }
        let mut at = start;
        let mut first = 0;
        for group in batch.entries.chunk_by(|_, next| next.joined) {
            let need = group.iter().map(|entry| entry.record.len() as u64).sum::<u64>() + BLANK_BYTES as u64;
            if need > segment_bytes {
                return Err(StoreError::BatchTooLarge { need, have: segment_bytes });
            }
            // Apache's rule never fills a file to the last byte; at a file's end, `at` is the start of the next.
            if need > segment_bytes - at % segment_bytes {
                rolls.push((first, at));
                at = at.next_multiple_of(segment_bytes);
            }
            at += need - BLANK_BYTES as u64;
            first += group.len();
        }
        Ok(())
    }
}

/// Appends the records, and a blank where the log rolls over.
fn write(log: &mut Appender, batch: &PutBatch, rolls: &[(usize, u64)]) -> Result<(), LogError> {
    let segment_bytes = log.reader().files().segment_bytes();
    let mut written = 0;
    for (first_behind, end) in rolls {
        let until = batch.entries.get(*first_behind).map_or(batch.bytes.len(), |entry| entry.record.start);
        log.append(batch.bytes.get(written..until).unwrap_or_default())?;
        log.append(&blank(end.next_multiple_of(segment_bytes) - end))?;
        log.end_file();
        written = until;
    }
    log.append(batch.bytes.get(written..).unwrap_or_default())
}

/// From the last record to the first, so that each queue ends at the first offset that the batch took from it.
fn roll_back_offsets(batch: &PutBatch, offsets: &mut NextOffsets) {
    for entry in batch.entries.iter().rev().filter(|entry| entry.has_queue_offset) {
        offsets.set(entry.arrival.slot, entry.arrival.queue_offset);
    }
}
