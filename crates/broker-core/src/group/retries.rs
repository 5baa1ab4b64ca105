//! Whose retries are in a retry topic.
//!
//! Apache's names are ambiguous: `%RETRY%a_b_c` serves group `a` popping topic `b_c`, group `a_b` popping topic `c`, and the pulls of
//! group `a_b_c`. So the topic records the groups that revive messages into it, and each of those messages names its group.

use std::collections::BTreeSet;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use rocketmq_auth::Resource;
use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{RecordParts, RetryKind};

use super::deletion_fence::Fenced;
use crate::config::BrokerConfig;
use crate::message::origin::Origin;
use crate::meta::Meta;
use crate::meta::attributes::POP_GROUPS;
use crate::meta::topic::{Topic, TopicWait};
use crate::names;
use crate::pipeline::writer::Writer;
use crate::services::runner::Attempt;

const TOPIC_WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Called for each resource that a request needs a permission on, until it refuses one.
pub type Visit<'a> = &'a mut dyn FnMut(Resource<'_>) -> Result<(), Refusal>;

/// Whether a topic is `%RETRY%<group>`. Its messages are addressed to the group, so their revivals stay in it, where no
/// subscription decides whether they arrive.
pub(crate) fn is_own_topic(topic: &str, group: &str) -> bool {
    names::pull_owner(topic) == Some(group)
}

/// The groups whose POP retries are in a topic.
pub(crate) fn pop_owners(topic: &Topic) -> impl Iterator<Item = &str> {
    topic.config().attributes.get(POP_GROUPS).into_iter().flat_map(|groups| groups.split(','))
}

/// Whether a topic also serves an existing group as the retry topic of its pulls.
pub(super) fn has_pull_owner(meta: &Meta, topic: &str) -> bool {
    names::pull_owner(topic).is_some_and(|group| meta.groups.get(group).is_some())
}

pub(super) fn is_pop_owner(topic: &Topic, group: &str) -> bool {
    pop_owners(topic).any(|owner| owner == group)
}

/// The POP retry topics of a group on a topic. Both kinds count whatever `enableRetryTopicV2` says, so that changing it strands
/// nothing. So does one that nobody else claims, in case the offsets that would show its owner were lost.
pub(crate) fn pop_topics(meta: &Meta, group: &str, topic: &str) -> impl Iterator<Item = (Arc<Topic>, RetryKind)> {
    let select = |kind| Some((meta.topics.select(&names::pop_topic(topic, group, kind))?, kind));
    [RetryKind::V1, RetryKind::V2].into_iter().filter_map(select).filter(|(found, _)| {
        is_pop_owner(found, group) || pop_owners(found).next().is_none() && !has_pull_owner(meta, found.name())
    })
}

/// Adds a group to the owners of a topic, or removes it.
pub(super) fn set_pop_owner(meta: &Meta, topic: &str, group: &str, is_owner: bool) {
    meta.topics.edit(topic, |config| {
        let listed = config.attributes.remove(POP_GROUPS).unwrap_or_default();
        let others = listed.split(',').filter(|other| !other.is_empty() && *other != group);
        let owners = Vec::from_iter(others.chain(is_owner.then_some(group)).collect::<BTreeSet<_>>());
        config.attributes.extend((!owners.is_empty()).then(|| (POP_GROUPS.to_owned(), owners.join(","))));
    });
}

/// Apache's broker and earlier releases record no owners. They store an offset for the group when they create its retry topic.
pub(crate) fn record_missing_owners(meta: &Meta) {
    for (group, topic) in meta.offsets.pairs() {
        let (origin, kind) = names::pop_origin(&topic, &group);
        if kind != RetryKind::None && meta.groups.get(&group).is_some() && meta.topics.contains(origin) {
            set_pop_owner(meta, &topic, &group, true);
        }
    }
}

fn queue_count(config: &BrokerConfig, original: &Topic) -> i32 {
    let is_separate = config.use_separate_retry_queue.unwrap_or(original.has_priorities());
    if is_separate { original.config().write_queue_nums.max(1) } else { 1 }
}

/// The queue of a POP retry. `popped_from` is that of the pop which it follows, if it does.
pub(super) fn queue_for(config: &BrokerConfig, original: &Topic, origin: &Origin<'_>, popped_from: Option<i32>) -> i32 {
    let queue_id =
        origin.priority.filter(|_| original.has_priorities()).or(popped_from).or(original.lowest_queue(config));
    queue_id.unwrap_or(0).min(queue_count(config, original) - 1)
}

/// The topic for a group's POP retries of `original`, once it has a route and is on disk with its owner: pops would not find the copies otherwise.
/// `kind` is that of the topic from which the messages were read. Blocks.
///
/// The caller has checked under `fenced` that the messages still exist, or this would bring back a deleted retry
/// topic. The lock is released before the wait.
pub(super) fn claim(
    writer: &Writer,
    fenced: Fenced<'_>,
    original: &Topic,
    group: &str,
    kind: RetryKind,
) -> Attempt<Arc<Topic>> {
    let Writer { meta, store, .. } = writer;
    let (topics, config) = (&meta.topics, meta.config());
    let kind = match kind {
        RetryKind::None if config.enable_retry_topic_v2 => RetryKind::V2,
        RetryKind::None => RetryKind::V1,
        kind => kind,
    };
    let name = names::pop_topic(original.name(), group, kind);
    let queues = queue_count(&config, original);
    let topic = topics.select(&name).map_or_else(|| topics.ensure(&name, queues, false, 0), Ok)?;
    let is_wide_enough = topic.config().read_queue_nums >= queues;
    if is_wide_enough && topics.wait_of(&topic) == TopicWait::None && is_pop_owner(&topic, group) {
        return Ok(topic);
    }
    // A shared topic may still have the retries of a deleted group or topic of the same name.
    let skips_stored = pop_topics(meta, group, original.name()).all(|(own, _)| own.name() != name);
    set_pop_owner(meta, &name, group, true);
    if !is_wide_enough {
        topics.edit(&name, |config| (config.read_queue_nums, config.write_queue_nums) = (queues, queues));
        meta.routes.publish(None);
    }
    // The lag of the retry topic shows from now on.
    for queue_id in (0..queues).filter(|queue_id| meta.offsets.query(group, &name, *queue_id).is_none()) {
        let offset = if skips_stored { store.max_offset(&name, queue_id)? } else { 0 };
        meta.offsets.commit(group, &name, queue_id, offset);
    }
    let topic = topics.find(&name)?;
    drop(fenced);
    let (sender, written) = mpsc::channel();
    topics.when_written(meta.after_routes(move |outcome| drop(sender.send(outcome))));
    let outcome =
        written.recv_timeout(TOPIC_WRITE_TIMEOUT).unwrap_or_else(|timeout| Err(Refusal::system_error(timeout)));
    outcome.map_err(|cause| format!("the retry topic {name} is not on disk yet: {cause}"))?;
    Ok(topic)
}

/// Whether a message in one of a group's retry topics is that group's.
pub(crate) fn is_for(message_properties: &[u8], topic: &str, group: &str) -> bool {
    let Origin { popped_by, named_topic, .. } = Origin::new(topic, message_properties);
    match (popped_by, named_topic) {
        (Some(owner), _) => owner == group,
        (None, None) => true,
        // Older Apache brokers revive without the group, and a dead letter has its original topic anyway.
        (None, Some(_)) => {
            names::pull_owner(topic) == Some(group)
                || names::pop_origin(topic, group).0.starts_with(names::DLQ_GROUP_TOPIC_PREFIX)
        }
    }
}

/// Marks a message that a client sends to a retry topic as one for the pulls of its group.
pub(crate) fn mark_as_sent(message_properties: &mut String, topic: &Topic) {
    let is_ambiguous =
        pop_owners(topic).next().is_some() && properties::get(message_properties, name::RETRY_TOPIC).is_none();
    if is_ambiguous {
        properties::append(message_properties, name::RETRY_TOPIC, topic.name());
    }
    // A dead letter that is sent back starts anew, and must not be dropped by an earlier purge.
    properties::remove(message_properties, name::FIRST_POSITION);
    properties::remove(message_properties, name::ORIGIN_GROUP);
}

/// The topic that a send to a retry topic means by its origin, if that is another. Java's orderly consumer leaves out its namespace.
pub(crate) fn origin_in_namespace(meta: &Meta, retry_topic: &str, origin: &str) -> Option<String> {
    let (namespace, _) = names::pull_owner(retry_topic)?.split_once('%')?;
    Some(format!("{namespace}%{origin}")).filter(|topic| meta.topics.contains(topic))
}

/// Visits the resources that stand for a topic: for POP retries their groups and the topics that those popped.
pub(crate) fn visit_topic(meta: &Meta, topic: &str, visit: Visit<'_>) -> Result<(), Refusal> {
    // The members of a group of that name must not need the permissions of another. They do not get its messages.
    let popped =
        names::pull_owner(topic).filter(|_| !has_pull_owner(meta, topic)).and_then(|_| meta.topics.select(topic));
    match popped.filter(|found| pop_owners(found).next().is_some()) {
        Some(found) => pop_owners(&found).try_for_each(|group| visit_popped(topic, group, visit)),
        None => visit(Resource::topic(topic)),
    }
}

fn visit_popped(topic: &str, group: &str, visit: Visit<'_>) -> Result<(), Refusal> {
    visit(Resource::group(group))?;
    visit(Resource::topic(names::pop_origin(topic, group).0))
}

/// Visits the resources that stand for a message in a topic: for a retry its group and its original topic.
pub(crate) fn visit_message(
    meta: &Meta,
    topic: &str,
    message_properties: &[u8],
    visit: Visit<'_>,
) -> Result<(), Refusal> {
    let origin = names::pull_owner(topic).map(|_| Origin::new(topic, message_properties));
    match origin.map(|origin| (origin.popped_by, origin.named_topic)) {
        Some((Some(group), _)) => visit_popped(topic, group, visit),
        // The policies of a deleted topic may be gone too, and its retries must not block the others.
        Some((None, Some(origin))) if origin != topic && meta.topics.contains(origin) => {
            visit(Resource::topic(topic))?;
            visit(Resource::topic(origin))
        }
        _ => visit_topic(meta, topic, visit),
    }
}

/// As [`visit_message`], for each of the records that a request has read from a topic. Only retries need it.
pub(crate) fn visit_records(meta: &Meta, topic: &str, mut records: &[u8], visit: Visit<'_>) -> Result<(), Refusal> {
    while !records.is_empty() && names::pull_owner(topic).is_some() {
        let parts = RecordParts::of(records).map_err(Refusal::system_error)?;
        visit_message(meta, topic, parts.properties, visit)?;
        records = &records[parts.record.len()..];
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_in_a_shared_retry_topic_is_for_one_of_its_three_groups() {
        let readers = |text: &str| ["a", "a_b", "a_b_c"].map(|group| is_for(text.as_bytes(), "%RETRY%a_b_c", group));
        assert_eq!(readers("ORIGIN_GROUP\u{1}a\u{2}"), [true, false, false]);
        assert_eq!(readers("ORIGIN_GROUP\u{1}a_b\u{2}RETRY_TOPIC\u{1}T\u{2}"), [false, true, false]);
        let delayed = "ORIGIN_GROUP\u{1}a\u{2}RETRY_TOPIC\u{1}T\u{2}REAL_TOPIC\u{1}%RETRY%a_b_c\u{2}";
        assert_eq!(readers(delayed), [false, false, true]);
        assert_eq!(readers("RETRY_TOPIC\u{1}T\u{2}"), [false, false, true]);
        assert_eq!(readers("ORIGIN_GROUP\u{1}other\u{2}RETRY_TOPIC\u{1}T\u{2}"), [false, false, true]);
    }
}
