//! The controllers, and the messages to and from them. A decision and its commit are separate steps.

use std::time::Duration;

use rocketmq_codec::header::{BrokerHeartbeatRequestHeader, Impairment};
use rocketmq_codec::response_code::{CONTROLLER_ELECT_MASTER_FAILED, CONTROLLER_MASTER_STILL_EXIST};

use super::oracle::{Checked, Reason};
use super::world::{CONTROLLERS, MACHINES, Rules, TICK, World};
use crate::election::{Alteration, Chooser, Election};
use crate::liveness::Status;
use crate::state::{Change, Group};

pub(super) const BROKER_NAME: &str = "b";

#[derive(Debug, Clone)]
pub(super) enum Request {
    Register { id: i64, runs: Vec<u64>, log_end: i64 },
    Elect { id: i64 },
    Poll,
    Alter(Alteration),
}

pub(super) enum Body {
    Heartbeat(BrokerHeartbeatRequestHeader<'static>),
    Closed,
    Request(u64, Request),
    Response(u64, Result<Group, i32>),
    Hint,
}

/// Between the controllers and the process `pid` of a machine.
pub(super) struct Message {
    pub(super) arrives: Duration,
    machine: usize,
    pid: u64,
    body: Body,
}

pub(super) struct Proposed {
    change: Change,
    /// The machine, the process and its request.
    sender: Option<(usize, u64, u64)>,
    /// An election for which the controller could have had a complete copy.
    has_complete_copy: bool,
    reason: Reason,
    /// For an election: whether the winner was known as the preferred replica.
    is_preferred: Option<bool>,
}

impl World {
    pub(super) fn post(&mut self, machine: usize, pid: u64, body: Body) {
        let is_disturbed = self.has_faults && self.one_in(if matches!(body, Body::Heartbeat(_)) { 40 } else { 12 });
        let delay = if is_disturbed { TICK * self.below(30) as u32 } else { Duration::ZERO };
        if !is_disturbed || !self.one_in(3) {
            self.messages.push(Message { arrives: self.now + delay, machine, pid, body });
        }
    }

    fn election(&self) -> Election<'_> {
        Election { broker_name: BROKER_NAME, group: &self.group, liveness: &self.liveness[0] }
    }

    pub(super) fn deliver(&mut self, message: usize) -> Checked {
        let Message { machine, pid, body, .. } = self.messages.swap_remove(message);
        let is_heard = !self.is_cut[machine][CONTROLLERS];
        let is_running = self.machines[machine].process.as_ref().is_some_and(|process| process.pid == pid);
        let hears = is_running && !self.is_cut[CONTROLLERS][machine];
        match body {
            Body::Heartbeat(header) if is_heard => self.liveness.iter_mut().for_each(|each| each.record(pid, &header)),
            Body::Closed if is_heard => {
                self.liveness.iter_mut().for_each(|each| _ = each.disconnected(pid));
                self.scan();
            }
            Body::Request(number, request) if is_heard => match self.decide(machine, request) {
                Ok(Some(change)) => self.propose(change, Some((machine, pid, number)), Reason::Need),
                outcome => self.post(machine, pid, Body::Response(number, outcome.map(|_| self.group.clone()))),
            },
            Body::Response(number, response) if hears => return self.respond(machine, number, response),
            Body::Hint if hears => {
                let process = self.process(machine);
                (process.poll_due, process.is_round_due) = (Duration::ZERO, true);
            }
            _ => {}
        }
        Ok(())
    }

    fn decide(&self, machine: usize, request: Request) -> Result<Option<Change>, i32> {
        let election = self.election();
        Ok(Some(match request {
            Request::Poll => return Ok(None),
            Request::Register { id, runs, log_end } => election.register(id, machine.to_string(), runs, Some(log_end)),
            Request::Alter(request) => election.alter(request).map_err(|why| why.about(BROKER_NAME).code)?,
            Request::Elect { id } => match election.requested_by(id) {
                Ok(winner) if self.group.master == Some(winner) => return Err(CONTROLLER_MASTER_STILL_EXIST),
                Ok(winner) => election.elect(winner, Chooser::Controller),
                Err(_) => return Err(CONTROLLER_ELECT_MASTER_FAILED),
            },
        }))
    }

    pub(super) fn scan(&mut self) {
        if let Some(id) = self.election().successor().filter(|_| self.proposed.is_empty()) {
            self.propose(self.election().elect(id, Chooser::Controller), None, Reason::Need);
        }
        if let Some(id) = self.election().planned_successor().filter(|_| self.proposed.is_empty()) {
            self.propose(self.election().elect(id, Chooser::Controller), None, Reason::Preference);
        }
    }

    pub(super) fn hand_over(&mut self, id: i64) {
        // Without any listed replica, the administrator would choose to lose messages.
        if self.election().may_be_designated(id) && self.group.master.is_some_and(|master| master != id) {
            self.propose(self.election().elect(id, Chooser::Operator), None, Reason::HandOver);
        }
    }

    fn propose(&mut self, change: Change, sender: Option<(usize, u64, u64)>, reason: Reason) {
        let is_reachable = |id| matches!(self.liveness[0].status(BROKER_NAME, id), Status::Alive(report) if report.impairment != Some(Impairment::NoController));
        let has_complete_copy = self.machines.iter().any(|machine| {
            let is_running = machine.process.as_ref().is_some_and(|process| process.is_registered());
            // A backup can have records that the disk had lost, while the last heartbeat still stands for that disk.
            let is_known = |id| !(machine.has_unseen_disk && self.liveness[0].is_alive(BROKER_NAME, id));
            let is_available = |id| self.oracle.holders.contains(&id) && is_known(id) || is_running && is_reachable(id);
            machine.disk.id.is_some_and(is_available) && self.oracle.is_complete(&machine.disk.log)
        });
        let is_preferred = match change {
            Change::Elect { id, .. } => Some(self.election().is_preferred(id)),
            _ => None,
        };
        self.proposed.push(Proposed { change, sender, has_complete_copy, reason, is_preferred });
    }

    pub(super) fn commit(&mut self) -> Checked {
        let Proposed { change, sender, has_complete_copy, reason, is_preferred } = self.proposed.remove(0);
        let outcome = self.apply(change, has_complete_copy)?;
        if let Some(is_preferred) = is_preferred.filter(|_| outcome.is_ok()) {
            self.observe_choice(reason, is_preferred)?;
        }
        if let Some((machine, pid, number)) = sender {
            self.post(machine, pid, Body::Response(number, outcome.map(|()| self.group.clone())));
        }
        Ok(())
    }

    pub(super) fn apply(&mut self, change: Change, has_complete_copy: bool) -> Result<Result<(), i32>, String> {
        let effective = if self.rules == Rules::Current { change.clone() } else { without_eligibility(change.clone()) };
        let before = match self.group.clone().changed(effective) {
            Ok(group) => std::mem::replace(&mut self.group, group),
            Err(why) => return Ok(Err(why.about(BROKER_NAME).code)),
        };
        let Group { in_sync, eligible, unverified, .. } = &self.group;
        self.note(format!("{change:?}: in sync {in_sync:?}, eligible {eligible:?}, unverified {unverified:?}"));
        self.observe(&change, has_complete_copy)?;
        if self.group.epochs != before.epochs && !matches!(change, Change::AlterInSync { .. }) {
            for index in 0..MACHINES {
                let pid = self.machines[index].process.as_ref().map_or(0, |process| process.pid);
                self.post(index, pid, Body::Hint);
            }
        }
        if self.group.epochs != before.epochs && self.one_in(4) {
            self.fault_in = Some(1 + self.below(20));
        }
        Ok(Ok(()))
    }

    /// The id of a machine's directory, which it applies for if it has none.
    pub(super) fn identity(&mut self, index: usize) -> Result<Option<i64>, String> {
        if self.machines[index].disk.id.is_none()
            && !self.is_cut[index][CONTROLLERS]
            && !self.is_cut[CONTROLLERS][index]
        {
            let id = self.group.next_id();
            let grant = Change::GrantId { cluster: String::new(), id, check_code: format!("{index};0") };
            self.machines[index].disk.id = self.apply(grant, true)?.ok().map(|()| id);
        }
        Ok(self.machines[index].disk.id)
    }
}

/// The change as the first release with controllers applied it.
fn without_eligibility(mut change: Change) -> Change {
    match &mut change {
        Change::Register { runs, .. } => runs.clear(),
        Change::Elect { keeps_eligible: flag, .. } | Change::AlterInSync { is_too_small: flag, .. } => *flag = false,
        Change::GrantId { .. } | Change::Remove { .. } => {}
    }
    change
}
