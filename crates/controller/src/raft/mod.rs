//! Linearizable reads and writes of the state, by openraft.

mod convert;
#[cfg(test)]
mod explorer;
mod file;
pub(crate) mod format;
mod joining;
pub(crate) mod network;
mod receive;
mod start;
mod status;
pub(crate) mod storage;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use openraft::{Config, Instant as _, Raft, RaftMetrics, ReadPolicy, SnapshotPolicy};
use parking_lot::Mutex;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::Client;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use crate::refusals::Refusals;
use crate::state::{Change, Group, Proposal};
use crate::{ControllerConfig, OnEvent};
use convert::{Command, Convert, Types};
use format::{LogId, NodeId, Position, Process, Store};
use joining::Step;
use network::{Network, Peers};
use storage::Storage;

const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// Less than the 3 s for which Apache's brokers wait.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// A controller has no quorum after this long without one. An election of a leader takes less.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);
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
        // Every append rewrites the log, so it is kept short.
        snapshot_policy: SnapshotPolicy::LogsSinceLast(32),
        max_in_snapshot_log_to_keep: 8,
        ..Config::default()
    }
}

impl From<&ControllerConfig> for Position {
    fn from(config: &ControllerConfig) -> Self {
        Self { id: config.index as u64, of: config.peers.len() as u64 }
    }
}

/// For identities, which have to be unique but not secret.
fn random() -> u64 {
    RandomState::new().hash_one((SystemTime::now(), std::process::id()))
}

pub(crate) struct Consensus {
    /// Unset until this node has joined.
    raft: OnceLock<Raft<Types, Storage>>,
    /// Why it has not joined yet.
    waiting: watch::Sender<Option<String>>,
    /// The cluster that has added this empty node.
    invitation: watch::Sender<Option<String>>,
    pub(crate) refusals: Refusals,
    position: Position,
    process: Process,
    /// By position, the process that is known to have no twin.
    instances: Mutex<BTreeMap<u64, u64>>,
    pub(crate) store: Mutex<Store>,
    pub(crate) storage: Storage,
    pub(crate) peers: Arc<Peers>,
    /// The connection on which the leader's entries arrive.
    leader_connection: Mutex<Option<u64>>,
    /// When a leader with a majority last sent some.
    leader_heard: Mutex<Option<Instant>>,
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
        let this = Arc::new(Self {
            raft: OnceLock::new(),
            refusals: Refusals::default(),
            waiting: watch::Sender::new(Some("the controller is starting".to_owned())),
            invitation: watch::Sender::new(None),
            position,
            process: Process { index: position.id, instance: random() },
            instances: Mutex::default(),
            store: Mutex::new(Store::Opening),
            storage,
            peers: Arc::new(Peers::new(config.peers.clone(), client, Arc::clone(&on_event))),
            leader_connection: Mutex::default(),
            leader_heard: Mutex::default(),
            leader_lost: Notify::new(),
            on_event,
        });
        if this.next_step(&[]) == Step::Run {
            this.run().await?;
        } else {
            tokio::spawn(Arc::clone(&this).join());
        }
        Ok(this)
    }

    async fn run(self: &Arc<Self>) -> io::Result<Raft<Types, Storage>> {
        let (id, network, storage) = (self.greeting().node, Network(Arc::clone(self)), &self.storage);
        debug_assert_eq!(id % self.position.of, self.position.id);
        let raft = Raft::new(id, Arc::new(raft_config()), network, storage.clone(), storage.clone())
            .await
            .map_err(io::Error::other)?;
        debug_assert!(self.raft.get().is_none());
        self.raft.get_or_init(|| raft.clone());
        self.waiting.send_replace(None);
        tokio::spawn(Arc::clone(self).tend_members(raft.clone()));
        tokio::spawn(Arc::clone(self).replace_lost_leaders(raft.clone()));
        tokio::spawn(Arc::clone(self).report_changes(raft.clone()));
        Ok(raft)
    }

    /// Raft does not respond while it waits for a write of the log.
    fn working_raft(&self) -> Result<&Raft<Types, Storage>, Refusal> {
        self.raft.get().filter(|_| self.storage.log.failure().is_none()).ok_or_else(not_leader)
    }

    fn metrics(&self) -> Option<RaftMetrics<Types>> {
        Some(self.raft.get()?.metrics().borrow_watched().clone())
    }

    /// Whether every controller runs this release. Until then, only entries that the previous one applies alike may be proposed.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.storage.log.get().cluster.is_some()
    }

    /// True also of a leader that is cut off and has been replaced.
    pub(crate) fn believes_it_leads(&self) -> bool {
        self.working_raft().is_ok_and(Raft::is_leader)
    }

    /// `None` unless this node leads and a majority has responded to it once.
    fn majority_responds(&self) -> Option<bool> {
        let acknowledged = self.raft.get()?.metrics().borrow_watched().last_quorum_acked?;
        Some(acknowledged.into_inner().elapsed() < QUORUM_TIMEOUT)
    }

    /// Whether this node was recently part of a majority, or followed one.
    pub(crate) fn has_quorum(&self) -> bool {
        // A single controller sends no heartbeats, so its last acknowledgement ages while it is idle.
        self.peers.addresses.len() == 1 && self.believes_it_leads()
            || self.majority_responds() == Some(true)
            || self.leader_heard.lock().is_some_and(|at| at.elapsed() < QUORUM_TIMEOUT)
    }

    /// The last entry that a node has confirmed to this leader.
    fn matched(&self, id: NodeId) -> Option<LogId> {
        Convert::from_raft(*self.metrics()?.replication?.get(&id)?)
    }

    /// A node lacks `entry`. If it had confirmed it, it was restored, and Raft would never send it again.
    async fn lacks(&self, id: NodeId, entry: Option<LogId>) {
        if let Some(raft) = self.raft.get().filter(|_| entry.is_some() && entry <= self.matched(id)) {
            // It fails only if this node no longer leads.
            let _ = raft.trigger().allow_next_revert(&id, true).await;
        }
    }

    /// The leader's position among the peers. A controller names itself only if a majority confirms it.
    pub(crate) async fn leader(&self) -> Option<usize> {
        let leader = self.peers.index(self.metrics()?.current_leader?);
        if leader as u64 == self.position.id {
            self.confirm_leadership().await.ok()?;
        }
        Some(leader)
    }

    /// After this, the local state has every change that was committed before the call.
    pub(crate) async fn confirm_leadership(&self) -> Result<(), Refusal> {
        as_leader(READ_TIMEOUT, self.working_raft()?.ensure_linearizable(ReadPolicy::ReadIndex)).await.map(drop)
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
        let written = as_leader(WRITE_TIMEOUT, self.working_raft()?.client_write(Command::Group(proposal))).await;
        let outcome = written.ok().and_then(|response| response.data).ok_or_else(|| {
            Refusal::system_error(format_args!(
                "{broker_name}: no majority of the controllers confirmed the change; it may still take effect"
            ))
        })?;
        outcome.map_err(|why| why.about(broker_name))
    }

    pub(crate) fn disconnected(&self, connection: u64) {
        if self.leader_connection.lock().take_if(|id| *id == connection).is_some() {
            self.leader_lost.notify_one();
        }
    }

    /// Campaigns as soon as the leader's connection closes, instead of after the election timeout. The pre-vote fails if the others
    /// still hear from the leader. Ending its lease early is safe because no read relies on leases.
    async fn replace_lost_leaders(self: Arc<Self>, raft: Raft<Types, Storage>) {
        loop {
            self.leader_lost.notified().await;
            let RaftMetrics { id, vote, current_leader, .. } = raft.metrics().borrow_watched().clone();
            let Some(leader) = current_leader.filter(|leader| *leader != id) else { continue };
            // A transfer to another node only ends the lease here. Both calls fail only if Raft has stopped.
            let _ = raft.handle_transfer_leader(TransferLeaderRequest::new(vote, leader, None)).await;
            let before = (0..self.peers.index(id)).filter(|index| *index != self.peers.index(leader));
            sleep(CAMPAIGN_DELAY + before.map(|_| CAMPAIGN_STAGGER).sum::<Duration>()).await;
            if raft.metrics().borrow_watched().vote == vote {
                let _ = raft.trigger().elect(true).await;
            }
        }
    }

    async fn report_changes(self: Arc<Self>, raft: Raft<Types, Storage>) {
        let (mut metrics, mut known) = (raft.server_metrics(), None);
        while metrics.changed().await.is_ok() {
            let leader = metrics.borrow_watched().current_leader;
            if let Some(id) = leader.filter(|_| leader != known) {
                known = leader;
                (self.on_event)(format!("the controller at {} is the leader", self.peers.address(id)));
            }
        }
        if let Err(cause) = &raft.metrics().borrow_watched().running_state {
            (self.on_event)(format!("the controller has stopped; fix the cause and restart this node: {cause}"));
        }
    }
}

fn not_leader() -> Refusal {
    Refusal::new(
        response_code::CONTROLLER_NOT_LEADER,
        "this controller is not the leader, or reaches no majority of its peers",
    )
}

async fn as_leader<T, E>(limit: Duration, operation: impl Future<Output = Result<T, E>>) -> Result<T, Refusal> {
    timeout(limit, operation).await.ok().and_then(Result::ok).ok_or_else(not_leader)
}
