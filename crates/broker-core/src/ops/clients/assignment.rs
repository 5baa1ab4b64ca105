//! Broker-side queue assignment for consumers (`broker/processor/QueryAssignmentProcessor.java`).

use rocketmq_codec::Refusal;
use rocketmq_codec::body::{
    MessageModel, MessageQueue, MessageQueueAssignment, MessageRequestMode, QueryAssignmentRequestBody, TopicRouteData,
    perm,
};

use crate::context::Core;
use crate::group::retries;
use crate::limits::MAX_RESPONSE_QUEUES;
use crate::meta::request_modes::RequestMode;

/// A member's request for its queues, with its group as it was at that time. The caller fetches the topic's route.
#[derive(Debug)]
pub struct AssignmentQuery {
    request: QueryAssignmentRequestBody,
    mode: RequestMode,
    /// Sorted.
    client_ids: Vec<String>,
    /// The member would pull the group's retry topic while others pop it, so both would get its messages.
    is_left_to_pops: bool,
}

impl AssignmentQuery {
    /// Checks a request, and looks up the members of its group and whether they pull or pop.
    pub fn new(core: &Core, request: QueryAssignmentRequestBody) -> Result<Self, Refusal> {
        if request.message_model.is_none() {
            return Err(Refusal::system_error("the field <messageModel> is null"));
        }
        let mut client_ids = core.clients.consumers.client_ids(&request.consumer_group);
        client_ids.sort_unstable();
        let mode = core.meta.request_modes.get(&core.meta.config(), &request.consumer_group, &request.topic);
        let is_popped = || {
            let reading = core.clients.consumers.reading(&request.consumer_group);
            reading.is_some_and(|reading| reading.pop_filters.iter().any(|filter| filter.data.topic == request.topic))
        };
        let is_left_to_pops = mode.mode == MessageRequestMode::Pull
            && retries::is_own_topic(&request.topic, &request.consumer_group)
            && is_popped();
        Ok(Self { request, mode, client_ids, is_left_to_pops })
    }

    /// The topic whose route is needed.
    pub fn topic(&self) -> &str {
        &self.request.topic
    }

    /// The member's share of the route's queues. `None` means that it keeps its current ones.
    pub fn assign(&self, route: &TopicRouteData) -> Option<Vec<MessageQueueAssignment>> {
        if self.is_left_to_pops {
            return Some(Vec::new());
        }
        let queues = assign_queues(&self.request, &self.mode, &queues_of(self.topic(), route)?, &self.client_ids)?;
        let assign = |message_queue| MessageQueueAssignment { message_queue, mode: self.mode.mode };
        Some(queues.into_iter().map(assign).collect())
    }
}

/// The readable queues, sorted (`MQClientInstance#topicRouteData2TopicSubscribeInfo`).
///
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
    request: &QueryAssignmentRequestBody,
    mode: &RequestMode,
    queues: &[MessageQueue],
    client_ids: &[String],
) -> Option<Vec<MessageQueue>> {
    if request.message_model == Some(MessageModel::Broadcasting) {
        return Some(queues.to_vec());
    }
    let index = client_ids.iter().position(|client_id| *client_id == request.client_id);
    let share = |index| allocate(&request.strategy_name, queues, client_ids.len(), index);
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
            let request = QueryAssignmentRequestBody {
                client_id: client_id.clone(),
                message_model: Some(MessageModel::Clustering),
                strategy_name: strategy.to_owned(),
                ..QueryAssignmentRequestBody::default()
            };
            assign_queues(&request, &mode, &queues, &members)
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
