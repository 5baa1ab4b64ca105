//! The way of records from the store into the slabs of `ts/store/record-reader.ts`. A usual record is copied once.
//!
//! A read writes one record behind the other, and asks for the next slab when one does not fit. It ends with a summary:
//!
//! ```text
//! four i64, little endian. Of a queue: status | next offset | min offset | max offset
//! ```

use napi::bindgen_prelude::{BufferSlice, FnArgs, Function};
use napi::{Error, Result, Status};
use rocketmq_codec::message::{PullLimits, RecordParts, decode_pulled, is_plain};
use rocketmq_env::prefetch_bytes;
use rocketmq_store::{GetResult, IndexKey, MessageFilter, MessageStore, TagFilter};

use crate::failure::store_failure;
use crate::inflate::MAX_BODY_BYTES;
use crate::reader::RecordReader;

/// A read ends early once its inflated bodies have this size, unless it has asked for more.
const INFLATED_BYTES: usize = 4 * 1024 * 1024;

/// A new slab is in no cache, so this much of it is fetched ahead of the records, while the store checks them.
const PREFETCHED_BYTES: usize = 2_048;

const SUMMARY_BYTES: usize = 32;

/// Gets the end of the records in the current slab, and returns a slab with room for so many bytes.
pub type NextSlab<'a> = Function<'a, FnArgs<(u32, u32)>, BufferSlice<'a>>;

/// One read.
pub struct Read<'a> {
    slab: BufferSlice<'a>,
    used: usize,
    next_slab: NextSlab<'a>,
    /// In all slabs.
    written_bytes: usize,
    /// Reused for the records that need work.
    inflated: Vec<u8>,
    /// The store cannot be interrupted, so a failure waits for the end of the read.
    failure: Option<Error>,
}

impl<'a> Read<'a> {
    /// Begins at a position of a slab.
    pub fn new(slab: BufferSlice<'a>, at: u32, next_slab: NextSlab<'a>) -> Self {
        Self { slab, used: at as usize, next_slab, written_bytes: 0, inflated: Vec::new(), failure: None }
    }

    /// Whether a read of `max_bytes` of stored records should leave the others to the next one.
    pub fn has_enough(&self, max_bytes: usize) -> bool {
        self.written_bytes >= max_bytes.max(INFLATED_BYTES)
    }

    /// Adds a record with its body inflated, or the messages of its inner batch.
    pub fn push(&mut self, record: &RecordParts<'_>) {
        if self.failure.is_some() {
            return;
        }
        let written = if is_plain(record) { self.write(record.record) } else { self.write_inflated(record.record) };
        if let Err(error) = written {
            self.failure = Some(error);
        }
    }

    /// What cannot be inflated or unwrapped comes as it is stored, so that it does not hide the records behind it. Its
    /// sysFlag shows that.
    fn write_inflated(&mut self, stored: &[u8]) -> Result<()> {
        let limits = PullLimits { max_body_bytes: MAX_BODY_BYTES, max_total_bytes: usize::MAX };
        let (mut inflated, mut messages) = (std::mem::take(&mut self.inflated), Vec::new());
        inflated.clear();
        if decode_pulled(stored, None, limits, &mut inflated, &mut messages).is_err() {
            return self.write(stored);
        }
        for message in messages {
            self.write(&inflated[message.record_start as usize..][..message.record_length as usize])?;
        }
        self.inflated = inflated;
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        if self.used + bytes.len() > self.slab.len() {
            self.slab = self.next_slab.call((length(self.used)?, length(bytes.len())?).into())?;
            self.used = 0;
        }
        let room = self.slab.get_mut(self.used..self.used + bytes.len());
        room.ok_or_else(|| Error::from_reason("the next slab is too small"))?.copy_from_slice(bytes);
        self.used += bytes.len();
        self.written_bytes += bytes.len();
        let ahead = self.slab.get(self.used + PREFETCHED_BYTES.saturating_sub(bytes.len())..).unwrap_or_default();
        prefetch_bytes(ahead.as_ptr(), ahead.len().min(bytes.len()).min(PREFETCHED_BYTES));
        Ok(())
    }

    /// Returns where the records end in the last slab, and the summary begins.
    pub fn finish(mut self, summary: [i64; 4]) -> Result<u32> {
        if let Some(error) = self.failure {
            return Err(error);
        }
        self.write(summary.map(i64::to_le_bytes).as_flattened())?;
        length(self.used - SUMMARY_BYTES)
    }
}

/// The summary of a get.
pub fn summary_of(result: &GetResult) -> [i64; 4] {
    let status = result.status as i64 | i64::from(result.is_damaged) << 8;
    [status, result.next_begin_offset, result.min_offset, result.max_offset]
}

/// Reads the newest messages with a key, in no particular order. `ts/store/lookup-writer.ts` writes the request.
///
/// ```text
/// request  f64 begin | f64 end | f64 log end | u32 max count | u32 topic len | u32 key len | topic | key
/// summary  0 | position of the last indexed message | its store time | 0
/// ```
///
/// The archive may find more records than were asked for.
pub fn look_up(store: &MessageStore, request: &[u8], tags: Option<&TagFilter>, mut read: Read<'_>) -> Result<u32> {
    let mut request = RecordReader::new(request);
    #[expect(clippy::cast_possible_truncation, reason = "a time beyond i64 is as good as its end")]
    let times = (request.f64()? as i64, request.f64()? as i64);
    #[expect(clippy::cast_possible_truncation, reason = "a position beyond i64 is as good as its end")]
    let log_end = request.f64()? as i64;
    let (max_count, topic_bytes, key_bytes) = (request.u32()?, request.u32()?, request.u32()?);
    let (topic, key) = (request.text(topic_bytes)?, request.text(key_bytes)?);
    let found = store.query_before(log_end, topic, IndexKey::Key(key), max_count as usize, times, |record| {
        let lacks_tag = tags.is_some_and(|tags| !tags.matches_record(record.record));
        if lacks_tag || store.is_deleted(topic, record.physical_offset()) {
            return false;
        }
        read.push(record);
        true
    });
    let found = found.map_err(|error| store_failure(&error))?;
    read.finish([0, found.index_last_update_phy_offset, found.index_last_update_timestamp, 0])
}

fn length(bytes: usize) -> Result<u32> {
    u32::try_from(bytes).map_err(|_large| Error::new(Status::InvalidArg, "a record of more than 4 GiB"))
}
