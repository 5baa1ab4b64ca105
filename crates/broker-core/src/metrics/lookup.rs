//! The names and keys under which administrators find the counters (`BrokerStatsManager#getStatsItem`).

use crate::context::Core;
use crate::stats::item::{Part, StatsData, StatsItem};
use crate::stats::topic::{GroupStats, QueueStats};

/// The counters for one of Apache's stat names and a key; `None` if there are none. Topic and group names contain no
/// `@`.
pub fn stats_data(core: &Core, name: &str, key: &str) -> Option<StatsData> {
    let sampler = core.stats.sampler.lock();
    let part = if name.ends_with("_SIZE") { Part::Bytes } else { Part::Sum };
    let see = |item: &StatsItem| item.data(&sampler, part);
    let broker = &core.stats.broker;
    let of_broker = |item| if key == core.meta.config().broker_cluster_name { see(item) } else { None };
    let parts: Vec<&str> = key.split('@').collect();
    let of_group = |topic: &str, group: &str, see: &dyn Fn(&GroupStats) -> Option<StatsData>| {
        core.meta.topics.select(topic)?.stats().with_group(group, see)
    };
    let of_queue = |topic: &str, queue: &str, group: &str, see: &dyn Fn(&QueueStats) -> Option<StatsData>| {
        let queue_id = queue.parse().ok()?;
        of_group(topic, group, &|group| see(group.queue(queue_id)?))
    };
    match (name, parts.as_slice()) {
        ("BROKER_PUT_NUMS", _) => of_broker(&broker.puts),
        ("BROKER_PUT_NUMS_WITHOUT_SYSTEM_TOPIC", _) => of_broker(&broker.user_puts),
        ("BROKER_GET_NUMS", _) => of_broker(&broker.gets),
        ("BROKER_GET_NUMS_WITHOUT_SYSTEM_TOPIC", _) => of_broker(&broker.user_gets),
        ("CONSUMER_REGISTER_TIME", _) => of_broker(&broker.consumer_registrations),
        ("PRODUCER_REGISTER_TIME", _) => of_broker(&broker.producer_registrations),
        ("CHANNEL_ACTIVITY", ["CONNECT"]) => see(&broker.connects),
        ("CHANNEL_ACTIVITY", ["CLOSE"]) => see(&broker.closes),
        ("CHANNEL_ACTIVITY", ["EXCEPTION"]) => see(&broker.exceptions),
        ("CHANNEL_ACTIVITY", ["IDLE"]) => see(&broker.idles),
        ("TOPIC_PUT_NUMS" | "TOPIC_PUT_SIZE", [topic]) => see(&core.meta.topics.select(topic)?.stats().puts),
        ("TOPIC_PUT_LATENCY", [queue, topic]) => {
            core.meta.topics.select(topic)?.stats().with_put_latency(queue.parse().ok()?, see)
        }
        ("QUEUE_PUT_NUMS" | "QUEUE_PUT_SIZE", [topic, queue]) => {
            core.meta.topics.select(topic)?.stats().with_level_puts(queue.parse().ok()?, see)
        }
        ("QUEUE_GET_NUMS" | "QUEUE_GET_SIZE", [topic, queue, group]) => {
            of_queue(topic, queue, group, &|queue| see(&queue.taken))
        }
        ("GROUP_GET_NUMS" | "GROUP_GET_SIZE", [topic, group]) => of_group(topic, group, &|group| see(&group.gets)),
        ("GROUP_GET_LATENCY", [queue, topic, group]) => of_queue(topic, queue, group, &|queue| see(&queue.get_latency)),
        ("SNDBCK_PUT_NUMS", [topic, group]) => of_group(topic, group, &|group| see(&group.send_backs)),
        // The first part, the owner, is only set by commercial brokers.
        ("SNDBCK2DLQ_TIMES", [_, topic, group, "SEND_BACK_TO_DLQ"]) => {
            of_group(topic, group, &|group| see(&group.dead_letters))
        }
        _ => None,
    }
}
