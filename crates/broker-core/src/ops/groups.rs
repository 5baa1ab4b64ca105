//! Administering consumer groups (`broker/processor/AdminBrokerProcessor.java`). Each operation calls `then` when its change is on disk
//! and confirmed.

use rocketmq_codec::body::SubscriptionGroupConfig;
use rocketmq_codec::{Refusal, response_code};

use crate::context::Core;
use crate::meta::journal::Key;
use crate::meta::request_modes::RequestMode;
use crate::persist::Written;
use crate::stats::measures::{Created, Creation};
use crate::{limits, names};

/// Creates or changes all of the groups, or none.
pub fn update(core: &Core, configs: Vec<SubscriptionGroupConfig>, then: Written) -> Result<(), Refusal> {
    let creation = Creation::begin(core.stats.measures.as_ref(), Created::Groups);
    for config in &configs {
        names::validate_group(&config.group_name)
            .map_err(|remark| Refusal::new(response_code::INVALID_PARAMETER, remark))?;
        limits::check_queues(&names::retry_topic(&config.group_name), config.retry_queue_nums.max(0))?;
        core.meta.groups.check_attributes(config).map_err(Refusal::system_error)?;
    }
    core.writer.check_confirmable()?;
    for config in configs {
        core.meta.groups.update(config).map_err(Refusal::system_error)?;
    }
    core.meta.groups.when_written(core.writer.confirming(creation.until(then)));
    Ok(())
}

/// Forbids a group to read a topic, or allows it again.
pub fn forbid_reading(core: &Core, group: &str, topic: &str, forbid: bool, then: Written) -> Result<(), Refusal> {
    core.writer.check_confirmable()?;
    core.meta.groups.forbid_reading(group, topic, forbid);
    core.meta.groups.when_written(core.writer.confirming(then));
    Ok(())
}

/// Sets whether a group pulls or pops a topic (`QueryAssignmentProcessor#setMessageRequestMode`).
pub fn set_request_mode(core: &Core, asked: RequestMode, then: Written) -> Result<(), Refusal> {
    if asked.topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX) {
        return Err(Refusal::new(response_code::NO_PERMISSION, "retry topic is not allowed to set mode"));
    }
    if !core.meta.topics.contains(&asked.topic) {
        let remark = format!("topic[{}] not exist", asked.topic);
        return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark));
    }
    if core.meta.groups.find(&asked.consumer_group).is_none() {
        let remark = "subscription group does not exist";
        return Err(Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark));
    }
    core.writer.check_confirmable()?;
    let key = Key::Mode { group: asked.consumer_group.clone(), topic: asked.topic.clone() };
    core.meta.request_modes.set(asked);
    core.meta.journal.note(|| key);
    core.meta.request_modes.when_written(core.writer.confirming(then));
    Ok(())
}

/// The topics that count toward a group's lag, retries included. With `only`, that one if it does.
pub fn topics_with_lag(core: &Core, group: &str, only: Option<&str>) -> Vec<String> {
    match only {
        Some(topic) => Vec::from_iter(core.groups.counts_as_lag(group, topic).then(|| topic.to_owned())),
        None => core.groups.topics_with_lag(group),
    }
}
