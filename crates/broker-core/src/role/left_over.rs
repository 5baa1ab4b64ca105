//! Waiting messages that Apache's broker left in the store and that this one does not deliver. They are reported at
//! startup, because nothing else would reveal them.

use std::path::Path;

use rocketmq_codec::json;
use rocketmq_env::Fs;
use rocketmq_store::MessageStore;
use serde::de::DeserializeOwned;

use crate::config::BrokerConfig;
use crate::event::BrokerEvent;
use crate::names;
use crate::stats::timers::TimerMetrics;

/// Maximum bytes read from a file.
const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;

/// Reports timer messages, Apache's POP checkpoints among them, that wait while timers are off. A file that cannot be read counts as missing.
pub(crate) fn report(store: &MessageStore, fs: &dyn Fs, config: &BrokerConfig) {
    let queue = store.find_queue(names::TIMER_TOPIC, 0).ok().flatten().filter(|_| !config.timer_wheel_enable);
    let Some((min, max)) = queue.map(|queue| store.offsets(&queue)) else { return };
    let directory = config.store.root.join("config");
    let metrics: TimerMetrics = read_json(fs, &directory.join("timermetrics"));
    // What is in the wheel is in the timer topic as well, until it expires.
    let in_wheel = metrics.timing_count.values().map(|metric| metric.count.max(0)).sum::<i64>().min(max - min);
    let unread = max - timer_queue_offset(fs, &directory.join("timercheck")).unwrap_or(min).clamp(min, max);
    if in_wheel + unread > 0 {
        config.events.emit(BrokerEvent::LeftOver {
            what: "timed messages",
            topic: names::TIMER_TOPIC,
            count: in_wheel + unread,
        });
    }
}

fn read_json<T: DeserializeOwned + Default>(fs: &dyn Fs, path: &Path) -> T {
    fs.read(path, MAX_FILE_BYTES).ok().and_then(|bytes| json::from_slice(&bytes).ok()).unwrap_or_default()
}

/// How far the timer wheel has read its topic (`TimerCheckpoint.java`).
fn timer_queue_offset(fs: &dyn Fs, path: &Path) -> Option<i64> {
    let bytes = fs.read(path, MAX_FILE_BYTES).ok()?;
    Some(i64::from_be_bytes(*bytes.get(16..)?.first_chunk()?))
}
