//! Consecutive sends to one topic, which is checked and looked up once for all of them.

use std::sync::Arc;

use rocketmq_codec::Refusal;

use super::check::check_topic;
use super::request::SendRequest;
use crate::context::Core;
use crate::meta::topic::Topic;

/// A topic that may be sent to, until the topic table changes.
#[derive(Debug)]
pub(super) struct Run {
    generation: u64,
    pub(super) topic: Arc<Topic>,
}

impl Run {
    /// Checks the topic of a send.
    pub(super) fn begin(core: &Core, request: &SendRequest<'_>) -> Result<Self, Refusal> {
        // The generation is read before the topic. If it were read afterwards, a change in between would leave the old
        // topic cached under the new generation, and later sends would go by its old queues and attributes.
        let generation = core.meta.topics.generation();
        Ok(Self { generation, topic: check_topic(core, request)? })
    }

    /// Whether its checks hold for this send too.
    #[inline]
    pub(super) fn covers(&self, core: &Core, request: &SendRequest<'_>) -> bool {
        self.generation == core.meta.topics.generation() && self.topic.name() == request.topic
    }
}
