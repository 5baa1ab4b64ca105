//! The replicated state: replica groups with their masters and in-sync sets (`ReplicasInfoManager.java`).
//!
//! As in Kafka's KIP-966, a group lists three kinds of replicas:
//!
//! - The *in-sync set* is the master and the slaves that it waits for. An election reduces it to the winner, and only
//!   the master of the current epoch can add to it.
//! - A replica is *eligible* from when it leaves the set until the master reports a set that is large enough. The
//!   master confirms nothing meanwhile.
//! - A replica of either kind becomes *unverified* when it registers with a log that may have lost its end.
//!
//! The first two kinds are *complete*: they have every confirmed message. While any replica is complete, no other is
//! elected.
//!
//! Each election increments the *master epoch*, and each change of the lists the *in-sync epoch*. A change names the
//! epochs that it is based on, and is validated when it is applied, so a decision on an outdated state has no effect.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use rocketmq_codec::Refusal;
use rocketmq_codec::body::SyncStateSet;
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
    /// Replicas outside the set that have every confirmed message.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) eligible: BTreeSet<i64>,
    /// Replicas that were in sync or eligible until they restarted with a log that may be shorter.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) unverified: BTreeSet<i64>,
    pub(crate) epochs: Epochs,
    /// Whether an operator has handed the role to a replica other than the preferred one. Earlier releases drop this field, so `None`
    /// means that it is unknown. No change is validated against it, which lets their state differ in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) is_held: Option<bool>,
    /// The replica that was a single broker, until another is in sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) only_copy: Option<i64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Epochs {
    pub(crate) master: i32,
    pub(crate) in_sync: i32,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Replica {
    pub(crate) address: String,
    pub(crate) check_code: String,
    /// The run that registered last; 0 if it named none.
    #[serde(default)]
    pub(crate) run: u64,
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

/// Entries that earlier releases have stored lack the fields that have a default.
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
        /// The runs through which its log lost nothing, ending with the new one. Empty if it does not tell.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        runs: Vec<u64>,
    },
    Elect {
        id: i64,
        based_on: Epochs,
        /// The winner confirms nothing while others are eligible.
        #[serde(default)]
        keeps_eligible: bool,
        /// The new [`Group::is_held`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        is_held: Option<bool>,
    },
    AlterInSync {
        master: i64,
        in_sync: BTreeSet<i64>,
        based_on: Epochs,
        /// The master confirms nothing with this set.
        #[serde(default)]
        is_too_small: bool,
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

    /// The replicas that are known to have every confirmed message.
    pub(crate) fn complete(&self) -> impl Iterator<Item = i64> {
        self.in_sync.iter().chain(&self.eligible).copied()
    }

    pub(crate) fn is_complete(&self, id: i64) -> bool {
        self.in_sync.contains(&id) || self.eligible.contains(&id)
    }

    pub(crate) fn sync_state_set(&self) -> SyncStateSet {
        SyncStateSet {
            sync_state_set: self.in_sync.clone(),
            sync_state_set_epoch: self.epochs.in_sync,
            eligible: self.eligible.clone(),
            unverified: self.unverified.clone(),
            awaits_first_copy: self.only_copy.is_some(),
        }
    }

    pub(crate) fn changed(mut self, change: Change) -> Outcome {
        let epochs_before = self.epochs;
        let master_before = self.master;
        match change {
            Change::GrantId { cluster, id, check_code } => self.grant_id(cluster, id, check_code)?,
            Change::Register { id, address, runs } => self.register(id, address, &runs)?,
            Change::Elect { id, based_on, keeps_eligible, is_held } => {
                self.elect(id, based_on, keeps_eligible, is_held)?;
            }
            Change::AlterInSync { master, in_sync, based_on, is_too_small } => {
                self.alter_in_sync(master, in_sync, based_on, is_too_small)?;
            }
            Change::Remove { ids, based_on } => self.remove(&ids, based_on)?,
        }
        debug_assert!(
            self.epochs.master >= epochs_before.master && self.epochs.in_sync >= epochs_before.in_sync,
            "epochs never decrease: {self:?} after {epochs_before:?}"
        );
        debug_assert!(
            self.master.is_none() || self.master == master_before || self.epochs.master > epochs_before.master,
            "an epoch has at most one master: {self:?} after {master_before:?}"
        );
        self.check_invariants();
        Ok(self)
    }

    fn elect(
        &mut self,
        id: i64,
        based_on: Epochs,
        keeps_eligible: bool,
        is_held: Option<bool>,
    ) -> Result<(), Rejection> {
        // The winner was chosen before this change went through Raft. Meanwhile the old master may have dropped it from
        // the set and acknowledged a message without it. That has changed the epochs, so the election fails.
        let is_current = based_on == self.epochs && self.replicas.contains_key(&id);
        require(is_current, CONTROLLER_ELECT_MASTER_FAILED, "the group changed during the election")?;
        debug_assert!(
            self.is_complete(id) || self.complete().next().is_none(),
            "{id} is elected although only others are complete: {self:?}"
        );
        self.master = Some(id);
        self.epochs.master += 1;
        self.is_held = match is_held {
            Some(is_held) => Some(is_held),
            // An entry of an earlier release does not say who has chosen, and does not end a hold.
            None if self.is_held == Some(true) => Some(true),
            None => None,
        };
        self.set_in_sync([id].into(), keeps_eligible);
        Ok(())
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
        self.replicas.insert(id, Replica { address, check_code, run: 0 });
        self.cluster = cluster;
        self.ids_granted += 1;
        Ok(())
    }

    fn register(&mut self, id: i64, address: String, runs: &[u64]) -> Result<(), Rejection> {
        let Some(replica) = self.replicas.get_mut(&id) else {
            return require(false, CONTROLLER_BROKER_NEED_TO_BE_REGISTERED, "the broker id is unknown");
        };
        let is_intact = runs.is_empty() || runs.contains(&replica.run);
        replica.address = address;
        replica.run = runs.last().copied().unwrap_or(0);
        // A restarted master may have lost the end of its log. If it continued its epoch, as it does under Apache's
        // controller, its slaves could not tell that their logs differ from it.
        if self.master == Some(id) {
            self.master = None;
        }
        if is_intact {
            return Ok(());
        }
        if self.is_complete(id) {
            self.in_sync.remove(&id);
            self.eligible.remove(&id);
            self.unverified.insert(id);
        }
        // The epoch changes even for a replica outside the set. The master may have asked to add it just before it lost
        // the end of its log. If that request were applied now, the replica could be elected without messages that it
        // had reported, and that were acknowledged.
        self.epochs.in_sync += 1;
        Ok(())
    }

    fn alter_in_sync(
        &mut self,
        master: i64,
        in_sync: BTreeSet<i64>,
        based_on: Epochs,
        is_too_small: bool,
    ) -> Result<(), Rejection> {
        // A master that has been replaced finds its successor silent, and asks to drop it. If that succeeded, it would
        // go on to acknowledge messages that the successor lacks, and truncate them when it becomes a slave.
        require(self.master == Some(master), CONTROLLER_INVALID_MASTER, "the sender is not the master")?;
        require(based_on.master == self.epochs.master, CONTROLLER_FENCED_MASTER_EPOCH, "the master epoch is outdated")?;
        // A delayed copy of an earlier request could add a slave that the master has since stopped waiting for.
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
        let lists_others = !self.eligible.is_empty() || !self.unverified.is_empty();
        let releases_others = lists_others && !is_too_small;
        require(
            in_sync != self.in_sync || releases_others,
            CONTROLLER_ALTER_SYNC_STATE_SET_FAILED,
            "the in-sync set is unchanged",
        )?;
        self.set_in_sync(in_sync, is_too_small);
        Ok(())
    }

    fn remove(&mut self, ids: &BTreeSet<i64>, based_on: Epochs) -> Result<(), Rejection> {
        let code = CONTROLLER_INVALID_CLEAN_BROKER_METADATA;
        require(self.exists() && ids.iter().all(|id| self.replicas.contains_key(id)), code, "no such replica")?;
        require(based_on == self.epochs, code, "the group changed meanwhile; try again")?;
        self.replicas.retain(|id, _| !ids.contains(id));
        if self.master.is_some_and(|master| ids.contains(&master)) {
            self.master = None;
        }
        let was_listed = ids.iter().any(|id| self.is_complete(*id) || self.unverified.contains(id));
        if was_listed {
            for list in [&mut self.in_sync, &mut self.eligible, &mut self.unverified] {
                list.retain(|id| !ids.contains(id));
            }
            self.epochs.in_sync += 1;
        }
        Ok(())
    }

    /// `keeps_eligible` says that the master confirms nothing with this set, so those that leave it stay complete.
    fn set_in_sync(&mut self, in_sync: BTreeSet<i64>, keeps_eligible: bool) {
        if keeps_eligible {
            self.eligible = self.complete().filter(|id| !in_sync.contains(id)).collect();
            self.unverified.retain(|id| !in_sync.contains(id));
        } else {
            self.eligible.clear();
            self.unverified.clear();
        }
        let has_second_copy = self.only_copy.is_some_and(|only| in_sync.iter().any(|id| *id != only));
        if has_second_copy {
            self.only_copy = None;
        }
        self.in_sync = in_sync;
        self.epochs.in_sync += 1;
    }

    fn check_invariants(&self) {
        debug_assert!(self.master.is_none_or(|id| self.in_sync.contains(&id)), "the master is in sync: {self:?}");
        let listed = || self.complete().chain(self.unverified.iter().copied());
        debug_assert!(listed().all(|id| self.replicas.contains_key(&id)), "only replicas are listed: {self:?}");
        debug_assert!(listed().count() == listed().collect::<BTreeSet<_>>().len(), "none is listed twice: {self:?}");
    }
}
