//! Names of topics and groups: what is allowed, what is reserved (`common/topic/TopicValidator.java`,
//! `common/MixAll.java`).

use std::borrow::Cow;

use rocketmq_codec::excerpt;
use rocketmq_codec::message::RetryKind;

/// Prefix of a group's retry topic.
pub const RETRY_GROUP_TOPIC_PREFIX: &str = "%RETRY%";
/// Prefix of a group's dead letter topic.
pub const DLQ_GROUP_TOPIC_PREFIX: &str = "%DLQ%";
/// Queues of a dead letter topic (`DLQ_NUMS_PER_GROUP`).
pub(crate) const DLQ_QUEUES: i32 = 1;
/// Template from which a topic is created when a producer sends to one that does not exist.
pub const AUTO_CREATE_TOPIC_KEY_TOPIC: &str = "TBW102";
/// Where messages of a delay level wait.
pub const RMQ_SYS_SCHEDULE_TOPIC: &str = "SCHEDULE_TOPIC_XXXX";
/// Where messages of transactions wait that are not decided yet.
pub const TRANS_HALF_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
/// The topics whose messages name the topic that they go to after a wait.
pub(crate) const WAITING_TOPICS: [&str; 3] = [RMQ_SYS_SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_HALF_TOPIC];
/// Holds the op messages that mark half messages as ended.
pub const TRANS_OP_TOPIC: &str = "RMQ_SYS_TRANS_OP_HALF_TOPIC";
/// Holds half messages whose outcome no producer could report.
pub const TRANS_CHECK_MAX_TIME_TOPIC: &str = "TRANS_CHECK_MAX_TIME_TOPIC";
/// The group whose offsets record how far half and op messages are checked (`TransactionalMessageUtil#buildConsumerGroup`).
pub const TRANS_CHECK_GROUP: &str = "CID_RMQ_SYS_TRANS";
/// Where timer messages wait.
pub const TIMER_TOPIC: &str = "rmq_sys_wheel_timer";
/// Holds the changes of a replica group's tables. Not Apache's, and not in the topic table.
pub const CHANGE_TOPIC: &str = "rmq_sys_CHANGE_LOG";
/// Holds the offsets, subscriptions and expiries of lite topics. Not Apache's, and not in the topic table.
pub const LITE_TOPIC_LOG: &str = "rmq_sys_LITE_LOG";
/// Holds the firings of schedules. Not Apache's, and not in the topic table.
pub const FIRING_TOPIC: &str = "rmq_sys_FIRING_LOG";
/// Lists the messages that have given up their deduplication ids. Not Apache's, and not in the topic table.
pub const RELEASE_TOPIC: &str = "rmq_sys_RELEASE_LOG";
/// Prefix of the topic with the checkpoints and acks of POP; the cluster's name follows.
const REVIVE_TOPIC_PREFIX: &str = "rmq_sys_REVIVE_LOG_";
/// The group that tools read as. Its offsets in a dead letter topic record how far that is replayed.
pub const TOOLS_GROUP: &str = "TOOLS_CONSUMER";
/// The group whose offsets record the last finished record of each revive queue (`PopAckConstants.java`).
pub const REVIVE_GROUP: &str = "CID_RMQ_SYS_REVIVE_GROUP";
/// The group whose offsets record up to which checkpoint the offsets of all other groups have moved. Apache's broker does not use it.
pub const POP_OFFSETS_GROUP: &str = "CID_RMQ_SYS_POP_OFFSETS";
/// Prefix of topics that belong to the system.
pub const SYSTEM_TOPIC_PREFIX: &str = "rmq_sys_";
/// Prefix of the system's own consumer groups.
pub const CID_RMQ_SYS_PREFIX: &str = "CID_RMQ_SYS_";

/// Apache's hint at the end of many error remarks (`common/help/FAQUrl.java#suggestTodo`).
pub const SUGGEST_TODO: &str = "\nSee https://rocketmq.apache.org/docs/faq/ for further details.";

/// Bytes of a lite topic's name.
pub const LITE_TOPIC_MAX_LENGTH: usize = 64;
const TOPIC_MAX_LENGTH: usize = 127;
const GROUP_MAX_LENGTH: usize = 120;
const SCHEDULE_MAX_LENGTH: usize = 127;
const RETRY_OR_DLQ_TOPIC_MAX_LENGTH: usize = 255;

/// System topics of every broker.
pub const SYSTEM_TOPICS: [&str; 12] = [
    AUTO_CREATE_TOPIC_KEY_TOPIC,
    RMQ_SYS_SCHEDULE_TOPIC,
    "BenchmarkTest",
    TRANS_HALF_TOPIC,
    TRACE_TOPIC,
    TRANS_OP_TOPIC,
    TRANS_CHECK_MAX_TIME_TOPIC,
    "SELF_TEST_TOPIC",
    "OFFSET_MOVED_EVENT",
    "CHECKPOINT_TOPIC",
    "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC",
    "RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC",
];

const NOT_ALLOWED_SEND_TOPICS: [&str; 13] = [
    RELEASE_TOPIC,
    CHANGE_TOPIC,
    FIRING_TOPIC,
    LITE_TOPIC_LOG,
    TIMER_TOPIC,
    RMQ_SYS_SCHEDULE_TOPIC,
    TRANS_HALF_TOPIC,
    TRANS_OP_TOPIC,
    TRANS_CHECK_MAX_TIME_TOPIC,
    "SELF_TEST_TOPIC",
    "OFFSET_MOVED_EVENT",
    "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC",
    "RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC",
];

/// The retry topic of a consumer group.
pub fn retry_topic(group: &str) -> String {
    format!("{RETRY_GROUP_TOPIC_PREFIX}{group}")
}

/// The inverse of [`retry_topic`]; `None` for a topic that holds no retries. That group need not exist.
pub fn pull_owner(topic: &str) -> Option<&str> {
    topic.strip_prefix(RETRY_GROUP_TOPIC_PREFIX)
}

/// The topic that holds what a group pops: `topic` itself, or a retry topic (`KeyBuilder#buildPopRetryTopic`).
pub fn pop_topic<'a>(topic: &'a str, group: &str, retry: RetryKind) -> Cow<'a, str> {
    match retry {
        RetryKind::None => topic.into(),
        RetryKind::V1 => [RETRY_GROUP_TOPIC_PREFIX, group, "_", topic].concat().into(),
        RetryKind::V2 => [RETRY_GROUP_TOPIC_PREFIX, group, "+", topic].concat().into(),
    }
}

/// The inverse of [`pop_topic`].
pub fn pop_origin<'a>(topic: &'a str, group: &str) -> (&'a str, RetryKind) {
    let rest = topic.strip_prefix(RETRY_GROUP_TOPIC_PREFIX).and_then(|rest| rest.strip_prefix(group));
    match rest.and_then(|rest| rest.split_at_checked(1)) {
        Some(("_", origin)) => (origin, RetryKind::V1),
        Some(("+", origin)) => (origin, RetryKind::V2),
        _ => (topic, RetryKind::None),
    }
}

/// The topic with the POP checkpoints of a cluster's brokers.
pub fn revive_topic(cluster: &str) -> String {
    format!("{REVIVE_TOPIC_PREFIX}{cluster}")
}

/// Whether a topic holds POP checkpoints, of whichever cluster.
pub fn is_revive_topic(topic: &str) -> bool {
    topic.starts_with(REVIVE_TOPIC_PREFIX)
}

/// The dead letter topic of a consumer group.
pub fn dlq_topic(group: &str) -> String {
    format!("{DLQ_GROUP_TOPIC_PREFIX}{group}")
}

/// Whether a topic belongs to every broker, whatever its names (`TopicValidator#isSystemTopic`; the topics called after
/// the broker and its cluster are added by the topic table).
pub fn is_system_topic(topic: &str) -> bool {
    SYSTEM_TOPICS.contains(&topic) || topic.starts_with(SYSTEM_TOPIC_PREFIX)
}

/// Whether a group is one of the system's own (`BrokerMetricsManager#isSystemGroup`).
pub fn is_system_group(group: &str) -> bool {
    let prefix = group.get(..CID_RMQ_SYS_PREFIX.len());
    prefix.is_some_and(|prefix| prefix.eq_ignore_ascii_case(CID_RMQ_SYS_PREFIX))
}

/// Whether it is the default group of the command `consume`, in any namespace. Nobody waits for its lag.
pub(crate) fn is_onlooker(group: &str) -> bool {
    group.rsplit('%').next() == Some("rocketmq-native-cli")
}

/// Whether clients may not send to a topic (`TopicValidator#isNotAllowedSendTopic`).
pub fn is_not_allowed_send_topic(topic: &str) -> bool {
    NOT_ALLOWED_SEND_TOPICS.contains(&topic)
}

/// Whether it is a retry or a dead letter topic, whose messages name the topic that they failed in.
pub fn holds_failed_messages(topic: &str) -> bool {
    topic.starts_with(RETRY_GROUP_TOPIC_PREFIX) || topic.starts_with(DLQ_GROUP_TOPIC_PREFIX)
}

/// Where clients send their message traces by default.
pub(crate) const TRACE_TOPIC: &str = "RMQ_SYS_TRACE_TOPIC";
/// The producers that Apache's clients and ours send their traces with have groups with this prefix
/// (`TraceConstants.java`).
pub(crate) const TRACE_GROUP_PREFIX: &str = "_INNER_TRACE_PRODUCER";
/// In a topic with this prefix our tools record which dead letters of a group they have replayed.
pub(crate) const REPLAY_LOG_PREFIX: &str = "%REPLAY%";

/// The group whose retries, dead letters or record of replays a topic has, by its name alone.
pub fn group_of(topic: &str) -> Option<&str> {
    let prefixes = [RETRY_GROUP_TOPIC_PREFIX, DLQ_GROUP_TOPIC_PREFIX, REPLAY_LOG_PREFIX];
    prefixes.into_iter().find_map(|prefix| topic.strip_prefix(prefix))
}

fn has_illegal_characters(name: &str) -> bool {
    !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'%' | b'-' | b'_' | b'|'))
}

/// Checks the name of a lite topic; the error is a remark (`GrpcValidator#validateLiteTopic`).
pub fn validate_lite_topic(name: &str) -> Result<(), String> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    if (1..=LITE_TOPIC_MAX_LENGTH).contains(&name.len()) && name.bytes().all(is_legal) {
        return Ok(());
    }
    Err(format!(
        "a lite topic is named by 1 to {LITE_TOPIC_MAX_LENGTH} letters, digits, - and _, not {:?}",
        excerpt(name)
    ))
}

/// Checks the name of a schedule; the error is a remark.
pub(crate) fn validate_schedule(name: &str) -> Result<(), String> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b':');
    if (1..=SCHEDULE_MAX_LENGTH).contains(&name.len()) && name.bytes().all(is_legal) {
        return Ok(());
    }
    Err(format!("a schedule is named by 1 to {SCHEDULE_MAX_LENGTH} letters, digits and the signs - _ . :"))
}

/// Checks a topic name; the error is Apache's remark (`TopicValidator#validateTopic`).
pub fn validate_topic(topic: &str) -> Result<(), String> {
    if topic.trim().is_empty() {
        return Err("The specified topic is blank.".to_owned());
    }
    if has_illegal_characters(topic) {
        return Err(format!(
            "The specified topic: {topic}, contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$",
            topic = excerpt(topic)
        ));
    }
    if topic.starts_with(RETRY_GROUP_TOPIC_PREFIX) || topic.starts_with(DLQ_GROUP_TOPIC_PREFIX) {
        if topic.len() > RETRY_OR_DLQ_TOPIC_MAX_LENGTH {
            return Err(format!(
                "The specified topic is DLQ or Retry topic: {topic}, and it's longer than topic max length: \
                 {RETRY_OR_DLQ_TOPIC_MAX_LENGTH}"
            ));
        }
    } else if topic.len() > TOPIC_MAX_LENGTH {
        return Err(format!("The specified topic: {topic}, is longer than topic max length: {TOPIC_MAX_LENGTH}"));
    }
    Ok(())
}

/// Checks a group name; the error is Apache's remark (`TopicValidator#validateGroup`).
pub fn validate_group(group: &str) -> Result<(), String> {
    if group.trim().is_empty() {
        return Err("The specified group is blank.".to_owned());
    }
    if has_illegal_characters(group) {
        return Err(format!(
            "The specified group: {group}, contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$",
            group = excerpt(group)
        ));
    }
    if group.len() > GROUP_MAX_LENGTH {
        return Err(format!("The specified group: {group}, is longer than group max length: {GROUP_MAX_LENGTH}"));
    }
    Ok(())
}

/// Checks the name of a broker or a cluster. Apache's broker accepts any, such as a host name with dots; this one
/// rejects those that would terminate the message property they are written into.
pub fn validate_own(name: &str) -> Result<(), String> {
    if name.trim().is_empty() || name.contains(char::is_control) {
        return Err("it must not be blank and have no control characters".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_topic_may_have_127_characters_and_a_retry_topic_255() {
        assert!(validate_topic(&"t".repeat(127)).is_ok());
        assert!(validate_topic(&"t".repeat(128)).is_err());
        assert!(validate_topic(&retry_topic(&"g".repeat(248))).is_ok());
        assert!(validate_topic(&retry_topic(&"g".repeat(249))).is_err());
    }

    #[test]
    fn brokers_and_clusters_may_be_called_as_machine_rooms_are() {
        for good in ["broker-a", "mq1.room-2.example.com", "mq1@room2", "机房/2 a"] {
            assert!(validate_own(good).is_ok(), "{good:?}");
        }
        for bad in ["", " ", "a\u{1}b", "a\nb"] {
            assert!(validate_own(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn names_allow_letters_digits_and_four_signs() {
        assert!(validate_topic("aZ09_-%|").is_ok());
        for bad in ["", " ", "a b", "a.b", "a@b", "тема"] {
            assert!(validate_topic(bad).is_err(), "{bad:?}");
            assert!(validate_group(bad).is_err(), "{bad:?}");
        }
    }
}
