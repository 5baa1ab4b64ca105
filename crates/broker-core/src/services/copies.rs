//! Finds other copies of a waiting message in the key index. Progress is saved and copied later than the deliveries
//! that it counts, so after a crash only the log shows the last of those.

use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, RecordParts, decode_record, properties};
use rocketmq_store::{IndexKey, MessageStore, StoreError};

use super::runner::Attempt;
use crate::message::origin::Origin;
use crate::pipeline::delivery::read_record;

/// The retries of a message have its id too.
const MAX_WITH_SAME_ID: usize = 64;

/// What all copies of a waiting message have in common. The retries of one message differ only by group and attempt.
pub(super) fn identity(message: &MessageRecord<'_>) -> String {
    let names = [name::UNIQ_KEY, name::DELAY, name::TIMER_OUT_MS, name::TIMER_DEL_UNIQKEY];
    let MessageRecord { born_timestamp, body_crc, reconsume_times, .. } = message;
    let (values, topic) = (properties::get_each(&message.properties, names), Origin::of(message).place);
    format!("{values:?} {born_timestamp} {body_crc} {topic} {reconsume_times}")
}

/// On which side of a message in the log its copy lies.
#[derive(Clone, Copy)]
pub(super) enum Side {
    Before,
    After,
}

/// Whether a lookup has failed because the index cannot grow. It succeeds once the disk has room, which deliveries
/// need too.
pub(super) fn awaits_space(error: &StoreError) -> bool {
    matches!(error, StoreError::IndexStalled { source } if source.is_storage_full())
}

/// Whether a copy of `message` that is `wanted` was stored in `topic`, even if it has expired or was purged since.
/// `None` if the index cannot tell.
pub(super) fn has_copy(
    store: &MessageStore,
    message: &MessageRecord<'_>,
    (topic, side): (&str, Side),
    wanted: impl Fn(&MessageRecord<'_>) -> bool,
) -> Attempt<Option<bool>> {
    let Some(id) = properties::get(&message.properties, name::UNIQ_KEY) else { return Ok(None) };
    let (times, positions) = match side {
        Side::Before => ((0, message.store_timestamp), 0..message.physical_offset),
        Side::After => ((message.store_timestamp, i64::MAX), message.physical_offset + 1..i64::MAX),
    };
    let is_on_side = |record: &RecordParts<'_>| positions.contains(&record.physical_offset());
    let found = match store.query_where(topic, IndexKey::Unique(id), MAX_WITH_SAME_ID, times, is_on_side) {
        // A rebuild can take an hour. A duplicate does less harm than all messages waiting for that.
        Err(error) if error.is_index_incomplete() && !awaits_space(&error) => return Ok(None),
        found => found?,
    };
    let (own, mut buffer) = (identity(message), Vec::new());
    let is_copy = |other: &MessageRecord<'_>| identity(other) == own && wanted(other);
    for position in found.physical_offsets {
        if read_record(store, position, &mut buffer)?.is_some_and(|other| is_copy(&other)) {
            return Ok(Some(true));
        }
    }
    if store.cutoff(topic) <= positions.start {
        return Ok(Some(false));
    }
    let is_dropped_copy = |record: &RecordParts<'_>| {
        is_on_side(record) && decode_record(record.record, false).is_ok_and(|(other, _)| is_copy(&other))
    };
    Ok(Some(store.newest_dropped(topic, IndexKey::Unique(id), is_dropped_copy)?.is_some()))
}
