//! Clients: 34, 35, 46 (`broker/processor/ClientManageProcessor.java`), 38 (`ConsumerManageProcessor.java`), 41 and 42
//! (`AdminBrokerProcessor.java`).

use std::collections::BTreeMap;

use rocketmq_broker_core::clients::channel::ClientChannelInfo;
use rocketmq_broker_core::clients::member_lists::Listed;
use rocketmq_broker_core::metrics::clients::{ListRequest, member_list};
use rocketmq_broker_core::ops;
use rocketmq_codec::body::{
    CheckClientRequestBody, GetConsumerListByGroupResponseBody, HeartbeatData, LockBatchResponseBody,
};
use rocketmq_codec::header::{GetConsumerListByGroupRequestHeader, HeartbeatResponseHeader};
use rocketmq_codec::{json, response_code};
use rocketmq_remoting::reply::{Handled, Responder, header, json_body, succeed, succeed_empty, succeed_with_json};
use serde::Serialize;

use super::channel::RemotingChannel;
use super::context::Call;
use super::deferred::acknowledge;
use crate::cluster::master_location::Place;

pub(super) fn heart_beat(mut call: Call<'_>) -> Handled {
    let connection = call.channel();
    let Call { front, core, request, user, .. } = call;
    let heartbeat: HeartbeatData = json_body(request)?;
    let client = ClientChannelInfo {
        connection,
        client_id: heartbeat.client_id.clone(),
        language: request.language,
        version: request.version,
        last_update_ms: core.connection_clock().now_ms(),
    };
    let sub_change = Some(ops::clients::heartbeat::register(core, &client, &heartbeat)?);
    // A whitelist that lets an unsigned client send has the codes of Apache's requests.
    let shared_sends = Some(user.is_some() || !front.access.config().authentication_enabled);
    let config = core.config();
    let response = HeartbeatResponseHeader {
        support_heartbeat_v2: Some(true),
        sub_change,
        shared_sends,
        checks_order: Some(true),
        max_retry_delay_ms: config.timer_wheel_enable.then(|| config.timer_max_delay_sec.saturating_mul(1_000)),
    };
    let binding = user.and(call.connection.channel_binding()).copied();
    acknowledge(call, ops::clients::heartbeat::ticket(core, &heartbeat), |frame| {
        frame.header(&response);
        frame.ext_bool("keepsClaims", true);
        frame.ext_bool("checksHandles", true);
        frame.ext_bool("repeatsChanges", true);
        frame.ext_bool("acksInPops", true);
        frame.ext_bool("sharesReplies", true);
        if let Some(id) = front.store_id.get() {
            frame.ext_str("storeId", id);
        }
        if config.wire_compression {
            frame.ext_bool("wireCompression", true);
        }
        if let Some(binding) = binding {
            binding.offer(frame);
        }
    })
}

pub(super) fn unregister_client(Call { core, connection, request, out, .. }: Call<'_>) -> Handled {
    ops::clients::heartbeat::unregister(core, &*RemotingChannel::of(connection), &header(request)?);
    succeed_empty(request, out)
}

/// The members of a group, or their difference from an earlier list, with our addition.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Members<'a, Ids> {
    #[serde(flatten)]
    listed: Ids,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    without_topic: &'a BTreeMap<String, Vec<String>>,
}

pub(super) fn get_consumer_list_by_group(Call { front, core, connection, request, out, .. }: Call<'_>) -> Handled {
    let fields: GetConsumerListByGroupRequestHeader<'_> = header(request)?;
    let asked = ListRequest {
        connection: connection.id(),
        known: request.ext.get("membersDigest").and_then(|digest| digest.parse().ok()),
        notifies_once: request.ext.get("notifiesOnce") == Some("true"),
    };
    let list = member_list(core, &fields.consumer_group, asked)?;
    let without_topic = &list.without_topic;
    let body = match list.listed {
        Listed::All(consumer_id_list) => {
            json::to_vec(&Members { listed: GetConsumerListByGroupResponseBody { consumer_id_list }, without_topic })
        }
        Listed::Since(difference) => json::to_vec(&Members { listed: difference, without_topic }),
    };
    succeed(request, out, |frame| {
        frame.ext_str("agreement", list.agreement.name());
        if let Some(reader) = &list.retry_reader {
            frame.ext_str("retryReader", reader);
        }
        if list.has_retry_turns {
            frame.ext_bool("hasRetryTurns", true);
        }
        // Members leave a former master one after the other, and the last one would take all queues at the next.
        if core.is_stopping() || !matches!(front.master.place(), Place::Here) {
            frame.ext_bool("mayLackMembers", true);
        }
        frame.ext_str("membersDigest", &list.digest.to_string());
        frame.begin_body().extend_from_slice(&body);
    })
}

pub(super) fn check_client_config(Call { core, request, out, .. }: Call<'_>) -> Handled {
    if request.body.is_empty() {
        return succeed_empty(request, out);
    }
    let requested: CheckClientRequestBody = json_body(request)?;
    if let Some(data) = requested.subscription_data {
        ops::clients::heartbeat::check_filter(core, data)?;
    }
    succeed_empty(request, out)
}

pub(super) fn lock_batch_mq(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let Call { core, connection, request, out, .. } = call;
    if request.ext.get("claim") == Some("true") {
        let lock_ok_mq_set = ops::clients::locks::claim(core, &*channel, json_body(request)?)?;
        return succeed_with_json(request, out, &LockBatchResponseBody { lock_ok_mq_set });
    }
    let responder = Responder::of(connection, request);
    let respond = move |locked| match locked {
        Ok(lock_ok_mq_set) => responder.send(&responder.frame(response_code::SUCCESS, None, |frame| {
            frame.begin_body().extend_from_slice(&json::to_vec(&LockBatchResponseBody { lock_ok_mq_set }));
        })),
        Err(refusal) => responder.refuse(&refusal),
    };
    let ends_on_close = request.ext.get("endsOnClose") == Some("true");
    ops::clients::locks::lock(core, &*channel, json_body(request)?, ends_on_close, Box::new(respond))
}

pub(super) fn unlock_batch_mq(mut call: Call<'_>) -> Handled {
    ops::clients::locks::unlock(call.core, &*call.channel(), &json_body(call.request)?)?;
    succeed_empty(call.request, call.out)
}
