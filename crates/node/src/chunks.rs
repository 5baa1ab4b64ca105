//! Cuts the records of a pull's response into chunks, which JavaScript takes one by one when their messages are due.
//!
//! A buffer that waits in JavaScript moves to V8's old generation, and a backlog's buffers then cause a full collection
//! for every 64 MiB or so. A chunk is consumed before it gets old, even if the queues take turns.

use rocketmq_codec::message::{RecordParts, TagSet};

use crate::inflate::{Bounds, Inflated, inflate_each, split_first};

/// A chunk ends with the record with which it reaches this size.
const CHUNK_BYTES: usize = 64 * 1024;

/// Records, one after the other. It has at least one.
#[derive(Debug)]
pub struct Chunk {
    pub records: Vec<u8>,
    pub count: usize,
}

/// The records of a response.
#[derive(Debug, Default)]
pub struct Chunks {
    pub chunks: Vec<Chunk>,
    /// One for each record.
    pub queue_offsets: Vec<i64>,
}

impl Chunks {
    /// As [`inflate`](crate::inflate::inflate), but into chunks.
    pub fn inflate<'a>(stored: &'a [u8], tags: Option<&TagSet>, bounds: Bounds) -> (Self, Inflated<'a>) {
        let mut all = Self::default();
        let mut done = Inflated { rest: stored, ..Inflated::default() };
        let mut room_bytes = bounds.enough_bytes;
        while !done.rest.is_empty() && done.error.is_none() && (done.count == 0 || room_bytes > 0) {
            let enough_bytes = room_bytes.min(CHUNK_BYTES);
            let mut records = Vec::with_capacity(whole_records_bytes(done.rest, enough_bytes));
            let part = inflate_each(done.rest, tags, Bounds { enough_bytes, ..bounds }, &mut records, |offset| {
                all.queue_offsets.push(offset);
            });
            done.count += part.count;
            done.last_queue_offset = part.last_queue_offset.or(done.last_queue_offset);
            done.unreadable.extend(part.unreadable);
            (done.rest, done.error) = (part.rest, part.error);
            room_bytes = room_bytes.saturating_sub(records.len());
            // The limits on memory count only its length.
            records.shrink_to_fit();
            if part.count > 0 {
                all.chunks.push(Chunk { records, count: part.count });
            }
        }
        (all, done)
    }

    pub fn bytes(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.records.len()).sum()
    }

    /// The last record with an empty body. It is enough to recognize that message again.
    pub fn last_without_body(&self) -> Vec<u8> {
        let (mut last, mut rest) = split_first(self.chunks.last().map_or(&[], |chunk| &chunk.records));
        while !rest.is_empty() {
            (last, rest) = split_first(rest);
        }
        let Ok(RecordParts { body, body_offset, .. }) = RecordParts::of(last) else { return last.to_vec() };
        // A record begins with its length, and so does its body.
        let length = u32::try_from(last.len() - body.len()).unwrap_or_default().to_be_bytes();
        let before_body = &last[length.len()..body_offset - length.len()];
        [&length, before_body, &0_u32.to_be_bytes(), &last[body_offset + body.len()..]].concat()
    }
}

/// The bytes of the first records, up to the one with which they reach `enough_bytes`.
fn whole_records_bytes(records: &[u8], enough_bytes: usize) -> usize {
    let mut rest = split_first(records).1;
    while !rest.is_empty() && records.len() - rest.len() < enough_bytes {
        rest = split_first(rest).1;
    }
    records.len() - rest.len()
}
