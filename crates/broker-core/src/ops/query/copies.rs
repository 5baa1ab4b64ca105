//! The records of a topic's message that are stored in other topics: while it is delayed, and as a group's retries and dead letters.
//!
//! A client could query each of those topics, but the ones for delays hold the messages of all topics, so only super users may.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MessageRecord, decode_record};
use rocketmq_store::{IndexKey, StoreError};

use super::{MAX_RESPONSE_BYTES, by_offset};
use crate::context::Core;
use crate::group::retries;
use crate::names;
use crate::pipeline::destination::destination;
use crate::pipeline::store_error;
use crate::services::{delay_levels, timer};

/// One record.
#[derive(Debug)]
pub struct StoredCopy {
    /// As it is stored.
    pub record: Vec<u8>,
    /// When it is due, in milliseconds since the epoch; `None` unless it is still delayed.
    pub due_ms: Option<i64>,
}

/// Without a group, the delayed records of the messages of `topic` that have this key. With one, its retries and dead letters of
/// them, delayed or not. If not all fit into a response, the newest do.
pub fn find(core: &Core, topic: &str, group: Option<&str>, key: IndexKey<'_>) -> Result<Vec<StoredCopy>, Refusal> {
    let mut positions = Vec::new();
    let delays = [names::RMQ_SYS_SCHEDULE_TOPIC, names::TIMER_TOPIC].map(str::to_owned);
    for name in delays.into_iter().chain(group.into_iter().flat_map(|group| failure_topics(core, topic, group))) {
        positions.extend(core.store.query(&name, key, usize::MAX, 0, i64::MAX).map_err(store_error)?.physical_offsets);
    }
    positions.sort_unstable();
    let (mut copies, mut bytes) = (Vec::new(), 0);
    for position in positions.into_iter().rev() {
        let Some(record) = by_offset(core, position)? else { continue };
        let (message, _) = decode_record(&record, false).map_err(Refusal::system_error)?;
        if !is_copy(core, &message, topic, group) {
            continue;
        }
        bytes += record.len();
        if bytes > MAX_RESPONSE_BYTES && !copies.is_empty() {
            break;
        }
        let due_ms = match &*message.topic {
            names::RMQ_SYS_SCHEDULE_TOPIC => {
                delay_levels::pending_until(&core.writer, &message).map_err(store_error)?
            }
            names::TIMER_TOPIC => timer::pending_until(&core.writer, &message),
            _ => None,
        };
        copies.push(StoredCopy { record, due_ms });
    }
    Ok(copies)
}

/// What [`find`] cannot return any more. Without it, a message whose dead letter is gone would look acknowledged. The times are store
/// times, in milliseconds since the epoch.
#[derive(Debug, Default)]
pub struct Gaps {
    /// The message's newest dead letter that was discarded or has expired.
    pub dropped_letter_ms: Option<i64>,
    /// Its newest other copy that is gone: a retry, or a letter in a topic that was deleted.
    pub dropped_other_ms: Option<i64>,
    /// Dead letters of the group from before this time may have left no trace.
    pub traceless_before_ms: Option<i64>,
}

/// The gaps in a group's copies of one message.
pub fn gaps(core: &Core, topic: &str, group: &str, id: &str) -> Result<Gaps, StoreError> {
    let (store, dlq, mut gaps) = (&core.store, names::dlq_topic(group), Gaps::default());
    for name in failure_topics(core, topic, group) {
        let Some((position, stored_ms)) = store.newest_dropped(&name, IndexKey::Unique(id))? else { continue };
        let is_letter = name == dlq && !store.is_deleted(&name, position);
        let newest = if is_letter { &mut gaps.dropped_letter_ms } else { &mut gaps.dropped_other_ms };
        *newest = (*newest).max(Some(stored_ms));
    }
    if store.min_physical_offset() > 0 && (store.min_offset(&dlq, 0)? > 0 || store.was_ever_deleted(&dlq)) {
        let log_start_ms = store.earliest_store_time()?.unwrap_or_else(|| core.clock.now_ms());
        gaps.traceless_before_ms = Some(log_start_ms.min(store.earliest_time(&dlq, 0)?.unwrap_or(i64::MAX)));
    }
    Ok(gaps)
}

/// The topics in which a group keeps the messages of `topic` that have failed.
fn failure_topics(core: &Core, topic: &str, group: &str) -> Vec<String> {
    let popped = retries::pop_topics(&core.meta, group, topic).map(|(popped, _)| popped.name().to_owned());
    popped.chain([names::retry_topic(group), names::dlq_topic(group)]).collect()
}

/// The caller has the permissions of `topic` and `group` only, so this must not pass a message of any other.
fn is_copy(core: &Core, message: &MessageRecord<'_>, topic: &str, group: Option<&str>) -> bool {
    let is_delayed = names::WAITING_TOPICS.contains(&&*message.topic);
    let Some((place, _)) = (if is_delayed { destination(&message.properties) } else { Some((&*message.topic, 0)) })
    else {
        return false;
    };
    if core.store.is_deleted(place, message.physical_offset) {
        return false;
    }
    // A delayed retry also needs the permissions of its original topic.
    let Some(group) = group else { return place == topic && !names::holds_failed_messages(topic) };
    let [origin, letter_origin] =
        properties::get_each(&message.properties, [name::RETRY_TOPIC, name::DLQ_ORIGIN_TOPIC]);
    let is_own = || retries::is_for(message.properties.as_bytes(), place, group);
    if place == names::dlq_topic(group) {
        origin.or(letter_origin).is_none_or(|origin| origin == topic)
    } else if names::pull_owner(place) == Some(group) {
        origin == Some(topic) && is_own()
    } else {
        !is_delayed && is_own()
    }
}
