//! Retention: deletes commit log files by age, disk usage and total size; then the consume queue files that point to
//! them. Messages that outlive a file are copied to the archive first. (`DefaultMessageStore.CleanCommitLogService`, `ConsumeQueueStore.CleanConsumeQueueService`)
//!
//! Runs on the housekeeping thread in small steps, so that its other work continues in between.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_log::with_causes;

use crate::StoreConfig;
use crate::background::{Background, LOG_FLUSH_TIMEOUT};
use crate::config_check::nearest_percent;
use crate::disk::DiskUsage;
use crate::error::ignore_disk_full;
use crate::history::{Archiving, Deletion, Expiry, ExpiryLimits, Progress, Remedy, Shares, Shortage};
use crate::queue::Queue;
use crate::{RetentionConfig, StoreError};

/// From the start of the store to the first deletion (`DefaultMessageStore#addScheduleTask`).
const FIRST_ROUND_AFTER: Duration = Duration::from_secs(60);

/// Queues checked in one step.
const QUEUES_PER_STEP: usize = 256;

/// Store timestamps that are further ahead come from a clock that was wrong, and do not tell a file's age.
const MAX_STAMP_LEAD_MS: i64 = 60_000;

const NO_ROOM: &str =
    "the oldest file of the commit log has messages that must stay, and the disk has no room for their copy";

const HOUR_MS: i64 = 3_600_000;

/// The state of the retention task.
#[derive(Debug)]
pub(crate) struct Retention {
    first_round_at: Duration,
    next_round_at: Duration,
    /// What is left of a round, and when it resumes.
    round: Option<(Duration, Work)>,
    /// Start of the commit log up to which the queues were cleaned.
    cleaned_to: i64,
    /// What went wrong first in this round.
    failure: Option<String>,
    archiving: Archiving,
}

#[derive(Debug)]
enum Work {
    /// Commit log files first.
    Log {
        /// Whether expired files are deleted.
        deletes_expired: bool,
        /// How many more files may be deleted for age or disk usage.
        files_left: usize,
    },
    /// Then what pointed to them.
    Queues { left: Vec<Arc<Queue>>, log_start: i64 },
}

impl Retention {
    /// Deletes nothing before a minute has passed.
    pub(crate) fn new(now: Duration) -> Self {
        Self {
            first_round_at: now + FIRST_ROUND_AFTER,
            next_round_at: now,
            round: None,
            cleaned_to: 0,
            failure: None,
            archiving: Archiving::default(),
        }
    }

    /// When there is something to do, on the clock's uptime.
    pub(crate) fn due(&self) -> Duration {
        self.round.as_ref().map_or(self.next_round_at, |(next_step_at, _)| *next_step_at)
    }

    /// Does what is due at `now`.
    pub(crate) fn step(&mut self, store: &Background, now: Duration) {
        if now < self.due() {
            return;
        }
        let outcome = match self.round.take() {
            None => self.begin(store, now),
            Some((_, Work::Log { deletes_expired, files_left })) => {
                self.delete_from_log(store, now, deletes_expired, files_left)
            }
            Some((_, Work::Queues { left, log_start })) => self.clean_queues(now, left, log_start),
        };
        if let Err(error) = outcome {
            self.failure.get_or_insert(with_causes(&error));
        }
        if self.round.is_none() {
            store.queues.health.change(|reasons| reasons.cleaning = self.failure.take());
        }
    }

    fn begin(&mut self, store: &Background, now: Duration) -> Result<(), StoreError> {
        let config = store.retention.read().clone();
        self.next_round_at = now + config.clean_resource_interval.max(Duration::from_millis(1));
        if store.keeps_files.load(Ordering::Acquire) {
            return Ok(());
        }
        let usage = store.disk.check()?;
        if now < self.first_round_at {
            self.next_round_at = self.next_round_at.min(self.first_round_at);
            return Ok(());
        }
        if let Err(error) = store.history.archive.tidy() {
            self.failure = Some(with_causes(&error));
        }
        self.archiving.try_again();
        let manual = &store.manual_rounds;
        let is_manual = manual.try_update(Ordering::AcqRel, Ordering::Acquire, |left| left.checked_sub(1)).is_ok();
        let max_used = nearest_percent(config.disk_max_used_space_ratio, StoreConfig::MAX_USED_PERCENT);
        let deletes_expired = is_manual || usage.percent() > max_used || is_hour_of(&config, store);
        self.delete_from_log(store, now, deletes_expired, config.delete_file_batch_max)
    }

    /// Deletes one file if any is due, and schedules the next step.
    fn delete_from_log(
        &mut self,
        store: &Background,
        now: Duration,
        deletes_expired: bool,
        files_left: usize,
    ) -> Result<(), StoreError> {
        let usage = store.disk.check()?;
        let segment_bytes = store.commit_log.log.files().segment_bytes();
        if self.archiving.is_copying() {
            // If a truncation has ended the copy, the next round starts over.
            self.archive_first(store, now, &usage, None, Work::Log { deletes_expired, files_left })?;
            return Ok(());
        }
        let reason = reason_to_delete_first(store, &usage, deletes_expired, files_left)?;
        let next_step_at = now + store.retention.read().delete_commit_log_files_interval;
        let files_left_then = if reason == Some(Reason::Bytes) { files_left } else { files_left.saturating_sub(1) };
        let next_step = (next_step_at, Work::Log { deletes_expired, files_left: files_left_then });
        let shares = match self.remedy(store, &usage, reason, files_left)? {
            None => None,
            Some(Remedy::Delete(shares)) => Some(shares),
            Some(Remedy::Nothing) => return self.begin_queues(store, now),
            Some(Remedy::MadeRoom) => {
                // That may be enough to keep the file.
                self.archiving.try_again();
                self.round = Some(next_step);
                return Ok(());
            }
        };
        if reason.is_none() {
            return self.begin_queues(store, now);
        }
        let end = store.commit_log.log.files().first_offset().unwrap_or_default() + segment_bytes;
        match ask_owner(store, end, &usage)? {
            OwnerAnswer::Delete => {}
            OwnerAnswer::Keep => return self.begin_queues(store, now),
            OwnerAnswer::KeepAndMeasureAgain => {
                self.round = Some(next_step);
                return Ok(());
            }
        }
        // The file waits until the queues are on disk. Suppose that it were deleted while the units of its records were
        // only in memory, and the power failed. Recovery could not rebuild them, so a queue without later messages
        // would assign their offsets again. A full disk is the exception, because only a deletion makes room for the
        // units. Apache's store never waits.
        let synced = if end > store.safe_log_start() { store.sync_queues() } else { Ok(()) };
        let is_out_of_space = synced.as_ref().is_err_and(StoreError::is_storage_full);
        ignore_disk_full(synced)?;
        if end > store.safe_log_start() && !is_out_of_space {
            return self.begin_queues(store, now);
        }
        let is_archived =
            self.archive_first(store, now, &usage, shares.as_ref(), Work::Log { deletes_expired, files_left })?;
        if !is_archived {
            return Ok(());
        }
        let _move = rocketmq_env::event_loop::Move::begin();
        if let Err(error) = store.commit_log.log.files().remove_before(end) {
            self.failure = Some(with_causes(&error));
            // The queues must still reflect the files deleted so far.
            return self.begin_queues(store, now);
        }
        self.archiving.file_deleted(&store.history);
        if is_out_of_space {
            ignore_disk_full(store.sync_queues())?;
        }
        self.round = Some(next_step);
        Ok(())
    }

    /// `None` unless messages have to go before they have expired. `reason` says why the log's first file should go.
    fn remedy(
        &self,
        store: &Background,
        usage: &DiskUsage,
        reason: Option<Reason>,
        files_left: usize,
    ) -> Result<Option<Remedy>, StoreError> {
        let config = store.retention.read().clone();
        let of_log = config.file_reserved_time;
        let Some(shortage) = self.shortage(store, &config, usage, reason, files_left)? else {
            let Some(max_bytes) = config.max_log_bytes else { return Ok(None) };
            let (now_ms, _) = store.history.expiry().time(&*store.clock);
            let kept_from_ms = store.history.kept_from_ms(now_ms, of_log);
            let has_made_room = store.history.limit_held(store.log_bytes(), max_bytes, kept_from_ms)?;
            return Ok(has_made_room.then_some(Remedy::MadeRoom));
        };
        store.history.share_out(shortage, of_log, store.may_remove_unread(usage)).map(Some)
    }

    fn shortage(
        &self,
        store: &Background,
        config: &RetentionConfig,
        usage: &DiskUsage,
        reason: Option<Reason>,
        files_left: usize,
    ) -> Result<Option<Shortage>, StoreError> {
        let is_disk_full = store.lacks_space(usage);
        if reason.is_none() {
            if !is_disk_full || files_left == 0 || !store.history.archive.has_objects() {
                return Ok(None);
            }
            let below_min_free = config.min_free_bytes.unwrap_or(0).saturating_sub(usage.available_bytes);
            return Ok(Some(Shortage::OnlyArchiveLeft { needs: [below_min_free, store.disk.bytes_until_writable()?] }));
        }
        let shortage = match config.max_log_bytes {
            _ if is_disk_full => Shortage::DiskFull { has_refused_copy: self.archiving.has_no_room() },
            Some(max_bytes) if store.log_bytes() > max_bytes => Shortage::LogTooLarge { max_bytes },
            _ => return Ok(None),
        };
        // An expired file needs no shares, unless they may make room for the copy of its held messages.
        let needs_room = self.archiving.has_no_room() && !store.may_remove_unread(usage);
        if !needs_room && is_first_old(store, config)? {
            return Ok(None);
        }
        Ok(Some(shortage))
    }

    /// Takes a step in copying the messages that outlive the first file. Returns whether the file may be deleted now;
    /// if not, the round continues with `work`, or with the queues after a failure.
    fn archive_first(
        &mut self,
        store: &Background,
        now: Duration,
        usage: &DiskUsage,
        shares: Option<&Shares>,
        work: Work,
    ) -> Result<bool, StoreError> {
        let config = store.retention.read().clone();
        let (now_ms, log_end) = store.history.expiry().time(&*store.clock);
        let now_ms = if store.first_file_end() <= log_end { now_ms } else { i64::MIN };
        let deletion = Deletion {
            now_ms,
            of_log: config.file_reserved_time,
            holds: &store.history.holds(&config),
            is_disk_full: store.lacks_space(usage),
            may_give_up: store.may_remove_unread(usage),
            shares,
        };
        match self.archiving.step(&store.history, deletion) {
            Ok(Progress::Done) => return Ok(true),
            Ok(Progress::Copying) => self.round = Some((now, work)),
            Ok(Progress::NoRoom) => {
                self.failure = Some(NO_ROOM.to_owned());
                self.begin_queues(store, now)?;
            }
            Err(error) => {
                let log_file = store.commit_log.log.files().first_offset().unwrap_or_default() as i64;
                self.failure = Some(with_causes(&StoreError::NotArchived { log_file, source: Box::new(error) }));
                self.begin_queues(store, now)?;
            }
        }
        Ok(false)
    }

    fn begin_queues(&mut self, store: &Background, now: Duration) -> Result<(), StoreError> {
        let log_start = store.commit_log.log.files().first_offset().unwrap_or_default() as i64;
        if log_start <= self.cleaned_to {
            return Ok(());
        }
        if let Err(error) = store.index.remove_before(log_start) {
            self.failure.get_or_insert(with_causes(&error));
        }
        self.clean_queues(now, store.queues.all(), log_start)
    }

    fn clean_queues(&mut self, now: Duration, mut left: Vec<Arc<Queue>>, log_start: i64) -> Result<(), StoreError> {
        for queue in left.drain(left.len().saturating_sub(QUEUES_PER_STEP)..) {
            queue.remove_expired(log_start)?;
        }
        if left.is_empty() {
            self.cleaned_to = log_start;
        } else {
            self.round = Some((now, Work::Queues { left, log_start }));
        }
        Ok(())
    }
}

/// What the store's owner says to the deletion of the log's first file.
#[derive(Debug, Clone, Copy)]
enum OwnerAnswer {
    Delete,
    Keep,
    /// The file stays, and the archive has made room instead.
    KeepAndMeasureAgain,
}

/// Asks whether the log may be deleted up to `end`.
fn ask_owner(store: &Background, end: u64, usage: &DiskUsage) -> Result<OwnerAnswer, StoreError> {
    let guard = store.retention_guard.is_needed.read();
    let Some(is_needed) = &*guard else { return Ok(OwnerAnswer::Delete) };
    if !is_needed(end as i64)? {
        // The owner may have let go of the file because it has copied its waiting messages to the end of the log. If
        // the file were deleted and the power failed before those copies were flushed, the messages would be in neither
        // place.
        let are_copies_durable = store.flusher.wait_flushed(store.commit_log.log.end(), LOG_FLUSH_TIMEOUT).is_ok();
        return Ok(if are_copies_durable { OwnerAnswer::Delete } else { OwnerAnswer::Keep });
    }
    let wanted_before = store.retention_guard.wanted_log_start.fetch_max(end as i64, Ordering::AcqRel);
    let is_first_refusal = wanted_before < end as i64;
    if is_first_refusal {
        return Ok(OwnerAnswer::Keep);
    }
    // A replica may have to keep the file for long. Its writes must not be refused for all that time.
    let needed = store.disk.bytes_until_writable()?;
    if needed == 0 {
        return Ok(OwnerAnswer::Keep);
    }
    let of_log = store.retention.read().file_reserved_time;
    let shortage = Shortage::OnlyArchiveLeft { needs: [0, needed] };
    let remedy = store.history.share_out(shortage, of_log, store.may_remove_unread(usage))?;
    Ok(if matches!(remedy, Remedy::MadeRoom) { OwnerAnswer::KeepAndMeasureAgain } else { OwnerAnswer::Keep })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reason {
    /// `min_free_bytes` or `max_log_bytes`: as many files as it takes.
    Bytes,
    /// Age or use of the disk: at most `delete_file_batch_max` at a time.
    AgeOrUse,
}

/// Why the log's first file should be deleted, if it should.
fn reason_to_delete_first(
    store: &Background,
    usage: &DiskUsage,
    deletes_expired: bool,
    files_left: usize,
) -> Result<Option<Reason>, StoreError> {
    let config = store.retention.read();
    let log_bytes = store.log_bytes();
    let is_last_file = log_bytes <= store.commit_log.log.files().segment_bytes();
    if is_last_file {
        return Ok(None);
    }
    let is_too_large = config.max_log_bytes.is_some_and(|max| log_bytes > max);
    let is_too_little_free = config.min_free_bytes.is_some_and(|min| usage.available_bytes < min);
    if is_too_large || is_too_little_free {
        return Ok(Some(Reason::Bytes));
    }
    let is_at_min_size = config.min_log_bytes.is_some_and(|min| log_bytes <= min);
    if files_left == 0 || is_at_min_size {
        return Ok(None);
    }
    if config.cleans_forcibly() && store.disk.is_to_clean_forcibly(usage) {
        return Ok(Some(Reason::AgeOrUse));
    }
    if deletes_expired && is_first_old(store, &config)? {
        return Ok(Some(Reason::AgeOrUse));
    }
    Ok(None)
}

/// Whether the log's first file has expired: by this machine's clock, and within the limits of the store's owner.
fn is_first_old(store: &Background, config: &RetentionConfig) -> Result<bool, StoreError> {
    let Some(first) = store.commit_log.log.files().segments().into_iter().next() else { return Ok(false) };
    let reserved_ms = i64::try_from(config.file_reserved_time.as_millis()).unwrap_or(i64::MAX);
    let written_ms = store.disk.modified_ms(first.path())?.max(store.history.cutoffs.restored_ms().unwrap_or(0));
    if store.clock.now_ms() < written_ms.saturating_add(reserved_ms) {
        return Ok(false);
    }
    let Expiry::Limited(ExpiryLimits { now_ms, log_end, log_start }) = store.history.expiry() else { return Ok(true) };
    let end = store.first_file_end();
    if end <= log_start {
        return Ok(true);
    }
    let Some(now_ms) = now_ms else { return Ok(false) };
    if end > log_end {
        return Ok(false);
    }
    // The time of the file comes from this machine's clock. The record that closed it has the master's.
    let next = store.history.integrity.checker().store_timestamp(end)?;
    let closed_ms = next.unwrap_or_else(|| store.commit_log.last_store_timestamp());
    let has_expired = closed_ms < store.history.kept_from_ms(now_ms, config.file_reserved_time);
    let has_wrong_stamp = closed_ms > now_ms.saturating_add(MAX_STAMP_LEAD_MS);
    Ok(has_expired || has_wrong_stamp)
}

/// Whether it is one of the hours of `delete_when` in local time. (`UtilAll#isItTimeToDo`)
fn is_hour_of(config: &RetentionConfig, store: &Background) -> bool {
    let now_ms = store.clock.now_ms();
    let local_ms = now_ms.saturating_add(store.clock.utc_offset_ms(now_ms));
    let hour = local_ms.rem_euclid(24 * HOUR_MS) / HOUR_MS;
    config.delete_when.iter().any(|when| i64::from(*when) == hour)
}

impl Background {
    pub(crate) fn log_bytes(&self) -> u64 {
        self.commit_log.log.files().segments().len() as u64 * self.commit_log.log.files().segment_bytes()
    }

    fn first_file_end(&self) -> i64 {
        let files = self.commit_log.log.files();
        (files.first_offset().unwrap_or_default() + files.segment_bytes()) as i64
    }

    /// Whether the disk is so full that messages are removed whatever their age.
    pub(crate) fn lacks_space(&self, usage: &DiskUsage) -> bool {
        let bytes = self.log_bytes() + self.history.archive.catalog().bytes;
        let config = self.retention.read();
        if config.min_free_bytes.is_some_and(|min| usage.available_bytes < min) {
            return true;
        }
        let is_above_min_size = config.min_log_bytes.is_none_or(|min| bytes > min);
        config.cleans_forcibly() && self.disk.is_to_clean_forcibly(usage) && is_above_min_size
    }

    /// Whether the operator's settings let unread messages go now.
    fn may_remove_unread(&self, usage: &DiskUsage) -> bool {
        let log_bytes = self.log_bytes();
        let config = self.retention.read();
        config.clean_file_forcibly_enable == Some(true)
            || config.min_free_bytes.is_some_and(|min| usage.available_bytes < min)
            || config.max_log_bytes.is_some_and(|max| log_bytes > max)
    }

    /// The highest safe log start: a power cut must leave a file that starts with a record, and the units of all
    /// earlier records, so that no offset is assigned twice.
    pub(crate) fn safe_log_start(&self) -> u64 {
        let segment_bytes = self.commit_log.log.files().segment_bytes();
        let start_of_file = |offset: u64| offset - offset % segment_bytes;
        let last_with_unit = u64::try_from(self.checkpoint.values().logics_physical_offset).unwrap_or(0);
        start_of_file(self.flusher.flushed().saturating_sub(1)).min(start_of_file(last_with_unit))
    }
}
