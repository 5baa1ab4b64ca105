//! Finds the records of a lite topic, and reads them. It holds no lock while it waits for a file.

use std::ops::Range;

use rocketmq_codec::Refusal;
use rocketmq_codec::message::RecordParts;
use rocketmq_store::LitePlace;
use twox_hash::XxHash3_64 as Hash;

use super::Lite;
use super::topic::Span;
use crate::error::store_error;
use crate::index::Entry;
use crate::lanes::blocking::{check_may_block, check_may_read, would_block};

/// How many missing messages in a row one read passes.
const MAX_MISSING: i64 = 1_024;

/// The index's horizon at a position of the log.
pub(super) fn horizon(position: i64) -> u32 {
    u32::try_from(position >> 20).unwrap_or(u32::MAX - 1)
}

fn key(LitePlace { parent, name, offset }: LitePlace<'_>) -> u64 {
    let seed = Hash::oneshot_with_seed(offset.cast_unsigned(), parent.as_bytes());
    Hash::oneshot_with_seed(seed, name.as_bytes())
}

pub(super) fn index_entry(place: LitePlace<'_>, position: i64) -> Entry {
    Entry { key: key(place), position, until: horizon(position) + 1 }
}

/// A lite topic as it was when the reader was made.
pub(crate) struct LiteReader<'a> {
    lite: &'a Lite,
    parent: &'a str,
    name: &'a str,
    pub(crate) span: Span,
}

/// How much a read may take.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) count: usize,
    /// For the whole buffer. The first record of an empty one may be larger.
    pub(crate) bytes: usize,
    /// For an event loop: it reads no file of the index, no archive, and no record before this position.
    pub(crate) recent_from: Option<i64>,
}

#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) offset: i64,
    pub(crate) position: i64,
    /// Where it is in the buffer.
    pub(crate) record: Range<usize>,
}

/// Why a read has not returned the next message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Stop {
    /// There is none, or the limits are reached.
    #[default]
    Done,
    /// It may have to come from the disk.
    Old,
    /// It is at this position, which a failover may still truncate.
    Unconfirmed(i64),
}

#[derive(Debug, Default)]
pub(crate) struct Read {
    /// How many before the first one have expired, or are damaged.
    pub(crate) missing: i64,
    /// Consecutive.
    pub(crate) messages: Vec<Message>,
    pub(crate) stop: Stop,
    /// The next message has no room in the buffer.
    pub(crate) is_full: bool,
}

impl Lite {
    pub(crate) fn reader<'a>(&'a self, parent: &'a str, name: &'a str, span: Span) -> LiteReader<'a> {
        LiteReader { lite: self, parent, name, span }
    }
}

impl LiteReader<'_> {
    fn place(&self, offset: i64) -> LitePlace<'_> {
        LitePlace { parent: self.parent, name: self.name, offset }
    }

    /// The first position from `from` on that the index has for an offset, and that `is_it`.
    fn find(
        &self,
        (offset, from): (i64, i64),
        reads_files: bool,
        mut is_it: impl FnMut(i64) -> Result<bool, Refusal>,
    ) -> Result<Option<i64>, Refusal> {
        let (key, mut positions) = (key(self.place(offset)), Vec::new());
        let mut first = |positions: &mut Vec<i64>| {
            let mut candidates = positions.drain(..).filter(|position| *position >= from);
            candidates
                .find_map(|position| is_it(position).map(|is_it| is_it.then_some(position)).transpose())
                .transpose()
        };
        self.lite.index.lock().find_in_memory(key, &mut positions);
        let mut found = first(&mut positions)?;
        // Memory first: what leaves it meanwhile is in a file by then.
        let runs =
            if found.is_none() && reads_files { self.lite.index.lock().runs_after(horizon(from)) } else { Vec::new() };
        for run in runs.iter().filter(|run| run.may_have(key)) {
            check_may_block()?;
            let unreadable = |error| Refusal::system_error(format_args!("the index in lite/ cannot be read: {error}"));
            run.find(key, &mut positions).map_err(unreadable)?;
            found = first(&mut positions)?;
            if found.is_some() {
                break;
            }
        }
        Ok(found)
    }

    /// Appends the record at a position if it is readable, and is the message at `offset`. The index may be outdated.
    fn copy(&self, offset: i64, position: i64, out: &mut Vec<u8>) -> Result<bool, Refusal> {
        check_may_read(&self.lite.store, position)?;
        let start = out.len();
        let is_it = self.lite.store.record_at(position, out).map_err(store_error)?
            && RecordParts::of(&out[start..]).is_ok_and(|record| LitePlace::of(&record) == Some(self.place(offset)));
        out.truncate(if is_it { out.len() } else { start });
        Ok(is_it)
    }

    /// Appends the records from an offset on.
    pub(crate) fn read(&mut self, from: i64, limits: Limits, out: &mut Vec<u8>) -> Result<Read, Refusal> {
        let (mut read, confirmed) = (Read::default(), self.lite.waiters.confirmed());
        let (mut offset, mut after) = (from.max(self.span.first), self.span.first_position);
        read.missing = offset - from;
        let (mut passed, log_start) = (0, self.lite.store.min_physical_offset());
        while offset < self.span.next && read.messages.len() < limits.count && passed < MAX_MISSING {
            let (start, lowest) = (out.len(), after.max(limits.recent_from.map_or(0, |recent| recent.max(log_start))));
            let found = self.find((offset, lowest), limits.recent_from.is_none(), |at| self.copy(offset, at, out));
            // A recent record has been evicted.
            let found = if limits.recent_from.is_some() && would_block(&found) { None } else { found? };
            match found {
                Some(position) if position >= confirmed || start > 0 && out.len() > limits.bytes => {
                    read.stop = if position >= confirmed { Stop::Unconfirmed(position) } else { Stop::Done };
                    read.is_full = position < confirmed;
                    out.truncate(start);
                    break;
                }
                Some(position) => {
                    read.messages.push(Message { offset, position, record: start..out.len() });
                    (offset, after) = (offset + 1, position);
                }
                None if limits.recent_from.is_some() => {
                    read.stop = Stop::Old;
                    break;
                }
                None if !read.messages.is_empty() => break,
                None => {
                    let next = self.min_offset()?.max(offset + 1);
                    (read.missing, offset, passed) = (read.missing + next - offset, next, passed + 1);
                }
            }
        }
        Ok(read)
    }

    /// The offset of the first message that retention has left.
    pub(crate) fn min_offset(&mut self) -> Result<i64, Refusal> {
        let start = self.lite.store.readable_from(self.parent);
        if self.span.first_position >= start {
            return Ok(self.span.first);
        }
        let first = self.first_from(start)?;
        // A slave's cutoff may go back.
        if self.lite.serving_since().is_some()
            && let state = &mut *self.lite.state.lock()
            && let Some(span) = state.span(self.parent, self.name)
            && span.first_position == self.span.first_position
            && first < span.next
        {
            let (parent, _) = state.parent(self.parent);
            parent.raise_start(self.name, first, start, |group| self.lite.meta.groups.is_wildcard(group));
        }
        (self.span.first, self.span.first_position) = (first, start);
        Ok(first)
    }

    /// The offset of the first message that was stored at or after a time, in milliseconds since the epoch.
    pub(crate) fn first_at(&mut self, time_ms: i64) -> Result<i64, Refusal> {
        check_may_block()?;
        self.min_offset()?;
        self.first_from(self.lite.store.position_at(self.parent, time_ms).map_err(store_error)?)
    }

    /// The offset of the first message at or after a position of the log.
    pub(crate) fn first_from(&self, position: i64) -> Result<i64, Refusal> {
        let Span { first: mut low, next: mut high, first_position, last_position } = self.span;
        if position <= first_position || position > last_position {
            return Ok(if position <= first_position { low } else { high });
        }
        check_may_block()?;
        while low < high {
            let middle = low + (high - low) / 2;
            let is_reached = match self.stamp(middle)? {
                Some((at, _)) => at >= position,
                // It has expired, unless its record is damaged: that must not hide those before it.
                None => self.find((middle, position), true, |_| Ok(true))?.is_some(),
            };
            if is_reached { high = middle } else { low = middle + 1 }
        }
        Ok(low)
    }

    /// Position and store time of the message at an offset, if it is readable.
    pub(crate) fn stamp(&self, offset: i64) -> Result<Option<(i64, i64)>, Refusal> {
        let mut record = Vec::new();
        if !(self.span.first..self.span.next).contains(&offset) {
            return Ok(None);
        }
        let found = self.find((offset, self.span.first_position), true, |at| self.copy(offset, at, &mut record))?;
        Ok(found.zip(RecordParts::of(&record).ok().map(|record| record.store_timestamp())))
    }
}
