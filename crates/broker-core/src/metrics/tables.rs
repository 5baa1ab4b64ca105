//! The contents of the broker's tables and its settings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rocketmq_codec::Refusal;
use rocketmq_codec::body::{
    ConsumerOffsetSerializeWrapper, DataVersion, QueueData, SubscriptionGroupConfig, SubscriptionGroupWrapper,
    TopicConfigSerializeWrapper, TopicQueueMappingDetail,
};

use crate::context::Core;
use crate::meta::delay_offsets::DelayOffsets;
use crate::meta::request_modes::RequestModeFile;
use crate::meta::static_topics::unserved;
use crate::meta::topic::Topic;
use crate::stats::timers::TimerMetrics;

/// The settings without secrets, and the version that Apache's broker reports with them, which is that of the topics.
pub fn settings(core: &Core) -> (BTreeMap<String, String>, DataVersion) {
    let mut settings = core.meta.config().settings();
    settings
        .extend(core.meta.config().security.public_settings().into_iter().map(|(key, value)| (key.to_owned(), value)));
    // The effective values, in case of port 0 or no configured host.
    settings.insert("brokerIP1".to_owned(), core.meta.advertised().host.clone());
    settings.insert("listenPort".to_owned(), core.meta.advertised().port.to_string());
    (settings, core.meta.topics.data_version())
}

/// One topic, if it exists.
pub fn topic(core: &Core, name: &str) -> Option<Arc<Topic>> {
    core.meta.topics.select(name)
}

/// This broker's entry in the route of a topic, if it has the topic.
pub fn queue_data(core: &Core, topic: &str) -> Option<QueueData> {
    let (topic, config) = (core.meta.topics.select(topic)?, core.meta.config());
    Some(QueueData {
        broker_name: config.broker_name.clone(),
        perm: topic.config().perm & config.broker_permission,
        read_queue_nums: topic.config().read_queue_nums,
        write_queue_nums: topic.config().write_queue_nums,
        topic_sys_flag: 0,
    })
}

/// The mapping of a static topic.
pub fn queue_mapping(core: &Core, topic: &str) -> Option<TopicQueueMappingDetail> {
    core.meta.static_topics.mapping(topic)
}

/// A warning for each static topic of Apache's that this broker cannot serve as one.
pub fn unserved_static_topics(core: &Core) -> Vec<String> {
    let config = core.meta.config();
    core.meta.static_topics.all().values().filter_map(|mapping| unserved(mapping, &config.broker_name)).collect()
}

/// All topics, with the mappings of the static ones.
pub fn topics(core: &Core) -> TopicConfigSerializeWrapper {
    let (topic_config_table, data_version) = core.meta.topics.snapshot();
    TopicConfigSerializeWrapper {
        data_version,
        mapping_data_version: Some(Default::default()),
        topic_config_table,
        topic_queue_mapping_detail_map: Some(core.meta.static_topics.all()),
        topic_queue_mapping_info_map: Some(BTreeMap::new()),
    }
}

/// The names of the system topics.
pub fn system_topics(core: &Core) -> BTreeSet<String> {
    core.meta.topics.system_topics().map(str::to_owned).collect()
}

/// The settings of one group, if it exists.
pub fn group(core: &Core, name: &str) -> Option<Arc<SubscriptionGroupConfig>> {
    core.meta.groups.get(name)
}

/// All groups, or the page that starts at an index of a version of the table; and how many groups there are.
pub fn groups(core: &Core, page: Option<(usize, Option<&DataVersion>)>) -> (SubscriptionGroupWrapper, usize) {
    if let Some((first, version)) = page {
        return core.meta.groups.page(first, version);
    }
    let all = core.meta.groups.wrapper();
    let total = all.subscription_group_table.len();
    (all, total)
}

/// Whether an administrator has forbidden a group to read a topic.
pub fn is_read_forbidden(core: &Core, group: &str, topic: &str) -> bool {
    core.meta.groups.is_read_forbidden(group, topic)
}

/// Whether groups pull or pop, where that was set.
pub fn request_modes(core: &Core) -> RequestModeFile {
    core.meta.request_modes.snapshot()
}

/// The committed offsets of all groups.
pub fn consumer_offsets(core: &Core) -> ConsumerOffsetSerializeWrapper {
    let (offset_table, data_version) = core.meta.offsets.snapshot();
    ConsumerOffsetSerializeWrapper { data_version: Some(data_version), offset_table }
}

/// How far the delay levels are delivered.
pub fn delay_offsets(core: &Core) -> DelayOffsets {
    core.meta.delay_offsets.lock().clone()
}

/// The number of pending timer messages by topic.
pub fn timer_metrics(core: &Core) -> Result<TimerMetrics, Refusal> {
    if !core.meta.config().timer_wheel_enable {
        return Err(Refusal::system_error("The timer message store is null"));
    }
    Ok(core.stats.timers.waiting())
}
