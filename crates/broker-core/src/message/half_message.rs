//! Half messages: they wait in a dedicated queue until an op message records the end of their transaction
//! (`broker/transaction/queue/TransactionalMessageBridge.java`).

use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, properties};

use crate::config::BrokerConfig;

/// A second end of a transaction is recognized if no more than this many others have ended since the first.
pub(crate) const REMEMBERED_ENDS: usize = 65_536;
/// An extension: the property of an op message with the transaction flag of its outcome and its [`TransactionKey`].
/// Apache's op messages do not say whether they commit or roll back.
const OUTCOME: &str = "__OUTCOME";

/// What all copies of one half message have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct TransactionKey {
    origin: i64,
    born_ms: i64,
}

impl TransactionKey {
    pub(crate) fn of(half: &MessageRecord<'_>) -> Self {
        Self { origin: origin(half), born_ms: half.born_timestamp }
    }

    /// The transaction and the flag of its outcome in 8 bytes. Within one log the offset alone identifies it, so the
    /// low 12 bits of the time are enough.
    pub(crate) fn packed_with(self, flag: i32) -> u64 {
        (self.origin << 16 | (self.born_ms & 0xfff) << 4 | i64::from(flag & 0xf)).cast_unsigned()
    }
}

/// The properties of the op message that ends a transaction with this transaction flag.
pub(crate) fn op_properties(half: &MessageRecord<'_>, flag: i32) -> String {
    let TransactionKey { origin, born_ms } = TransactionKey::of(half);
    // The tag is `TransactionalMessageUtil#REMOVE_TAG`.
    format!("TAGS\u{1}d\u{2}{OUTCOME}\u{1}{flag},{origin},{born_ms}\u{2}")
}

/// The transaction that an op message ends, and the flag of its outcome. It is `None` for an op message of Apache's
/// broker or of a release before 0.6.0.
pub(crate) fn outcome_of(op: &MessageRecord<'_>) -> Option<(TransactionKey, i32)> {
    let (flag, key) = properties::get(&op.properties, OUTCOME)?.split_once(',')?;
    let (origin, born_ms) = key.split_once(',')?;
    let key = TransactionKey { origin: origin.parse().ok()?, born_ms: born_ms.parse().ok()? };
    Some((key, flag.parse().ok()?))
}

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
