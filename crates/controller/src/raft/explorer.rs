//! Runs the decisions of `joining` and `changing` on three founders and two spare machines under a seeded scheduler, around a minimal Raft.
//!
//! Any message can be delayed or lost, in one direction or both. A failing write is a lost message, because a node refuses them until
//! it succeeds. Nodes crash, lose their disks, are restored from backups and are cloned.

mod changes;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use super::format::{Cluster, Greeting, LeaderId, LogId, Member, Membership, NodeId, Roster};
use super::joining::*;
use super::roster::AddressBook;
use changes::Operation;

/// The founders.
const NODES: usize = 3;
const MACHINES: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rules {
    Current,
    /// Nodes are known by position, and any majority of empty ones founds a cluster.
    ByPosition,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Violation {
    FoundedOverData,
    CommitContradicted,
    LeaderLacksCommit,
    VotesBeforeCatchingUp,
    CloneRuns,
    VoteForgotten,
}

#[derive(Debug, Clone, Copy)]
enum Action {
    /// The first node hears the second's greeting, and may act on it much later.
    Greet(usize, usize),
    Decide(usize),
    Campaign(usize),
    Replicate(usize),
    Reform(usize),
    Deliver(usize, usize),
    Lose(usize, usize),
    Crash(usize),
    Wipe(usize),
    Backup(usize),
    Restore(usize),
    Clone(usize),
    Operate(Operation),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Entry {
    leader: LeaderId,
    /// Unique, even where log ids are not.
    serial: u64,
    membership: Option<Membership>,
}

#[derive(Clone, Default, Hash)]
struct Disk {
    node: NodeId,
    cluster: Option<String>,
    voted_for: LeaderId,
    floor: Option<LogId>,
    log: Vec<Entry>,
    is_copy: bool,
    /// The length of the log that it knows to be committed.
    applied: usize,
    /// It is started with this many peers, however they change.
    peers: usize,
}

impl Disk {
    fn last_id(&self) -> Option<LogId> {
        Some(LogId { leader_id: self.log.last()?.leader, index: self.log.len() as u64 - 1 })
    }

    fn membership(&self) -> Option<(usize, &Membership)> {
        self.log.iter().enumerate().rev().find_map(|(index, entry)| Some((index, entry.membership.as_ref()?)))
    }

    fn roster(&self) -> Roster {
        let mut roster = Roster::default();
        for (index, Entry { leader, membership, .. }) in self.log.iter().enumerate() {
            let at = LogId { leader_id: *leader, index: index as u64 };
            membership.iter().for_each(|membership| roster.record(at, membership, index < self.applied));
        }
        roster
    }

    fn book(&self) -> AddressBook {
        let membership = self.membership().map(|(_, membership)| membership.clone()).unwrap_or_default();
        AddressBook { membership, roster: self.roster(), founders: addresses(self.peers), ..AddressBook::default() }
    }

    fn greeting(&self) -> Greeting {
        Greeting {
            node: self.node,
            instance: self.node,
            can_change_peers: true,
            roster: self.roster(),
            cluster: self.cluster.clone(),
            voted_for: self.voted_for,
            last_log_id: self.last_id(),
            reaches_asker: true,
            ..Greeting::default()
        }
    }

    fn is_voter(&self) -> bool {
        self.membership().is_some_and(|(_, all)| all.configs.iter().any(|voters| voters.contains(&self.node)))
    }

    fn is_quorum(&self, has: impl Fn(&NodeId) -> bool) -> bool {
        let is_majority = |voters: &BTreeSet<NodeId>| voters.iter().filter(|id| has(id)).count() * 2 > voters.len();
        self.membership().is_some_and(|(_, membership)| membership.configs.iter().all(is_majority))
    }
}

#[derive(Clone, Default, Hash)]
struct Process {
    runs_raft: bool,
    heard: [Option<Greeting>; MACHINES],
    votes: BTreeSet<NodeId>,
    /// While it leads: the length of the log that each node has confirmed.
    matched: Option<BTreeMap<NodeId, usize>>,
    committed: usize,
}

#[derive(Clone, Hash)]
enum Body {
    Vote(Option<LogId>),
    Granted,
    /// With the length that is committed.
    Append(Vec<Entry>, usize),
    Stored(usize),
    HigherVote,
}

#[derive(Clone, Hash)]
struct Message {
    from: NodeId,
    to: NodeId,
    cluster: Option<String>,
    leader: LeaderId,
    body: Body,
}

#[derive(Clone, Default, Hash)]
struct World {
    disks: [Disk; MACHINES],
    processes: [Process; MACHINES],
    is_stopped: [bool; MACHINES],
    backups: [Option<Disk>; MACHINES],
    links: [[VecDeque<Message>; MACHINES]; MACHINES],
    /// What was committed, as far as a disk still has it.
    committed: Vec<Entry>,
    /// The positions that stored the last commit, whatever has become of their disks.
    witnesses: [bool; MACHINES],
    serial: u64,
    by_position: bool,
}

type Checked = Result<(), Violation>;

fn ensure(holds: bool, violation: Violation) -> Checked {
    if holds { Ok(()) } else { Err(violation) }
}

/// A machine's address is its number.
fn addresses(count: usize) -> Vec<String> {
    (0..count).map(|at| at.to_string()).collect()
}

impl World {
    fn new(rules: Rules) -> Self {
        let mut world = Self { by_position: rules == Rules::ByPosition, ..Self::default() };
        (0..MACHINES).for_each(|at| world.replace_disk(at, None));
        world
    }

    fn unique(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn crash(&mut self, at: usize) {
        self.processes[at] = Process::default();
        self.links.iter_mut().for_each(|from| from[at].clear());
    }

    fn replace_disk(&mut self, at: usize, backup: Option<Disk>) {
        // Empty nodes cannot know of data outside their peers, so they get the longer list once there may be some.
        let has_changed = self.disks.iter().any(|disk| !disk.roster().is_empty())
            || self.disks[NODES..].iter().any(|disk| disk.greeting().has_joined());
        let peers = if at < NODES && !has_changed { NODES } else { MACHINES };
        let node = if self.by_position { 0 } else { self.unique() * (NODES * MACHINES) as u64 } + at as u64;
        self.disks[at] = match backup.filter(|disk| disk.greeting().has_joined()) {
            Some(disk) => Disk { is_copy: true, ..disk },
            None => Disk { node, peers, ..Disk::default() },
        };
        self.crash(at);
        // That takes longer than a message does.
        self.links[at].iter_mut().for_each(VecDeque::clear);
        let kept = |disk: &Disk| disk.log.iter().zip(&self.committed).take_while(|(own, other)| own == other).count();
        let kept = self.disks.iter().map(kept).max().unwrap();
        if kept < self.committed.len() {
            self.committed.truncate(kept);
            self.witnesses = [false; MACHINES];
        }
    }

    fn append(&mut self, at: usize, membership: Option<Membership>) {
        let entry = Entry { leader: self.disks[at].voted_for, serial: self.unique(), membership };
        self.disks[at].log.push(entry);
    }

    fn send(&mut self, at: usize, (machine, to): (usize, NodeId), body: Body) {
        let Disk { node, cluster, voted_for, .. } = &self.disks[at];
        let message = Message { from: *node, to, cluster: cluster.clone(), leader: *voted_for, body };
        self.links[at][machine].push_back(message);
    }

    fn broadcast(&mut self, at: usize, body: &Body) {
        let members = self.disks[at].book().located();
        for to in members.nodes.keys() {
            if let Some(machine) = members.address(*to).parse().ok().filter(|machine| *machine != at) {
                self.send(at, (machine, *to), body.clone());
            }
        }
    }

    fn act(&mut self, action: Action) -> Checked {
        match action {
            Action::Greet(at, peer) => {
                self.processes[at].heard[peer] = (!self.is_stopped[peer]).then(|| self.disks[peer].greeting());
            }
            Action::Decide(at) if self.processes[at].runs_raft || self.is_stopped[at] => {}
            Action::Decide(at) if self.by_position => return self.decide_by_position(at),
            Action::Decide(at) => return self.decide(at),
            Action::Campaign(at) => self.campaign(at),
            Action::Replicate(at) if self.processes[at].matched.is_some() => {
                self.broadcast(at, &Body::Append(self.disks[at].log.clone(), self.processes[at].committed));
            }
            Action::Replicate(_) => {}
            Action::Reform(at) => return self.reform(at),
            Action::Operate(operation) => return self.operate(operation),
            Action::Deliver(from, at) => {
                let message = self.links[from][at].pop_front().filter(|_| !self.is_stopped[at]);
                return message.map_or(Ok(()), |message| self.receive(from, at, message));
            }
            Action::Lose(from, at) => self.links[from][at].clear(),
            Action::Crash(at) => self.crash(at),
            Action::Wipe(at) => self.replace_disk(at, None),
            Action::Backup(at) => self.backups[at] = Some(self.disks[at].clone()),
            Action::Restore(at) => self.replace_disk(at, self.backups[at].clone()),
            Action::Clone(index) => {
                // The peers reach the original.
                let greet = |disk: &Disk| Some(Greeting { reaches_asker: false, ..disk.greeting() });
                let greetings = addresses(MACHINES).into_iter().zip(self.disks.iter().map(greet)).collect();
                let waits = matches!(self.step(index, &greetings, true), Step::Wait(_));
                return ensure(waits || !self.disks[index].greeting().has_joined(), Violation::CloneRuns);
            }
        }
        Ok(())
    }

    fn greetings(&self, at: usize) -> Greetings {
        let mut greetings = self.processes[at].heard.clone();
        greetings[at] = Some(self.disks[at].greeting());
        addresses(MACHINES).into_iter().zip(greetings).collect()
    }

    fn step(&self, index: usize, greetings: &Greetings, is_copy: bool) -> Step {
        let disk = &self.disks[index];
        let peers = &addresses(if index < disk.peers { disk.peers } else { MACHINES });
        Candidate { peers, index, book: &disk.book(), greetings, is_copy, recovers: false }.step(&disk.greeting())
    }

    fn decide(&mut self, index: usize) -> Checked {
        let step = self.step(index, &self.greetings(index), self.disks[index].is_copy);
        let disk = &mut self.disks[index];
        match step {
            Step::Wait(_) | Step::Recover(_) => return Ok(()),
            Step::Run => {}
            Step::Resume { voted_for, floor } => {
                (disk.voted_for, disk.floor, disk.is_copy) = (voted_for, floor, false);
            }
            Step::Found { voters, .. } => {
                disk.voted_for = LeaderId { term: 1, node_id: disk.node };
                self.disks[index].cluster = Some(self.unique().to_string());
                self.append(index, Some(Membership::of(voters)));
                ensure(self.committed.is_empty(), Violation::FoundedOverData)?;
            }
        }
        self.processes[index].runs_raft = true;
        Ok(())
    }

    fn decide_by_position(&mut self, at: usize) -> Checked {
        let greetings = self.greetings(at);
        let is_new = |peer: &Greeting| peer.last_log_id.is_none_or(|last| last.index == 0);
        if self.disks[at].log.is_empty() {
            if greetings.values().flatten().count() * 2 <= NODES || !greetings.values().flatten().all(is_new) {
                return Ok(());
            }
            let membership = Some(Membership::of((0..NODES as u64).collect()));
            self.disks[at].log.push(Entry { leader: LeaderId::default(), serial: 0, membership });
        }
        self.processes[at].runs_raft = true;
        Ok(())
    }

    fn campaign(&mut self, at: usize) {
        let (disk, process) = (&mut self.disks[at], &mut self.processes[at]);
        if process.runs_raft && process.matched.is_none() && disk.is_voter() && may_support(disk.floor, disk.last_id())
        {
            disk.voted_for = LeaderId { term: disk.voted_for.term + 1, node_id: disk.node };
            process.votes = [disk.node].into();
            let request = Body::Vote(disk.last_id());
            self.broadcast(at, &request);
        }
    }

    /// If the node leads, and no change of the members is in flight.
    fn cluster_led_by(&self, at: usize) -> Option<Cluster> {
        let (disk, process) = (&self.disks[at], &self.processes[at]);
        let may_change = process.matched.is_some() && disk.membership()?.0 < process.committed;
        Some(Cluster { id: disk.cluster.clone().filter(|_| may_change)?, ..Cluster::default() })
    }

    fn has_caught_up(&self, leader: usize, id: NodeId) -> bool {
        let Process { matched, committed, .. } = &self.processes[leader];
        matched.as_ref().and_then(|matched| matched.get(&id)) >= Some(committed)
    }

    fn reform(&mut self, at: usize) -> Checked {
        let Some(cluster) = self.cluster_led_by(at) else { return Ok(()) };
        let (book, mut greetings) = (self.disks[at].book(), self.greetings(at));
        let peers = book.peers();
        greetings.retain(|address, _| peers.contains(address));
        let reform = reform(Some(&cluster), &book.located(), &greetings, |id| self.has_caught_up(at, id));
        self.propose(at, reform)
    }

    fn propose(&mut self, at: usize, reform: Option<Reform>) -> Checked {
        let book = self.disks[at].book();
        let mut next = book.membership.clone();
        match reform {
            None | Some(Reform::Identify) => return Ok(()),
            Some(Reform::AddLearner(id, address)) => {
                next.nodes.insert(id, Member { address: book.is_recorded().then_some(address) });
            }
            Some(Reform::SetAddresses(addresses)) => {
                next.nodes.extend(addresses.into_iter().map(|(id, address)| (id, Member { address: Some(address) })));
            }
            Some(Reform::RemoveLearner(id)) => drop(next.nodes.remove(&id)),
            Some(Reform::SetVoters(voters)) if next.configs.len() > 1 => replace_voters(&mut next, voters),
            Some(Reform::SetVoters(voters)) => {
                let mut new = voters.difference(&next.configs[0]);
                ensure(new.all(|id| self.has_caught_up(at, *id)), Violation::VotesBeforeCatchingUp)?;
                // Release 0.6.0 always goes through a joint membership. Here it has the leaders of the odd terms.
                let is_always_joint = self.disks[at].voted_for.term % 2 == 1;
                if is_always_joint || have_disjoint_majorities(&next.configs[0], &voters) {
                    next.configs.push(voters);
                } else {
                    replace_voters(&mut next, voters);
                }
            }
        }
        self.append(at, Some(next));
        Ok(())
    }

    fn receive(&mut self, sender: usize, at: usize, Message { from, to, cluster, leader, body }: Message) -> Checked {
        let (disk, process) = (&mut self.disks[at], &mut self.processes[at]);
        if matches!(body, Body::Vote(_) | Body::Append(..)) {
            match reception(&disk.greeting(), to, cluster.as_deref()) {
                Reception::Handle => process.runs_raft |= self.by_position && matches!(body, Body::Append(..)),
                Reception::Join(cluster) => (disk.cluster, process.runs_raft) = (Some(cluster), true),
                Reception::OtherCluster | Reception::OtherNode => return Ok(()),
            }
        }
        if !process.runs_raft {
            return Ok(());
        }
        if leader < disk.voted_for {
            if matches!(body, Body::Vote(_) | Body::Append(..)) {
                self.send(at, (sender, from), Body::HigherVote);
            }
            return Ok(());
        }
        if matches!(body, Body::Vote(last) if last < disk.last_id() || !may_support(disk.floor, last)) {
            return Ok(());
        }
        if leader > disk.voted_for {
            (disk.voted_for, process.matched, process.votes) = (leader, None, BTreeSet::new());
        }
        match body {
            Body::Vote(_) => self.send(at, (sender, from), Body::Granted),
            Body::Granted if process.matched.is_none() && !process.votes.is_empty() => {
                process.votes.insert(from);
                if disk.is_quorum(|id| process.votes.contains(id)) {
                    (process.matched, process.committed) = (Some(BTreeMap::new()), 0);
                    let is_latest = self.committed.last().is_none_or(|last| last.leader < leader);
                    // The former rules break this too, but they are run on to the damage.
                    ensure(
                        self.by_position || !is_latest || disk.log.starts_with(&self.committed),
                        Violation::LeaderLacksCommit,
                    )?;
                    self.append(at, None);
                }
            }
            Body::Append(log, committed) => {
                let length = log.len();
                let is_deposed = self.committed.last().is_some_and(|last| last.leader > leader);
                // A voter that took part in a later commit must not fall back. Others may, until they learn of it.
                let is_voter = log
                    .iter()
                    .rev()
                    .find_map(|entry| entry.membership.as_ref())
                    .is_some_and(|all| all.configs.iter().any(|voters| voters.contains(&to)));
                ensure(self.by_position || !(is_deposed && is_voter && self.witnesses[at]), Violation::VoteForgotten)?;
                if !disk.log.starts_with(&log) {
                    disk.log = log;
                }
                disk.applied = disk.applied.max(committed);
                self.send(at, (sender, from), Body::Stored(length));
            }
            Body::Stored(length) => {
                let Some(matched) = &mut process.matched else { return Ok(()) };
                matched.insert(from, length);
                if disk.is_quorum(|id| *id == disk.node || matched.get(id) >= Some(&length)) {
                    process.committed = process.committed.max(length);
                    disk.applied = disk.applied.max(length);
                    let log = &disk.log[..length];
                    let agrees = log.iter().zip(&self.committed).all(|(new, old)| new == old);
                    let is_rival = log.iter().find(|entry| entry.serial > 0)
                        != self.committed.iter().find(|entry| entry.serial > 0);
                    ensure(agrees, if is_rival { Violation::FoundedOverData } else { Violation::CommitContradicted })?;
                    if length > self.committed.len() {
                        self.committed = log.to_vec();
                        let holders: Vec<_> = matched.iter().filter(|(_, stored)| **stored >= length).collect();
                        let holds = |disk: &Disk| holders.iter().any(|(id, _)| **id == disk.node);
                        self.witnesses = std::array::from_fn(|index| index == at || holds(&self.disks[index]));
                    }
                    // A leader steps down once its removal is committed.
                    if length == self.disks[at].log.len() && !self.disks[at].is_voter() {
                        self.processes[at].matched = None;
                        self.processes[at].votes.clear();
                    }
                }
            }
            Body::Granted | Body::HigherVote => {}
        }
        Ok(())
    }

    /// Runs without faults. Returns whether the present directories at the addresses of the peers end up as the voters.
    fn heals(&mut self) -> Result<bool, Violation> {
        self.is_stopped = [false; MACHINES];
        let pairs = || (0..MACHINES).flat_map(|from| (0..MACHINES).map(move |at| (from, at)));
        for _ in 0..40 {
            pairs().try_for_each(|(at, peer)| self.act(Action::Greet(at, peer)))?;
            if self.processes.iter().all(|process| process.matched.is_none()) {
                // Raft's pre-vote keeps the others from disturbing it.
                self.act(Action::Campaign(
                    (0..MACHINES)
                        .max_by_key(|at| (self.disks[*at].is_voter(), self.disks[*at].last_id(), Reverse(*at)))
                        .unwrap(),
                ))?;
            }
            (0..MACHINES)
                .flat_map(|at| [Action::Decide(at), Action::Reform(at), Action::Replicate(at)])
                .try_for_each(|action| self.act(action))?;
            while let Some((from, at)) = pairs().find(|(from, at)| !self.links[*from][*at].is_empty()) {
                self.act(Action::Deliver(from, at))?;
            }
            let Some(leader) = self.disks.iter().find(|disk| !disk.log.is_empty() && disk.log == self.committed) else {
                continue;
            };
            let book = leader.book();
            let peers: Vec<_> = book.peers().iter().map(|at| &self.disks[at.parse::<usize>().unwrap()]).collect();
            let voters: BTreeSet<_> = peers.iter().map(|disk| disk.node).collect();
            let is_whole = book.membership.nodes.len() == voters.len() && book.membership.configs == [voters];
            if is_whole && peers.iter().all(|disk| disk.log == self.committed) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn replace_voters(membership: &mut Membership, voters: BTreeSet<NodeId>) {
    let former = &membership.configs[0];
    membership.nodes.retain(|id, _| voters.contains(id) || !former.contains(id));
    membership.configs = vec![voters];
}

/// Only then does openraft put a joint membership between two sets of voters.
fn have_disjoint_majorities(former: &BTreeSet<NodeId>, next: &BTreeSet<NodeId>) -> bool {
    let shared = former.intersection(next).count();
    let needs_of_shared = |voters: &BTreeSet<NodeId>| (voters.len() / 2 + 1).saturating_sub(voters.len() - shared);
    needs_of_shared(former) + needs_of_shared(next) <= shared
}

/// Draws numbers below a bound.
fn generator(seed: u64) -> impl FnMut(usize) -> usize {
    let mut state = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    move |bound| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % bound
    }
}

/// The steps of a seed, with at most `disk_faults` lost or restored disks.
fn schedule(seed: u64, mut disk_faults: u32, restores: bool) -> Vec<Action> {
    let mut draw = generator(seed);
    let (mut actions, mut cut_off) = (Vec::new(), NODES);
    for _ in 0..60 {
        if draw(12) == 0 {
            cut_off = draw(NODES + 2);
        }
        let mut order: Vec<_> = (0..NODES).filter(|at| *at != cut_off).collect();
        let (at, peer) = (order.remove(draw(order.len())), order.remove(draw(order.len())));
        let (third, trip) = (order.pop().unwrap_or(peer), [Action::Deliver(at, peer), Action::Deliver(peer, at)]);
        // Whole exchanges make deep states likely, and single steps interleave with them.
        actions.extend(match draw(24) {
            0..=2 => vec![Action::Greet(at, peer), Action::Greet(at, third), Action::Decide(at)],
            3 => vec![Action::Greet(at, peer)],
            4 => vec![Action::Greet(at, peer), Action::Decide(at)],
            5..=7 => [&[Action::Lose(at, peer), Action::Lose(peer, at), Action::Campaign(at)][..], &trip].concat(),
            8..=13 => [&[Action::Lose(at, peer), Action::Lose(peer, at), Action::Replicate(at)][..], &trip].concat(),
            14..=15 => vec![Action::Greet(at, peer), Action::Reform(at)],
            16 => vec![Action::Campaign(at)],
            17..=18 => vec![Action::Deliver(at, peer)],
            19 => vec![Action::Crash(at), Action::Decide(at)],
            20 => vec![Action::Backup(at), Action::Clone(at)],
            kind if disk_faults > 0 && actions.len() > 40 => {
                disk_faults -= 1;
                vec![if restores && kind > 21 { Action::Restore(at) } else { Action::Wipe(at) }]
            }
            _ => vec![Action::Reform(at)],
        });
    }
    actions
}

/// From a cluster that has been founded, or from empty disks.
fn start(rules: Rules, is_founded: bool) -> World {
    let mut world = World::new(rules);
    assert!(!is_founded || world.heals() == Ok(true));
    world.backups = world.disks.clone().map(Some);
    world
}

fn replay(world: &World, actions: &[Action]) -> Checked {
    let mut world = world.clone();
    actions.iter().try_for_each(|action| world.act(*action))
}

/// Leaves out every step that the violation does not need.
fn shrink(world: &World, mut actions: Vec<Action>, violation: Violation) -> Vec<Action> {
    loop {
        let length = actions.len();
        for (count, index) in (1..=5).rev().flat_map(|count| (0..length).rev().map(move |index| (count, index))) {
            let Some(rest) = actions.get(index + count..) else { continue };
            let shorter = [&actions[..index], rest].concat();
            if replay(world, &shorter) == Err(violation) {
                actions = shorter;
            }
        }
        if actions.len() == length {
            return actions;
        }
    }
}

/// `JOINING_SEEDS` explores more.
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("JOINING_SEEDS").map_or(2_000, |count| count.parse().unwrap())
}

fn rediscover(wanted: Violation, disk_faults: u32) -> Vec<Action> {
    let (first, mut states) = (start(Rules::ByPosition, true), HashSet::new());
    for seed in seeds() {
        let (mut world, actions) = (first.clone(), schedule(seed, disk_faults, false));
        let outcome = actions.iter().try_for_each(|action| {
            states.insert(BuildHasherDefault::<DefaultHasher>::default().hash_one(&world));
            world.act(*action)
        });
        if outcome == Err(wanted) {
            let trace = shrink(&first, actions, wanted);
            println!("{wanted:?}: seed {seed}, {} states, {} steps: {trace:?}", states.len(), trace.len());
            return trace;
        }
    }
    panic!("no seed leads to {wanted:?}");
}

#[test]
fn by_position_two_empty_nodes_found_a_cluster_over_the_third() {
    let trace = rediscover(Violation::FoundedOverData, 2);
    assert_eq!(trace.iter().filter(|action| matches!(action, Action::Wipe(_))).count(), 2);
}

#[test]
fn by_position_one_empty_node_revives_a_replaced_leader() {
    rediscover(Violation::CommitContradicted, 1);
}

#[test]
fn no_loss_or_restore_of_disks_contradicts_a_commit() {
    let starts = [start(Rules::Current, false), start(Rules::Current, true)];
    for seed in seeds() {
        let (first, actions) = (&starts[usize::from(seed % 4 > 0)], schedule(seed, 1 + seed as u32 % 3, true));
        if let Err(violation) = replay(first, &actions) {
            panic!("seed {seed}: {violation:?} after {:?}", shrink(first, actions, violation));
        }
    }
}

#[test]
fn the_cluster_heals_by_itself_after_one_lost_or_restored_disk() {
    let first = start(Rules::Current, true);
    for seed in seeds().step_by(4) {
        let mut world = first.clone();
        schedule(seed, 1, true).into_iter().try_for_each(|action| world.act(action)).unwrap();
        assert_eq!(world.heals(), Ok(true), "seed {seed}");
    }
}
