//! What a controller reports about itself.

use std::collections::BTreeMap;

use openraft::ServerState;
use serde::Serialize;

use super::Consensus;
use super::format::{NodeId, Store};
use super::start::RECOVERY;
use crate::state::Group;

/// The body of the response to `CONTROLLER_GET_STATUS`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "ControllerReport"))]
pub struct Status {
    cluster_id: Option<String>,
    /// Its position in `peers`, if it is among them.
    index: Option<usize>,
    peers: Vec<String>,
    /// The peers that have no vote yet, or whose directory is being replaced.
    joining: Vec<String>,
    /// The peers that it was started with.
    configured_peers: Vec<String>,
    /// The addresses of the brokers in its process.
    brokers: Vec<String>,
    /// `brokers` is not known yet.
    is_opening: bool,
    broker_names: Vec<String>,
    /// The addresses of the replicas, by the name of their group.
    replicas: BTreeMap<String, Vec<String>>,
    /// Whether `peers` is from the log.
    has_changed_peers: bool,
    state: RaftState,
    leader: Option<String>,
    has_quorum: bool,
    /// The cause, and what the operator can do.
    problem: Option<String>,
    /// Why brokers are refused.
    refusals: Vec<String>,
}

impl Status {
    pub(crate) fn votes(&self) -> bool {
        self.has_quorum && matches!(self.state, RaftState::Leader | RaftState::Follower)
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
enum RaftState {
    Leader,
    Follower,
    /// It has no vote yet.
    Learner,
    /// It has not started its Raft.
    Waiting,
    Failed,
}

impl Consensus {
    pub(crate) fn status(&self) -> Status {
        let (metrics, has_quorum) = (self.metrics(), self.has_quorum());
        let stopped = metrics.as_ref().and_then(|metrics| metrics.running_state.as_ref().err());
        let stopped = stopped.map(|cause| format!("the controller has stopped; restart this node: {cause}"));
        let (state, problem) = match (stopped.or_else(|| self.storage.failure()), &metrics) {
            (Some(failure), _) => (RaftState::Failed, Some(failure)),
            (None, None) => (RaftState::Waiting, self.waiting.borrow().clone()),
            (None, Some(metrics)) => {
                // The leader has not finished a change while the committed membership is a joint one.
                let configs = metrics.committed_membership_config.membership().get_joint_config();
                let is_behind = self.storage.log.get().floor > self.storage.log.get().last_id();
                let state = match metrics.state {
                    ServerState::Leader => RaftState::Leader,
                    ServerState::Learner => RaftState::Learner,
                    _ if is_behind || configs.iter().any(|voters| !voters.contains(&metrics.id)) => RaftState::Learner,
                    _ => RaftState::Follower,
                };
                (state, (!has_quorum).then(|| self.explain_lost_quorum()))
            }
        };
        let leader = metrics.and_then(|metrics| metrics.current_leader).filter(|_| has_quorum);
        let book = self.address_book();
        let (peers, located, node) = (book.peers(), book.located(), self.greeting().node);
        let votes = |id: NodeId| located.configs.iter().all(|voters| voters.contains(&id));
        let is_joining = |address: &&String| located.nodes_at(address).map(votes).reduce(|a, b| a && b) != Some(true);
        let addresses = |group: &Group| group.replicas.values().map(|replica| replica.address.clone()).collect();
        let replicas: BTreeMap<_, _> =
            self.storage.read(|state| state.groups.iter().map(|(name, it)| (name.clone(), addresses(it))).collect());
        Status {
            cluster_id: self.storage.cluster_id(),
            index: peers.iter().position(|address| *address == book.address(node)),
            joining: peers.iter().filter(is_joining).cloned().collect(),
            peers,
            is_opening: *self.store.lock() == Store::Opening,
            broker_names: replicas.keys().cloned().collect(),
            replicas,
            has_changed_peers: book.is_recorded(),
            configured_peers: self.configured.clone(),
            brokers: self.brokers.lock().values().map(|(address, _)| address.clone()).collect(),
            state,
            leader: leader.map(|id| book.address(id)),
            has_quorum,
            problem,
            refusals: self.refusals.reasons(),
        }
    }

    fn explain_lost_quorum(&self) -> String {
        let (book, failing) = (self.address_book(), self.peers.failing.lock());
        let causes: String =
            failing.iter().map(|(id, fault)| format!("; {}: {}", book.address(*id), fault.cause)).collect();
        format!("the controller reaches no majority of its peers{causes}. Start or reconnect them. {RECOVERY}")
    }
}
