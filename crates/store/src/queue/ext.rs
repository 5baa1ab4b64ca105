//! The ext files of a queue: tags code and store time of each message, to which the queue's units then only point.
//!
//! ```text
//! 0      2          10             18           20
//! | size | tagsCode | msgStoreTime | bitMapSize | bit map |
//! ```
//!
//! All big endian; this store writes no bit maps. A file ends with the size -1. (`ConsumeQueueExt`)

use std::sync::Arc;

use rocketmq_log::{LogError, Segments};

use super::buffered::BufferedSegments;

/// Length of a unit without bit map.
const UNIT_BYTES: usize = 20;

/// A unit up to its tags code.
const HEAD_BYTES: usize = 10;

/// Bytes reserved for a file's end marker (`END_BLANK_DATA_LENGTH`).
const END_BYTES: usize = 4;

/// Smallest file: one unit.
pub(crate) const MIN_SEGMENT_BYTES: u64 = (UNIT_BYTES + END_BYTES) as u64;

/// Tags codes up to here are addresses (`MAX_ADDR`).
const MAX_ADDRESS: i64 = i32::MIN as i64 - 1;

/// Read size; consecutive messages have consecutive ext units.
const WINDOW_BYTES: usize = 4096;

/// Whether a unit's tags code field holds an ext address instead. (`isExtAddr`)
pub(crate) fn is_address(tags_code: i64) -> bool {
    tags_code <= MAX_ADDRESS
}

/// (`unDecorate`)
fn position_of(address: i64) -> i64 {
    address.wrapping_sub(i64::MIN)
}

/// The files, and what is to be written to them.
#[derive(Debug)]
pub(crate) struct Ext {
    pub(super) units: BufferedSegments,
}

/// Bytes from a position on, of which the first are yet to be read from the files.
pub(crate) struct Place {
    bytes: Vec<u8>,
    in_files: usize,
    files: Arc<Segments>,
}

/// Bytes that were read last.
#[derive(Debug, Default)]
pub(crate) struct Window {
    position: i64,
    bytes: Vec<u8>,
}

impl Ext {
    /// The files' contents are valid once [`settle`](Ext::settle) has found the end.
    pub(crate) fn new(files: Segments) -> Self {
        let tail_position = files.end_of_files() as i64;
        Self { units: BufferedSegments::new(files, tail_position) }
    }

    /// Appends a unit; returns the address that replaces the tags code. (`#put`)
    pub(super) fn push(&mut self, tags_code: i64, store_timestamp: i64) -> i64 {
        let segment_bytes = self.units.files.segment_bytes() as i64;
        let left = usize::try_from(segment_bytes - self.units.end() % segment_bytes).unwrap_or(usize::MAX);
        if left < UNIT_BYTES + END_BYTES {
            self.units.tail.extend((-1_i16).to_be_bytes().into_iter().chain(std::iter::repeat(0)).take(left));
        }
        let address = self.units.end().wrapping_add(i64::MIN);
        if !is_address(address) {
            // The address space is exhausted (`MAX_REAL_OFFSET`).
            return tags_code;
        }
        self.units.tail.extend_from_slice(&(UNIT_BYTES as i16).to_be_bytes());
        self.units.tail.extend_from_slice(&tags_code.to_be_bytes());
        self.units.tail.extend_from_slice(&store_timestamp.to_be_bytes());
        self.units.tail.extend_from_slice(&0_i16.to_be_bytes());
        address
    }

    /// The bytes at an ext position, up to the end of its file.
    pub(super) fn probe(&self, position: i64) -> Place {
        let mut bytes = vec![0; self.units.left_at(position).min(WINDOW_BYTES)];
        let in_files = self.units.copy(position, &mut bytes);
        Place { bytes, in_files, files: Arc::clone(&self.units.files) }
    }

    /// Truncates after the unit at `last`, the last address that the queue refers to. If there is none, scans the files
    /// to their end. The queue is not shared yet. (`#recover`, `#truncateByMaxAddress`)
    pub(super) fn settle(&mut self, last: Option<i64>) -> Result<(), LogError> {
        let limit = self.units.end().max(self.units.files.end_of_files() as i64);
        let known = last.filter(|last| is_address(*last)).map(position_of).filter(|position| *position < limit);
        let end = match known {
            // The address of a lost unit is not reused.
            Some(position) => {
                position + i64::from(self.size_at(position, &mut Window::default())?.max(UNIT_BYTES as i16))
            }
            None => self.follow()?,
        };
        self.units.truncate(end)
    }

    /// Where the units of the last file end.
    fn follow(&self) -> Result<i64, LogError> {
        let Some(last) = self.units.files.segments().last().map(|last| last.base() as i64) else { return Ok(0) };
        let file_end = last + self.units.files.segment_bytes() as i64;
        let mut end = last;
        let mut window = Window::default();
        while end < file_end {
            match self.size_at(end, &mut window)? {
                size @ 1.. if end + i64::from(size) <= file_end => end += i64::from(size),
                _ => break,
            }
        }
        Ok(end)
    }

    /// Length of the unit at `position`, 0 if none is there.
    fn size_at(&self, position: i64, window: &mut Window) -> Result<i16, LogError> {
        if window.at(position, 2).is_none() {
            window.fill(position, self.probe(position))?;
        }
        let size = window.at(position, 2).and_then(|bytes| bytes.first_chunk());
        Ok(size.map_or(0, |size| i16::from_be_bytes(*size)))
    }

    /// Removes the files before the unit at an address, never the last. (`#truncateByMinAddress`)
    pub(super) fn remove_before(files: &Segments, address: i64) -> Result<(), LogError> {
        if is_address(address) {
            files.remove_before(position_of(address) as u64)?;
        }
        Ok(())
    }
}

impl Window {
    fn at(&self, position: i64, len: usize) -> Option<&[u8]> {
        let from = usize::try_from(position.checked_sub(self.position)?).ok()?;
        self.bytes.get(from..from.checked_add(len)?)
    }

    fn fill(&mut self, position: i64, Place { mut bytes, in_files, files }: Place) -> Result<(), LogError> {
        if in_files > 0 && !files.read(position as u64, bytes.get_mut(..in_files).unwrap_or_default())? {
            bytes.clear();
        }
        (self.position, self.bytes) = (position, bytes);
        Ok(())
    }

    /// Resolves a unit's tags code. Returns it unchanged if it is not an address or the ext unit is missing.
    /// (`ConsumeQueue.ConsumeQueueIterator#next`)
    pub(super) fn tags_code(
        &mut self,
        tags_code: i64,
        look: impl FnOnce(i64) -> Option<Place>,
    ) -> Result<i64, LogError> {
        if !is_address(tags_code) {
            return Ok(tags_code);
        }
        let position = position_of(tags_code);
        if self.at(position, HEAD_BYTES).is_none() {
            let Some(place) = look(position) else { return Ok(tags_code) };
            self.fill(position, place)?;
        }
        let code = self.at(position, HEAD_BYTES).and_then(|head| {
            let (size, code) = head.split_first_chunk()?;
            (i16::from_be_bytes(*size) > 0).then_some(i64::from_be_bytes(*code.first_chunk()?))
        });
        Ok(code.unwrap_or(tags_code))
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use rocketmq_env::FaultFs;

    use super::*;

    fn ext(fs: &FaultFs) -> Ext {
        Ext::new(Segments::open(fs.process(), PathBuf::from("/store/ext"), 64).unwrap())
    }

    fn code(ext: &Ext, address: i64) -> i64 {
        Window::default().tags_code(address, |position| Some(ext.probe(position))).unwrap()
    }

    fn write(ext: &mut Ext) {
        let part = ext.units.part(usize::MAX);
        part.write(|_, _| Ok(())).unwrap();
        ext.units.written(&part);
    }

    #[test]
    fn a_unit_that_would_not_leave_the_end_of_a_file_free_goes_into_the_next() {
        let fs = FaultFs::new();
        let mut ext = ext(&fs);
        let addresses: Vec<_> = (0..5).map(|number| ext.push(number, 7)).collect();
        assert_eq!(addresses, [0, 20, 40, 64, 84].map(|position| i64::MIN + position));
        let end_of_file = ext.units.tail.get(60..64).unwrap().to_vec();
        assert_eq!(end_of_file, [0xFF, 0xFF, 0, 0]);
        write(&mut ext);
        addresses.into_iter().zip(0..).for_each(|(address, number)| assert_eq!(code(&ext, address), number));
    }

    #[test]
    fn an_address_where_nothing_is_stays_what_it_is() {
        let fs = FaultFs::new();
        let mut ext = ext(&fs);
        let address = ext.push(5, 7);
        for tags_code in [3, -1, i64::from(i32::MIN), i64::MIN + 20, i64::MIN + 1_000, i64::from(i32::MIN) - 1] {
            assert_eq!(code(&ext, tags_code), tags_code);
        }
        assert_eq!(code(&ext, address), 5);
    }

    #[test]
    fn what_is_behind_the_last_address_is_cut_and_lost_places_are_not_given_out_again() {
        let fs = FaultFs::new();
        let mut ext = ext(&fs);
        let addresses: Vec<_> = (0..5).map(|number| ext.push(number, 7)).collect();
        write(&mut ext);
        let reopened = |last| {
            let mut ext = self::ext(&fs);
            ext.settle(last).unwrap();
            ext
        };
        assert_eq!(reopened(None).units.end(), 104, "followed");
        assert_eq!(reopened(Some(7)).units.end(), 104, "a hash tells nothing");
        assert_eq!(reopened(Some(i64::MIN + 5_000)).units.end(), 104, "no such file");
        assert_eq!(reopened(Some(i64::MIN + 84)).units.end(), 104);
        assert_eq!(reopened(addresses.get(1).copied()).push(9, 9), i64::MIN + 40);
        assert_eq!(reopened(Some(i64::MIN + 40)).push(9, 9), i64::MIN + 64, "the place of what was lost");
    }
}
