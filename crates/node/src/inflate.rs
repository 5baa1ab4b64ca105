//! Makes stored records readable for JavaScript: with their bodies inflated, and only as many at a time as it has room for.

use rocketmq_codec::compression::CompressionError;
use rocketmq_codec::message::{
    MessageRecord, PullLimits, PulledError, RecordError, TagSet, decode_pulled, decode_record,
};

/// Sixteen times a broker's default maximum message size.
pub const MAX_BODY_BYTES: usize = 64 * 1024 * 1024;

/// How far [`inflate`] goes.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// A body that grows beyond this stays as it is stored.
    pub max_body_bytes: usize,
    /// No further record is taken once the output has grown by this much. The first message is always taken.
    pub enough_bytes: usize,
}

/// What [`inflate`] has appended, and what it has left.
#[derive(Debug, Default)]
pub struct Inflated<'a> {
    pub count: usize,
    pub last_queue_offset: Option<i64>,
    /// The queue offsets of the messages that were appended as they are stored. Their sysFlag shows that.
    pub unreadable: Vec<(i64, CompressionError)>,
    /// The records that were not taken.
    pub rest: &'a [u8],
    /// Set if `rest` begins with a malformed record.
    pub error: Option<PulledError>,
}

impl Inflated<'_> {
    /// The first record that was not taken, if it is readable.
    pub fn next_record(&self) -> Option<MessageRecord<'_>> {
        decode_record(self.rest, false).ok().map(|(record, _)| record)
    }
}

/// Appends the records of `stored` to `out`, without those whose tag is not in `tags`.
pub fn inflate<'a>(stored: &'a [u8], tags: Option<&TagSet>, bounds: Bounds, out: &mut Vec<u8>) -> Inflated<'a> {
    inflate_each(stored, tags, bounds, out, |_| {})
}

/// As [`inflate`], and calls `appended` with the queue offset of each message.
pub fn inflate_each<'a>(
    stored: &'a [u8],
    tags: Option<&TagSet>,
    bounds: Bounds,
    out: &mut Vec<u8>,
    mut appended: impl FnMut(i64),
) -> Inflated<'a> {
    let limits = PullLimits { max_body_bytes: bounds.max_body_bytes, max_total_bytes: usize::MAX };
    let start = out.len();
    let mut table = Vec::new();
    let mut done = Inflated { rest: stored, ..Inflated::default() };
    while !done.rest.is_empty() && (done.count == 0 || out.len() - start < bounds.enough_bytes) {
        let (record, behind) = split_first(done.rest);
        table.clear();
        let Err(PulledError { source, .. }) = decode_pulled(record, tags, limits, out, &mut table) else {
            for message in &table {
                appended(message.queue_offset);
            }
            done.count += table.len();
            done.last_queue_offset = table.last().map(|last| last.queue_offset).or(done.last_queue_offset);
            done.rest = behind;
            continue;
        };
        match (source, decode_record(record, false)) {
            (RecordError::Compression(cause), Ok((decoded, _))) => {
                out.extend_from_slice(record);
                appended(decoded.queue_offset);
                done.count += 1;
                done.last_queue_offset = Some(decoded.queue_offset);
                done.unreadable.push((decoded.queue_offset, cause));
                done.rest = behind;
            }
            (source, _) => {
                done.error = Some(PulledError { offset: stored.len() - done.rest.len(), source });
                break;
            }
        }
    }
    done
}

/// Splits by the first record's length. If that is impossible, all bytes count as that record, and its decoder says why.
pub fn split_first(records: &[u8]) -> (&[u8], &[u8]) {
    const LENGTH_BYTES: usize = 4;
    let length = records.first_chunk().map_or(0, |field| u32::from_be_bytes(*field) as usize);
    if length <= LENGTH_BYTES {
        return (records, &[]);
    }
    records.split_at_checked(length).unwrap_or((records, &[]))
}
