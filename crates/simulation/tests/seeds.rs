//! The fixed seeds of `npm test`.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used, reason = "a test fails by a panic")]

use std::process::Command;

fn simulate(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    text
}

#[test]
fn the_fixed_seeds_keep_every_promise() {
    let report = simulate(&["--from", "1", "--runs", "60"]);
    assert!(report.contains("60 seeds in"), "{report}");
}

#[test]
fn slow_cpus_cost_neither_the_controllers_their_leader_nor_the_master_its_role() {
    let report = simulate(&["--from", "1", "--runs", "1", "--fault", "slow CPUs"]);
    assert!(report.contains("1 seeds in"), "{report}");
}

#[test]
fn controllers_on_slow_disks_find_a_leader() {
    let report = simulate(&["--from", "1", "--runs", "1", "--fault", "a start on slow disks"]);
    assert!(report.contains("1 seeds in"), "{report}");
}

#[test]
fn a_seed_gives_the_same_trace_again_and_the_next_seed_another() {
    let traces = ["1", "2", "3", "4"].map(|seed| [(); 2].map(|()| simulate(&["--seed", seed])));
    for [first, second] in &traces {
        assert_eq!(first.lines().zip(second.lines()).find(|(first, second)| first != second), None);
        assert!(first.contains("thread switches with the digest"));
    }
    assert!(traces.iter().any(|[trace, _]| trace.contains("elected replica")));
    assert!(traces[0] != traces[1]);
}
