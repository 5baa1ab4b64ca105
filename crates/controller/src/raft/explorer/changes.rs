//! An operator adds, moves and removes nodes, at any moment and without waiting for a change to end. Nodes with data keep their `--peers`.

use super::super::changing::{PeerChange, Planner};
use super::*;

#[derive(Debug, Clone, Copy)]
pub(super) enum Operation {
    /// The first number is the machine that is asked.
    Add(usize, usize),
    Remove(usize, usize),
    Move(usize, usize, usize),
    Stop(usize),
    Start(usize),
    /// Takes the directory of the first machine to the second, if that is empty, as a copy.
    Carry(usize, usize),
}

impl World {
    pub(super) fn operate(&mut self, operation: Operation) -> Checked {
        let (at, change) = match operation {
            Operation::Add(at, new) => (at, PeerChange::Add(new.to_string())),
            Operation::Remove(at, old) => (at, PeerChange::Remove(old.to_string())),
            Operation::Move(at, from, to) => (at, PeerChange::Move { from: from.to_string(), to: to.to_string() }),
            Operation::Stop(at) | Operation::Start(at) => {
                self.is_stopped[at] = matches!(operation, Operation::Stop(_));
                if self.is_stopped[at] {
                    self.crash(at);
                }
                return Ok(());
            }
            Operation::Carry(from, to) => {
                if !self.disks[to].greeting().has_joined() {
                    self.replace_disk(to, Some(self.disks[from].clone()));
                    self.replace_disk(from, None);
                    self.witnesses.swap(from, to);
                    self.backups.swap(from, to);
                }
                return Ok(());
            }
        };
        let Some(cluster) = &self.cluster_led_by(at) else { return Ok(()) };
        let (book, greetings) = (self.disks[at].book(), &self.greetings(at));
        let planner = Planner { cluster, membership: &book.located(), is_recorded: book.is_recorded(), greetings };
        self.propose(at, planner.step(&change).ok().flatten())
    }

    fn committed_peers(&self) -> String {
        Disk { log: self.committed.clone(), peers: NODES, ..Disk::default() }.book().peers().concat()
    }
}

fn greet(at: usize, others: &[usize]) -> impl Iterator<Item = Action> {
    others.iter().map(move |peer| Action::Greet(at, *peer))
}

/// `first` is a campaign or a replication, whose messages reach only `others`.
fn round(at: usize, first: Action, others: &[usize]) -> Vec<Action> {
    let lost = others.iter().flat_map(|peer| [Action::Lose(at, *peer), Action::Lose(*peer, at)]);
    let trips = others.iter().flat_map(|peer| [Action::Deliver(at, *peer), Action::Deliver(*peer, at)]);
    lost.chain([first]).chain(trips).collect()
}

/// The machines are split in two at times. With `moves_data`, a directory may end up where no leader looks for it.
fn schedule(seed: u64, mut disk_faults: u32, moves_data: bool) -> Vec<Action> {
    let (mut draw, mut actions) = (generator(seed), Vec::new());
    let (mut sides, mut leader) = ([0; MACHINES], 0);
    for _ in 0..50 {
        if draw(8) == 0 {
            let count = 1 + draw(2);
            sides = std::array::from_fn(|_| draw(count));
        }
        let (any, other, kind) = (draw(MACHINES), draw(MACHINES), draw(24));
        let at = if matches!(kind, 0..=5) { any } else { leader };
        let near: Vec<_> = (0..MACHINES).filter(|peer| *peer != at && sides[*peer] == sides[at]).collect();
        let replicate = round(at, Action::Replicate(at), &near);
        // A request is repeated, as the command does.
        let request = |operation| {
            let once: Vec<_> = greet(at, &near).chain([Action::Operate(operation)]).chain(replicate.clone()).collect();
            once.repeat(2)
        };
        let (stop, start) = (Action::Operate(Operation::Stop(any)), Action::Operate(Operation::Start(any)));
        actions.extend(match kind {
            0..=1 => greet(at, &near).chain([Action::Decide(at)]).collect(),
            2..=3 => {
                leader = at;
                [round(at, Action::Campaign(at), &near), replicate.clone()].concat()
            }
            4 => vec![Action::Crash(at), Action::Decide(at), Action::Backup(at), Action::Clone(at)],
            5 => [replicate.clone(), vec![Action::Deliver(other, at)]].concat(),
            6..=12 => greet(at, &near).chain([Action::Reform(at)]).chain(replicate.clone()).collect(),
            13..=16 => request(Operation::Add(at, NODES + any % 2)),
            17..=18 => [vec![stop], request(Operation::Remove(at, any)), vec![start, Action::Decide(any)]].concat(),
            19 if moves_data => {
                let carry = Action::Operate(Operation::Carry(any, other));
                [vec![stop, carry], request(Operation::Move(at, any, other)), vec![start]].concat()
            }
            19..=20 => {
                [vec![stop], request(Operation::Move(at, any, other)), vec![start, Action::Decide(any)]].concat()
            }
            _ if disk_faults > 0 && actions.len() > 300 => {
                disk_faults -= 1;
                let fault = if kind > 21 { Action::Restore(any) } else { Action::Wipe(any) };
                let near: Vec<_> = (0..MACHINES).filter(|_| draw(3) > 0).collect();
                [fault].into_iter().chain(greet(any, &near)).chain([Action::Decide(any)]).collect()
            }
            _ => replicate.clone(),
        });
    }
    actions
}

#[test]
fn no_change_of_the_peers_gives_two_majorities() {
    let (first, mut sizes) = (start(Rules::Current, true), BTreeSet::new());
    for seed in seeds().step_by(4) {
        let (mut world, actions) = (first.clone(), schedule(seed, seed as u32 % 3, true));
        if let Err(violation) = actions.iter().try_for_each(|action| world.act(*action)) {
            panic!("seed {seed}: {violation:?} after {:?}", shrink(&first, actions, violation));
        }
        sizes.insert(world.committed_peers());
    }
    assert!(["01234", "134", "013"].iter().all(|peers| sizes.contains(*peers)), "too few changes: {sizes:?}");
}

#[test]
fn an_interrupted_change_leaves_a_cluster_that_heals() {
    let first = start(Rules::Current, true);
    for seed in seeds().step_by(16) {
        let mut world = first.clone();
        schedule(seed, 0, false).into_iter().try_for_each(|action| world.act(action)).unwrap();
        let healed = world.heals();
        let views = world.disks.iter().zip(&world.processes).map(|(disk, process)| {
            format!("\n{} {:?} leads: {} {:?}", disk.node, disk.last_id(), process.matched.is_some(), disk.membership())
        });
        assert_eq!(healed, Ok(true), "seed {seed}: {}", views.collect::<String>());
    }
}

#[test]
fn a_backup_from_before_the_cluster_grew_waits_for_the_new_members() {
    let mut world = start(Rules::Current, true);
    for new in [3, 3, 4] {
        world.operate(Operation::Add(0, new)).unwrap();
        assert_eq!(world.heals(), Ok(true));
    }
    assert_eq!(world.committed_peers(), "01234");
    let mut restore = |peers: &[usize]| {
        let actions = [Action::Restore(1)].into_iter().chain(greet(1, peers)).chain([Action::Decide(1)]);
        actions.for_each(|action| world.act(action).unwrap());
        world.processes[1].runs_raft
    };
    assert!(!restore(&[0, 2]));
    assert!(restore(&[0, 2, 3, 4]));
}
