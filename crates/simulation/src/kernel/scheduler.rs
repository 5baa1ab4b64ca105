//! Decides which thread runs next, and what time it is.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use fastrand::Rng;

use super::Kernel;
use super::network::Fd;

/// A machine, and the last byte of its address.
pub(crate) type Host = u8;
pub(crate) type Pid = usize;
pub(super) type Tid = usize;

/// What a thread switch takes, so that time passes for a thread that spins.
const SWITCH: Duration = Duration::from_micros(10);
const MAX_LATENESS_US: u64 = 30_000;

/// What a thread waits for. Addresses differ between runs, so nothing may depend on the order of these.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wait {
    Time,
    Futex(usize),
    File(Fd),
    Exit(Tid),
}

pub(super) struct Process {
    pub(super) host: Host,
    pub(super) name: String,
    pub(super) is_alive: bool,
    pub(super) frozen_until: Duration,
}

pub(super) struct Thread {
    pid: Pid,
    /// The real futex on which it waits for its turn.
    pub(super) turn: &'static AtomicU32,
    /// `None` once it has ended.
    pub(super) handle: Option<libc::pthread_t>,
    pub(super) was_woken: bool,
    waits_for: Option<Wait>,
    deadline: Option<Duration>,
}

pub(super) struct Scheduler {
    pub(super) now: Duration,
    pub(super) clock_errors: BTreeMap<Host, i64>,
    /// The true wall time minus `now`.
    pub(super) wall_start: Duration,
    pub(super) random: Rng,
    pub(super) processes: Vec<Process>,
    pub(super) threads: Vec<Thread>,
    pub(super) current: Tid,
    pub(super) switches: u64,
    /// Of all switches and all bytes sent, to compare two runs by more than their traces.
    pub(super) digest: u64,
    runnable: Vec<Tid>,
    waiting: BTreeSet<(Wait, Tid)>,
    deadlines: BTreeSet<(Duration, Tid)>,
    /// One in so many threads whose turn it is runs late, as on a busy machine.
    late_one_in: u32,
}

impl Scheduler {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let mut scheduler = Self {
            late_one_in: random.choice([30, 300, 3_000]).unwrap(),
            random,
            now: Duration::ZERO,
            clock_errors: BTreeMap::new(),
            wall_start: super::WALL_START,
            processes: Vec::new(),
            threads: Vec::new(),
            current: 0,
            switches: 0,
            digest: 0,
            runnable: Vec::new(),
            waiting: BTreeSet::new(),
            deadlines: BTreeSet::new(),
        };
        let first = scheduler.add_process(0, "scenario");
        scheduler.add_thread(first);
        scheduler
    }

    pub(super) fn add_process(&mut self, host: Host, name: &str) -> Pid {
        self.processes.push(Process { host, name: name.to_owned(), is_alive: true, frozen_until: Duration::ZERO });
        self.processes.len() - 1
    }

    pub(super) fn add_thread(&mut self, pid: Pid) -> Tid {
        let turn = Box::leak(Box::default());
        self.threads.push(Thread { pid, turn, handle: None, was_woken: false, waits_for: None, deadline: None });
        self.threads.len() - 1
    }

    pub(super) fn pid(&self) -> Pid {
        self.threads[self.current].pid
    }

    pub(super) fn host(&self) -> Host {
        self.processes[self.pid()].host
    }

    pub(super) fn move_to(&mut self, pid: Pid) {
        self.threads[self.current].pid = pid;
    }

    pub(super) fn note(&mut self, value: u64) {
        self.digest = (self.digest.rotate_left(5) ^ value).wrapping_mul(0x517c_c1b7_2722_0a95);
    }

    pub(super) fn suspend(&mut self, tid: Tid, wait: Wait, deadline: Option<Duration>) {
        (self.threads[tid].waits_for, self.threads[tid].deadline) = (Some(wait), deadline);
        self.waiting.insert((wait, tid));
        self.deadlines.extend(deadline.map(|deadline| (deadline, tid)));
    }

    pub(super) fn resume(&mut self, tid: Tid) {
        if let Some(wait) = self.threads[tid].waits_for.take() {
            self.waiting.remove(&(wait, tid));
        }
        if let Some(deadline) = self.threads[tid].deadline.take() {
            self.deadlines.remove(&(deadline, tid));
        }
        self.runnable.push(tid);
    }

    /// Returns how many it has woken.
    pub(super) fn wake(&mut self, wait: Wait, most: usize) -> usize {
        for woken in 0..most {
            let Some(&(_, tid)) = self.waiting.range((wait, 0)..=(wait, Tid::MAX)).next() else { return woken };
            self.threads[tid].was_woken = true;
            self.resume(tid);
        }
        most
    }

    fn pick(&mut self) -> Option<Tid> {
        while let Some(&(_, tid)) = self.deadlines.first().filter(|(deadline, _)| *deadline <= self.now) {
            self.resume(tid);
        }
        while !self.runnable.is_empty() {
            let tid = self.runnable.swap_remove(self.random.usize(..self.runnable.len()));
            let Process { is_alive, frozen_until, .. } = self.processes[self.threads[tid].pid];
            let lateness =
                if self.random.u32(..self.late_one_in) == 0 { self.random.u64(..MAX_LATENESS_US) } else { 0 };
            let start = frozen_until.max(self.now + Duration::from_micros(lateness));
            match is_alive {
                true if start > self.now => self.suspend(tid, Wait::Time, Some(start)),
                true => return Some(tid),
                false => {}
            }
        }
        None
    }
}

impl Kernel {
    /// Chooses the thread that runs next.
    pub(super) fn schedule(&mut self) -> Tid {
        self.scheduler.now += SWITCH;
        loop {
            self.deliver_due();
            let scheduler = &mut self.scheduler;
            if let Some(tid) = scheduler.pick() {
                (scheduler.current, scheduler.switches) = (tid, scheduler.switches + 1);
                scheduler.note(tid as u64 ^ scheduler.now.as_nanos() as u64);
                return tid;
            }
            let deadline = scheduler.deadlines.first().map(|(deadline, _)| *deadline);
            scheduler.now =
                deadline.into_iter().chain(self.network.next_due()).min().expect("all threads wait forever");
        }
    }
}
