//! The steps by which an operator's change of the peers is made. No I/O.
//!
//! Each step is a membership change of Raft, and is derived from the membership alone. So a change that is interrupted leaves a valid
//! cluster, and is continued by requesting it again.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::format::{Cluster, Greeting, Membership, Store};
use super::joining::{Greetings, Reform, may_join};

/// With fewer, one failure leaves neither a majority nor a second copy.
pub(super) const MIN_PEERS: usize = 3;
pub(super) const MAX_PEERS: usize = 15;

/// The body of `CONTROLLER_CHANGE_PEERS`. Addresses are those of name servers.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub enum PeerChange {
    /// A new peer.
    Add(String),
    /// A peer that has stopped.
    Remove(String),
    /// A peer that has stopped, and continues with its data elsewhere.
    Move {
        /// Its former address.
        from: String,
        /// Its new address.
        to: String,
    },
}

impl PeerChange {
    pub(super) fn addresses(&self) -> Vec<&String> {
        match self {
            Self::Add(address) | Self::Remove(address) => vec![address],
            Self::Move { from, to } => vec![from, to],
        }
    }
}

/// Why a change is not made now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Objection {
    /// The voters are being changed.
    InProgress,
    /// The node that is to join does not respond, or is still opening its store.
    NotStarted(String),
    /// The node that is to leave or move responds.
    NotStopped(String),
    NoMajorityLeft,
    Foreign(String),
    /// It has this cluster's data, but its replicas were forgotten.
    Removed(String),
    /// The node at the first address is the peer at the second.
    AlreadyPeer(String, String),
    NoSuchPeer(String),
    TooFew,
    TooMany,
}

impl Objection {
    /// Whether it ends when nodes are started or stopped.
    pub(super) fn is_temporary(&self) -> bool {
        use Objection::*;
        matches!(self, InProgress | NotStarted(_) | NotStopped(_) | NoMajorityLeft)
    }
}

/// What a leader knows when it is asked for a change.
pub(super) struct Planner<'a> {
    pub(super) cluster: &'a Cluster,
    /// With an address for every node.
    pub(super) membership: &'a Membership,
    /// Whether the log has these addresses.
    pub(super) is_recorded: bool,
    /// Of every peer, and of the addresses in the change.
    pub(super) greetings: &'a Greetings,
}

impl Planner<'_> {
    /// The next step; `None` if the change is made.
    pub(super) fn step(&self, change: &PeerChange) -> Result<Option<Reform>, Objection> {
        let peers = self.membership.addresses();
        match change {
            PeerChange::Add(address) if peers.contains(address) => return Ok(None),
            PeerChange::Remove(address) if !peers.contains(address) => return Ok(None),
            PeerChange::Move { from, to } if !peers.contains(from) && peers.contains(to) => return Ok(None),
            _ if self.membership.configs.len() > 1 => return Err(Objection::InProgress),
            PeerChange::Add(_) if peers.len() >= MAX_PEERS => return Err(Objection::TooMany),
            PeerChange::Move { from, .. } if !peers.contains(from) => return Err(Objection::NoSuchPeer(from.clone())),
            PeerChange::Move { to, .. } if peers.contains(to) => {
                return Err(Objection::AlreadyPeer(to.clone(), to.clone()));
            }
            _ => {}
        }
        let step = match change {
            PeerChange::Add(address) => Reform::AddLearner(self.newcomer(address)?.node, address.clone()),
            PeerChange::Remove(address) => self.remove(address)?,
            PeerChange::Move { from, to } => self.relocate(from, to)?,
        };
        let all = self.membership.nodes.keys().map(|id| (*id, self.membership.address(*id).to_owned()));
        Ok(Some(if self.is_recorded { step } else { Reform::SetAddresses(all.collect()) }))
    }

    fn greeting(&self, address: &str) -> Option<&Greeting> {
        self.greetings.get(address)?.as_ref()
    }

    fn started(&self, address: &str) -> Result<&Greeting, Objection> {
        let open = self.greeting(address).filter(|peer| peer.store != Store::Opening);
        open.ok_or_else(|| Objection::NotStarted(address.to_owned()))
    }

    fn newcomer(&self, address: &str) -> Result<&Greeting, Objection> {
        let peer = self.started(address)?;
        if !may_join(self.cluster, peer) {
            return Err(Objection::Foreign(address.to_owned()));
        }
        if self.membership.nodes.contains_key(&peer.node) {
            return Err(Objection::AlreadyPeer(address.to_owned(), self.membership.address(peer.node).to_owned()));
        }
        if peer.has_joined() {
            return Err(Objection::Removed(address.to_owned()));
        }
        Ok(peer)
    }

    fn remove(&self, address: &str) -> Result<Reform, Objection> {
        let (membership, voters) = (self.membership, &self.membership.configs[0]);
        let rest: BTreeSet<_> = voters.iter().copied().filter(|id| membership.address(*id) != address).collect();
        if rest.len() < MIN_PEERS.min(voters.len()) {
            let has_learners = membership.addresses().len() > MIN_PEERS;
            return Err(if has_learners { Objection::InProgress } else { Objection::TooFew });
        }
        let responds = |id: &&u64| self.greeting(membership.address(**id)).is_some_and(|peer| peer.node == **id);
        if rest.iter().filter(responds).count() * 2 <= voters.len() {
            return Err(Objection::NoMajorityLeft);
        }
        // If it went on running, it would serve routes that nobody updates.
        if self.greeting(address).is_some() {
            return Err(Objection::NotStopped(address.to_owned()));
        }
        let learner = membership.nodes_at(address).find(|id| !voters.contains(id));
        Ok(learner.map_or(Reform::SetVoters(rest), Reform::RemoveLearner))
    }

    /// If the node at `to` is a new one, the leader then replaces the voter as for any lost disk.
    fn relocate(&self, from: &str, to: &str) -> Result<Reform, Objection> {
        let has_data = |peer: &Greeting| {
            peer.cluster.as_ref() == Some(&self.cluster.id) && self.membership.address(peer.node) == from
        };
        let arrived = self.started(to).and_then(|peer| if has_data(peer) { Ok(peer) } else { self.newcomer(to) });
        match (arrived, self.greeting(from)) {
            (Err(objection), _) if !objection.is_temporary() => Err(objection),
            // One process may respond under two names.
            (arrived, Some(former)) if !arrived.as_ref().is_ok_and(|peer| peer.instance == former.instance) => {
                Err(Objection::NotStopped(from.to_owned()))
            }
            (Err(objection), _) => Err(objection),
            (Ok(_), _) => {
                Ok(Reform::SetAddresses(self.membership.nodes_at(from).map(|id| (id, to.to_owned())).collect()))
            }
        }
    }
}
