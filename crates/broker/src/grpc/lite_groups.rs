//! Which clients may join which groups, and what a lite consumer leaves behind (`proxy/processor/ClientProcessor.java`).

use std::sync::Arc;

use rocketmq_broker_core::clients::channel::ClientChannel;
use rocketmq_broker_core::meta::lite::LiteGroup;
use rocketmq_broker_core::metrics::tables;
use rocketmq_broker_core::ops::admin::groups;
use rocketmq_broker_core::ops::lite;
use rocketmq_broker_core::ops::lite::members::{Action, Start, Subscribing, check_binding};
use rocketmq_broker_core::ops::quotas::creations::using_groups;
use rocketmq_codec::body::SubscriptionGroupConfig;
use rocketmq_codec::language_code;

use super::channel::GrpcChannel;
use super::client::Client;
use super::context::{Call, Grpc};
use super::forward::origin::is_lite_caller;
use super::message_types::accepted_types;
use super::proto::{Code, MessageType, Status};
use super::status::{Outcome, ensure};

/// The group of a receive, which creates a missing one of the caller's kind. `None` if that is not known yet.
pub(super) fn group_of_receive(call: &Call, group: &str, topic: &str) -> Outcome<Option<Arc<SubscriptionGroupConfig>>> {
    let core = &call.grpc.core;
    if let Some(config) = tables::group(core, group) {
        return Ok(Some(config));
    }
    // Python's simple consumers receive before they have sent their settings.
    let may_be_lite = || {
        call.language == language_code::PYTHON
            && tables::topic(core, topic).is_some_and(|own| accepted_types(own.config()) == [MessageType::Lite])
    };
    let is_lite = is_lite_caller(call);
    if !is_lite && core.config().auto_create_subscription_group && may_be_lite() {
        return Ok(None);
    }
    find_or_create(call, group, is_lite.then_some(topic))?.map(Some).ok_or_else(|| {
        let remedy = "create it, or set autoCreateSubscriptionGroup=true";
        Status::new(Code::ConsumerGroupNotFound, format!("consumer group {group} does not exist: {remedy}"))
    })
}

/// A group, which is created if that is allowed. With a `parent`, it is created as a lite group.
pub(super) fn find_or_create(
    call: &Call,
    group: &str,
    parent: Option<&str>,
) -> Outcome<Option<Arc<SubscriptionGroupConfig>>> {
    let core = &call.grpc.core;
    Ok(using_groups(core, call.account(), [group], || match parent {
        Some(parent) => lite::members::find_or_create(core, group, parent),
        None => groups::find_or_create(core, group),
    })?)
}

/// Lite consumers join only lite groups, and only they do. `parent` is the topic of a lite consumer.
pub(super) fn check_group(config: &SubscriptionGroupConfig, is_lite: bool, parent: Option<&str>) -> Outcome<()> {
    let (group, bound) = (&config.group_name, LiteGroup::of(config).map(|lite| lite.parent));
    if is_lite {
        let code = if bound.is_some() { Code::IllegalTopic } else { Code::IllegalConsumerGroup };
        let parent = parent.or(bound).unwrap_or("a topic");
        return check_binding(config, parent).map_err(|refusal| Status::new(code, refusal.remark));
    }
    ensure!(
        bound.is_none(),
        IllegalConsumerGroup,
        "group {group} consumes lite topics; use a lite consumer, or another group"
    );
    Ok(())
}

/// Removes the subscriptions of a client that has shut down. If that fails, they time out.
pub(super) fn leave(grpc: &Grpc, client: &Arc<Client>) {
    let Some((group, parent)) = client.state.lock().lite_group.take().filter(|_| grpc.core.is_master()) else { return };
    let channel: Arc<dyn ClientChannel> = Arc::new(GrpcChannel::anonymous(client));
    let (action, start) = (Action::CompleteRemove, Start::Current);
    let subscribing = Subscribing {
        channel: &channel,
        parent: &parent,
        group: &group,
        client: &client.key.id,
        action,
        names: &[],
        start,
    };
    if let Err(cause) = lite::members::subscribe(&grpc.core, &subscribing) {
        tracing::debug!(%group, client = %client.key.id, %cause, "a member's subscriptions were not removed");
    }
}
