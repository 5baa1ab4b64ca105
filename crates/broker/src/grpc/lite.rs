//! SyncLiteSubscription.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::{Either, join_all};
use rocketmq_auth::Actions;
use rocketmq_broker_core::clients::channel::ClientChannel;
use rocketmq_broker_core::names::validate_lite_topic;
use rocketmq_broker_core::ops::lite;
use rocketmq_broker_core::ops::lite::members::{Action, Start, Subscribing};
use rocketmq_broker_core::ops::tickets::Ticket;
use rocketmq_codec::{Refusal, language_code, response_code};
use smol_str::SmolStr;

use super::blocking;
use super::channel::GrpcChannel;
use super::client::Client;
use super::context::Call;
use super::forward::{self, presence};
use super::lite_groups::{check_group, find_or_create};
use super::membership::touch;
use super::proto::{
    Code, LiteSubscriptionAction, OffsetType, Policy, Status, StatusResponse, SyncLiteSubscriptionRequest, name_of,
};
use super::status::Outcome;

/// Every broker of the parent gets every name.
pub(super) async fn sync(call: &Call, mut request: SyncLiteSubscriptionRequest) -> Outcome<StatusResponse> {
    join_characters(call, &mut request);
    let grpc = &call.grpc;
    let (parent, group) = (call.topic(&request.topic, Actions::SUB)?, call.group(&request.group)?);
    let action = action_of(&request)?;
    let mut added =
        request.lite_topic_set.iter().filter(|_| matches!(action, Action::PartialAdd | Action::CompleteAdd));
    added
        .try_for_each(|name| validate_lite_topic(name))
        .map_err(|remark| Status::new(Code::IllegalLiteTopic, remark))?;
    let targets = if call.is_forwarded { Default::default() } else { grpc.directory.targets(parent).await };
    let mut brokers: BTreeSet<SmolStr> =
        targets.iter().filter(|target| !target.is_overdue()).map(|target| target.name.clone()).collect();
    brokers.extend(brokers.is_empty().then(|| grpc.broker_name.clone()));
    let client = touch(call)?;
    // Node.js sends its empty set at its start and does not wait, so that must not undo the subscription that follows it.
    let _turn = match action {
        Action::CompleteAdd => Either::Left(client.subscribing.write().await),
        _ => Either::Right(client.subscribing.read().await),
    };
    let latest = {
        let latest = &mut client.state.lock().last_subscription;
        *latest = call.number.max(*latest);
        *latest
    };
    if action == Action::CompleteAdd && call.number < latest {
        return Ok(StatusResponse::ok());
    }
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
            if let Some(config) = find_or_create(call, group, Some(parent))? {
                check_group(&config, true, Some(parent))?;
            }
            grpc.acknowledged(blocking::run(call, &(Arc::clone(&client), request.clone()), subscribe).await?).await
        }
    };
    join_all(brokers.iter().map(at_broker)).await.into_iter().collect::<Outcome<()>>()?;
    client.state.lock().lite_group = Some((group.into(), parent.into()));
    Ok(StatusResponse::ok())
}

fn subscribe(call: &Call, (client, request): &(Arc<Client>, SyncLiteSubscriptionRequest)) -> Outcome<Ticket> {
    let channel: Arc<dyn ClientChannel> = GrpcChannel::new(call, client);
    let requested = Subscribing {
        channel: &channel,
        parent: name_of(&request.topic),
        group: name_of(&request.group),
        client: &call.client.id,
        action: action_of(request)?,
        names: &request.lite_topic_set,
        start: start_of(request)?,
    };
    lite::members::subscribe(&call.grpc.core, &requested).map_err(status_of)
}

fn action_of(request: &SyncLiteSubscriptionRequest) -> Outcome<Action> {
    match LiteSubscriptionAction::try_from(request.action) {
        Ok(LiteSubscriptionAction::PartialAdd) => Ok(Action::PartialAdd),
        Ok(LiteSubscriptionAction::PartialRemove) => Ok(Action::PartialRemove),
        Ok(LiteSubscriptionAction::CompleteAdd) => Ok(Action::CompleteAdd),
        Ok(LiteSubscriptionAction::CompleteRemove) => Ok(Action::CompleteRemove),
        Err(unknown) => Err(Status::new(Code::BadRequest, unknown.to_string())),
    }
}

/// Python 5.1.2 subscribes to one name at a time, and sends each of its characters as a name.
fn join_characters(call: &Call, request: &mut SyncLiteSubscriptionRequest) {
    let is_add = request.action() == LiteSubscriptionAction::PartialAdd;
    let names = &mut request.lite_topic_set;
    if call.language == language_code::PYTHON
        && is_add
        && names.len() > 1
        && names.iter().all(|name| name.chars().count() == 1)
    {
        *names = vec![names.concat()];
    }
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
