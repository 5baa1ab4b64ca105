//! What a replica sends in place of a range of its log that has no intact copy, so that a new replica gets past it.
//!
//! A filler is a valid record of a transaction that was rolled back, for which no broker makes a queue entry. This store takes it for
//! damage, so a good copy that turns up later replaces it. The body of a range's last filler lists the last entry that each queue has
//! in the range, so that no offset is given out twice:
//!
//! ```text
//! ( length of the topic i16 | topic | queue id i32 | queue offset i64 | unit )* | zeros
//! ```

use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;

use rocketmq_codec::message::{
    MessageRecord, RecordFields, RecordParts, body_crc, encode_record, patch_record, sys_flag,
};
use rocketmq_codec::{i32_at, i64_at};

use crate::queue::{Queue, SMALLEST_RECORD_BYTES};
use crate::record::{BLANK_BYTES, blank};
use crate::unit::{UNIT_BYTES, Unit};

/// Shortened where a range is too small for it.
const TOPIC: &str = "rmq_sys_LOST";
/// A longer range gets several.
const FILLER_BYTES: u64 = 64 * 1024;

pub(crate) fn is_filler(record: &RecordParts<'_>) -> bool {
    record.sys_flag == sys_flag::TRANSACTION_ROLLBACK
        && record.properties.is_empty()
        && record.born_timestamp() == -1
        && TOPIC.as_bytes().starts_with(record.topic)
}

/// An entry as a filler lists it.
pub(crate) fn list(queue: &Queue, offset: i64, unit: Unit) -> Vec<u8> {
    let (topic, id) = (queue.topic().as_bytes(), queue.queue_id());
    [&(topic.len() as u16).to_be_bytes()[..], topic, &id.to_be_bytes(), &offset.to_be_bytes(), &unit.encode()].concat()
}

/// The topic, queue, offset and unit of each entry that a record lists; none unless it is a filler.
pub(crate) fn listed<'r>(record: &MessageRecord<'r>) -> impl Iterator<Item = (&'r str, i32, i64, Unit)> {
    let mut rest = if record.born_timestamp == -1 && record.topic == TOPIC { record.body } else { &[] };
    std::iter::from_fn(move || {
        let (length, entry) = rest.split_first_chunk().filter(|(length, _)| **length != [0, 0])?;
        let (topic, entry) = entry.split_at_checked(u16::from_be_bytes(*length).into())?;
        let (unit, later) = entry.get(12..)?.split_first_chunk::<UNIT_BYTES>()?;
        rest = later;
        Some((str::from_utf8(topic).ok()?, i32_at(entry, 0)?, i64_at(entry, 4)?, Unit::decode(unit)))
    })
}

/// Replaces the part of `bytes`, which are at `position` of the log, that lies in the range `lost`.
pub(crate) fn overlay(
    bytes: &mut [u8],
    position: u64,
    lost: Range<u64>,
    ends_file: bool,
    store_timestamp: i64,
    entries: &[Vec<u8>],
) {
    let bytes_end = position + bytes.len() as u64;
    let mut put = |at: u64, piece: &[u8]| {
        let (from, to) = (at.max(position), (at + piece.len() as u64).min(bytes_end));
        if from < to {
            let source = &piece[(from - at) as usize..(to - at) as usize];
            bytes[(from - position) as usize..(to - position) as usize].copy_from_slice(source);
        }
    };
    let end = if ends_file { lost.end - BLANK_BYTES as u64 } else { lost.end };
    let mut at = lost.start;
    while end.saturating_sub(at) > SMALLEST_RECORD_BYTES as u64 {
        let size = if end - at < 2 * FILLER_BYTES { end - at } else { FILLER_BYTES };
        if at < bytes_end && at + size > position {
            put(at, &filler(at, size as usize, store_timestamp, if at + size == end { entries } else { &[] }));
        }
        at += size;
    }
    if ends_file {
        put(at, &blank(lost.end - at));
    }
}

fn filler(position: u64, size: usize, store_timestamp: i64, entries: &[Vec<u8>]) -> Vec<u8> {
    let room = size - SMALLEST_RECORD_BYTES as usize;
    let topic = &TOPIC[..room.min(TOPIC.len())];
    let (mut body, host) = (entries.concat(), SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into());
    // An entry that does not fit is cut short, and ends the list.
    body.resize(room - topic.len(), 0);
    let fields = RecordFields {
        topic,
        queue_id: 0,
        flag: 0,
        sys_flag: sys_flag::TRANSACTION_ROLLBACK,
        born_timestamp: -1,
        born_host: host,
        store_host: host,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body: &body,
        body_crc: body_crc(&body),
        properties: "",
    };
    let mut record = Vec::new();
    let encoded = encode_record(&mut record, &fields);
    debug_assert!(encoded.is_ok_and(|layout| layout.total_size == size));
    patch_record(&mut record, 0, position as i64, store_timestamp);
    record
}
