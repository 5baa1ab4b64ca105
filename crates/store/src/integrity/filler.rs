//! What a replica sends in place of a range of its log that has no intact copy, so that a new replica gets past it.
//!
//! A filler is a valid record of a transaction that was rolled back, for which no broker makes a queue entry. This store takes it for
//! damage, so a good copy that turns up later replaces it.

use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;

use rocketmq_codec::message::{RecordFields, RecordParts, body_crc, encode_record, patch_record, sys_flag};

use crate::commit_log::{BLANK_BYTES, blank};
use crate::queue::SMALLEST_RECORD_BYTES;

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

/// Replaces the part of `bytes`, which are at `position` of the log, that lies in the range `lost`.
pub(super) fn overlay(bytes: &mut [u8], position: u64, lost: Range<u64>, ends_file: bool, store_timestamp: i64) {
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
            put(at, &filler(at, size as usize, store_timestamp));
        }
        at += size;
    }
    if ends_file {
        put(at, &blank(lost.end - at));
    }
}

fn filler(position: u64, size: usize, store_timestamp: i64) -> Vec<u8> {
    let room = size - SMALLEST_RECORD_BYTES as usize;
    let topic = &TOPIC[..room.min(TOPIC.len())];
    let (body, host) = (vec![0; room - topic.len()], SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into());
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
