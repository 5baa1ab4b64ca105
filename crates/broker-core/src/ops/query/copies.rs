//! The records of a topic's message that are stored in other topics: while it is delayed, and as a group's retries and dead letters.
//!
//! A client could query each of those topics, but the ones for delays hold the messages of all topics, so only super users may.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::{RecordParts, decode_record};
use rocketmq_store::{IndexKey, LitePlace, StoreError};

use super::{KeyQuery, Page, by_offset, look_up, read_page};
use crate::context::Core;
use crate::error::store_error;
use crate::group::retries;
use crate::message::origin::Origin;
use crate::meta::lite::LiteGroup;
use crate::names;
use crate::ops::spent;

/// Without a group, the delayed records of the messages of `topic` that have this key. With one, its retries and dead
/// letters of them, delayed or not. The page has the newest of those `before` a position of the commit log.
pub fn find(core: &Core, topic: &str, group: Option<&str>, key: IndexKey<'_>, before: i64) -> Result<Page, Refusal> {
    let query = KeyQuery { key, max_count: usize::MAX, times: (0, i64::MAX), before };
    let mut positions = Vec::new();
    let mut next_before = 0;
    let delays = [names::RMQ_SYS_SCHEDULE_TOPIC, names::TIMER_TOPIC].map(str::to_owned);
    for name in delays.into_iter().chain(group.into_iter().flat_map(|group| failure_topics(core, topic, group))) {
        let (found, more_before) = look_up(core, &name, &query, |record| is_copy(record, topic, group))?;
        positions.extend(found.physical_offsets);
        next_before = next_before.max(more_before);
    }
    positions.sort_unstable();
    // Earlier clients ask for no second page, so the page keeps what the other topics have before
    // `next_before`. The next one repeats those.
    let page = read_page(core, &positions, next_before)?;
    Ok(Page { next_before: page.next_before.max(next_before), ..page })
}

/// When a record of [`find`] is due, in milliseconds since the epoch; `None` unless it is still delayed.
pub fn due_ms(core: &Core, record: &[u8]) -> Result<Option<i64>, Refusal> {
    let (message, _) = decode_record(record, false).map_err(Refusal::system_error)?;
    spent::pending_until(core, &message).map_err(store_error)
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
    /// Retries of the group from before this time may have been lost without a trace.
    pub lost_before_ms: Option<i64>,
}

/// The gaps in a group's copies of one message.
pub fn gaps(core: &Core, topic: &str, group: &str, id: &str) -> Result<Gaps, Refusal> {
    read_gaps(core, topic, group, id).map_err(store_error)
}

fn read_gaps(core: &Core, topic: &str, group: &str, id: &str) -> Result<Gaps, StoreError> {
    let (store, dlq, mut gaps) = (&core.store, names::dlq_topic(group), Gaps::default());
    for name in failure_topics(core, topic, group) {
        let Some((position, stored_ms)) = store.newest_dropped(&name, IndexKey::Unique(id), |_| true)? else {
            continue;
        };
        let is_letter = name == dlq && !store.is_deleted(&name, position);
        let newest = if is_letter { &mut gaps.dropped_letter_ms } else { &mut gaps.dropped_other_ms };
        *newest = (*newest).max(Some(stored_ms));
    }
    // What is gone from its topic leaves a trace for as long as it is in the log.
    if store.min_physical_offset() == 0 {
        return Ok(gaps);
    }
    let log_start_ms = store.earliest_store_time()?.unwrap_or_else(|| core.clock.now_ms());
    for name in failure_topics(core, topic, group).iter().filter(|name| **name != dlq) {
        let lost_ms = core.groups.gaps.retries_lost_before_ms(group, name)?;
        gaps.lost_before_ms = gaps.lost_before_ms.max(lost_ms.map(|time_ms| time_ms.min(log_start_ms)));
    }
    if store.min_offset(&dlq, 0)? > 0 || store.was_ever_deleted(&dlq) {
        gaps.traceless_before_ms = Some(log_start_ms.min(store.earliest_time(&dlq, 0)?.unwrap_or(i64::MAX)));
    }
    Ok(gaps)
}

/// Whether a group has yet to finish the message with this id, or one of its retries. A dead letter is finished.
pub(crate) fn is_outstanding(core: &Core, topic: &str, group: &str, id: &str) -> Result<bool, Refusal> {
    // Its members keep their progress to themselves.
    if core.clients.consumers.is_broadcasting(group) {
        return Ok(false);
    }
    let id = IndexKey::Unique(id);
    let is_lite = core.meta.groups.get(group).is_some_and(|config| LiteGroup::of(&config).is_some());
    let is_unfinished = |record: &[u8]| {
        let parts = RecordParts::of(record).map_err(Refusal::system_error)?;
        if is_lite && let Some(place) = LitePlace::of(&parts) {
            return core.writer.lite.serve(|state| state.is_unfinished(group, place, parts.physical_offset()));
        }
        let (record, _) = decode_record(record, false).map_err(Refusal::system_error)?;
        Ok(record.topic != names::dlq_topic(group)
            && spent::is_unfinished(core, &record, Some(group)).map_err(store_error)?)
    };
    // The original first: a group passes it only after its retry is stored.
    for position in core.store.query(topic, id, 1, 0, i64::MAX).map_err(store_error)?.physical_offsets {
        if by_offset(core, position)?.map_or(Ok::<_, Refusal>(false), |record| is_unfinished(&record))? {
            return Ok(true);
        }
    }
    find(core, topic, Some(group), id, i64::MAX)?.records.first().map_or(Ok(false), |newest| is_unfinished(newest))
}

/// The topics in which a group keeps the messages of `topic` that have failed.
fn failure_topics(core: &Core, topic: &str, group: &str) -> Vec<String> {
    let popped = retries::pop_topics(&core.meta, group, topic).map(|(popped, _)| popped.name().to_owned());
    popped.chain([names::retry_topic(group), names::dlq_topic(group)]).collect()
}

/// The caller has the permissions of `topic` and `group` only, so this must not pass a message of any other.
fn is_copy(record: &RecordParts<'_>, topic: &str, group: Option<&str>) -> bool {
    let origin @ Origin { place, named_topic, .. } = Origin::of_parts(record);
    // A delayed retry also needs the permissions of its original topic.
    let Some(group) = group else { return place == topic && !names::holds_failed_messages(topic) };
    let is_own = || retries::is_for(record.properties, place, group);
    if place.strip_prefix(names::DLQ_GROUP_TOPIC_PREFIX) == Some(group) {
        named_topic.is_none_or(|named| named == topic)
    } else if names::pull_owner(place) == Some(group) {
        named_topic == Some(topic) && is_own()
    } else {
        !origin.is_delayed() && is_own()
    }
}
