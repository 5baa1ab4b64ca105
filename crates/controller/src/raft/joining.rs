//! Who founds, joins and votes in a cluster. No I/O.
//!
//! Raft is safe only while no node forgets a vote or an entry. So an empty directory is a new node with a random id, which the leader
//! adds as a learner, and a directory that was restored from a copy first learns from all peers what it may have forgotten.

use std::collections::{BTreeMap, BTreeSet};

use super::format::{Cluster, Greeting, LeaderId, LogId, Member, Membership, NodeId, Store};
use super::roster::AddressBook;

/// By address. `None` for a peer that did not respond.
pub(super) type Greetings = BTreeMap<String, Option<Greeting>>;

/// A node that does not run Raft yet.
pub(super) struct Candidate<'a> {
    /// The peers that it was started with, and its position among them.
    pub(super) peers: &'a [String],
    pub(super) index: usize,
    pub(super) book: &'a AddressBook,
    /// With its own. It may lack some that are needed, and have others.
    pub(super) greetings: &'a Greetings,
    /// Its directory is a copy, and so may be older than what it has told its peers.
    pub(super) is_copy: bool,
    /// The operator has declared the data of all other nodes lost.
    pub(super) recovers: bool,
}

/// How a node gets to run Raft.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Run,
    Found {
        voters: BTreeSet<NodeId>,
        seeds: BTreeMap<String, i64>,
    },
    /// Runs as a node that may have voted and stored entries before. Whatever it confirmed then is known to one of its
    /// peers, so it takes on their highest vote, and supports no candidate, not even itself, whose log ends before
    /// `floor`.
    Resume {
        voted_for: LeaderId,
        floor: Option<LogId>,
    },
    /// Continues as the only voter, under a new cluster id.
    Recover(Membership),
    Wait(Obstacle),
}

/// Why a node waits, with the address of the peer that is the cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// Founding needs this peer's response.
    UnknownPeer(String),
    /// It is for the first peer to found the cluster.
    Founder,
    /// There is a cluster, whose leader has to add this node.
    PeerHasCluster(String),
    /// This store was a replica, but no controller has data.
    StoreHasCluster(String),
    /// A copy needs this peer's response, and the peer has to reach it.
    CopyNeedsPeer(String),
    /// This peer is empty or of another cluster, so it cannot tell a copy what it has forgotten.
    CopyNeedsData(String),
    /// Recovery needs this peer to run, with an empty directory.
    RecoveryNeedsEmpty(String),
    /// This member is not among the peers, and has data or no successor. It could be part of a second majority.
    RecoveryNeedsReplacement(String),
    NothingToRecover,
}

impl Greeting {
    pub(super) fn has_joined(&self) -> bool {
        self.cluster.is_some() || self.last_log_id.is_some()
    }
}

impl Candidate<'_> {
    pub(super) fn step(&self, own: &Greeting) -> Step {
        let step = match (own.has_joined(), self.recovers) {
            (false, true) => Err(Obstacle::NothingToRecover),
            (true, true) => self.recover(own),
            (true, false) if self.is_copy => self.resume(own),
            (true, false) => Ok(Step::Run),
            (false, false) => self.found_or_join(own),
        };
        step.unwrap_or_else(Step::Wait)
    }

    fn greeting(&self, address: &str) -> Option<&Greeting> {
        self.greetings.get(address)?.as_ref()
    }

    /// Fails with the first other node that did not respond, or for which `holds` does not.
    fn each_of(
        &self,
        addresses: &[String],
        holds: impl Fn(&Greeting) -> bool,
        obstacle: fn(String) -> Obstacle,
    ) -> Result<(), Obstacle> {
        let mut others = addresses.iter().filter(|address| **address != self.peers[self.index]);
        let failed = others.find(|address| !self.greeting(address).is_some_and(&holds));
        failed.map_or(Ok(()), |address| Err(obstacle(address.clone())))
    }

    fn find(&self, is_meant: impl Fn(&Greeting) -> bool) -> Option<String> {
        self.peers.iter().find(|address| self.greeting(address).is_some_and(&is_meant)).cloned()
    }

    fn recover(&self, own: &Greeting) -> Result<Step, Obstacle> {
        let has_no_replica = |store: &Store| matches!(store, Store::NoBroker | Store::Open { was_replica: false, .. });
        let is_empty = |peer: &Greeting| !peer.has_joined() && has_no_replica(&peer.store);
        let members = self.book.peers();
        let runs =
            |address: &str| self.greeting(address).is_some_and(|peer| peer.has_joined() && peer.node != own.node);
        let mut unlisted = members.iter().filter(|address| !self.peers.contains(address));
        if let Some(address) = unlisted.find(|address| self.peers.len() < members.len() || runs(address)) {
            return Err(Obstacle::RecoveryNeedsReplacement(address.clone()));
        }
        self.each_of(self.peers, is_empty, Obstacle::RecoveryNeedsEmpty)?;
        if own.store == Store::Opening {
            return Err(Obstacle::UnknownPeer(self.peers[self.index].clone()));
        }
        let mut membership = Membership::of([own.node].into());
        if self.book.is_recorded() {
            let member =
                |address: &String| Some((self.greeting(address)?.node, Member { address: Some(address.clone()) }));
            membership.nodes.extend(self.peers.iter().filter_map(member));
        }
        Ok(Step::Recover(membership))
    }

    fn resume(&self, own: &Greeting) -> Result<Step, Obstacle> {
        // During an upgrade, some nodes have the cluster's id before others.
        let is_foreign =
            |peer: &Greeting| own.cluster.is_some() && peer.cluster.is_some() && own.cluster != peer.cluster;
        let heard: Vec<_> = self.greetings.values().flatten().filter(|peer| !is_foreign(peer)).collect();
        let witnesses = Vec::from_iter(self.book.witnesses(&heard));
        self.each_of(&witnesses, |peer| peer.reaches_asker, Obstacle::CopyNeedsPeer)?;
        self.each_of(&witnesses, |peer| peer.last_log_id.is_some() && !is_foreign(peer), Obstacle::CopyNeedsData)?;
        let all = || witnesses.iter().filter_map(|address| self.greeting(address)).chain([own]);
        let voted_for = all().map(|peer| peer.voted_for).max().unwrap_or_default();
        Ok(Step::Resume { voted_for, floor: all().filter_map(|peer| peer.last_log_id).max() })
    }

    fn found_or_join(&self, own: &Greeting) -> Result<Step, Obstacle> {
        if let Some(address) = self.find(Greeting::has_joined) {
            return Err(Obstacle::PeerHasCluster(address));
        }
        if let Some(address) = self.find(|peer| matches!(peer.store, Store::Open { was_replica: true, .. })) {
            return Err(Obstacle::StoreHasCluster(address));
        }
        // A silent peer may have the only copy of everything.
        let is_open = |peer: &Greeting| peer.store != Store::Opening;
        self.each_of(self.peers, is_open, Obstacle::UnknownPeer)?;
        if self.index != 0 || own.store == Store::Opening {
            return Err(Obstacle::Founder);
        }
        let (founders, mut seeds) =
            (|| self.peers.iter().filter_map(|address| self.greeting(address)), BTreeMap::new());
        for peer in founders() {
            let Store::Open { broker_name, log_end, further_ends, .. } = &peer.store else { continue };
            for (name, log_end) in further_ends.iter().chain([(broker_name, log_end)]).filter(|(_, end)| **end > 0) {
                let longest = seeds.entry(name.clone()).or_default();
                *longest = (*log_end).max(*longest);
            }
        }
        Ok(Step::Found { voters: founders().map(|peer| peer.node).collect(), seeds })
    }
}

/// What a node does with a message of Raft.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reception {
    Handle,
    /// Binds this empty directory to the sender's cluster, and then handles it.
    Join(String),
    OtherCluster,
    /// It is meant for a directory that was at this address before.
    OtherNode,
}

/// `to` and `cluster` are the message's.
pub(super) fn reception(own: &Greeting, to: NodeId, cluster: Option<&str>) -> Reception {
    match (own.cluster.as_deref(), cluster) {
        (Some(own), other) if other != Some(own) => Reception::OtherCluster,
        _ if to != own.node => Reception::OtherNode,
        // The sender can know the random id only from a greeting.
        (None, Some(cluster)) if !own.has_joined() => Reception::Join(cluster.to_owned()),
        _ => Reception::Handle,
    }
}

/// Whether a node with this `floor` may ask for or grant a vote for a log that ends at `last_log_id`.
pub(super) fn may_support(floor: Option<LogId>, last_log_id: Option<LogId>) -> bool {
    last_log_id >= floor
}

/// What a leader does about its peers.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reform {
    /// Gives an id to a cluster whose data is from before 0.4.0. Every peer has to respond, so none still runs that
    /// release.
    Identify,
    AddLearner(NodeId, String),
    RemoveLearner(NodeId),
    SetVoters(BTreeSet<NodeId>),
    SetAddresses(BTreeMap<NodeId, String>),
}

/// `membership` has an address for every node, and `greetings` are those of all peers. `has_caught_up` tells whether a learner has
/// every committed entry.
pub(super) fn reform(
    cluster: Option<&Cluster>,
    membership: &Membership,
    greetings: &Greetings,
    has_caught_up: impl Fn(NodeId) -> bool,
) -> Option<Reform> {
    let Some(cluster) = cluster else {
        return greetings.values().all(Option::is_some).then_some(Reform::Identify);
    };
    let voters = membership.configs.last()?;
    if membership.configs.len() > 1 {
        // Completes the change of an earlier leader.
        return Some(Reform::SetVoters(voters.clone()));
    }
    for &learner in membership.nodes.keys().filter(|id| !voters.contains(id)) {
        let address = membership.address(learner);
        match greetings.get(address).and_then(Option::as_ref) {
            // The last node at an address stays, because the address would cease to be a peer.
            Some(peer) if peer.node != learner && membership.nodes_at(address).count() > 1 => {
                return Some(Reform::RemoveLearner(learner));
            }
            Some(peer) if peer.node == learner && has_caught_up(learner) => {
                let others = voters.iter().copied().filter(|id| membership.address(*id) != address);
                return Some(Reform::SetVoters(others.chain([learner]).collect()));
            }
            _ => {}
        }
    }
    let mut peers = greetings.iter().filter_map(|(address, peer)| Some((address, peer.as_ref()?)));
    peers
        .find(|(_, peer)| !membership.nodes.contains_key(&peer.node) && may_join(cluster, peer))
        .map(|(address, peer)| Reform::AddLearner(peer.node, address.clone()))
}

pub(super) fn may_join(cluster: &Cluster, peer: &Greeting) -> bool {
    match (&peer.cluster, &peer.store) {
        (Some(id), _) => *id == cluster.id,
        (None, Store::Opening) => false,
        (None, Store::Open { cluster: Some(id), .. }) if !cluster.has_had(id) => false,
        (None, _) => !peer.has_joined(),
    }
}
