//! Iterates over the records of a commit log that may be corrupt anywhere.

use rocketmq_codec::i32_at;
use rocketmq_codec::message::{BLANK_MAGIC, MessageRecord, RecordError, decode_record};
use rocketmq_log::{Cursor, LogError, LogReader};

use crate::record::find_record;

/// An item found by the walk.
pub(super) enum WalkEvent<'a> {
    /// A record and its bytes; it is at its `physical_offset` and its lengths are consistent.
    Record(&'a MessageRecord<'a>, &'a [u8]),
    /// Corrupt bytes, with a description. The walk continues after them.
    Fault { at: u64, what: String },
    /// Bytes after the last record that are not zero.
    Tail { at: u64 },
}

const CHUNK_BYTES: u64 = 64 * 1024;
/// How often progress is reported.
const PROGRESS_BYTES: u64 = 4 * 1024 * 1024;

/// Calls `found` for everything in the log, in order, and `progress` with the bytes done. Returns the end of the last record.
pub(super) fn walk(
    log: &LogReader,
    mut progress: impl FnMut(u64),
    mut found: impl FnMut(WalkEvent<'_>) -> Result<(), crate::StoreError>,
) -> Result<u64, crate::StoreError> {
    let Some(first) = log.files().first_offset() else { return Ok(0) };
    let mut reader = log.cursor();
    let (mut at, mut end, mut told) = (first, first, first);
    while at < reader.end() {
        if at - told >= PROGRESS_BYTES {
            progress(at - first);
            told = at;
        }
        let file_end = reader.next_segment(at);
        if log.files().segment_at(at).is_none() {
            let next =
                log.files().segments().iter().map(|segment| segment.base()).find(|base| *base > at).unwrap_or(at);
            found(WalkEvent::Fault { at, what: format!("the file is missing; the next one begins at {next}") })?;
            at = next;
            continue;
        }
        match probe(&mut reader, at, file_end, &mut found)? {
            Probe::Whole(size) => {
                at += size;
                end = at;
            }
            Probe::Blank(length) => {
                if length != file_end - at {
                    let what = format!("blank record of {length} bytes, {} are left in the file", file_end - at);
                    found(WalkEvent::Fault { at, what })?;
                }
                at = file_end;
            }
            Probe::Wrong(why) => match next_record(log, &mut reader, at + 1)? {
                Some(next) => {
                    found(WalkEvent::Fault { at, what: format!("{why}; the next record begins at {next}") })?;
                    at = next;
                }
                None => {
                    if let Some(at) = first_byte_set(log, &mut reader, at)? {
                        found(WalkEvent::Tail { at })?;
                    }
                    break;
                }
            },
        }
    }
    progress(reader.end() - first);
    Ok(end)
}

enum Probe {
    Whole(u64),
    Blank(u64),
    Wrong(String),
}

fn probe(
    reader: &mut Cursor<'_>,
    at: u64,
    file_end: u64,
    found: &mut impl FnMut(WalkEvent<'_>) -> Result<(), crate::StoreError>,
) -> Result<Probe, crate::StoreError> {
    let size = match head(reader, at)? {
        Some((size, BLANK_MAGIC)) => return Ok(Probe::Blank(u64::try_from(size).unwrap_or(0))),
        Some((size, _)) => u64::try_from(size).unwrap_or(0),
        None => return Ok(Probe::Wrong("fewer than 8 bytes are left".to_owned())),
    };
    if size < 8 || at + size > file_end {
        return Ok(Probe::Wrong(format!("no record: length {size}")));
    }
    let look = reader.with_bytes(at, size as usize, |bytes| {
        let mut bad_crc = None;
        let decoded = decode_record(bytes, true).or_else(|error| match error {
            RecordError::Crc { .. } => {
                bad_crc = Some(error.to_string());
                decode_record(bytes, false)
            }
            other => Err(other),
        });
        let record = match decoded {
            Err(error) => return Ok(Probe::Wrong(format!("no record: {error}"))),
            Ok((record, _)) if record.physical_offset != at as i64 => {
                return Ok(Probe::Wrong(format!("a record that belongs to {}", record.physical_offset)));
            }
            Ok((record, _)) => record,
        };
        if let Some(what) = bad_crc {
            found(WalkEvent::Fault { at, what })?;
        }
        found(WalkEvent::Record(&record, bytes))?;
        Ok(Probe::Whole(size))
    })?;
    look.unwrap_or_else(|| Ok(Probe::Wrong("the record leaves its file".to_owned())))
}

fn head(reader: &mut Cursor<'_>, at: u64) -> Result<Option<(i32, i32)>, LogError> {
    let head = reader.with_bytes(at, 8, |bytes| Some((i32_at(bytes, 0)?, i32_at(bytes, 4)?)))?;
    Ok(head.flatten())
}

/// The first position at or after `from` with a record whose stored physical offset matches it.
fn next_record(log: &LogReader, reader: &mut Cursor<'_>, from: u64) -> Result<Option<u64>, LogError> {
    for segment in log.files().segments() {
        let file_end = data_end(log, segment.base())?;
        let is_record = |reader: &mut Cursor<'_>, at| {
            let size = head(reader, at)?.and_then(|(size, _)| usize::try_from(size).ok()).unwrap_or(0);
            Ok(reader.with_bytes(at, size, |bytes| decode_record(bytes, false).is_ok())? == Some(true))
        };
        if let Some(found) = find_record(reader, segment.base().max(from), file_end, is_record)? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

fn first_byte_set(log: &LogReader, reader: &mut Cursor<'_>, from: u64) -> Result<Option<u64>, LogError> {
    for segment in log.files().segments() {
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
