//! The permission column of the request table: which resources a request touches (`DefaultAuthorizationContextBuilder.java`).
//!
//! Names are read from the same fields, and bodies into the same types, as in the handlers, so that both see the same request.

use rocketmq_auth::{Actions, Resource};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::meta::request_modes::RequestMode;
use rocketmq_broker_core::meta::schedules::Definition;
use rocketmq_broker_core::metrics::consume_stats::{groups_in_correction, topics_of};
use rocketmq_broker_core::metrics::lite::parent_of;
use rocketmq_broker_core::names;
use rocketmq_broker_core::ops::access::{Visit, is_internal, visit_origins, visit_record, visit_topic};
use rocketmq_broker_core::ops::admin::topics::would_shorten_retention;
use rocketmq_broker_core::ops::schedules;
use rocketmq_codec::body::{
    BatchAckMessageRequestBody, CheckClientRequestBody, HeartbeatData, LockBatchRequestBody,
    QueryAssignmentRequestBody, SubscriptionGroupConfig,
};
use rocketmq_codec::header::SendMessageRequestHeaderV2;
use rocketmq_codec::message::message_id::decode_offset_id;
use rocketmq_codec::request_code::UPDATE_AND_CREATE_TOPIC_LIST;
use rocketmq_codec::{Command, Refusal};
use rocketmq_remoting::reply::{Handled, field, json_body};

use super::admin_groups::{DeletedGroups, SubscriptionGroupList};
use super::admin_topics::{CreateTopicListRequestBody, DeletedTopics, topic_config};
use super::lite::Subscriptions;
use super::send::send_header;

/// Where a request names a resource. A string is the name of a header field.
pub(super) enum Target {
    /// The broker's cluster.
    Cluster,
    Topic(&'static str),
    Group(&'static str),
    /// A group, if the field is present.
    OptionalGroup(&'static str),
    /// The parent of a lite group, whose names are returned. Its consumers have Sub on that.
    ParentOf(&'static str),
    /// A topic that is sent to. A consumer sends to its retry topic with Sub on its group, and must be able to use the
    /// topic that it names as the origin.
    Destination(&'static str),
    /// A topic whose messages are returned.
    Messages(&'static str),
    /// The topic of the record at a commit log offset, whatever topic the header claims.
    RecordAt(&'static str),
    /// The same by an offset message id.
    RecordOf(&'static str),
    /// The topic whose oldest messages a quota would drop, which needs Delete.
    DroppedTopic,
    /// Resources that a function finds.
    Each(fn(&Core, &Command<'_>, Visit<'_>) -> Handled),
    /// Resources that need one of these actions instead of the row's.
    With(Actions, &'static Target),
}

impl Target {
    /// Calls `visit` with each resource and the actions of which it needs one.
    pub(super) fn visit(
        &self,
        actions: Actions,
        core: &Core,
        request: &Command<'_>,
        mut visit: impl FnMut(Resource<'_>, Actions) -> Handled,
    ) -> Handled {
        // An absent field is an empty name, which only `*` matches; the handler then reports it.
        let name = |key| request.ext.get(key).unwrap_or_default();
        match *self {
            Self::Cluster => visit(Resource::cluster(&core.config().broker_cluster_name), actions),
            Self::Topic(key) => visit_topic(core, name(key), &mut |resource| visit(resource, actions)),
            Self::OptionalGroup(key) if name(key).is_empty() => Ok(()),
            Self::Group(key) | Self::OptionalGroup(key) => visit(Resource::group(name(key)), actions),
            // The handler reports any other group.
            Self::ParentOf(key) => parent_of(core, name(key))
                .map_or(Ok(()), |parent| visit(Resource::topic(&parent), actions.or(Actions::SUB))),
            Self::Destination(key) => {
                visit_destination(core, name(key), || send_header(request), request.body, actions, visit)
            }
            Self::Messages(key) => {
                let actions = if is_internal(Resource::topic(name(key))) { Actions::SUB } else { actions };
                visit_topic(core, name(key), &mut |resource| visit(resource, actions))
            }
            Self::RecordAt(key) => {
                let offset = field(request, key)?.parse().map_err(Refusal::system_error)?;
                visit_record(core, offset, actions, &mut |resource| visit(resource, actions))
            }
            Self::RecordOf(key) => {
                let (_, offset) = decode_offset_id(field(request, key)?).map_err(Refusal::system_error)?;
                visit_record(core, offset, actions, &mut |resource| visit(resource, actions))
            }
            Self::DroppedTopic => super::admin_quotas::dropped_topic(core, request)?
                .map_or(Ok(()), |topic| visit(Resource::topic(&topic), Actions::DELETE)),
            Self::Each(find) => find(core, request, &mut |resource| visit(resource, actions)),
            Self::With(actions, target) => target.visit(actions, core, request, visit),
        }
    }
}

/// Visits the resources of [`Target::Destination`]. Few topics need the whole header.
pub(super) fn visit_destination<'h>(
    core: &Core,
    name: &str,
    header: impl FnOnce() -> Result<SendMessageRequestHeaderV2<'h>, Refusal>,
    body: &[u8],
    actions: Actions,
    mut visit: impl FnMut(Resource<'_>, Actions) -> Handled,
) -> Handled {
    let topic = Resource::topic(name);
    visit(topic, if topic.is_group() { Actions::SUB } else { actions })?;
    if !names::holds_failed_messages(name) {
        return Ok(());
    }
    let header = header()?;
    let properties = header.properties.as_deref().unwrap_or_default();
    let batch = (header.batch == Some(true)).then_some(body);
    visit_origins(core, name, properties, batch, &mut |origin| visit(origin, Actions::SUB.or(Actions::PUB)))
}

fn group_and_topics<'a>(group: &str, topics: impl IntoIterator<Item = &'a String>, visit: Visit<'_>) -> Handled {
    visit(Resource::group(group))?;
    topics.into_iter().try_for_each(|topic| visit(Resource::topic(topic)))
}

/// A producer's heartbeat names no resource.
pub(super) fn subscriptions(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    json_body::<HeartbeatData>(request)?.consumer_data_set.iter().try_for_each(|consumer| {
        group_and_topics(&consumer.group_name, consumer.subscription_data_set.iter().map(|data| &data.topic), visit)
    })
}

pub(super) fn checked_filter(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let body: CheckClientRequestBody = json_body(request)?;
    group_and_topics(&body.group, body.subscription_data.as_ref().map(|data| &data.topic), visit)
}

pub(super) fn assignment(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let body: QueryAssignmentRequestBody = json_body(request)?;
    group_and_topics(&body.consumer_group, [&body.topic], visit)
}

/// A POP retry topic has the permissions of the topic that was popped.
pub(super) fn acked_topic(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let [group, topic] = ["consumerGroup", "topic"].map(|key| request.ext.get(key).unwrap_or_default());
    visit(Resource::group(group))?;
    visit(Resource::topic(names::pop_origin(topic, group).0))
}

pub(super) fn batch_acks(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let body: BatchAckMessageRequestBody = json_body(request)?;
    body.acks.iter().try_for_each(|ack| group_and_topics(&ack.consumer_group, [&ack.topic], visit))
}

pub(super) fn lite_subscriptions(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let body: Subscriptions = json_body(request)?;
    body.subscription_set.iter().try_for_each(|each| group_and_topics(&each.group, [&each.topic], visit))
}

pub(super) fn locked_queues(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let body: LockBatchRequestBody = json_body(request)?;
    group_and_topics(&body.consumer_group, body.mq_set.iter().map(|queue| &queue.topic), visit)
}

pub(super) fn request_mode(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let body: RequestMode = json_body(request)?;
    group_and_topics(&body.consumer_group, [&body.topic], visit)
}

/// A schedule belongs to those who may send to its topic. A name that is not taken needs no permission, but a deletion names the
/// topic for the audit log, which is written afterwards.
pub(super) fn scheduled_topic(core: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let stored = schedules::topic_of(core, field(request, "name")?);
    stored.as_deref().or(request.ext.get("topic")).map_or(Ok(()), |topic| visit(Resource::topic(topic)))
}

/// A schedule that waits for a group shows when that has finished a message.
pub(super) fn awaited_group(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    json_body::<Definition>(request)?.wait_for.map_or(Ok(()), |group| visit(Resource::group(&group)))
}

pub(super) fn topic_configs(core: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let body: CreateTopicListRequestBody = json_body(request)?;
    body.topic_config_list.iter().try_for_each(|config| visit_topic(core, &config.topic_name, visit))
}

/// The topics whose retention a request shortens, which drops their messages.
pub(super) fn shortened_topics(core: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let changes = match request.code {
        UPDATE_AND_CREATE_TOPIC_LIST => json_body::<CreateTopicListRequestBody>(request)?.topic_config_list,
        _ => vec![topic_config(request)?],
    };
    let mut shortened = changes.iter().filter(|change| would_shorten_retention(core, change));
    shortened.try_for_each(|change| visit_topic(core, &change.topic_name, visit))
}

pub(super) fn deleted_topics(core: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    json_body::<DeletedTopics>(request)?.topic_list.iter().try_for_each(|topic| visit_topic(core, topic, visit))
}

pub(super) fn deleted_groups(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    json_body::<DeletedGroups>(request)?.group_name_list.iter().try_for_each(|group| visit(Resource::group(group)))
}

pub(super) fn group_config(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    visit(Resource::group(&json_body::<SubscriptionGroupConfig>(request)?.group_name))
}

pub(super) fn group_configs(_: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let body: SubscriptionGroupList = json_body(request)?;
    body.group_config_list.iter().try_for_each(|config| visit(Resource::group(&config.group_name)))
}

fn topics_in<'r>(request: &'r Command<'_>) -> impl Iterator<Item = &'r str> {
    let listed = request.ext.get("topicList").unwrap_or_default().split(';');
    listed.chain(request.ext.get("topic")).filter(|topic| !topic.trim().is_empty())
}

/// Without any, the response has the group's own progress, which Get on the group covers.
pub(super) fn named_topics(core: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    topics_in(request).try_for_each(|topic| visit_topic(core, topic, visit))
}

/// A lite group has a lag in its parent without ever having been allowed to read it, because any group can be bound to any parent.
pub(super) fn unnamed_parent(core: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let parent = parent_of(core, request.ext.get("consumerGroup").unwrap_or_default()).ok();
    parent.filter(|_| topics_in(request).next().is_none()).map_or(Ok(()), |parent| visit(Resource::topic(&parent)))
}

/// Without a topic, the offsets of all topics of the source group are copied.
pub(super) fn cloned_offsets(core: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let source = field(request, "srcGroup")?;
    let topic = request.ext.get("topic").filter(|topic| !topic.trim().is_empty());
    visit(Resource::group(field(request, "destGroup")?))?;
    visit(Resource::group(source))?;
    let topics = topic.map_or_else(|| topics_of(core, source), |topic| vec![topic.to_owned()]);
    topics.iter().try_for_each(|topic| visit_topic(core, topic, visit))
}

/// The response has the offsets of the slowest of them, and a filter can leave any single one.
pub(super) fn corrected_groups(core: &Core, request: &Command<'_>, visit: Visit<'_>) -> Handled {
    let [topic, left_out] = ["topic", "filterGroups"].map(|key| request.ext.get(key).unwrap_or_default());
    groups_in_correction(core, topic, left_out).try_for_each(|group| visit(Resource::group(&group)))
}
