//! Admin requests that the broker forwards to a consumer: 223, 307, 309
//! (`broker/processor/AdminBrokerProcessor.java#callConsumer`,
//! `broker/client/net/Broker2Client.java#getConsumeStatus`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::clients::channel::refuse_older_than;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::clients::consumers;
use rocketmq_broker_core::metrics::tables;
use rocketmq_broker_core::ops;
use rocketmq_codec::body::MessageQueueKey;
use rocketmq_codec::header::GetConsumerStatusRequestHeader;
use rocketmq_codec::message::message_id::decode_offset_id;
use rocketmq_codec::{Command, FrameWriter, Refusal, excerpt, json, request_code, response_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, Responder, field, header};
use rocketmq_remoting::task::spawn;
use serde::{Deserialize, Serialize};

use super::client_calls::{CALL_TIMEOUT, CallError, ClientCalls};
use super::context::Call;
use crate::grpc::channel::GrpcChannel;

/// How long a client may take to report its offsets.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// From these versions on clients support 221 (V3_0_7_SNAPSHOT), and 307 and 309 (V3_1_8_SNAPSHOT).
const VERSION_STATUS: i32 = 28;
const VERSION_CALLS: i32 = 62;

type Offsets = BTreeMap<MessageQueueKey, i64>;

/// Body of the responses to 221 and 223 (`GetConsumerStatusBody.java`).
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct GetConsumerStatusBody {
    /// By client id, in the response to 223.
    consumer_table: BTreeMap<String, Offsets>,
    /// In the response to 221.
    message_queue_table: Offsets,
}

/// Queries the offsets on a topic from all members of a group, or from one.
pub(super) fn get_consumer_status(Call { front, core, connection, request, .. }: Call<'_>) -> Handled {
    let fields: GetConsumerStatusRequestHeader<'_> = header(request)?;
    let members = consumers(core, &fields.group);
    if members.is_empty() {
        let remark = format!("No Any Consumer online in the consumer group: [{}]", excerpt(&fields.group));
        return Err(Refusal::new(response_code::SYSTEM_ERROR, remark));
    }
    refuse_older_than(VERSION_STATUS, &members)?;
    let only = fields.client_addr.as_deref().filter(|client_id| !client_id.trim().is_empty());
    let to_client = GetConsumerStatusRequestHeader { client_addr: None, ..fields.clone() };
    let calls: Vec<_> = members
        .into_iter()
        .filter(|member| only.is_none_or(|client_id| client_id == member.client_id))
        .filter_map(|member| {
            let code = request_code::GET_CONSUMER_STATUS_FROM_CLIENT;
            let call =
                front.client_calls.call(&*member.connection, STATUS_TIMEOUT, code, |frame| frame.header(&to_client));
            Some((member.client_id, call.ok()?))
        })
        .collect();
    let responder = Responder::of(connection, request);
    spawn(async move {
        let mut body = GetConsumerStatusBody::default();
        // All requests are already in flight. As in Java, members that do not respond are omitted.
        for (client_id, call) in calls {
            if let Ok(answer) = call.answer().await
                && answer.code == response_code::SUCCESS
                && let Ok(told) = json::from_request::<GetConsumerStatusBody>(&answer.body)
            {
                body.consumer_table.insert(client_id, told.message_queue_table);
            }
        }
        let fill = |frame: &mut FrameWriter<'_>| frame.begin_body().extend_from_slice(&json::to_vec(&body));
        responder.send(&responder.frame(response_code::SUCCESS, None, fill));
    });
    Ok(())
}

/// A consumer's running info.
pub(super) fn get_consumer_running_info(Call { front, core, connection, request, .. }: Call<'_>) -> Handled {
    call_consumer(core, &front.client_calls, connection, request, &[], &[])
}

/// Makes a consumer consume one stored message, regardless of its offsets.
pub(super) fn consume_message_directly(Call { front, core, connection, request, .. }: Call<'_>) -> Handled {
    let msg_id = field(request, "msgId")?;
    let (_, offset) = decode_offset_id(msg_id).map_err(Refusal::system_error)?;
    let record = ops::query::by_offset(core, offset)?
        .ok_or_else(|| Refusal::system_error(format_args!("this broker has no message {msg_id}")))?;
    let mut more = vec![("brokerName", core.config().broker_name.clone())];
    if let Some(topic) = request.ext.get("topic").and_then(|topic| tables::topic(core, topic)) {
        more.push(("topicSysFlag", topic.config().topic_sys_flag.to_string()));
    }
    if let Some(group) = ops::admin::groups::find_or_create(core, field(request, "consumerGroup")?) {
        more.push(("groupSysFlag", group.group_sys_flag.to_string()));
    }
    call_consumer(core, &front.client_calls, connection, request, &more, &record)
}

/// Forwards a request, with `more` fields, to the consumer that it names, and relays the response.
fn call_consumer(
    core: &Core,
    calls: &Arc<ClientCalls>,
    connection: &Arc<Connection>,
    request: &Command<'_>,
    more: &[(&str, String)],
    body: &[u8],
) -> Handled {
    let (group, client_id) = (field(request, "consumerGroup")?, field(request, "clientId")?);
    let mut members = consumers(core, group);
    members.retain(|member| member.client_id == client_id);
    let Some(consumer) = members.first() else {
        let remark = format!(
            "The Consumer <{group}> <{client_id}> not online",
            group = excerpt(group),
            client_id = excerpt(client_id)
        );
        return Err(Refusal::new(response_code::SYSTEM_ERROR, remark));
    };
    if let Some(client) = GrpcChannel::of(&*consumer.connection) {
        let (responder, clock) = (Responder::of(connection, request), Arc::clone(core.connection_clock()));
        let response = if request.code == request_code::CONSUME_MESSAGE_DIRECTLY {
            client.consume_directly(clock, body)
        } else {
            client.running_info(clock, request.ext.get("jstackEnable") == Some("true"))
        };
        spawn(async move {
            match response.await {
                Ok(body) => responder.send(
                    &responder.frame(response_code::SUCCESS, None, |frame| frame.begin_body().extend_from_slice(&body)),
                ),
                Err(refusal) => responder.refuse(&refusal),
            }
        });
        return Ok(());
    }
    refuse_older_than(VERSION_CALLS, &members)?;
    let name = format!("consumer <{group}> <{client_id}>");
    let failed = move |error: CallError| match error {
        CallError::TimedOut(_) => Refusal::new(response_code::CONSUME_MSG_TIMEOUT, format!("{name} Timeout: {error}")),
        _ => Refusal::new(response_code::SYSTEM_ERROR, format!("invoke {name} Exception: {error}")),
    };
    let call = calls.call(&*consumer.connection, CALL_TIMEOUT, request.code, |frame| {
        let original = request.unsigned_fields().filter(|(key, _)| more.iter().all(|(name, _)| name != key));
        for (key, value) in original.chain(more.iter().map(|(key, value)| (*key, value.as_str()))) {
            frame.ext_str(key, value);
        }
        frame.begin_body().extend_from_slice(body);
    });
    let call = call.map_err(&failed)?;
    let responder = Responder::of(connection, request);
    spawn(async move {
        match call.answer().await {
            Ok(answer) => responder.send(&responder.frame(answer.code, answer.remark.as_deref(), |frame| {
                for (key, value) in &answer.ext {
                    frame.ext_str(key, value);
                }
                frame.begin_body().extend_from_slice(&answer.body);
            })),
            Err(error) => responder.refuse(&failed(error)),
        }
    });
    Ok(())
}
