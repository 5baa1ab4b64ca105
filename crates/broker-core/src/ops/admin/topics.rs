//! Creating and changing topics (`broker/processor/AdminBrokerProcessor.java`).

use std::ops::Range;
use std::sync::Arc;

use rocketmq_auth::Resource;
use rocketmq_codec::Refusal;
use rocketmq_codec::body::{TopicConfig, TopicQueueMappingDetail};

use super::catalog::{Edit, has_messages_from};
use super::refusal::invalid;
use crate::context::Core;
use crate::event::BrokerEvent;
use crate::group::start::MAX_STARTED_QUEUES;
use crate::meta::attributes::{MESSAGE_TYPE, alter_topic_attributes, drop_those_in_effect};
use crate::meta::deduplication::check_window;
use crate::meta::journal::Key;
use crate::meta::retention::{RETENTION_MS, is_shortened};
use crate::meta::routes::Published;
use crate::meta::static_topics::{is_served, renumber};
use crate::meta::topic::Topic;
use crate::meta::versions::Item;
use crate::ops::quotas::creations::{Kind, creating};
use crate::persist::Written;
use crate::quota::Account;
use crate::stats::measures::{Created, Creation};
use crate::{limits, names};

/// Creates or changes all of the topics, or none. Calls `then` when they are on disk, confirmed and published, so that the caller finds their routes.
pub fn update(core: &Arc<Core>, mut configs: Vec<TopicConfig>, then: Written) -> Result<(), Refusal> {
    let topics = &core.meta.topics;
    let is_system = configs.iter().any(|config| topics.is_system_topic(&config.topic_name));
    let creation = Creation::begin(core.stats.measures.as_ref(), Created::Topics { is_system });
    let edit = Edit::begin(core, configs.iter().map(|config| Item::Topic(config.topic_name.clone())))?;
    for config in configs.iter_mut().filter(|_| edit.may_be_repeated()) {
        if let Some(current) = topics.select(&config.topic_name) {
            drop_those_in_effect(&mut config.attributes, &current.config().attributes);
        }
    }
    check_topics(core, &configs)?;
    // A copy may not have been published yet.
    let mut is_changed = edit.may_be_repeated();
    for config in configs {
        let (name, requested) = (config.topic_name.clone(), config.read_queue_nums);
        let is_new = !topics.contains(&name);
        let current = topics.select(&name).map_or(requested, |topic| topic.config().read_queue_nums);
        // Another replica group may have passed the change on already.
        start_groups_in(core, &name, if edit.may_be_repeated() { 0 } else { current }..requested);
        is_changed |=
            topics.update(config, |first| has_messages_from(core, &name, first)).map_err(Refusal::system_error)?;
        if is_new {
            core.groups.start_in_new_topic(&name)?;
        }
        if topics.select(&name).is_some_and(|topic| topic.config().read_queue_nums > requested) {
            core.meta.config().events.emit(BrokerEvent::QueuesKept { topic: name, requested });
        }
    }
    edit.changed();
    let then = creation.until(then);
    // Another request may have just created the same topic.
    let then = if is_changed { core.meta.routes.publish_before(then) } else { core.meta.after_routes(then) };
    topics.when_written(core.writer.confirming(then));
    Ok(())
}

/// Whether an [`update`] with this change would let an existing topic drop messages sooner.
pub fn would_shorten_retention(core: &Core, change: &TopicConfig) -> bool {
    let Some(topic) = core.meta.topics.select(&change.topic_name) else { return false };
    let before = topic.config();
    let mut changes = change.attributes.clone();
    drop_those_in_effect(&mut changes, &before.attributes);
    // The update refuses changes that are invalid.
    alter_topic_attributes(Some(before.attributes.clone()), &changes).is_ok_and(|attributes| {
        let of_log = core.meta.config().store.retention.file_reserved_time;
        is_shortened(before, &TopicConfig { attributes, ..before.clone() }, of_log)
    })
}

/// Gives the groups of a topic an offset in its new queues. Without one they would count as new there, and miss messages unreported.
fn start_groups_in(Core { meta, store, .. }: &Core, topic: &str, queues: Range<i32>) {
    for group in if queues.is_empty() { Default::default() } else { meta.offsets.groups_of(topic) } {
        for queue_id in queues.clone().take(MAX_STARTED_QUEUES as usize) {
            if meta.offsets.query(&group, topic, queue_id).is_none()
                && matches!(store.max_offset(topic, queue_id), Ok(0))
            {
                meta.offsets.commit(&group, topic, queue_id, 0);
            }
        }
    }
}

/// As [`update`], for a static topic.
pub fn update_static(
    core: &Core,
    mut config: TopicConfig,
    mut mapping: TopicQueueMappingDetail,
    then: Written,
) -> Result<(), Refusal> {
    renumber(&mut mapping, &mut config);
    check_topics(core, std::slice::from_ref(&config))?;
    let (meta, topic) = (Arc::clone(&core.meta), &config.topic_name);
    let (known, broker_name) = (meta.static_topics.mapping(topic), meta.config().broker_name.clone());
    let keeps_queues = |known: &TopicQueueMappingDetail| {
        is_served(known, &broker_name) && known.hosted_queues.keys().all(|id| mapping.hosted_queues.contains_key(id))
    };
    if mapping.topic != *topic || !is_served(&mapping, &broker_name) || !known.as_ref().is_none_or(keeps_queues) {
        return Err(invalid(format!(
            "{topic}: broker {broker_name} takes the queues of a static topic from their first message on, and cannot move them; \
             delete the topic and create it again"
        )));
    }
    if known.is_some_and(|known| known.epoch > mapping.epoch || known.total_queues > mapping.total_queues) {
        return Err(invalid(format!("{topic}: there is a newer mapping of its queues, or one with more of them")));
    }
    let key = Key::Topic(mapping.topic.clone());
    // First, or another replica group could copy the topic as an ordinary one.
    meta.static_topics.set(mapping);
    let new_topic = (!meta.topics.contains(topic)).then(|| topic.clone());
    meta.topics.update(config, |_| true).map_err(Refusal::system_error)?;
    new_topic.map_or(Ok(()), |topic| core.groups.start_in_new_topic(&topic))?;
    meta.journal.note(|| key);
    // A topic that already existed is published again, with its mapping.
    meta.topics.republish_all();
    let then = core.writer.confirming(meta.routes.publish_before(then));
    core.meta.static_topics.when_written(Box::new(move |written| match written {
        Ok(()) => meta.topics.when_written(then),
        failed => then(failed),
    }));
    Ok(())
}

/// A topic of this master. With `may_create`, a missing one is created if `autoCreateTopicEnable` allows it.
pub fn find_or_create(
    core: &Core,
    name: &str,
    may_create: bool,
    account: Option<&Arc<Account>>,
) -> Result<Option<Arc<Topic>>, Refusal> {
    let topics = &core.meta.topics;
    // Retry and dead letter topics are created with the queues that their group needs.
    let may_create = may_create && !Resource::topic(name).is_group();
    let create = || {
        let created = topics.create_in_send_message(name, names::AUTO_CREATE_TOPIC_KEY_TOPIC, i32::MAX, 0, false)?;
        Some(core.groups.start_in_new_topic(name).and(created))
    };
    match topics.select(name) {
        None if may_create => creating(core, account, (Kind::Topic, [name]), create)?.transpose(),
        found => Ok(found),
    }
}

/// Registers the topics with the name servers now, and calls `then` when they have responded or have taken too long.
pub fn publish(core: &Core, then: Published) {
    core.meta.routes.publish(Some(then));
}

fn check_topics(core: &Core, configs: &[TopicConfig]) -> Result<(), Refusal> {
    for config in configs {
        let topic = &config.topic_name;
        names::validate_topic(topic).map_err(invalid)?;
        refuse_system_topic(core, topic)?;
        if names::is_system_topic(topic) && config.attributes.contains_key(&format!("+{RETENTION_MS}")) {
            return Err(invalid(format!("{topic} is a system topic, and cannot have a retention of its own")));
        }
        let kind = config
            .attributes
            .get(&format!("+{MESSAGE_TYPE}"))
            .filter(|kind| ["PRIORITY", "LITE"].contains(&kind.as_str()));
        if let Some(kind) =
            kind.filter(|_| core.meta.static_topics.share(topic, &core.meta.config().broker_name).is_some())
        {
            return Err(invalid(format!(
                "{topic} is a static topic on several brokers, and cannot have the type {kind}"
            )));
        }
        core.meta.topics.check_not_deleting(topic)?;
        limits::check_queues(topic, config.read_queue_nums)?;
        limits::check_queues(topic, config.write_queue_nums)?;
        core.meta.topics.check_attributes(config).map_err(Refusal::system_error)?;
        let log_retention = core.meta.config().store.retention.file_reserved_time;
        check_window(&config.attributes, log_retention).map_err(|cause| invalid(format!("topic {topic}: {cause}")))?;
    }
    core.meta.topics.check_room(configs, 0)?;
    core.writer.check_confirmable()
}

pub(super) fn refuse_system_topic(core: &Core, topic: &str) -> Result<(), Refusal> {
    if core.meta.config().validate_system_topic_when_update_topic && core.meta.topics.is_system_topic(topic) {
        return Err(invalid(format!("The topic[{topic}] is conflict with system topic.")));
    }
    Ok(())
}
