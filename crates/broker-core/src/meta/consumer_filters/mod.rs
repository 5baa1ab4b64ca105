//! Which groups filter by properties, as `config/consumerFilter.json` has it
//! (`broker/filter/ConsumerFilterManager.java`). This broker evaluates expressions at read time; Apache's, if it takes
//! over the directory, can do so for these groups when it stores them.

mod bloom;

use std::collections::BTreeMap;

use rocketmq_codec::body::SubscriptionData;
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::deletion::Deletion;
use crate::persist::config_file::ConfigFile;
use crate::persist::snapshot::Snapshot;
use bloom::BloomFilterData;

/// A group that does not subscribe any more is forgotten after this (`filterDataCleanTimeSpan`).
const KEEP_DEAD_MS: i64 = 24 * 3600 * 1000;
/// At startup, groups count as having disconnected this long ago.
const GONE_BEFORE_START_MS: i64 = 30_000;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct ConsumerFilterFile {
    filter_data_by_topic: BTreeMap<String, FilterDataMapByTopic>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct FilterDataMapByTopic {
    group_filter_data: BTreeMap<String, ConsumerFilterData>,
    topic: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ConsumerFilterData {
    bloom_filter_data: BloomFilterData,
    /// When the group first used this expression, in ms.
    born_time: i64,
    client_version: i64,
    consumer_group: String,
    dead: bool,
    /// When the group last used it, in ms; 0 while it is in use.
    dead_time: i64,
    expression: String,
    expression_type: String,
    topic: String,
}

impl ConsumerFilterData {
    fn new(group: &str, data: &SubscriptionData, now_ms: i64) -> Self {
        Self {
            bloom_filter_data: BloomFilterData::of(&format!("{group}#{}", data.topic)),
            born_time: now_ms,
            client_version: data.sub_version,
            consumer_group: group.to_owned(),
            dead: false,
            dead_time: 0,
            expression: data.sub_string.clone(),
            expression_type: data.expression_type.clone(),
            topic: data.topic.clone(),
        }
    }

    fn die(&mut self, at_ms: i64) {
        if !self.dead {
            self.dead = true;
            self.dead_time = at_ms.max(self.born_time);
        }
    }
}

/// The table behind the file.
#[derive(Debug)]
pub struct ConsumerFilters {
    pub(super) table: Snapshot<ConsumerFilterFile>,
}

impl ConsumerFilters {
    /// Reads the file; no group is connected yet.
    pub(crate) fn load(file: ConfigFile) -> Self {
        let mut table: ConsumerFilterFile = file.load_or_reset();
        let groups = table.filter_data_by_topic.values_mut().flat_map(|topic| topic.group_filter_data.values_mut());
        groups.for_each(|data| data.die(file.now_ms() - GONE_BEFORE_START_MS));
        Self { table: Snapshot::new(table, file, None) }
    }

    /// What is known of a group's filter, as JSON; `null` for one that filters by tags.
    pub fn text(&self, topic: &str, group: &str) -> String {
        let table = self.table.lock();
        let data = table.filter_data_by_topic.get(topic).and_then(|of_topic| of_topic.group_filter_data.get(group));
        String::from_utf8_lossy(&json::to_vec_pretty(&data)).into_owned()
    }

    pub(super) fn forget(&self, deletion: Deletion<'_>) {
        self.table.lock().filter_data_by_topic.retain(|topic, of_topic| {
            of_topic.group_filter_data.retain(|group, _| !deletion.covers(group, topic));
            !of_topic.group_filter_data.is_empty()
        });
    }

    /// Records what the connected groups filter by, unless `is_deleted(group, topic)` holds.
    pub(crate) fn update(
        &self,
        subscribed: &BTreeMap<(String, String), SubscriptionData>,
        is_deleted: impl Fn(&str, &str) -> bool,
        now_ms: i64,
    ) {
        let mut table = self.table.lock();
        for ((topic, group), data) in subscribed {
            if is_deleted(group, topic) {
                continue;
            }
            let of_topic = table.filter_data_by_topic.entry(topic.clone()).or_default();
            of_topic.topic.clone_from(topic);
            let new = ConsumerFilterData::new(group, data, now_ms);
            let known = of_topic.group_filter_data.entry(group.clone()).or_insert_with(|| new.clone());
            let is_same = known.expression == new.expression && known.expression_type == new.expression_type;
            *known = ConsumerFilterData { born_time: if is_same { known.born_time } else { now_ms }, ..new };
        }
        table.filter_data_by_topic.retain(|topic, of_topic| {
            of_topic.group_filter_data.retain(|group, data| {
                if !subscribed.contains_key(&(topic.clone(), group.clone())) {
                    data.die(now_ms);
                }
                !data.dead || now_ms - data.dead_time < KEEP_DEAD_MS
            });
            !of_topic.group_filter_data.is_empty()
        });
    }
}
