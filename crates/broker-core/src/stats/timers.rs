//! `config/timermetrics`: by topic, how many messages are in the wheel (`store/timer/TimerMetrics.java`).

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rocketmq_codec::body::DataVersion;
use serde::{Deserialize, Serialize};

use crate::persist::config_file::ConfigFile;
use crate::persist::snapshot::Snapshot;

/// The contents of the file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TimerMetrics {
    data_version: DataVersion,
    /// By destination topic.
    pub(crate) timing_count: BTreeMap<String, Metric>,
}

/// Messages for a topic.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Metric {
    /// How many wait.
    pub(crate) count: i64,
    /// When that changed last, milliseconds since the epoch.
    time_stamp: i64,
}

/// The timer service's progress.
#[derive(Debug, Default)]
pub struct Progress {
    /// The next message of the timer topic to be read.
    pub(crate) queue_offset: i64,
    /// Messages due by this time, in milliseconds since the epoch, are delivered.
    pub(crate) delivered_ms: i64,
    /// When the service last had nothing to do, or else when it started, in milliseconds since the epoch.
    pub(crate) caught_up_ms: i64,
    /// Messages enqueued into and dequeued from the wheel since startup.
    pub(crate) entered: u64,
    pub(crate) left: u64,
    /// The same by topic.
    pub(crate) moved: BTreeMap<String, [u64; 2]>,
}

/// Changes of the counts, by topic.
#[derive(Debug, Default)]
pub(crate) struct Counts(BTreeMap<String, i64>);

impl Counts {
    pub(crate) fn add(&mut self, topic: &str, count: i32) {
        match self.0.get_mut(topic) {
            Some(sum) => *sum += i64::from(count),
            None => _ = self.0.insert(topic.to_owned(), count.into()),
        }
    }
}

impl Metric {
    /// Adjusts the count by `change`.
    pub(crate) fn add(&mut self, change: i64, now_ms: i64) {
        self.count += change;
        self.time_stamp = now_ms;
    }
}

/// Counters of timer messages.
#[derive(Debug)]
pub struct TimerStats {
    /// The messages that wait.
    pub metrics: Snapshot<TimerMetrics>,
    /// The service's progress.
    pub progress: Mutex<Progress>,
}

impl TimerStats {
    pub(crate) fn load(file: ConfigFile) -> Self {
        Self { metrics: Snapshot::new(file.load_or_reset(), file, None), progress: Mutex::default() }
    }

    /// Drops the counters of deleted topics for which nothing waits.
    pub(crate) fn forget_deleted(&self, exists: impl Fn(&str) -> bool) {
        let (mut progress, mut metrics) = (self.progress.lock(), self.metrics.lock());
        metrics.timing_count.retain(|topic, metric| metric.count > 0 || exists(topic));
        progress.moved.retain(|topic, _| metrics.timing_count.contains_key(topic) || exists(topic));
    }

    pub(crate) fn add(&self, counts: Counts, now_ms: i64) {
        let (mut progress, mut metrics) = (self.progress.lock(), self.metrics.lock());
        for (topic, count) in counts.0 {
            let [entered, left] = if count > 0 { [count.unsigned_abs(), 0] } else { [0, count.unsigned_abs()] };
            progress.entered += entered;
            progress.left += left;
            let moved = progress.moved.entry(topic.clone()).or_default();
            *moved = [moved[0] + entered, moved[1] + left];
            metrics.timing_count.entry(topic).or_default().add(count, now_ms);
            metrics.data_version.next(0, now_ms);
        }
    }
}
