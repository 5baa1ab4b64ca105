//! One pass over the whole commit log of a stopped store, as recovery reads it.

use std::ops::Range;

use rocketmq_codec::message::{MessageRecord, RecordParts};
use rocketmq_log::{LogError, LogReader};

use crate::StoreError;
use crate::integrity::{LogCursor, Piece, StoredLog, is_filler};

const CHUNK_BYTES: u64 = 64 * 1024;
/// How often progress is reported.
const PROGRESS_BYTES: u64 = 4 * 1024 * 1024;

/// What the pass has come to.
pub(super) enum Seen<'a> {
    /// An intact record and its bytes.
    Record(&'a MessageRecord<'a>, &'a [u8]),
    /// With what is wrong at its start.
    Damage(Range<u64>, String),
    /// The part of the log for which there is no valid file.
    MissingFiles(Range<u64>),
    /// The first byte after the end of the log that is not zero.
    Leftover(u64),
}

/// Calls `see` for everything in the log, in order, and `progress` with the bytes done. Returns where the log ends.
pub(super) fn read_log(
    stored: &StoredLog<'_>,
    mut progress: impl FnMut(u64),
    mut see: impl FnMut(Seen<'_>) -> Result<(), StoreError>,
) -> Result<u64, StoreError> {
    let (files, mut checker) = (stored.log.files(), stored.checker());
    let Some(first) = files.first_offset() else { return Ok(0) };
    let mut cursor = LogCursor::new(&mut checker, first, stored.rule(0));
    let (mut end, mut reported) = (first, first);
    while cursor.at < stored.log.end() {
        let at = cursor.at;
        if at - reported >= PROGRESS_BYTES {
            progress(at - first);
            reported = at;
        }
        if files.segment_at(at).is_none() {
            let next = files.segments().iter().map(|segment| segment.base()).find(|base| *base > at);
            cursor.at = next.unwrap_or(stored.log.end());
            see(Seen::MissingFiles(at..cursor.at))?;
            continue;
        }
        let piece = cursor.read(|(record, bytes)| {
            if RecordParts::of(bytes).is_ok_and(|parts| is_filler(&parts)) {
                see(Seen::Damage(at..at + bytes.len() as u64, "a filler for what the master had lost".to_owned()))
            } else {
                see(Seen::Record(record, bytes))
            }
        })?;
        match piece {
            Piece::Record(seen) => seen?,
            Piece::Damage(damage) => see(Seen::Damage(damage.clone(), cursor.checker.defect(damage)?))?,
            Piece::Blank => continue,
            Piece::End => break,
        }
        end = cursor.at;
    }
    if let Some(position) = first_byte_set(stored.log, cursor.at)? {
        see(Seen::Leftover(position))?;
    }
    progress(stored.log.end() - first);
    Ok(end)
}

fn first_byte_set(log: &LogReader, from: u64) -> Result<Option<u64>, LogError> {
    let mut reader = log.cursor();
    for segment in log.files().segments().iter().filter(|it| it.base() + log.files().segment_bytes() > from) {
        let file_end = data_end(log, segment.base())?;
        let mut at = segment.base().max(from);
        while at < file_end {
            let len = CHUNK_BYTES.min(file_end - at);
            let set = reader.with_bytes(at, len as usize, |bytes| bytes.iter().position(|byte| *byte != 0))?;
            if let Some(index) = set.flatten() {
                return Ok(Some(at + index as u64));
            }
            at += len;
        }
    }
    Ok(None)
}

/// A position in the file at `base` after which it is known to have only zeros. Reading them would take seconds.
fn data_end(log: &LogReader, base: u64) -> Result<u64, LogError> {
    let (mut low, mut high) = (base, base + log.files().segment_bytes());
    while high - low > CHUNK_BYTES {
        let middle = low + (high - low) / 2;
        if log.files().may_have_data(middle)? { low = middle } else { high = middle }
    }
    Ok(high)
}
