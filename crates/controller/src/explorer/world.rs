//! Three machines and the controllers, and the scheduler that picks their next step.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use rocketmq_broker_core::config::ReplicationConfig;

use super::controllers::{Message, Proposed};
use super::machine::Machine;
use super::oracle::{Checked, Oracle, STUCK};
use super::wires::Wire;
use crate::liveness::Liveness;
use crate::state::Group;

pub(super) const MACHINES: usize = 3;
/// The controllers' index in [`World::is_cut`].
pub(super) const CONTROLLERS: usize = MACHINES;
pub(super) const TICK: Duration = Duration::from_millis(100);
const STEPS_WITH_FAULTS: u64 = 2_500;
/// Longer than a master that its slaves did not reach is passed over.
const RECOVERY_LIMIT: Duration = Duration::from_secs(90);
/// Longer than a message is delayed, together with the election that it causes.
const IN_FLIGHT: Duration = Duration::from_secs(5);
/// Longer than the longest probation.
const RETURN_LIMIT: Duration = Duration::from_secs(1_100);
/// Longer than the shortest one.
const CALM: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rules {
    Current,
    FirstRelease,
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Round(usize),
    Connect(usize),
    Deliver(usize),
    Commit,
    Transmit(usize),
    ReceiveFrame(usize),
    ReceiveReport(usize),
}

pub(super) struct World {
    pub(super) rules: Rules,
    pub(super) config: ReplicationConfig,
    pub(super) is_sync_flush: bool,
    /// The machine on which the master role belongs.
    pub(super) preferred: Option<usize>,
    random: u64,
    last_number: u64,
    pub(super) now: Duration,
    pub(super) machines: [Machine; MACHINES],
    /// By sender and receiver.
    pub(super) is_cut: [[bool; MACHINES + 1]; MACHINES + 1],
    pub(super) wires: Vec<Wire>,
    pub(super) messages: Vec<Message>,
    pub(super) group: Group,
    /// What the leading controller knows, and what another knows.
    pub(super) liveness: [Liveness; 2],
    pub(super) proposed: Vec<Proposed>,
    pub(super) oracle: Oracle,
    pub(super) has_faults: bool,
    /// Steps until a fault that follows a change of the group.
    pub(super) fault_in: Option<usize>,
    pub(super) steps: u64,
    pub(super) states: HashSet<u64>,
    pub(super) trace: Vec<String>,
}

impl World {
    pub(super) fn new(rules: Rules, seed: u64) -> Self {
        let millis = Duration::from_millis;
        let config = ReplicationConfig {
            controller_mode: true,
            min_in_sync_replicas: if seed % 3 == 2 { 1 } else { 2 },
            max_lag: millis(1_500),
            heartbeat_timeout: millis(1_500),
            role_poll_interval: millis(1_000),
            ..ReplicationConfig::default()
        };
        let is_sync_flush = seed % 5 == 4;
        Self {
            trace: vec![format!("minInSyncReplicas={}, SYNC_FLUSH={is_sync_flush}", config.min_in_sync_replicas)],
            rules,
            config,
            is_sync_flush,
            preferred: (seed % 2 == 1).then_some(seed as usize / 2 % MACHINES),
            random: seed,
            last_number: 0,
            now: Duration::ZERO,
            machines: Default::default(),
            is_cut: Default::default(),
            wires: Vec::new(),
            messages: Vec::new(),
            group: Group::default(),
            liveness: Default::default(),
            proposed: Vec::new(),
            oracle: Oracle::default(),
            has_faults: true,
            fault_in: None,
            steps: 0,
            states: HashSet::new(),
        }
    }

    /// SplitMix64.
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.random = self.random.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    /// For records, runs, requests and links.
    pub(super) fn unique(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Adds to the trace, and counts the state in which that happened.
    pub(super) fn note(&mut self, event: String) {
        let (mut hasher, Group { master, in_sync, eligible, unverified, .. }) = (DefaultHasher::new(), &self.group);
        let machines = self.machines.each_ref().map(|machine| {
            let role = machine.process.as_ref().map(|process| (process.leadership.is_some(), process.upstream));
            (role, machine.is_full, self.oracle.is_complete(&machine.disk.log))
        });
        (master, in_sync, eligible, unverified, machines, self.is_cut).hash(&mut hasher);
        self.states.insert(hasher.finish());
        self.trace.push(format!("{:>6} ms: {event}", self.now.as_millis()));
    }

    pub(super) fn run(&mut self) -> Checked {
        let (steps_per_tick, steps_per_fault) = ([10, 40, 200][self.below(3)], [40, 150, 600][self.below(3)]);
        (0..MACHINES).for_each(|index| self.start(index));
        while self.steps < STEPS_WITH_FAULTS {
            self.fault_in = self.fault_in.and_then(|steps| steps.checked_sub(1));
            if self.fault_in == Some(0) || self.one_in(steps_per_fault) {
                self.inject_fault()?;
            }
            let is_slow = self.one_in(steps_per_tick);
            self.step(is_slow)?;
        }
        self.has_faults = false;
        // One machine stays broken.
        self.repair_all();
        let broken = self.below(MACHINES);
        self.break_for_good(broken);
        if !self.sends_work(|_| true)? && self.has_intact_holder_besides(broken) {
            return Err(format!("{STUCK}, with a complete copy running"));
        }
        self.repair_all();
        self.remove_lost_replicas()?;
        if !self.sends_work(|group| group.in_sync.len() == MACHINES)? {
            return Err("the group does not recover".to_owned());
        }
        self.preferred.filter(|_| self.rules == Rules::Current).map_or(Ok(()), |index| self.role_settles(index))
    }

    /// Without faults the role returns to the preferred machine, unless an operator has chosen another, and then it stays.
    fn role_settles(&mut self, preferred: usize) -> Checked {
        // A registration that was delayed still costs a master its role.
        let (arrived, deadline) = (self.now + IN_FLIGHT, self.now + RETURN_LIMIT);
        while self.now < arrived {
            self.step(false)?;
        }
        while !self.oracle.is_held && self.group.master != self.machines[preferred].disk.id {
            if self.now > deadline {
                return Err("the role does not return to the preferred replica".to_owned());
            }
            self.step(false)?;
        }
        let (end, epoch) = (self.now + CALM, self.group.epochs.master);
        while self.now < end {
            self.step(false)?;
        }
        if self.group.epochs.master == epoch { Ok(()) } else { Err("the role moves without a fault".to_owned()) }
    }

    /// Whether a send is acknowledged in time, after what was in flight has arrived.
    fn sends_work(&mut self, is_ready: impl Fn(&Group) -> bool) -> Result<bool, String> {
        let (began, mut before) = (self.now, self.oracle.acknowledged);
        while self.now < began + RECOVERY_LIMIT {
            self.step(false)?;
            if self.now < began + TICK * 5 || !is_ready(&self.group) {
                before = self.oracle.acknowledged;
            } else if self.oracle.acknowledged > before {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Time passes when nothing else can happen, or when the machines are slow.
    fn step(&mut self, is_slow: bool) -> Checked {
        self.steps += 1;
        let enabled = self.enabled();
        if is_slow || enabled.is_empty() {
            return self.tick();
        }
        match enabled[self.below(enabled.len())] {
            Step::Round(index) => self.round(index),
            Step::Connect(index) => self.connect(index),
            Step::Deliver(message) => self.deliver(message),
            Step::Commit => self.commit(),
            Step::Transmit(wire) => self.transmit(wire),
            Step::ReceiveFrame(wire) => self.receive_frame(wire),
            Step::ReceiveReport(wire) => self.receive_report(wire),
        }
    }

    fn enabled(&self) -> Vec<Step> {
        let mut steps = Vec::with_capacity(16);
        let mut add = |is_enabled: bool, step| {
            if is_enabled {
                steps.push(step);
            }
        };
        for (index, machine) in self.machines.iter().enumerate() {
            if let Some(process) = &machine.process {
                add(process.is_round_due && process.request.is_none(), Step::Round(index));
                add(process.may_connect && process.upstream.is_some() && process.wire.is_none(), Step::Connect(index));
            }
        }
        for (index, message) in self.messages.iter().enumerate() {
            add(message.arrives <= self.now, Step::Deliver(index));
        }
        for (index, wire) in self.wires.iter().enumerate() {
            add(self.has_news(wire), Step::Transmit(index));
            add(!wire.frames.is_empty() && !self.is_cut[wire.master][wire.slave], Step::ReceiveFrame(index));
            add(!wire.reports.is_empty() && !self.is_cut[wire.slave][wire.master], Step::ReceiveReport(index));
        }
        add(!self.proposed.is_empty(), Step::Commit);
        steps
    }

    fn tick(&mut self) -> Checked {
        self.now += TICK;
        self.liveness.iter_mut().for_each(|liveness| liveness.advance(self.now));
        self.time_out_wires()?;
        for index in 0..MACHINES {
            self.tick_machine(index)?;
        }
        self.scan();
        if self.has_faults {
            self.repair_some()?;
        }
        Ok(())
    }
}
