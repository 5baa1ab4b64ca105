//! Half messages: they wait in a dedicated queue until an op message records the end of their transaction
//! (`broker/transaction/queue/TransactionalMessageBridge.java`).

use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, properties};

use crate::config::BrokerConfig;

/// The offset at which a half message was first stored. Each check moves it, and the producer may end it by either
/// offset.
pub(crate) fn origin(half: &MessageRecord<'_>) -> i64 {
    let first = properties::get(&half.properties, properties::name::TRANSACTION_PREPARED_QUEUE_OFFSET);
    first.and_then(|offset| offset.parse().ok()).filter(|offset| *offset >= 0).unwrap_or(half.queue_offset)
}

/// The offsets of the half messages that an op message ends.
pub(crate) fn ended_by(op: &MessageRecord<'_>) -> Vec<i64> {
    String::from_utf8_lossy(op.body).split(',').filter_map(|offset| offset.parse().ok()).collect()
}

/// How many times the transaction was checked.
pub(crate) fn checks(half: &MessageRecord<'_>) -> i32 {
    properties::get(&half.properties, name::TRANSACTION_CHECK_TIMES).and_then(|checks| checks.parse().ok()).unwrap_or(0)
}

/// The check immunity time that the producer set, in milliseconds, if any.
pub(crate) fn immunity_ms(config: &BrokerConfig, half: &MessageRecord<'_>) -> Option<i64> {
    let seconds = properties::get(&half.properties, name::CHECK_IMMUNITY_TIME_IN_SECONDS)?;
    Some(seconds.parse::<i64>().map_or(config.transaction_time_out, |seconds| seconds.saturating_mul(1_000)))
}
