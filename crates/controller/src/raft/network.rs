//! Raft's messages as remoting requests, so that they share the name server's port, TLS and credentials.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{self, AppendEntriesRequest, AppendResult};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{RaftNetworkFactory, RaftNetworkV2};
use parking_lot::Mutex;
use rocketmq_codec::level::{BelowFloor, Level};
use rocketmq_codec::response_code;
use rocketmq_remoting::Client;
use serde::de::DeserializeOwned;
use tokio::sync::Notify;

use super::Consensus;
use super::convert::{Convert, Types};
use super::format::*;
use super::joining::{Greetings, may_support};
use crate::{Event, OnEvent};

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

/// The responses to greetings, by address.
pub(super) type Responses = BTreeMap<String, Result<Greeting, Fault>>;

pub(super) fn greetings(responses: &Responses) -> Greetings {
    responses.iter().map(|(address, response)| (address.clone(), response.clone().ok())).collect()
}

pub(crate) struct Peers {
    pub(crate) client: Client,
    /// The nodes that fail Raft's messages. Each failure is reported once.
    pub(super) failing: Mutex<BTreeMap<NodeId, Fault>>,
    /// Notified when a node begins to fail.
    pub(super) failed: Notify,
    on_event: OnEvent,
}

impl Peers {
    pub(super) fn new(client: Client, on_event: OnEvent) -> Self {
        Self { client, failing: Mutex::default(), failed: Notify::new(), on_event }
    }

    /// Asks the node at an address what it has. With a `position`, that node checks that it is its own. With `from`, it also checks
    /// whether it reaches this process.
    pub(super) async fn greet(
        &self,
        address: &str,
        position: Option<Position>,
        from: Option<Process>,
        timeout: Duration,
    ) -> Result<Greeting, Fault> {
        let (to, by_address) = (position.unwrap_or(Position { id: 0, of: 0 }), position.is_none());
        let (message, level) = (Message::Hello, Some(Level::OWN));
        let envelope = Envelope { to, message, level, cluster: None, from, is_cut_off: false, by_address };
        match self.exchange(address, &envelope, timeout).await {
            // A controller from before 0.4.0 cannot decode a greeting, and has no code for that refusal.
            Err(Fault { cause, .. }) if cause.contains("unknown variant `Hello`") => {
                Err(Fault { code: Some(response_code::CONTROLLER_INVALID_REQUEST), cause: BelowFloor.to_string() })
            }
            response => response,
        }
    }

    /// Sends a message of Raft. A cluster without an id may have a controller from before 0.4.0, which would accept
    /// entries and apply them differently. So each message to such a cluster follows a greeting.
    async fn send<T: DeserializeOwned>(
        &self,
        address: &str,
        envelope: &Envelope,
        timeout: Duration,
    ) -> Result<T, Fault> {
        if envelope.cluster.is_none() {
            self.greet(address, Some(envelope.to), None, timeout).await?;
        }
        self.exchange(address, envelope, timeout).await
    }

    async fn exchange<T: DeserializeOwned>(
        &self,
        address: &str,
        envelope: &Envelope,
        timeout: Duration,
    ) -> Result<T, Fault> {
        let invalid = |error: serde_json::Error| Fault { code: None, cause: error.to_string() };
        let body = serde_json::to_vec(envelope).map_err(invalid)?;
        match self.client.invoke(address, RAFT_REQUEST, &(), &body, timeout).await {
            Ok(response) if response.code == response_code::SUCCESS => {
                serde_json::from_slice(&response.body).map_err(invalid)
            }
            Ok(response) => Err(Fault { code: Some(response.code), cause: response.remark.unwrap_or_default() }),
            Err(failure) => Err(Fault { code: None, cause: failure.message }),
        }
    }

    fn report(&self, id: NodeId, address: &str, fault: Option<&Fault>) {
        let mut failing = self.failing.lock();
        match fault {
            None if failing.remove(&id).is_some() => {
                (self.on_event)(Event::Change(format!("the controller at {address} is available")))
            }
            Some(fault) if failing.insert(id, fault.clone()).is_none_or(|last| last.code != fault.code) => {
                self.failed.notify_one();
                (self.on_event)(Event::Problem(format!("the controller at {address} is unavailable: {}", fault.cause)));
            }
            _ => {}
        }
    }
}

pub(super) struct Network(pub(super) Arc<Consensus>);

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: NodeId, _: &Member) -> Peer {
        Peer { own: Arc::clone(&self.0), id }
    }
}

pub(super) struct Peer {
    own: Arc<Consensus>,
    id: NodeId,
}

impl Peer {
    async fn call<T: DeserializeOwned>(&self, message: Message, timeout: Duration) -> Result<T, Unreachable<Types>> {
        let Consensus { peers, storage, position, time, .. } = &*self.own;
        if let Message::Vote(request) | Message::PreVote(request) = &message
            && !may_support(storage.log.get().floor, request.last_log_id)
        {
            return Err(unreachable("this node does not campaign before it has caught up"));
        }
        let book = self.own.address_book();
        let address = book.address(self.id);
        if address.is_empty() {
            return Err(unreachable("it is no longer a member"));
        }
        let envelope = Envelope {
            to: Position { id: self.id, ..*position },
            message,
            level: Some(Level::OWN),
            from: Some(self.own.process()),
            by_address: book.is_recorded(),
            // A peer may already know that the id in this log is committed.
            cluster: storage.cluster_id().or_else(|| Some(storage.latest().cluster?.id)),
            is_cut_off: self.own.majority_responds() == Some(false),
        };
        let response = peers.send::<T>(&address, &envelope, time.stretched(timeout)).await;
        peers.report(self.id, &address, response.as_ref().err());
        response.map_err(|fault| unreachable(&fault.cause))
    }
}

fn unreachable(cause: &str) -> Unreachable<Types> {
    Unreachable::new(&io::Error::other(cause))
}

type Sent<T> = Result<T, RPCError<Types>>;

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Image;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Sent<AppendResult<Types>> {
        let request = AppendRequest::from_raft(request);
        let (previous, last) = (request.prev_log_id, request.last_log_id());
        let response = self.call::<AppendResponse>(Message::Append(request), TIMEOUT).await?;
        if matches!(response, AppendResponse::Conflict) {
            self.own.lacks(self.id, previous).await;
        }
        Ok(response.into_raft(previous, last).ok_or_else(|| unreachable("its response does not fit the request"))?)
    }

    async fn vote(&mut self, request: raft::VoteRequest<Types>, _: RPCOption) -> Sent<raft::VoteResponse<Types>> {
        Ok(self.call::<VoteResponse>(Message::Vote(Convert::from_raft(request)), TIMEOUT).await?.into_raft())
    }

    async fn pre_vote(&mut self, request: raft::VoteRequest<Types>, _: RPCOption) -> Sent<raft::VoteResponse<Types>> {
        Ok(self.call::<VoteResponse>(Message::PreVote(Convert::from_raft(request)), TIMEOUT).await?.into_raft())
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
            response = self.call::<SnapshotResponse>(message, option.hard_ttl()) => Ok(response?.into_raft()),
            closed = cancel => Err(closed.into()),
        }
    }
}
