//! Takes records out of a read. Each filter only judges, and the read's bytes and result are corrected here.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::{MessageRecord, decode_record};
use rocketmq_store::{GetResult, GetStatus};

/// What becomes of a record that a read has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Judgment {
    Keep,
    /// The reader passes it without getting it.
    Drop,
    /// The read ends before it, and the next one begins with it.
    Stop,
}

/// Shows `judge` each record of a read, decoded and as bytes. They begin at `start`, and the bytes before that stay as
/// they are. Returns whether the read has stopped at a record.
pub(super) fn retain(
    (records, start): (&mut Vec<u8>, usize),
    result: &mut GetResult,
    mut judge: impl FnMut(&MessageRecord<'_>, &[u8]) -> Result<Judgment, Refusal>,
) -> Result<bool, Refusal> {
    let (mut at, mut end, mut count, mut is_stopped) = (start, start, 0, false);
    while at < records.len() && !is_stopped {
        let (record, size) = decode_record(&records[at..], false).map_err(Refusal::system_error)?;
        match judge(&record, &records[at..at + size])? {
            Judgment::Keep => {
                records.copy_within(at..at + size, end);
                (end, count) = (end + size, count + 1);
            }
            Judgment::Drop => {}
            Judgment::Stop => (result.next_begin_offset, is_stopped) = (record.queue_offset, true),
        }
        at += size;
    }
    records.truncate(end);
    (result.count, result.bytes) = (count, end - start);
    if count == 0 && result.status == GetStatus::Found {
        result.status = GetStatus::NoMatchedMessage;
    }
    Ok(is_stopped)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use rocketmq_codec::message::{RecordFields, encode_record, patch_record};

    use super::Judgment::{Drop, Keep, Stop};
    use super::*;

    /// The offsets of a read, in which a filter of the store has left gaps.
    const OFFSETS: [i64; 3] = [10, 12, 13];
    const NEXT: i64 = 15;
    const EARLIER: &[u8] = b"the records of another queue";

    /// Each has another length.
    fn record(offset: i64) -> Vec<u8> {
        let host = SocketAddr::from(([127, 0, 0, 1], 1)).into();
        let fields = RecordFields {
            topic: "T",
            queue_id: 0,
            flag: 0,
            sys_flag: 0,
            born_timestamp: 0,
            born_host: host,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: &vec![0; offset as usize],
            body_crc: 0,
            properties: "",
        };
        let mut record = Vec::new();
        encode_record(&mut record, &fields).unwrap();
        patch_record(&mut record, offset, 0, 0);
        record
    }

    fn read(offsets: &[i64], status: GetStatus, next_begin_offset: i64) -> (Vec<u8>, GetResult) {
        let records: Vec<u8> = offsets.iter().flat_map(|offset| record(*offset)).collect();
        let (count, bytes) = (offsets.len(), records.len());
        let result =
            GetResult { status, next_begin_offset, min_offset: 0, max_offset: 20, count, bytes, is_damaged: false };
        ([EARLIER, &records].concat(), result)
    }

    #[test]
    fn a_read_has_what_was_kept_and_continues_at_the_first_record_that_was_not_passed() {
        let table: [(&[Judgment], &[i64], i64); 9] = [
            (&[Keep, Keep, Keep], &[10, 12, 13], NEXT),
            (&[Drop, Keep, Keep], &[12, 13], NEXT),
            (&[Keep, Drop, Keep], &[10, 13], NEXT),
            (&[Keep, Keep, Drop], &[10, 12], NEXT),
            (&[Drop, Drop, Drop], &[], NEXT),
            (&[Stop], &[], 10),
            (&[Keep, Stop], &[10], 12),
            (&[Drop, Stop], &[], 12),
            (&[Drop, Keep, Stop], &[12], 13),
        ];
        for (judgments, kept, next) in table {
            let (mut records, mut result) = read(&OFFSETS, GetStatus::Found, NEXT);
            let mut remaining = judgments.iter();
            let is_stopped = retain((&mut records, EARLIER.len()), &mut result, |shown, bytes| {
                assert_eq!(bytes, record(shown.queue_offset));
                Ok(*remaining.next().expect("nothing is judged after a stop"))
            });
            let status = if kept.is_empty() { GetStatus::NoMatchedMessage } else { GetStatus::Found };
            assert_eq!((records, result), read(kept, status, next), "{judgments:?}");
            assert_eq!(is_stopped.unwrap(), judgments.contains(&Stop), "{judgments:?}");
        }
    }

    #[test]
    fn a_read_that_has_found_nothing_keeps_its_status() {
        let (mut records, mut result) = read(&[], GetStatus::OffsetTooSmall, NEXT);
        retain((&mut records, EARLIER.len()), &mut result, |_, _| Ok(Stop)).unwrap();
        assert_eq!((records, result), read(&[], GetStatus::OffsetTooSmall, NEXT));
    }
}
