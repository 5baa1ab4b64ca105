//! Linearizable reads and writes of the state, by openraft.

pub(crate) mod changing;
mod convert;
#[cfg(test)]
mod explorer;
mod file;
pub(crate) mod format;
mod joining;
pub(crate) mod members;
pub(crate) mod network;
mod receive;
pub(crate) mod recovery;
mod roster;
pub(crate) mod runtime;
mod start;
pub(crate) mod status;
pub(crate) mod storage;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant, SystemTime};

use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use openraft::{Config, Raft, RaftMetrics, ReadPolicy, SnapshotPolicy};
use parking_lot::Mutex;
use rocketmq_codec::header::KeeperHeader;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::Client;
use rocketmq_remoting::task::spawn;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use crate::refusals::Refusals;
use crate::state::{Change, Group, Proposal};
use crate::time::Time;
use crate::{ControllerConfig, Event, OnEvent};
use convert::{Command, Convert, Types};
use format::{LogId, NodeId, Position, Store};
use joining::Step;
use network::{Network, Peers, Responses};
use roster::{AddressBook, Moves};
use runtime::timeout;
use storage::Storage;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
const HEARTBEAT_LATE_AFTER: Duration = Duration::from_millis(400);
/// How often the time is read while heartbeats are late.
const LATE_READING_INTERVAL: Duration = Duration::from_millis(50);
/// A leader that has committed nothing for this long has done the writes that waited for its election.
const SETTLED_AFTER: Duration = Duration::from_secs(5);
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
        heartbeat_interval: HEARTBEAT_INTERVAL.as_millis() as u64,
        // `keep_time` sends them.
        enable_heartbeat: false,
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

/// Raft, and the tasks that serve it.
type Running = (Raft<Types, Storage>, JoinSet<()>);

pub(crate) struct Consensus {
    /// `None` until this node has joined.
    running: Mutex<Option<Running>>,
    /// Why it has not joined yet.
    waiting: watch::Sender<Option<String>>,
    /// The cluster that has added this empty node.
    invitation: watch::Sender<Option<String>>,
    pub(crate) refusals: Refusals,
    /// The peers that this node was started with, and its own entry.
    configured: Vec<String>,
    pub(crate) own_address: String,
    /// Among the peers that its directory was created with.
    position: Position,
    /// Random for each start.
    instance: u64,
    /// By address, the process that is known to have no twin.
    instances: Mutex<BTreeMap<String, u64>>,
    moves: Mutex<Moves>,
    /// Held from the decision on a change of the members to its end.
    reforming: tokio::sync::Mutex<()>,
    /// An operator has requested a recovery.
    must_recover: AtomicBool,
    pub(crate) store: Mutex<Store>,
    /// By name, the address of each broker in this process, and the replica id that it had at its start.
    pub(crate) brokers: Mutex<BTreeMap<String, (String, Option<i64>)>>,
    pub(crate) storage: Storage,
    pub(crate) peers: Arc<Peers>,
    /// The connection on which the leader's entries arrive.
    leader_connection: Mutex<Option<u64>>,
    /// When a leader with a majority last sent some, by [`Time::of_peers`].
    leader_heard: Mutex<Option<Instant>>,
    leader_lost: Notify,
    pub(crate) time: Arc<Time>,
    on_event: OnEvent,
}

impl Consensus {
    pub(crate) async fn start(
        config: &ControllerConfig,
        storage: Storage,
        client: Client,
        time: Arc<Time>,
        on_event: OnEvent,
    ) -> io::Result<Arc<Self>> {
        let this = Arc::new(Self {
            running: Mutex::default(),
            refusals: Refusals::default(),
            waiting: watch::Sender::new(Some("the controller is starting".to_owned())),
            invitation: watch::Sender::new(None),
            configured: config.peers.clone(),
            own_address: config.peers[config.index].clone(),
            position: storage.log.get().owner,
            instance: random(),
            moves: Mutex::default(),
            reforming: tokio::sync::Mutex::default(),
            must_recover: AtomicBool::new(false),
            brokers: Mutex::default(),
            instances: Mutex::default(),
            store: Mutex::new(Store::Opening),
            storage,
            peers: Arc::new(Peers::new(client, Arc::clone(&on_event))),
            leader_connection: Mutex::default(),
            leader_heard: Mutex::default(),
            leader_lost: Notify::new(),
            time,
            on_event,
        });
        spawn(Arc::clone(&this).find_moved_members());
        if this.next_step(&Responses::new(), false) == Step::Run {
            this.run().await?;
        } else {
            spawn(Arc::clone(&this).join());
        }
        Ok(this)
    }

    async fn run(self: &Arc<Self>) -> io::Result<Raft<Types, Storage>> {
        let (id, network, storage) = (self.greeting().node, Network(Arc::clone(self)), &self.storage);
        debug_assert_eq!(id % self.position.of, self.position.id);
        let raft = Raft::new(id, Arc::new(raft_config()), network, storage.clone(), storage.clone())
            .await
            .map_err(io::Error::other)?;
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(self).tend_members(raft.clone()));
        tasks.spawn(Arc::clone(self).replace_lost_leaders(raft.clone()));
        tasks.spawn(Arc::clone(self).back_off(raft.clone()));
        tasks.spawn(Arc::clone(self).keep_time(raft.clone()));
        tasks.spawn(Arc::clone(self).report_changes(raft.clone()));
        let former = self.running.lock().replace((raft.clone(), tasks));
        debug_assert!(former.is_none());
        self.waiting.send_replace(None);
        Ok(raft)
    }

    fn raft(&self) -> Option<Raft<Types, Storage>> {
        self.running.lock().as_ref().map(|(raft, _)| raft.clone())
    }

    fn address_book(&self) -> AddressBook {
        let (membership, roster) = self.storage.members();
        let mut founders = self.configured.clone();
        founders.resize(self.position.of as usize, String::new());
        AddressBook { membership, roster, founders, moves: self.moves.lock().clone() }
    }

    /// The address of every controller.
    pub(crate) fn peer_addresses(&self) -> Vec<String> {
        self.address_book().peers()
    }

    /// The same for brokers; `None` while the peers that they were started with are right.
    pub(crate) fn changed_peers(&self) -> Option<String> {
        Some(self.address_book()).filter(AddressBook::is_recorded).map(|book| book.peers().join(";"))
    }

    /// The first replica group of this process, with its master; `None` if the process has no broker.
    pub(crate) fn keeper(&self) -> Option<KeeperHeader<'static>> {
        let name = match &*self.store.lock() {
            Store::NoBroker => return None,
            Store::Opening => String::new(),
            Store::Open { broker_name, .. } => broker_name.clone(),
        };
        let master =
            self.storage.read(|state| state.groups.get(&name).map(|it| (it.epochs.master, it.master_address())));
        let (epoch, address) = master.unwrap_or_default();
        Some(KeeperHeader { keeper: name.into(), epoch, address: address.map(Into::into) })
    }

    /// Raft does not respond while it waits for a write of the log.
    fn working_raft(&self) -> Result<Raft<Types, Storage>, Refusal> {
        self.raft().filter(|_| self.storage.log.failure().is_none()).ok_or_else(not_leader)
    }

    fn metrics(&self) -> Option<RaftMetrics<Types>> {
        Some(self.raft()?.metrics().borrow_watched().clone())
    }

    /// True also of a leader that is cut off and has been replaced.
    pub(crate) fn believes_it_leads(&self) -> bool {
        self.working_raft().is_ok_and(|raft| raft.is_leader())
    }

    /// `None` unless this node leads and a majority has responded to it once.
    fn majority_responded_at(&self) -> Option<Instant> {
        Some(self.raft()?.metrics().borrow_watched().last_quorum_acked?.into_inner().of_peers)
    }

    fn majority_responds(&self) -> Option<bool> {
        self.majority_responded_at().map(|at| self.time.of_peers() - at < QUORUM_TIMEOUT)
    }

    /// Whether it has recently heard from a leader that has a majority.
    pub(crate) fn follows_a_leader(&self) -> bool {
        self.leader_heard.lock().is_some_and(|at| self.time.of_peers() - at < QUORUM_TIMEOUT)
    }

    /// Whether this node was recently part of a majority, or followed one.
    pub(crate) fn has_quorum(&self) -> bool {
        self.majority_responds() == Some(true)
            || self.follows_a_leader()
            // A single controller sends no heartbeats, so its last acknowledgement ages while it is idle.
            || self.believes_it_leads() && self.storage.members().0.configs.iter().all(|voters| voters.len() == 1)
    }

    /// The last entry that a node has confirmed to this leader.
    fn matched(&self, id: NodeId) -> Option<LogId> {
        Convert::from_raft(*self.metrics()?.replication?.get(&id)?)
    }

    /// A node lacks `entry`. If it had confirmed it, it was restored, and Raft would never send it again.
    async fn lacks(&self, id: NodeId, entry: Option<LogId>) {
        if let Some(raft) = self.raft().filter(|_| entry.is_some() && entry <= self.matched(id)) {
            // It fails only if this node no longer leads.
            let _ = raft.trigger().allow_next_revert(&id, true).await;
        }
    }

    /// The leader's address, and whether it is this node. A controller names itself only if a majority confirms it.
    pub(crate) async fn leader(&self) -> Option<(String, bool)> {
        let RaftMetrics { id, current_leader, .. } = self.metrics()?;
        if current_leader? == id {
            self.confirm_leadership().await.ok()?;
        }
        Some((self.address_book().address(current_leader?), current_leader? == id))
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
            let voters = self.storage.members().0.configs.pop().unwrap_or_default();
            let before = voters.range(..id).filter(|voter| **voter != leader);
            sleep(CAMPAIGN_DELAY + before.map(|_| CAMPAIGN_STAGGER).sum::<Duration>()).await;
            if raft.metrics().borrow_watched().vote == vote {
                let _ = raft.trigger().elect(true).await;
            }
        }
    }

    /// Slows Raft down while its terms pass without a leader that commits anything. An election needs syncs and round
    /// trips, and on a busy machine the next one would otherwise interrupt it, again and again.
    ///
    /// Raft stays slow until the leader has done the writes that have waited for it. They take as long as those of the
    /// election, so at the usual pace one of them would cost the leader its lease.
    async fn back_off(self: Arc<Self>, raft: Raft<Types, Storage>) {
        let first_term = self.greeting().voted_for.term;
        let (mut votes, mut metrics) = (raft.server_metrics(), raft.metrics());
        let progress_in = |metrics: &RaftMetrics<Types>| (metrics.current_term, metrics.last_applied);
        // The last term with a working leader before Raft was slowed down.
        let mut slow_after = None;
        loop {
            let progress @ (term, applied) = progress_in(&metrics.borrow_watched());
            let working_term = applied.map_or(0, |entry| entry.leader_id.term).max(first_term);
            let last_good_term = slow_after.unwrap_or(working_term);
            // The election of the current term may still succeed.
            let failed_elections = term.saturating_sub(last_good_term + 1);
            self.time.back_off(failed_elections);
            if failed_elections == 0 {
                let Ok(()) = votes.changed().await else { return };
                continue;
            }
            slow_after = Some(last_good_term);
            let has_moved = metrics.wait_until(|metrics| progress_in(metrics) != progress);
            match tokio::time::timeout(SETTLED_AFTER, has_moved).await {
                Ok(Ok(_)) => {}
                Ok(Err(_)) => return,
                Err(_) if working_term == term => slow_after = None,
                Err(_) => {}
            }
        }
    }

    /// Sends a leader's heartbeats. They go by real time, because the followers have gone on counting if this node was
    /// paused.
    ///
    /// The timer of this loop also shows the pauses. A pause counts against the peers up to the moment at which that
    /// timer is due, so the timer is short while heartbeats are late.
    async fn keep_time(self: Arc<Self>, raft: Raft<Types, Storage>) {
        let mut next_heartbeat = tokio::time::Instant::now();
        loop {
            let last_contact = self.majority_responded_at().max(*self.leader_heard.lock());
            let is_late = last_contact.is_none_or(|at| self.time.of_peers() - at > HEARTBEAT_LATE_AFTER);
            let interval = if is_late { LATE_READING_INTERVAL } else { HEARTBEAT_INTERVAL };
            self.time.expect_readings(interval);
            let now = tokio::time::Instant::now();
            if now >= next_heartbeat {
                next_heartbeat = now + HEARTBEAT_INTERVAL;
                if raft.is_leader() {
                    // It fails only if Raft has stopped.
                    let _ = raft.trigger().heartbeat().await;
                }
            }
            sleep_until(next_heartbeat.min(now + interval)).await;
        }
    }

    async fn report_changes(self: Arc<Self>, raft: Raft<Types, Storage>) {
        let (mut metrics, mut known) = (raft.server_metrics(), None);
        while metrics.changed().await.is_ok() {
            let leader = metrics.borrow_watched().current_leader;
            if let Some(id) = leader.filter(|_| leader != known) {
                known = leader;
                (self.on_event)(Event::Change(format!(
                    "the controllers have a new leader: {}",
                    self.address_book().address(id)
                )));
            }
        }
        if let Err(cause) = &raft.metrics().borrow_watched().running_state {
            (self.on_event)(Event::Problem(format!(
                "the controller has stopped; fix the cause and restart this node: {cause}"
            )));
        }
    }
}

fn not_leader() -> Refusal {
    Refusal::new(
        response_code::CONTROLLER_NOT_LEADER,
        "this controller is not the leader, or reaches no majority of its peers",
    )
}

async fn as_leader<T, E>(limit: Duration, operation: impl Future<Output = Result<T, E>> + Send) -> Result<T, Refusal> {
    timeout(limit, operation).await.ok().and_then(Result::ok).ok_or_else(not_leader)
}
