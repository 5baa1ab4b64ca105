//! Static topics, whose queues keep their numbers when brokers come and go: 513 (`broker/topic/TopicQueueMappingManager.java`). Here a queue
//! stays on its first broker, and has the same number for clients and in the store. So no request needs a translation.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rocketmq_codec::body::{
    DataVersion, LogicQueueMappingItem, TopicConfig, TopicQueueMappingDetail, TopicQueueMappingInfo,
};
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::error::BrokerError;
use crate::persist::table_file::TableFile;
use crate::persist::{Table, Written};

/// `config/topicQueueMapping.json` (`TopicQueueMappingSerializeWrapper.java`).
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Mappings {
    pub(crate) topic_queue_mapping_info_map: BTreeMap<String, TopicQueueMappingDetail>,
    data_version: DataVersion,
}

/// All static topics. Mappings written by Apache's broker that this one cannot serve stay in the file, and their queues
/// are treated as plain ones.
#[derive(Debug)]
pub struct StaticTopics {
    mappings: Mutex<Mappings>,
    file: TableFile,
}

/// Gives each queue its logical number in the store too. Tools number a broker's queues from 0, but accept any mapping that they read.
pub(crate) fn renumber(mapping: &mut TopicQueueMappingDetail, config: &mut TopicConfig) {
    for (queue_id, items) in &mut mapping.hosted_queues {
        items.iter_mut().for_each(|item| item.queue_id = *queue_id);
        mapping.curr_id_map.entry(*queue_id).and_modify(|stored| *stored = *queue_id);
        config.read_queue_nums = config.read_queue_nums.max(queue_id.saturating_add(1));
        config.write_queue_nums = config.write_queue_nums.max(queue_id.saturating_add(1));
    }
}

/// Whether the broker has each of its queues of a topic from the first message on, and under its logical number.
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
        && mapping.hosted_queues.keys().all(|queue_id| (0..mapping.total_queues).contains(queue_id))
        && mapping.hosted_queues.iter().all(|(queue_id, items)| is_plain(*queue_id, items))
}

/// What is wrong with a mapping that is not served, and what to do.
pub(crate) fn unserved(mapping: &TopicQueueMappingDetail, broker_name: &str) -> Option<String> {
    (!is_served(mapping, broker_name)).then(|| {
        format!(
            "static topic {} has queues that were moved or have other ids in the store, so it is served as an ordinary topic; \
             let its consumers finish, delete it, and create it again",
            mapping.topic
        )
    })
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

    /// The sorted ids of the queues of a static topic that are on this broker, unless that are all or it is not served.
    pub(crate) fn share(&self, topic: &str, broker_name: &str) -> Option<Box<[i32]>> {
        let mapping = self.mapping(topic).filter(|mapping| is_served(mapping, broker_name))?;
        let ids: Box<[i32]> = mapping.hosted_queues.into_keys().collect();
        (ids.len() < mapping.total_queues as usize).then_some(ids)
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
