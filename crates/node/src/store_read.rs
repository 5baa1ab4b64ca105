//! The way of records from the store into JavaScript's buffer. A usual record is copied once.

use std::ops::Range;

use napi::{Error, Result, Status};
use rocketmq_codec::message::{MessageRecord, RecordParts, decode_record, is_plain};
use rocketmq_store::{GetResult, GetStatus, IndexKey, MessageStore};

use crate::failure::failure;
use crate::inflate::{Bounds, Inflated, inflate};
use crate::store::store_failure;

/// Bytes of the header before the records:
/// `u64 status | i64 next | i64 min | i64 max`, little endian.
const HEAD_BYTES: usize = 32;

/// The memory that reads reuse.
#[derive(Default)]
pub struct Reads {
    /// The records that are not in JavaScript's buffer, as they are stored.
    stored: Vec<u8>,
    /// The head and all records of the last read, if they needed work or found no room.
    ready: Vec<u8>,
    /// What a lookup has matched, and the position and range of each of those records.
    matched: Vec<u8>,
    places: Vec<(i64, Range<usize>)>,
}

/// One read. It writes a head and records to a part of JavaScript's buffer.
pub struct Read<'a> {
    room: &'a mut [u8],
    used: usize,
    stored: &'a mut Vec<u8>,
    ready: &'a mut Vec<u8>,
}

impl Reads {
    pub fn begin<'a>(&'a mut self, into: &'a mut [u8], at: u32) -> Read<'a> {
        Read::new(into, at, &mut self.stored, &mut self.ready)
    }

    /// Writes the newest messages with a key. The head has the place and, as its minimum, the store time of the last
    /// message that is indexed.
    pub fn look_up(
        &mut self,
        store: &MessageStore,
        (topic, key): (&str, &str),
        max_count: usize,
        times: (i64, i64),
        (into, at): (&mut [u8], u32),
    ) -> Result<u32> {
        let Self { stored, ready, matched, places } = self;
        matched.clear();
        places.clear();
        let keep = |record: &RecordParts<'_>| {
            places.push((record.physical_offset(), matched.len()..matched.len() + record.record.len()));
            matched.extend_from_slice(record.record);
            true
        };
        let found = store.query_where(topic, IndexKey::Key(key), max_count, times, keep);
        let found = found.map_err(|error| store_failure(&error))?;
        // The index finds the newest first, and the archive more than it returns.
        places.retain(|(position, _)| found.physical_offsets.binary_search(position).is_ok());
        places.sort_unstable_by_key(|(position, _)| *position);
        let mut read = Read::new(into, at, stored, ready);
        places.iter().for_each(|(_, range)| read.push(&matched[range.clone()]));
        let result = GetResult {
            status: GetStatus::Found,
            next_begin_offset: found.index_last_update_phy_offset,
            min_offset: found.index_last_update_timestamp,
            max_offset: 0,
            count: places.len(),
            bytes: matched.len(),
            is_damaged: false,
        };
        read.finish(result, Bounds::ALL, |record| record.physical_offset)
    }

    /// Writes what the last read found no room for.
    pub fn take(&self, into: &mut [u8], at: u32) -> Result<u32> {
        write(&self.ready, into.get_mut(at as usize..).unwrap_or_default())
    }
}

impl<'a> Read<'a> {
    fn new(into: &'a mut [u8], at: u32, stored: &'a mut Vec<u8>, ready: &'a mut Vec<u8>) -> Self {
        stored.clear();
        Self { room: into.get_mut(at as usize..).unwrap_or_default(), used: HEAD_BYTES, stored, ready }
    }

    /// Adds a record. Behind one that needs work or room, all others have to wait too.
    pub fn push(&mut self, record: &[u8]) {
        match self.room.get_mut(self.used..self.used + record.len()) {
            Some(target) if self.stored.is_empty() && is_plain(record) => {
                target.copy_from_slice(record);
                self.used += record.len();
            }
            _ => self.stored.extend_from_slice(record),
        }
    }

    /// The records that wait for [`finish`](Self::finish). More can be appended.
    pub fn stored(&mut self) -> &mut Vec<u8> {
        self.stored
    }

    /// Returns the bytes of head and records. If those are more than there is room for, [`Reads::take`] has them. If
    /// the records pass the bounds, the next read begins at the `position` of the first that was left.
    pub fn finish(self, mut result: GetResult, bounds: Bounds, position: fn(&MessageRecord<'_>) -> i64) -> Result<u32> {
        let Self { room, used, stored, ready } = self;
        if let Some(target) = room.first_chunk_mut().filter(|_| stored.is_empty()) {
            *target = head(&result);
            return length(used);
        }
        ready.clear();
        ready.resize(HEAD_BYTES, 0);
        ready.extend_from_slice(room.get(HEAD_BYTES..used).unwrap_or_default());
        if let Some(left) = make_readable(stored, bounds, ready)?.next_record() {
            result.next_begin_offset = position(&left);
        }
        ready[..HEAD_BYTES].copy_from_slice(&head(&result));
        write(ready, room)
    }
}

/// Returns the length of `bytes`, whether or not they fit.
fn write(bytes: &[u8], room: &mut [u8]) -> Result<u32> {
    if let Some(target) = room.get_mut(..bytes.len()) {
        target.copy_from_slice(bytes);
    }
    length(bytes.len())
}

/// As [`inflate`], but a malformed record is an error. An intact record whose inner batch cannot be unwrapped comes as
/// it is stored, so that it does not hide the records behind it.
pub fn make_readable<'a>(stored: &'a [u8], bounds: Bounds, out: &mut Vec<u8>) -> Result<Inflated<'a>> {
    let start = out.len();
    let mut rest = stored;
    loop {
        let enough_bytes = bounds.enough_bytes.saturating_sub(out.len() - start);
        let inflated = inflate(rest, None, Bounds { enough_bytes, ..bounds }, out);
        let Some(error) = &inflated.error else { return Ok(inflated) };
        let Ok((_, length)) = decode_record(inflated.rest, false) else { return Err(failure(error)) };
        let (record, behind) = inflated.rest.split_at(length);
        out.extend_from_slice(record);
        rest = behind;
    }
}

fn head(result: &GetResult) -> [u8; HEAD_BYTES] {
    let words = [
        result.status as i64 | i64::from(result.is_damaged) << 8,
        result.next_begin_offset,
        result.min_offset,
        result.max_offset,
    ];
    let mut head = [0; HEAD_BYTES];
    for (target, word) in head.as_chunks_mut().0.iter_mut().zip(words) {
        *target = word.to_le_bytes();
    }
    head
}

fn length(bytes: usize) -> Result<u32> {
    u32::try_from(bytes).map_err(|_large| Error::new(Status::InvalidArg, "a read of more than 4 GiB"))
}
