//! Finds out whether a position of the log is damaged, and how far the damage reaches.

use std::ops::Range;

use rocketmq_log::LogError;

use super::findings::DamagedRange;
use super::{Checker, Integrity};

/// The first distance at which an earlier record is looked for.
const NEAR_BYTES: u64 = 4_096;

/// What a position of the log belongs to.
pub(crate) enum Located {
    /// An intact record or blank that ends here.
    Intact(u64),
    Damaged(Range<i64>, DamagedRange),
}

impl Integrity {
    /// Reads on from the start of a record, or of what should be one.
    pub(crate) fn step(&self, checker: &mut Checker<'_>, at: u64) -> Result<Located, LogError> {
        match checker.end_of(at)? {
            Some(end) => Ok(Located::Intact(end)),
            None => self.locate(checker, at),
        }
    }

    /// The start of the record, blank or damage that has a position of the log.
    pub(crate) fn boundary(&self, position: u64) -> Result<u64, LogError> {
        let mut checker = self.checker();
        let file_start = position - position % self.log.files().segment_bytes();
        let mut at = start_before(&mut checker, file_start, position)?;
        loop {
            let end = match checker.end_of(at)? {
                Some(end) => end,
                None => damage_end(&mut checker, at)?,
            };
            if end > position || end <= at {
                return Ok(at);
            }
            at = end;
        }
    }

    /// Looks at a position that is in the log, and notes the damage if there is any.
    fn locate(&self, checker: &mut Checker<'_>, position: u64) -> Result<Located, LogError> {
        if let Some((range, known)) = self.findings.0.lock().range_at(position as i64) {
            return Ok(Located::Damaged(range, known));
        }
        let file_end = checker.log.next_segment(position);
        let file_start = file_end - self.log.files().segment_bytes();
        let (mut at, mut before) = (start_before(checker, file_start, position)?, None);
        loop {
            if let Some(end) = checker.end_of(at)? {
                if end > position {
                    return Ok(Located::Intact(end));
                }
                (before, at) = (Some(at), end);
                continue;
            }
            let end = damage_end(checker, at)?;
            // Retention may have deleted the file meanwhile.
            if at < self.log.start() {
                return Ok(Located::Intact(file_end));
            }
            if end > position {
                let neighbor = checker.with_record(before.unwrap_or(end) as i64, |record| record.store_timestamp())?;
                let found = DamagedRange { end: end as i64, store_timestamp: neighbor.unwrap_or(1), lost: None };
                let mut state = self.findings.0.lock();
                state.ranges.insert(at as i64, found.clone());
                state.wake();
                return Ok(Located::Damaged(at as i64..found.end, found));
            }
            at = end;
        }
    }

    pub(crate) fn is_damaged_at(&self, checker: &mut Checker<'_>, position: i64) -> Result<bool, LogError> {
        let at = u64::try_from(position).ok().filter(|at| (self.log.start()..checker.log.end()).contains(at));
        Ok(matches!(at.map(|at| self.locate(checker, at)).transpose()?, Some(Located::Damaged(..))))
    }
}

/// Where the damage that begins at `at` ends: at the next intact record, or with its file or the log.
fn damage_end(checker: &mut Checker<'_>, at: u64) -> Result<u64, LogError> {
    let limit = checker.log.next_segment(at).min(checker.log.end());
    Ok(checker.find_intact(at + 1, limit)?.unwrap_or(limit))
}

/// The start of an intact record at or not far before a position, or else of its file.
fn start_before(checker: &mut Checker<'_>, file_start: u64, position: u64) -> Result<u64, LogError> {
    let (mut until, mut distance) = (position, NEAR_BYTES);
    while until > file_start {
        let from = until.saturating_sub(distance).max(file_start);
        if let Some(found) = checker.find_intact(from, until)? {
            return Ok(found);
        }
        (until, distance) = (from, distance * 2);
    }
    Ok(file_start)
}
