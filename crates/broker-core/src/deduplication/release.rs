//! Records that free the deduplication ids of messages which nobody can get any more, after a recall or a purge.
//!
//! The body has the time at which the last of those ids would have ended, and then a key for each message, all as 8 bytes.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::{HostAddr, RecordParts, decode_record};
use rocketmq_store::MessageStore;
use twox_hash::XxHash3_64 as Hash;

use crate::error::store_error;
use crate::message::batch::{Batch, InnerMessage};
use crate::names::RELEASE_TOPIC;

/// In a field that no sender can set, because other brokers let clients write to the topic.
const MARK: i64 = -0x52_454C_4541_5345;
const KEYS_PER_RECORD: usize = 256;

/// Stands for all copies of the message with this unique id.
pub(crate) fn key(topic: &[u8], unique: &[u8]) -> u64 {
    Hash::oneshot_with_seed(Hash::oneshot(topic), unique)
}

/// Adds the records for the messages with these keys, which hold their ids for at most `window_ms`.
pub(crate) fn add_to(
    batch: &mut Batch,
    (store, host): (&MessageStore, HostAddr),
    keys: &[u64],
    (now_ms, window_ms): (i64, i64),
) -> Result<(), Refusal> {
    // The clock may have been set back since an id was taken, while the log's time never decreases.
    let freed_ms = now_ms.max(store.last_store_timestamp());
    let until_ms = freed_ms.saturating_add(window_ms);
    for keys in keys.chunks(KEYS_PER_RECORD) {
        let numbers = [until_ms.cast_unsigned()].into_iter().chain(keys.iter().copied());
        let (body, queue) =
            (Vec::from_iter(numbers.flat_map(u64::to_be_bytes)), store.queue(RELEASE_TOPIC, 0).map_err(store_error)?);
        let record = InnerMessage::new(RELEASE_TOPIC, &body, String::new(), host, freed_ms);
        batch
            .push(store, None, &queue, InnerMessage { prepared_transaction_offset: MARK, ..record })
            .map_err(Refusal::system_error)?;
        batch.checks.releases = true;
    }
    Ok(())
}

/// The keys in a record, each with the time at which it ends. Any other record has none.
pub(super) fn entries<'a>(record: &RecordParts<'a>) -> impl Iterator<Item = (u64, i64)> + use<'a> {
    let is_marked = || decode_record(record.record, false).is_ok_and(|(it, _)| it.prepared_transaction_offset == MARK);
    let body = if record.topic == RELEASE_TOPIC.as_bytes() && is_marked() { record.body } else { &[] };
    let mut numbers = body.as_chunks().0.iter().map(|bytes| u64::from_be_bytes(*bytes));
    let until_ms = numbers.next().unwrap_or(0).cast_signed();
    numbers.map(move |key| (key, until_ms))
}

/// Whether a record frees the id that the message with this key has held since a time. A sender may use its unique id again later.
pub(super) fn frees(record: &RecordParts<'_>, key: u64, since_ms: i64) -> bool {
    record.born_timestamp() >= since_ms && entries(record).any(|(other, _)| other == key)
}
