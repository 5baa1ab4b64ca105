//! Stores a message once, although it is sent again: by a retry of our client, with the same id, or by any client to a topic that asks
//! for it.
//!
//! Everything here is derived from the commit log. A batch that needs it is looked up and appended under one lock, so that two
//! attempts cannot both pass. Other batches do not take that lock, and it is released while files of the index are read.

pub(crate) mod marks;
mod recent;
pub(crate) mod release;
mod search;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use marks::{LATE_ORIGINAL_MS, Marked};
use parking_lot::{Mutex, MutexGuard, RwLock};
use recent::Recent;
use rocketmq_codec::message::{MessageRecord, RecordParts, decode_record, properties};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_env::{Clock, Fs, Unparker};
use rocketmq_store::{MessageStore, PutBatch, StoreError};
use search::Search;
use serde::{Deserialize, Serialize};

use crate::error::{Attempt, store_error};
use crate::index::{self, Entry, Files, Lookups, Restoration};
use crate::lanes::blocking::check_may_block;
use crate::message::batch::Batch;
use crate::message::duplicates::{Checks, Duplicate, RecordKeys};
use crate::message::half_message;
use crate::meta::Meta;
use crate::meta::deduplication::DEFAULT_WINDOW_MS;
use crate::persist::follower::Follower;
use crate::time::cluster_clock::ClusterClock;

pub(crate) const INDEX: &str = "deduplication/";
/// How much of the log is read before others get their turn.
const STEP_BYTES: u64 = 16 << 20;
/// A broker takes up writing only once it has indexed its log, unless more than this is missing.
const MAX_AWAITED_BYTES: i64 = 1 << 30;
const ROUND: Duration = Duration::from_millis(500);

type Index = index::Index<Latest>;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
struct Latest {
    /// When the latest retry was stored.
    retry_ms: i64,
    /// When the last window of the ids in memory ends.
    #[serde(skip)]
    window_end_ms: i64,
}

pub(crate) struct Deduplication {
    clock: Arc<dyn Clock>,
    cluster_clock: Option<Arc<ClusterClock>>,
    store: Arc<MessageStore>,
    /// The locks are taken in this order.
    files: Mutex<Files<Latest>>,
    /// Its horizon is the time in seconds.
    index: Mutex<Index>,
    recent: Mutex<Recent>,
    /// The latest part of the log that was copied from a master and has nothing for the index, which need not read it.
    unmarked: Mutex<Range<i64>>,
    /// Read-locked while a send is stored unchecked, so that a retry can wait for those in flight.
    unchecked: RwLock<()>,
    /// Until this time any send may be the late original of a stored retry.
    expects_originals_until_ms: AtomicI64,
    is_writer: AtomicBool,
    /// Whether sends with a stamp can be checked.
    is_ready: AtomicBool,
    service: OnceLock<Unparker>,
}

impl Deduplication {
    pub(crate) fn open(
        fs: &Arc<dyn Fs>,
        clock: Arc<dyn Clock>,
        cluster_clock: Option<Arc<ClusterClock>>,
        store: Arc<MessageStore>,
        meta: &Meta,
    ) -> Result<Self, StoreError> {
        let now_ms = reached_ms(&*clock, cluster_clock.as_deref(), &store);
        let begin = |_: &mut Index| store.position_at_time(needed_from_ms(meta, now_ms));
        let (files, index) = Files::load(fs, INDEX, (&store, &meta.config().events), begin)?;
        let recent = Mutex::new(Recent::new(&store, clock.uptime()));
        let (unchecked, expects_originals_until_ms, is_writer, is_ready, service) = Default::default();
        let (files, index) = (Mutex::new(files), Mutex::new(index));
        Ok(Self {
            clock,
            cluster_clock,
            store,
            files,
            index,
            recent,
            unmarked: Mutex::default(),
            unchecked,
            expects_originals_until_ms,
            is_writer,
            is_ready,
            service,
        })
    }

    /// Says whether all records come through [`put`](Self::put) from now on.
    pub(crate) fn set_writer(&self, is_writer: bool) {
        let missing_bytes = {
            let index = &mut *self.index.lock();
            self.is_writer.store(is_writer, Ordering::Relaxed);
            index.resume_following(&self.store);
            self.publish(index);
            self.store.max_physical_offset() - index.position(&self.store)
        };
        if is_writer && missing_bytes <= MAX_AWAITED_BYTES {
            // The service continues after a failure, and reports it.
            let _ = self.catch_up();
        }
        self.service.get().inspect(|service| service.unpark());
    }

    fn catch_up(&self) -> Attempt {
        loop {
            // Only then, because the service may be busy with a long merge.
            if self.index.lock().is_full() {
                self.write_index(false)?;
            } else if self.follow(&mut self.index.lock())? {
                return Ok(());
            }
        }
    }

    /// Notes that a slave has appended this part of the log, and that none of its records [may be
    /// indexed](marks::may_be_indexed).
    pub(crate) fn copied_unmarked(&self, copied: Range<i64>) {
        let mut unmarked = self.unmarked.lock();
        let start = if unmarked.end == copied.start { unmarked.start } else { copied.start };
        *unmarked = start..copied.end;
    }

    fn follow(&self, index: &mut Index) -> Result<bool, StoreError> {
        index.skip(self.unmarked.lock().clone());
        let is_done = index.follow(&self.store, (STEP_BYTES, self.is_writer.load(Ordering::Relaxed)), add);
        self.publish(index);
        is_done
    }

    fn publish(&self, index: &Index) {
        self.is_ready.store(index.is_current() && !index.is_full(), Ordering::Relaxed);
        if index.facts.retry_ms > 0 {
            self.expect_originals(index.facts.retry_ms);
        }
    }

    fn expect_originals(&self, retried_ms: i64) {
        self.expects_originals_until_ms.fetch_max(retried_ms.saturating_add(LATE_ORIGINAL_MS), Ordering::Relaxed);
    }

    fn expects_originals(&self) -> bool {
        let until_ms = self.expects_originals_until_ms.load(Ordering::Relaxed);
        until_ms > 0 && self.clock.now_ms() < until_ms
    }

    /// Refuses a message with a stamp while it could not be checked.
    #[inline]
    pub(crate) fn check_ready(&self) -> Result<(), Refusal> {
        // A broker that takes no writes has its own refusal.
        if self.is_ready.load(Ordering::Relaxed) || !self.is_writer.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.check_index(&self.index.lock())
    }

    fn check_index(&self, index: &Index) -> Result<(), Refusal> {
        let cause = if index.is_full() {
            "it has not written the earlier ids to deduplication/ yet; if this lasts, its log says why".to_owned()
        } else if index.is_current() || !self.is_writer.load(Ordering::Relaxed) {
            return Ok(());
        } else {
            let left = self.store.max_physical_offset() - index.position(&self.store);
            format!("it is reading the earlier ids from its commit log, and has {} MiB left", left >> 20)
        };
        let remark = format!("the broker cannot deduplicate this message now: {cause}. Send it again later");
        Err(Refusal::new(response_code::SYSTEM_BUSY, remark))
    }

    /// Reads one step of the log that a retry has to be compared with. Returns whether the rest is small enough for [`put`](Self::put).
    pub(crate) fn prepare_retry(&self, age_ms: u64) -> Result<bool, Refusal> {
        let (store, recent) = (&self.store, &mut *self.recent.lock());
        let range = (recent.start_of(store, age_ms).map_err(store_error)?, store.max_physical_offset());
        Ok(!recent.read_more(store, range, STEP_BYTES, self.clock.uptime()).map_err(store_error)?)
    }

    /// Whether a retry may be stored beside this half message. That happens only to one that was checked.
    pub(crate) fn has_retry(&self, half: &MessageRecord<'_>) -> Result<bool, Refusal> {
        let mut positions = Vec::new();
        if self.expects_originals()
            && half_message::checks(half) > 0
            && let Some(unique) = properties::get(&half.properties, properties::name::UNIQ_KEY)
        {
            let key = marks::send_key(half.born_timestamp, unique.as_bytes());
            let find = |index: &Index, lookups: &mut Lookups| {
                lookups.find(index, key, &mut positions);
                Ok(())
            };
            drop(self.search(&mut Lookups::default(), find)?);
        }
        Ok(!positions.is_empty())
    }

    /// Repeats a search until it has had all that it needs from the files. Returns its result with the lock under which that holds.
    fn search<T>(
        &self,
        lookups: &mut Lookups,
        mut search: impl FnMut(&Index, &mut Lookups) -> Result<T, Refusal>,
    ) -> Result<(MutexGuard<'_, Index>, T), Refusal> {
        loop {
            if !lookups.is_complete() {
                check_may_block()?;
                lookups.read().map_err(unreadable)?;
            }
            let index = self.index.lock();
            let found = search(&index, lookups)?;
            if lookups.is_complete() {
                return Ok((index, found));
            }
        }
    }

    /// Calls `store` with the records of the batch that are new, which may be none. The batch keeps what stands for the others. If that
    /// [would block](crate::lanes::blocking), it can be passed again.
    pub(crate) fn put<T>(
        &self,
        batch: &mut Batch,
        store: impl FnOnce(&mut Batch) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let checks = &batch.checks;
        let has_marks = checks.has_stamps || checks.retry_age_ms.is_some() || checks.commits_retry || checks.releases;
        if !has_marks {
            if !checks.is_commit && !checks.is_sent_back && !batch.puts.has_sends() {
                return store(batch);
            }
            let _unchecked = self.unchecked.read();
            if !self.expects_originals() {
                return store(batch);
            }
        }
        read_keys(batch);
        let checks = &batch.checks;
        let (mut index, duplicates) = self.search(&mut batch.lookups, |index, lookups| {
            if checks.has_stamps {
                self.check_index(index)?;
            }
            self.duplicates(index, lookups, (&batch.records, &batch.keys), checks)
        })?;
        let index = &mut *index;
        batch.leave_out(duplicates);
        let stored = store(batch)?;
        batch.locate_first_copies();
        if has_marks {
            read_keys(batch);
            batch.records.records().zip(&batch.keys).for_each(|(record, keys)| add_keys(index, keys, &record));
            self.publish(index);
        }
        if index.should_be_written() {
            self.service.get().inspect(|service| service.unpark());
        }
        Ok(stored)
    }

    fn duplicates(
        &self,
        index: &Index,
        lookups: &mut Lookups,
        (records, keys): (&PutBatch, &[RecordKeys]),
        checks: &Checks,
    ) -> Result<Vec<Duplicate>, Refusal> {
        let (store, now_ms) = (&*self.store, self.clock.now_ms());
        let recent = &mut *self.recent.lock();
        if let Some(age_ms) = checks.retry_age_ms {
            // An original is then in the log, or waits for this batch.
            self.expect_originals(now_ms);
            drop(self.unchecked.write());
            let range = (recent.start_of(store, age_ms).map_err(store_error)?, store.max_physical_offset());
            while recent.read_more(store, range, 0, self.clock.uptime()).map_err(store_error)? {}
        }
        let expects_originals = self.expects_originals();
        Search { store, index, lookups, recent, checks, expects_originals, now_ms }.duplicates(records, keys)
    }

    pub(crate) fn has_index_files(&self) -> bool {
        self.index.lock().has_files()
    }

    /// Checks a part of the index, and restores a file that is damaged. Returns its path. Blocks until that is done, or `is_stopping`.
    pub(crate) fn restore_index(&self, meta: &Meta, is_stopping: impl Fn() -> bool) -> Attempt<Option<PathBuf>> {
        let Some(mut restoration) = Restoration::find(&self.index)? else { return Ok(None) };
        let now_ms = reached_ms(&*self.clock, self.cluster_clock.as_deref(), &self.store);
        let from = self.store.position_at_time(needed_from_ms(meta, now_ms))?;
        let offer = |restoration: &mut Restoration, record: &RecordParts<'_>| {
            entries_of(&Marked::of(*record).keys(), record).for_each(|entry| restoration.offer(entry));
        };
        if !restoration.read_log(&self.store, from, offer, is_stopping)? {
            return Ok(None);
        }
        Ok(Some(self.files.lock().restore(&self.index, restoration)?))
    }

    /// Whether the window of any id is open, or the log is not indexed up to this position.
    pub(crate) fn may_have_ids(&self, position: i64) -> bool {
        let (index, now_ms) = (self.index.lock(), self.clock.now_ms());
        index.position(&self.store) < position
            || index.facts.window_end_ms > now_ms
            || !index.runs_after(seconds(now_ms)).is_empty()
    }

    /// Whether a record before this position may have an id whose window is open.
    pub(crate) fn has_ids_before(&self, meta: &Meta, position: i64) -> Result<bool, StoreError> {
        let Self { store, clock, .. } = self;
        let now_ms = clock.now_ms();
        let mut is_needed = self.may_have_ids(position);
        store.walk_log(position, u64::MAX, |next| {
            is_needed &= next.store_timestamp() > needed_from_ms(meta, now_ms);
            false
        })?;
        Ok(is_needed)
    }
}

impl Follower for Deduplication {
    fn set_service(&self, service: Unparker) {
        self.service.get_or_init(|| service);
    }

    fn apply(&self) -> Attempt<Duration> {
        self.recent.lock().tick(&self.store, self.clock.uptime());
        let index = &mut *self.index.lock();
        Ok(if !index.is_full() && self.follow(index)? { ROUND } else { Duration::ZERO })
    }

    fn rewind(&self, end: i64) -> Attempt {
        self.recent.lock().log_truncated(end);
        *self.unmarked.lock() = 0..0;
        Ok(self.files.lock().rewind(&self.index, end)?)
    }

    fn write_index(&self, is_last: bool) -> Attempt {
        let now_ms = reached_ms(&*self.clock, self.cluster_clock.as_deref(), &self.store);
        let written =
            self.files.lock().maintain(&self.index, &self.store, seconds(now_ms), self.clock.uptime(), is_last);
        written.map_err(|error| format!("the files in deduplication/ cannot be written: {error}"))?;
        self.publish(&self.index.lock());
        Ok(())
    }
}

/// The time by which ids are forgotten. A clock that has yet to be compared may be ahead, so the log's time counts until then.
fn reached_ms(clock: &dyn Clock, cluster_clock: Option<&ClusterClock>, store: &MessageStore) -> i64 {
    let limit_ms = cluster_clock.filter(|clock| clock.is_doubtful()).map_or(i64::MAX, |_| store.last_store_timestamp());
    clock.now_ms().min(limit_ms)
}

/// No id from before this time counts.
fn needed_from_ms(meta: &Meta, now_ms: i64) -> i64 {
    let windows = meta.topics.all().into_iter().map(|topic| topic.deduplication().window_ms);
    now_ms.saturating_sub(windows.fold(DEFAULT_WINDOW_MS, i64::max))
}

/// Reads the keys of the records that a batch does not have them for. An ordinary send brings its own.
fn read_keys(Batch { records, keys, .. }: &mut Batch) {
    if keys.len() < records.len() {
        keys.reserve(records.len() - keys.len());
        keys.extend(records.records().skip(keys.len()).map(|record| Marked::of(record).keys()));
    }
    debug_assert!(
        records.records().map(|record| Marked::of(record).keys()).eq(keys.iter().copied()),
        "a walk through the log finds the same keys"
    );
}

fn add(index: &mut Index, record: &RecordParts<'_>) {
    add_keys(index, &Marked::of(*record).keys(), record);
}

fn add_keys(index: &mut Index, keys: &RecordKeys, record: &RecordParts<'_>) {
    debug_assert!(
        keys.stamp.is_none() && keys.retried_ms.is_none() && release::entries(record).next().is_none()
            || decode_record(record.record, false).is_ok_and(|(record, _)| marks::may_be_indexed(&record)),
        "a slave skips no record that the index needs"
    );
    index.facts.retry_ms = index.facts.retry_ms.max(keys.retried_ms.unwrap_or_default());
    index.facts.window_end_ms = index.facts.window_end_ms.max(keys.window_end_ms.unwrap_or_default());
    entries_of(keys, record).for_each(|entry| index.insert(entry, seconds(record.store_timestamp())));
}

/// The keys by which later messages find a record, each with the time at which that ends.
fn entries_of<'a>(keys: &RecordKeys, record: &RecordParts<'a>) -> impl Iterator<Item = Entry> + use<'a> {
    let position = record.physical_offset();
    let by_stamp = keys.stamp.zip(keys.window_end_ms);
    let by_send = keys.send.zip(keys.retried_ms.map(|time_ms| time_ms.saturating_add(LATE_ORIGINAL_MS)));
    by_stamp.into_iter().chain(by_send).chain(release::entries(record)).map(move |(key, until_ms)| Entry {
        key,
        position,
        until: seconds(until_ms).saturating_add(1),
    })
}

fn unreadable(error: impl std::fmt::Display) -> Refusal {
    Refusal::system_error(format_args!("the files in deduplication/ cannot be read: {error}"))
}

fn seconds(time_ms: i64) -> u32 {
    u32::try_from(time_ms.max(0) / 1_000).unwrap_or(u32::MAX)
}
