//! What a group has taken from a topic and not finished, beyond its offsets there: retries and popped messages.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::MessageRecord;
use serde::Serialize;

use super::{reset_offset, waiting_copies};
use crate::context::Core;
use crate::error::{Attempt, store_error};
use crate::group::checkpoints::SourceName;
use crate::group::retries;
use crate::message::origin::Origin;
use crate::message::queue_entries::visit_entries;
use crate::names;
use crate::pipeline::delivery::read_record;

/// A count reads at most this many delayed records, and as many retries that are due.
const MAX_EXAMINED: usize = 100_000;

/// The retries and popped messages of a group in a topic.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct RetryCount {
    /// Popped messages that a consumer holds.
    popped_running: i64,
    /// Popped messages that wait for their next delivery.
    popped_waiting: i64,
    /// Whether a reset to the end drops those two kinds.
    drops_popped: bool,
    /// On their way to `%RETRY%<group>`, in a delay level or a timer. No lag includes them.
    delayed: i64,
    /// In `%RETRY%<group>`.
    due: i64,
    /// There may be more of those two kinds.
    is_partial: bool,
}

/// Counts a group's retries and popped messages. For `%RETRY%<group>`, `delayed` covers all its topics. Blocks.
pub fn count(core: &Core, group: &str, topic: &str) -> Result<RetryCount, Refusal> {
    let mut count = RetryCount { drops_popped: reset_offset::is_by_broker(core, group), ..RetryCount::default() };
    count_popped(core, group, topic, &mut count)?;
    count_sent_back(core, group, topic, &mut count).map_err(store_error)?;
    Ok(count)
}

fn count_popped(core: &Core, group: &str, topic: &str, count: &mut RetryCount) -> Result<(), Refusal> {
    let Core { store, meta, groups, .. } = core;
    let mut unfinished = 0;
    let sources = |name: &str| {
        Vec::from_iter(store.queues_of(name).iter().map(|queue| SourceName::new(group, name, queue.queue_id())))
    };
    for source in sources(topic) {
        unfinished += groups.checkpoints.in_flight(group, topic, source.queue_id)?;
        count.popped_running += groups.checkpoints.held_in(&source)?;
    }
    for (retry_topic, _) in retries::pop_topics(meta, group, topic) {
        unfinished += groups.unfinished(group, &retry_topic)?;
        for source in sources(retry_topic.name()) {
            count.popped_running += groups.checkpoints.held_in(&source)?;
        }
    }
    count.popped_waiting = (unfinished - count.popped_running).max(0);
    Ok(())
}

fn count_sent_back(core: &Core, group: &str, topic: &str, count: &mut RetryCount) -> Attempt {
    let store = &core.store;
    let retry_topic = names::retry_topic(group);
    let is_counted = |record: &MessageRecord<'_>| {
        let origin = Origin::of(record);
        [origin.topic(), origin.place].contains(&topic)
            && origin.retried_by() == Some(group)
            && !origin.is_purged(store, record.physical_offset)
    };
    // The delayed ones come first, or a retry that becomes due in between would be missed.
    count.is_partial = !waiting_copies::visit(core, &retry_topic, 0..i64::MAX, MAX_EXAMINED, |record, _| {
        count.delayed += i64::from(Origin::of(record).is_delayed() && is_counted(record));
    })?;
    // The group's lag in that topic has them.
    if topic == retry_topic {
        return Ok(());
    }
    let mut left = MAX_EXAMINED;
    let mut buffer = Vec::new();
    for queue_id in store.queues_of(&retry_topic).iter().map(|queue| queue.queue_id()) {
        let unread = core.meta.offsets.query(group, &retry_topic, queue_id).unwrap_or(0);
        let mut in_flight = core.groups.checkpoints.offsets_in_flight(&SourceName::new(group, &retry_topic, queue_id));
        in_flight.sort_unstable();
        let first = in_flight.first().map_or(unread, |offset| unread.min(*offset));
        visit_entries(
            store,
            (&retry_topic, queue_id),
            first.max(store.min_offset(&retry_topic, queue_id)?),
            |entry| {
                if left > 0 && (entry.queue_offset >= unread || in_flight.binary_search(&entry.queue_offset).is_ok()) {
                    left -= 1;
                    let record = read_record(store, entry.physical_offset, &mut buffer)?;
                    count.due += i64::from(record.is_some_and(|record| is_counted(&record)));
                }
                Ok(left > 0)
            },
        )?;
    }
    count.is_partial |= left == 0;
    Ok(())
}
