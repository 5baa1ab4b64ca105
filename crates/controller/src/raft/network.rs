//! Raft's messages as remoting requests, so that they share the name server's port, TLS and credentials.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{self, AppendEntriesRequest, AppendEntriesResponse};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{EmptyNode, RaftNetworkFactory, RaftNetworkV2};
use parking_lot::Mutex;
use rocketmq_codec::response_code;
use rocketmq_remoting::Client;
use serde::de::DeserializeOwned;

use super::Consensus;
use super::convert::{Convert, Types};
use super::format::*;
use super::joining::may_support;
use crate::OnEvent;

/// The request code of messages between controllers. Apache does not use it.
pub const RAFT_REQUEST: i32 = 21_000;

/// Longer than openraft's suggestion, the heartbeat interval, because a response may wait for a busy disk.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);

/// Why a request failed.
#[derive(Debug, Clone)]
pub(super) struct Fault {
    /// `None` without a response.
    pub(super) code: Option<i32>,
    pub(super) cause: String,
}

pub(crate) struct Peers {
    pub(crate) client: Client,
    pub(super) addresses: Vec<String>,
    /// The nodes that fail Raft's messages. Each failure is reported once.
    pub(super) failing: Mutex<BTreeMap<NodeId, Fault>>,
    on_event: OnEvent,
}

impl Peers {
    pub(super) fn new(addresses: Vec<String>, client: Client, on_event: OnEvent) -> Self {
        Self { client, addresses, failing: Mutex::default(), on_event }
    }

    pub(super) fn index(&self, id: NodeId) -> usize {
        (id % self.addresses.len() as u64) as usize
    }

    pub(super) fn address(&self, id: NodeId) -> &str {
        &self.addresses[self.index(id)]
    }

    fn envelope(&self, id: NodeId, message: Message, from: Option<Process>) -> Envelope {
        let to = Position { id, of: self.addresses.len() as u64 };
        Envelope { to, message, cluster: None, from, is_cut_off: false }
    }

    /// Asks the node at a position what it has. With `from`, that node also checks whether it reaches this process.
    pub(super) async fn greet(&self, index: u64, from: Option<Process>, timeout: Duration) -> Result<Greeting, Fault> {
        match self.exchange(&self.envelope(index, Message::Hello, from), timeout).await {
            Err(Fault { cause, .. }) if cause.contains("unknown variant `Hello`") => {}
            response => return response,
        }
        // An earlier release reveals the same in its response to a pre-vote, which changes nothing, and refuses one while it is empty.
        let probe = self.envelope(index, Message::PreVote(VoteRequest::default()), None);
        let empty = Greeting { node: index, reaches_asker: true, ..Greeting::default() };
        match self.exchange(&probe, timeout).await {
            Ok(VoteResponse { vote, last_log_id, .. }) => {
                Ok(Greeting { voted_for: vote.leader_id, last_log_id, ..empty })
            }
            Err(Fault { code: Some(response_code::CONTROLLER_NOT_LEADER), .. }) => Ok(empty),
            Err(fault) => Err(fault),
        }
    }

    async fn exchange<T: DeserializeOwned>(&self, envelope: &Envelope, timeout: Duration) -> Result<T, Fault> {
        let invalid = |error: serde_json::Error| Fault { code: None, cause: error.to_string() };
        let body = serde_json::to_vec(envelope).map_err(invalid)?;
        match self.client.invoke(self.address(envelope.to.id), RAFT_REQUEST, &(), &body, timeout).await {
            Ok(response) if response.code == response_code::SUCCESS => {
                serde_json::from_slice(&response.body).map_err(invalid)
            }
            Ok(response) => Err(Fault { code: Some(response.code), cause: response.remark.unwrap_or_default() }),
            Err(failure) => Err(Fault { code: None, cause: failure.message }),
        }
    }

    fn report(&self, id: NodeId, fault: Option<&Fault>) {
        let (address, mut failing) = (self.address(id), self.failing.lock());
        match fault {
            None if failing.remove(&id).is_some() => {
                (self.on_event)(format!("the controller at {address} is available"))
            }
            Some(fault) if failing.insert(id, fault.clone()).is_none_or(|last| last.code != fault.code) => {
                (self.on_event)(format!("the controller at {address} is unavailable: {}", fault.cause));
            }
            _ => {}
        }
    }
}

pub(super) struct Network(pub(super) Arc<Consensus>);

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: NodeId, _: &EmptyNode) -> Peer {
        Peer { own: Arc::clone(&self.0), id }
    }
}

pub(super) struct Peer {
    own: Arc<Consensus>,
    id: NodeId,
}

impl Peer {
    async fn call<T: Convert + DeserializeOwned>(
        &self,
        message: Message,
        timeout: Duration,
    ) -> Result<T::Raft, Unreachable<Types>> {
        let Consensus { peers, storage, process, .. } = &*self.own;
        let unreachable = |cause: String| Unreachable::new(&io::Error::other(cause));
        if let Message::Vote(request) | Message::PreVote(request) = &message
            && !may_support(storage.log.get().floor, request.last_log_id)
        {
            return Err(unreachable("this node does not campaign before it has caught up".to_owned()));
        }
        let envelope = Envelope {
            // A peer may already know that the id in this log is committed.
            cluster: storage.cluster_id().or_else(|| Some(storage.latest_cluster()?.id)),
            is_cut_off: self.own.majority_responds() == Some(false),
            ..peers.envelope(self.id, message, Some(*process))
        };
        let response = peers.exchange::<T>(&envelope, timeout).await;
        peers.report(self.id, response.as_ref().err());
        response.map(T::into_raft).map_err(|fault| unreachable(fault.cause))
    }
}

type Sent<T> = Result<T, RPCError<Types>>;

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Image;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Sent<AppendEntriesResponse<Types>> {
        let request = AppendRequest::from_raft(request);
        let previous = request.prev_log_id;
        let response = self.call::<AppendResponse>(Message::Append(request), TIMEOUT).await?;
        if matches!(response, AppendEntriesResponse::Conflict) {
            self.own.lacks(self.id, previous).await;
        }
        Ok(response)
    }

    async fn vote(&mut self, request: raft::VoteRequest<Types>, _: RPCOption) -> Sent<raft::VoteResponse<Types>> {
        Ok(self.call::<VoteResponse>(Message::Vote(Convert::from_raft(request)), TIMEOUT).await?)
    }

    async fn pre_vote(&mut self, request: raft::VoteRequest<Types>, _: RPCOption) -> Sent<raft::VoteResponse<Types>> {
        Ok(self.call::<VoteResponse>(Message::PreVote(Convert::from_raft(request)), TIMEOUT).await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Image>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<raft::SnapshotResponse<Types>, StreamingError<Types>> {
        let message = Message::Snapshot(Vote::from_raft(vote), Image::from_raft(snapshot));
        tokio::select! {
            response = self.call::<SnapshotResponse>(message, option.hard_ttl()) => Ok(response?),
            closed = cancel => Err(closed.into()),
        }
    }
}
