//! A broker's runtime info, request code 28 (`AdminBrokerProcessor#prepareRuntimeInfo`,
//! `DefaultMessageStore#getRuntimeInfo`, `StoreStatsService#getRuntimeInfo`). Apache's exporter and
//! `mqadmin clusterList` depend on every field and its format.

use std::collections::BTreeMap;
use std::time::Duration;

use rocketmq_codec::{Refusal, VERSION};
use serde::Serialize;
use serde_json::Value;

use super::own_facts::own_facts;
use super::replication::replication_facts;
use crate::context::Core;
use crate::error::store_error;
use crate::names;
use crate::stats::history::Totals;

/// The broker's state by Apache's keys.
pub fn runtime_info(core: &Core) -> Result<BTreeMap<String, String>, Refusal> {
    let mut table = store_facts(core)?;
    table.extend(counted_facts(core));
    table.extend(timer_facts(core)?);
    table.extend(as_texts(&own_facts(core)));
    table.extend(replication_facts(core).iter().flat_map(as_texts));
    let facts = [
        ("brokerActive", "true".to_owned()),
        ("brokerVersionDesc", "V5_5_0".to_owned()),
        ("brokerVersion", VERSION.to_string()),
        ("bootTimestamp", core.started_ms.to_string()),
        ("runtime", run_time(core.stats.since(core.started_ms))),
        ("startAcceptSendRequestTimeStamp", core.meta.config().start_accept_send_request_timestamp.to_string()),
        ("pageCacheLockTimeMills", put_lock_wait(core).as_millis().to_string()),
        // There is no pool of buffers that could run out.
        ("remainTransientStoreBufferNumbs", i32::MAX.to_string()),
    ];
    table.extend(facts.map(|(key, value)| (key.to_owned(), value)));
    // Event loops serve requests directly, with no thread pool queue.
    for pool in ["send", "pull", "litePull", "query", "ack"] {
        for fact in ["Size", "Capacity", "HeadWaitTimeMills"] {
            table.insert(format!("{pool}ThreadPoolQueue{fact}"), "0".to_owned());
        }
    }
    for fact in ["EndTransactionQueueSize", "EndTransactionThreadPoolQueueCapacity"] {
        table.insert(fact.to_owned(), "0".to_owned());
    }
    Ok(table)
}

/// The members of a struct as entries of the table. A member that is `None` has no entry.
pub fn as_texts<T: Serialize>(facts: &T) -> Vec<(String, String)> {
    let Ok(Value::Object(members)) = serde_json::to_value(facts) else { unreachable!("facts are plain structs") };
    let entry = |(key, value)| match value {
        Value::Null => None,
        Value::String(text) => Some((key, text)),
        other => Some((key, other.to_string())),
    };
    members.into_iter().filter_map(entry).collect()
}

/// File and disk statistics of the store.
fn store_facts(core: &Core) -> Result<BTreeMap<String, String>, Refusal> {
    let store = &core.store;
    let earliest = store.earliest_store_time().map_err(store_error)?.unwrap_or(-1);
    let disk = store.disk_usage().map_err(store_error)?;
    let ratio = |percent: u32| double(f64::from(percent) / 100.0);
    let to_flush = store.max_physical_offset() - store.flushed_physical_offset();
    let [total, free] = [disk.total_bytes, disk.free_bytes].map(readable_bytes);
    let commit_log_dir = store.config().commit_log_dir.display();
    let mut facts = BTreeMap::from([
        ("earliestMessageTimeStamp".to_owned(), earliest.to_string()),
        ("latestMessageTimeStamp".to_owned(), store.last_store_timestamp().to_string()),
        ("commitLogDiskRatio".to_owned(), ratio(disk.commit_log_percent)),
        (format!("commitLogDiskRatio_{commit_log_dir}"), ratio(disk.commit_log_percent)),
        ("consumeQueueDiskRatio".to_owned(), ratio(disk.consume_queue_percent)),
        ("commitLogDirCapacity".to_owned(), format!("Total : {total}, Free : {free}.")),
        ("commitLogMinOffset".to_owned(), store.min_physical_offset().to_string()),
        ("commitLogMaxOffset".to_owned(), store.max_physical_offset().to_string()),
        ("remainHowManyDataToFlush".to_owned(), readable_bytes(u64::try_from(to_flush).unwrap_or(0))),
        ("dispatchBehindBytes".to_owned(), store.dispatch_behind_bytes().to_string()),
        ("dispatchMaxBuffer".to_owned(), "0".to_owned()),
    ]);
    for queue in store.queues_of(names::RMQ_SYS_SCHEDULE_TOPIC) {
        let (level, end) = (queue.queue_id() + 1, store.offsets(&queue).1);
        let delivered = core.meta.delay_offsets.lock().get(level);
        if end > 0 {
            facts.insert(format!("scheduleMessageOffset_{level}"), format!("{delivered},{end}"));
        }
    }
    Ok(facts)
}

/// Put and get counters.
fn counted_facts(core: &Core) -> impl Iterator<Item = (String, String)> {
    let (now, mornings) = (core.stats.totals(), core.stats.history.mornings());
    let minute = core.stats.put_times.last_minute();
    let bytes_put = core.stats.bytes_put();
    let rates = |count: fn(&Totals) -> u64, unknown: &str| {
        let rates = core.stats.history.rates(count);
        rates.map(|rate| rate.map_or_else(|| unknown.to_owned(), double)).join(" ")
    };
    let transferred = rates(|totals| totals.messages_got, "");
    let facts = [
        ("msgPutTotalYesterdayMorning", mornings.yesterday.user_messages_put.to_string()),
        ("msgPutTotalTodayMorning", mornings.today.user_messages_put.to_string()),
        ("msgPutTotalTodayNow", now.user_messages_put.to_string()),
        ("msgGetTotalYesterdayMorning", mornings.yesterday.user_messages_got.to_string()),
        ("msgGetTotalTodayMorning", mornings.today.user_messages_got.to_string()),
        ("msgGetTotalTodayNow", now.user_messages_got.to_string()),
        ("putMessageTimesTotal", now.messages_put.to_string()),
        ("putMessageSizeTotal", bytes_put.to_string()),
        ("putMessageAverageSize", double(bytes_put as f64 / now.messages_put.max(1) as f64)),
        ("putMessageFailedTimes", core.stats.failed_puts().to_string()),
        ("putMessageEntireTimeMax", core.stats.put_times.max_ms().to_string()),
        ("putMessageDistributeTime", minute.classes()),
        ("putLatency99", format!("{:.2}", minute.p99_ms as f64)),
        ("putLatency999", format!("{:.2}", minute.p999_ms as f64)),
        ("getMessageEntireTimeMax", core.stats.longest_get_ms().to_string()),
        ("putTps", rates(|totals| totals.messages_put, "")),
        ("getFoundTps", rates(|totals| totals.gets_found, "")),
        ("getMissTps", rates(|totals| totals.gets_missed, "")),
        ("getTotalTps", rates(|totals| totals.gets_found + totals.gets_missed, "0.0")),
        // Up to 4.9 it has one r, and that is what older exporters and dashboards look for.
        ("getTransferedTps", transferred.clone()),
        ("getTransferredTps", transferred),
    ];
    facts.into_iter().map(|(key, value)| (key.to_owned(), value))
}

/// How far timer messages are delivered.
fn timer_facts(core: &Core) -> Result<[(String, String); 5], Refusal> {
    let [entered, left] = [|totals: &Totals| totals.timers_entered, |totals: &Totals| totals.timers_left]
        .map(|count| double(core.stats.history.rates(count)[0].unwrap_or_default()));
    let (behind_ms, unread, waiting) = match &core.timers {
        None => (0, 0, 0),
        Some(_) => {
            let end = core.store.max_offset(names::TIMER_TOPIC, 0).map_err(store_error)?;
            let progress = core.stats.timers.progress.lock();
            let waiting =
                core.stats.timers.waiting().timing_count.values().map(|metric| metric.count.max(0)).sum::<i64>();
            (core.stats.since(progress.caught_up_ms), end.saturating_sub(progress.queue_offset).max(0), waiting)
        }
    };
    let facts = [
        ("timerReadBehind", (behind_ms / 1_000).to_string()),
        ("timerOffsetBehind", unread.to_string()),
        ("timerCongestNum", waiting.to_string()),
        ("timerEnqueueTps", entered),
        ("timerDequeueTps", left),
    ];
    Ok(facts.map(|(key, value)| (key.to_owned(), value)))
}

/// How long a put currently waits for the lock. Apache reports how long the current put has held it.
fn put_lock_wait(core: &Core) -> Duration {
    let began = core.clock.uptime();
    // Only the time matters here, not the result.
    let _ = core.store.writable();
    core.clock.uptime() - began
}

/// As Java prints a double.
fn double(value: f64) -> String {
    format!("{value:?}")
}

/// (`MixAll#humanReadableByteCount`)
fn readable_bytes(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let mut value = bytes as f64;
    let mut unit = "B";
    for larger in UNITS {
        if value < 1_024.0 {
            break;
        }
        value /= 1_024.0;
        unit = larger;
    }
    if unit == "B" { format!("{bytes} B") } else { format!("{value:.1} {unit}") }
}

/// (`StoreStatsService#getFormatRuntime`)
fn run_time(ms: u64) -> String {
    let seconds = ms / 1_000;
    let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400);
    format!("[ {days} days, {} hours, {} minutes, {} seconds ]", hours % 24, minutes % 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_times_look_as_apaches_broker_writes_them() {
        let sizes = [0, 1_023, 1_024, 5_242_880, 52_600_000_000].map(readable_bytes);
        assert_eq!(sizes, ["0 B", "1023 B", "1.0 KiB", "5.0 MiB", "49.0 GiB"]);
        assert_eq!(run_time(2_192_599_999), "[ 25 days, 9 hours, 3 minutes, 19 seconds ]");
    }
}
