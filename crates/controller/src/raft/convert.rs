//! Between the types of `format` and those of openraft.

use std::fmt::{self, Display};

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use openraft::type_config::alias::{EntryOf, LeaderIdOf, LogIdOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::{EntryPayload, SnapshotMeta, raft};

use super::format::*;
use super::runtime::Runtime;
use crate::state::{Outcome, Proposal};

openraft::declare_raft_types!(pub(crate) Types: D = Command, R = Option<Outcome>, Node = Member, AsyncRuntime = Runtime);

/// What a leader can propose.
#[derive(Debug, Clone)]
pub(crate) enum Command {
    Group(Proposal),
    Cluster(Cluster),
}

impl Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group(proposal) => proposal.fmt(f),
            Self::Cluster(cluster) => write!(f, "cluster {}", cluster.id),
        }
    }
}

/// A type of `format` that has a counterpart in openraft.
pub(super) trait Convert {
    type Raft;
    fn into_raft(self) -> Self::Raft;
    fn from_raft(raft: Self::Raft) -> Self;
}

impl<T: Convert> Convert for Option<T> {
    type Raft = Option<T::Raft>;

    fn into_raft(self) -> Self::Raft {
        self.map(T::into_raft)
    }

    fn from_raft(raft: Self::Raft) -> Self {
        raft.map(T::from_raft)
    }
}

impl Convert for LeaderId {
    type Raft = LeaderIdOf<Types>;

    fn into_raft(self) -> Self::Raft {
        Self::Raft { term: self.term, node_id: self.node_id }
    }

    fn from_raft(raft: Self::Raft) -> Self {
        Self { term: raft.term, node_id: raft.node_id }
    }
}

impl Convert for LogId {
    type Raft = LogIdOf<Types>;

    fn into_raft(self) -> Self::Raft {
        Self::Raft::new(self.leader_id.into_raft(), self.index)
    }

    fn from_raft(raft: Self::Raft) -> Self {
        Self { leader_id: LeaderId::from_raft(raft.leader_id), index: raft.index }
    }
}

impl Convert for Vote {
    type Raft = VoteOf<Types>;

    fn into_raft(self) -> Self::Raft {
        Self::Raft { leader_id: self.leader_id.into_raft(), committed: self.committed }
    }

    fn from_raft(raft: Self::Raft) -> Self {
        Self { leader_id: LeaderId::from_raft(raft.leader_id), committed: raft.committed }
    }
}

impl Convert for Membership {
    type Raft = openraft::Membership<NodeId, Member>;

    fn into_raft(self) -> Self::Raft {
        // Only the membership of an empty log is invalid.
        Self::Raft::new(self.configs.clone(), self.nodes.clone())
            .unwrap_or_else(|_| Self::Raft::new_with_defaults(self.configs, self.nodes.into_keys()))
    }

    fn from_raft(raft: Self::Raft) -> Self {
        Self {
            configs: raft.get_joint_config().clone(),
            nodes: raft.nodes().map(|(id, member)| (*id, member.clone())).collect(),
        }
    }
}

impl Convert for StoredMembership {
    type Raft = StoredMembershipOf<Types>;

    fn into_raft(self) -> Self::Raft {
        Self::Raft::new(self.log_id.into_raft(), self.membership.into_raft())
    }

    fn from_raft(raft: Self::Raft) -> Self {
        Self { log_id: Convert::from_raft(*raft.log_id()), membership: Convert::from_raft(raft.membership().clone()) }
    }
}

impl Convert for Entry {
    type Raft = EntryOf<Types>;

    fn into_raft(self) -> Self::Raft {
        let payload = match self.payload {
            Payload::Blank => EntryPayload::Blank,
            Payload::Normal(proposal) => EntryPayload::Normal(Command::Group(proposal)),
            Payload::Cluster(cluster) => EntryPayload::Normal(Command::Cluster(cluster)),
            Payload::Membership(membership) => EntryPayload::Membership(membership.into_raft()),
        };
        Self::Raft { log_id: self.log_id.into_raft(), payload }
    }

    fn from_raft(raft: Self::Raft) -> Self {
        let payload = match raft.payload {
            EntryPayload::Blank => Payload::Blank,
            EntryPayload::Normal(Command::Group(proposal)) => Payload::Normal(proposal),
            EntryPayload::Normal(Command::Cluster(cluster)) => Payload::Cluster(cluster),
            EntryPayload::Membership(membership) => Payload::Membership(Convert::from_raft(membership)),
        };
        Self { log_id: Convert::from_raft(raft.log_id), payload }
    }
}

impl Convert for Image {
    type Raft = SnapshotOf<Types, Image>;

    fn into_raft(self) -> Self::Raft {
        let Meta { last_log_id, last_membership, .. } = self.meta.clone();
        let meta = SnapshotMeta { last_log_id: last_log_id.into_raft(), last_membership: last_membership.into_raft() };
        Self::Raft { meta, snapshot: self }
    }

    fn from_raft(raft: Self::Raft) -> Self {
        raft.snapshot
    }
}

impl Convert for VoteRequest {
    type Raft = raft::VoteRequest<Types>;

    fn into_raft(self) -> Self::Raft {
        Self::Raft::new(self.vote.into_raft(), self.last_log_id.into_raft())
    }

    fn from_raft(raft: Self::Raft) -> Self {
        Self {
            vote: Convert::from_raft(raft.vote),
            last_log_id: Convert::from_raft(raft.last_log_id),
            ..Self::default()
        }
    }
}

impl Convert for VoteResponse {
    type Raft = raft::VoteResponse<Types>;

    fn into_raft(self) -> Self::Raft {
        Self::Raft::new(self.vote.into_raft(), self.last_log_id.into_raft(), self.vote_granted)
    }

    fn from_raft(raft: Self::Raft) -> Self {
        Self {
            vote: Convert::from_raft(raft.vote),
            vote_granted: raft.vote_granted,
            last_log_id: Convert::from_raft(raft.last_log_id),
        }
    }
}

impl Convert for AppendRequest {
    type Raft = AppendEntriesRequest<Types>;

    fn into_raft(self) -> Self::Raft {
        Self::Raft {
            vote: self.vote.into_raft(),
            prev_log_id: self.prev_log_id.into_raft(),
            entries: self.entries.into_iter().map(Entry::into_raft).collect(),
            leader_commit: self.leader_commit.into_raft(),
        }
    }

    fn from_raft(raft: Self::Raft) -> Self {
        Self {
            vote: Convert::from_raft(raft.vote),
            prev_log_id: Convert::from_raft(raft.prev_log_id),
            entries: raft.entries.into_iter().map(Entry::from_raft).collect(),
            leader_commit: Convert::from_raft(raft.leader_commit),
        }
    }
}

impl AppendRequest {
    /// The entry up to which the receiver has the leader's log if it takes the whole request.
    pub(super) fn last_log_id(&self) -> Option<LogId> {
        self.entries.last().map(|entry| entry.log_id).or(self.prev_log_id)
    }
}

impl AppendResponse {
    /// The message leaves out what the request says: the entry `previous` to its entries, and the `last` one. Returns
    /// `None` for a response that does not fit them.
    pub(super) fn into_raft(self, previous: Option<LogId>, last: Option<LogId>) -> Option<AppendResult<Types>> {
        Some(match self {
            Self::Success => Ok(last.into_raft()),
            Self::PartialSuccess(taken) if (previous..=last).contains(&taken) => Ok(taken.into_raft()),
            Self::PartialSuccess(_) => return None,
            // Without a hint the leader finds the common entry by a search, which is quick in so short a log.
            Self::Conflict => Err(AppendError::Conflict { log_id: previous?.into_raft(), hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote.into_raft())),
        })
    }

    /// openraft takes a request whole or not at all.
    pub(super) fn from_raft(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(Convert::from_raft(vote)),
        }
    }
}

impl Convert for SnapshotResponse {
    type Raft = raft::SnapshotResponse<Types>;

    fn into_raft(self) -> Self::Raft {
        Self::Raft::new(self.vote.into_raft())
    }

    fn from_raft(raft: Self::Raft) -> Self {
        Self { vote: Convert::from_raft(raft.vote) }
    }
}
