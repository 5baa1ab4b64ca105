//! EndTransaction, and the choice of producers for transaction checks.

use rocketmq_auth::Actions;
use rocketmq_broker_core::names;
use rocketmq_broker_core::ops::access::visit_record;
use rocketmq_broker_core::ops::transaction;
use rocketmq_codec::Refusal;
use rocketmq_codec::header::EndTransactionRequestHeader;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{decode_record, sys_flag};

use super::context::Call;
use super::membership::{MAX_TOPICS, register_client};
use super::proto::{Code, EndTransactionRequest, Status, StatusResponse, TransactionResolution, TransactionSource};
use super::status::Outcome;

/// Registers the caller for a topic's transaction checks, even if its settings omit the topic.
pub(super) fn accept_checks(call: &Call, topic: &str) -> Outcome<()> {
    let Some(client) = call.grpc.clients.get(&call.client) else { return Ok(()) };
    let is_new = {
        let topics = &mut client.state.lock().published_topics;
        topics.len() < MAX_TOPICS && !topics.contains(topic) && topics.insert(topic.to_owned())
    };
    if is_new { register_client(call, &client) } else { Ok(()) }
}

pub(super) async fn end(call: &Call, request: EndTransactionRequest) -> Outcome<StatusResponse> {
    let (core, topic) = (&call.grpc.core, call.topic(&request.topic, Actions::PUB)?);
    let invalid = || {
        let message = format!("this broker has no transaction with this id for that message of topic {topic}");
        Status::new(Code::InvalidTransactionId, message)
    };
    let offset =
        i64::from_str_radix(&request.transaction_id, 16).ok().filter(|offset| *offset >= 0).ok_or_else(invalid)?;
    let mut buffer = Vec::new();
    core.store.record_at(offset, &mut buffer).map_err(Refusal::system_error)?;
    // After a failover, another message may be at that offset.
    let (half, _) = decode_record(&buffer, false).map_err(|_no_record| invalid())?;
    if half.topic != names::TRANS_HALF_TOPIC
        || properties::get(&half.properties, name::UNIQ_KEY) != Some(&request.message_id)
        || properties::get(&half.properties, name::REAL_TOPIC) != Some(topic)
    {
        return Err(invalid());
    }
    // A body can imitate a record. The caller has Pub on the topic.
    visit_record(core, offset, Actions::PUB, &mut |_| Ok(()))?;
    let header = EndTransactionRequestHeader {
        producer_group: topic.into(),
        tran_state_table_offset: half.queue_offset,
        commit_log_offset: offset,
        commit_or_rollback: match request.resolution() {
            TransactionResolution::Commit => sys_flag::TRANSACTION_COMMIT,
            TransactionResolution::Rollback => sys_flag::TRANSACTION_ROLLBACK,
            TransactionResolution::Unspecified => 0,
        },
        from_transaction_check: request.source() == TransactionSource::ServerCheck,
    };
    let ticket = transaction::end(core, &header)?;
    core.waiters.wake_arrived(&mut Vec::new());
    call.grpc.acknowledged(ticket).await?;
    Ok(StatusResponse::ok())
}
