//! Which topics a store's queues need, and their entries in `config/topics.json`.

use std::collections::BTreeMap;
use std::sync::Arc;

use rocketmq_codec::body::{TopicConfig, TopicConfigSerializeWrapper};
use rocketmq_codec::{excerpt, json};
use rocketmq_env::Fs;
use rocketmq_store::config_file::ConfigFile;
use rocketmq_store::{MessageStore, QueueHandle, StoreError, io_at};

use crate::limits::{MAX_QUEUES_PER_TOPIC, MAX_TOPIC_TABLE_BYTES};
use crate::meta::topics::json_bytes;
use crate::names;
use crate::persist::config_file::utf8;

/// Apache's light queues have the records of other topics, and no entries in its table.
const LIGHT_QUEUE_PREFIX: &str = "%LMQ%";

/// Refuses a queue that no client could read once a broker serves the directory. The error says why.
pub fn check_queue(topic: &str, queue_id: i32) -> Result<(), String> {
    if names::validate_topic(topic).is_err() {
        return Err(format!(
            "no client could read the topic {:?}: use at most 127 ASCII letters, digits, _, -, % and |",
            excerpt(topic)
        ));
    }
    if is_internal(topic) {
        return Err(format!("brokers use the topic {topic} themselves: choose another name"));
    }
    if !usize::try_from(queue_id).is_ok_and(|id| id < MAX_QUEUES_PER_TOPIC) {
        return Err(format!(
            "no broker could serve queue {queue_id} of topic {topic}: a queue id is below {MAX_QUEUES_PER_TOPIC}"
        ));
    }
    Ok(())
}

fn is_internal(topic: &str) -> bool {
    names::is_not_allowed_send_topic(topic)
        || topic == names::AUTO_CREATE_TOPIC_KEY_TOPIC
        || topic.starts_with(names::SYSTEM_TOPIC_PREFIX)
        || topic.starts_with(LIGHT_QUEUE_PREFIX)
}

/// By topic, how many queues clients must read to reach each queue that `counts`.
pub(crate) fn queue_counts(store: &MessageStore, counts: impl Fn(&QueueHandle) -> bool) -> BTreeMap<String, i32> {
    let mut needed = BTreeMap::new();
    // They are sorted, so the highest id of a topic comes last.
    for queue in store.queues() {
        if !is_internal(queue.topic()) && counts(&queue) {
            needed.insert(queue.topic().to_string(), queue.queue_id().saturating_add(1));
        }
    }
    needed
}

/// Durably adds the topics and queues that the table lacks, as far as a broker can serve them. A broker reports the
/// others when it starts.
pub(super) fn list(store: &MessageStore, fs: &Arc<dyn Fs>, now_ms: i64) -> Result<(), StoreError> {
    let file = ConfigFile::new(Arc::clone(fs), store.config().root.join("config").join("topics.json"));
    let loaded = file.load(|bytes| json::from_slice(&utf8(bytes))).map_err(io_at("read", file.path()))?;
    let mut table: TopicConfigSerializeWrapper = loaded.map(|loaded| loaded.value).unwrap_or_default();
    let topics = &mut table.topic_config_table;
    let mut bytes: usize = topics.values().map(json_bytes).sum();
    let mut is_changed = false;
    let is_served =
        |queue: &QueueHandle| store.offsets(queue).1 > 0 && check_queue(queue.topic(), queue.queue_id()).is_ok();
    for (name, count) in queue_counts(store, is_served) {
        if let Some(topic) = topics.get_mut(&name) {
            is_changed |= widen(topic, count);
            continue;
        }
        let topic = TopicConfig {
            topic_name: name.clone(),
            read_queue_nums: count,
            write_queue_nums: count,
            ..TopicConfig::default()
        };
        bytes += json_bytes(&topic);
        if bytes <= MAX_TOPIC_TABLE_BYTES {
            topics.insert(name, topic);
            is_changed = true;
        }
    }
    if !is_changed {
        return Ok(());
    }
    table.data_version.next(table.data_version.state_version, now_ms);
    file.persist_with_copy(&json::to_vec_pretty(&table)).map_err(io_at("write", file.path()))
}

/// Gives a topic at least `count` queues to read. Returns whether it had fewer.
fn widen(topic: &mut TopicConfig, count: i32) -> bool {
    if topic.read_queue_nums >= count {
        return false;
    }
    // Unequal counts are an administrator's choice.
    if topic.write_queue_nums == topic.read_queue_nums {
        topic.write_queue_nums = count;
    }
    topic.read_queue_nums = count;
    true
}
