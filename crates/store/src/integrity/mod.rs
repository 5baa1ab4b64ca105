//! Finds damage in what is read from disk.
//!
//! A read [checks](check) each record against its body's CRC and [our checksum](checksums) of the rest. It cannot tell
//! whether the record or its queue entry is wrong, so it only notes a [suspect](findings). The store's owner has the
//! suspects [examined](crate::MessageStore::examine_suspects) and repaired.
//! One [cursor] steps through the log with these checks: that of a [running store](locate), and for recovery and the
//! offline tools a [stored log](stored).

mod check;
mod checksums;
mod cursor;
mod entries;
pub(crate) mod filler;
mod findings;
mod known;
mod locate;
mod remains;
mod stored;

use std::time::Duration;

use rocketmq_codec::message::RecordParts;
use rocketmq_log::{LogError, LogReader};

use crate::StoreError;
use crate::queue::Queue;
use crate::unit::{QueueEntry, Unit};

pub(crate) use check::{Checker, is_blank, offset_in, written};
pub(crate) use checksums::{Checksums, Slots, StoredChecksums};
pub(crate) use cursor::{EndRule, LogCursor, Piece};
pub(crate) use entries::{describe_messages, messages_between};
pub(crate) use filler::{is_filler, listed as listed_in_filler};
pub use findings::{Damage, DamageCounts};
pub(crate) use findings::{Findings, Suspect};
pub(crate) use known::{DamageFile, Unidentified};
pub(crate) use locate::AtDamage;
pub(crate) use remains::Reading;
pub(crate) use stored::StoredLog;

/// What the checks of one store work with.
#[derive(Debug)]
pub(crate) struct Integrity {
    pub(crate) log: LogReader,
    pub(crate) checksums: Checksums,
    pub(crate) findings: Findings,
    file: DamageFile,
    delay_levels: Vec<Duration>,
}

impl Integrity {
    pub(crate) fn new(log: LogReader, checksums: Checksums, file: DamageFile, delay_levels: &[Duration]) -> Self {
        Self { log, checksums, findings: Findings::default(), file, delay_levels: delay_levels.to_vec() }
    }

    /// For the records that are in the log now.
    pub(crate) fn checker(&self) -> Checker<'_> {
        Checker::new(self.log.cursor(), self.checksums.cursor(), &self.delay_levels)
    }

    /// Follows a truncation of the log at `end`, before that happens. The `last` record gets its checksum again, and so becomes the one
    /// by which the next start recognizes the log. A damaged one keeps the checksum that shows it.
    pub(crate) fn cut(&self, last: i64, end: i64) -> Result<(), LogError> {
        let is_intact = self.checker().with_record(last, |_| ())?.is_some();
        self.findings.cut(end);
        self.checksums.cut(if is_intact { last } else { end } as u64)
    }

    /// Runs `look` on the record that starts at a position of the log; `None` if none does, or it is lost.
    ///
    /// # Errors
    /// [`StoreError::Repairing`] if it is damaged and may come back.
    pub(crate) fn with_record<R>(
        &self,
        checker: &mut Checker<'_>,
        position: i64,
        look: impl FnOnce(&RecordParts<'_>) -> R,
    ) -> Result<Option<R>, StoreError> {
        let seen = checker.with_record(position, look)?;
        if seen.is_none() {
            self.note_missing(checker, position)?;
        }
        Ok(seen)
    }

    /// No intact record starts at a position, which may come from a client.
    pub(crate) fn note_missing(&self, checker: &mut Checker<'_>, position: i64) -> Result<(), StoreError> {
        let is_suspect = position >= self.log.start() as i64 && checker.had_record_at(position)?;
        if is_suspect { self.findings.meet(Suspect::Record(position), Some(position)) } else { Ok(()) }
    }

    /// Checks an entry for a caller that may not read its record.
    ///
    /// # Errors
    /// [`StoreError::Repairing`] if it is wrong and may be repaired.
    pub(crate) fn check_entry(
        &self,
        checker: &mut Checker<'_>,
        queue: &Queue,
        entry: &QueueEntry,
    ) -> Result<(), StoreError> {
        let QueueEntry { queue_offset, physical_offset, size, tags_code } = *entry;
        let (place, unit) = ((queue, queue_offset), Unit { physical_offset, size, tags_code });
        if checker.trusts(place, unit)? || self.is_expired(place, unit)? {
            return Ok(());
        }
        self.findings.meet(Suspect::entry(queue, queue_offset), Some(physical_offset))
    }

    /// Whether a unit's record was deleted with its file. A queue's min offset follows the log only after a while. A unit that points
    /// before the log while its predecessor points into it is damaged.
    pub(crate) fn is_expired(&self, (queue, offset): (&Queue, i64), unit: Unit) -> Result<bool, LogError> {
        let is_before = |unit: Unit| (0..self.log.start() as i64).contains(&unit.physical_offset);
        Ok(is_before(unit) && queue.unit_at(offset - 1)?.is_none_or(is_before))
    }
}
