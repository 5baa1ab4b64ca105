//! Reads one object, by ranges.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use rocketmq_codec::message::RecordParts;
use rocketmq_env::File;

use super::format::{Description, ENTRY_BYTES, Entry, PAIR_BYTES, Run, Stamp, Table};
use crate::StoreError;
use crate::directory::io_at;
use crate::integrity::{Findings, Suspect};
use crate::record::{HEAD_BYTES, RecordHead, begins_at, has_its_body};

/// Pairs of a lookup table that one read takes.
const BLOCK_PAIRS: u64 = 512;
const CHUNK_BYTES: u64 = 1024 * 1024;

/// The records that one topic had in one log file.
#[derive(Debug)]
pub(crate) struct Object {
    pub(crate) number: u64,
    pub(crate) description: Description,
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn File>,
}

impl Object {
    /// What a truncated file lacks reads as zeros, so that it counts as damage and does not block its queues.
    pub(crate) fn read(&self, position: u64, len: usize, out: &mut Vec<u8>) -> Result<(), StoreError> {
        rocketmq_env::event_loop::assert_outside_archive();
        out.clear();
        out.resize(len, 0);
        let mut done = 0;
        while done < len {
            match self.file.read_at(&mut out[done..], position + done as u64) {
                Ok(0) => break,
                Ok(read) => done += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(io_at("read", &self.path)(error)),
            }
        }
        Ok(())
    }

    /// Whether all its bytes are those that were written. Reads the whole file.
    pub(crate) fn has_its_crc(&self) -> Result<bool, StoreError> {
        let (description, mut crc, mut bytes) = (&self.description, crc32fast::Hasher::new(), Vec::new());
        for position in (0..description.bytes).step_by(CHUNK_BYTES as usize) {
            self.read(position, CHUNK_BYTES.min(description.bytes - position) as usize, &mut bytes)?;
            crc.update(&bytes);
        }
        Ok(crc.finalize() == description.crc)
    }

    /// At most `max_count` entries of a run, from a queue offset in it.
    pub(crate) fn entries(&self, run: &Run, offset: i64, max_count: usize) -> Result<Vec<Entry>, StoreError> {
        let (count, mut bytes) = (max_count.min((run.end_offset() - offset) as usize), Vec::new());
        let position = run.entries_at + (offset - run.first_offset) as u64 * ENTRY_BYTES as u64;
        self.read(position, count * ENTRY_BYTES, &mut bytes)?;
        Ok(bytes.as_chunks().0.iter().map(Entry::decode).collect())
    }

    /// The offset of the first message of a run that `is_reached`. The last one must be.
    pub(super) fn first_where(&self, run: &Run, is_reached: impl Fn(Stamp) -> bool) -> Result<i64, StoreError> {
        let (mut low, mut high) = (run.first_offset, run.end_offset() - 1);
        while low < high && !is_reached(run.first) {
            let middle = low + (high - low) / 2;
            // A damaged entry must not drop the messages before it.
            let entry = self.entries(run, middle, 1)?.pop().filter(|entry| !is_reached(entry.stamp));
            if !entry.map_or(Ok(false), |entry| self.confirms(run, &entry))? {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        Ok(low)
    }

    /// Whether the head of an entry's record has the same stamp.
    pub(super) fn confirms(&self, run: &Run, entry: &Entry) -> Result<bool, StoreError> {
        let mut bytes = Vec::new();
        if self.holds(run, entry) {
            self.read(entry.position, HEAD_BYTES, &mut bytes)?;
        }
        let head = RecordHead::of(&bytes, entry.stamp.physical_offset);
        Ok(head.is_some_and(|head| head.store_timestamp == entry.stamp.store_timestamp))
    }

    /// Whether an entry is plausible for a run. It bounds what is allocated for the record.
    pub(crate) fn holds(&self, run: &Run, entry: &Entry) -> bool {
        let Stamp { physical_offset, .. } = entry.stamp;
        entry.size > 0
            && entry.end() <= run.entries_at
            && (run.first.physical_offset..=run.last.physical_offset).contains(&physical_offset)
    }

    /// Reads the record with a number into `out`. Returns false if it is damaged.
    pub(crate) fn record(&self, findings: &Findings, number: u32, out: &mut Vec<u8>) -> Result<bool, StoreError> {
        let is_intact = self.read_record(number, out)?;
        if is_intact { Ok(true) } else { self.suspect(findings).map(|()| false) }
    }

    /// Notes that a part of it is damaged; see [`Findings::meet`].
    pub(crate) fn suspect(&self, findings: &Findings) -> Result<(), StoreError> {
        findings.meet(Suspect::Object(self.description.topic.clone(), self.description.log_file), None)
    }

    fn read_record(&self, number: u32, out: &mut Vec<u8>) -> Result<bool, StoreError> {
        let runs = &self.description.runs;
        let run = runs[..runs.partition_point(|run| run.first_number <= number)].last();
        let Some(run) = run.filter(|run| number - run.first_number < run.count) else { return Ok(false) };
        let entries = self.entries(run, run.first_offset + i64::from(number - run.first_number), 1)?;
        let Some(entry) = entries.first().filter(|entry| self.holds(run, entry)) else { return Ok(false) };
        self.read(entry.position, entry.size as usize, out)?;
        Ok(intact_record(entry, out).is_some())
    }

    /// The numbers of the records that the tables list under a key, ascending and distinct.
    pub(crate) fn look_up(&self, tables: &[Table], key: u32) -> Result<Vec<u32>, StoreError> {
        let (mut numbers, mut bytes) = (Vec::new(), Vec::new());
        for table in tables {
            let mut pairs = |from: u64, count: u64| {
                self.read(table.at + from * PAIR_BYTES as u64, count as usize * PAIR_BYTES, &mut bytes)?;
                let pairs = bytes.as_chunks().0.iter().map(|pair| u64::from_be_bytes(*pair));
                Ok::<Vec<_>, StoreError>(pairs.map(|pair| ((pair >> 32) as u32, pair as u32)).collect())
            };
            let (mut low, mut high) = (0, u64::from(table.count));
            while high - low > BLOCK_PAIRS {
                let middle = low + (high - low) / 2;
                if pairs(middle, 1)?.iter().all(|(found, _)| *found < key) {
                    low = middle + 1;
                } else {
                    high = middle;
                }
            }
            while low < table.count.into() {
                let block = pairs(low, BLOCK_PAIRS.min(u64::from(table.count) - low))?;
                numbers.extend(block.iter().filter(|(found, _)| *found == key).map(|(_, number)| number));
                if block.last().is_some_and(|(last, _)| *last > key) {
                    break;
                }
                low += BLOCK_PAIRS;
            }
        }
        numbers.sort_unstable();
        numbers.dedup();
        Ok(numbers)
    }
}

/// The record, if these are the bytes that were copied for an entry. An earlier release may have copied a damaged body.
pub(crate) fn intact_record<'r>(entry: &Entry, record: &'r [u8]) -> Option<RecordParts<'r>> {
    let is_copy = begins_at(record, entry.stamp.physical_offset) && crc32fast::hash(record) == entry.crc;
    RecordParts::of(record).ok().filter(|record| is_copy && has_its_body(record))
}
