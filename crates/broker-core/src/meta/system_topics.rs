//! The topics that every broker has.

use rocketmq_codec::body::{TopicConfig, perm};

use crate::config::BrokerConfig;
use crate::names;

pub(super) fn plain(name: &str, queue_nums: i32, perm: i32) -> TopicConfig {
    TopicConfig {
        topic_name: name.to_owned(),
        read_queue_nums: queue_nums,
        write_queue_nums: queue_nums,
        perm,
        ..TopicConfig::default()
    }
}

/// The template for topics that a send creates.
pub(super) fn auto_create_template(config: &BrokerConfig) -> TopicConfig {
    let permission = perm::INHERIT | perm::READ | perm::WRITE;
    plain(names::AUTO_CREATE_TOPIC_KEY_TOPIC, config.default_topic_queue_nums, permission)
}

/// The topics that every broker starts with (`TopicConfigManager#init`).
pub(super) fn system_topics(config: &BrokerConfig) -> Vec<TopicConfig> {
    const READ_WRITE: i32 = perm::READ | perm::WRITE;
    let named_after = |name: &str, queue_nums: i32, enabled: bool| {
        plain(name, queue_nums, if enabled { perm::INHERIT | READ_WRITE } else { perm::INHERIT })
    };
    let cluster = &config.broker_cluster_name;
    let mut topics = vec![
        plain("SELF_TEST_TOPIC", 1, READ_WRITE),
        plain("BenchmarkTest", 1024, READ_WRITE),
        named_after(cluster, 16, config.cluster_topic_enable),
        named_after(&config.broker_name, 1, config.broker_topic_enable),
        plain("OFFSET_MOVED_EVENT", 1, READ_WRITE),
        plain(names::RMQ_SYS_SCHEDULE_TOPIC, 18, READ_WRITE),
        plain(&format!("{cluster}_REPLY_TOPIC"), 1, READ_WRITE),
        plain(&names::revive_topic(cluster), config.revive_queue_num, READ_WRITE),
        plain(&format!("rmq_sys_SYNC_BROKER_MEMBER_{}", config.broker_name), 1, perm::INHERIT),
        plain("RMQ_SYS_TRANS_HALF_TOPIC", 1, READ_WRITE),
        plain("RMQ_SYS_TRANS_OP_HALF_TOPIC", 1, READ_WRITE),
        plain("RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC", 1, READ_WRITE),
        plain("RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC", 1, READ_WRITE),
    ];
    if config.auto_create_topic_enable {
        topics.push(auto_create_template(config));
    }
    if config.trace_topic_enable {
        topics.push(plain(&config.msg_trace_topic_name, 1, READ_WRITE));
    }
    if config.timer_wheel_enable {
        topics.push(plain(names::TIMER_TOPIC, 1, READ_WRITE));
    }
    topics
}
