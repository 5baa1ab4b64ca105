//! EndTransaction, and the choice of producers for transaction checks.

use std::sync::Arc;

use rocketmq_auth::Actions;
use rocketmq_broker_core::ops::send::transaction::{self, EndRequest, Resolution};
use rocketmq_broker_core::ops::tickets::Ticket;

use super::blocking;
use super::context::Call;
use super::forward::{self, presence};
use super::membership::{MAX_TOPICS, register_client};
use super::proto::{
    Code, EndTransactionRequest, Status, StatusResponse, TransactionResolution, TransactionSource, name_of,
};
use super::status::Outcome;

/// Registers the caller for a topic's transaction checks, even if its settings omit the topic.
pub(super) fn accept_checks(call: &Call, topic: &str) -> Outcome<()> {
    let Some(client) = call.grpc.clients.get(&call.client) else { return Ok(()) };
    let is_new = {
        let topics = &mut client.state.lock().published_topics;
        topics.len() < MAX_TOPICS && !topics.contains(topic) && topics.insert(topic.to_owned())
    };
    if !is_new {
        return Ok(());
    }
    client.state.lock().mirrors.clear();
    presence::announce(call, Arc::clone(&client), None);
    register_client(call, &client)
}

pub(super) async fn end(call: &Call, mut request: EndTransactionRequest) -> Outcome<StatusResponse> {
    call.topic(&request.topic, Actions::PUB)?;
    let given = std::mem::take(&mut request.transaction_id);
    let (id, broker) = given.split_once('@').unzip();
    let id = id.unwrap_or(&given);
    id.clone_into(&mut request.transaction_id);
    if let Some(response) = forward::to_broker(call, forward::issuer(call, broker).await, &request).await? {
        return Ok(response);
    }
    call.grpc.acknowledged(blocking::run(call, &request, end_here).await?).await?;
    Ok(StatusResponse::ok())
}

fn end_here(call: &Call, request: &EndTransactionRequest) -> Outcome<Ticket> {
    let (core, topic) = (&call.grpc.core, name_of(&request.topic));
    let invalid = || {
        let message = format!("this broker has no transaction with this id for that message of topic {topic}");
        Status::new(Code::InvalidTransactionId, message)
    };
    let offset =
        i64::from_str_radix(&request.transaction_id, 16).ok().filter(|offset| *offset >= 0).ok_or_else(invalid)?;
    let end = EndRequest {
        producer_group: topic,
        queue_offset: transaction::find_half(core, offset, topic, &request.message_id)?.ok_or_else(invalid)?,
        physical_offset: offset,
        resolution: match request.resolution() {
            TransactionResolution::Commit => Resolution::Commit,
            TransactionResolution::Rollback => Resolution::Rollback,
            TransactionResolution::Unspecified => Resolution::Unknown,
        },
        is_from_check: request.source() == TransactionSource::ServerCheck,
    };
    Ok(transaction::end(core, &end)?)
}
