//! Administering consumer groups (`broker/processor/AdminBrokerProcessor.java`). Each operation calls `then` when its change is on disk
//! and confirmed.

use std::sync::Arc;

use rocketmq_codec::body::{Declaration, SubscriptionGroupConfig};
use rocketmq_codec::level::Level;
use rocketmq_codec::{Refusal, response_code};

use super::catalog::Edit;
use crate::context::Core;
use crate::group::limits::wake_after_change;
use crate::group::start::Start;
use crate::meta::attributes::{Attributes, drop_those_in_effect, limits_lite_group};
use crate::meta::group_topics;
use crate::meta::journal::Key;
use crate::meta::request_modes::RequestMode;
use crate::meta::versions::Item;
use crate::persist::Written;
use crate::stats::measures::{Created, Creation};
use crate::{limits, names};

/// Creates or changes all of the groups, or none.
pub fn update(core: &Arc<Core>, mut configs: Vec<SubscriptionGroupConfig>, then: Written) -> Result<(), Refusal> {
    let creation = Creation::begin(core.stats.measures.as_ref(), Created::Groups);
    let edit = Edit::begin(core, configs.iter().map(|config| Item::Group(config.group_name.clone())))?;
    for config in &mut configs {
        if let Some(current) = core.meta.groups.get(&config.group_name).filter(|_| edit.may_be_repeated()) {
            drop_those_in_effect(&mut config.attributes, &current.attributes);
        }
        names::validate_group(&config.group_name)
            .map_err(|remark| Refusal::new(response_code::INVALID_PARAMETER, remark))?;
        limits::check_queues(&names::retry_topic(&config.group_name), config.retry_queue_nums.max(0))?;
        let attributes = core.meta.groups.check_attributes(config).map_err(Refusal::system_error)?;
        check_replicas_can_limit(core, &config.group_name, &attributes)?;
    }
    core.writer.check_confirmable()?;
    let changed: Vec<_> = configs.iter().map(|config| config.group_name.clone()).collect();
    for config in configs {
        put(core, config)?;
    }
    edit.changed();
    changed.iter().for_each(|group| wake_after_change(&core.writer, group));
    core.meta.groups.when_written(core.writer.confirming(creation.until(then)));
    Ok(())
}

/// Stores a group with its declaration, and with its start in the topics that it declares.
fn put(core: &Core, mut config: SubscriptionGroupConfig) -> Result<(), Refusal> {
    let (groups, name, now_ms) = (&core.meta.groups, config.group_name.clone(), core.clock.now_ms());
    let (before, requested) = (groups.get(&name), config.declaration);
    let attributes = groups.check_attributes(&config).map_err(Refusal::system_error)?;
    let unknown_age = Declaration { at: now_ms, may_be_older: true };
    config.declaration = match &before {
        None => Some(requested.map_or(unknown_age, |given| Declaration { at: given.at.clamp(0, now_ms), ..given })),
        Some(before) if group_topics::of(&before.attributes).eq(group_topics::of(&attributes)) => before.declaration,
        Some(before) => before.declaration.or(Some(unknown_age)),
    };
    let starts_now = before.is_none() && config.declaration == Some(Declaration { at: now_ms, may_be_older: false });
    let start = if starts_now { Start::End } else { Start::Declaration };
    groups.update(config).map_err(Refusal::system_error)?;
    groups.get(&name).map_or(Ok(()), |after| core.groups.redeclared(before.as_deref(), &after, start))
}

/// Refuses the first limit of a lite group while a replica could become the master that would ignore it.
fn check_replicas_can_limit(core: &Core, group: &str, attributes: &Attributes) -> Result<(), Refusal> {
    let is_limited_already = core.meta.groups.get(group).is_some_and(|current| limits_lite_group(&current.attributes));
    if is_limited_already || !limits_lite_group(attributes) {
        return Ok(());
    }
    let Some(slave) = core.writer.replicas.slave_below(Level::LIMITS_LITE_GROUPS) else { return Ok(()) };
    Err(Refusal::system_error(format_args!(
        "broker {} cannot limit group {group}: a lite group can have limits only once all replicas enforce them, and \
         {slave} runs an earlier release or has not connected yet; upgrade or start it first",
        core.meta.config().broker_name
    )))
}

/// Forbids a group to read a topic, or allows it again.
pub fn forbid_reading(core: &Arc<Core>, group: &str, topic: &str, forbid: bool, then: Written) -> Result<(), Refusal> {
    core.writer.check_confirmable()?;
    let edit = Edit::begin(core, [Item::Ban(group.to_owned(), topic.to_owned())])?;
    core.meta.groups.forbid_reading(group, topic, forbid);
    edit.changed();
    core.meta.groups.when_written(core.writer.confirming(then));
    Ok(())
}

/// Sets whether a group pulls or pops a topic (`QueryAssignmentProcessor#setMessageRequestMode`).
pub fn set_request_mode(core: &Arc<Core>, request: RequestMode, then: Written) -> Result<(), Refusal> {
    if request.topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX) {
        return Err(Refusal::new(response_code::NO_PERMISSION, "retry topic is not allowed to set mode"));
    }
    let edit = Edit::begin(core, [Item::Mode(request.consumer_group.clone(), request.topic.clone())])?;
    if !core.meta.topics.contains(&request.topic) {
        let remark = format!("topic[{}] not exist", request.topic);
        return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark));
    }
    if core.meta.groups.find(&request.consumer_group).is_none() {
        let remark = "subscription group does not exist";
        return Err(Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark));
    }
    core.writer.check_confirmable()?;
    let key = Key::Mode { group: request.consumer_group.clone(), topic: request.topic.clone() };
    core.meta.request_modes.set(request);
    core.meta.journal.note(|| key);
    edit.changed();
    core.meta.request_modes.when_written(core.writer.confirming(then));
    Ok(())
}

/// The settings of a group. A missing one is created if `autoCreateSubscriptionGroup` allows it.
pub fn find_or_create(core: &Core, group: &str) -> Option<Arc<SubscriptionGroupConfig>> {
    core.meta.groups.find(group)
}
