//! The entries of a consume queue: 321 (`AdminBrokerProcessor#queryConsumeQueue`).

use rocketmq_broker_core::metrics::queue_entries::QueueEntries;
use rocketmq_codec::{Head, Refusal, json, response_code};
use rocketmq_remoting::reply::{Handled, answer, field, succeed_with_json};

use super::context::Call;

/// The units from an index on, with a group's filter.
pub(super) fn query_consume_queue(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let number = |name| field(request, name)?.parse::<i64>().map_err(Refusal::system_error);
    let topic = field(request, "topic")?;
    let (index, count) = (number("index")?, usize::try_from(number("count")?).unwrap_or_default());
    let queue_id = i32::try_from(number("queueId")?).map_err(Refusal::system_error)?;
    let body = QueueEntries::read(core, topic, queue_id, index, count, request.ext.get("consumerGroup"))?;
    if !body.has_index() {
        let remark = format!("Index {index} of {queue_id}@{topic} is not exist!");
        let head = Head { remark: Some(&remark), ..Head::response(response_code::SUCCESS, request.opaque) };
        return answer(request, out, head, |frame| frame.begin_body().extend_from_slice(&json::to_vec(&body)));
    }
    succeed_with_json(request, out, &body)
}
