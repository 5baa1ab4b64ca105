//! The controller's files and messages. No type of openraft appears here, so an upgrade of it cannot change them.
//!
//! A field that the first format lacked is left out while it has its default. The files of every release are read, and
//! the messages of every release from the [floor](Level::FLOOR) on.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

use rocketmq_codec::level::Level;
use serde::{Deserialize, Serialize};

use crate::state::{Proposal, State};

/// The identity of a data directory in Raft. The id is random, but chosen so that `id % number_of_peers` is the node's
/// index in the list of peers, which holds until the peers are changed. In a directory from before clusters had ids,
/// the id is that index itself.
pub(crate) type NodeId = u64;

/// A place among the peers. Files and messages carry it, because it gives the addresses until the log has them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The index. In a message, the [`NodeId`] that it is meant for.
    pub(super) id: u64,
    pub(super) of: u64,
}

impl Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "peer {} of {}", self.id.checked_rem(self.of).unwrap_or(0) + 1, self.of)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct LeaderId {
    pub(super) term: u64,
    pub(super) node_id: NodeId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct LogId {
    pub(super) leader_id: LeaderId,
    pub(super) index: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Vote {
    pub(super) leader_id: LeaderId,
    pub(super) committed: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Membership {
    /// The voters: two sets during a change.
    pub(super) configs: Vec<BTreeSet<NodeId>>,
    /// Voters and learners.
    pub(super) nodes: BTreeMap<NodeId, Member>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Member {
    /// Of its name server. All members have one from the first change of the peers on, and none has before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<String>,
}

/// The addresses in a log, from the last membership that is known to be committed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Roster {
    /// That membership's entry, if it has addresses.
    pub(super) committed: Option<LogId>,
    /// With the last entry that lists the node.
    pub(super) nodes: BTreeMap<NodeId, (String, LogId)>,
}

impl Membership {
    pub(super) fn of(voters: BTreeSet<NodeId>) -> Self {
        Self { nodes: voters.iter().map(|id| (*id, Member::default())).collect(), configs: vec![voters] }
    }
}

/// The identity of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Cluster {
    pub(crate) id: String,
    /// Its ids before an operator recovered it from one node. Stores may still have them.
    pub(crate) former_ids: Vec<String>,
    /// By broker name, the end of the longest commit log that a founder had, until that group has had a master.
    pub(crate) seeds: BTreeMap<String, i64>,
    /// The broker name and replica id of the node that it was recovered from. The other stores of that group were declared lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) survivor: Option<(String, i64)>,
    /// The same for that node's other replica groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) further_survivors: Vec<(String, i64)>,
}

impl Cluster {
    pub(crate) fn survivor_of(&self, broker_name: &str) -> Option<i64> {
        self.survivor.iter().chain(&self.further_survivors).find(|(name, _)| name == broker_name).map(|(_, id)| *id)
    }

    pub(crate) fn has_had(&self, id: &str) -> bool {
        self.id == id || self.former_ids.iter().any(|former| former == id)
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) log_id: LogId,
    pub(super) payload: Payload,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Payload {
    Blank,
    Normal(Proposal),
    Membership(Membership),
    Cluster(Cluster),
}

/// The file `log`.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Log {
    pub(super) owner: Position,
    pub(super) vote: Option<Vote>,
    pub(super) purged: Option<LogId>,
    /// By index.
    pub(super) entries: BTreeMap<u64, Entry>,
    /// `None`: the position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) node: Option<NodeId>,
    /// The cluster that this directory belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cluster: Option<String>,
    /// See [`Step::Resume`](super::joining::Step::Resume).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) floor: Option<LogId>,
    /// When this very file was created, in nanoseconds since 1970. A copy of it was created at another time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) created: Option<u64>,
}

impl Log {
    pub(super) fn last_id(&self) -> Option<LogId> {
        self.entries.values().next_back().map(|entry| entry.log_id).or(self.purged)
    }
}

/// The state as of a log entry, and the file `snapshot`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Image {
    pub(super) meta: Meta,
    pub(crate) state: State,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<Cluster>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Meta {
    pub(super) last_log_id: Option<LogId>,
    pub(super) last_membership: StoredMembership,
    /// Always empty.
    pub(super) snapshot_id: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct StoredMembership {
    pub(super) log_id: Option<LogId>,
    pub(super) membership: Membership,
}

/// The body of a request between controllers.
#[derive(Serialize, Deserialize)]
pub(crate) struct Envelope {
    pub(super) to: Position,
    pub(super) message: Message,
    /// The sender's. 0.6.0 announces none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) level: Option<Level>,
    /// The sender's cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cluster: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) from: Option<Process>,
    /// The sender leads, but has lost its majority.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_cut_off: bool,
    /// The sender knows the receiver by its address, so positions mean nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) by_address: bool,
}

/// A running controller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Process {
    pub(super) index: u64,
    /// Random for each start.
    pub(super) instance: u64,
    /// Its id, and its address among the peers that it was started with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) node: Option<(NodeId, String)>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    /// The response is a [`Greeting`].
    Hello,
    PreVote(VoteRequest),
    Vote(VoteRequest),
    Append(AppendRequest),
    Snapshot(Vote, Image),
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct VoteRequest {
    pub(super) vote: Vote,
    pub(super) last_log_id: Option<LogId>,
    /// Always false.
    pub(super) leadership_transfer: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct VoteResponse {
    pub(super) vote: Vote,
    pub(super) vote_granted: bool,
    pub(super) last_log_id: Option<LogId>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct AppendRequest {
    pub(super) vote: Vote,
    pub(super) prev_log_id: Option<LogId>,
    pub(super) entries: Vec<Entry>,
    pub(super) leader_commit: Option<LogId>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum AppendResponse {
    Success,
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

#[derive(Serialize, Deserialize)]
pub(super) struct SnapshotResponse {
    pub(super) vote: Vote,
}

/// What a node has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Greeting {
    pub(super) node: NodeId,
    /// That of its [`Process`].
    pub(super) instance: u64,
    pub(super) cluster: Option<String>,
    pub(super) voted_for: LeaderId,
    pub(super) last_log_id: Option<LogId>,
    pub(super) store: Store,
    /// The process that asked is the one that this node reaches at the asker's address.
    pub(super) reaches_asker: bool,
    /// Always true. A leader of 0.6.0 changes no peers without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) can_change_peers: bool,
    #[serde(default, skip_serializing_if = "Roster::is_empty")]
    pub(super) roster: Roster,
}

/// The store of the broker in a controller's process, as it was at the start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Store {
    #[default]
    NoBroker,
    Opening,
    Open {
        broker_name: String,
        cluster: Option<String>,
        /// It has a cluster id, a replica id or epochs.
        was_replica: bool,
        replica_id: Option<i64>,
        log_end: i64,
        /// The log ends of the node's other replica groups that were no replicas, by broker name.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        further_ends: BTreeMap<String, i64>,
    },
}
