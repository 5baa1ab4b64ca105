//! SyncLiteSubscription, and which clients may join which groups (`proxy/processor/ClientProcessor.java`).

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;
use rocketmq_auth::Actions;
use rocketmq_broker_core::clients::channel::ClientChannel;
use rocketmq_broker_core::meta::lite::LiteGroup;
use rocketmq_broker_core::names::validate_lite_topic;
use rocketmq_broker_core::ops::lite_members::{self, Action, Start, Subscribing, check_binding};
use rocketmq_codec::body::SubscriptionGroupConfig;
use rocketmq_codec::{Refusal, response_code};
use smol_str::SmolStr;

use super::channel::GrpcChannel;
use super::client::Client;
use super::context::{Call, Grpc};
use super::forward::{self, presence};
use super::membership::touch;
use super::proto::{
    ClientType, Code, LiteSubscriptionAction, OffsetType, Policy, Status, StatusResponse, SyncLiteSubscriptionRequest,
};
use super::status::{Outcome, ensure};

pub(super) fn is_lite(client_type: ClientType) -> bool {
    matches!(client_type, ClientType::LitePushConsumer | ClientType::LiteSimpleConsumer)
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

/// Every broker of the parent gets every name.
pub(super) async fn sync(call: &Call, request: SyncLiteSubscriptionRequest) -> Outcome<StatusResponse> {
    let grpc = &call.grpc;
    let (parent, group) = (call.topic(&request.topic, Actions::SUB)?, call.group(&request.group)?);
    let action = match LiteSubscriptionAction::try_from(request.action) {
        Ok(LiteSubscriptionAction::PartialAdd) => Action::PartialAdd,
        Ok(LiteSubscriptionAction::PartialRemove) => Action::PartialRemove,
        Ok(LiteSubscriptionAction::CompleteAdd) => Action::CompleteAdd,
        Ok(LiteSubscriptionAction::CompleteRemove) => Action::CompleteRemove,
        Err(unknown) => return Err(Status::new(Code::BadRequest, unknown.to_string())),
    };
    let mut added =
        request.lite_topic_set.iter().filter(|_| matches!(action, Action::PartialAdd | Action::CompleteAdd));
    added
        .try_for_each(|name| validate_lite_topic(name))
        .map_err(|remark| Status::new(Code::IllegalLiteTopic, remark))?;
    let targets = if call.is_forwarded { Default::default() } else { grpc.directory.targets(parent).await };
    let mut brokers: BTreeSet<SmolStr> = targets.iter().map(|target| target.name.clone()).collect();
    brokers.extend(brokers.is_empty().then(|| grpc.broker_name.clone()));
    let client = touch(call)?;
    if !call.is_forwarded {
        // The masters tell it over its telemetry stream when it loses a name.
        client.state.lock().received_from.extend(brokers.iter().cloned());
        presence::announce(call, Arc::clone(&client), None);
    }
    let at_broker = async |broker: &SmolStr| match forward::to_broker(call, broker, &request).await? {
        Some(StatusResponse { status }) => {
            Some(status.unwrap_or_default()).filter(|it| it.code() != Code::Ok).map_or(Ok(()), Err)
        }
        None => {
            if let Some(config) = lite_members::find_or_create(&grpc.core, group, parent) {
                check_group(&config, true, Some(parent))?;
            }
            let channel: Arc<dyn ClientChannel> = GrpcChannel::new(call, &client);
            let (client, names, start) = (&*client.key.id, &*request.lite_topic_set, start_of(&request)?);
            let asked = Subscribing { channel: &channel, parent, group, client, action, names, start };
            grpc.acknowledged(lite_members::subscribe(&grpc.core, &asked).map_err(status_of)?).await
        }
    };
    join_all(brokers.iter().map(at_broker)).await.into_iter().collect::<Outcome<()>>()?;
    client.state.lock().lite_group = Some((group.into(), parent.into()));
    Ok(StatusResponse::ok())
}

fn status_of(refusal: Refusal) -> Status {
    match refusal.code {
        response_code::SERVICE_NOT_AVAILABLE => Status::new(Code::HaNotAvailable, refusal.remark),
        _ => refusal.into(),
    }
}

fn start_of(request: &SyncLiteSubscriptionRequest) -> Outcome<Start> {
    Ok(match request.offset_option.and_then(|option| option.offset_type) {
        None => Start::Current,
        Some(OffsetType::Policy(policy)) => match Policy::try_from(policy) {
            Ok(Policy::Last) => Start::Current,
            Ok(Policy::Min) => Start::First,
            Ok(Policy::Max) => Start::End,
            Err(unknown) => return Err(Status::new(Code::BadRequest, unknown.to_string())),
        },
        Some(OffsetType::Offset(offset)) => Start::Offset(offset),
        Some(OffsetType::TailN(count)) => Start::Back(count),
        Some(OffsetType::Timestamp(time_ms)) => Start::Time(time_ms),
    })
}

/// Removes the subscriptions of a client that has shut down. If that fails, they time out.
pub(super) fn leave(grpc: &Grpc, client: &Arc<Client>) {
    let Some((group, parent)) = client.state.lock().lite_group.take().filter(|_| grpc.core.is_master()) else { return };
    let channel: Arc<dyn ClientChannel> = Arc::new(GrpcChannel::anonymous(client));
    let (action, start) = (Action::CompleteRemove, Start::Current);
    let asked = Subscribing {
        channel: &channel,
        parent: &parent,
        group: &group,
        client: &client.key.id,
        action,
        names: &[],
        start,
    };
    if let Err(cause) = lite_members::subscribe(&grpc.core, &asked) {
        tracing::debug!(%group, client = %client.key.id, %cause, "a member's subscriptions were not removed");
    }
}
