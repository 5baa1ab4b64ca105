//! A machine with its disk, and the broker's loop that talks to the controller.

use std::collections::VecDeque;
use std::time::Duration;

use rocketmq_broker_core::replicas::{Assignment, Leadership, Moment, RoleChange, Standing};
use rocketmq_codec::header::BrokerHeartbeatRequestHeader;
use rocketmq_codec::response_code::{CONTROLLER_BROKER_NOT_ALIVE, CONTROLLER_INVALID_REPLICAS};
use rocketmq_store::{Epoch, Runs, begin_epoch};

use super::controllers::{BROKER_NAME, Body, Request};
use super::oracle::Checked;
use super::world::{TICK, World};
use crate::election::Alteration;
use crate::state::{Epochs, Group};

const REQUEST_TIMEOUT: Duration = Duration::from_millis(750);

/// A record is one byte long, and has a unique number.
#[derive(Debug, Clone, Default)]
pub(super) struct Disk {
    pub(super) id: Option<i64>,
    pub(super) log: Vec<u64>,
    pub(super) flushed: usize,
    pub(super) epochs: Vec<Epoch>,
    pub(super) runs: Runs,
    pub(super) has_abort_file: bool,
}

impl Disk {
    pub(super) fn end(&self) -> i64 {
        self.log.len() as i64
    }

    pub(super) fn epochs(&self) -> Vec<Epoch> {
        self.epochs.iter().copied().take_while(|epoch| epoch.start <= self.end()).collect()
    }

    fn last_epoch(&self) -> i32 {
        self.epochs().last().map_or(0, |last| last.number)
    }
}

#[derive(Default)]
pub(super) struct Machine {
    pub(super) disk: Disk,
    pub(super) backup: Option<Disk>,
    pub(super) is_full: bool,
    /// The controller has yet to learn that the log may have lost records.
    pub(super) is_in_doubt: bool,
    /// Its disk was replaced, and it has not started since.
    pub(super) has_unseen_disk: bool,
    pub(super) process: Option<Process>,
}

pub(super) struct Process {
    /// Also that of its connection to the controllers.
    pub(super) pid: u64,
    pub(super) runs: Runs,
    pub(super) standing: Standing,
    pub(super) leadership: Option<Leadership>,
    pub(super) confirmed: i64,
    /// The ends of the sends that wait.
    waiting: VecDeque<i64>,
    pub(super) upstream: Option<usize>,
    pub(super) wire: Option<u64>,
    pub(super) may_connect: bool,
    /// The number of the request in flight, the request, and its deadline.
    pub(super) request: Option<(u64, Request, Duration)>,
    pub(super) is_round_due: bool,
    pub(super) poll_due: Duration,
    wants_election: bool,
    sends_heartbeats: bool,
}

impl Process {
    pub(super) fn run(&self) -> u64 {
        *self.runs.ids().last().unwrap()
    }

    pub(super) fn is_registered(&self) -> bool {
        self.standing.is_registered(self.run())
    }
}

impl World {
    pub(super) fn process(&mut self, index: usize) -> &mut Process {
        self.machines[index].process.as_mut().unwrap()
    }

    pub(super) fn moment(&self, index: usize) -> Moment {
        Moment { end: self.machines[index].disk.end(), now: self.now }
    }

    pub(super) fn start(&mut self, index: usize) {
        let (pid, machine) = (self.unique(), &mut self.machines[index]);
        let mut runs = machine.disk.runs.clone();
        let confirmed = runs.start(pid, !machine.disk.has_abort_file, self.is_sync_flush);
        (machine.disk.has_abort_file, machine.has_unseen_disk) = (true, false);
        if !machine.is_full {
            machine.disk.runs = runs.clone();
        }
        machine.process = Some(Process {
            pid,
            runs,
            standing: Standing::new(&self.config, self.now),
            leadership: None,
            confirmed: confirmed.min(machine.disk.end()),
            waiting: VecDeque::new(),
            upstream: None,
            wire: None,
            may_connect: true,
            request: None,
            is_round_due: true,
            poll_due: Duration::ZERO,
            wants_election: false,
            sends_heartbeats: false,
        });
        self.note(format!("machine {index} starts"));
    }

    pub(super) fn tick_machine(&mut self, index: usize) -> Checked {
        let (now, flushes, sends) = (self.now, self.one_in(20), self.one_in(2));
        let Machine { process: Some(process), disk, .. } = &mut self.machines[index] else { return Ok(()) };
        if flushes {
            disk.flushed = disk.log.len();
        }
        if process.request.take_if(|(.., deadline)| *deadline <= now).is_some() {
            process.poll_due = Duration::ZERO;
        }
        process.may_connect = true;
        if (now.as_millis() / TICK.as_millis() + index as u128).is_multiple_of(2) {
            process.is_round_due = true;
            self.heartbeat(index);
        }
        let leadership = self.process(index).leadership.as_ref();
        if sends && leadership.is_some_and(|leadership| !leadership.are_too_few()) && self.append(index) {
            let end = self.machines[index].disk.end();
            self.process(index).waiting.push_back(end);
        }
        self.settle(index)
    }

    fn append(&mut self, index: usize) -> bool {
        let (record, Machine { disk, is_full, .. }) = (self.unique(), &mut self.machines[index]);
        if !*is_full {
            disk.log.push(record);
            disk.flushed = if self.is_sync_flush { disk.log.len() } else { disk.flushed };
        }
        !*is_full
    }

    /// A master moves its confirm offset, and acknowledges sends.
    pub(super) fn settle(&mut self, index: usize) -> Checked {
        let Machine { process: Some(process), disk, .. } = &mut self.machines[index] else { return Ok(()) };
        let Some(leadership) = &mut process.leadership else { return Ok(()) };
        leadership.settle(disk.end());
        let confirmed = leadership.confirmed().min(disk.end());
        if confirmed > std::mem::replace(&mut process.confirmed, confirmed) {
            self.oracle.confirm(&disk.log[..confirmed as usize])?;
        }
        if leadership.are_too_few() {
            process.waiting.clear();
        }
        while let Some(&end) = process.waiting.front().filter(|end| **end <= leadership.copied()) {
            process.waiting.pop_front();
            self.oracle.confirm(&disk.log[..end as usize])?;
            self.oracle.acknowledged += 1;
        }
        Ok(())
    }

    fn heartbeat(&mut self, index: usize) {
        let Machine { process: Some(process), disk, is_full, .. } = &self.machines[index] else { return };
        let header = BrokerHeartbeatRequestHeader {
            cluster_name: "".into(),
            broker_addr: "".into(),
            broker_name: BROKER_NAME.into(),
            broker_id: disk.id,
            epoch: Some(disk.last_epoch()),
            max_offset: Some(disk.end()),
            confirm_offset: Some(process.confirmed),
            heartbeat_timeout_mills: Some(self.config.heartbeat_timeout.as_millis() as i64),
            election_priority: None,
            min_in_sync_replicas: process.standing.min_in_sync(),
            idle_epoch: Some(process.standing.idle_epoch()),
            impairment: process.standing.impairment(!is_full, self.now),
            is_preferred: Some(self.preferred == Some(index)),
            is_draining: None,
            is_standby: None,
            compares_clock: None,
        };
        if process.sends_heartbeats {
            self.post(index, process.pid, Body::Heartbeat(header));
        }
    }

    /// Sends the next request, if there is one.
    pub(super) fn round(&mut self, index: usize) -> Checked {
        self.process(index).is_round_due = false;
        let Some(id) = self.identity(index)? else { return Ok(()) };
        let (at, number, process) = (self.moment(index), self.unique(), self.process(index));
        let request = if !process.is_registered() {
            Some(Request::Register { id, runs: process.runs.ids().to_vec(), log_end: at.end })
        } else if std::mem::take(&mut process.wants_election) {
            Some(Request::Elect { id })
        } else if at.now >= process.poll_due {
            Some(Request::Poll)
        } else {
            process.leadership.as_mut().and_then(|leadership| leadership.propose(at)).map(|proposal| {
                Request::Alter(Alteration {
                    master: id,
                    based_on: Epochs { master: process.standing.epoch(), in_sync: proposal.set.sync_state_set_epoch },
                    in_sync: proposal.set.sync_state_set,
                    min_in_sync: process.standing.min_in_sync(),
                    is_retry: proposal.is_retry,
                })
            })
        };
        if let Some(request) = request {
            process.request = Some((number, request.clone(), at.now + REQUEST_TIMEOUT));
            let pid = process.pid;
            self.post(index, pid, Body::Request(number, request));
        }
        self.settle(index)
    }

    pub(super) fn respond(&mut self, index: usize, number: u64, response: Result<Group, i32>) -> Checked {
        let (now, id, process) = (self.now, self.machines[index].disk.id, self.process(index));
        let Some((_, request, _)) = process.request.take_if(|(awaited, ..)| *awaited == number) else { return Ok(()) };
        process.is_round_due = response.is_ok();
        match (request, response) {
            (Request::Register { runs, .. }, Ok(_)) => {
                process.standing.registered(runs.last().copied(), now);
                (process.sends_heartbeats, process.poll_due) = (true, Duration::ZERO);
                self.heartbeat(index);
            }
            (Request::Poll, Ok(group)) => self.take_role(index, &group)?,
            (Request::Alter(_), Ok(group)) => {
                process.standing.observe_set(id.unwrap(), &group.sync_state_set(), now);
                process.leadership.as_mut().unwrap().update_set(&group.sync_state_set(), true);
            }
            (Request::Alter(_), Err(CONTROLLER_BROKER_NOT_ALIVE | CONTROLLER_INVALID_REPLICAS)) => {
                process.leadership.as_mut().unwrap().proposal_refused();
                process.poll_due = Duration::ZERO;
            }
            _ => process.poll_due = Duration::ZERO,
        }
        self.settle(index)
    }

    fn take_role(&mut self, index: usize, group: &Group) -> Checked {
        let master = group.master.zip(group.master_address());
        let (assigned, at) =
            (Assignment { epoch: group.epochs.master, master, set: group.sync_state_set() }, self.moment(index));
        let Machine { process: Some(process), disk, is_full, .. } = &mut self.machines[index] else { return Ok(()) };
        let id = disk.id.unwrap();
        // A slave can learn an epoch from its master while an older response is on its way.
        let Ok(change) = process.standing.decide(id, process.run(), disk.last_epoch(), &assigned) else {
            return Ok(());
        };
        if matches!(change, RoleChange::Lead | RoleChange::Follow(_)) {
            (process.leadership, process.upstream, process.wire) = (None, None, None);
            process.waiting.clear();
        }
        match &change {
            RoleChange::Register => return Ok(()),
            RoleChange::Keep => {
                _ = process.leadership.as_mut().map(|leadership| leadership.update_set(&assigned.set, false))
            }
            RoleChange::Follow(address) => process.upstream = address.as_ref().map(|address| address.parse().unwrap()),
            RoleChange::Lead if *is_full => {
                process.standing.failed_to_lead(at.now);
                process.is_round_due = false;
                return Ok(());
            }
            RoleChange::Lead => {
                disk.epochs = begin_epoch(disk.epochs(), assigned.epoch, at.end);
                process.leadership =
                    Some(Leadership::new(&self.config, Some((id, assigned.set.clone())), process.confirmed, at));
            }
        }
        process.standing.adopt(id, &assigned, at.now);
        if assigned.master.is_some() {
            process.poll_due = at.now + self.config.role_poll_interval;
        } else {
            (process.wants_election, process.is_round_due) = (true, false);
            self.heartbeat(index);
        }
        if change == RoleChange::Lead {
            self.note(format!("machine {index} leads epoch {} from {}", assigned.epoch, at.end));
            self.oracle.leads(assigned.epoch, self.group.epochs.master, &self.machines[index].disk.log)?;
            // Services write too, however small the set is.
            if self.one_in(2) {
                self.append(index);
            }
        }
        Ok(())
    }
}
