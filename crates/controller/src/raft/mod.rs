//! Linearizable reads and writes of the state, by openraft.

mod file;
pub(crate) mod network;
pub(crate) mod storage;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use openraft::{Config, EmptyNode, Raft, RaftMetrics, ReadPolicy, SnapshotPolicy};
use parking_lot::Mutex;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::Client;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::state::{Change, Group, Outcome, Proposal};
use crate::{ControllerConfig, OnEvent};
use network::{Envelope, Message, Network, Peers};
use storage::Storage;

openraft::declare_raft_types!(pub(crate) Types: D = Proposal, R = Option<Outcome>, Node = EmptyNode);

const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// Less than the 3 s for which Apache's brokers wait.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
const BOOTSTRAP_INTERVAL: Duration = Duration::from_millis(50);
/// Followers that lose their leader campaign this far apart, so that they do not compete.
const CAMPAIGN_STAGGER: Duration = Duration::from_millis(80);
/// Time for the other followers to notice the loss too.
const CAMPAIGN_DELAY: Duration = Duration::from_millis(10);

fn raft_config() -> Config {
    Config {
        // Also the time within which openraft needs the response to a heartbeat.
        heartbeat_interval: 250,
        // A frozen leader is replaced at about the time when a master on the same machine times out.
        election_timeout_min: 500,
        election_timeout_max: 700,
        install_snapshot_timeout: 5_000,
        enable_pre_vote: Some(true),
        enable_leader_restore: Some(false),
        // A leader that can send but not receive has to fall silent, or it would never be replaced.
        quorum_loss_probe_interval: Some(2_000),
        // For a machine that is replaced by an empty one. See `Consensus::bootstrap`.
        allow_log_reversion: Some(true),
        // Every append rewrites the log, so it is kept short.
        snapshot_policy: SnapshotPolicy::LogsSinceLast(32),
        max_in_snapshot_log_to_keep: 8,
        ..Config::default()
    }
}

/// A controller's identity. Files and messages carry it, because a reordered or resized list of peers would break Raft's quorums.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    id: u64,
    of: u64,
}

impl From<&ControllerConfig> for Position {
    fn from(config: &ControllerConfig) -> Self {
        Self { id: config.index as u64, of: config.peers.len() as u64 }
    }
}

impl Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "peer {} of {}", self.id.saturating_add(1), self.of)
    }
}

pub(crate) struct Consensus {
    raft: Raft<Types, Storage>,
    position: Position,
    pub(crate) storage: Storage,
    pub(crate) peers: Arc<Peers>,
    /// The connection on which the leader's entries arrive.
    leader_connection: Mutex<Option<u64>>,
    leader_lost: Notify,
    on_event: OnEvent,
}

impl Consensus {
    pub(crate) async fn start(
        config: &ControllerConfig,
        storage: Storage,
        client: Client,
        on_event: OnEvent,
    ) -> io::Result<Arc<Self>> {
        let position = Position::from(config);
        let peers = Arc::new(Peers::new(config.peers.clone(), client, Arc::clone(&on_event)));
        let network = Network(Arc::clone(&peers));
        let raft = Raft::new(position.id, Arc::new(raft_config()), network, storage.clone(), storage.clone())
            .await
            .map_err(io::Error::other)?;
        let this = Arc::new(Self {
            raft,
            position,
            storage,
            peers,
            leader_connection: Mutex::default(),
            leader_lost: Notify::new(),
            on_event,
        });
        tokio::spawn(Arc::clone(&this).bootstrap());
        tokio::spawn(Arc::clone(&this).replace_lost_leaders());
        tokio::spawn(Arc::clone(&this).report_changes());
        Ok(this)
    }

    fn metrics(&self) -> RaftMetrics<Types> {
        self.raft.metrics().borrow_watched().clone()
    }

    /// Whether every controller runs this release. Until then, only entries that the previous one applies alike may be proposed.
    #[allow(dead_code, reason = "no entry needs it yet")]
    pub(crate) fn is_upgraded(&self) -> bool {
        true
    }

    /// True also of a leader that is cut off and has been replaced.
    pub(crate) fn believes_it_leads(&self) -> bool {
        self.raft.is_leader()
    }

    /// The leader's position among the peers. A controller names itself only if a majority confirms it.
    pub(crate) async fn leader(&self) -> Option<usize> {
        let leader = self.metrics().current_leader?;
        if leader == self.position.id {
            self.confirm_leadership().await.ok()?;
        }
        usize::try_from(leader).ok()
    }

    /// After this, the local state has every change that was committed before the call.
    pub(crate) async fn confirm_leadership(&self) -> Result<(), Refusal> {
        as_leader(READ_TIMEOUT, self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await.map(drop)
    }

    pub(crate) async fn group(&self, broker_name: &str) -> Result<Group, Refusal> {
        self.confirm_leadership().await?;
        Ok(self.storage.read(|state| state.group(broker_name)))
    }

    /// Commits a change. After SYSTEM_ERROR it may still take effect; after any other refusal it does not.
    pub(crate) async fn write(&self, broker_name: &str, change: Change) -> Result<Group, Refusal> {
        let proposal = Proposal { broker_name: broker_name.to_owned(), change };
        // Keeps invalid changes, and those of a leader that is cut off, out of the log.
        self.confirm_leadership().await?;
        self.storage.read(|state| state.preview(&proposal)).map_err(|why| why.about(broker_name))?;
        let written = as_leader(WRITE_TIMEOUT, self.raft.client_write(proposal)).await;
        let outcome = written.ok().and_then(|response| response.data).ok_or_else(|| {
            Refusal::system_error(format_args!(
                "{broker_name}: no majority of the controllers confirmed the change; it may still take effect"
            ))
        })?;
        outcome.map_err(|why| why.about(broker_name))
    }

    /// Handles a peer's message and returns the body of the response.
    pub(crate) async fn receive(
        &self,
        connection: u64,
        Envelope { to, message }: Envelope,
    ) -> Result<Vec<u8>, Refusal> {
        if to != self.position {
            return Err(Refusal::system_error(format_args!(
                "it is {}, not {to}: give every node the same peers in the same order",
                self.position
            )));
        }
        match message {
            Message::LastIndex => encode(Ok::<_, Refusal>(self.storage.last_index())),
            Message::Vote(_) | Message::PreVote(_) if self.storage.last_index().is_none() => {
                Err(Refusal::new(response_code::CONTROLLER_NOT_LEADER, "it does not vote before it has a log"))
            }
            Message::Vote(request) => encode(self.raft.vote(request).await),
            Message::PreVote(request) => encode(self.raft.pre_vote(request).await),
            Message::Append(request) => {
                let appended = self.raft.append_entries(request).await;
                if appended.as_ref().is_ok_and(|response| response.is_success()) {
                    *self.leader_connection.lock() = Some(connection);
                }
                encode(appended)
            }
            Message::Snapshot(vote, image) => {
                encode(self.raft.install_full_snapshot(vote, image.into_snapshot()).await)
            }
        }
    }

    pub(crate) fn disconnected(&self, connection: u64) {
        if self.leader_connection.lock().take_if(|id| *id == connection).is_some() {
            self.leader_lost.notify_one();
        }
    }

    /// Founds the cluster once a majority is known to be new. An empty controller among established ones may have lost its disk, and
    /// its vote could elect a peer that lacks committed entries. So it waits, without voting, for a leader to send it the log.
    async fn bootstrap(self: Arc<Self>) {
        while self.storage.last_index().is_none() {
            let others = (0..self.position.of).filter(|id| *id != self.position.id);
            let responses =
                join_all(others.map(|id| self.peers.call::<Option<u64>>(id, Message::LastIndex, READ_TIMEOUT))).await;
            let last_indexes: Vec<_> = responses.into_iter().flatten().collect();
            // Entry 0 is the membership that each founder writes for itself.
            if last_indexes.len() as u64 >= self.position.of / 2 && last_indexes.iter().all(|index| *index <= Some(0)) {
                let members: BTreeMap<_, _> = (0..self.position.of).map(|id| (id, EmptyNode::default())).collect();
                // Refused if a leader came first; `report_changes` reports a failure of the storage.
                let _ = self.raft.initialize(members).await;
            }
            sleep(BOOTSTRAP_INTERVAL).await;
        }
    }

    /// Campaigns as soon as the leader's connection closes, instead of after the election timeout. The pre-vote fails if the others
    /// still hear from the leader. Ending its lease early is safe because no read relies on leases.
    async fn replace_lost_leaders(self: Arc<Self>) {
        loop {
            self.leader_lost.notified().await;
            let RaftMetrics { vote, current_leader, .. } = self.metrics();
            let Some(leader) = current_leader.filter(|leader| *leader != self.position.id) else { continue };
            // A transfer to another node only ends the lease here. Both calls fail only if Raft has stopped.
            let _ = self.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, leader, None)).await;
            let turn = (0..self.position.id).filter(|id| *id != leader).map(|_| CAMPAIGN_STAGGER).sum::<Duration>();
            sleep(CAMPAIGN_DELAY + turn).await;
            if self.metrics().vote == vote {
                let _ = self.raft.trigger().elect(true).await;
            }
        }
    }

    async fn report_changes(self: Arc<Self>) {
        let (mut metrics, mut known) = (self.raft.server_metrics(), None);
        while metrics.changed().await.is_ok() {
            let leader = metrics.borrow_watched().current_leader;
            if let Some(id) = leader.filter(|_| leader != known) {
                known = leader;
                (self.on_event)(format!("the controller at {} is the leader", self.peers.address(id)));
            }
        }
        if let Err(cause) = self.metrics().running_state {
            (self.on_event)(format!("the controller has stopped; fix the cause and restart this node: {cause}"));
        }
    }
}

async fn as_leader<T, E>(limit: Duration, operation: impl Future<Output = Result<T, E>>) -> Result<T, Refusal> {
    timeout(limit, operation).await.ok().and_then(Result::ok).ok_or_else(|| {
        Refusal::new(
            response_code::CONTROLLER_NOT_LEADER,
            "this controller is not the leader, or reaches no majority of its peers",
        )
    })
}

fn encode(result: Result<impl Serialize, impl Display>) -> Result<Vec<u8>, Refusal> {
    serde_json::to_vec(&result.map_err(Refusal::system_error)?).map_err(Refusal::system_error)
}
