//! The delayed messages and the retries of a topic, which wait in other topics. A purge counts them, and drops them on request.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;

use rocketmq_codec::message::properties::{self, java_string_hash, name};
use rocketmq_codec::message::{MessageRecord, decode_record};
use rocketmq_store::QueueEntry;
use serde::Serialize;

use crate::context::Core;
use crate::error::Attempt;
use crate::group::checkpoints::SourceName;
use crate::group::retries;
use crate::message::origin::Origin;
use crate::message::queue_entries::visit_entries;
use crate::names;
use crate::ops::spent;
use crate::pipeline::delivery::read_record;
use crate::services::delay_levels;
use crate::services::timer::Timers;

/// A count ends after this many records, so that its response comes in time.
const MAX_EXAMINED: usize = 500_000;

/// How many delayed messages and retries a topic has.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct WaitingCopies {
    delayed: usize,
    retries: usize,
    /// There may be more.
    is_partial: bool,
}

/// The groups that may have retries of a topic, each with a topic that holds them.
fn retry_topics(core: &Core, topic: &str) -> Vec<(String, String)> {
    let mut groups: BTreeSet<_> = core.meta.offsets.groups_of(topic);
    groups.extend(core.clients.consumers.groups_subscribing(topic));
    let of_group = |group: &String| {
        let popped = retries::pop_topics(&core.meta, group, topic).map(|(found, _)| found.name().to_owned());
        Vec::from_iter(popped.chain([names::retry_topic(group)]).map(|name| (group.clone(), name)))
    };
    groups.iter().flat_map(of_group).filter(|(_, name)| name != topic).collect()
}

/// The topics that may hold them.
pub(super) fn places(core: &Core, topic: &str) -> impl Iterator<Item = String> {
    let delays = [names::RMQ_SYS_SCHEDULE_TOPIC, names::TIMER_TOPIC].map(str::to_owned);
    retry_topics(core, topic).into_iter().map(|(_, name)| name).chain(delays)
}

/// Counts those at these positions of the commit log. Blocks.
pub(super) fn count(core: &Core, topic: &str, positions: Range<i64>) -> Attempt<WaitingCopies> {
    // A timer has several records once it was rolled or recalled.
    let (mut counts, mut timers) = (WaitingCopies::default(), HashMap::new());
    // A POP retry that is revived meanwhile is seen twice.
    let mut popped = HashSet::new();
    counts.is_partial = !visit(core, topic, positions, MAX_EXAMINED, |record, _| {
        let origin = Origin::of(record);
        match origin.id.filter(|_| origin.place == topic && record.topic == names::TIMER_TOPIC) {
            Some(id) => {
                let due = properties::get(&record.properties, name::TIMER_OUT_MS).map(java_string_hash);
                *timers.entry((id.to_owned(), due)).or_default() |= origin.is_recall;
            }
            None if origin.place == topic => counts.delayed += 1,
            None => {
                let first = |group: &str| (group.to_owned(), origin.first_position(record.physical_offset));
                counts.retries += usize::from(origin.popped_by.is_none_or(|group| popped.insert(first(group))));
            }
        }
    })?;
    counts.delayed += timers.values().filter(|is_recalled: &&bool| !**is_recalled).count();
    Ok(counts)
}

/// Shows `each` the records of those whose [first position](Origin::first_position) is among these, decoded and as
/// bytes. Returns false if it has stopped at its `limit`. Blocks.
pub(super) fn visit(
    core: &Core,
    topic: &str,
    positions: Range<i64>,
    mut limit: usize,
    mut each: impl FnMut(&MessageRecord<'_>, &[u8]),
) -> Attempt<bool> {
    let (Core { store, meta, .. }, retry_topics) = (core, retry_topics(core, topic));
    let mut buffer = Vec::new();
    let mut examine = |position: i64, group: Option<&str>| -> Attempt<bool> {
        // Only its record tells how old a retry is.
        if position >= positions.start && (position < positions.end || group.is_some()) && limit > 0 {
            limit -= 1;
            read_record(store, position, &mut buffer)?;
            if let Ok((record, _)) = decode_record(&buffer, false)
                && let origin = Origin::of(&record)
                && positions.contains(&origin.first_position(position))
                && [origin.topic(), origin.place].contains(&topic)
                && !store.is_deleted(origin.place, position)
                && group.map_or_else(
                    || spent::pending_until(core, &record).map(|due| due.is_some()),
                    |group| Ok(origin.retried_by() == Some(group)),
                )?
            {
                each(&record, &buffer);
            }
        }
        Ok(limit > 0)
    };
    let is_in_range = |entry: &QueueEntry| entry.physical_offset < positions.end;
    for (group, name) in &retry_topics {
        let is_popped = *name != names::retry_topic(group);
        for queue_id in store.queues_of(name).iter().map(|queue| queue.queue_id()) {
            let unread = meta.offsets.query(group, name, queue_id).unwrap_or(0);
            let in_flight = core.groups.checkpoints.offsets_in_flight(&SourceName::new(group, name, queue_id));
            for offset in in_flight.into_iter().filter(|offset| *offset < unread) {
                for entry in store.entries(name, queue_id, offset, 1)?.iter().filter(|it| it.queue_offset == offset) {
                    examine(entry.physical_offset, Some(group))?;
                }
            }
            visit_entries(store, (name, queue_id), unread, |it| {
                Ok((is_popped || is_in_range(it)) && examine(it.physical_offset, Some(group))?)
            })?;
        }
    }
    if let Some(timers) = &core.timers {
        let hashes = Vec::from_iter(retry_topics.iter().map(|(_, name)| &**name).chain([topic]).map(java_string_hash));
        Timers::visit_waiting(timers, &hashes, |position| examine(position, None))?;
    }
    for level in delay_levels::levels(store) {
        let (queue, undelivered) = ((names::RMQ_SYS_SCHEDULE_TOPIC, level - 1), meta.delay_offsets.lock().get(level));
        visit_entries(store, queue, undelivered, |it| Ok(is_in_range(it) && examine(it.physical_offset, None)?))?;
    }
    Ok(limit > 0)
}
