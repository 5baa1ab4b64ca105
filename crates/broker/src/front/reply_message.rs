//! Replies to requests: 324 and 325 (`broker/processor/ReplyMessageProcessor.java`). The requester is a producer's
//! client, and gets the reply through its connection (326).

use std::sync::Arc;

use rocketmq_broker_core::metrics::clients::producer;
use rocketmq_broker_core::ops::quotas::sends::{Amounts, SendQuotas, Sender};
use rocketmq_broker_core::ops::send::SendRequest;
use rocketmq_codec::header::{ReplyMessageRequestHeader, SendMessageRequestHeaderV2, SendMessageResponseHeader};
use rocketmq_codec::message::message_id::offset_id;
use rocketmq_codec::message::{HostAddr, properties};
use rocketmq_codec::{request_code, response_code};
use rocketmq_remoting::reply::{Handled, Responder};
use rocketmq_remoting::task::spawn;

use super::client_calls::{CALL_TIMEOUT, ClientCall};
use super::context::{Call, Front};
use super::deferred::send_when_acknowledged;
use super::send::{send_header, send_request};
use super::send_reply::write_broker_fields;

/// Stores a reply and forwards it to the waiting client. The replier gets its response once that client has
/// acknowledged it.
pub(super) fn send_reply_message(Call { front, core, connection, session, request, .. }: Call<'_>) -> Handled {
    let header = send_header(request)?;
    let mut reply = send_request(&header, request.body, connection);
    reply.options.account = session.quotas.account.as_ref();
    let sender =
        Sender { account: reply.options.account, peer: reply.peer, group: &header.producer_group, is_oneway: false };
    let quotas = SendQuotas::of(core, &sender, reply.topic, None);
    let amounts = Amounts { messages: 1, bytes: reply.body.len() + reply.properties.len() };
    quotas.iter().try_for_each(|quotas| quotas.check(core, Some(amounts)))?;
    let (queue_id, stored) = session.batch.store_reply(core, &reply)?;
    let due = quotas.and_then(|quotas| quotas.charge(amounts));
    let pushed = push_reply(front, &header, &reply);
    let (responder, core, connection) = (Responder::of(connection, request), Arc::clone(core), Arc::clone(connection));
    // Requests are served on an event loop, so a runtime is available.
    spawn(async move {
        let refusal = match pushed {
            Ok((client_id, call)) => match call.answer().await {
                Ok(answer) if answer.code == response_code::SUCCESS => None,
                Ok(answer) => Some(failed(&client_id, answer.remark.unwrap_or_default())),
                Err(error) => Some(failed(&client_id, error)),
            },
            Err(remark) => Some(remark),
        };
        let code = if refusal.is_none() { response_code::SUCCESS } else { response_code::SYSTEM_ERROR };
        let msg_id = stored.map(|(at, _)| offset_id(&core.advertised().store_host, at.physical_offset));
        let frame = responder.frame(code, refusal.as_deref(), |frame| {
            frame.header(&SendMessageResponseHeader {
                msg_id: msg_id.as_deref().unwrap_or("0").into(),
                queue_id,
                queue_offset: stored.map_or(0, |(at, _)| at.queue_offset),
                transaction_id: None,
                batch_uniq_id: None,
                positions: None,
                recall_handle: None,
            });
            write_broker_fields(&core.config(), frame);
        });
        if refusal.is_none() && !responder.is_oneway() {
            let ticket = stored.map(|(_, ticket)| ticket).unwrap_or_default();
            send_when_acknowledged(&core, &connection, (ticket, due), frame);
        } else {
            responder.send(&frame);
        }
    });
    Ok(())
}

/// Sends a reply to the client that it names; the error is returned to the replier (`#pushReplyMessage`).
fn push_reply(
    Front { core, client_calls, .. }: &Front,
    header: &SendMessageRequestHeaderV2<'_>,
    SendRequest { body, peer, .. }: &SendRequest<'_>,
) -> Result<(String, ClientCall), String> {
    let source = header.properties.as_deref().unwrap_or_default();
    let client_id = properties::get(source, properties::name::REPLY_TO_CLIENT)
        .ok_or_else(|| format!("reply message properties[{}] is null", properties::name::REPLY_TO_CLIENT))?;
    let client = producer(core, client_id)
        .ok_or_else(|| format!("push reply message fail, channel of <{client_id}> not found."))?;
    let now_ms = core.clock().now_ms();
    let mut text = source.to_owned();
    properties::set(&mut text, properties::name::PUSH_REPLY_TIME, &now_ms.to_string());
    let pushed = ReplyMessageRequestHeader {
        producer_group: (&*header.producer_group).into(),
        topic: (&*header.topic).into(),
        default_topic: (&*header.default_topic).into(),
        default_topic_queue_nums: header.default_topic_queue_nums,
        queue_id: header.queue_id,
        sys_flag: header.sys_flag,
        born_timestamp: header.born_timestamp,
        flag: header.flag,
        properties: Some(text.into()),
        reconsume_times: header.reconsume_times,
        unit_mode: header.unit_mode.unwrap_or_default(),
        born_host: HostAddr::from(*peer).to_string().into(),
        store_host: core.advertised().store_host.to_string().into(),
        store_timestamp: now_ms,
    };
    let call = client_calls.call(&*client, CALL_TIMEOUT, request_code::PUSH_REPLY_MESSAGE_TO_CLIENT, |frame| {
        frame.header(&pushed);
        frame.begin_body().extend_from_slice(body);
    });
    call.map(|call| (client_id.to_owned(), call)).map_err(|error| failed(client_id, error))
}

fn failed(client_id: &str, cause: impl std::fmt::Display) -> String {
    format!("push reply message to {client_id} fail. {cause}")
}
