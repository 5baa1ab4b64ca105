//! Scans the log record by record and appends the missing units to the queues.

use std::ops::Range;

use rocketmq_codec::message::MessageRecord;

use super::Recovery;
use super::losses::{Losses, identify};
use super::units::{PendingUnit, Run, Units};
use crate::StoreError;
use crate::dispatch::Progress;
use crate::error::ignore_disk_full;
use crate::integrity::{Checker, LogCursor, Piece, StoredLog};
use crate::queue::Appended;
use crate::queues::TAILS_LIMIT_BYTES;
use crate::record::has_queue_offset;
use crate::recovery_progress::{RecoveryPhase, Reporter};
use crate::unit::UNIT_BYTES;

mod ahead;

/// The clock is read once per this many bytes of the log.
const REPORT_BYTES: u64 = 1024 * 1024;

/// The parallel scan starts again this far behind damage, because one damaged place is often near another.
const CALM_BYTES: u64 = 1024 * 1024;

/// How a scan ended.
pub(super) struct Scan {
    pub(super) end: u64,
    pub(super) last: Progress,
    pub(super) losses: Losses,
    /// A queue lacks units before one of the records.
    pub(super) gap: bool,
}

/// A scan on its way.
struct Scanner<'a> {
    records: StoredLog<'a>,
    units: Units<'a>,
    /// Whether gaps are filled: the scan started with the log.
    from_first: bool,
    from: u64,
    /// Where the log probably ends.
    until: u64,
    reporter: Reporter<'a>,
    report_at: u64,
    tails_bytes: usize,
    scan: Scan,
}

impl Recovery<'_> {
    /// Scans from a record on. Stops at a gap unless `from_first`. Records up to `dispatched_to` create no queues, see
    /// [`Units`].
    pub(super) fn scan(&self, from: u64, from_first: bool, dispatched_to: i64) -> Result<Scan, StoreError> {
        let records = self.records();
        // The log's end is that of its last file; only unflushed data follows the flushed position.
        let flushed = records.flushed_position().filter(|flushed| *flushed > from);
        let mut scanner = Scanner {
            records,
            units: Units {
                queues: self.queues,
                deleted_topics: self.deleted_topics.all(),
                dispatched_to,
                config: self.config,
            },
            from_first,
            from,
            until: flushed.unwrap_or(self.log.reader().end()),
            reporter: Reporter::new(self.config.on_recovery.as_ref(), self.clock, RecoveryPhase::CommitLog),
            report_at: from,
            tails_bytes: 0,
            scan: Scan { end: from, last: Progress::default(), losses: Losses::default(), gap: false },
        };
        scanner.run()?;
        if !scanner.scan.gap {
            scanner.scan.losses.restore_ends(&scanner.units, &self.former_ends.lock())?;
        }
        Ok(scanner.scan)
    }
}

impl Scanner<'_> {
    /// Scans in parallel where that is possible, and record by record elsewhere.
    fn run(&mut self) -> Result<(), StoreError> {
        self.run_ahead()?;
        let (records, mut run) = (self.records, Run::new());
        let (mut checker, mut resume_at) = (records.checker(), u64::MAX);
        while !self.scan.gap {
            let at = self.scan.end;
            if at >= resume_at {
                self.run_ahead()?;
                resume_at = u64::MAX;
                continue;
            }
            let mut cursor = LogCursor::new(&mut checker, at, records.rule(self.scan.last.store_timestamp));
            let piece = cursor.read(|(record, _)| {
                run.clear();
                self.units.add(record, &mut run)?;
                Ok::<_, StoreError>(self.is_out_of_order(record, &run))
            })?;
            match piece {
                Piece::Record(is_out_of_order) => {
                    // The record is torn, so the log ends before it.
                    if is_out_of_order? {
                        return Ok(());
                    }
                    self.append(&run)?;
                }
                // The blank is written again by the next append.
                Piece::Blank if records.log.files().segment_at(cursor.at).is_none() => return Ok(()),
                Piece::Blank => self.scan.end = cursor.at,
                Piece::Damage(damage) => {
                    resume_at = damage.end + CALM_BYTES;
                    self.pass_damage(&mut checker, damage)?;
                }
                Piece::End => return Ok(()),
            }
        }
        Ok(())
    }

    /// Appends the units of the damaged records that can be identified, and notes the others.
    fn pass_damage(&mut self, checker: &mut Checker<'_>, damage: Range<u64>) -> Result<(), StoreError> {
        let queues = self.units.queues;
        let last_intact = self.scan.last;
        let mut at = damage.start;
        while at < damage.end {
            let readings = checker.readings(at..damage.end)?;
            let Some(end) = readings.first().map(|reading| at + reading.record.len() as u64) else {
                let count = self.records.count_records(checker, at..damage.end)?;
                self.scan.losses.add_unreadable(queues, at..damage.end, count)?;
                break;
            };
            if let Some(record) = identify(&self.units, &readings) {
                let mut run = Run::new();
                self.units.add(&record, &mut run)?;
                self.append(&run)?;
            } else {
                self.scan.losses.add_unreadable(queues, at..end, 1)?;
            }
            at = end;
        }
        // The checkpoint and the clock follow the last record, so that has to be an intact one.
        self.scan.last = last_intact;
        self.scan.end = damage.end;
        self.scan.losses.ranges.push(damage);
        Ok(())
    }

    /// Appends the units of records that follow the last ones.
    fn append(&mut self, run: &Run) -> Result<(), StoreError> {
        let queues = self.units.queues;
        for (queue, pending_unit) in run.units() {
            let PendingUnit { queue_offset, unit, store_timestamp, .. } = *pending_unit;
            if self.scan.losses.explain_gap(queue, queue_offset, unit.physical_offset) {
                // When all is rebuilt, a queue's first offsets may instead have expired with the start of the log.
                let may_begin_anywhere = self.from_first && self.from > 0 && queue.max_offset() == 0;
                if !may_begin_anywhere {
                    self.scan.losses.fill_gap(queues, queue, queue_offset, unit.physical_offset);
                }
            }
            let mut appends = queue.appends();
            match appends.append(queue_offset, unit, store_timestamp, self.from_first) {
                Appended::Gap => {
                    self.scan.gap = true;
                    return Ok(());
                }
                Appended::Added => {
                    // On a full disk it stays in memory.
                    if queues.tail_grew(queue, &appends.end()) && queues.health.writable().is_ok() {
                        ignore_disk_full(queues.write_long_tail(queue).map_err(Into::into))?;
                    }
                    self.tails_bytes += UNIT_BYTES;
                }
                Appended::Repeat | Appended::Impossible => {}
            }
        }
        (self.scan.end, self.scan.last) = (run.end, run.last);
        if self.tails_bytes >= TAILS_LIMIT_BYTES {
            ignore_disk_full(queues.write_tails())?;
            self.tails_bytes = 0;
        }
        if self.scan.end >= self.report_at {
            self.reporter.at(self.scan.end - self.from, self.until.max(self.scan.end) - self.from);
            self.report_at = self.scan.end + REPORT_BYTES;
        }
        Ok(())
    }

    /// Whether a possibly unflushed record has a queue offset that its queue cannot have assigned. No checksum covers
    /// that field, and a torn write may have lost it.
    fn is_out_of_order(&self, record: &MessageRecord<'_>, run: &Run) -> bool {
        let may_be_torn =
            !self.records.was_clean && self.records.flushed_position().is_some() && !self.records.is_on_disk(record);
        if !may_be_torn {
            return false;
        }
        let Some((queue, pending_unit)) = run.units().next() else { return false };
        let is_own_queue = has_queue_offset(record.sys_flag) && *queue.topic() == *record.topic;
        if !is_own_queue {
            return false;
        }
        let next_offset = queue.max_offset();
        // A queue without units may start anywhere.
        if next_offset <= 0 || pending_unit.queue_offset == next_offset {
            return false;
        }
        !self.scan.losses.explain_gap(queue, pending_unit.queue_offset, record.physical_offset)
    }
}
