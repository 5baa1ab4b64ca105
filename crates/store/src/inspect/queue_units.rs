//! The units of one consume queue as its files have them, read in order.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::{File, Fs, OpenMode};
use rocketmq_log::ListedFiles;

use crate::StoreError;
use crate::directory::io_at;
use crate::unit::{UNIT_BYTES, Unit};

const CHUNK_UNITS: usize = 128;
const PAGE_BYTES: u64 = 4_096;

/// The files of a queue, and how far they were checked.
#[derive(Debug, Default)]
pub(super) struct QueueUnits {
    pub(super) directory: PathBuf,
    segment_bytes: u64,
    /// (byte position in the queue, path, length), in order.
    files: Vec<(u64, PathBuf, u64)>,
    /// The unit to check next.
    pub(super) next: i64,
    /// Where the record before that lies in the log.
    pub(super) physical_offset: i64,
    /// Offset of the record of its first unit, computed lazily; 0 where no such record is.
    pub(super) begins_at: Option<i64>,
    chunk: Vec<u8>,
    chunk_first: i64,
    /// The queue as the next start would recover it, computed lazily.
    recovered: Option<Box<Self>>,
}

impl QueueUnits {
    /// A queue without files.
    pub(super) fn missing(directory: PathBuf, segment_bytes: u64) -> Self {
        Self { directory, segment_bytes, ..Self::default() }
    }

    /// A queue of the listed files. A file whose only fault is its length is read as far as it goes.
    pub(super) fn of(mut files: Vec<(u64, PathBuf, u64)>, directory: PathBuf, segment_bytes: u64) -> Self {
        files.iter_mut().for_each(|(.., len)| *len = segment_bytes.min(*len));
        Self { files, ..Self::missing(directory, segment_bytes) }
    }

    /// The queue after recovery, as seen through `fs`.
    pub(super) fn recovered(&mut self, fs: &dyn Fs) -> Result<&mut Self, StoreError> {
        let recovered = match self.recovered.take() {
            Some(recovered) => recovered,
            None => {
                let ListedFiles { files, .. } = ListedFiles::of(fs, &self.directory, self.segment_bytes)?;
                Box::new(Self::of(files, self.directory.clone(), self.segment_bytes))
            }
        };
        Ok(self.recovered.insert(recovered))
    }

    /// Number of the first unit that there may be.
    pub(super) fn first(&self) -> i64 {
        self.files.first().map_or(0, |(base, ..)| (base / UNIT_BYTES as u64) as i64)
    }

    /// The last unit, with its number.
    pub(super) fn last(&mut self, fs: &dyn Fs) -> Result<Option<(i64, Unit)>, StoreError> {
        let firsts: Vec<_> = self.files.iter().map(|(base, ..)| (base / UNIT_BYTES as u64) as i64).collect();
        for mut index in firsts.into_iter().rev() {
            let mut last = None;
            while let Some(unit) = self.at(fs, index)? {
                (last, index) = (Some((index, unit)), index + 1);
            }
            if last.is_some() {
                return Ok(last);
            }
        }
        Ok(None)
    }

    /// File and byte of a unit, whether it is there or not; the directory where no file is.
    pub(super) fn place(&self, index: i64) -> (PathBuf, u64) {
        let position = u64::try_from(index).unwrap_or(0) * UNIT_BYTES as u64;
        if self.files.is_empty() {
            return (self.directory.clone(), position);
        }
        let in_file = position % self.segment_bytes;
        (self.directory.join(format!("{:020}", position - in_file)), in_file)
    }

    /// The unit from the next one on that points to a place of the log.
    pub(super) fn find(&mut self, fs: &dyn Fs, physical_offset: i64) -> Result<Option<i64>, StoreError> {
        let mut index = self.next.max(self.first());
        while let Some(unit) = self.at(fs, index)?.filter(|unit| unit.physical_offset <= physical_offset) {
            if unit.physical_offset == physical_offset && unit != Unit::BLANK {
                return Ok(Some(index));
            }
            index += 1;
        }
        Ok(None)
    }

    /// The unit; `None` where the files have zeros, or nothing.
    pub(super) fn at(&mut self, fs: &dyn Fs, index: i64) -> Result<Option<Unit>, StoreError> {
        let in_chunk = |index: i64, first: i64| usize::try_from(index - first).ok().map(|units| units * UNIT_BYTES);
        let unit = |chunk: &[u8], start: usize| chunk.get(start..)?.first_chunk().map(Unit::decode);
        if let Some(found) = in_chunk(index, self.chunk_first).and_then(|start| unit(&self.chunk, start)) {
            return Ok(found.is_valid().then_some(found));
        }
        self.chunk.clear();
        self.chunk_first = index;
        let position = u64::try_from(index).unwrap_or(0) * UNIT_BYTES as u64;
        let Some((base, path, len)) = self.files.iter().rev().find(|(base, ..)| *base <= position) else {
            return Ok(None);
        };
        let left = len.saturating_sub(position - base);
        self.chunk.resize(usize::try_from(left).unwrap_or(usize::MAX).min(CHUNK_UNITS * UNIT_BYTES), 0);
        let file = open(fs, path)?;
        // Reading ahead would fill the cache with the zeros of a short queue's hole. It is only advice.
        if position == *base {
            let _ = file.expect_random_reads(true);
        }
        file.read_exact_at(&mut self.chunk, position - base).map_err(io_at("read", path))?;
        Ok(unit(&self.chunk, 0).filter(|unit| unit.is_valid()))
    }

    /// Position of the first byte that is set from unit `index` on: a queue ends with zeros.
    pub(super) fn first_byte_set(&self, fs: &dyn Fs, index: i64) -> Result<Option<(PathBuf, u64)>, StoreError> {
        let from = u64::try_from(index).unwrap_or(0) * UNIT_BYTES as u64;
        let mut buffer = Vec::new();
        for (base, path, len) in self.files.iter().filter(|(base, _, len)| base + len > from) {
            let (file, mut at) = (open(fs, path)?, from.saturating_sub(*base));
            // The rest of a file is usually a hole of megabytes, after what is left of one page.
            while at < *len && file.may_have_data(at).unwrap_or(true) {
                let wanted = if buffer.is_empty() { PAGE_BYTES - at % PAGE_BYTES } else { 16 * PAGE_BYTES };
                buffer.resize(wanted.min(len - at) as usize, 0);
                file.read_exact_at(&mut buffer, at).map_err(io_at("read", path))?;
                if let Some(set) = buffer.iter().position(|byte| *byte != 0) {
                    return Ok(Some((path.clone(), at + set as u64)));
                }
                at += buffer.len() as u64;
            }
        }
        Ok(None)
    }
}

fn open(fs: &dyn Fs, path: &Path) -> Result<Arc<dyn File>, StoreError> {
    fs.open(path, OpenMode::Read).map_err(io_at("read", path))
}
