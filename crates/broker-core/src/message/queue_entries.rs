//! Walks and searches the entries of a consume queue.

use rocketmq_store::{MessageStore, QueueEntry, StoreError};

use crate::error::Attempt;

const ENTRIES_PER_READ: usize = 1024;

/// Shows `visit` the entries of a queue from an offset to its present end, until it returns false.
pub(crate) fn visit_entries(
    store: &MessageStore,
    (topic, queue_id): (&str, i32),
    mut offset: i64,
    mut visit: impl FnMut(&QueueEntry) -> Attempt<bool>,
) -> Attempt {
    let end = store.max_offset(topic, queue_id)?;
    while offset < end {
        let entries = store.entries(topic, queue_id, offset, ENTRIES_PER_READ)?;
        offset = entries.last().map_or(end, |last| last.queue_offset + 1);
        for entry in &entries {
            if !visit(entry)? {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Whether the message at a queue offset, or the first one left after it, lies before a position of the commit log.
pub(crate) fn is_before(
    store: &MessageStore,
    topic: &str,
    queue_id: i32,
    offset: i64,
    position: i64,
) -> Result<bool, StoreError> {
    Ok(store.entries(topic, queue_id, offset, 1)?.iter().any(|entry| entry.physical_offset < position))
}

/// The offset of a queue's first message at or after a position of the commit log.
pub(crate) fn first_offset_from(
    store: &MessageStore,
    topic: &str,
    queue_id: i32,
    position: i64,
) -> Result<i64, StoreError> {
    let (mut low, mut high) = (store.min_offset(topic, queue_id)?, store.max_offset(topic, queue_id)?);
    while low < high {
        let middle = low + (high - low) / 2;
        if is_before(store, topic, queue_id, middle, position)? {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(low)
}
