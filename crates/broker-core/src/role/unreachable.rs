//! Messages in queues that no topic has. They are reported at startup, because no client and no lag would show them.

use rocketmq_store::MessageStore;

use crate::embedded::queue_counts;
use crate::event::BrokerEvent;
use crate::meta::Meta;

/// The broker does not create the topics itself: they may be the remains of a deletion, and their attributes are
/// unknown.
pub(super) fn report(store: &MessageStore, meta: &Meta) {
    let config = meta.config();
    // A slave with a fixed role has yet to copy the topics of its master.
    if !meta.is_master() && !config.replication.controller_mode {
        return;
    }
    let mut topics = queue_counts(store, |queue| {
        let (min, max) = store.offsets(queue);
        min < max
    });
    topics.retain(|name, count| match meta.topics.select(name) {
        Some(topic) => topic.config().read_queue_nums < *count,
        None => !meta.topics.is_being_deleted(name),
    });
    if !topics.is_empty() {
        config.events.emit(BrokerEvent::MessagesUnreachable { topics: topics.into_iter().collect() });
    }
}
