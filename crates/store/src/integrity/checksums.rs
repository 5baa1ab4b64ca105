//! `checksums/`: a checksum for what Apache's leaves out, which is all of a record but its body, and its queue entry.
//!
//! ```text
//! 0           16         24       32 bits, big endian; those of the record at position p of the log are at byte 4 × (p / 90)
//! | of record | of entry | CRC-8 |
//! ```
//!
//! They are beside the log, so that its bytes stay Apache's. The flush thread writes them before the records reach the disk.
//! `checksums.json` names the last record whose checksum is durable. If the log has another record there, a program that does not
//! know these files has replaced its end, and all are discarded. A missing or damaged checksum accuses no record.
//! After a crash the later ones count too, up to the flushed position: that is only valid while no other program has
//! written the log.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use rocketmq_codec::i32_at;
use rocketmq_codec::message::RecordParts;
use rocketmq_env::Fs;
use rocketmq_log::{Appender, Cursor, ListedFiles, LogError, LogReader, Segments, Space, with_causes};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use super::is_filler;
use crate::append_cache::AppendCache;
use crate::checkpoint::CheckpointValues;
use crate::checksum::{Checksum, PlacedChecksum};
use crate::config_file::{ConfigFile, is_damage};
use crate::directory::io_at;
use crate::record::has_its_body;
use crate::walk::walk;
use crate::{StoreConfig, StoreError};

/// Less than the smallest record, so no two share a slot.
pub(super) const LOG_BYTES_PER_SLOT: u64 = 90;
const SLOT_BYTES: u64 = 4;
/// A checksum counts against its record only if this many slots on each side are well formed. Random bytes rarely are.
const NEIGHBORS: u64 = 8;
/// Log bytes for one write, and the most writes before one flush.
const STEP_BYTES: u64 = 16 * 1024 * 1024;
const MAX_STEPS: usize = 64;

/// The checksums of one log.
#[derive(Debug)]
pub(crate) struct Checksums {
    slots: LogReader,
    /// The first slot that was written, as a byte position.
    start: AtomicU64,
    writer: Mutex<Writer>,
    file: ConfigFile,
    /// What `file` has. Locked while it is written.
    saved: Mutex<Option<Saved>>,
}

#[derive(Debug)]
struct Writer {
    slots: Appender,
    /// The position in the log of the next record.
    next: u64,
    last: Option<Mark>,
    /// The last one that is known to be flushed.
    flushed: Option<Mark>,
    has_failed: bool,
    /// A full disk has kept those of records that a crash has taken.
    has_leftovers: bool,
    /// Reused.
    found: Vec<PlacedChecksum>,
}

/// Recognizes a record. Two of its three hashes still match after a bit has flipped, but hardly for another record in its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Mark {
    position: u64,
    size: u64,
    /// Of the bytes before the born timestamp, of that with the born host, and of the rest of the head with the store timestamp.
    hashes: [u64; 3],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Saved {
    start: u64,
    last: Mark,
}

/// The checksums as the last run has left them.
#[derive(Debug)]
pub(crate) struct StoredChecksums {
    slots: Appender,
    /// The bytes of the slots that count.
    valid: Range<u64>,
    file: ConfigFile,
    saved: Option<Saved>,
}

impl StoredChecksums {
    /// Opens those of a log that is not recovered yet.
    pub(crate) fn open(
        fs: &Arc<dyn Fs>,
        config: &StoreConfig,
        log: &LogReader,
        checkpoint: CheckpointValues,
        was_clean: bool,
    ) -> Result<Self, StoreError> {
        let file = ConfigFile::new(Arc::clone(fs), config.root.join("checksums.json"));
        let saved = match file.load(|bytes| serde_json::from_slice::<Saved>(bytes)) {
            Err(error) if is_damage(&error) => None,
            loaded => loaded.map_err(io_at("read", file.path()))?.map(|loaded| loaded.value),
        };
        let unsaved_end = match checkpoint.flushed_position {
            Some(flushed) if !was_clean => slot_of(flushed as u64),
            _ => 0,
        };
        let (saved, valid) = match saved {
            Some(saved) if saved.last.is_in(log)? => {
                (Some(saved), saved.start..saved.last.slots_end().max(unsaved_end))
            }
            Some(_) => (None, 0..0),
            None => (None, slot_of(log.start())..unsaved_end),
        };
        let directory = config.root.join("checksums");
        let file_bytes = (slot_of(config.commit_log_segment_bytes) + SLOT_BYTES).next_multiple_of(4096);
        remove_unusable(&**fs, &directory, file_bytes, valid.is_empty())?;
        let slots = Appender::new(Segments::open_long(Arc::clone(fs), directory, file_bytes)?, Space::AsWritten);
        Ok(Self { slots, valid, file, saved })
    }

    pub(super) fn cursor(&self) -> Slots<'_> {
        Slots { cursor: self.slots.reader().cursor(), valid: self.valid.clone() }
    }

    /// The place of the last record in a part of the log that does not match its checksum.
    fn last_contradicted(&self, log: &LogReader, part: Range<u64>) -> Result<Option<Range<u64>>, LogError> {
        let mut slots = self.cursor();
        let mut last = Ok(None);
        let mut at = part.start;
        while at < part.end && last.is_ok() && slots.at(at.max(log.start()))?.is_some() {
            let step = STEP_BYTES.min(part.end - at);
            let has_more = walk(log, &mut at, step, |record| {
                let position = record.physical_offset() as u64;
                match slots.contradict(record) {
                    Ok(false) => {}
                    Ok(true) => last = Ok(Some(position..position + record.record.len() as u64)),
                    Err(error) => last = Err(error),
                }
                last.is_ok()
            })?;
            if !has_more {
                break;
            }
        }
        last
    }

    /// Continues them for the recovered log. Without usable ones, they begin with the first record from `from` on.
    ///
    /// A power cut may have taken any of those that were not saved, so they are computed again. That would make a
    /// damaged record look intact, so they stay as they are up to the end of the last damage. Recovery has read the log
    /// from `scanned_from` on, and has found the `damage` there.
    pub(crate) fn resume(
        self,
        log: &LogReader,
        from: u64,
        scanned_from: u64,
        damage: &[Range<u64>],
    ) -> Result<Checksums, StoreError> {
        // The queues' checkpoint can be ahead of the saved checksums, and recovery has not read what lies between.
        let unsaved_from = self.saved.map_or(from, |saved| saved.last.end());
        let unscanned_damage = self.last_contradicted(log, unsaved_from..scanned_from)?;
        let damage = unscanned_damage.iter().chain(damage);

        let Self { mut slots, valid, file, saved } = self;
        let saved = match saved {
            Some(saved) if saved.last.is_in(log)? => Some(saved),
            _ => None,
        };
        let mut last = saved.map(|saved| saved.last);
        for range in damage.filter(|range| !valid.is_empty() && slot_of(range.end) <= valid.end) {
            if last.is_none_or(|last| last.end() < range.end) {
                last = Mark::at(log, range.start, range.end - range.start)?.or(last);
            }
        }
        let (start, next) = last.map_or((slot_of(from), from), |last| (valid.start, last.end()));
        if last.is_none() {
            slots.cut(0)?;
        }
        let has_leftovers = match slots.cut(slot_of(next)) {
            Err(error) if error.is_storage_full() => true,
            outcome => outcome.map(|()| false)?,
        };
        Ok(Checksums {
            slots: slots.reader().clone(),
            start: start.into(),
            writer: Mutex::new(Writer {
                slots,
                next,
                last,
                flushed: saved.map(|saved| saved.last),
                has_failed: false,
                has_leftovers,
                found: Vec::new(),
            }),
            file,
            saved: Mutex::new(saved),
        })
    }
}

impl Checksums {
    /// Reads those that exist now.
    pub(crate) fn cursor(&self) -> Slots<'_> {
        Slots { cursor: self.slots.cursor(), valid: self.start.load(Ordering::Acquire)..u64::MAX }
    }

    /// Removes what a full disk has kept at the start. After another crash it would accuse the records that are stored
    /// in its place.
    pub(crate) fn remove_leftovers(&self) -> Result<(), LogError> {
        let writer = &mut *self.writer.lock();
        if writer.has_leftovers {
            writer.slots.cut(self.slots.end())?;
            writer.has_leftovers = false;
        }
        Ok(())
    }

    /// Adds those of the new records. Called before each flush, so what the call before has added is on disk. A failure only leaves
    /// records without one until the next call.
    pub(crate) fn extend(&self, log: &LogReader, append_cache: &AppendCache<PlacedChecksum>) {
        let writer = &mut *self.writer.lock();
        writer.flushed = writer.last;
        let outcome = (0..MAX_STEPS)
            .try_for_each(|_| if writer.next < log.end() { self.step(writer, log, append_cache) } else { Ok(()) });
        if let (Err(error), false) = (&outcome, writer.has_failed) {
            tracing::warn!(event = "checksums_behind", "new messages get no checksums for now: {}", with_causes(error));
        }
        writer.has_failed = outcome.is_err();
    }

    fn step(
        &self,
        writer: &mut Writer,
        log: &LogReader,
        append_cache: &AppendCache<PlacedChecksum>,
    ) -> Result<(), LogError> {
        if writer.next < log.start() {
            // As in a new replica, whose log begins where its master's does.
            self.cut_to(writer, 0)?;
            self.cut_to(writer, log.start())?;
            self.start.store(slot_of(log.start()), Ordering::Release);
        }
        let mut found = std::mem::take(&mut writer.found);
        let end = match append_cache.take(writer.next, &mut found, |placed| placed.position) {
            Some(end) => end,
            None => compute(log, writer.next, &mut found)?,
        };
        for part in found.chunk_by(|a, b| a.position / STEP_BYTES == b.position / STEP_BYTES) {
            self.write(writer, log, part)?;
        }
        writer.next = end;
        writer.found = found;
        Ok(())
    }

    fn write(&self, writer: &mut Writer, log: &LogReader, checksums: &[PlacedChecksum]) -> Result<(), LogError> {
        let (base, mut bytes, mut last) = (self.slots.end(), Vec::new(), None);
        for placed in checksums {
            let Some(before) = slot_of(placed.position).checked_sub(base) else { continue };
            bytes.resize(before as usize, 0);
            bytes.extend_from_slice(&placed.checksum.0.to_be_bytes());
            last = Some(placed);
        }
        let Some(last) = last else { return Ok(()) };
        let mark = Mark::at(log, last.position, last.size.into())?;
        writer.slots.append(&bytes)?;
        writer.slots.publish();
        writer.next = last.position + u64::from(last.size);
        writer.last = mark.or(writer.last);
        Ok(())
    }

    /// Durably removes those from the record at `position` on. The flush thread must be paused.
    pub(crate) fn cut(&self, position: u64) -> Result<(), LogError> {
        let (mut saved, writer) = (self.saved.lock(), &mut *self.writer.lock());
        *saved = None;
        if position < writer.next { self.cut_to(writer, position) } else { Ok(()) }
    }

    fn cut_to(&self, writer: &mut Writer, position: u64) -> Result<(), LogError> {
        (writer.next, writer.last, writer.flushed) = (position, None, None);
        self.start.fetch_min(slot_of(position), Ordering::AcqRel);
        writer.slots.cut(slot_of(position))
    }

    /// Makes those of the records before `flushed` durable, and removes those before `log_start`.
    pub(crate) fn save(&self, log_start: u64, flushed: u64) -> Result<(), StoreError> {
        let mut saved = self.saved.lock();
        let last = {
            let writer = self.writer.lock();
            let last = writer.last.filter(|last| last.end() <= flushed).or(writer.flushed);
            last.map(|last| Saved { start: self.start.load(Ordering::Acquire), last })
        };
        let files = self.slots.files();
        if let Some(new) = last.filter(|last| *saved != Some(*last)) {
            let (from, to) = (saved.map_or(new.start, |old| slot_of(old.last.position)), slot_of(new.last.position));
            files.sync(from, new.last.slots_end())?;
            let json = serde_json::to_vec(&new).map_err(io::Error::from);
            json.and_then(|json| self.file.persist(&json)).map_err(io_at("write", self.file.path()))?;
            *saved = Some(new);
            files.close_before(to)?;
        }
        files.remove_before(slot_of(log_start))?;
        Ok(())
    }

    /// See [`Segments::release_maps`].
    pub(crate) fn release_maps(&self, bytes: u64) {
        self.slots.files().release_maps(bytes);
    }

    /// Releases the files after closing.
    pub(crate) fn release(&self) {
        self.writer.lock().slots.release();
    }
}

/// Appends the checksums of the next records of the log to `found`. Returns where to continue.
fn compute(log: &LogReader, from: u64, found: &mut Vec<PlacedChecksum>) -> Result<u64, LogError> {
    let mut at = from;
    walk(log, &mut at, STEP_BYTES, |record| {
        // The checksum of a damaged head would accuse the good copy.
        if !is_filler(record) && has_its_body(record) {
            found.push(PlacedChecksum::new(record, Checksum::of(record)));
        }
        true
    })?;
    Ok(at.min(log.end()))
}

/// Removes the files that have the wrong size, or `all`.
fn remove_unusable(fs: &dyn Fs, directory: &Path, file_bytes: u64, all: bool) -> Result<(), StoreError> {
    let ListedFiles { files, faults, .. } = ListedFiles::of(fs, directory, file_bytes)?;
    let mut paths: Vec<_> = faults.iter().map(|fault| fault.place().0).collect();
    paths.extend(files.iter().filter(|_| all).map(|(_, path, _)| path.as_path()));
    paths.sort_unstable();
    paths.dedup();
    for path in &paths {
        fs.remove_file(path).map_err(io_at("remove", path))?;
    }
    if paths.is_empty() { Ok(()) } else { fs.sync_dir(directory).map_err(io_at("sync", directory)) }
}

fn slot_of(position: u64) -> u64 {
    position / LOG_BYTES_PER_SLOT * SLOT_BYTES
}

impl Mark {
    /// Bytes of a head with the shortest hosts.
    const HEAD_BYTES: usize = 88;

    fn at(log: &LogReader, position: u64, size: u64) -> Result<Option<Self>, LogError> {
        log.cursor().with_bytes(position, Self::HEAD_BYTES, |head| Self {
            position,
            size,
            hashes: [&head[..40], &head[40..56], &head[56..]].map(XxHash3_64::oneshot),
        })
    }

    fn end(self) -> u64 {
        self.position + self.size
    }

    /// The slot of the next record.
    fn slots_end(self) -> u64 {
        slot_of(self.end())
    }

    fn is_in(&self, log: &LogReader) -> Result<bool, LogError> {
        let found = Self::at(log, self.position, self.size)?;
        Ok(found.is_some_and(|found| found.hashes.iter().zip(&self.hashes).filter(|(a, b)| a == b).count() >= 2))
    }
}

/// Reads checksums.
#[derive(Debug)]
pub(crate) struct Slots<'c> {
    cursor: Cursor<'c>,
    valid: Range<u64>,
}

impl Slots<'_> {
    /// The slot for a position of the log; `None` if records there have no checksums.
    pub(super) fn at(&mut self, position: u64) -> Result<Option<Checksum>, LogError> {
        self.read(slot_of(position))
    }

    fn read(&mut self, at: u64) -> Result<Option<Checksum>, LogError> {
        if !self.valid.contains(&at) {
            return Ok(None);
        }
        self.cursor.with_bytes(at, SLOT_BYTES as usize, |bytes| Checksum(i32_at(bytes, 0).unwrap_or(0).cast_unsigned()))
    }

    pub(super) fn prefetch(&mut self, position: u64) {
        self.cursor.prefetch(slot_of(position), SLOT_BYTES as usize);
    }

    /// See [`Cursor::is_cached`].
    pub(crate) fn is_cached(&mut self, position: u64) -> bool {
        !self.valid.contains(&slot_of(position)) || self.cursor.is_cached(slot_of(position))
    }

    /// For the checksums of the records at these positions; see [`Cursor::are_known_cached`].
    pub(crate) fn are_known_cached(&mut self, positions: impl IntoIterator<Item = u64>) -> bool {
        let slots = positions.into_iter().map(slot_of).filter(|at| self.valid.contains(at));
        // The cursor reads nothing beyond its end.
        let end = self.cursor.end();
        self.cursor.are_known_cached(slots.map(|at| at..at + SLOT_BYTES).filter(|slot| slot.end <= end))
    }

    /// Requests those of the records at these positions; see [`Cursor::request`].
    pub(crate) fn request(&mut self, positions: impl IntoIterator<Item = u64>) {
        self.cursor.request(positions.into_iter().map(slot_of).map(|at| at..at + SLOT_BYTES));
    }

    /// Whether a record has a trustworthy checksum, and that is another.
    pub(crate) fn contradict(&mut self, record: &RecordParts<'_>) -> Result<bool, LogError> {
        let position = record.physical_offset() as u64;
        let differs = self.at(position)?.is_some_and(|slot| !slot.matches_record(record));
        Ok(differs && self.have_record_near(position)?)
    }

    /// The checksum of the record at a position, if it has a trustworthy one.
    pub(super) fn trusted_at(&mut self, position: u64) -> Result<Option<Checksum>, LogError> {
        if self.have_record_near(position)? { self.at(position) } else { Ok(None) }
    }

    /// How many records start in a range of the log that ends where a record does.
    pub(super) fn count(&mut self, range: Range<u64>) -> Result<i64, LogError> {
        let mut count = 0;
        for at in (slot_of(range.start)..slot_of(range.end)).step_by(SLOT_BYTES as usize) {
            count += i64::from(self.read(at)?.is_some_and(|slot| slot.0 != 0));
        }
        Ok(count)
    }

    /// Whether a trustworthy checksum says that a record starts in the slot of a position.
    pub(super) fn have_record_near(&mut self, position: u64) -> Result<bool, LogError> {
        let (own, reach) = (slot_of(position), NEIGHBORS * SLOT_BYTES);
        for at in (own.saturating_sub(reach)..=own + reach).step_by(SLOT_BYTES as usize) {
            let slot = self.read(at)?.unwrap_or(Checksum(0));
            // One in 256 is well formed although a torn write has left only its first byte.
            let is_whole = slot.is_well_formed() && slot.0 << 8 != 0;
            if !is_whole && (at == own || slot.0 != 0) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
