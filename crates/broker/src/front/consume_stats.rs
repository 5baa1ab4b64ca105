//! Consumption progress of groups: 208, 317 (`AdminBrokerProcessor#getConsumeStats`, `#fetchAllConsumeStatsInBroker`).

use std::collections::BTreeMap;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::meta::topic::Topic;
use rocketmq_broker_core::metrics::lag::popped_in_flight;
use rocketmq_broker_core::ops::groups::topics_with_lag;
use rocketmq_codec::body::MessageQueueKey;
use rocketmq_codec::{Command, Refusal};
use rocketmq_remoting::reply::{Handled, field, succeed_with_json};
use serde::Serialize;

use super::admin_stats::{check_stats_queues, store_time};
use super::context::Call;

/// `ConsumeStats.java`.
#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
struct ConsumeStats {
    consume_tps: f64,
    offset_table: BTreeMap<MessageQueueKey, OffsetWrapper>,
}

/// `OffsetWrapper.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OffsetWrapper {
    broker_offset: i64,
    consumer_offset: i64,
    last_timestamp: i64,
    pull_offset: i64,
}

/// `ConsumeStatsList.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ConsumeStatsList {
    broker_addr: String,
    /// For each group one map, with the topics of the group.
    consume_stats_list: Vec<BTreeMap<String, Vec<ConsumeStats>>>,
    /// Unconsumed messages.
    total_diff: i64,
    /// Messages that were pulled and are not consumed.
    total_inflight_diff: i64,
}

pub(super) fn get_consume_stats(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let group = field(request, "consumerGroup")?;
    let mut all = ConsumeStats::default();
    let mut queues = 0;
    for name in topics_for_consume_stats(core, request, group) {
        let Some(topic) = core.meta.topics.select(&name) else { continue };
        let of_topic = consume_stats(core, group, &topic, topic.config().read_queue_nums, &mut queues)?;
        all.consume_tps += of_topic.consume_tps;
        all.offset_table.extend(of_topic.offset_table);
    }
    succeed_with_json(request, out, &all)
}

/// The same for all groups; only for ordered topics, if requested.
pub(super) fn get_broker_consume_stats(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let is_order = field(request, "isOrder")?.eq_ignore_ascii_case("true");
    let advertised = core.meta.advertised();
    let mut list = ConsumeStatsList {
        broker_addr: advertised.address(),
        consume_stats_list: Vec::new(),
        total_diff: 0,
        total_inflight_diff: 0,
    };
    let mut queues = 0;
    for group in core.meta.groups.wrapper().subscription_group_table.into_keys() {
        let mut of_group = Vec::new();
        for name in topics_with_lag(core, &group, None) {
            let Some(topic) = core.meta.topics.select(&name).filter(|topic| !is_order || topic.config().order) else {
                continue;
            };
            let stats = consume_stats(core, &group, &topic, topic.config().read_queue_nums, &mut queues)?;
            for queue in stats.offset_table.values() {
                list.total_diff += queue.broker_offset - queue.consumer_offset;
                list.total_inflight_diff += queue.pull_offset - queue.consumer_offset;
            }
            of_group.push(stats);
        }
        list.consume_stats_list.push(BTreeMap::from([(group, of_group)]));
    }
    succeed_with_json(request, out, &list)
}

/// A group's progress on the first queues of a topic; `queues` counts those of the whole response.
fn consume_stats(
    core: &Core,
    group: &str,
    topic: &Topic,
    queue_nums: i32,
    queues: &mut i64,
) -> Result<ConsumeStats, Refusal> {
    *queues += i64::from(queue_nums.max(0));
    check_stats_queues(*queues)?;
    let mut stats = ConsumeStats::default();
    for queue_id in 0..queue_nums {
        let committed = core.meta.offsets.query(group, topic.name(), queue_id).unwrap_or(0);
        // A pop moves the offset at once. Tools show these differences as lag and in-flight count, so they must include
        // the popped messages.
        let consumer_offset = (committed - popped_in_flight(core, group, topic.name(), queue_id)).max(0);
        let wrapper = OffsetWrapper {
            broker_offset: core.store.max_offset(topic.name(), queue_id).map_err(Refusal::system_error)?,
            consumer_offset,
            last_timestamp: store_time(core, topic.name(), queue_id, consumer_offset - 1)?,
            pull_offset: topic.stats().pulled_to(group, queue_id).max(committed),
        };
        stats.offset_table.insert(core.meta.queue_key(topic.name(), queue_id), wrapper);
    }
    let sampler = core.stats.sampler.lock();
    let tps = topic.stats().with_group(group, |group| Some(group.gets.tps(&sampler)));
    stats.consume_tps = tps.unwrap_or_default();
    Ok(stats)
}

/// The topics of `topicList` (separated by `;`), regardless of subscriptions; else `topic`, or all that the group
/// committed on, without those that a connected group does not subscribe to any more.
/// (`#getTopicsForCollectingConsumeStats`)
fn topics_for_consume_stats(core: &Core, request: &Command<'_>, group: &str) -> Vec<String> {
    let given = |name| request.ext.get(name).filter(|value| !value.trim().is_empty());
    if let Some(list) = given("topicList") {
        return list.split(';').filter(|topic| !topic.is_empty()).map(str::to_owned).collect();
    }
    topics_with_lag(core, group, given("topic"))
}
