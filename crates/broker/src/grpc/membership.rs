//! Clients that join and leave. They are registered with the core like remoting clients, so that every tool lists them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_auth::{Actions, Resource};
use rocketmq_broker_core::clients::channel::ClientChannelInfo;
use rocketmq_broker_core::metrics::tables;
use rocketmq_broker_core::ops::clients::heartbeat::{forget_clients, register, ticket};
use rocketmq_codec::body::{ConsumeFromWhere, ConsumeType, ConsumerData, HeartbeatData, MessageModel, ProducerData};
use rocketmq_codec::{VERSION, language_code};
use rocketmq_env::sleep;

use super::channel::GrpcChannel;
use super::client::{Client, ClientState};
use super::context::{Call, Grpc};
use super::forward::presence;
use super::lite_groups;
use super::proto::{ClientType, HeartbeatRequest, Language, NotifyClientTerminationRequest, StatusResponse, name_of};
use super::status::{Outcome, ensure};

const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// A client is gone after this long without a heartbeat.
const EXPIRY: Duration = Duration::from_secs(120);
/// The same if its connection has closed: two heartbeats may be missed.
const DISCONNECTED_EXPIRY: Duration = Duration::from_secs(25);
/// Topics that one client publishes or subscribes to.
pub(super) const MAX_TOPICS: usize = 4_096;

/// The caller's client, which has just shown that it is alive.
pub(super) fn touch(call: &Call) -> Outcome<Arc<Client>> {
    let now = call.grpc.connection_clock.uptime();
    let client = call.grpc.clients.get_or_add(&call.client, &*call.grpc.connection_clock)?;
    let mut state = client.state.lock();
    (state.last_seen, state.is_disconnected) = (now, Arc::clone(&call.connection.is_closed));
    drop(state);
    Ok(client)
}

/// Registers what is known of a client with the core.
pub(super) fn register_client(call: &Call, client: &Arc<Client>) -> Outcome<()> {
    let core = &call.grpc.core;
    let (heartbeat, is_node) = {
        let state = client.state.lock();
        (heartbeat_of(&state), state.user_agent.as_ref().is_some_and(|agent| agent.language() == Language::NodeJs))
    };
    let channel = GrpcChannel::new(call, client);
    let info = ClientChannelInfo {
        connection: channel.clone(),
        client_id: client.key.id.to_string(),
        // Its metadata says HTTP.
        language: if is_node { language_code::NODE_JS } else { call.language },
        version: VERSION,
        last_update_ms: core.connection_clock().now_ms(),
    };
    register(core, &info, &heartbeat)?;
    if client.is_gone.load(Ordering::Acquire) {
        // Its termination overtook this call.
        forget_clients(core, &*channel);
    }
    Ok(())
}

fn heartbeat_of(state: &ClientState) -> HeartbeatData {
    let consumer = state.group.clone().map(|group_name| ConsumerData {
        allocation: None,
        keeps_offsets: false,
        group_name,
        consume_from_where: Some(ConsumeFromWhere::LastOffset),
        consume_type: Some(ConsumeType::ConsumePop),
        message_model: Some(MessageModel::Clustering),
        subscription_data_set: state.subscriptions.values().cloned().collect(),
        unit_mode: false,
    });
    // A producer's group is the topic. Without a stream it could not receive transaction checks, and each attempt would
    // count.
    let topics = state.published_topics.iter().filter(|_| state.telemetry.is_some());
    HeartbeatData {
        consumer_data_set: consumer.into_iter().collect(),
        producer_data_set: topics.map(|topic| ProducerData { group_name: topic.clone() }).collect(),
        ..HeartbeatData::default()
    }
}

/// It needs no earlier settings: after a restart of the broker, Python takes minutes to send them again.
pub(super) async fn heartbeat(call: &Call, request: HeartbeatRequest) -> Outcome<StatusResponse> {
    let group = match request.client_type() {
        ClientType::Producer => None,
        _ if name_of(&request.group).is_empty() => {
            let is_known =
                call.grpc.clients.get(&call.client).is_some_and(|client| client.state.lock().client_type.is_some());
            ensure!(is_known, UnrecognizedClientType, "the client is neither a producer nor a consumer with a group");
            None
        }
        _ => Some(call.group(&request.group)?),
    };
    let client = touch(call)?;
    let known = {
        let mut state = client.state.lock();
        if let Some(group) = group {
            state.group = Some(group.to_owned());
        }
        state.group.clone().filter(|_| group.is_none())
    };
    if let Some(group) = known {
        call.authorize(Resource::group(&group), Actions::SUB)?;
    }
    // It would create an ordinary group.
    let is_early =
        request.client_type().is_lite() && group.is_some_and(|it| tables::group(&call.grpc.core, it).is_none());
    presence::announce(call, Arc::clone(&client), Some(request));
    if !is_early {
        register_client(call, &client)?;
        let heartbeat = heartbeat_of(&client.state.lock());
        call.grpc.acknowledged(ticket(&call.grpc.core, &heartbeat)).await?;
    }
    Ok(StatusResponse::ok())
}

pub(super) async fn terminate(call: &Call, request: NotifyClientTerminationRequest) -> Outcome<StatusResponse> {
    if let Some(client) = call.grpc.clients.get(&call.client) {
        remove(&call.grpc, &client, true);
        presence::repeat(call, &client, &request).await;
    }
    Ok(StatusResponse::ok())
}

fn remove(grpc: &Grpc, client: &Arc<Client>, has_shut_down: bool) {
    grpc.clients.remove(client);
    client.state.lock().mirrors.clear();
    forget_clients(&grpc.core, &GrpcChannel::anonymous(client));
    if has_shut_down {
        lite_groups::leave(grpc, client);
    }
    client.leases.lock().release_all(&grpc.core, has_shut_down);
}

/// Removes the clients that are gone, and renews the messages of the others. Runs until it is dropped.
pub(super) async fn supervise(grpc: Arc<Grpc>) {
    loop {
        tokio::select! {
            () = sleep(&grpc.connection_clock, SCAN_INTERVAL) => {}
            () = sleep(grpc.core.clock(), SCAN_INTERVAL) => {}
        }
        let now = grpc.connection_clock.uptime();
        for client in grpc.clients.all() {
            let (is_gone, is_expired) = {
                let mut state = client.state.lock();
                let expiry = if state.is_disconnected.load(Ordering::Acquire) { DISCONNECTED_EXPIRY } else { EXPIRY };
                (now.saturating_sub(state.last_seen) > expiry, std::mem::take(&mut state.is_expired))
            };
            if is_gone {
                remove(&grpc, &client, false);
                continue;
            }
            if is_expired {
                // By `channelExpiredTimeout` only. Its next heartbeat registers it again.
                forget_clients(&grpc.core, &GrpcChannel::anonymous(&client));
            }
            client.leases.lock().renew(&grpc.core);
            tokio::task::coop::consume_budget().await;
        }
    }
}
