//! How old a transaction is, although its half message may have been stored again.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::MessageRecord;

use crate::error::store_error;
use crate::message::half_message::origin;
use crate::pipeline::delivery::read_record;
use crate::pipeline::writer::Writer;

/// When the transaction began, by the broker's clock. The producer's may be wrong, and counts only once the first copy has expired.
pub(crate) fn prepared_ms(writer: &Writer, half: &MessageRecord<'_>) -> Result<i64, Refusal> {
    let (origin, stored_ms, mut buffer) = (origin(half), writer.record_times.stored_ms(half), Vec::new());
    if origin == half.queue_offset {
        return Ok(stored_ms);
    }
    let first = match writer.store.entries(&half.topic, half.queue_id, origin, 1).map_err(store_error)?.first() {
        Some(entry) if entry.queue_offset == origin => read_record(&writer.store, entry.physical_offset, &mut buffer)?,
        _ => None,
    };
    Ok(first.map_or(half.born_timestamp.min(stored_ms), |first| writer.record_times.stored_ms(&first)))
}
