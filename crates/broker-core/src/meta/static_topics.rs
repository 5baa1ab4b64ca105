//! Static topics, whose queues keep their numbers when brokers come and go: 513 (`broker/topic/TopicQueueMappingManager.java`). Here all queues
//! of such a topic lie on one broker and have the same number for clients and in the store.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rocketmq_codec::body::{DataVersion, LogicQueueMappingItem, TopicQueueMappingDetail, TopicQueueMappingInfo};
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::error::BrokerError;
use crate::persist::table_file::TableFile;
use crate::persist::{Table, Written};

/// `config/topicQueueMapping.json` (`TopicQueueMappingSerializeWrapper.java`).
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Mappings {
    topic_queue_mapping_info_map: BTreeMap<String, TopicQueueMappingDetail>,
    data_version: DataVersion,
}

/// All static topics. Mappings written by Apache's broker that this one cannot serve stay in the file, and their queues
/// are treated as plain ones.
#[derive(Debug)]
pub struct StaticTopics {
    mappings: Mutex<Mappings>,
    file: TableFile,
}

/// Whether a topic has all its queues on the broker, each from its first message on and under its own number. The other
/// brokers of the cluster know the topic and have no queue of it.
pub(crate) fn is_served(mapping: &TopicQueueMappingDetail, broker_name: &str) -> bool {
    let is_plain = |queue_id: i32, items: &[LogicQueueMappingItem]| match items {
        [item] => {
            item.queue_id == queue_id
                && item.bname == broker_name
                && [item.logic_offset, item.start_offset, item.end_offset] == [0, 0, -1]
        }
        _ => false,
    };
    mapping.bname == broker_name
        && [0, usize::try_from(mapping.total_queues).unwrap_or_default()].contains(&mapping.hosted_queues.len())
        && mapping.hosted_queues.iter().all(|(queue_id, items)| is_plain(*queue_id, items))
}

impl StaticTopics {
    /// What the file has.
    pub(crate) fn load(file: TableFile) -> Result<Self, BrokerError> {
        let mappings = file.file().load::<Mappings>()?.unwrap_or_default();
        Ok(Self { mappings: Mutex::new(mappings), file: file.loaded() })
    }

    /// The topic's queue mapping, if it is a static topic.
    pub fn mapping(&self, topic: &str) -> Option<TopicQueueMappingDetail> {
        self.mappings.lock().topic_queue_mapping_info_map.get(topic).cloned()
    }

    /// The mappings to register with the name servers.
    pub fn infos(&self, broker_name: &str) -> BTreeMap<String, TopicQueueMappingInfo> {
        let mappings = self.mappings.lock();
        let served =
            mappings.topic_queue_mapping_info_map.iter().filter(|(_, mapping)| is_served(mapping, broker_name));
        let info = |mapping: &TopicQueueMappingDetail| TopicQueueMappingInfo {
            bname: mapping.bname.clone(),
            curr_id_map: mapping.hosted_queues.keys().map(|queue_id| (*queue_id, *queue_id)).collect(),
            dirty: false,
            epoch: mapping.epoch,
            scope: mapping.scope.clone(),
            topic: mapping.topic.clone(),
            total_queues: mapping.total_queues,
        };
        served.map(|(topic, mapping)| (topic.clone(), info(mapping))).collect()
    }

    /// Runs `then` when all changes so far are on disk, or could not be written.
    pub fn when_written(&self, then: Written) {
        self.file.when_written(then);
    }

    pub(crate) fn set(&self, mapping: TopicQueueMappingDetail) {
        self.change(&mapping.topic.clone(), |mappings| {
            mappings.insert(mapping.topic.clone(), mapping);
            true
        });
    }

    /// All mappings, by topic.
    pub fn all(&self) -> BTreeMap<String, TopicQueueMappingDetail> {
        self.mappings.lock().topic_queue_mapping_info_map.clone()
    }

    pub(crate) fn replace(&self, master: BTreeMap<String, TopicQueueMappingDetail>) {
        self.change("", |mappings| std::mem::replace(mappings, master) != *mappings);
    }

    /// Forgets a topic.
    pub fn delete(&self, topic: &str) {
        self.change(topic, |mappings| mappings.remove(topic).is_some());
    }

    fn change(&self, topic: &str, change: impl FnOnce(&mut BTreeMap<String, TopicQueueMappingDetail>) -> bool) {
        let mut mappings = self.mappings.lock();
        if change(&mut mappings.topic_queue_mapping_info_map) {
            mappings.data_version.next(0, self.file.file().now_ms());
            self.file.changed(topic, false);
        }
    }
}

impl Table for StaticTopics {
    fn persist(&self) -> bool {
        self.file.write(|| {
            let mappings = self.mappings.lock();
            (self.file.due(), json::to_vec_pretty(&*mappings))
        })
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("static topics")
    }
}
