//! The entries of a consume queue: 321 (`AdminBrokerProcessor#queryConsumeQueue`).

use rocketmq_codec::body::SubscriptionData;
use rocketmq_codec::{Head, Refusal, json, response_code};
use rocketmq_remoting::reply::{Handled, answer, field, succeed_with_json};
use serde::Serialize;

use super::context::Call;

/// Maximum units in a response; each takes up to about 200 bytes.
const MAX_UNITS: usize = 65_536;

/// `QueryConsumeQueueResponseBody.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueryConsumeQueueResponseBody<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    filter_data: Option<String>,
    max_queue_index: i64,
    min_queue_index: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    queue_data: Option<Vec<ConsumeQueueData>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subscription_data: Option<&'a SubscriptionData>,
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

/// The units from an index on, with a group's filter.
pub(super) fn query_consume_queue(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let number = |name| field(request, name)?.parse::<i64>().map_err(Refusal::system_error);
    let topic = field(request, "topic")?;
    let (index, count) = (number("index")?, usize::try_from(number("count")?).unwrap_or_default());
    let queue_id = i32::try_from(number("queueId")?).map_err(Refusal::system_error)?;
    let Some(queue) = core.store.find_queue(topic, queue_id).map_err(Refusal::system_error)? else {
        return Err(Refusal::system_error(format_args!("{queue_id}@{topic} is not exist!")));
    };
    let (min, max) = core.store.offsets(&queue);
    let group = request.ext.get("consumerGroup");
    let subscription = group.and_then(|group| core.clients.consumers.subscription(group, topic).ok());
    let filter_data = group.map(|group| match &subscription {
        None => format!("{group}@{topic} is not online!"),
        Some(_) => core.meta.consumer_filters.text(topic, group),
    });
    let mut body = QueryConsumeQueueResponseBody {
        filter_data,
        max_queue_index: max,
        min_queue_index: min,
        queue_data: None,
        subscription_data: subscription.as_ref().map(|subscription| &subscription.data),
    };
    if !(min..max).contains(&index) {
        let remark = format!("Index {index} of {queue_id}@{topic} is not exist!");
        let head = Head { remark: Some(&remark), ..Head::response(response_code::SUCCESS, request.opaque) };
        return answer(request, out, head, |frame| frame.begin_body().extend_from_slice(&json::to_vec(&body)));
    }
    let units = core.store.entries(topic, queue_id, index, count.min(MAX_UNITS)).map_err(Refusal::system_error)?;
    let units = units.into_iter().map(|unit| ConsumeQueueData {
        eval: false,
        physic_offset: unit.physical_offset,
        physic_size: unit.size,
        tags_code: unit.tags_code,
    });
    body.queue_data = Some(units.collect());
    succeed_with_json(request, out, &body)
}
