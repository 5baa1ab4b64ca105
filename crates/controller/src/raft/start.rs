//! Carries out what `joining` decides: gets this node into a cluster, and as leader its peers.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::{ChangeMembers, EmptyNode, Raft};
use rocketmq_codec::response_code::CONTROLLER_INVALID_REQUEST;
use tokio::time::{sleep, timeout};

use super::convert::{Command, Convert, Types};
use super::format::*;
use super::joining::{Candidate, Obstacle, Reform, Step, reform};
use super::network::{Fault, TIMEOUT};
use super::storage::Storage;
use super::{Consensus, WRITE_TIMEOUT, random};

const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Shorter waits are part of every first start.
const REPORT_AFTER: Duration = Duration::from_secs(2);

impl Consensus {
    pub(super) fn greeting(&self) -> Greeting {
        let log = self.storage.log.get();
        Greeting {
            node: log.node.unwrap_or(self.position.id),
            instance: Some(self.process.instance),
            cluster: log.cluster.clone(),
            voted_for: log.vote.unwrap_or_default().leader_id,
            last_log_id: log.last_id(),
            store: self.store.lock().clone(),
            reaches_asker: false,
        }
    }

    /// By position, with this node's own.
    async fn greet_all(&self, from: Option<Process>) -> Vec<Result<Greeting, Fault>> {
        let greet = async |index| match index == self.position.id {
            true => Ok(self.greeting()),
            false => self.peers.greet(index, from, TIMEOUT).await,
        };
        join_all((0..self.position.of).map(greet)).await
    }

    /// `responses` may be empty, to see whether this node needs any.
    pub(super) fn next_step(&self, responses: &[Result<Greeting, Fault>]) -> Step {
        let (own, index) = (self.greeting(), self.position.id as usize);
        let mut greetings: Vec<_> = responses.iter().map(|response| response.clone().ok()).collect();
        greetings.resize(self.peers.addresses.len(), None);
        greetings[index] = Some(own.clone());
        // A directory that cannot be read shows in the next write.
        let recovers = self.storage.fs.exists(&self.storage.recovery_marker).unwrap_or(false);
        Candidate { index, greetings: &greetings, is_copy: self.storage.is_copy, recovers }.step(&own)
    }

    /// Waits until this node may run Raft, and starts it.
    pub(super) async fn join(self: Arc<Self>) {
        if let Err(cause) = self.try_join().await {
            let problem = format!("the controller cannot start; fix the cause and restart this node: {cause}");
            self.waiting.send_replace(Some(problem.clone()));
            (self.on_event)(problem);
        }
    }

    async fn try_join(self: &Arc<Self>) -> io::Result<()> {
        let (started, mut reported, mut invitation) = (Instant::now(), None, self.invitation.subscribe());
        invitation.mark_changed();
        let mut pause = Duration::ZERO;
        loop {
            let poll = async {
                sleep(pause).await;
                self.greet_all(Some(self.process)).await
            };
            let responses = tokio::select! {
                responses = poll => responses,
                _ = invitation.changed() => {
                    let Some(cluster) = invitation.borrow().clone() else { continue };
                    (self.on_event)(format!("the controller joins cluster {cluster}"));
                    self.storage.log.update(move |log| log.cluster = Some(cluster.clone())).await;
                    return self.run().await.map(drop);
                }
            };
            match self.next_step(&responses) {
                Step::Wait(obstacle) => {
                    let problem = self.explain(obstacle, &responses);
                    if started.elapsed() >= REPORT_AFTER && reported.replace(obstacle) != Some(obstacle) {
                        (self.on_event)(problem.clone());
                    }
                    self.waiting.send_replace(Some(problem));
                }
                step => return self.take(step).await,
            }
            pause = (started.elapsed() / 10).clamp(FIRST_POLL_INTERVAL, POLL_INTERVAL);
        }
    }

    async fn take(self: &Arc<Self>, step: Step) -> io::Result<()> {
        let own = self.greeting();
        let (voters, cluster) = match step {
            Step::Run | Step::Wait(_) => return self.run().await.map(drop),
            Step::Resume { node, voted_for, floor } => {
                debug_assert!(voted_for >= own.voted_for && floor >= own.last_log_id);
                let vote = Some(Vote { leader_id: voted_for, committed: false });
                self.storage.log.update(move |log| (log.node, log.vote, log.floor) = (Some(node), vote, floor)).await;
                (self.on_event)("the controller has heard from all peers, and rejoins them".to_owned());
                return self.run().await.map(drop);
            }
            Step::Found { voters, seeds } => {
                debug_assert!(!own.has_joined() && voters.len() as u64 == self.position.of);
                let id = new_cluster_id();
                (self.on_event)(format!("the controller founds cluster {id}"));
                (voters, Cluster { id, seeds, ..Cluster::default() })
            }
            Step::Recover => {
                // A new id, so that the lost directories cannot overrule this one if they turn up again.
                let mut cluster = self.storage.latest_cluster().unwrap_or_default();
                let former = std::mem::replace(&mut cluster.id, new_cluster_id());
                cluster.former_ids.extend(Some(former).filter(|id| !id.is_empty()));
                cluster.survivor = match &own.store {
                    Store::Open { broker_name, replica_id: Some(id), .. } => Some((broker_name.clone(), *id)),
                    _ => None,
                };
                (self.on_event)(format!("the controller recovers from its own data, as cluster {}", cluster.id));
                ([own.node].into(), cluster)
            }
        };
        self.storage
            .log
            .update(move |log| begin_cluster(log, own.node, Membership::of(voters.clone()), &cluster))
            .await;
        if self.storage.fs.exists(&self.storage.recovery_marker)? {
            self.storage.fs.remove_file(&self.storage.recovery_marker)?;
            self.storage.fs.sync_dir(self.storage.recovery_marker.parent().unwrap_or(&self.storage.recovery_marker))?;
        }
        self.run().await?.trigger().elect(false).await.map_err(io::Error::other)
    }

    fn explain(&self, obstacle: Obstacle, responses: &[Result<Greeting, Fault>]) -> String {
        let (at, marker) = (|index: usize| &self.peers.addresses[index], self.storage.recovery_marker.display());
        let silent = |index: usize| match &responses[index] {
            Err(fault) => format!("{} ({})", at(index), fault.cause),
            Ok(Greeting { instance: None, .. }) => format!("{}, which runs an earlier release", at(index)),
            Ok(Greeting { store: Store::Opening, .. }) => format!("{}, which is opening its store", at(index)),
            Ok(_) => format!("{}, which does not reach this node at its address in the peers", at(index)),
        };
        let mut faults = responses.iter().filter_map(|response| response.as_ref().err());
        if let Some(fault) = faults.find(|fault| fault.code == Some(CONTROLLER_INVALID_REQUEST)) {
            return format!("the controller is refused: {}", fault.cause);
        }
        let why = match obstacle {
            Obstacle::UnknownPeer(index) => format!(
                "its directory is empty, and a new cluster needs every peer, also {}. If this is not the first start, check that \
                 the data directory is mounted",
                silent(index)
            ),
            Obstacle::Founder => format!("its directory is empty, and {} has not founded the cluster yet", at(0)),
            Obstacle::PeerHasCluster(index) => format!(
                "its directory is empty, and no majority of the cluster of {} has added it yet. Check that the data directory is \
                 mounted and that the other nodes run. {RECOVERY}",
                at(index)
            ),
            Obstacle::StoreHasCluster(index) => format!(
                "no controller has data, but the store at {} was a replica in a cluster. Restore the controllers' directories; or, \
                 to found a new cluster with its messages, delete clusterIdentity*, brokerIdentity* and epochFileCheckpoint* \
                 there and restart that node",
                at(index)
            ),
            Obstacle::CopyNeedsPeer(index) => {
                format!("its directory is a copy and may be outdated, so it needs every peer, also {}", silent(index))
            }
            Obstacle::CopyNeedsData(index) => format!(
                "its directory is a copy and may be outdated, and {} has no data of this cluster. Restore that node too. {RECOVERY}",
                at(index)
            ),
            Obstacle::RecoveryNeedsEmpty(index) => format!(
                "{marker} exists, so every other peer must run with an empty directory, also {}. If a store there has newer \
                 messages, found a new cluster from that store instead. Delete the file to start normally",
                at(index)
            ),
            Obstacle::NothingToRecover => format!("{marker} exists, but this node has no data; delete the file"),
        };
        format!("the controller waits: {why}")
    }

    /// While this node leads, records the upgrade and replaces the voters whose directories have been replaced.
    pub(super) async fn tend_members(self: Arc<Self>, raft: Raft<Types, Storage>) {
        loop {
            let membership = membership_of(&raft);
            self.peers.failing.lock().retain(|id, _| membership.nodes.contains_key(id));
            let is_whole = self.storage.cluster().is_some()
                && self.peers.failing.lock().is_empty()
                && membership.configs.iter().map(|voters| voters.len() as u64).eq([self.position.of])
                && membership.nodes.len() as u64 == self.position.of;
            // A failure means that the leader or a peer has changed. The next round starts over.
            if is_whole || !raft.is_leader() || self.reform_once(&raft).await.is_none() {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    async fn reform_once(&self, raft: &Raft<Types, Storage>) -> Option<()> {
        let greetings: Vec<_> = self.greet_all(None).await.into_iter().map(Result::ok).collect();
        let decide = || {
            let committed = raft.metrics().borrow_watched().last_applied;
            let has_caught_up = |id| self.matched(id) >= Convert::from_raft(committed);
            reform(self.storage.cluster().as_ref(), &membership_of(raft), &greetings, has_caught_up)
        };
        decide()?;
        self.confirm_leadership().await.ok()?;
        let change = match decide()? {
            Reform::Identify => {
                let id = self.storage.cluster_id().unwrap_or_else(new_cluster_id);
                let write = raft.client_write(Command::Cluster(Cluster { id, ..Cluster::default() }));
                timeout(WRITE_TIMEOUT, write).await.ok()?.ok()?;
                (self.on_event)(format!("all controllers are upgraded; the cluster is {}", self.storage.cluster()?.id));
                return Some(());
            }
            Reform::AddLearner(id) => ChangeMembers::AddNodes([(id, EmptyNode::default())].into()),
            Reform::RemoveLearner(id) => ChangeMembers::RemoveNodes([id].into()),
            Reform::SetVoters(voters) => ChangeMembers::ReplaceAllVoters(voters),
        };
        debug_assert!(self.is_upgraded(), "an earlier release knows nodes only by their positions");
        let before = membership_of(raft);
        timeout(WRITE_TIMEOUT, raft.change_membership(change, false)).await.ok()?.ok()?;
        for id in membership_of(raft).configs.last()?.difference(before.configs.first()?) {
            (self.on_event)(format!("the controller at {} has caught up, and votes", self.peers.address(*id)));
        }
        Some(())
    }
}

/// The operator's way out when a majority has lost its data.
pub(super) const RECOVERY: &str = "If the data of a majority is lost for good, stop the node with the newest data, create the file \
    `recover` in its controller directory and start it, while the others run with empty directories";

fn membership_of(raft: &Raft<Types, Storage>) -> Membership {
    Membership::from_raft(raft.metrics().borrow_watched().membership_config.membership().clone())
}

fn new_cluster_id() -> String {
    format!("{:016x}", random())
}

/// Appends what a leader of a new term would have. It is one write, so that no crash leaves a cluster half founded.
fn begin_cluster(log: &mut Log, node_id: NodeId, membership: Membership, cluster: &Cluster) {
    let last = log.last_id();
    let term = log.vote.map(|vote| vote.leader_id.term).max(last.map(|last| last.leader_id.term)).unwrap_or(0) + 1;
    let leader_id = LeaderId { term, node_id };
    let payloads = [Payload::Membership(membership), Payload::Cluster(cluster.clone())];
    for (index, payload) in (last.map_or(0, |last| last.index + 1)..).zip(payloads) {
        log.entries.insert(index, Entry { log_id: LogId { leader_id, index }, payload });
    }
    (log.vote, log.cluster, log.floor) = (Some(Vote { leader_id, committed: false }), Some(cluster.id.clone()), None);
}
