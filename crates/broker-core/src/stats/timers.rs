//! `config/timermetrics`: by topic, how many messages are in the wheel (`store/timer/TimerMetrics.java`).

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rocketmq_codec::body::DataVersion;
use serde::{Deserialize, Serialize};

use crate::persist::config_file::ConfigFile;
use crate::persist::snapshot::Snapshot;

/// The timers of a deleted topic stay in the wheel until they are due. They are counted under this name, so that the
/// sum of the counts still shows whether those fit the wheel.
pub(crate) const OF_DELETED: &str = "";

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

/// Says whether the record at a position of the commit log is for a topic that was deleted since.
pub(crate) trait DeletedRecords {
    fn is_for_deleted(&self, topic: &str, position: i64) -> bool;
}

/// Changes of the counts.
pub(crate) struct Counts<'a> {
    records: &'a dyn DeletedRecords,
    /// Each with the position of one of its records.
    by_topic: BTreeMap<String, (i64, i64)>,
}

impl<'a> Counts<'a> {
    pub(crate) fn new(records: &'a dyn DeletedRecords) -> Self {
        Self { records, by_topic: BTreeMap::new() }
    }

    pub(crate) fn add(&mut self, topic: &str, position: i64, count: i32) {
        let topic = if self.records.is_for_deleted(topic, position) { OF_DELETED } else { topic };
        match self.by_topic.get_mut(topic) {
            Some((sum, _)) => *sum += i64::from(count),
            None => _ = self.by_topic.insert(topic.to_owned(), (count.into(), position)),
        }
    }
}

impl TimerMetrics {
    fn add_of_deleted(&mut self, change: i64) {
        let metric = self.timing_count.entry(OF_DELETED.to_owned()).or_default();
        metric.count += change;
        if metric.count == 0 {
            self.timing_count.remove(OF_DELETED);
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

    /// What waits for the topics that exist.
    pub(crate) fn waiting(&self) -> TimerMetrics {
        let mut metrics = self.metrics.lock().clone();
        metrics.timing_count.remove(OF_DELETED);
        metrics
    }

    pub(super) fn forget(&self, topic: &str) {
        let (mut progress, mut metrics) = (self.progress.lock(), self.metrics.lock());
        progress.moved.remove(topic);
        if let Some(metric) = metrics.timing_count.remove(topic) {
            metrics.add_of_deleted(metric.count);
        }
    }

    pub(crate) fn add(&self, Counts { records, by_topic }: Counts<'_>, now_ms: i64) {
        let (mut progress, mut metrics) = (self.progress.lock(), self.metrics.lock());
        for (topic, (count, position)) in by_topic {
            let [entered, left] = if count > 0 { [count.unsigned_abs(), 0] } else { [0, count.unsigned_abs()] };
            progress.entered += entered;
            progress.left += left;
            metrics.data_version.next(0, now_ms);
            // Asked again, because the topic may have been deleted while the batch was stored.
            if topic == OF_DELETED || records.is_for_deleted(&topic, position) {
                metrics.add_of_deleted(count);
                continue;
            }
            let moved = progress.moved.entry(topic.clone()).or_default();
            *moved = [moved[0] + entered, moved[1] + left];
            let metric = metrics.timing_count.entry(topic).or_default();
            metric.add(count, now_ms);
            // A replica that learns of a deletion late has taken the first timers of the new topic for the old one's.
            if metric.count < 0 {
                let excess = std::mem::take(&mut metric.count);
                metrics.add_of_deleted(excess);
            }
        }
    }
}
