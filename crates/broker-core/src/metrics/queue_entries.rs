//! The entries of a consume queue (`AdminBrokerProcessor#queryConsumeQueue`).

use rocketmq_codec::Refusal;
use rocketmq_codec::body::SubscriptionData;
use rocketmq_store::QueueEntry;
use serde::Serialize;

use crate::context::Core;
use crate::error::store_error;

/// Maximum units in a response; each takes up to about 200 bytes.
const MAX_UNITS: usize = 65_536;

/// `QueryConsumeQueueResponseBody.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueEntries {
    #[serde(skip_serializing_if = "Option::is_none")]
    filter_data: Option<String>,
    max_queue_index: i64,
    min_queue_index: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    queue_data: Option<Vec<ConsumeQueueData>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subscription_data: Option<SubscriptionData>,
}

/// `ConsumeQueueData.java`; what this broker does not keep is left out.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ConsumeQueueData {
    eval: bool,
    physic_offset: i64,
    physic_size: i32,
    tags_code: i64,
}

impl QueueEntries {
    /// Up to `count` entries from `index` on, with the filter of `group`.
    pub fn read(
        core: &Core,
        topic: &str,
        queue_id: i32,
        index: i64,
        count: usize,
        group: Option<&str>,
    ) -> Result<Self, Refusal> {
        let Some(queue) = core.store.find_queue(topic, queue_id).map_err(store_error)? else {
            return Err(Refusal::system_error(format_args!("{queue_id}@{topic} is not exist!")));
        };
        let (min, max) = core.store.offsets(&queue);
        let subscription = group.and_then(|group| core.clients.consumers.subscription(group, topic).ok());
        let filter_data = group.map(|group| match &subscription {
            None => format!("{group}@{topic} is not online!"),
            Some(_) => core.meta.consumer_filters.text(topic, group),
        });

        let read = || core.store.entries(topic, queue_id, index, count.min(MAX_UNITS));
        let units = (min..max).contains(&index).then(read).transpose().map_err(store_error)?;
        let data = |unit: QueueEntry| ConsumeQueueData {
            eval: false,
            physic_offset: unit.physical_offset,
            physic_size: unit.size,
            tags_code: unit.tags_code,
        };
        Ok(Self {
            filter_data,
            max_queue_index: max,
            min_queue_index: min,
            queue_data: units.map(|units| units.into_iter().map(data).collect()),
            subscription_data: subscription.map(|subscription| subscription.data.clone()),
        })
    }

    /// Whether the queue has the requested index.
    pub fn has_index(&self) -> bool {
        self.queue_data.is_some()
    }
}
