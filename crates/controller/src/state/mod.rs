//! The replicated state: replica groups with their masters and in-sync sets (`ReplicasInfoManager.java`).
//!
//! A change is validated when it is applied, so a decision that was based on an outdated state has no effect.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use rocketmq_codec::Refusal;
use rocketmq_codec::response_code::*;
use serde::{Deserialize, Serialize};

const FIRST_BROKER_ID: i64 = 1;
pub(crate) const MAX_GROUPS: usize = 1_000;
pub(crate) const MAX_REPLICAS: usize = 32;
pub(crate) const MAX_NAME_BYTES: usize = 255;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct State {
    /// By broker name.
    pub(crate) groups: BTreeMap<String, Group>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) cluster: String,
    pub(crate) replicas: BTreeMap<i64, Replica>,
    /// Ids are never reused.
    ids_granted: i64,
    pub(crate) master: Option<i64>,
    pub(crate) in_sync: BTreeSet<i64>,
    pub(crate) epochs: Epochs,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Epochs {
    pub(crate) master: i32,
    pub(crate) in_sync: i32,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Replica {
    pub(crate) address: String,
    check_code: String,
}

/// An entry of the Raft log.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Proposal {
    pub(crate) broker_name: String,
    pub(crate) change: Change,
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {:?}", self.broker_name, self.change)
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Change {
    GrantId {
        cluster: String,
        id: i64,
        check_code: String,
    },
    /// A broker has started.
    Register {
        id: i64,
        address: String,
    },
    Elect {
        id: i64,
        based_on: Epochs,
    },
    AlterInSync {
        master: i64,
        in_sync: BTreeSet<i64>,
        based_on: Epochs,
    },
    Remove {
        ids: BTreeSet<i64>,
        based_on: Epochs,
    },
}

/// A [`Refusal`] that can pass through Raft.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Rejection {
    code: i32,
    reason: String,
}

impl Rejection {
    pub(crate) fn about(self, broker_name: &str) -> Refusal {
        Refusal::new(self.code, format!("{broker_name}: {}", self.reason))
    }
}

/// The group after a change.
pub(crate) type Outcome = Result<Group, Rejection>;

pub(crate) fn require(holds: bool, code: i32, reason: &str) -> Result<(), Rejection> {
    if holds { Ok(()) } else { Err(Rejection { code, reason: reason.to_owned() }) }
}

impl State {
    /// A copy of a group; an unknown one has no replicas.
    pub(crate) fn group(&self, broker_name: &str) -> Group {
        self.groups.get(broker_name).cloned().unwrap_or_default()
    }

    /// What [`State::apply`] would return.
    pub(crate) fn preview(&self, Proposal { broker_name, change }: &Proposal) -> Outcome {
        let fits = self.groups.len() < MAX_GROUPS || self.groups.contains_key(broker_name);
        require(fits, CONTROLLER_INVALID_REQUEST, "the controller has too many replica groups")?;
        self.group(broker_name).changed(change.clone())
    }

    pub(crate) fn apply(&mut self, proposal: Proposal) -> Outcome {
        let group = self.preview(&proposal)?;
        if group.exists() {
            self.groups.insert(proposal.broker_name, group.clone());
        } else {
            self.groups.remove(&proposal.broker_name);
        }
        Ok(group)
    }
}

impl Group {
    pub(crate) fn exists(&self) -> bool {
        !self.replicas.is_empty()
    }

    pub(crate) fn next_id(&self) -> i64 {
        FIRST_BROKER_ID + self.ids_granted
    }

    pub(crate) fn master_address(&self) -> Option<String> {
        Some(self.replicas.get(&self.master?)?.address.clone())
    }

    fn changed(mut self, change: Change) -> Outcome {
        match change {
            Change::GrantId { cluster, id, check_code } => self.grant_id(cluster, id, check_code)?,
            Change::Register { id, address } => {
                require(
                    self.replicas.contains_key(&id),
                    CONTROLLER_BROKER_NEED_TO_BE_REGISTERED,
                    "the broker id is unknown",
                )?;
                self.replicas.entry(id).and_modify(|replica| replica.address = address);
                // A restarted master may have lost the end of its log. If it continued its epoch, as it does under Apache's
                // controller, its slaves could not tell that their logs differ from it.
                self.master.take_if(|master| *master == id);
            }
            Change::Elect { id, based_on } => {
                let is_current = based_on == self.epochs && self.replicas.contains_key(&id);
                require(is_current, CONTROLLER_ELECT_MASTER_FAILED, "the group changed during the election")?;
                self.master = Some(id);
                self.epochs.master += 1;
                self.set_in_sync([id].into());
            }
            Change::AlterInSync { master, in_sync, based_on } => self.alter_in_sync(master, in_sync, based_on)?,
            Change::Remove { ids, based_on } => self.remove(&ids, based_on)?,
        }
        Ok(self)
    }

    fn grant_id(&mut self, cluster: String, id: i64, check_code: String) -> Result<(), Rejection> {
        if self.replicas.get(&id).is_some_and(|replica| replica.check_code == check_code) {
            return Ok(());
        }
        require(id == self.next_id(), CONTROLLER_BROKER_ID_INVALID, "the broker id is not the next free one")?;
        require(
            !self.exists() || cluster == self.cluster,
            CONTROLLER_INVALID_REQUEST,
            "another cluster uses this broker name",
        )?;
        require(
            self.replicas.len() < MAX_REPLICAS,
            CONTROLLER_INVALID_REQUEST,
            "too many replicas; remove retired ones",
        )?;
        let address = check_code.split(';').next().unwrap_or_default().to_owned();
        self.replicas.insert(id, Replica { address, check_code });
        self.cluster = cluster;
        self.ids_granted += 1;
        Ok(())
    }

    fn alter_in_sync(&mut self, master: i64, in_sync: BTreeSet<i64>, based_on: Epochs) -> Result<(), Rejection> {
        require(self.master == Some(master), CONTROLLER_INVALID_MASTER, "the sender is not the master")?;
        require(based_on.master == self.epochs.master, CONTROLLER_FENCED_MASTER_EPOCH, "the master epoch is outdated")?;
        require(
            based_on == self.epochs,
            CONTROLLER_FENCED_SYNC_STATE_SET_EPOCH,
            "the epoch of the in-sync set is outdated",
        )?;
        require(
            in_sync.iter().all(|id| self.replicas.contains_key(id)),
            CONTROLLER_INVALID_REPLICAS,
            "a replica is unknown",
        )?;
        require(in_sync.contains(&master), CONTROLLER_ALTER_SYNC_STATE_SET_FAILED, "the in-sync set lacks the master")?;
        require(in_sync != self.in_sync, CONTROLLER_ALTER_SYNC_STATE_SET_FAILED, "the in-sync set is unchanged")?;
        self.set_in_sync(in_sync);
        Ok(())
    }

    fn remove(&mut self, ids: &BTreeSet<i64>, based_on: Epochs) -> Result<(), Rejection> {
        let code = CONTROLLER_INVALID_CLEAN_BROKER_METADATA;
        require(self.exists() && ids.iter().all(|id| self.replicas.contains_key(id)), code, "no such replica")?;
        require(based_on == self.epochs, code, "the group changed meanwhile; try again")?;
        self.replicas.retain(|id, _| !ids.contains(id));
        self.master.take_if(|master| ids.contains(master));
        if !self.in_sync.is_disjoint(ids) {
            self.set_in_sync(&self.in_sync - ids);
        }
        Ok(())
    }

    fn set_in_sync(&mut self, in_sync: BTreeSet<i64>) {
        self.in_sync = in_sync;
        self.epochs.in_sync += 1;
    }
}
