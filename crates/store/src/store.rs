//! The store: its parts, and the calls that are passed to them.

mod archive_copy;
mod cached;
mod copy;
mod damage;
mod delete_topics;
mod fresh_copy;
mod growth;
mod lifecycle;
mod lite_queues;
mod push;
mod queue_start;
mod topic_retention;
mod truncate;
mod walk_log;

pub use archive_copy::{IncomingObject, ObjectName};
pub use copy::{CheckedCopy, check_copy};
pub use damage::{Fingerprint, Followed, Scrub};
pub use fresh_copy::{FRESH_COPY_FILE, Tail};
pub(crate) use growth::Growth;
pub(crate) use lifecycle::{Parts, WrittenLog};
pub use queue_start::Dropped;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::message::RecordParts;
use rocketmq_env::{File, Fs, Worker};
use rocketmq_log::{FlushDone, FlushError};

use crate::background::Background;
use crate::batch::PutBatch;
use crate::commit_log::CommitLog;
use crate::deletion::DeletedTopics;
use crate::disk::DiskUsage;
use crate::dispatch::{ArrivalListener, Dispatcher};
use crate::get::{Boundary, GetResult, GetStatus, MessageFilter};
use crate::history::History;
use crate::index::QueryResult;
use crate::keys::IndexKey;
use crate::log_read::LogRead;
use crate::message::PutTicket;
use crate::preallocator::Preallocator;
use crate::queue::{Queue, QueueHandle};
use crate::queues::Queues;
use crate::record::record_head;
use crate::slot_tables::Hints;
use crate::unit::QueueEntry;
use crate::{RetentionConfig, SizeLimits, StoreConfig, StoreError, log_read, read};

/// How many rounds a deletion on demand takes (`MAX_MANUAL_DELETE_FILE_TIMES`).
const MANUAL_ROUNDS: u32 = 20;

/// The message store: a directory with commit log, consume queues and checkpoint, as Apache's `DefaultMessageStore` keeps it.
///
/// Dropping it without [`close`](MessageStore::close) is an unclean stop: what was acknowledged is safe, and the next start
/// recovers.
#[derive(Debug)]
pub struct MessageStore {
    config: StoreConfig,
    limits: SizeLimits,
    fs: Arc<dyn Fs>,
    commit_log: Arc<CommitLog>,
    queues: Arc<Queues>,
    dispatcher: Arc<Dispatcher>,
    history: Arc<History>,
    hints: Hints,
    ahead: Preallocator,
    background: Arc<Background>,
    housekeeper: Worker,
    closed: AtomicBool,
    deleted_topics: Arc<DeletedTopics>,
    fresh_copy: fresh_copy::FreshCopy,
    strays: Vec<PathBuf>,
    has_lost_flushed_records: bool,
    /// One deletion of queues at a time.
    deleting: Mutex<()>,
    /// The directory's lock; `None` once closed.
    lock: Mutex<Option<Arc<dyn File>>>,
}

impl MessageStore {
    /// The limits on puts and gets as they are now.
    pub fn limits(&self) -> &SizeLimits {
        &self.limits
    }

    /// The settings that it was opened with.
    pub fn config(&self) -> &StoreConfig {
        &self.config
    }

    /// The file system that it is on.
    pub fn fs(&self) -> &dyn Fs {
        &*self.fs
    }

    /// Foreign files that were in the directories of commit log, consume queues, index and archive when the store was opened.
    /// The store leaves them alone. A directory is among them if it has the name of a log file, because it will be in
    /// the way.
    pub fn stray_files(&self) -> &[PathBuf] {
        &self.strays
    }

    /// Whether the commit log ended before its checkpoint when the store was opened, as when its volume is not mounted.
    pub fn has_lost_flushed_records(&self) -> bool {
        self.has_lost_flushed_records
    }

    /// The queue, created (in memory only) if missing.
    ///
    /// # Errors
    /// [`StoreError::IllegalTopic`] if the topic cannot name a directory or the number is negative,
    /// [`StoreError::BatchConsumeQueue`] if its queues are those of inner batches.
    pub fn queue(&self, topic: &str, queue_id: i32) -> Result<QueueHandle, StoreError> {
        Ok(self.queues.get(topic, queue_id)?.into())
    }

    /// The queue, if there is one.
    ///
    /// # Errors
    /// [`StoreError::BatchConsumeQueue`] if its queues are batch queues, which cannot be read.
    pub fn find_queue(&self, topic: &str, queue_id: i32) -> Result<Option<QueueHandle>, StoreError> {
        Ok(self.up_to_date_queue(topic, queue_id)?.map(Into::into))
    }

    /// The queue, if it exists, with all earlier puts dispatched.
    fn up_to_date_queue(&self, topic: &str, queue_id: i32) -> Result<Option<Arc<Queue>>, StoreError> {
        self.dispatcher.catch_up();
        let found = self.queues.find(topic, queue_id);
        if found.is_none() {
            self.queues.check_kind(topic)?;
        }
        Ok(found)
    }

    /// All queues, by topic and number.
    pub fn queues(&self) -> Vec<QueueHandle> {
        self.queues.all().into_iter().map(Into::into).collect()
    }

    /// The queues that a topic has in the store.
    pub fn queues_of(&self, topic: &str) -> Vec<QueueHandle> {
        self.queues.of_topic(topic).into_iter().map(Into::into).collect()
    }

    /// Stores all messages of a batch, or none; [`PutBatch::outcome`] returns their offsets. When this returns, they
    /// can be read from the commit log, and from their queues too unless another thread is still dispatching them. They
    /// are on disk once [`when_flushed`](MessageStore::when_flushed) reports it; until then they survive a process
    /// crash, but not a power cut.
    ///
    /// # Errors
    /// A failed write stores nothing, and later puts may succeed (space may have come back). After a failed flush every put
    /// fails with [`StoreError::Poisoned`].
    pub fn put(&self, batch: &mut PutBatch) -> Result<PutTicket, StoreError> {
        // Damage may have taken the last messages of a queue. If a new message got one of their offsets, a consumer
        // that is past that offset would never read it.
        self.reserve_lost_offsets()?;
        let (ticket, claim) = self.commit_log.append(batch, &self.dispatcher)?;
        // Nothing may return between the append and this call. Other threads leave their messages to the holder of the
        // claim, so theirs would stay unreadable too.
        self.dispatcher.finish(claim, batch.arrivals());
        self.ahead.grown_to(ticket.end as u64, batch.byte_len() as u64);
        Ok(ticket)
    }

    /// Whether a put would be refused now, and why.
    pub fn writable(&self) -> Result<(), StoreError> {
        self.queues.health.writable()
    }

    /// Runs `done` as soon as an fdatasync covers everything below `position` (the end of a [`PutTicket`]), or has failed to.
    /// It runs on the flush thread (at once if the outcome is known) and must not block.
    pub fn when_flushed(&self, position: i64, done: FlushDone) {
        self.background.flusher.when_flushed(u64::try_from(position).unwrap_or(0), done);
    }

    /// Waits until an fdatasync covers everything below `position`, at most `timeout`.
    pub fn wait_flushed(&self, position: i64, timeout: Duration) -> Result<(), FlushError> {
        self.background.flusher.wait_flushed(u64::try_from(position).unwrap_or(0), timeout)
    }

    /// Waits, however long it takes, until everything that was put is on disk.
    pub fn flush(&self) -> Result<(), FlushError> {
        self.wait_flushed(self.max_physical_offset(), Duration::from_secs(u32::MAX.into()))
    }

    /// Appends messages of a queue from `offset` on to `out`, as consecutive stored records: at most `max_count` and
    /// `max_bytes` and the configured limits, but always the first. Status and next offset are those of Apache's
    /// `DefaultMessageStore#getMessage`. Every record is checked. Damaged ones get a result of their own, or
    /// [`StoreError::Repairing`] if the store's owner [attends](MessageStore::attend_to_damage) to them.
    #[expect(clippy::too_many_arguments, reason = "those of Apache's getMessage")]
    pub fn get(
        &self,
        topic: &str,
        queue_id: i32,
        offset: i64,
        max_count: usize,
        max_bytes: usize,
        filter: Option<&dyn MessageFilter>,
        out: &mut Vec<u8>,
    ) -> Result<GetResult, StoreError> {
        let max_count = max_count.min(self.limits.max_transfer_count());
        self.get_before(i64::MAX, topic, queue_id, offset, max_count, max_bytes, filter, out)
    }

    /// As [`get`](MessageStore::get), but stops at the first message at or after the commit log position `log_end`, as
    /// it does at the end of the queue. The max offset of the result still counts all messages, and
    /// `max_transfer_count` is for the caller to apply.
    #[expect(clippy::too_many_arguments, reason = "those of Apache's getMessage")]
    pub fn get_before(
        &self,
        log_end: i64,
        topic: &str,
        queue_id: i32,
        offset: i64,
        max_count: usize,
        max_bytes: usize,
        filter: Option<&dyn MessageFilter>,
        out: &mut Vec<u8>,
    ) -> Result<GetResult, StoreError> {
        let copy = |record: &RecordParts<'_>| out.extend_from_slice(record.record);
        self.read(topic, queue_id, read::Get { offset, max_count, max_bytes, filter, log_end, is_quick: false }, copy)
    }

    /// As [`get_before`](MessageStore::get_before), for a thread that must not wait, and for messages of any age.
    ///
    /// # Errors
    /// Also [`StoreError::NotQuick`], unless the read is small and all its pages are known to be cached. `out` may
    /// then have some of the records.
    #[expect(clippy::too_many_arguments, reason = "those of Apache's getMessage")]
    pub fn get_quickly(
        &self,
        log_end: i64,
        topic: &str,
        queue_id: i32,
        offset: i64,
        max_count: usize,
        max_bytes: usize,
        filter: Option<&dyn MessageFilter>,
        out: &mut Vec<u8>,
    ) -> Result<GetResult, StoreError> {
        let copy = |record: &RecordParts<'_>| out.extend_from_slice(record.record);
        self.read(topic, queue_id, read::Get { offset, max_count, max_bytes, filter, log_end, is_quick: true }, copy)
    }

    /// As [`get`](MessageStore::get), but passes each record to `each` without copying.
    #[expect(clippy::too_many_arguments, reason = "those of Apache's getMessage")]
    pub fn get_each(
        &self,
        topic: &str,
        queue_id: i32,
        offset: i64,
        max_count: usize,
        max_bytes: usize,
        filter: Option<&dyn MessageFilter>,
        each: impl FnMut(&RecordParts<'_>),
    ) -> Result<GetResult, StoreError> {
        let max_count = max_count.min(self.limits.max_transfer_count());
        self.read(
            topic,
            queue_id,
            read::Get { offset, max_count, max_bytes, filter, log_end: i64::MAX, is_quick: false },
            each,
        )
    }

    fn read(
        &self,
        topic: &str,
        queue_id: i32,
        get: read::Get<'_>,
        each: impl FnMut(&RecordParts<'_>),
    ) -> Result<GetResult, StoreError> {
        self.while_open(|| {
            let Some(queue) = self.up_to_date_queue(topic, queue_id)? else {
                return Ok(GetResult::empty(GetStatus::NoMatchedLogicQueue, 0));
            };
            self.history.get(&self.limits, &queue, get, each)
        })
    }

    /// A queue's entries from `offset` on, or from its first one, without their records: at most `max_count`, none if
    /// there is no such queue.
    ///
    /// # Errors
    /// The errors of [`find_queue`](MessageStore::find_queue), [`StoreError::Log`] if the queue cannot be read.
    pub fn entries(
        &self,
        topic: &str,
        queue_id: i32,
        offset: i64,
        max_count: usize,
    ) -> Result<Vec<QueueEntry>, StoreError> {
        self.while_open(|| {
            let Some(queue) = self.up_to_date_queue(topic, queue_id)? else { return Ok(Vec::new()) };
            self.history.checked_entries(&queue, offset, max_count)
        })
    }

    /// First offset of a queue; 0 if there is no such queue.
    ///
    /// # Errors
    /// The errors of [`find_queue`](MessageStore::find_queue).
    pub fn min_offset(&self, topic: &str, queue_id: i32) -> Result<i64, StoreError> {
        Ok(self.up_to_date_queue(topic, queue_id)?.map_or(0, |queue| queue.readable().0))
    }

    /// One more than the last offset of a queue; 0 if there is no such queue.
    ///
    /// # Errors
    /// The errors of [`find_queue`](MessageStore::find_queue).
    pub fn max_offset(&self, topic: &str, queue_id: i32) -> Result<i64, StoreError> {
        Ok(self.up_to_date_queue(topic, queue_id)?.map_or(0, |queue| queue.max_offset()))
    }

    /// Min and max offset as a consistent snapshot.
    pub fn offsets(&self, queue: &QueueHandle) -> (i64, i64) {
        self.dispatcher.catch_up();
        queue.queue().readable()
    }

    /// The offset for a timestamp (milliseconds since the epoch), between min and max offset; 0 if there is no such
    /// queue.
    pub fn offset_by_time(
        &self,
        topic: &str,
        queue_id: i32,
        timestamp_ms: i64,
        boundary: Boundary,
    ) -> Result<i64, StoreError> {
        self.while_open(|| {
            let Some(queue) = self.up_to_date_queue(topic, queue_id)? else { return Ok(0) };
            self.history.offset_by_time(&queue, timestamp_ms, boundary)
        })
    }

    /// The commit log position of the first readable message that was stored at or after a time, or else the end of the
    /// log. It searches every queue.
    pub fn position_by_time(&self, timestamp_ms: i64) -> Result<i64, StoreError> {
        self.while_open(|| {
            let mut position = self.max_physical_offset();
            self.dispatcher.drain();
            for queue in self.queues.all() {
                let offset = self.history.offset_by_time(&queue, timestamp_ms, Boundary::Lower)?;
                if let Some(first) = self.history.checked_entries(&queue, offset, 1)?.pop() {
                    position = position.min(first.physical_offset);
                }
            }
            Ok(position)
        })
    }

    /// Store timestamp of the message at a queue offset; `None` if it is not there (any more).
    pub fn store_timestamp_at(&self, topic: &str, queue_id: i32, offset: i64) -> Result<Option<i64>, StoreError> {
        self.while_open(|| {
            let Some(queue) = self.up_to_date_queue(topic, queue_id)? else { return Ok(None) };
            Ok(self.history.stamp_at(&queue, offset)?.map(|stamp| stamp.store_timestamp))
        })
    }

    /// Store timestamp of the first message of a queue.
    pub fn earliest_time(&self, topic: &str, queue_id: i32) -> Result<Option<i64>, StoreError> {
        self.store_timestamp_at(topic, queue_id, self.min_offset(topic, queue_id)?)
    }

    /// Store timestamp of the first message of the commit log.
    pub fn earliest_store_time(&self) -> Result<Option<i64>, StoreError> {
        self.while_open(|| {
            let head = record_head(&mut self.commit_log.log.cursor(), self.min_physical_offset())?;
            Ok(head.map(|head| head.store_timestamp))
        })
    }

    /// Appends the record that starts at a commit log offset to `out`, from the log or the archive; false if none does, or it has
    /// expired or was purged.
    pub fn record_at(&self, physical_offset: i64, out: &mut Vec<u8>) -> Result<bool, StoreError> {
        self.with_record_at(physical_offset, |record| out.extend_from_slice(record.record))
    }

    /// As [`record_at`](Self::record_at), but passes the record to `look` without copying.
    pub fn with_record_at(&self, physical_offset: i64, look: impl FnMut(&RecordParts<'_>)) -> Result<bool, StoreError> {
        self.while_open(|| self.history.with_record_at(physical_offset, look))
    }

    /// Appends the records of the commit log from `physical_offset` on to `out`, whatever queue they belong to: at most
    /// `max_count` and `max_bytes`, but always the first. An offset below the log's start means the start.
    ///
    /// # Errors
    /// [`StoreError::NoRecord`] if no record begins there.
    pub fn records_from(
        &self,
        physical_offset: i64,
        max_count: usize,
        max_bytes: usize,
        out: &mut Vec<u8>,
    ) -> Result<LogRead, StoreError> {
        self.each_record_from(physical_offset, max_count, max_bytes, |record| out.extend_from_slice(record.record))
    }

    /// As [`records_from`](Self::records_from), but passes each record to `each` without copying.
    pub fn each_record_from(
        &self,
        physical_offset: i64,
        max_count: usize,
        max_bytes: usize,
        each: impl FnMut(&RecordParts<'_>),
    ) -> Result<LogRead, StoreError> {
        self.while_open(|| log_read::records_from(&self.history.integrity, physical_offset, max_count, max_bytes, each))
    }

    /// Whether a record of the commit log has expired, or was purged or deleted, although its file is still there.
    pub fn is_dropped(&self, record: &RecordParts<'_>) -> bool {
        let is_deleted = |topic| self.is_deleted(topic, record.physical_offset());
        self.history.is_cut_off(record) || str::from_utf8(record.topic).is_ok_and(is_deleted)
    }

    /// Commit log offsets of a topic's messages that have a key and were stored between two times (milliseconds since
    /// the epoch, both included): the newest, at most `max_count` and as configured. All that were put before are
    /// found. (`DefaultMessageStore#queryMessage`)
    ///
    /// # Errors
    /// [`StoreError::IndexBehind`] or [`StoreError::IndexStalled`] if the index cannot catch up with the log now,
    /// [`StoreError::IndexDamaged`] if it keeps finding damaged files, [`StoreError::Closed`], [`StoreError::Log`] if
    /// the index or the log cannot be read.
    pub fn query<'k>(
        &self,
        topic: &str,
        key: impl Into<IndexKey<'k>>,
        max_count: usize,
        begin_ms: i64,
        end_ms: i64,
    ) -> Result<QueryResult, StoreError> {
        self.query_where(topic, key.into(), max_count, (begin_ms, end_ms), |_| true)
    }

    /// As [`query`](Self::query), for the records that are `wanted`. The others do not count toward the limit.
    /// `wanted` sees every record of the result, in no particular order, and must not read from the store.
    pub fn query_where(
        &self,
        topic: &str,
        key: IndexKey<'_>,
        max_count: usize,
        range: (i64, i64),
        wanted: impl FnMut(&RecordParts<'_>) -> bool,
    ) -> Result<QueryResult, StoreError> {
        self.query_before(i64::MAX, topic, key, max_count, range, wanted)
    }

    /// As [`query_where`](Self::query_where), for the records before the commit log position `log_end`. The later ones
    /// are not read.
    pub fn query_before(
        &self,
        log_end: i64,
        topic: &str,
        key: IndexKey<'_>,
        max_count: usize,
        range @ (begin_ms, end_ms): (i64, i64),
        mut wanted: impl FnMut(&RecordParts<'_>) -> bool,
    ) -> Result<QueryResult, StoreError> {
        self.while_open(|| {
            let (integrity, mut checker) = (&self.history.integrity, self.history.integrity.checker());
            let mut is_it = |record: &RecordParts<'_>| {
                let is_in_time = (begin_ms..=end_ms).contains(&record.store_timestamp());
                is_in_time
                    && record.physical_offset() < log_end
                    && *record.topic == *topic.as_bytes()
                    && key.is_in(record.properties)
                    && !self.history.is_cut_off(record)
                    && wanted(record)
            };
            let mut repairing = None;
            let mut is_match = |offset| {
                if offset >= log_end {
                    return Ok(false);
                }
                self.history.cold.before_record(&mut checker, offset)?;
                checker.prefetch(offset, read::PREFETCHED_RECORD_BYTES);
                match integrity.with_record(&mut checker, offset, &mut is_it) {
                    Err(StoreError::Log(error)) => Err(error),
                    found => Ok(found.map_err(|error| repairing = Some(error)) == Ok(Some(true))),
                }
            };
            let mut result = self.background.index.query((topic, key), max_count, range, &mut is_match)?;
            drop(checker);
            repairing.map_or(Ok(()), Err)?;
            if self.has_archive() {
                let max_count = max_count.min(self.config.max_msgs_num_batch);
                self.history.query_archive((topic, key), max_count, range, is_it, &mut result.physical_offsets)?;
            }
            Ok(result)
        })
    }

    /// Offset and store timestamp of a topic's newest `wanted` record with a key that has expired, was purged or was
    /// deleted with the topic. It is found until its file of the commit log is deleted.
    ///
    /// # Errors
    /// As [`query`](Self::query).
    pub fn newest_dropped(
        &self,
        topic: &str,
        key: IndexKey<'_>,
        wanted: impl Fn(&RecordParts<'_>) -> bool,
    ) -> Result<Option<(i64, i64)>, StoreError> {
        self.while_open(|| {
            let (mut checker, mut newest) = (self.history.integrity.checker(), None);
            let mut is_match = |offset| {
                let time_if_dropped = |record: &RecordParts<'_>| {
                    let is_it = *record.topic == *topic.as_bytes() && key.is_in(record.properties);
                    (is_it && self.is_dropped(record) && wanted(record)).then(|| (offset, record.store_timestamp()))
                };
                self.history.cold.before_record(&mut checker, offset)?;
                let found = checker.with_record(offset, time_if_dropped)?.flatten();
                newest = newest.max(found);
                Ok(found.is_some())
            };
            self.background.index.query((topic, key), 1, (0, i64::MAX), &mut is_match)?;
            Ok(newest)
        })
    }

    /// Indexes everything that is in the log.
    pub(crate) fn build_index(&self) -> Result<(), StoreError> {
        self.background.index.build()
    }

    /// Start of the commit log.
    pub fn min_physical_offset(&self) -> i64 {
        self.commit_log.log.start() as i64
    }

    /// The oldest file of the commit log.
    pub(crate) fn first_log_file(&self) -> Option<PathBuf> {
        let files = self.commit_log.log.files();
        Some(files.place(files.first_offset()?).0)
    }

    /// End of the commit log.
    pub fn max_physical_offset(&self) -> i64 {
        self.commit_log.log.end() as i64
    }

    /// Store timestamp of the last message, 0 if there is none. No message has a later one.
    pub fn last_store_timestamp(&self) -> i64 {
        self.commit_log.last_store_timestamp()
    }

    /// Up to where the commit log is on disk.
    pub fn flushed_physical_offset(&self) -> i64 {
        self.background.flusher.flushed() as i64
    }

    /// Bytes of the commit log that are not dispatched yet.
    pub fn dispatch_behind_bytes(&self) -> i64 {
        self.dispatcher.catch_up();
        let end = self.max_physical_offset();
        self.dispatcher.first_pending().map_or(0, |first| (end - first).max(0))
    }

    /// Sets the `listener` for messages whose queue entries have become readable: one call per dispatch batch, on a
    /// writer's thread. It must not block or look up a queue in the store. Calls from different threads may overlap and
    /// come in any order.
    pub fn set_arrival_listener(&self, listener: ArrivalListener) {
        self.dispatcher.set_listener(listener);
    }

    /// How full the store's disks are now.
    pub fn disk_usage(&self) -> Result<DiskUsage, StoreError> {
        self.background.disk.usage()
    }

    /// Why expired files could not be deleted the last time it was tried; `None` if nothing went wrong.
    pub fn cleaning_failure(&self) -> Option<String> {
        self.queues.health.with(|reasons| reasons.cleaning.clone())
    }

    /// How many flushes of the commit log there were since the start, and how long they took together.
    pub fn flush_times(&self) -> (u64, Duration) {
        self.background.flusher.times()
    }

    /// From the next round on, these settings decide which files are deleted and when the disk counts as full.
    pub fn set_retention(&self, retention: RetentionConfig) {
        self.background.disk.set_thresholds(&retention);
        *self.background.retention.write() = retention;
    }

    /// Before retention deletes the log up to a position, it calls `is_needed`, on the housekeeping thread, and keeps
    /// the file if that is true.
    pub fn set_retention_guard(&self, is_needed: impl Fn(i64) -> Result<bool, StoreError> + Send + Sync + 'static) {
        *self.background.retention_guard.is_needed.write() = Some(Box::new(is_needed));
    }

    /// Whether retention deletes log files for their space, and not only for their age.
    pub fn must_shrink_log(&self) -> Result<bool, StoreError> {
        let max_bytes = self.background.retention.read().max_log_bytes;
        Ok(max_bytes.is_some_and(|max| self.background.log_bytes() > max)
            || self.writable().is_err()
            || self.lacks_space()?)
    }

    /// Up to where retention wanted to delete when the guard kept a file. What is needed from before this should be stored again.
    pub fn wanted_log_start(&self) -> i64 {
        self.background.retention_guard.wanted_log_start.load(Ordering::Acquire)
    }

    /// Runs `read`, and fails if the store is closed: a read that races with closing may find files missing, so its
    /// result is unreliable.
    pub(crate) fn while_open<T>(&self, read: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
        let check_open = || if self.closed.load(Ordering::Acquire) { Err(StoreError::Closed) } else { Ok(()) };
        check_open()?;
        let found = read();
        check_open()?;
        found
    }

    /// Enables deletion of expired commit log files at any hour for the next rounds. (`#executeDeleteFilesManually`)
    pub fn delete_expired_files(&self) {
        self.background.manual_rounds.store(MANUAL_ROUNDS, Ordering::Release);
    }
}
