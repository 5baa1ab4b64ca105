//! The attributes of lite topics' parents and of their groups (`TopicAttributes.java`, `SubscriptionGroupAttributes.java`).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use rocketmq_codec::body::{SubscriptionGroupConfig, TopicConfig};
use rocketmq_codec::excerpt;

use crate::names;

/// The `message.type` of a parent.
pub(crate) const TYPE: &str = "LITE";
pub(super) const EXPIRATION: &str = "lite.topic.expiration";
/// How many write queues a parent had before that number first changed. The broker sets it. Only a new topic can be
/// given it, so that the settings of a parent make the same parent on another broker.
pub(super) const FIRST_QUEUES: &str = "lite.first.queues";
pub(super) const BIND_TOPIC: &str = "lite.bind.topic";
const MODEL: &str = "lite.sub.model";
const WILDCARD: &str = "lite.sub.wildcard";
const RESET_EXCLUSIVE: &str = "lite.sub.reset.offset.exclusive";
const RESET_UNSUBSCRIBE: &str = "lite.sub.reset.offset.unsubscribe";
const QUOTA: &str = "lite.sub.client.quota";
/// Sizes a list of Apache's broker that can overflow. The lists here cannot.
const MAX_EVENTS: &str = "lite.sub.client.max.event.cnt";

/// The names that a member may subscribe to, unless its group says otherwise.
pub const DEFAULT_QUOTA: usize = 2_000;
const MAX_EXPIRATION_MINUTES: i64 = 30 * 24 * 60;

/// A member of a lite group.
#[derive(Debug, Clone, Copy)]
pub struct MemberId<'a> {
    /// The parent topic.
    pub parent: &'a str,
    /// The consumer group.
    pub group: &'a str,
    /// The client's id.
    pub client: &'a str,
}

/// How a group consumes lite topics.
#[derive(Debug, Clone, Copy)]
pub struct LiteGroup<'a> {
    /// The topic whose lite topics it consumes.
    pub parent: &'a str,
    attributes: &'a BTreeMap<String, String>,
}

impl<'a> LiteGroup<'a> {
    /// `None` for an ordinary group.
    pub fn of(config: &'a SubscriptionGroupConfig) -> Option<Self> {
        let parent = config.attributes.get(BIND_TOPIC).filter(|parent| !parent.is_empty())?;
        Some(Self { parent, attributes: &config.attributes })
    }

    fn is(&self, key: &str, value: &str) -> bool {
        self.attributes.get(key).is_some_and(|own| own.eq_ignore_ascii_case(value))
    }

    /// A name has one subscriber at most.
    pub(crate) fn is_exclusive(&self) -> bool {
        self.is(MODEL, "Exclusive")
    }

    /// It gets all names. As on Apache's broker, any value counts.
    pub(crate) fn is_wildcard(&self) -> bool {
        self.attributes.contains_key(WILDCARD)
    }

    pub(crate) fn rewinds_when_displaced(&self) -> bool {
        self.is(RESET_EXCLUSIVE, "true")
    }

    pub(crate) fn rewinds_when_unsubscribed(&self) -> bool {
        self.is(RESET_UNSUBSCRIBE, "true")
    }

    /// How many names a member may subscribe to.
    pub fn quota(&self) -> usize {
        // -1 is no limit.
        self.attributes.get(QUOTA).map_or(DEFAULT_QUOTA, |quota| quota.parse().unwrap_or(usize::MAX))
    }
}

/// A group that a lite consumer creates by joining it. SDKs keep the order of a name only if the group is orderly.
pub(crate) fn new_group(group: &str, parent: &str) -> SubscriptionGroupConfig {
    SubscriptionGroupConfig {
        group_name: group.to_owned(),
        consume_message_orderly: true,
        attributes: [(BIND_TOPIC.to_owned(), parent.to_owned())].into(),
        ..SubscriptionGroupConfig::default()
    }
}

/// Names are spread over brokers by their numbers of queues, and no order holds between two brokers. So a parent whose number changes
/// keeps the former one for that purpose.
pub(super) fn keep_share(config: &mut TopicConfig, before: &TopicConfig) {
    let is_parent = before.attributes.get("message.type").is_some_and(|kind| kind == TYPE);
    if is_parent && before.write_queue_nums > 0 && config.write_queue_nums != before.write_queue_nums {
        config.attributes.entry(FIRST_QUEUES.to_owned()).or_insert_with(|| before.write_queue_nums.to_string());
    }
}

/// Minutes after its last message at which a lite topic expires; 0 or less is never.
pub(crate) fn expiration_minutes(attributes: &BTreeMap<String, String>) -> i64 {
    attributes.get(EXPIRATION).and_then(|minutes| minutes.parse().ok()).unwrap_or(-1)
}

pub(super) fn verify_first_queues(value: &str) -> Result<(), String> {
    within(FIRST_QUEUES, value, 1..=i32::MAX.into())
}

pub(super) fn verify_expiration(value: &str) -> Result<(), String> {
    within(EXPIRATION, value, -1..=MAX_EXPIRATION_MINUTES)
}

/// The value is absent for a deletion.
pub(super) fn verify_group_attribute(key: &str, value: Option<&str>) -> Result<(), String> {
    let one_of = |allowed: [&str; 2]| match value {
        Some(value) if !allowed.contains(&value) => Err(format!("{key}: value is not in set: {allowed:?}")),
        _ => Ok(()),
    };
    match key {
        BIND_TOPIC => value.map_or(Ok(()), names::validate_topic),
        MODEL => one_of(["Shared", "Exclusive"]),
        RESET_EXCLUSIVE | RESET_UNSUBSCRIBE => one_of(["true", "false"]),
        QUOTA => value.map_or(Ok(()), |value| within(key, value, -1..=i64::MAX)),
        MAX_EVENTS => value.map_or(Ok(()), |value| within(key, value, 10..=i64::MAX)),
        WILDCARD => Ok(()),
        _ => Err(format!("unsupported key: {key}", key = excerpt(key))),
    }
}

fn within(key: &str, value: &str, range: RangeInclusive<i64>) -> Result<(), String> {
    match value.parse() {
        Ok(number) if range.contains(&number) => Ok(()),
        _ => Err(format!("{key}: value is not in range({}, {})", range.start(), range.end())),
    }
}
