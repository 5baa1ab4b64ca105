//! `timerlog/`: a unit for each message in the wheel, linked to the one before in the same slot (`store/timer/TimerLog.java`).
//!
//! ```text
//! 0      4       12      16         24        28               36       40            44         52
//! | size | before | magic | written  | delay   | physical offset | size   | hash of topic | reserved |   big endian
//! | i32  | i64    | i32   | i64 (ms) | i32 (ms)| i64             | i32    | i32           | i64      |
//! ```

use std::path::PathBuf;
use std::sync::Arc;

use rocketmq_env::Fs;
use rocketmq_log::{Appender, Cursor, LogError, Segments, Space};

pub(super) const DAMAGED_LOG: &str = "the timer log is damaged";
pub(super) const UNIT_BYTES: usize = 52;
const BLANK_BYTES: usize = 16;
/// Magic of the padding at the end of a file.
const BLANK_MAGIC: i32 = 0xCBD4_3194_u32.cast_signed();

/// Bits of [`Unit::magic`].
pub(super) mod magic {
    pub(crate) const DEFAULT: i32 = 1;
    /// It is not the time of delivery yet: the message is put into the timer topic again.
    pub(crate) const ROLL: i32 = 2;
    /// It recalls another message of its slot.
    pub(crate) const DELETE: i32 = 4;
    /// Re-added from a partly delivered slot. Apache's broker ignores this bit.
    pub(crate) const REST: i32 = 8;
    /// All bits that Apache accepts.
    pub(super) const KNOWN: i32 = 0xF;
}

/// A message in the wheel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Unit {
    /// Where the unit before it in its slot is; -1 for the first.
    pub(super) before: i64,
    pub(super) magic: i32,
    /// Start of the slot in which this was written, milliseconds since the epoch.
    pub(super) written_ms: i64,
    /// From there to its own slot.
    pub(super) delay_ms: i32,
    /// Where its record is in the commit log.
    pub(super) physical_offset: i64,
    pub(super) size: i32,
    /// Java hash of the topic that it is for.
    pub(super) topic_hash: i32,
}

impl Unit {
    /// Begin of its slot.
    pub(super) fn due_ms(&self) -> i64 {
        self.written_ms.saturating_add(self.delay_ms.into())
    }

    /// Its contribution to the count of waiting messages.
    pub(super) fn count(&self) -> i32 {
        if self.magic & magic::DELETE == 0 { 1 } else { -1 }
    }

    fn encode(&self) -> [u8; UNIT_BYTES] {
        let mut bytes = [0; UNIT_BYTES];
        bytes[..4].copy_from_slice(&(UNIT_BYTES as i32).to_be_bytes());
        bytes[4..12].copy_from_slice(&self.before.to_be_bytes());
        bytes[12..16].copy_from_slice(&self.magic.to_be_bytes());
        bytes[16..24].copy_from_slice(&self.written_ms.to_be_bytes());
        bytes[24..28].copy_from_slice(&self.delay_ms.to_be_bytes());
        bytes[28..36].copy_from_slice(&self.physical_offset.to_be_bytes());
        bytes[36..40].copy_from_slice(&self.size.to_be_bytes());
        bytes[40..44].copy_from_slice(&self.topic_hash.to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let long = |at: usize| bytes.get(at..)?.first_chunk().map(|bytes| i64::from_be_bytes(*bytes));
        let int = |at: usize| bytes.get(at..)?.first_chunk().map(|bytes| i32::from_be_bytes(*bytes));
        let unit = Self {
            before: long(4)?,
            magic: int(12)?,
            written_ms: long(16)?,
            delay_ms: int(24)?,
            physical_offset: long(28)?,
            size: int(36)?,
            topic_hash: int(40)?,
        };
        (int(0)? == UNIT_BYTES as i32 && unit.magic | magic::KNOWN == magic::KNOWN).then_some(unit)
    }
}

/// The log. Units are buffered and written together.
#[derive(Debug)]
pub(super) struct TimerLog {
    files: Appender,
    /// What follows the end of `files`.
    unwritten: Vec<u8>,
}

impl TimerLog {
    /// Opens the existing files. The log ends with its last file until [`cut`](TimerLog::cut) sets the real end.
    pub(super) fn open(fs: Arc<dyn Fs>, directory: PathBuf, file_bytes: u64) -> Result<Self, LogError> {
        let open = || Segments::open(Arc::clone(&fs), directory.clone(), file_bytes);
        let segments = match open() {
            // Truncated, incomplete, or written with another `mappedFileSizeTimerLog`. Recovery rebuilds a log that is missing.
            Err(
                error @ (LogError::SegmentLength { .. }
                | LogError::SegmentMissing { .. }
                | LogError::SegmentName { .. }),
            ) => {
                let remove = |files: Vec<rocketmq_env::DirEntry>| {
                    let mut segments = files.iter().filter(|file| file.name.to_string_lossy().parse::<u64>().is_ok());
                    segments.try_for_each(|file| fs.remove_file(&directory.join(&file.name)))
                };
                fs.read_dir(&directory).and_then(remove).or(Err(error))?;
                open()?
            }
            opened => opened?,
        };
        let files = Appender::new(segments, Space::AsWritten);
        Ok(Self { files, unwritten: Vec::new() })
    }

    pub(super) fn start(&self) -> i64 {
        self.files.reader().files().first_offset().unwrap_or_default() as i64
    }

    /// Where the next unit goes.
    pub(super) fn end(&self) -> i64 {
        (self.files.reader().end() + self.unwritten.len() as u64) as i64
    }

    /// Adds a unit and returns where it is, once [`write_out`](TimerLog::write_out) was called.
    pub(super) fn push(&mut self, unit: &Unit) -> i64 {
        let file_bytes = self.files.reader().files().segment_bytes();
        let rest = file_bytes - self.end() as u64 % file_bytes;
        if rest < (UNIT_BYTES + BLANK_BYTES) as u64 {
            let mut blank = [0; UNIT_BYTES + BLANK_BYTES];
            blank[..4].copy_from_slice(&(rest as i32).to_be_bytes());
            blank[12..16].copy_from_slice(&BLANK_MAGIC.to_be_bytes());
            self.unwritten.extend_from_slice(blank.get(..rest as usize).unwrap_or_default());
        }
        let at = self.end();
        self.unwritten.extend_from_slice(&unit.encode());
        at
    }

    /// Writes what was added, so that it can be read and outlives the process. After an error it can be called again.
    pub(super) fn write_out(&mut self) -> Result<(), LogError> {
        self.files.append(&self.unwritten)?;
        self.files.publish();
        self.unwritten.clear();
        Ok(())
    }

    /// Makes what was written from `from` on durable.
    pub(super) fn sync(&self, from: i64) -> Result<(), LogError> {
        self.files.reader().files().sync(from as u64, self.files.reader().end())
    }

    pub(super) fn reader(&self) -> Cursor<'_> {
        self.files.reader().cursor()
    }

    /// The first unit at or after `at`, with its position; `None` at the end of the valid data.
    pub(super) fn next(&self, reader: &mut Cursor<'_>, mut at: i64) -> Result<Option<(i64, Unit)>, LogError> {
        loop {
            if let Some(unit) = unit_at(reader, at)? {
                return Ok(Some((at, unit)));
            }
            let is_blank = |bytes: &[u8]| bytes.get(12..) == Some(BLANK_MAGIC.to_be_bytes().as_slice());
            if reader.with_bytes(at as u64, BLANK_BYTES, is_blank)? != Some(true) {
                return Ok(None);
            }
            at = reader.next_segment(at as u64) as i64;
        }
    }

    /// Ends the log at `end`.
    pub(super) fn cut(&mut self, end: i64) -> Result<(), LogError> {
        self.unwritten.clear();
        self.files.truncate(end as u64)
    }

    /// Removes files whose last message is gone from the commit log (`MappedFileQueue#deleteExpiredFileByOffsetForTimerLog`), up to the
    /// first unit that is `in_use`.
    pub(super) fn remove_expired(&self, min_physical_offset: i64, in_use: impl Fn() -> i64) -> Result<(), LogError> {
        let file_bytes = self.files.reader().files().segment_bytes();
        let last_unit = (file_bytes - BLANK_BYTES as u64) / UNIT_BYTES as u64 * UNIT_BYTES as u64 - UNIT_BYTES as u64;
        let mut start = self.start() as u64;
        while start + file_bytes <= self.files.reader().end() {
            let last = unit_at(&mut self.reader(), (start + last_unit) as i64)?;
            if last.is_none_or(|last| last.physical_offset >= min_physical_offset)
                || (start + file_bytes) as i64 > in_use()
            {
                break;
            }
            start += file_bytes;
            self.files.reader().files().remove_before(start)?;
        }
        Ok(())
    }
}

/// The unit at that place, if there is one.
pub(super) fn unit_at(reader: &mut Cursor<'_>, at: i64) -> Result<Option<Unit>, LogError> {
    let Ok(at) = u64::try_from(at) else { return Ok(None) };
    Ok(reader.with_bytes(at, UNIT_BYTES, Unit::decode)?.flatten())
}

#[cfg(test)]
mod tests {
    use rocketmq_env::OsFs;
    use tempfile::TempDir;

    use super::*;

    fn unit(number: i64) -> Unit {
        let magic = magic::DEFAULT;
        Unit {
            before: number - 1,
            magic,
            written_ms: 7,
            delay_ms: 3,
            physical_offset: number,
            size: 100,
            topic_hash: 5,
        }
    }

    fn units(log: &TimerLog) -> Vec<(i64, i64)> {
        let (mut found, mut at, mut reader) = (Vec::new(), 0, log.reader());
        while let Some((place, unit)) = log.next(&mut reader, at).unwrap() {
            found.push((place, unit.physical_offset));
            at = place + UNIT_BYTES as i64;
        }
        found
    }

    #[test]
    fn units_fill_files_up_to_a_blank_of_sixteen_bytes_and_are_found_again() {
        let directory = TempDir::new().unwrap();
        let open = || TimerLog::open(Arc::new(OsFs), directory.path().join("timerlog"), 200).unwrap();
        let mut log = open();
        let places: Vec<_> = (0..5).map(|number| log.push(&unit(number))).collect();
        // A third unit would leave 44 bytes, a fourth none for the blank.
        assert_eq!(places, [0, 52, 104, 200, 252]);
        log.write_out().unwrap();
        let first = std::fs::read(directory.path().join("timerlog/00000000000000000000")).unwrap();
        assert_eq!(first[..4], 52_i32.to_be_bytes());
        assert_eq!(first[156..172], [0, 0, 0, 44, 0, 0, 0, 0, 0, 0, 0, 0, 0xCB, 0xD4, 0x31, 0x94]);
        let log = open();
        assert_eq!(units(&log), [(0, 0), (52, 1), (104, 2), (200, 3), (252, 4)]);
    }

    #[test]
    fn files_go_when_the_commit_log_has_none_of_their_messages() {
        let directory = TempDir::new().unwrap();
        let mut log = TimerLog::open(Arc::new(OsFs), directory.path().to_owned(), 200).unwrap();
        (0..8).for_each(|number| _ = log.push(&unit(number)));
        log.write_out().unwrap();
        log.remove_expired(5, || i64::MAX).unwrap();
        assert_eq!(log.start(), 200);
        log.remove_expired(100, || 252).unwrap();
        assert_eq!(log.start(), 200);
        log.remove_expired(100, || i64::MAX).unwrap();
        assert_eq!(log.start(), 400);
    }
}
