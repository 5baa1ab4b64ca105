//! What groups have consumed (`AdminBrokerProcessor#getConsumeStats`, `#fetchAllConsumeStatsInBroker`).

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroI64;

use rocketmq_codec::Refusal;
use rocketmq_codec::body::MessageQueueKey;
use serde::Serialize;

use super::lite::{Progress, bound_groups, progress};
use super::queues::{check_stats_queues, store_time};
use crate::context::Core;
use crate::error::store_error;
use crate::group::dropped_retries::Backlog;
pub use crate::group::limits::LimitReport;
use crate::meta::topic::Topic;

/// `ConsumeStats.java`.
#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct ConsumeStats {
    consume_tps: f64,
    offset_table: BTreeMap<MessageQueueKey, OffsetWrapper>,
    /// Not Apache's.
    #[serde(skip_serializing_if = "Option::is_none")]
    limits: Option<LimitReport>,
}

/// `OffsetWrapper.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OffsetWrapper {
    broker_offset: i64,
    consumer_offset: i64,
    last_timestamp: i64,
    pull_offset: i64,
    /// Not Apache's: messages that the group's filter has passed over since the broker's start.
    #[serde(skip_serializing_if = "Option::is_none")]
    skipped: Option<NonZeroI64>,
}

/// `ConsumeStatsList.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsumeStatsList {
    broker_addr: String,
    /// For each group one map, with the topics of the group.
    consume_stats_list: Vec<BTreeMap<String, Vec<ConsumeStats>>>,
    /// Unconsumed messages.
    total_diff: i64,
    /// Messages that were pulled and are not consumed.
    total_inflight_diff: i64,
}

/// A group's progress on those of `topics` that exist.
pub fn of_group(core: &Core, group: &str, topics: &[String]) -> Result<ConsumeStats, Refusal> {
    let mut all = ConsumeStats { limits: limits_of(core, group), ..ConsumeStats::default() };
    let mut queues = 0;
    for name in topics {
        let Some(topic) = core.meta.topics.select(name) else { continue };
        let of_topic = consume_stats(core, group, &topic, topic.config().read_queue_nums, &mut queues)?;
        all.consume_tps += of_topic.consume_tps;
        all.offset_table.extend(of_topic.offset_table);
    }
    Ok(all)
}

/// The limits of a group, and the one that it has reached; `None` if it has none.
pub fn limits_of(core: &Core, group: &str) -> Option<LimitReport> {
    core.groups.limit_report(group)
}

/// The progress of all groups; with `is_order` only on ordered topics.
pub fn of_all_groups(core: &Core, is_order: bool) -> Result<ConsumeStatsList, Refusal> {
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
    Ok(list)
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
    let lite = progress(core, group, topic.name())?;
    // All lite topics of a parent count as its queue 0.
    if let Some(Progress { end, lag, in_flight, .. }) = lite {
        let (consumer_offset, pull_offset) = (end - lag, end - lag + in_flight);
        let wrapper =
            OffsetWrapper { broker_offset: end, consumer_offset, last_timestamp: 0, pull_offset, skipped: None };
        stats.offset_table.insert(core.meta.queue_key(topic.name(), 0), wrapper);
    }
    for queue_id in topic.own_queues(&core.meta, 0..queue_nums).filter(|_| lite.is_none()) {
        let committed = core.groups.backlog_start(group, topic.name(), queue_id)?.unwrap_or(0);
        // Tools subtract the offsets, so these leave out the dropped retries. Neither may rise past a message that
        // waits, because tools also store them as a group's offset.
        let Backlog { start: committed, dropped, popped } =
            core.groups.backlog(group, topic.name(), queue_id, committed).map_err(store_error)?;
        let broker_offset = core.store.max_offset(topic.name(), queue_id).map_err(store_error)? - dropped;
        let pulled_to = topic.stats().pulled_to(group, queue_id);
        // A pop moves the offset at once. Tools show these differences as lag and in-flight count, so they must include
        // the popped messages.
        let consumer_offset = (committed - popped).max(0);
        let wrapper = OffsetWrapper {
            broker_offset,
            consumer_offset,
            last_timestamp: store_time(core, topic.name(), queue_id, consumer_offset - 1)?,
            pull_offset: if dropped > 0 { pulled_to.min(broker_offset) } else { pulled_to }.max(committed),
            skipped: NonZeroI64::new(topic.stats().skipped(group, queue_id)),
        };
        stats.offset_table.insert(core.meta.queue_key(topic.name(), queue_id), wrapper);
    }
    let sampler = core.stats.sampler.lock();
    let tps = topic.stats().with_group(group, |group| Some(group.gets.tps(&sampler)));
    stats.consume_tps = tps.unwrap_or_default();
    Ok(stats)
}

/// The topics that count toward a group's lag, retries included. With `only`, that one if it does.
pub fn topics_with_lag(core: &Core, group: &str, only: Option<&str>) -> Vec<String> {
    match only {
        Some(topic) => Vec::from_iter(core.groups.counts_as_lag(group, topic).then(|| topic.to_owned())),
        None => core.groups.topics_with_lag(group),
    }
}

/// The topics on which a group has offsets.
pub fn topics_of(core: &Core, group: &str) -> Vec<String> {
    core.meta.offsets.topics_of(group)
}

/// The groups that have offsets on a topic or subscribe to it.
pub fn groups_of(core: &Core, topic: &str) -> BTreeSet<String> {
    let mut groups = core.meta.offsets.groups_of(topic);
    groups.extend(core.clients.consumers.groups_subscribing(topic));
    groups.extend(bound_groups(core, topic));
    groups
}

/// The groups that [`correction_offsets`] compares. Those that are `left_out` are separated by commas.
pub fn groups_in_correction(core: &Core, topic: &str, left_out: &str) -> impl Iterator<Item = String> {
    core.meta.offsets.groups_of(topic).into_iter().filter(move |group| left_out.split(',').all(|other| other != group))
}

/// The slowest group's offset in each queue; `i64::MAX` where the group `compared` is behind it.
pub fn correction_offsets(
    core: &Core,
    topic: &str,
    left_out: &str,
    compared: &str,
) -> Result<BTreeMap<i32, i64>, Refusal> {
    let mut correction_offsets: BTreeMap<i32, i64> = BTreeMap::new();
    for group in groups_in_correction(core, topic, left_out) {
        for (queue_id, offset) in core.meta.offsets.on_topic(&group, topic) {
            // Offsets below the start of the queue are ignored.
            if offset >= core.store.min_offset(topic, queue_id).map_err(store_error)? {
                let slowest = correction_offsets.entry(queue_id).or_insert(offset);
                *slowest = offset.min(*slowest);
            }
        }
    }
    for (queue_id, offset) in core.meta.offsets.on_topic(compared, topic) {
        if let Some(slowest) = correction_offsets.get_mut(&queue_id).filter(|slowest| **slowest > offset) {
            *slowest = i64::MAX;
        }
    }
    Ok(correction_offsets)
}
