//! A writer's handle to a queue.

use std::sync::Arc;

use smol_str::SmolStr;

use super::Queue;
use crate::slot::Slot;

/// A queue of a store, from [`MessageStore::queue`](crate::MessageStore::queue); may be kept, and is valid for that
/// store only.
///
/// It caches what a put needs, because the queue itself may not be in the CPU cache.
#[derive(Debug, Clone)]
pub struct QueueHandle {
    /// Stored inline unless it is long.
    topic: SmolStr,
    queue_id: i32,
    slot: Slot,
    queue: Arc<Queue>,
}

impl QueueHandle {
    /// Its topic.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Its number within the topic.
    pub fn queue_id(&self) -> i32 {
        self.queue_id
    }

    pub(crate) fn slot(&self) -> Slot {
        self.slot
    }

    pub(crate) fn queue(&self) -> &Arc<Queue> {
        &self.queue
    }

    /// Prefetches the queue for an upcoming put. Useful with an arrival listener, when puts are dispatched immediately
    /// ([`MessageStore::set_arrival_listener`](crate::MessageStore::set_arrival_listener)).
    pub fn prefetch(&self) {
        self.queue.prefetch();
    }
}

impl From<Arc<Queue>> for QueueHandle {
    fn from(queue: Arc<Queue>) -> Self {
        Self { topic: queue.topic.clone(), queue_id: queue.queue_id, slot: queue.slot, queue }
    }
}
