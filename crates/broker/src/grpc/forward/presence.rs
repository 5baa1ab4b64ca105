//! Makes a client known to the masters that serve it through this node. They renew a consumer's messages while it lives, and ask a
//! producer about its transactions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Frame;
use rocketmq_env::sleep;
use rocketmq_remoting::task::spawn;
use smol_str::SmolStr;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::Streaming;
use tonic::body::Body;
use tonic::codec::BufferSettings;
use tonic_prost::ProstDecoder;

use super::master_of;
use super::request::{self, Missed};
use crate::grpc::client::{Client, Mirror};
use crate::grpc::context::Call;
use crate::grpc::framing::encoded;
use crate::grpc::outgoing::with_broker;
use crate::grpc::proto::{Command, HeartbeatRequest, PubSub, Resource, Settings, TelemetryCommand};

/// For a heartbeat or a termination.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Commands of one master that wait for the client's result.
const MAX_OPEN_COMMANDS: usize = 16;
/// A transaction check has a whole message.
const MAX_COMMAND_BYTES: usize = 129 * 1024 * 1024;

/// The masters other than this one that have to know a client, with their addresses.
async fn masters(call: &Call, client: &Client) -> Vec<(SmolStr, SmolStr)> {
    let grpc = &call.grpc;
    if call.is_forwarded {
        return Vec::new();
    }
    let (mut brokers, topics): (BTreeSet<_>, _) = {
        let state = client.state.lock();
        (state.received_from.clone(), state.published_topics.clone())
    };
    for topic in &topics {
        brokers.insert(grpc.broker_name.clone());
        let targets = grpc.directory.targets(topic).await;
        brokers.extend(targets.iter().filter(|target| !target.is_overdue()).map(|target| target.name.clone()));
    }
    let mut masters = Vec::new();
    for broker in brokers {
        let place = (broker == grpc.broker_name).then(|| grpc.master.place());
        // A broker without a master gets the client with a later heartbeat.
        masters.extend(master_of(call, &broker, place.as_ref(), false).await.map(|address| (broker, address)));
    }
    masters
}

/// Repeats a heartbeat or a termination on those masters. One that misses it drops the client after a timeout.
pub(in crate::grpc) async fn repeat(call: &Call, client: &Client, request: &impl prost::Message) {
    let (masters, message) = (masters(call, client).await, Bytes::from(encoded(request)));
    let calls = masters.iter().map(async |(broker, address)| {
        match request::send(call, call.method, broker, address, Body::new(Full::new(message.clone()))).await {
            Ok(response) => drop(response.collect().await),
            Err(Missed::NotTaken(cause) | Missed::Lost(cause)) => {
                tracing::debug!(method = call.method, %broker, cause, "a call was not forwarded");
            }
        }
    });
    tokio::select! {
        _ = join_all(calls) => {}
        () = sleep(&call.grpc.connection_clock, TIMEOUT) => {}
    }
}

/// Brings those masters up to date in the background.
pub(in crate::grpc) fn announce(call: &Call, client: Arc<Client>, heartbeat: Option<HeartbeatRequest>) {
    let call = call.clone();
    spawn(async move {
        mirror(&call, &client).await;
        if let Some(heartbeat) = heartbeat {
            repeat(&call, &client, &heartbeat).await;
        }
    });
}

/// Gives each master a copy of the client's telemetry stream, unless it has one.
async fn mirror(call: &Call, client: &Arc<Client>) {
    let masters = masters(call, client).await;
    let state = &mut *client.state.lock();
    state.mirrors.retain(|address, mirror| !mirror.0.is_finished() && masters.iter().any(|(_, at)| at == address));
    let Some(settings) = state.settings.as_ref().filter(|_| state.telemetry.is_some()) else { return };
    for (broker, address) in masters {
        state.mirrors.entry(address.clone()).or_insert_with(|| {
            let mut settings = settings.clone();
            if let Some(PubSub::Publishing(publishing)) = &mut settings.pub_sub {
                let resource = |name: &String| Resource { name: name.clone(), ..Resource::default() };
                publishing.topics = state.published_topics.iter().map(resource).collect();
            }
            let (call, client) = (call.clone(), Arc::clone(client));
            Mirror(spawn(async move {
                // The next heartbeat opens another.
                let Err(cause) = pass_commands(&call, &client, &broker, &address, settings).await else { return };
                tracing::debug!(client = %client.key.id, %broker, cause, "a forwarded telemetry stream has failed");
            }))
        });
    }
}

async fn pass_commands(
    call: &Call,
    client: &Client,
    broker: &SmolStr,
    address: &SmolStr,
    settings: Box<Settings>,
) -> Result<(), String> {
    let (results, queued) = mpsc::channel(MAX_OPEN_COMMANDS);
    let first = TelemetryCommand { status: None, command: Some(Command::Settings(settings)) };
    results.try_send(first).map_err(|error| error.to_string())?;
    let frames = stream::unfold(queued, |mut queued| async {
        let frame = Frame::data(Bytes::from(encoded(&queued.recv().await?)));
        Some((Ok::<_, tonic::Status>(frame), queued))
    });
    let body = request::send(call, "Telemetry", broker, address, Body::new(StreamBody::new(frames))).await;
    let body = body.map_err(|(Missed::NotTaken(cause) | Missed::Lost(cause))| cause)?;
    let decoder = ProstDecoder::<TelemetryCommand>::new(BufferSettings::new(1_024, 1_024));
    let (mut commands, mut open) =
        (Streaming::new_request(decoder, body, None, Some(MAX_COMMAND_BYTES)), JoinSet::new());
    while let Some(TelemetryCommand { command, .. }) = commands.message().await.map_err(|error| error.to_string())? {
        match command {
            // The client has this node's settings.
            None | Some(Command::Settings(_)) => {}
            Some(Command::RecoverOrphanedTransactionCommand(mut check)) => {
                check.transaction_id = with_broker(&check.transaction_id, broker);
                // The master repeats a check that gets no result.
                if !client.is_congested() {
                    let command = Some(Command::RecoverOrphanedTransactionCommand(check));
                    client.send(TelemetryCommand { status: None, command });
                }
            }
            // The master repeats it when the client next sends its names.
            command @ Some(Command::NotifyUnsubscribeLiteCommand(_)) => {
                client.send(TelemetryCommand { status: None, command });
            }
            Some(mut command) => {
                // Masters time out by themselves, and the nonces of several may be equal.
                while open.try_join_next().is_some() {}
                if open.len() >= MAX_OPEN_COMMANDS {
                    open.abort_all();
                }
                let Some(theirs) = command.nonce().cloned() else { continue };
                let Some(result) = client.call(|ours| command.with_nonce(ours)) else { continue };
                let results = results.clone();
                open.spawn(async move {
                    let TelemetryCommand { status, command } = result.await.ok()?;
                    results.send(TelemetryCommand { status, command: Some(command?.with_nonce(theirs)) }).await.ok()
                });
            }
        }
    }
    Ok(())
}
