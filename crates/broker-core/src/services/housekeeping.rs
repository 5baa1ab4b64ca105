//! The services that run whether or not the broker is writable.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_env::Clock;

use super::runner::Attempt;
use crate::clients::Clients;
use crate::meta::{Meta, WritePolicy};
use crate::pipeline::writer::Writer;
use crate::stats::BrokerStats;
use crate::stats::history::SAMPLING;

const SECOND: Duration = Duration::from_secs(1);
/// How often clients without a heartbeat are looked for (`ClientHousekeepingService.java`).
const CHANNEL_SCAN: Duration = Duration::from_secs(10);
const MINUTE: Duration = Duration::from_secs(60);

/// Enforces the deadlines of held requests.
pub(crate) fn expire(writer: Arc<Writer>) -> impl FnMut(bool) -> Attempt<Duration> {
    move |_| {
        let now = writer.clock.uptime();
        // For messages that the store dispatched by itself.
        writer.waiters.wake_arrived(&mut Vec::new());
        writer.waiters.wake_if(|interest| interest.deadline <= now || !interest.channel.is_open());
        Ok(writer.waiters.recheck_lines(now, SECOND))
    }
}

/// Enforces the deadlines of heartbeats, acknowledgements, lite waits and the other services. Runs on the connection
/// clock.
pub(crate) fn time_out(writer: Arc<Writer>, clients: Arc<Clients>) -> impl FnMut(bool) -> Attempt<Duration> {
    let mut next_scan = writer.connection_clock.uptime() + CHANNEL_SCAN;
    move |_| {
        let now = writer.connection_clock.uptime();
        if now >= next_scan {
            next_scan = now + CHANNEL_SCAN;
            let oldest_ms = writer.connection_clock.now_ms() - writer.meta.config().channel_expired_timeout;
            for channel in [clients.producers.remove_expired(oldest_ms), clients.consumers.expired(oldest_ms)].concat()
            {
                channel.close("no heartbeat for too long");
            }
            writer.sequences.forget_idle();
        }
        writer.stats.health.report_hanging();
        Ok(writer.acks.expire(now).min(writer.lite.watch_deadlines(now)).min(SECOND))
    }
}

/// Writes the tables that have this policy; returns whether all are up to date.
pub(crate) fn persist_tables(meta: &Meta, stats: &BrokerStats, policy: WritePolicy) -> bool {
    let persist = || meta.tables(stats).iter().filter(|(table, own)| *own == policy && !table.persist()).count() == 0;
    if policy == WritePolicy::OnChange { meta.checkpoint.save(persist) } else { persist() }
}

/// Writes tables as soon as they change, so that no event loop waits for the disk.
pub(crate) fn write_changes(writer: Arc<Writer>) -> impl FnMut(bool) -> Attempt<Duration> {
    move |_| {
        // The writer reports a failure of the store, and the next append or confirmation meets it too.
        let is_recorded = !writer.meta.journal.has_pending() || writer.record_changes(false).is_ok();
        let is_saved = persist_tables(&writer.meta, &writer.stats, WritePolicy::OnChange);
        Ok(if is_recorded && is_saved { Duration::MAX } else { SECOND })
    }
}

/// Writes offsets and counters. It waits for flushes of the commit log, which must not delay the other tables.
pub(crate) fn write_offsets(writer: Arc<Writer>, clients: Arc<Clients>) -> impl FnMut(bool) -> Attempt<Duration> {
    move |is_last| {
        let Writer { clock, meta, stats, .. } = &*writer;
        let is_deleted = |group: &str, topic: &str| meta.groups.get(group).is_none() || writer.is_deleted(topic);
        meta.consumer_filters.update(&clients.consumers.filters_by_properties(), is_deleted, clock.now_ms());
        if !is_last {
            meta.checkpoint.request_save();
            persist_tables(meta, stats, WritePolicy::Periodic);
        }
        Ok(Duration::from_millis(meta.config().flush_consumer_offset_interval.max(1)))
    }
}

/// Samples the counters of the broker and of every topic (`StoreStatsService#run`, `StatsItemSet#init`).
pub(crate) fn sample_counters(
    clock: Arc<dyn Clock>,
    meta: Arc<Meta>,
    stats: Arc<BrokerStats>,
) -> impl FnMut(bool) -> Attempt<Duration> {
    let mut minute_ends = clock.uptime() + MINUTE;
    move |_| {
        let now = clock.uptime();
        stats.history.sample(&*clock, stats.totals());
        if now >= minute_ends {
            stats.put_times.next_minute();
            minute_ends = now + MINUTE;
        }
        if let Some(sample) = stats.sample() {
            meta.topics.all().iter().filter_map(|topic| topic.known_stats()).for_each(|stats| stats.sample(&sample));
        }
        Ok(SAMPLING)
    }
}
