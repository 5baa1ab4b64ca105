//! Prometheus metrics with Apache's names and labels, so that existing dashboards work
//! (`broker/metrics/BrokerMetricsManager.java`, `store/metrics/DefaultStoreMetricsManager.java`). Unlike Apache's, they
//! include the lag of disconnected groups.

use std::collections::BTreeMap;

use rocketmq_codec::language_code;

use super::backup_age::backup_overdue_ms;
use super::cluster::ClusterView;
use super::holds::write_holds;
use super::lag::write_lags;
use super::quotas::write_quotas;
use super::replication::write_replication;
use super::schedules::write_schedules;
use super::sends::write_sends;
use crate::context::Core;
use crate::meta::topic::Topic;
use crate::names;
use crate::stats::health::Health;
use crate::stats::page::{Kind, PLACE, Page, flag, merge};
use crate::stats::topic::{SIZE_BOUNDS, TopicStats};

/// Apache's broker reports a request queue length for each of these. Here it is always 0: event loops serve requests
/// directly.
const PROCESSORS: [&str; 12] = [
    "send",
    "async_put",
    "pull",
    "ack",
    "query_message",
    "client_manager",
    "heartbeat",
    "lite_pull",
    "transaction",
    "consumer_manager",
    "admin",
    "reply",
];

/// Buckets for the remaining delay of timer messages, in seconds (`TimerMetrics#timerDist`).
const TIMER_BOUNDS: [i64; 8] = [5, 60, 300, 900, 3_600, 14_400, 28_800, 86_400];

/// Name of a metric, its help text, and its value for a topic.
type Total = (&'static str, &'static str, fn(&TopicStats) -> u64);

/// All metrics of a node's brokers as they are now. The label `node_id` tells them apart. `certificates` has, by file, when
/// each expires, in seconds since the epoch.
pub fn metrics_page(brokers: &[(std::sync::Arc<Core>, ClusterView)], certificates: &BTreeMap<String, i64>) -> String {
    merge(brokers.iter().map(|(core, cluster)| broker_page(core, cluster, certificates)).collect())
}

fn broker_page(core: &Core, cluster: &ClusterView, certificates: &BTreeMap<String, i64>) -> String {
    let config = core.meta.config();
    let mut page = Page::new(&[
        ("cluster", &config.broker_cluster_name),
        ("node_type", "broker"),
        ("node_id", &config.broker_name),
        ("otel_scope_name", "broker-meter"),
    ]);
    let mut waiting = page.metric("rocketmq_processor_watermark", Kind::Gauge, "Queued requests");
    PROCESSORS.iter().for_each(|processor| waiting.add(&[("processor", processor)], 0));
    page.gauge("rocketmq_broker_permission", "Broker permission", config.broker_permission);
    let topics = core.meta.topics.all();
    page.gauge("rocketmq_topic_number", "Topics", topics.len() as f64);
    page.gauge("rocketmq_consumer_group_number", "Configured consumer groups", core.meta.groups.len() as f64);
    write_node(core, &mut page, certificates);
    write_messages(&mut page, &topics);
    write_clients(core, &mut page);
    write_lags(core, &mut page);
    write_holds(core, &mut page);
    write_transactions(core, &mut page, &topics);
    write_storage(core, &mut page);
    write_timers(core, &mut page);
    write_schedules(core, &mut page);
    write_quotas(core, &mut page);
    write_replication(core, &mut page);
    write_sends(core, &mut page);
    cluster.write(core, &mut page);
    write_health(&mut page, &core.stats.health);
    write_damage(&mut page, core.store.damage_counts(), core.stats.health.repairs().0);
    if let Some(measures) = &core.stats.measures {
        let mut counted = BTreeMap::<&str, &TopicStats>::new();
        for topic in &topics {
            let Some(stats) = topic.known_stats() else { continue };
            counted.insert(topic.name(), stats);
        }
        measures.write(&mut page, &counted);
    }
    page.into_text()
}

/// What an operator has to act on before it fails.
fn write_node(core: &Core, page: &mut Page, certificates: &BTreeMap<String, i64>) {
    let help = "The version of rocketmq-native, as a label";
    page.metric("rocketmq_build_info", Kind::Gauge, help).add(&[("version", env!("CARGO_PKG_VERSION"))], 1);
    page.gauge("rocketmq_clock_seconds", "The broker's time since the epoch", core.clock.now_ms() as f64 / 1_000.0);
    let help = "When a certificate file that is in use stops working";
    let mut metric = page.metric("rocketmq_certificate_expiry_timestamp_seconds", Kind::Gauge, help);
    for (file, seconds) in certificates {
        metric.add(&[("file", file)], *seconds as f64);
    }
    let seconds = core.meta.last_backup.lock().time_ms.unwrap_or(0) as f64 / 1_000.0;
    page.gauge("rocketmq_last_backup_timestamp_seconds", "When the last complete backup began, or 0", seconds);
    let seconds = backup_overdue_ms(core) as f64 / 1_000.0;
    page.gauge("rocketmq_backup_overdue_seconds", "For how long a backup has been overdue, or 0", seconds);
    // Omitted if it cannot be measured.
    let Ok(disk) = core.store.disk_usage() else { return };
    let ratio = |percent: u32| f64::from(percent) / 100.0;
    page.gauge("rocketmq_disk_used_ratio", "The used part of the store's fullest disk", ratio(disk.percent()));
    let help = "The used part above which messages are removed before they have expired";
    page.gauge("rocketmq_disk_limit_ratio", help, ratio(disk.limit_percent));
    page.gauge("rocketmq_disk_available_bytes", "Free bytes on the commit log's disk", disk.available_bytes as f64);
}

fn write_clients(core: &Core, page: &mut Page) {
    let mut producers = BTreeMap::new();
    for client in core.clients.producers.all().into_values().flatten() {
        *producers.entry((client.language, client.version)).or_insert(0) += 1;
    }
    let mut metric = page.metric("rocketmq_producer_connections", Kind::Gauge, "Producer connections");
    for ((language, version), count) in producers {
        let (language, version) = (language_code::name(language).to_ascii_lowercase(), version_name(version));
        let labels = [("language", &*language), ("version", &*version), ("protocol_type", "remoting")];
        metric.add(&labels, count);
    }
    let mut metric = page.metric("rocketmq_consumer_connections", Kind::Gauge, "Consumer connections");
    for (group, view) in core.clients.consumers.views() {
        let mut clients = BTreeMap::new();
        for client in view.channels {
            *clients.entry((client.language, client.version)).or_insert(0) += 1;
        }
        for ((language, version), count) in clients {
            let (language, version) = (language_code::name(language).to_ascii_lowercase(), version_name(version));
            let mode = view.consume_type.map(|kind| if kind.name() == "CONSUME_ACTIVELY" { "pull" } else { "push" });
            let labels = [
                ("consumer_group", &*group),
                ("language", &*language),
                ("version", &*version),
                ("consume_mode", mode.unwrap_or("unknown")),
                ("protocol_type", "remoting"),
                ("is_system", flag(names::is_system_group(&group))),
            ];
            metric.add(&labels, count);
        }
    }
}

fn write_transactions(core: &Core, page: &mut Page, topics: &[std::sync::Arc<Topic>]) {
    let mut metric = page.metric("rocketmq_half_messages", Kind::Gauge, "Half messages of all topics");
    for (topic, count) in core.stats.half_messages.lock().counts() {
        metric.add(&[("topic", &topic)], count as f64);
    }
    let ends: [Total; 3] = [
        ("rocketmq_commit_messages_total", "Committed transactions", |stats| stats.commits.total()),
        ("rocketmq_rollback_messages_total", "Rolled back transactions", |stats| stats.rollbacks.total()),
        ("rocketmq_duplicate_messages_total", "Duplicates that were not stored", |stats| stats.duplicates.total()),
    ];
    for (name, help, total) in ends {
        let mut metric = page.metric(name, Kind::Counter, help);
        for topic in topics {
            let total = topic.known_stats().map_or(0, total);
            if total > 0 {
                metric.add(&[("topic", topic.name())], total as f64);
            }
        }
    }
}

fn write_storage(core: &Core, page: &mut Page) {
    let store = &core.store;
    let mut gauge = |name, help, value: i64| page.metric(name, Kind::Gauge, help).add(&PLACE, value as f64);
    // Omitted if it cannot be measured.
    if let Ok(disk) = store.disk_usage() {
        let used = disk.total_bytes.saturating_sub(disk.free_bytes);
        gauge("rocketmq_storage_size_bytes", "Used bytes on the store's disk", used as i64);
    }
    let to_flush = store.max_physical_offset() - store.flushed_physical_offset();
    gauge("rocketmq_storage_flush_behind_bytes", "Commit log bytes not yet flushed", to_flush);
    gauge(
        "rocketmq_storage_dispatch_behind_bytes",
        "Commit log bytes not yet dispatched",
        store.dispatch_behind_bytes(),
    );
    if let Ok(Some(earliest_ms)) = store.earliest_store_time() {
        let age_ms = core.clock.now_ms() - earliest_ms;
        gauge("rocketmq_storage_message_reserve_time_milliseconds", "Age of the oldest message", age_ms);
    }
    let (flushes, took) = store.flush_times();
    let help = "Commit log flush latency";
    let mut metric = page.metric("rocketmq_storage_flush_latency_milliseconds", Kind::Summary, help);
    metric.add_summary(&PLACE, flushes, took.as_secs_f64() * 1_000.0);
}

fn write_timers(core: &Core, page: &mut Page) {
    let Some(timers) = &core.timers else { return };
    let now_ms = core.clock.now_ms();
    // A slave's wheel has its master's messages, under the same labels. A sum over all nodes must count each once.
    let is_counted = core.meta.is_master();
    let (overdue, waits_by_bound) =
        if is_counted { timers.lock().waits(now_ms, &TIMER_BOUNDS) } else { Default::default() };
    let end = core.store.max_offset(names::TIMER_TOPIC, 0).unwrap_or_default();
    let (next, behind_ms, counts, moved) = {
        let progress = core.stats.timers.progress.lock();
        let behind_ms = core.stats.since(progress.caught_up_ms);
        (progress.queue_offset, behind_ms, core.stats.timers.waiting().timing_count, progress.moved.clone())
    };
    let (counts, moved) = if is_counted { (counts, moved) } else { Default::default() };
    let unread_since = if next < end { core.store.store_timestamp_at(names::TIMER_TOPIC, 0, next) } else { Ok(None) };
    let unread_ms = unread_since.ok().flatten().map_or(0, |stored_ms| now_ms - stored_ms);
    let mut gauge = |name, help, value: f64| page.metric(name, Kind::Gauge, help).add(&PLACE, value);
    gauge("rocketmq_timer_enqueue_lag", "Timer messages not yet in the wheel", (end - next).max(0) as f64);
    gauge("rocketmq_timer_enqueue_latency_milliseconds", "Age of the oldest timer not yet enqueued", unread_ms as f64);
    gauge("rocketmq_timer_dequeue_lag", "Overdue timer messages", overdue as f64);
    gauge("rocketmq_timer_dequeue_latency_milliseconds", "Delivery lag of timer messages", behind_ms as f64);
    let mut metric = page.metric("rocketmq_timing_messages", Kind::Gauge, "Pending timer messages");
    for (topic, count) in counts {
        metric.add(&[PLACE[0], PLACE[1], ("topic", &topic)], count.count.max(0) as f64);
    }
    let help = "Pending timer messages, by upper bound of the remaining delay in seconds";
    let mut metric = page.metric("rocketmq_timer_message_snapshot", Kind::Gauge, help);
    for (bound, count) in TIMER_BOUNDS.iter().zip(waits_by_bound) {
        metric.add(&[PLACE[0], PLACE[1], ("timer_bound_s", &bound.to_string())], count as f64);
    }
    let totals = [
        ("rocketmq_timer_enqueue_total", "Timer messages enqueued", 0),
        ("rocketmq_timer_dequeue_total", "Timer messages dequeued", 1),
    ];
    for (name, help, which) in totals {
        let mut metric = page.metric(name, Kind::Counter, help);
        for (topic, moved) in &moved {
            metric.add(&[PLACE[0], PLACE[1], ("topic", topic)], moved.get(which).map_or(0.0, |count| *count as f64));
        }
    }
}

fn write_health(page: &mut Page, health: &Health) {
    let help = "Acknowledged messages dropped while waiting for a delay, timer, retry or transaction";
    let mut metric = page.metric("rocketmq_dropped_messages_total", Kind::Counter, help);
    for (topic, count) in health.dropped().counts {
        metric.add(&[("topic", &topic)], count as f64);
    }
    let mut metric =
        page.metric("rocketmq_service_stalled", Kind::Gauge, "1 while a background service fails or hangs");
    for (service, stall) in health.services() {
        metric.add(&[("service", service)], i32::from(stall.is_some()));
    }
}

fn write_damage(page: &mut Page, counts: rocketmq_store::DamageCounts, repairs: u64) {
    let help = "Damaged ranges in the store that wait for a good copy, or for which none was found";
    let mut metric = page.metric("rocketmq_damaged_places", Kind::Gauge, help);
    metric.add(&[("state", "waiting")], counts.waiting as f64);
    metric.add(&[("state", "lost")], counts.lost as f64);
    let help = "Damaged ranges in the store that were repaired";
    page.metric("rocketmq_repairs_total", Kind::Counter, help).add(&[], repairs as f64);
}

/// Messages in and out, by topic.
fn write_messages(page: &mut Page, topics: &[std::sync::Arc<Topic>]) {
    let counted: Vec<_> = topics.iter().filter_map(|topic| Some((topic, topic.known_stats()?))).collect();
    let come: Vec<_> = counted.iter().filter(|(_, stats)| stats.puts.total() > 0).collect();
    let labels = |topic: &Topic, stats: &TopicStats| {
        [
            ("topic", topic.name().to_owned()),
            ("is_system", flag(stats.is_system).to_owned()),
            ("message_type", message_type(topic).to_owned()),
        ]
    };
    for (name, help, total) in [
        ("rocketmq_messages_in_total", "Messages received", (|stats| stats.puts.total()) as fn(&TopicStats) -> u64),
        ("rocketmq_throughput_in_total", "Message bytes received", |stats| stats.puts.bytes()),
    ] {
        let mut metric = page.metric(name, Kind::Counter, help);
        for (topic, stats) in &come {
            let labels = labels(topic, stats);
            metric.add(&labels.each_ref().map(|(name, value)| (*name, value.as_str())), total(stats) as f64);
        }
    }
    let mut metric = page.metric("rocketmq_message_size", Kind::Histogram, "Size of received messages in bytes");
    for (topic, stats) in &come {
        let labels = labels(topic, stats);
        let labels = labels.each_ref().map(|(name, value)| (*name, value.as_str()));
        metric.add_histogram(
            &labels,
            &SIZE_BOUNDS.map(|bound| bound as f64),
            &stats.sizes(),
            stats.puts.bytes() as f64,
        );
    }
    for (name, help, total) in [
        (
            "rocketmq_messages_out_total",
            "Messages delivered to consumers",
            (|group| group.gets.total()) as fn(&crate::stats::topic::GroupStats) -> u64,
        ),
        ("rocketmq_throughput_out_total", "Message bytes delivered to consumers", |group| group.gets.bytes()),
        ("rocketmq_send_to_dlq_messages_total", "Messages sent to the dead letter queue", |group| {
            group.dead_letters.total()
        }),
        ("rocketmq_pop_revive_retry_messages_total", "Popped messages whose invisible time expired", |group| {
            group.revivals.load(std::sync::atomic::Ordering::Relaxed)
        }),
    ] {
        let mut metric = page.metric(name, Kind::Counter, help);
        for (topic, stats) in &counted {
            stats.each_group(|group, counters| {
                if total(counters) > 0 {
                    let is_system = flag(stats.is_system || names::is_system_group(group));
                    let labels = [("topic", topic.name()), ("consumer_group", group), ("is_system", is_system)];
                    metric.add(&labels, total(counters) as f64);
                }
            });
        }
    }
}

/// The kind of messages that a topic has (`SendMessageRequestHeader#getMessageType`).
fn message_type(topic: &Topic) -> &str {
    match topic.name() {
        names::RMQ_SYS_SCHEDULE_TOPIC | names::TIMER_TOPIC => "delay",
        names::TRANS_HALF_TOPIC => "transaction",
        _ if topic.config().attributes.get("message.type").is_some_and(|kind| kind == "FIFO") => "fifo",
        _ => "normal",
    }
}

/// Apache's name for a protocol version, from `V4_0_0` on; two numbers belong to each release (`MQVersion.java`).
fn version_name(version: i32) -> String {
    const V4_0_0: i32 = 213;
    let since = version - V4_0_0;
    if since < 0 {
        return version.to_string();
    }
    let (release, patch) = (since / 20, since % 20 / 2 + since % 2);
    let snapshot = if since % 2 == 1 { "_snapshot" } else { "" };
    format!("v{}_{}_{patch}{snapshot}", 4 + release / 10, release % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_named_as_apache_does() {
        let named = [213, 214, 317, 399, 433, 479, 513, 121].map(version_name);
        let expected = ["v4_0_0", "v4_0_1_snapshot", "v4_5_2", "v4_9_3", "v5_1_0", "v5_3_3", "v5_5_0", "121"];
        assert_eq!(named, expected);
    }
}
