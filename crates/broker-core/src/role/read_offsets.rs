//! Which messages count as unread when the store deletes a log file early.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rocketmq_store::ReadOffsets;

use crate::context::Core;
use crate::message::queue_entries::first_offset_from;
use crate::names;
use crate::ops::lite::ack::is_lite_group;

/// Lets the store ask the broker. It has to precede the first deletion.
pub(super) fn connect(core: &Arc<Core>) {
    let weak = Arc::downgrade(core);
    core.store.set_read_offsets(move || weak.upgrade().map(|core| current(&core)).unwrap_or_default());
}

/// The lowest offsets of the groups of each topic. A topic has read nothing if it has no group, or readers whose
/// progress the broker does not know.
fn current(core: &Core) -> ReadOffsets {
    let Core { meta, clients, groups, .. } = core;
    let mut lowest = ReadOffsets::new();
    for (group, topic) in meta.offsets.pairs() {
        let own = meta.offsets.on_topic(&group, &topic);
        lower(&mut lowest, topic, &own);
    }
    for parent in meta.topics.all().iter().filter(|topic| topic.is_lite()) {
        lower(&mut lowest, parent.name().to_owned(), &of_lite_groups(core, parent.name()));
    }
    // After the offsets: a pop has its checkpoint before it moves one.
    groups.checkpoints.lower_to_open(&mut lowest);
    let mut untracked = BTreeSet::new();
    for (group, view) in clients.consumers.views() {
        if is_lite_group(core, &group) {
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

/// Adds the offsets of a further reader of a topic.
fn lower(lowest: &mut ReadOffsets, topic: String, own: &BTreeMap<i32, i64>) {
    for (queue_id, offset) in lowest.entry(topic).or_insert_with(|| own.clone()) {
        *offset = own.get(queue_id).map_or(0, |own| *own.min(offset));
    }
}

/// The offsets in a parent's queues before which its lite groups have finished. A queue that cannot be searched has
/// none, and so counts as unread.
fn of_lite_groups(Core { store, writer, .. }: &Core, parent: &str) -> BTreeMap<i32, i64> {
    let position = writer.lite.finished_before(parent);
    let of_queue = |queue_id| Some((queue_id, first_offset_from(store, parent, queue_id, position).ok()?));
    store.queues_of(parent).iter().filter_map(|queue| of_queue(queue.queue_id())).collect()
}

/// The services carry forward what they still need of these.
fn is_brokers_own(topic: &str) -> bool {
    names::is_not_allowed_send_topic(topic) || names::is_revive_topic(topic)
}
