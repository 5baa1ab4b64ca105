//! The records of a topic's message that are stored in other topics: while it is delayed, and as a group's retries and dead letters.
//!
//! A client could query each of those topics, but the ones for delays hold the messages of all topics, so only super users may.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MessageRecord, decode_record};
use rocketmq_store::IndexKey;

use super::query::{MAX_RESPONSE_BYTES, by_offset};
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
    let mut search = |name: &str| {
        positions.extend(core.store.query(name, key, usize::MAX, 0, i64::MAX).map_err(store_error)?.physical_offsets);
        Ok::<_, Refusal>(())
    };
    [names::RMQ_SYS_SCHEDULE_TOPIC, names::TIMER_TOPIC].into_iter().try_for_each(&mut search)?;
    if let Some(group) = group {
        retries::pop_topics(&core.meta, group, topic).try_for_each(|(popped, _)| search(popped.name()))?;
        search(&names::retry_topic(group))?;
        search(&names::dlq_topic(group))?;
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
