//! Which messages count as unread when the store deletes a log file early.

use std::collections::BTreeSet;
use std::sync::Arc;

use rocketmq_store::ReadOffsets;

use crate::context::Core;
use crate::names;

/// Lets the store ask the broker. It has to precede the first deletion.
pub(super) fn connect(core: &Arc<Core>) {
    let weak = Arc::downgrade(core);
    core.store.set_read_offsets(move || weak.upgrade().map(|core| current(&core)).unwrap_or_default());
}

/// The lowest offsets of the groups of each topic. A topic has read nothing if it has no group, or readers whose progress is not in
/// the table of offsets.
fn current(Core { meta, clients, groups, .. }: &Core) -> ReadOffsets {
    let mut lowest = ReadOffsets::new();
    for (group, topic) in meta.offsets.pairs() {
        let own = meta.offsets.on_topic(&group, &topic);
        let of_topic = lowest.entry(topic).or_insert_with(|| own.clone());
        of_topic
            .iter_mut()
            .for_each(|(queue_id, offset)| *offset = own.get(queue_id).map_or(0, |own| *own.min(offset)));
    }
    // After the offsets: a pop has its checkpoint before it moves one.
    groups.checkpoints.lower_to_open(&mut lowest);
    let mut untracked = BTreeSet::new();
    for (group, view) in clients.consumers.views() {
        let is_broadcasting = clients.consumers.is_broadcasting(&group);
        let topics = view.subscriptions.into_keys();
        untracked.extend(topics.filter(|topic| is_broadcasting || meta.offsets.on_topic(&group, topic).is_empty()));
    }
    let topics = meta.topics.all().into_iter().filter(|topic| !is_brokers_own(topic.name()));
    let with_offsets = topics.map(|topic| {
        let is_tracked = !topic.is_lite() && !untracked.contains(topic.name());
        (topic.name().to_owned(), lowest.remove(topic.name()).filter(|_| is_tracked).unwrap_or_default())
    });
    with_offsets.collect()
}

/// The services carry forward what they still need of these.
fn is_brokers_own(topic: &str) -> bool {
    names::is_not_allowed_send_topic(topic) || names::is_revive_topic(topic)
}
