//! Half messages: they wait in a queue of their own until their transaction has ended, which an op message says then
//! (`broker/transaction/queue/TransactionalMessageBridge.java`).

use std::collections::HashMap;
use std::mem;

use parking_lot::Mutex;
use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, properties};

use super::delivery::{read_record, store_error};
use super::writer::Writer;
use crate::config::BrokerConfig;

/// So many ends are remembered at least.
const REMEMBERED: usize = 65_536;

/// Offset at which a half message was stored first, and when it was born, to the transaction bits of its end.
type Ends = HashMap<(i64, i64), i32>;

/// How transactions ended lately. A producer that was asked while it was about to tell ends its transaction twice.
#[derive(Debug, Default)]
pub(crate) struct LatestEnds {
    /// The newest ones and those before; both together are forgotten by halves.
    ends: Mutex<[Ends; 2]>,
}

impl LatestEnds {
    /// Notes an end, unless there was one, which is returned.
    pub(crate) fn note(&self, half: &MessageRecord<'_>, how: i32) -> Option<i32> {
        let key = (origin(half), half.born_timestamp);
        let [newest, before] = &mut *self.ends.lock();
        if let Some(known) = newest.get(&key).or_else(|| before.get(&key)) {
            return Some(*known);
        }
        if newest.len() >= REMEMBERED {
            *before = mem::take(newest);
        }
        newest.insert(key, how);
        None
    }

    /// Forgets all ends: a truncation may have removed them.
    pub(crate) fn clear(&self) {
        *self.ends.lock() = Default::default();
    }

    /// Forgets an end that could not be stored.
    pub(crate) fn forget(&self, half: &MessageRecord<'_>) {
        let key = (origin(half), half.born_timestamp);
        for ends in &mut *self.ends.lock() {
            ends.remove(&key);
        }
    }
}

/// The offset at which a half message was stored first. It moves when a producer is asked, who may end it by either offset.
pub(crate) fn origin(half: &MessageRecord<'_>) -> i64 {
    let first = properties::get(&half.properties, properties::name::TRANSACTION_PREPARED_QUEUE_OFFSET);
    first.and_then(|offset| offset.parse().ok()).filter(|offset| *offset >= 0).unwrap_or(half.queue_offset)
}

/// How often a producer was asked about it.
pub(crate) fn checks(half: &MessageRecord<'_>) -> i32 {
    properties::get(&half.properties, name::TRANSACTION_CHECK_TIMES).and_then(|checks| checks.parse().ok()).unwrap_or(0)
}

/// For how many milliseconds its producer does not want to be asked, if it says so.
pub(crate) fn immunity_ms(config: &BrokerConfig, half: &MessageRecord<'_>) -> Option<i64> {
    let seconds = properties::get(&half.properties, name::CHECK_IMMUNITY_TIME_IN_SECONDS)?;
    Some(seconds.parse::<i64>().map_or(config.transaction_time_out, |seconds| seconds.saturating_mul(1_000)))
}

/// When the transaction began, by the broker's clock. The producer's may be wrong, and counts only once the first copy has expired.
pub(crate) fn prepared_ms(writer: &Writer, half: &MessageRecord<'_>) -> Result<i64, Refusal> {
    let (origin, stored_ms, mut buffer) = (origin(half), writer.store_times.of(half), Vec::new());
    if origin == half.queue_offset {
        return Ok(stored_ms);
    }
    let first = match writer.store.entries(&half.topic, half.queue_id, origin, 1).map_err(store_error)?.first() {
        Some(entry) if entry.queue_offset == origin => read_record(&writer.store, entry.physical_offset, &mut buffer)?,
        _ => None,
    };
    Ok(first.map_or(half.born_timestamp.min(stored_ms), |first| writer.store_times.of(&first)))
}
