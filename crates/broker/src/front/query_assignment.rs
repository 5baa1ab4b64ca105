//! Broker-side queue assignment for consumers (`clientRebalance=false`): 400
//! (`broker/processor/QueryAssignmentProcessor.java`).

use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::meta::request_modes::RequestMode;
use rocketmq_broker_core::metrics::queues::MAX_RESPONSE_QUEUES;
use rocketmq_codec::body::{
    MessageModel, MessageQueue, MessageQueueAssignment, MessageRequestMode, QueryAssignmentRequestBody,
    QueryAssignmentResponseBody, TopicRouteData, perm,
};
use rocketmq_codec::header::GetRouteInfoRequestHeader;
use rocketmq_codec::{FrameWriter, Head, Refusal, json, request_code, response_code};
use rocketmq_remoting::Client;
use rocketmq_remoting::reply::{Handled, json_body};

use super::context::Call;

/// The timeout per name server. A client waits 3 s (`RebalanceImpl#QUERY_ASSIGNMENT_TIMEOUT`), which leaves time for
/// another.
const ROUTE_TIMEOUT: Duration = Duration::from_secs(1);

/// Assigns the topic's queues across all brokers, so it fetches the route from the name servers before responding.
pub(super) fn query_assignment(Call { front, core, connection, request, .. }: Call<'_>) -> Handled {
    let asked: QueryAssignmentRequestBody = json_body(request)?;
    if asked.message_model.is_none() {
        return Err(Refusal::system_error("the field <messageModel> is null"));
    }
    let mut client_ids = core.clients.consumers.client_ids(&asked.consumer_group);
    client_ids.sort_unstable();
    let mode = core.meta.request_modes.get(&core.config(), &asked.consumer_group, &asked.topic);
    let (client, config, connection) =
        (front.name_server_client.upgrade(), Arc::clone(&core.config()), Arc::clone(connection));
    let (serialize_type, opaque, is_oneway) = (request.serialize_type, request.opaque, request.is_oneway());
    // Requests are served on an event loop, so a runtime is available.
    tokio::spawn(async move {
        let queues = match client {
            Some(client) => readable_queues(&client, &config.namesrv_addrs, &asked.topic).await,
            None => None,
        };
        let allocated = queues.and_then(|queues| assign_queues(&asked, &mode, &queues, &client_ids));
        let assign = |message_queue| MessageQueueAssignment { message_queue, mode: mode.mode };
        let body = QueryAssignmentResponseBody {
            message_queue_assignments: allocated.map(|queues| queues.into_iter().map(assign).collect()),
        };
        let mut out = Vec::new();
        let head = Head::response(response_code::SUCCESS, opaque);
        let mut frame = FrameWriter::begin(&mut out, serialize_type, head);
        frame.begin_body().extend_from_slice(&json::to_vec(&body));
        // The queues usually fit in a frame, but long names can exceed it.
        if frame.finish().is_ok() && !is_oneway {
            connection.send(&out);
        }
    });
    Ok(())
}

/// The queues of the topic that may be read, in their order; `None` when no name server has a route of it.
/// (`TopicRouteInfoManager#getTopicSubscribeInfo`, `MQClientInstance#topicRouteData2TopicSubscribeInfo`)
async fn readable_queues(client: &Client, namesrv_addrs: &[String], topic: &str) -> Option<Vec<MessageQueue>> {
    let header = GetRouteInfoRequestHeader { topic: topic.into(), accept_standard_json_only: Some(true) };
    for address in namesrv_addrs {
        let answer = client.invoke(address, request_code::GET_ROUTEINFO_BY_TOPIC, &header, &[], ROUTE_TIMEOUT).await;
        let Some(answer) = answer.ok().filter(|answer| answer.code == response_code::SUCCESS) else { continue };
        let route: TopicRouteData = json::from_slice(&answer.body).ok()?;
        return queues_of(topic, &route);
    }
    None
}

/// `None` if there are more queues than fit in a response. Clients control the count in a route, so it must not size an
/// allocation.
fn queues_of(topic: &str, route: &TopicRouteData) -> Option<Vec<MessageQueue>> {
    let readable = || route.queue_datas.iter().filter(|data| data.perm & perm::READ != 0);
    if readable().map(|data| i64::from(data.read_queue_nums.max(0))).sum::<i64>() > MAX_RESPONSE_QUEUES {
        return None;
    }
    let mut queues: Vec<_> = readable()
        .flat_map(|data| {
            let broker_name = &data.broker_name;
            (0..data.read_queue_nums).map(|queue_id| MessageQueue {
                topic: topic.to_owned(),
                broker_name: broker_name.clone(),
                queue_id,
            })
        })
        .collect();
    queues.sort_unstable();
    Some(queues)
}

/// The requesting client's share of `queues`; `client_ids` are the members of its group. Both are sorted. `None` means
/// that it keeps its current queues.
fn assign_queues(
    asked: &QueryAssignmentRequestBody,
    mode: &RequestMode,
    queues: &[MessageQueue],
    client_ids: &[String],
) -> Option<Vec<MessageQueue>> {
    if asked.message_model == Some(MessageModel::Broadcasting) {
        return Some(queues.to_vec());
    }
    let index = client_ids.iter().position(|client_id| *client_id == asked.client_id);
    let share = |index| allocate(&asked.strategy_name, queues, client_ids.len(), index);
    let own = share(index)?;
    if mode.mode == MessageRequestMode::Pull {
        return Some(own);
    }
    // `QueryAssignmentProcessor#allocate4Pop`
    let others =
        usize::try_from(mode.pop_share_queue_num).ok().filter(|others| (1..client_ids.len() - 1).contains(others));
    Some(match (others, index) {
        (None, _) => {
            let mut brokers: Vec<_> =
                queues.iter().map(|queue| MessageQueue { queue_id: -1, ..queue.clone() }).collect();
            brokers.dedup();
            brokers
        }
        (Some(_), None) => Vec::new(),
        (Some(_), Some(index)) if client_ids.len() > queues.len() => vec![queues[index % queues.len()].clone()],
        (Some(others), Some(index)) => {
            (index..=index + others).filter_map(|index| share(Some(index % client_ids.len()))).flatten().collect()
        }
    })
}

/// The share of the member at `index` when each queue has one owner; `None` for an unknown strategy, or without queues or members.
fn allocate(
    strategy: &str,
    queues: &[MessageQueue],
    members: usize,
    index: Option<usize>,
) -> Option<Vec<MessageQueue>> {
    let per_client = queues.len().checked_div(members)?;
    match strategy {
        _ if queues.is_empty() => None,
        // `AllocateMessageQueueAveragely`: contiguous ranges; the first ones are one longer if there is a remainder.
        "AVG" => Some(index.map_or_else(Vec::new, |index| {
            let longer = queues.len() % members;
            let start = index * per_client + index.min(longer);
            queues[start..start + per_client + usize::from(index < longer)].to_vec()
        })),
        // `AllocateMessageQueueAveragelyByCircle`.
        "AVG_BY_CIRCLE" => {
            Some(index.map_or_else(Vec::new, |index| queues.iter().skip(index).step_by(members).cloned().collect()))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use rocketmq_codec::body::QueueData;

    use super::*;

    /// The ids of the queues that each client gets, out of `queue_count`.
    fn shares(strategy: &str, queue_count: i32, client_ids: &[&str]) -> Vec<Vec<i32>> {
        shares_in(MessageRequestMode::Pull, 0, strategy, queue_count, client_ids)
    }

    fn shares_in(
        mode: MessageRequestMode,
        pop_share_queue_num: i32,
        strategy: &str,
        queue_count: i32,
        client_ids: &[&str],
    ) -> Vec<Vec<i32>> {
        let mode = RequestMode { consumer_group: String::new(), mode, pop_share_queue_num, topic: String::new() };
        let queues: Vec<_> =
            (0..queue_count).map(|queue_id| MessageQueue { queue_id, ..MessageQueue::default() }).collect();
        let members: Vec<_> = client_ids.iter().map(|client_id| (*client_id).to_owned()).collect();
        let share = |client_id: &String| {
            let asked = QueryAssignmentRequestBody {
                client_id: client_id.clone(),
                message_model: Some(MessageModel::Clustering),
                strategy_name: strategy.to_owned(),
                ..QueryAssignmentRequestBody::default()
            };
            assign_queues(&asked, &mode, &queues, &members)
                .unwrap_or_default()
                .iter()
                .map(|queue| queue.queue_id)
                .collect()
        };
        members.iter().map(share).collect()
    }

    #[test]
    fn a_route_with_any_number_of_queues_costs_no_memory() {
        let data = |read_queue_nums| QueueData { perm: perm::READ, read_queue_nums, ..QueueData::default() };
        let route = |queue_datas| TopicRouteData { queue_datas, ..TopicRouteData::default() };
        assert_eq!(queues_of("T", &route(vec![data(2), data(-1)])).map(|queues| queues.len()), Some(2));
        assert_eq!(queues_of("T", &route(vec![data(i32::MAX), data(-i32::MAX)])), None);
    }

    #[test]
    fn members_that_pop_share_all_queues_or_those_of_their_neighbours() {
        let pop = |others, queues| shares_in(MessageRequestMode::Pop, others, "AVG", queues, &["a", "b", "c"]);
        assert_eq!(pop(-1, 4), [[-1], [-1], [-1]]);
        assert_eq!(pop(2, 4), [[-1], [-1], [-1]]);
        assert_eq!(pop(1, 3), [[0, 1], [1, 2], [2, 0]]);
        assert_eq!(pop(1, 2), [[0], [1], [0]]);
    }

    #[test]
    fn queues_are_shared_out_as_apache_does() {
        let none: Vec<i32> = Vec::new();
        assert_eq!(shares("AVG", 8, &["a", "b", "c"]), [vec![0, 1, 2], vec![3, 4, 5], vec![6, 7]]);
        assert_eq!(shares("AVG", 2, &["a", "b", "c"]), [vec![0], vec![1], none.clone()]);
        assert_eq!(shares("AVG_BY_CIRCLE", 5, &["a", "b"]), [vec![0, 2, 4], vec![1, 3]]);
        assert_eq!(shares("AVG_BY_CIRCLE", 1, &["a", "b"]), [vec![0], none.clone()]);
        assert_eq!(shares("MINE", 1, &["a"]), [none]);
    }
}
