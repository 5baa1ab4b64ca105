//! Corrects stored progress that is ahead of the queues, as after `config/` was copied from another broker. Left alone, it would skip the
//! next messages.

use rocketmq_store::{MessageStore, QueueEntry, StoreError};

use crate::event::BrokerEvent;
use crate::meta::Meta;
use crate::names;

/// For a master: gives queues whose files were lost the offsets that the archive shows. Apache's broker deletes a topic without its
/// archived messages, which then leave the archive.
pub(super) fn continue_archived_queues(store: &MessageStore, meta: &Meta) -> Result<(), StoreError> {
    let files = store.continue_archived_queues(|topic| meta.topics.contains(topic))?;
    if !files.is_empty() {
        meta.config().events.emit(BrokerEvent::StrayFiles { files });
    }
    Ok(())
}

/// Corrects the offsets of delay levels, of the transaction checker and of consumer groups.
pub(super) fn reconcile_offsets(store: &MessageStore, meta: &Meta, now_ms: i64) -> Result<(), StoreError> {
    let repaired = |files| {
        let cause =
            "offsets were beyond the end of their queues ; reading continues where the queues end now".to_owned();
        meta.config().events.emit(BrokerEvent::Repaired { files, cause });
    };
    let stored = meta.delay_offsets.lock().clone();
    for (&level, &offset) in &stored.offset_table {
        let (topic, queue_id) = (names::RMQ_SYS_SCHEDULE_TOPIC, level.saturating_sub(1));
        let (min, mut end) = (store.min_offset(topic, queue_id)?, store.max_offset(topic, queue_id)?);
        if offset > end {
            // What was not due when the last record was stored cannot have been delivered.
            let is_waiting = |entry: &QueueEntry| entry.tags_code > store.last_store_timestamp();
            while end > min && store.entries(topic, queue_id, end - 1, 1)?.iter().any(is_waiting) {
                end -= 1;
            }
            meta.delay_offsets.lock().set(level, end, now_ms);
        }
    }
    if *meta.delay_offsets.lock() != stored {
        repaired("config/delayOffset.json");
    }

    let mut is_changed = false;
    let is_local = |topic: &str| meta.topics.contains(topic) && meta.static_topics.mapping(topic).is_none();
    for (group, topic) in meta.offsets.pairs().filter(|(_, topic)| is_local(topic)) {
        for (queue_id, offset) in meta.offsets.on_topic(&group, &topic) {
            let Some(end) = store.max_offset(&topic, queue_id).ok().filter(|end| offset > *end) else { continue };
            is_changed = true;
            if group == names::TRANS_CHECK_GROUP {
                // Half messages that are checked again need the op messages that ended them.
                meta.offsets.commit(&group, &topic, queue_id, 0);
                meta.offsets.commit(&group, names::TRANS_OP_TOPIC, queue_id, 0);
            } else if store.max_physical_offset() > 0 || !meta.offsets.commit(&group, &topic, queue_id, 0) {
                meta.offsets.redirect(&group, &topic, queue_id, end);
            }
        }
    }
    meta.delay_offsets.lock().record_levels(store);
    if is_changed {
        repaired("config/consumerOffset.json");
    }
    Ok(())
}
