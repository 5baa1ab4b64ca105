//! SendMessage and RecallMessage.

use std::time::Duration;

use bytes::{Buf, Bytes};
use hyper::body::Incoming;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use rocketmq_auth::Actions;
use rocketmq_broker_core::ops::quotas::sends::{Amounts, SendQuotas, Sender, delay};
use rocketmq_broker_core::ops::send::recall::{RecallRequest, broker_of_handle, recall_timer};
use rocketmq_broker_core::ops::send::{AddedSend, SendBatch, SendOptions, SendRequest};
use rocketmq_broker_core::ops::tickets::Ticket;
use rocketmq_codec::body::perm;
use tokio::sync::oneshot;

use super::blocking::{self, would_block};
use super::context::Call;
use super::destination;
use super::forward::{self, Served};
use super::framing::{MAX_REQUEST_BYTES, decode, read_message};
use super::incoming::{Checked, check};
use super::message_types::check_type;
use super::outgoing::{transaction_id, with_broker};
use super::proto::{
    Code, Message, MessageType, RecallMessageRequest, RecallMessageResponse, SendMessageRequest, SendMessageResponse,
    SendResultEntry, Status, name_of,
};
use super::route::own_topic;
use super::status::{Outcome, ensure};
use super::transaction::accept_checks;

/// Messages in one request.
const MAX_MESSAGES: usize = 4_096;
/// The largest send whose buffer the connection reuses.
const MAX_KEPT_BYTES: usize = 256 * 1024;

fn max_bytes(call: &Call) -> usize {
    call.grpc.core.max_message_bytes() + MAX_REQUEST_BYTES
}

pub(super) async fn read(call: &Call, body: Incoming) -> Outcome<SendMessageRequest> {
    let request = read_message(call, body, max_bytes(call)).await.map_err(|status| match status.code() {
        Code::PayloadTooLarge => Status::new(Code::MessageBodyTooLarge, status.message),
        _ => status,
    })?;
    check_structure(&request)?;
    decode(request)
}

pub(super) async fn send(call: &Call, request: SendMessageRequest) -> Outcome<SendMessageResponse> {
    let (grpc, messages) = (&call.grpc, &request.messages);
    let Some(first) = messages.first() else { return Err(Status::new(Code::MessageCorrupted, "there is no message")) };
    let topic = call.topic(&first.topic, Actions::PUB)?;
    let has_one_topic = messages.iter().all(|message| name_of(&message.topic) == topic);
    ensure!(has_one_topic, MessageCorrupted, "the messages of one request must have the same topic");
    let targets = if call.is_forwarded { Default::default() } else { grpc.directory.targets(topic).await };
    let brokers = destination::brokers(grpc, topic, &targets, messages)?;
    let Served { broker, response } = forward::to_any(call, &brokers, &request).await?;
    let mut response: SendMessageResponse = match response {
        Some(response) => {
            let SendMessageResponse { entries, .. } = &response;
            if entries.iter().any(|entry| !entry.transaction_id.is_empty()) {
                accept_checks(call, topic)?;
            }
            response
        }
        None => {
            let in_order = call.connection.send_order.lock().await;
            let Stored { entries, ticket, due } = blocking::run(call, &request.messages, |call, messages| {
                store(call, name_of(&messages[0].topic), messages, max_bytes(call))
            })
            .await?;
            let delay = delay(&grpc.core, due);
            drop(in_order);
            drop(request);
            grpc.acknowledged(ticket).await?;
            if let Some(delay) = delay {
                let (sender, passed) = oneshot::channel();
                delay.then(move || drop(sender));
                let _dropped: Result<(), _> = passed.await;
            }
            SendMessageResponse { status: Some(Status::of_entries(entries.iter().map(|entry| &entry.status))), entries }
        }
    };
    // The commit may come through a node of another broker.
    if targets.len() > 1 || broker != grpc.broker_name {
        for entry in response.entries.iter_mut().filter(|entry| !entry.transaction_id.is_empty()) {
            entry.transaction_id = with_broker(&entry.transaction_id, &broker);
        }
    }
    Ok(response)
}

/// Limits what decoding allocates: an empty message or key takes two bytes in a request, and many more in memory.
fn check_structure(request: &Bytes) -> Outcome<()> {
    const BODY_FIELD: u32 = 4;
    if request.len() <= 2 * MAX_MESSAGES {
        return Ok(());
    }
    let (mut count, mut metadata_bytes) = (0, request.len());
    for (_, message) in fields(request) {
        count += 1;
        metadata_bytes -=
            fields(message).filter(|(tag, _)| *tag == BODY_FIELD).map(|(_, body)| body.len()).sum::<usize>();
    }
    ensure!(count <= MAX_MESSAGES, PayloadTooLarge, "a request may have at most {MAX_MESSAGES} messages");
    let is_small = metadata_bytes <= MAX_REQUEST_BYTES;
    ensure!(is_small, MessagePropertiesTooLarge, "a request may have {MAX_REQUEST_BYTES} bytes besides the bodies");
    Ok(())
}

/// The length-delimited fields of an encoded message, up to the first malformed one, at which decoding fails too.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while message.has_remaining() {
            let (tag, wire_type) = decode_key(&mut message).ok()?;
            if wire_type == WireType::LengthDelimited {
                let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
                return Some((tag, message.split_off(..length)?));
            }
            skip_field(wire_type, tag, &mut message, DecodeContext::default()).ok()?;
        }
        None
    })
}

#[derive(Default)]
struct Stored {
    /// One for each message.
    entries: Vec<SendResultEntry>,
    ticket: Ticket,
    /// When a rate allows the response.
    due: Option<Duration>,
}

/// Stores the valid messages with one append.
fn store(call: &Call, topic: &str, messages: &[Message], limit: usize) -> Outcome<Stored> {
    // It goes back only if it has stayed small, so that an idle connection holds little.
    let mut batch = std::mem::take(&mut *call.connection.batch.lock());
    let (mut added, mut bytes, mut count, mut added_bytes) = (Vec::with_capacity(messages.len()), 0, 0, 0);
    for message in messages {
        let checked = check(&call.grpc.core, message);
        bytes += checked.as_ref().map_or(0, |checked| checked.body.len());
        ensure!(bytes <= limit, MessageBodyTooLarge, "the bodies of a send may have {limit} bytes when uncompressed");
        let outcome = checked.and_then(|checked| {
            let send = add(call, &mut batch, topic, &checked)?;
            (count, added_bytes) = (count + 1, added_bytes + checked.body.len() + checked.properties.len());
            Ok(send)
        });
        if would_block(&outcome) {
            return outcome.map(|_| Stored::default());
        }
        added.push(outcome);
    }
    // Only now is the size known, because bodies may arrive compressed.
    let amounts = Amounts { messages: count, bytes: added_bytes };
    let sender = Sender { account: call.account(), peer: call.peer, group: "", is_oneway: false };
    let quotas = SendQuotas::of(&call.grpc.core, &sender, topic, call.time_left());
    quotas.iter().try_for_each(|quotas| quotas.check(&call.grpc.core, Some(amounts)))?;
    let stored = if count > 0 { batch.store(&call.grpc.core)? } else { Ticket::default() };
    let due = quotas.and_then(|quotas| quotas.charge(amounts));
    let ticket = added.iter().flatten().map(|(send, _)| send.ticket(stored)).max().unwrap_or_default();
    let entries = messages.iter().zip(added).map(|(message, added)| {
        let message_id = message.system_properties.as_ref().map(|system| system.message_id.clone()).unwrap_or_default();
        let (send, message_type) = match added {
            Ok(added) => added,
            Err(status) => return SendResultEntry { status: Some(status), message_id, ..Default::default() },
        };
        let outcome = batch.outcomes(&send).next();
        let half = outcome.filter(|_| message_type == MessageType::Transaction);
        let receipt = batch.receipt(&call.grpc.core, &send);
        SendResultEntry {
            status: Some(Status::ok()),
            message_id: receipt.uniq_key.map_or(message_id, Into::into),
            transaction_id: half.map(|half| transaction_id(half.physical_offset)).unwrap_or_default(),
            offset: outcome.map_or(0, |outcome| outcome.queue_offset),
            recall_handle: receipt.recall_handle.unwrap_or_default().into_owned(),
        }
    });
    let entries = entries.collect();
    if bytes <= MAX_KEPT_BYTES {
        batch.clear();
        *call.connection.batch.lock() = batch;
    }
    Ok(Stored { entries, ticket, due })
}

fn add(call: &Call, batch: &mut SendBatch, topic: &str, checked: &Checked<'_>) -> Outcome<(AddedSend, MessageType)> {
    let core = &call.grpc.core;
    let own = own_topic(call, topic, checked.message_type != MessageType::Lite)?;
    let config = own.config();
    check_type(config, checked.message_type)?;
    let is_writable = config.perm & core.config().broker_permission & perm::WRITE != 0;
    ensure!(
        is_writable && config.write_queue_nums > 0,
        Forbidden,
        "topic {topic} has no writable queue on this broker"
    );
    let queue_id = destination::queue(&call.grpc, topic, checked.group, config.write_queue_nums);
    if checked.message_type == MessageType::Transaction {
        accept_checks(call, topic)?;
    }
    let is_ordinary_user =
        call.identity.as_ref().is_some_and(|it| !it.user.as_ref().is_some_and(|user| user.is_super()));
    let request = SendRequest {
        topic,
        queue_id,
        properties: &checked.properties,
        body: &checked.body,
        born_timestamp: checked.born_ms,
        peer: call.peer,
        options: SendOptions { is_ordinary_user, ..SendOptions::default() },
    };
    let send = batch.add(core, &request)?;
    Ok((send, checked.message_type))
}

pub(super) async fn recall(call: &Call, request: RecallMessageRequest) -> Outcome<RecallMessageResponse> {
    let topic = call.topic(&request.topic, Actions::PUB)?;
    let broker = broker_of_handle(&request.recall_handle);
    let broker = forward::issuer(call, broker.as_deref()).await;
    if let Some(response) = forward::to_broker(call, broker, &request).await? {
        return Ok(response);
    }
    check_type(own_topic(call, topic, false)?.config(), MessageType::Delay)?;
    let (message_id, ticket) = blocking::run(call, &request, |call, request| {
        let (topic, handle) = (name_of(&request.topic), &request.recall_handle);
        Ok(recall_timer(
            &call.grpc.core,
            &RecallRequest { topic, handle, producer_group: Some(topic), peer: call.peer },
        )?)
    })
    .await?;
    call.grpc.acknowledged(ticket).await?;
    Ok(RecallMessageResponse { status: Some(Status::ok()), message_id })
}
