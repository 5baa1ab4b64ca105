//! Raft's messages as remoting requests, so that they share the name server's port, TLS and credentials.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{EmptyNode, RaftNetworkFactory, RaftNetworkV2};
use parking_lot::Mutex;
use rocketmq_codec::response_code;
use rocketmq_remoting::Client;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::storage::Image;
use super::{Position, Types};
use crate::OnEvent;
use crate::state::State;

/// The request code of messages between controllers. Apache does not use it.
pub const RAFT_REQUEST: i32 = 21_000;

/// Longer than openraft's suggestion, the heartbeat interval, because a response may wait for a busy disk.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
pub(crate) struct Envelope {
    pub(super) to: Position,
    pub(super) message: Message,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    LastIndex,
    PreVote(VoteRequest<Types>),
    Vote(VoteRequest<Types>),
    Append(AppendEntriesRequest<Types>),
    Snapshot(VoteOf<Types>, Image),
}

pub(crate) struct Peers {
    pub(crate) client: Client,
    addresses: Vec<String>,
    /// The peers that fail, with their response code if they respond. Each failure is reported once.
    failing: Mutex<BTreeMap<u64, Option<i32>>>,
    on_event: OnEvent,
}

impl Peers {
    pub(super) fn new(addresses: Vec<String>, client: Client, on_event: OnEvent) -> Self {
        Self { client, addresses, failing: Mutex::default(), on_event }
    }

    pub(super) fn address(&self, id: u64) -> &str {
        usize::try_from(id).ok().and_then(|index| self.addresses.get(index)).map_or("", String::as_str)
    }

    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        id: u64,
        message: Message,
        timeout: Duration,
    ) -> Result<T, Unreachable<Types>> {
        let body = self.exchange(id, message, timeout).await.map_err(|error| Unreachable::new(&error))?;
        serde_json::from_slice(&body).map_err(|error| Unreachable::new(&error))
    }

    async fn exchange(&self, id: u64, message: Message, timeout: Duration) -> io::Result<Vec<u8>> {
        let address = self.address(id);
        let body = serde_json::to_vec(&Envelope { to: Position { id, of: self.addresses.len() as u64 }, message })?;
        let (code, cause) = match self.client.invoke(address, RAFT_REQUEST, &(), &body, timeout).await {
            Ok(response) if response.code == response_code::SUCCESS => {
                if self.failing.lock().remove(&id).is_some() {
                    (self.on_event)(format!("the controller at {address} is available"));
                }
                return Ok(response.body);
            }
            Ok(response) => (Some(response.code), response.remark.unwrap_or_default()),
            Err(failure) => (None, failure.message),
        };
        if self.failing.lock().insert(id, code) != Some(code) {
            (self.on_event)(format!("the controller at {address} is unavailable: {cause}"));
        }
        Err(io::Error::other(cause))
    }
}

pub(super) struct Network(pub(super) Arc<Peers>);

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, _: &EmptyNode) -> Peer {
        Peer { peers: Arc::clone(&self.0), id }
    }
}

pub(super) struct Peer {
    peers: Arc<Peers>,
    id: u64,
}

type Sent<T> = Result<T, RPCError<Types>>;

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = State;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Sent<AppendEntriesResponse<Types>> {
        Ok(self.peers.call(self.id, Message::Append(request), TIMEOUT).await?)
    }

    async fn vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> Sent<VoteResponse<Types>> {
        Ok(self.peers.call(self.id, Message::Vote(request), TIMEOUT).await?)
    }

    async fn pre_vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> Sent<VoteResponse<Types>> {
        Ok(self.peers.call(self.id, Message::PreVote(request), TIMEOUT).await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, State>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let message = Message::Snapshot(vote, Image { meta: snapshot.meta, state: snapshot.snapshot });
        tokio::select! {
            response = self.peers.call(self.id, message, option.hard_ttl()) => Ok(response?),
            closed = cancel => Err(closed.into()),
        }
    }
}
