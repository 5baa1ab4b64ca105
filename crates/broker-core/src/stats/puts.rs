//! The statistics to record for a batch once it is stored.

use std::sync::Arc;

use rocketmq_store::QueueHandle;
use smol_str::SmolStr;

use super::topic::{SIZE_BOUNDS, Sizes, TopicStats};
use crate::names;

/// The puts of a batch, by topic.
#[derive(Debug, Default)]
pub(crate) struct Puts {
    pub(super) runs: Vec<Run>,
    /// The queue that each request of a producer named.
    pub(super) queue_ids: Vec<i32>,
    /// The topics that half messages are for.
    pub(super) halves: Vec<SmolStr>,
}

/// Consecutive puts to one topic.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) topic: Arc<TopicStats>,
    /// The queue, if it is that of a delay level.
    pub(super) level_queue: Option<i32>,
    pub(super) requests: usize,
    pub(super) messages: u64,
    pub(super) bytes: u64,
    pub(super) sizes: Sizes,
}

impl Puts {
    /// Adds a request that puts messages to a queue of a topic.
    #[inline]
    pub(crate) fn add(&mut self, topic: &Arc<TopicStats>, queue: &QueueHandle, messages: usize, bytes: usize) {
        let level_queue = (queue.topic() == names::RMQ_SYS_SCHEDULE_TOPIC).then(|| queue.queue_id());
        let (messages, bytes) = (messages as u64, bytes as u64);
        match self.runs.last_mut() {
            Some(run) if Arc::ptr_eq(&run.topic, topic) && run.level_queue == level_queue => {
                run.requests += 1;
                run.messages += messages;
                run.bytes += bytes;
            }
            _ => {
                let topic = Arc::clone(topic);
                self.runs.push(Run { topic, level_queue, requests: 1, messages, bytes, sizes: Sizes::default() });
            }
        }
        // The messages of a batch count as equal in size.
        let class = size_class(bytes / messages.max(1));
        if let Some(count) = self.runs.last_mut().and_then(|run| run.sizes.get_mut(class)) {
            *count += messages;
        }
    }

    /// Records the queue that a producer named for the request added last; its messages may wait in another one.
    #[inline]
    pub(crate) fn sent_to(&mut self, topic: &str, queue_id: i32, is_half: bool) {
        if is_half {
            self.halves.push(topic.into());
        }
        self.queue_ids.push(queue_id);
    }

    /// Takes back the message with this index, but not its request. `half_for` is the topic of a half message.
    pub(crate) fn remove(&mut self, index: usize, bytes: usize, half_for: Option<&str>) {
        let mut before = 0;
        let is_its = |run: &&mut Run| {
            before += run.messages;
            before > index as u64
        };
        if let Some(run) = self.runs.iter_mut().find(is_its) {
            (run.messages, run.bytes) = (run.messages - 1, run.bytes.saturating_sub(bytes as u64));
            let own = Some(size_class(bytes as u64)).filter(|class| run.sizes[*class] > 0);
            // Those of a batch were counted by their average.
            if let Some(class) = own.or_else(|| run.sizes.iter().position(|count| *count > 0)) {
                run.sizes[class] -= 1;
            }
        }
        if let Some(at) = self.halves.iter().position(|topic| Some(topic.as_str()) == half_for) {
            self.halves.swap_remove(at);
        }
    }

    /// Whether any of them came from a producer.
    pub(crate) fn has_sends(&self) -> bool {
        !self.queue_ids.is_empty()
    }

    /// Forgets them.
    pub(crate) fn clear(&mut self) {
        self.runs.clear();
        self.queue_ids.clear();
        self.halves.clear();
    }
}

fn size_class(size: u64) -> usize {
    SIZE_BOUNDS.iter().take_while(|bound| size > **bound).count()
}
