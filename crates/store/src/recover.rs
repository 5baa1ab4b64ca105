//! Makes the log and the queues consistent at startup: the log ends with its last valid record, the queues index
//! exactly the records of the log. (`CommitLog#recoverNormally`, `#recoverAbnormally`)
//!
//! After a clean stop of this store, the scan starts at the checkpoint's last dispatched record, provided the queue
//! totals are unchanged. After a clean stop of Apache's, it starts at the last file whose first record is in a queue,
//! and missing queues are not recreated, because their topics were deleted. After an unclean stop it starts at the
//! checkpoint: units of older records are on disk, and all newer ones are truncated and rebuilt from the log, because
//! any subset of them may have reached the disk.
//!
//! The scan keeps the damage that it meets, and gives the messages in it their [entries](losses). Damage before its
//! start is detected on read.

mod heads;
mod losses;
mod scan;
mod units;

use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_codec::message::MessageRecord;
use rocketmq_env::Clock;
use rocketmq_log::{Appender, LogError};

use crate::checkpoint::StoreCheckpoint;
use crate::deletion::DeletedTopics;
use crate::dispatch::Progress;
use crate::error::ignore_disk_full;
use crate::integrity::{LogCursor, Piece, StoredChecksums, StoredLog};
use crate::queue::{Durability, Kept, Queue};
use crate::queues::Queues;
use crate::recovery_progress::{RecoveryPhase, Reporter};
use crate::unit::Unit;
use crate::{StoreConfig, StoreError};

pub(crate) use losses::{FormerEnd, Losses};
use scan::Scan;
pub(crate) use units::{Run, Units};

/// A file counts as on disk only if its first record is this much older than the checkpoint's timestamps.
const CHECKPOINT_MARGIN_MS: i64 = 3_000;

/// What recovery works on.
pub(crate) struct Recovery<'a> {
    pub(crate) config: &'a StoreConfig,
    pub(crate) log: &'a mut Appender,
    pub(crate) checksums: &'a StoredChecksums,
    pub(crate) queues: &'a Queues,
    pub(crate) deleted_topics: &'a DeletedTopics,
    pub(crate) checkpoint: &'a StoreCheckpoint,
    pub(crate) clock: &'a dyn Clock,
    /// Whether the last stop was clean (no abort file).
    pub(crate) was_clean: bool,
    /// Whether another process is appending beyond the end of `log`.
    pub(crate) has_writer: bool,
    /// Recovery adds those of the queues that it truncates.
    pub(crate) former_ends: Mutex<Vec<FormerEnd>>,
}

/// What it found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Recovered {
    /// Where the scan started: everything before was on disk.
    pub(crate) scanned_from: u64,
    /// The last record, if there is one.
    pub(crate) progress: Progress,
}

/// Where the scan has to start.
#[derive(Debug, Clone, Copy)]
struct Start {
    from: u64,
    /// Apache's store dispatched every record up to here and was stopped cleanly: a record without a queue belongs to a
    /// deleted topic. -1 where that is not known.
    dispatched_to: i64,
}

impl Start {
    fn at(from: u64) -> Self {
        Self { from, dispatched_to: -1 }
    }
}

impl Recovery<'_> {
    pub(crate) fn run(self) -> Result<(Recovered, Losses), StoreError> {
        self.log.reader().files().check_whole()?;
        let Some(first) = self.log.reader().files().first_offset() else {
            // Without the log the queues are meaningless (`destroyConsumeQueueStore`).
            self.queues.for_each(|queue, _| Ok(queue.clear()?))?;
            self.deleted_topics.finish(self.queues)?;
            return Ok((Recovered { scanned_from: 0, progress: Progress::default() }, Losses::default()));
        };
        let has_cleared_queues = self.close_gaps(first)?;
        let start = self.recover_to_start(first)?;
        let mut from = if has_cleared_queues { first } else { start.from };
        self.deleted_topics.finish(self.queues)?;

        let mut scan = self.scan(from, from == first, start.dispatched_to)?;
        if scan.gap {
            // A queue lost more than the checkpoint or the other queues indicate.
            scan = self.rescan_whole_log(first, start.dispatched_to)?;
            from = first;
        }
        // The log is truncated where the scan has ended. One that stopped at a gap would take intact records with it.
        debug_assert!(!scan.gap, "a scan of the whole log fills every gap");
        ignore_disk_full(self.queues.write_tails())?;

        let had_units_beyond_log = self.cut_queues(scan.end)?;
        let is_log_complete = self.was_clean && self.records().flushed_position() == Some(scan.end);
        if had_units_beyond_log && is_log_complete {
            // The log has lost nothing, so a unit that pointed beyond it was damaged. Its record is still there.
            scan.losses = self.rescan_whole_log(first, start.dispatched_to)?.losses;
            from = first;
            ignore_disk_full(self.queues.write_tails())?;
        }

        let has_seen_record = scan.last != Progress::default();
        if !has_seen_record && from > first {
            let values = self.checkpoint.values();
            scan.last = Progress {
                physical_offset: values.logics_physical_offset,
                store_timestamp: values.logics_msg_timestamp,
            };
        }
        if self.records().has_record_behind(scan.end, scan.last.store_timestamp)? {
            tracing::warn!(
                event = "unflushed_messages_removed",
                "the commit log is broken at position {}, where it was not flushed yet, so the messages from there on are \
                 removed; that is usual after a power cut, and otherwise a reason to check the disk",
                scan.end
            );
        }
        if self.has_writer {
            self.log.adopt(scan.end);
        } else {
            self.log.truncate(scan.end)?;
        }
        if first > 0 {
            self.queues.for_each(|queue, _| Ok(queue.correct_min_offset(first as i64)?))?;
        }
        Ok((Recovered { scanned_from: from, progress: scan.last }, scan.losses))
    }

    /// Appends the units that any queue lacks, from the log that begins at `first`.
    fn rescan_whole_log(&self, first: u64, dispatched_to: i64) -> Result<Scan, StoreError> {
        // The checkpoint says that the units of all older records are on disk, which has proved wrong. Suppose that it
        // stayed, and the process crashed halfway through this scan. The next start would believe it, and might never
        // read the records whose units are still missing.
        self.checkpoint.queues_lost()?;
        self.scan(first, true, dispatched_to)
    }

    fn records(&self) -> StoredLog<'_> {
        StoredLog {
            log: self.log.reader(),
            checksums: self.checksums,
            config: self.config,
            values: self.checkpoint.values(),
            was_clean: self.was_clean,
        }
    }

    /// Clears queues that have a gap between or before their files, if the log can refill it, and returns whether there
    /// were any. Queues whose missing units have expired keep the files after the gap.
    fn close_gaps(&self, log_start: u64) -> Result<bool, StoreError> {
        let mut lost = self.lost_heads(log_start)?;
        for queue in self.queues.all() {
            if lost.iter().any(|lost| Arc::ptr_eq(lost, &queue)) {
                continue;
            }
            if queue.close_gap(log_start as i64)? == Kept::Nothing {
                lost.push(queue);
            }
        }
        if lost.is_empty() {
            return Ok(false);
        }
        // The checkpoint goes first. Otherwise a crash after the clearing would leave queues that have no gap any more,
        // beside a checkpoint that vouches for them. The next start could scan from there, and miss their messages.
        self.checkpoint.queues_lost()?;
        for queue in &lost {
            queue.clear()?;
        }
        Ok(true)
    }

    /// Truncates the queues to their known-good state, and returns where the scan must start.
    fn recover_to_start(&self, first: u64) -> Result<Start, StoreError> {
        if !self.was_clean {
            return self.recover_after_crash(first);
        }
        if let Some(start) = self.closed_start()? {
            self.recover_queues(Durability::Closed)?;
            if self.queues.totals() == self.checkpoint.values().closed_with {
                return Ok(Start::at(start));
            }
            // Which queue lost what is not known.
            self.checkpoint.queues_lost()?;
        }
        self.recover_queues(Durability::Nothing)?;
        let has_durable_units = self.checkpoint.values().logics_msg_timestamp > 0;
        if !has_durable_units {
            return Ok(Start::at(first));
        }
        let dispatched_to = self.queues.all().iter().map(|queue| queue.max_physical_offset()).max().unwrap_or(-1);
        let from = self.last_file_where(|record| record.physical_offset <= dispatched_to)?.unwrap_or(first);
        Ok(Start { from, dispatched_to })
    }

    /// Removes the units from the checkpoint on, because a crash may have kept any subset of them.
    fn recover_after_crash(&self, first: u64) -> Result<Start, StoreError> {
        let durable_below = self.unclean_start()?;
        self.recover_queues(durable_below.map_or(Durability::Nothing, |below| Durability::Below(below as i64)))?;
        let from = durable_below.unwrap_or(first);
        self.cut_queues(from)?;
        // An earlier recovery may have truncated a queue, and been killed before it synced. This one then finds nothing
        // to truncate, although the old units are still on the disk, and a power cut would bring them back.
        for queue in self.queues.all() {
            self.queues.note_unsynced(&queue);
        }
        Ok(Start::at(from))
    }

    fn recover_queues(&self, known: Durability) -> Result<(), StoreError> {
        let records = self.records();
        let reporter = Reporter::new(self.config.on_recovery.as_ref(), self.clock, RecoveryPhase::ConsumeQueues);
        let total = self.queues.all().len() as u64;
        self.queues.for_each(|queue, done| {
            reporter.at(done, total);
            let is_unit_of = |offset, unit: Unit| is_unit_of(&records, queue, offset, unit);
            if let Some((offset, unit)) = queue.recover(known, self.log.reader().end() as i64, is_unit_of)? {
                self.former_ends.lock().push(FormerEnd::of(queue, offset, unit));
            }
            Ok(())
        })
    }

    /// The last record that was dispatched before this store was closed, even if it is damaged. `None` if Apache's was
    /// the last.
    fn closed_start(&self) -> Result<Option<u64>, StoreError> {
        let (records, values) = (self.records(), self.checkpoint.values());
        if values.logics_physical_offset < 0 || records.was_apache_last()? {
            return Ok(None);
        }
        let (at, mut checker) = (values.logics_physical_offset as u64, records.checker());
        // The checkpoint may be what is damaged.
        if at == 0 || !checker.had_record_at(at as i64)? {
            return Ok(None);
        }
        let mut cursor = LogCursor::new(&mut checker, at, records.rule(0));
        let is_on_disk = match cursor.read(|(record, _)| records.is_on_disk(record))? {
            Piece::Record(is_on_disk) => is_on_disk,
            Piece::Damage(_) => true,
            Piece::Blank | Piece::End => false,
        };
        Ok(is_on_disk.then_some(at))
    }

    /// The checkpoint's record if the log is known to be on disk up to there, else the start of the last file that is older
    /// than the checkpoint.
    fn unclean_start(&self) -> Result<Option<u64>, StoreError> {
        let values = self.checkpoint.values();
        if values.logics_physical_offset > 0 {
            let at = values.logics_physical_offset as u64;
            let records = self.records();
            if records.with_record(&mut records.checker(), at, |record, _| records.is_on_disk(record))? == Some(true) {
                return Ok(Some(at));
            }
        }
        let on_disk_until = values.physic_msg_timestamp.min(values.logics_msg_timestamp) - CHECKPOINT_MARGIN_MS;
        self.last_file_where(|record| {
            let queues_know =
                values.logics_physical_offset <= 0 || record.physical_offset <= values.logics_physical_offset;
            record.store_timestamp <= on_disk_until && queues_know
        })
    }

    fn last_file_where(&self, matches: impl Fn(&MessageRecord<'_>) -> bool) -> Result<Option<u64>, StoreError> {
        let records = self.records();
        let mut checker = records.checker();
        for segment in self.log.reader().files().segments().iter().rev() {
            let matches = |record: &MessageRecord<'_>, _: &[u8]| record.store_timestamp != 0 && matches(record);
            if records.with_record(&mut checker, segment.base(), matches)? == Some(true) {
                return Ok(Some(segment.base()));
            }
        }
        Ok(None)
    }

    /// Removes the units of the records from `at` on, and returns whether there were any.
    fn cut_queues(&self, at: u64) -> Result<bool, StoreError> {
        let mut has_cut = false;
        for queue in self.queues.all().into_iter().filter(|queue| queue.max_physical_offset() > at as i64) {
            let last = queue.max_offset() - 1;
            if let Some(unit) = queue.unit_at(last)? {
                self.former_ends.lock().push(FormerEnd::of(&queue, last, unit));
            }
            if queue.truncate(at as i64)? {
                // The truncation itself must reach the disk. Otherwise new records take the place of the removed ones,
                // a power cut brings the old units back, and those point into other messages.
                self.queues.note_unsynced(&queue);
                has_cut = true;
            }
        }
        Ok(has_cut)
    }
}

/// Whether the log has the record of a unit.
fn is_unit_of(records: &StoredLog<'_>, queue: &Queue, offset: i64, unit: Unit) -> Result<bool, LogError> {
    let Ok(at) = u64::try_from(unit.physical_offset) else { return Ok(false) };
    let is_its = |record: &MessageRecord<'_>, _: &[u8]| {
        *record.topic == *queue.topic() && record.queue_id == queue.queue_id() && record.queue_offset == offset
    };
    Ok(records.with_record(&mut records.checker(), at, is_its)? == Some(true))
}
