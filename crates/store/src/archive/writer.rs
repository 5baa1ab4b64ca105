//! Writes one object, from its first byte to its last, with bounded memory.

use std::mem;
use std::path::PathBuf;
use std::sync::Arc;

use rocketmq_codec::message::{RecordParts, properties};
use rocketmq_env::File;

use super::format::{Description, Entry, Listed, Run, Stamp, Table, seal};
use crate::StoreError;
use crate::directory::io_at;
use crate::keys::KeyHashes;

const BUFFER_BYTES: usize = 1024 * 1024;
const MAX_RUN_RECORDS: u32 = 64 * 1024;
const MAX_TABLE_PAIRS: usize = 1024 * 1024;

/// The file of an object that no manifest lists yet.
#[derive(Debug)]
pub(crate) struct Draft {
    pub(super) number: u64,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
    pub(super) len: u64,
}

impl Draft {
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    pub(crate) fn append(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.file.write_all_at(bytes, self.len).map_err(io_at("write", &self.path))?;
        self.len += bytes.len() as u64;
        Ok(())
    }

    /// Appends the description, and makes the file durable.
    pub(crate) fn finish(&mut self, description: Description) -> Result<Listed, StoreError> {
        self.append(&seal(&description).map_err(io_at("write", &self.path))?)?;
        self.file.sync_all().map_err(io_at("sync", &self.path))?;
        Ok(Listed { number: self.number, description })
    }
}

/// Builds an object from records, which must come by queue and then by offset.
#[derive(Debug)]
pub(super) struct ObjectWriter {
    pub(super) draft: Draft,
    description: Description,
    /// Bytes that follow those in the file.
    buffer: Vec<u8>,
    crc: crc32fast::Hasher,
    count: u32,
    /// The open run, and its encoded entries.
    run: Option<Run>,
    entries: Vec<u8>,
    keys: Vec<u64>,
    places: Vec<u64>,
    hashes: KeyHashes,
}

impl ObjectWriter {
    pub(super) fn new(draft: Draft, topic: &str, log_file: i64) -> Self {
        let description = Description { topic: topic.to_owned(), log_file, ..Description::default() };
        let (buffer, crc, entries, keys, places, hashes) = Default::default();
        Self { draft, description, buffer, crc, count: 0, run: None, entries, keys, places, hashes }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn add(&mut self, queue_id: i32, offset: i64, record: &RecordParts<'_>) -> Result<(), StoreError> {
        let continues =
            |run: Run| (run.queue_id, run.end_offset()) == (queue_id, offset) && run.count < MAX_RUN_RECORDS;
        if !self.run.is_some_and(continues) || self.keys.len().max(self.places.len()) >= MAX_TABLE_PAIRS {
            self.end_run(MAX_TABLE_PAIRS);
        }
        let stamp = Stamp { physical_offset: record.physical_offset(), store_timestamp: record.store_timestamp() };
        let [tags] = properties::bytes_of_each(record.properties, [properties::name::TAGS]);
        let entry = Entry {
            stamp,
            position: self.position(),
            size: record.record.len() as u32,
            tags_code: tags.map_or(0, |tags| properties::java_bytes_hash_on(0, tags)),
            crc: crc32fast::hash(record.record),
        };
        entry.encode(&mut self.entries);
        let number = self.count;
        let run = self.run.get_or_insert(Run {
            queue_id,
            first_offset: offset,
            count: 0,
            first_number: number,
            entries_at: 0,
            first: stamp,
            last: stamp,
        });
        (run.count, run.last, self.count) = (run.count + 1, stamp, number + 1);
        let pair = |key: u32| u64::from(key) << 32 | u64::from(number);
        self.keys.extend(self.hashes.of(record).map(|hash| pair(hash.cast_unsigned())));
        self.places.push(pair((stamp.physical_offset - self.description.log_file) as u32));
        self.buffer.extend_from_slice(record.record);
        if self.buffer.len() >= BUFFER_BYTES { self.write_buffer() } else { Ok(()) }
    }

    /// Completes the file durably.
    pub(super) fn finish(&mut self) -> Result<Listed, StoreError> {
        self.end_run(1);
        self.write_buffer()?;
        let (bytes, crc) = (self.draft.len, self.crc.clone().finalize());
        self.draft.finish(Description { bytes, crc, ..mem::take(&mut self.description) })
    }

    fn position(&self) -> u64 {
        self.draft.len + self.buffer.len() as u64
    }

    /// Appends the entries of the open run, and the lookup tables that have at least `min_pairs`.
    fn end_run(&mut self, min_pairs: usize) {
        if let Some(run) = self.run.take() {
            self.description.runs.push(Run { entries_at: self.position(), ..run });
            self.buffer.append(&mut self.entries);
        }
        let Description { keys, places, .. } = &mut self.description;
        for (pairs, tables) in [(&mut self.keys, keys), (&mut self.places, places)] {
            if pairs.len() >= min_pairs {
                tables.push(Table { at: self.draft.len + self.buffer.len() as u64, count: pairs.len() as u32 });
                pairs.sort_unstable();
                self.buffer.extend(pairs.drain(..).flat_map(u64::to_be_bytes));
            }
        }
    }

    fn write_buffer(&mut self) -> Result<(), StoreError> {
        self.draft.append(&self.buffer)?;
        self.crc.update(&self.buffer);
        self.buffer.clear();
        Ok(())
    }
}
