//! What has to hold. It keeps its own record, and does not ask the controller which replicas are complete.

use std::collections::BTreeSet;

use super::world::{Rules, World};
use crate::state::Change;

pub(super) const LOST: &str = "a master lacks confirmed records, although a complete copy existed";
pub(super) const STUCK: &str = "no send is acknowledged";

/// The violation, if any.
pub(super) type Checked = Result<(), String>;

/// Why a change was proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    Need,
    HandOver,
    Preference,
}

#[derive(Default)]
pub(super) struct Oracle {
    /// Every record that was acknowledged, or could be consumed.
    confirmed: Vec<u64>,
    /// The last in-sync set that was large enough. An election has to use a complete copy among them, even if it must wait for it.
    pub(super) holders: BTreeSet<i64>,
    /// The holders that have given no cause for doubt since.
    intact: BTreeSet<i64>,
    pub(super) acknowledged: u64,
    /// An operator has moved the role, and no replica that was known as the preferred one has had it since.
    pub(super) is_held: bool,
}

impl Oracle {
    pub(super) fn is_complete(&self, log: &[u64]) -> bool {
        log.starts_with(&self.confirmed)
    }

    pub(super) fn confirm(&mut self, records: &[u64]) -> Checked {
        if self.is_complete(records) {
            self.confirmed.extend(&records[self.confirmed.len()..]);
        }
        if self.confirmed.starts_with(records) {
            Ok(())
        } else {
            Err("two masters have confirmed different records".to_owned())
        }
    }

    /// A master that learns of its election late may have been replaced, and then confirms nothing.
    pub(super) fn leads(&self, epoch: i32, current_epoch: i32, log: &[u64]) -> Checked {
        if epoch < current_epoch || self.is_complete(log) { Ok(()) } else { Err(LOST.to_owned()) }
    }
}

impl World {
    /// After the controller has applied `change`.
    pub(super) fn observe(&mut self, change: &Change, has_complete_copy: bool) -> Checked {
        let oracle = &mut self.oracle;
        let machine_of = |id| self.machines.iter().position(|machine| machine.disk.id == Some(id));
        match change {
            Change::Elect { id, .. } => {
                if !has_complete_copy {
                    let log = machine_of(*id).map_or(&[][..], |index| &self.machines[index].disk.log);
                    oracle.confirmed.truncate(log.iter().zip(&oracle.confirmed).take_while(|(a, b)| a == b).count());
                }
                // The winner is a large enough set, and there is no other copy that it would have to wait for.
                if self.config.min_in_sync_replicas == 1 && oracle.holders.iter().all(|id| machine_of(*id).is_none()) {
                    (oracle.holders, oracle.intact) = ([*id].into(), [*id].into());
                }
            }
            Change::AlterInSync { in_sync, .. } if in_sync.len() >= self.config.min_in_sync_replicas => {
                (oracle.holders, oracle.intact) = (in_sync.clone(), in_sync.clone());
            }
            Change::Register { id, runs, .. } => {
                if let Some(index) = machine_of(*id) {
                    let machine = &mut self.machines[index];
                    let is_outdated =
                        machine.process.as_ref().is_none_or(|process| runs.last() != Some(&process.run()));
                    if std::mem::replace(&mut machine.is_in_doubt, is_outdated) || is_outdated {
                        oracle.intact.remove(id);
                    }
                }
            }
            _ => {}
        }
        let is_overrated = |id: &i64| {
            let machine = self.machines.iter().find(|machine| machine.disk.id == Some(*id) && !machine.is_in_doubt);
            machine.is_some_and(|machine| !self.oracle.is_complete(&machine.disk.log))
        };
        match self.group.complete().find(is_overrated).filter(|_| self.rules == Rules::Current) {
            Some(id) => Err(format!("replica {id} counts as complete, and is not")),
            None => Ok(()),
        }
    }

    /// After an election for this reason.
    pub(super) fn observe_choice(&mut self, reason: Reason, is_preferred: bool) -> Checked {
        if reason == Reason::Preference && self.oracle.is_held {
            return Err("the role moves against a hand-over".to_owned());
        }
        self.oracle.is_held = !is_preferred && (self.oracle.is_held || reason == Reason::HandOver);
        Ok(())
    }

    pub(super) fn has_intact_holder_besides(&self, broken: usize) -> bool {
        let mut others =
            self.machines.iter().enumerate().filter(|(index, machine)| *index != broken && !machine.is_in_doubt);
        others.any(|(_, machine)| machine.disk.id.is_some_and(|id| self.oracle.intact.contains(&id)))
    }
}
