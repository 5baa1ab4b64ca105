//! Which messages count as unread when the store deletes a log file early.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_store::ReadOffsets;

use super::{expiry, holds};
use crate::context::Core;
use crate::group::readers::Readers;
use crate::message::queue_entries::first_offset_from;
use crate::names;
use crate::ops::lite::ack::is_lite_group;

/// Lets the store ask the broker. It has to precede the first deletion.
pub(super) fn connect(core: &Arc<Core>) {
    let weak = Arc::downgrade(core);
    let had_groups = Mutex::default();
    core.store.set_read_offsets(move || {
        weak.upgrade().map(|core| current(&core, &mut had_groups.lock())).unwrap_or_default()
    });
}

/// By topic: the end of the log when it was last seen with a known group.
type HadGroups = BTreeMap<String, i64>;

/// The lowest offsets of the known groups of each topic. A topic has read nothing if it has no such group, or readers
/// whose progress the broker does not know. But what was sent for groups that have been deleted since waits for nobody.
fn current(core: &Core, had_groups: &mut HadGroups) -> ReadOffsets {
    let Core { store, meta, clients, groups, .. } = core;
    let mut readers = groups.readers();
    // After the offsets: a pop has its checkpoint before it moves one.
    let knows_pops = groups.checkpoints.lower_to_open(&mut readers);
    let mut untracked =
        if knows_pops && expiry::decides_itself(core) { BTreeSet::new() } else { held_further(core, &readers) };
    let mut lowest = ReadOffsets::new();
    for (topic, reader) in readers.into_values().flatten() {
        lower(&mut lowest, topic, &reader.offsets);
    }
    let parents: BTreeSet<_> = meta.groups.lite_groups().into_iter().map(|(_, parent)| parent).collect();
    for parent in parents {
        let own = offsets_at(core, &parent, core.writer.lite.finished_before(&parent));
        lower(&mut lowest, parent, &own);
    }
    had_groups.retain(|topic, _| meta.topics.contains(topic));
    had_groups.extend(lowest.keys().map(|topic| (topic.clone(), store.max_physical_offset())));
    for (topic, position) in had_groups {
        lowest.entry(topic.clone()).or_insert_with(|| offsets_at(core, topic, *position));
    }
    // Traces that nobody reads must not stop the sends.
    let all_traces = || store.queues_of(names::TRACE_TOPIC).iter().map(|queue| (queue.queue_id(), i64::MAX)).collect();
    lowest.entry(names::TRACE_TOPIC.to_owned()).or_insert_with(all_traces);
    for (group, view) in clients.consumers.views() {
        if is_lite_group(core, &group) || names::is_onlooker(&group) {
            continue;
        }
        let is_broadcasting = clients.consumers.is_broadcasting(&group);
        let topics = view.subscriptions.into_keys();
        untracked.extend(topics.filter(|topic| is_broadcasting || meta.offsets.on_topic(&group, topic).is_empty()));
    }
    let topics = meta.topics.all().into_iter().filter(|topic| !is_brokers_own(topic.name()));
    let with_offsets = topics.map(|topic| {
        let is_tracked = !untracked.contains(topic.name());
        (topic.name().to_owned(), lowest.remove(topic.name()).filter(|_| is_tracked).unwrap_or_default())
    });
    with_offsets.collect()
}

/// The topics of which the master holds older messages than the offsets show. It also knows the pops in flight.
fn held_further(core: &Core, readers: &Readers) -> BTreeSet<String> {
    let own = holds::holds_of(&core.store, &holds::of_readers(&core.store, readers));
    let (of_master, _) = holds::for_slaves(core);
    let is_lite = |topic: &str| core.meta.topics.select(topic).is_some_and(|topic| topic.is_lite());
    let further = of_master.iter().filter(|(topic, from)| own.get(*topic).is_none_or(|own| own > from));
    further.map(|(topic, _)| topic.clone()).filter(|topic| !is_lite(topic)).collect()
}

/// Adds the offsets of a further reader of a topic.
fn lower(lowest: &mut ReadOffsets, topic: String, own: &BTreeMap<i32, i64>) {
    for (queue_id, offset) in lowest.entry(topic).or_insert_with(|| own.clone()) {
        *offset = own.get(queue_id).map_or(0, |own| *own.min(offset));
    }
}

/// The offsets of a topic's queues at a position of the log. A queue that cannot be searched has none, and so counts as
/// unread.
fn offsets_at(Core { store, .. }: &Core, topic: &str, position: i64) -> BTreeMap<i32, i64> {
    let of_queue = |queue_id| Some((queue_id, first_offset_from(store, topic, queue_id, position).ok()?));
    store.queues_of(topic).iter().filter_map(|queue| of_queue(queue.queue_id())).collect()
}

/// The services carry forward what they still need of these.
fn is_brokers_own(topic: &str) -> bool {
    names::is_not_allowed_send_topic(topic) || names::is_revive_topic(topic)
}
