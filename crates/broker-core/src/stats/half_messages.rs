//! `config/transactionMetrics`: by topic, how many half messages wait for the end of their transaction
//! (`broker/transaction/TransactionMetrics.java`).

use std::collections::BTreeMap;

use rocketmq_codec::body::DataVersion;
use serde::{Deserialize, Serialize};

use super::timers::Metric;

/// The contents of the file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct HalfMessages {
    data_version: DataVersion,
    transaction_count: BTreeMap<String, Metric>,
}

impl HalfMessages {
    /// Adjusts a topic's count of waiting half messages by `change`.
    pub(super) fn add(&mut self, topic: &str, change: i64, now_ms: i64) {
        match self.transaction_count.get_mut(topic) {
            Some(metric) => metric.add(change, now_ms),
            None => self.transaction_count.entry(topic.to_owned()).or_default().add(change, now_ms),
        }
        self.data_version.next(0, now_ms);
    }

    pub(super) fn forget(&mut self, topic: &str) {
        self.transaction_count.remove(topic);
    }

    /// How many there are for each topic.
    pub(crate) fn counts(&self) -> Vec<(String, i64)> {
        self.transaction_count.iter().map(|(topic, metric)| (topic.clone(), metric.count.max(0))).collect()
    }
}
