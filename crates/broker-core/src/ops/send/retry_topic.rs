//! A failed message that a consumer sends to its group's retry topic (`SendMessageProcessor#handleRetryAndDLQ`).

use std::sync::Arc;

use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::{self, name};

use super::check::no_such_group;
use super::request::SendRequest;
use crate::context::Core;
use crate::group::{attempts, retries};
use crate::message::parsed_properties::ParsedProperties;
use crate::meta::topic::Topic;
use crate::names;
use crate::ops::quotas::creations::using_groups;

/// Edits the properties of the message. Returns the group's dead letter topic if the message goes there instead.
pub(super) fn prepare(
    core: &Core,
    request: &SendRequest<'_>,
    retry_topic: &Topic,
    parsed: &mut ParsedProperties,
    stored: &mut String,
) -> Result<Option<Arc<Topic>>, Refusal> {
    // The copy inherits WAIT=false from an earlier send-back, but the consumer moves its offset past the original when
    // it gets the response. If that did not wait for the disk and the slaves, a failover could drop the copy, and the
    // group would never get the message again.
    parsed.no_wait = false;
    if let Some(origin) = properties::get(request.properties, name::RETRY_TOPIC)
        && let Some(in_namespace) = retries::origin_in_namespace(&core.meta, request.topic, origin)
    {
        properties::set(stored, name::RETRY_TOPIC, &in_namespace);
    }
    let dead_letters = dead_letter_topic(core, retry_topic, request)?;
    let origin = properties::get(stored, name::RETRY_TOPIC);
    if dead_letters.is_some() {
        if let Some(origin) = origin {
            count_dead_letter(core, request.topic, origin);
        }
        parsed.delay_level = 0;
        properties::set(stored, name::DELAY, "-1");
        return Ok(dead_letters);
    }
    if let Some(origin) = origin {
        core.meta.topics.inherit_retention(retry_topic, origin);
    }
    retries::mark_as_sent(stored, retry_topic);
    Ok(None)
}

/// The dead letter topic, if the message is not to be retried.
fn dead_letter_topic(
    core: &Core,
    retry_topic: &Topic,
    request: &SendRequest<'_>,
) -> Result<Option<Arc<Topic>>, Refusal> {
    let group = names::pull_owner(retry_topic.name()).unwrap_or_default();
    let config = using_groups(core, request.options.account, [group], || core.meta.groups.find(group))?;
    let config = config.ok_or_else(|| no_such_group(group))?;
    let max_reconsume_times = request.options.max_reconsume_times.unwrap_or(config.retry_max_times);
    let has_attempts = attempts::allows(request.options.reconsume_times, max_reconsume_times);
    // A group with locks consumes in order; its messages must not be redelivered after later ones.
    if has_attempts && core.meta.locks.is_lock_all_expired(group) {
        return Ok(None);
    }
    core.meta.topics.ensure(&names::dlq_topic(group), names::DLQ_QUEUES, false, 0).map(Some)
}

fn count_dead_letter(core: &Core, retry_topic: &str, origin: &str) {
    let Some(origin) = core.meta.topics.select(origin) else { return };
    let group = retry_topic.trim_start_matches(names::RETRY_GROUP_TOPIC_PREFIX);
    origin.stats().count_group(group, |group| group.dead_letters.add(1, 1, 0));
}
