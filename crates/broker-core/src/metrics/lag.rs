//! How far groups are behind (`broker/metrics/ConsumerLagCalculator.java`).

use std::collections::BTreeSet;

use rocketmq_codec::message::RetryKind;

use super::lite::{Progress, progress_of_all};
use crate::context::Core;
use crate::group::dropped_retries::Backlog;
use crate::meta::group_topics;
use crate::names;
use crate::stats::page::{Kind, Page, flag};

/// A group on a topic.
struct Lag {
    group: String,
    topic: String,
    /// Messages that it has not consumed.
    lag: i64,
    /// For how many milliseconds the first of them has waited.
    lag_ms: i64,
    /// Messages that it has pulled and not consumed.
    inflight: i64,
    /// Messages that it has not pulled, and for how long the first of them has waited.
    ready: i64,
    queueing_ms: i64,
    /// Messages between its offset and the start of the queue.
    expired: i64,
}

impl Lag {
    /// Apache's broker lists a POP retry topic under the topic that was popped.
    fn origin(&self, core: &Core) -> &str {
        let (origin, kind) = names::pop_origin(&self.topic, &self.group);
        // Two series must not have the same labels.
        let has_both =
            kind == RetryKind::V1 && core.meta.topics.contains(&names::pop_topic(origin, &self.group, RetryKind::V2));
        if has_both { &self.topic } else { origin }
    }
}

/// Name of a metric, its help text, and its value.
type Gauge = (&'static str, &'static str, fn(&Lag) -> i64);

pub(super) fn write_lags(core: &Core, page: &mut Page) {
    let mut pairs: BTreeSet<(String, String)> = core.meta.offsets.pairs().collect();
    for (group, view) in core.clients.consumers.views() {
        pairs.extend(view.subscriptions.into_keys().map(|topic| (group.clone(), topic)));
    }
    for config in core.meta.groups.names().iter().filter_map(|group| core.meta.groups.get(group)) {
        pairs.extend(group_topics::of(&config.attributes).map(|topic| (config.group_name.clone(), topic.to_owned())));
    }
    let lite = progress_of_all(core);
    pairs.extend(lite.keys().cloned());
    let lags: Vec<Lag> = pairs
        .into_iter()
        // Broadcasting members keep their offsets to themselves, so their lag is unknown here.
        .filter(|(group, _)| !core.clients.consumers.is_broadcasting(group))
        // Unreadable entries are omitted.
        .filter_map(|pair| match lite.get(&pair) {
            Some(progress) => lag(core, pair, Some((*progress)?)),
            None => lag(core, pair, None),
        })
        .collect();
    let gauges: [Gauge; 6] = [
        ("rocketmq_consumer_expired_messages", "Unconsumed messages that retention has deleted", |lag| lag.expired),
        ("rocketmq_consumer_lag_messages", "Unconsumed messages", |lag| lag.lag),
        ("rocketmq_consumer_lag_latency_milliseconds", "Age of the oldest unconsumed message", |lag| lag.lag_ms),
        ("rocketmq_consumer_inflight_messages", "Messages pulled but not yet consumed", |lag| lag.inflight),
        ("rocketmq_consumer_ready_messages", "Messages not yet pulled", |lag| lag.ready),
        ("rocketmq_consumer_queueing_latency_milliseconds", "Age of the oldest message not yet pulled", |lag| {
            lag.queueing_ms
        }),
    ];
    for (name, help, value) in gauges {
        let mut metric = page.metric(name, Kind::Gauge, help);
        for lag in &lags {
            let is_system = names::is_system_topic(&lag.topic)
                || names::is_system_group(&lag.group)
                || names::is_onlooker(&lag.group);
            let labels = [
                ("consumer_group", lag.group.as_str()),
                ("topic", lag.origin(core)),
                ("is_retry", flag(lag.topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX))),
                ("is_system", flag(is_system)),
            ];
            metric.add(&labels, value(lag) as f64);
        }
    }
}

fn lag(core: &Core, (group, topic): (String, String), lite: Option<Progress>) -> Option<Lag> {
    let known = core.meta.topics.select(&topic)?;
    let now_ms = core.clock.now_ms();
    let mut all = Lag { group, topic, lag: 0, lag_ms: 0, inflight: 0, ready: 0, queueing_ms: 0, expired: 0 };
    if let Some(Progress { lag, in_flight, postponed, expired, oldest_ms, oldest_due_ms, .. }) = lite {
        let age_ms = |stored_ms: Option<i64>| stored_ms.map_or(0, |stored_ms| now_ms - stored_ms);
        let (lag_ms, queueing_ms) = (age_ms(oldest_ms), age_ms(oldest_due_ms));
        let ready = lag - in_flight - postponed;
        return Some(Lag { lag, lag_ms, inflight: in_flight, ready, queueing_ms, expired, ..all });
    }
    for queue in core.store.queues_of(&all.topic) {
        let queue_id = queue.queue_id();
        if queue_id >= known.config().read_queue_nums {
            continue;
        }
        let (min, max) = core.store.offsets(&queue);
        let offset = core.groups.backlog_start(&all.group, &all.topic, queue_id).ok()?.unwrap_or(min);
        all.expired += (min - offset).max(0);
        let Backlog { start: consumed, dropped, popped } =
            core.groups.backlog(&all.group, &all.topic, queue_id, offset.clamp(min, max)).ok()?;
        let max = (max - dropped).max(consumed);
        // What the group's filter rejects is no work, although the group has not committed past it yet.
        let max = core.waiters.waiting_at(&all.group, &all.topic, queue_id).map_or(max, |at| at.clamp(consumed, max));
        let pulled = known.known_stats().map_or(-1, |stats| stats.pulled_to(&all.group, queue_id)).clamp(consumed, max);
        let waits_ms = |offset| match core.store.store_timestamp_at(&all.topic, queue_id, offset) {
            Ok(Some(stored_ms)) if offset < max => now_ms - stored_ms,
            _ => 0,
        };
        all.lag_ms = all.lag_ms.max(waits_ms((consumed - popped).max(min)));
        all.queueing_ms = all.queueing_ms.max(waits_ms(pulled));
        all.lag += max - consumed + popped;
        all.inflight += pulled - consumed + popped;
        all.ready += max - pulled;
    }
    Some(all)
}
