//! Changes to the attributes of a topic or group (`common/attribute/AttributeUtil.java`, `AttributeParser.java`,
//! `common/TopicAttributes.java`). Errors are Apache's remarks.

use std::collections::BTreeMap;

use rocketmq_codec::excerpt;

use super::group_limits::{self, GroupLimits};
use super::retention::{self, RESERVE_TIME, RETENTION_MS};
use super::{deduplication, group_topics, lite};

/// Attribute values by name.
pub type Attributes = BTreeMap<String, String>;

/// The topic attribute that says which kind of messages it is for.
pub const MESSAGE_TYPE: &str = "message.type";
/// The topic attribute that says which kind of consume queues its files are.
const QUEUE_TYPE: &str = "queue.type";
/// The kind in which Apache's broker stores a batch as one record.
const BATCH_QUEUES: &str = "BatchCQ";
/// Stands for `queue.type=BatchCQ` on a topic that this broker has created, whose messages are ordinary records. With
/// Apache's key, Apache's broker would not start on our directory, and as our slave it would deliver none of them.
const REQUESTED_QUEUE_TYPE: &str = "queue.type.requested";
/// The topic attribute with which the property `__STARTDELIVERTIME` delays a message.
pub(crate) const START_DELIVER_TIME: &str = "start.deliver.time";
/// The attribute of a retry topic that lists the groups whose POP retries it holds, separated by commas. Only the broker sets it.
pub(crate) const POP_GROUPS: &str = "pop.groups";
/// The attribute of a retry topic with a time, in milliseconds since the epoch, before which it has lost retries that were not
/// finished. Only the broker sets it.
pub(crate) const RETRIES_LOST: &str = "retry.lost.before.ms";
/// With a topic appended, the attribute of a group's retry topic that counts the messages which expired in flight, until a member is told.
/// Only the broker sets it.
pub(crate) const UNTOLD_PREFIX: &str = "expired.untold.";
/// The group attribute that sets the percentage of its pops that respect the priorities of a topic.
pub(crate) const PRIORITY_FACTOR: &str = "priority.factor";

/// Kinds of messages a topic may be marked for (`TopicMessageType.java`).
const MESSAGE_TYPES: [&str; 8] =
    ["UNSPECIFIED", "NORMAL", "FIFO", "DELAY", "TRANSACTION", "PRIORITY", "MIXED", lite::TYPE];

/// Attributes that one request changes.
const MAX_CHANGES: usize = 1_024;

/// Reads `+key=value,-key` (`AttributeParser#parseToMap`). Keys keep their sign.
pub fn parse(text: &str) -> Result<Attributes, String> {
    let mut attributes = Attributes::new();
    for change in text.split(',').filter(|change| !change.is_empty()) {
        if attributes.len() == MAX_CHANGES {
            return Err(format!("a request changes at most {MAX_CHANGES} attributes"));
        }
        let (key, value) = match change.split_once('=') {
            Some((key, _)) if !key.contains('+') => {
                return Err(format!("add/alter attribute format is wrong: {key}", key = excerpt(key)));
            }
            Some((key, value)) => (key, value),
            None if !change.contains('-') => {
                return Err(format!("delete attribute format is wrong: {change}", change = excerpt(change)));
            }
            None => (change, ""),
        };
        if attributes.insert(key.to_owned(), value.to_owned()).is_some() {
            return Err(format!("key duplication: {key}"));
        }
    }
    Ok(attributes)
}

/// The attributes of a topic after `changes`; `current` is `None` for a topic that is being created
/// (`AttributeUtil#alterCurrentAttributes`).
pub fn alter_topic_attributes(current: Option<Attributes>, changes: &Attributes) -> Result<Attributes, String> {
    alter(current, changes, verify_topic_attribute)
}

/// The attributes of a subscription group after `changes`.
pub fn alter_group_attributes(current: Option<Attributes>, changes: &Attributes) -> Result<Attributes, String> {
    let attributes = alter(current, changes, |key, value, _| match key {
        PRIORITY_FACTOR if value.is_none_or(|value| value.parse::<u8>().is_ok_and(|percent| percent <= 100)) => Ok(()),
        PRIORITY_FACTOR => Err("value is not in range(0, 100)".to_owned()),
        group_limits::MAX_IN_FLIGHT => value.map_or(Ok(()), |value| group_limits::parse_in_flight(value).map(drop)),
        group_limits::RATE => value.map_or(Ok(()), |value| group_limits::parse_rate(value).map(drop)),
        group_topics::TOPICS => Ok(()),
        _ => lite::verify_group_attribute(key, value),
    })?;
    if attributes.contains_key(group_topics::TOPICS) && attributes.contains_key(lite::BIND_TOPIC) {
        return Err(format!("a lite group cannot have {}, because it reads its parent only", group_topics::TOPICS));
    }
    Ok(attributes)
}

/// Whether these are the attributes of a lite group with a limit.
pub(crate) fn limits_lite_group(attributes: &Attributes) -> bool {
    GroupLimits::of(attributes).is_some() && attributes.contains_key(lite::BIND_TOPIC)
}

/// Whether these are the attributes of a topic in which Apache's broker stores a batch as one record.
#[inline]
pub(crate) fn has_batch_queues(attributes: &Attributes) -> bool {
    attributes.get(QUEUE_TYPE).is_some_and(|kind| kind == BATCH_QUEUES)
}

/// The key under which a requested attribute is kept.
fn stored_key<'k>(key: &'k str, value: &str) -> &'k str {
    if key == QUEUE_TYPE && value == BATCH_QUEUES { REQUESTED_QUEUE_TYPE } else { key }
}

/// The key that the deletion of an attribute concerns.
fn deleted_key<'k>(key: &'k str, current: &Attributes) -> &'k str {
    if key == QUEUE_TYPE && current.contains_key(REQUESTED_QUEUE_TYPE) { REQUESTED_QUEUE_TYPE } else { key }
}

/// Drops the changes that `current` has already, and that would be refused as a repetition.
pub(crate) fn drop_those_in_effect(changes: &mut Attributes, current: &Attributes) {
    changes.retain(|signed_key, value| match signed_key.split_at_checked(1) {
        Some(("+", key)) => current.get(stored_key(key, value)) != Some(value),
        Some(("-", key)) => current.contains_key(deleted_key(key, current)),
        _ => true,
    });
}

/// `verify(key, value, is_new)`; the value is absent for a deletion.
fn alter(
    current: Option<Attributes>,
    changes: &Attributes,
    verify: impl Fn(&str, Option<&str>, bool) -> Result<(), String>,
) -> Result<Attributes, String> {
    let is_new = current.is_none();
    let mut attributes = current.unwrap_or_default();
    for (signed_key, value) in changes {
        let key = signed_key.get(1..).filter(|key| !key.is_empty() && !key.contains(['+', '-']));
        let key = key.ok_or("kv string format wrong.")?;
        if signed_key.starts_with('+') {
            verify(key, Some(value), is_new)?;
            attributes.insert(stored_key(key, value).to_owned(), value.clone());
        } else if is_new {
            return Err(format!("only add attribute is supported while creating topic. key: {key}"));
        } else if signed_key.starts_with('-') {
            if attributes.remove(deleted_key(key, &attributes)).is_none() {
                return Err(format!("attempt to delete a nonexistent key: {key}"));
            }
            verify(key, None, is_new)?;
        } else {
            return Err(format!("wrong format key: {key}", key = excerpt(key)));
        }
    }
    Ok(attributes)
}

pub(crate) fn verify_topic_attribute(key: &str, value: Option<&str>, is_new: bool) -> Result<(), String> {
    let one_of = |allowed: &[&str]| match value {
        Some(value) if !allowed.contains(&value) => Err(format!("value is not in set: {allowed:?}")),
        _ => Ok(()),
    };
    match key {
        QUEUE_TYPE | REQUESTED_QUEUE_TYPE | "cleanup.policy" if !is_new => {
            Err(format!("attempt to update an unchangeable attribute. key: {key}"))
        }
        QUEUE_TYPE => one_of(&["SimpleCQ", BATCH_QUEUES]),
        // A tool may copy the attributes of another topic.
        REQUESTED_QUEUE_TYPE => one_of(&[BATCH_QUEUES]),
        "cleanup.policy" if value == Some("COMPACTION") => {
            Err("cleanup.policy=COMPACTION is not supported by this broker".to_owned())
        }
        "cleanup.policy" => one_of(&["DELETE"]),
        lite::FIRST_QUEUES if is_new => value.map_or(Ok(()), lite::verify_first_queues),
        lite::EXPIRATION => value.map_or(Ok(()), lite::verify_expiration),
        MESSAGE_TYPE => one_of(&MESSAGE_TYPES),
        deduplication::WINDOW => value.map_or(Ok(()), |value| deduplication::window_ms(value).map(drop)),
        deduplication::RETRIES | START_DELIVER_TIME => one_of(&["true", "false"]),
        RETENTION_MS => value.map_or(Ok(()), |value| retention::parse(value).map(drop)),
        RESERVE_TIME if value.is_none() => Ok(()),
        RESERVE_TIME => {
            Err(format!("{RESERVE_TIME} has no effect on this broker; set {RETENTION_MS}, in milliseconds"))
        }
        _ => Err(format!("unsupported key: {key}", key = excerpt(key))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attributes(pairs: &[(&str, &str)]) -> Attributes {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_new_topic_takes_additions_and_an_old_one_changes() {
        let created = alter_topic_attributes(None, &parse("+message.type=FIFO").unwrap()).unwrap();
        assert_eq!(created, attributes(&[("message.type", "FIFO")]));
        let changed = alter_topic_attributes(Some(created.clone()), &parse("+message.type=DELAY").unwrap()).unwrap();
        assert_eq!(changed, attributes(&[("message.type", "DELAY")]));
        assert!(alter_topic_attributes(Some(created), &parse("-message.type").unwrap()).unwrap().is_empty());
        assert!(alter_topic_attributes(None, &parse("-message.type").unwrap()).is_err());
    }

    #[test]
    fn a_topic_for_batches_gets_ordinary_queues_and_its_creation_can_be_repeated() {
        let mut changes = parse("+queue.type=BatchCQ").unwrap();
        let created = alter_topic_attributes(None, &changes).unwrap();
        assert_eq!(created, attributes(&[("queue.type.requested", "BatchCQ")]));
        drop_those_in_effect(&mut changes, &created);
        assert!(changes.is_empty());
    }

    #[test]
    fn a_topic_for_batches_cannot_lose_its_queue_type() {
        let created = alter_topic_attributes(None, &parse("+queue.type=BatchCQ").unwrap()).unwrap();
        let mut changes = parse("-queue.type").unwrap();
        drop_those_in_effect(&mut changes, &created);
        let refusal = alter_topic_attributes(Some(created), &changes).unwrap_err();
        assert_eq!(refusal, "attempt to update an unchangeable attribute. key: queue.type");
    }

    #[test]
    fn kinds_of_topics_that_are_not_there_are_refused() {
        for change in ["+queue.type=RocksDBCQ", "+cleanup.policy=COMPACTION", "+colour=red"] {
            assert!(alter_topic_attributes(None, &parse(change).unwrap()).is_err(), "{change}");
        }
        assert!(parse("message.type=FIFO").is_err(), "a change without its sign");
    }
}
