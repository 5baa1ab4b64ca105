//! Explores elections, the in-sync set and truncation under faults, with a seeded scheduler.
//!
//! Every decision is the product's own: `State`, `Election` and `Liveness` here, the broker's `Standing` and `Leadership`, and the
//! store's `Runs` and epochs. Only disks, sockets and the loops that call them are modelled. The Raft log counts as linearizable.
//! A failure prints its seed and trace; `EXPLORE_FIRST_SEED` and `EXPLORE_SEEDS` choose the seeds of the long run.

mod controllers;
mod faults;
mod machine;
mod oracle;
mod wires;
mod world;

use std::collections::HashSet;
use std::ops::Range;

use world::{Rules, World};

/// Returns the first violation, with its trace.
fn explore(rules: Rules, seeds: Range<u64>) -> Result<(), String> {
    let (mut states, mut steps, mut elections, mut acknowledged) = (HashSet::new(), 0, 0, 0);
    for seed in seeds.clone() {
        let mut world = World::new(rules, seed);
        let outcome = world.run();
        states.extend(world.states.drain());
        steps += world.steps;
        elections += world.group.epochs.master;
        acknowledged += world.oracle.acknowledged;
        outcome.map_err(|violation| {
            let (trace, states) = (world.trace.join("\n"), states.len());
            format!("{trace}\n{:?}\nseed {seed}, step {}, after {states} states: {violation}", world.group, world.steps)
        })?;
    }
    println!("seeds {seeds:?}: {steps} steps, {} states, {elections} elections, {acknowledged} sends", states.len());
    Ok(())
}

#[test]
fn nothing_confirmed_is_lost_and_a_complete_copy_is_elected() {
    explore(Rules::Current, 0..300).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
#[ignore = "slow: npm run test:long"]
fn nor_with_many_seeds() {
    let setting = |name, default| std::env::var(name).map_or(default, |value| value.parse().unwrap());
    let first = setting("EXPLORE_FIRST_SEED", 300);
    explore(Rules::Current, first..first + setting("EXPLORE_SEEDS", 10_000))
        .unwrap_or_else(|failure| panic!("{failure}"));
}

/// Shows that the explorer can fail, with rules that know no eligible replicas.
#[test]
fn without_eligible_replicas_messages_are_lost_and_complete_copies_are_not_elected() {
    for symptom in [oracle::LOST, oracle::STUCK] {
        let mut failures = (0..300).filter_map(|seed| explore(Rules::FirstRelease, seed..seed + 1).err());
        println!("{}", failures.find(|failure| failure.contains(symptom)).expect(symptom));
    }
}
