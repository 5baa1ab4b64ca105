//! `npm test` runs the scenarios and the first seeds, and `npm run test:slow` the module `slow`.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used, reason = "a test fails by a panic")]

use std::ops::RangeInclusive;
use std::process::Command;

fn simulate(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    text
}

fn run_seeds(seeds: RangeInclusive<u32>, options: &[&str]) {
    let (from, runs) = (seeds.start().to_string(), seeds.count().to_string());
    let report = simulate(&[&["--from", &from, "--runs", &runs], options].concat());
    assert!(report.contains(&format!("{runs} seeds in")), "{report}");
}

/// Runs a seed twice, and demands the same trace.
fn repeated_trace(arguments: &[&str]) -> String {
    let [first, second] = [(); 2].map(|()| simulate(arguments));
    assert_eq!(first.lines().zip(second.lines()).find(|(first, second)| first != second), None);
    assert!(first.contains("thread switches with the digest"));
    first
}

#[test]
fn the_first_seeds_keep_every_promise() {
    run_seeds(1..=4, &[]);
}

#[test]
fn a_seed_gives_the_same_trace_again() {
    repeated_trace(&["--seed", "1", "--scenario", "unlisted-neighbor"]);
}

mod scenario {
    use super::*;

    fn run(name: &str) {
        run_seeds(1..=1, &["--scenario", name]);
    }

    #[test]
    fn the_administrator_in_the_settings_is_created_by_a_rolling_restart_and_stays_deleted() {
        run("configured-administrator");
    }

    #[test]
    fn a_further_set_stops_after_a_take_over_although_no_controller_confirms_its_own_stop() {
        run("lost-response");
    }

    #[test]
    fn a_revocation_reaches_a_node_through_a_neighbor_that_it_has_never_listed() {
        run("unlisted-neighbor");
    }

    #[test]
    fn nodes_that_never_run_at_the_same_time_keep_their_roles() {
        run("staggered-pauses");
    }

    #[test]
    fn a_pause_of_the_controllers_majority_costs_no_broker_its_role() {
        run("paused-majority");
    }

    #[test]
    fn a_broker_confirms_that_it_is_read_only_once_its_routes_say_so() {
        run("read-only-routes");
    }

    #[test]
    fn a_restored_set_follows_what_has_changed_before_it_joins_again() {
        run("restored-sets");
    }
}

mod slow {
    use super::*;

    #[test]
    fn the_other_seeds_keep_every_promise() {
        run_seeds(5..=60, &[]);
    }

    #[test]
    fn replica_groups_keep_users_and_messages_through_a_take_over_and_a_move_back() {
        let trace = simulate(&["--seed", "128"]);
        assert!(trace.contains("groups: 2, sets: 1, has_second_site: true"), "this seed has another layout now");
    }

    /// The other seeds have a further set only with one replica group.
    #[test]
    fn a_further_set_with_replica_groups_follows_the_first() {
        let trace = simulate(&["--seed", "160"]);
        assert!(trace.contains("groups: 2, sets: 2"), "this seed has another layout now");
    }

    #[test]
    fn one_wrong_clock_lets_nothing_expire_even_in_a_new_cluster() {
        run_seeds(10..=12, &["--fault", "a wrong clock"]);
    }

    #[test]
    fn a_majority_serves_whatever_its_clocks_show_and_delivers_nothing_early() {
        run_seeds(1..=3, &["--fault", "only a majority"]);
    }

    #[test]
    fn a_rolling_restart_may_trust_the_probe_of_each_node() {
        run_seeds(1..=2, &["--fault", "a rolling restart"]);
    }

    #[test]
    fn slow_cpus_cost_neither_the_controllers_their_leader_nor_the_master_its_role() {
        run_seeds(1..=1, &["--fault", "slow CPUs"]);
    }

    #[test]
    fn controllers_on_slow_disks_find_a_leader() {
        run_seeds(1..=1, &["--fault", "a start on slow disks"]);
    }

    #[test]
    fn a_seed_gives_the_same_trace_again_and_the_next_seed_another() {
        let traces = ["1", "2", "3", "4"].map(|seed| repeated_trace(&["--seed", seed]));
        assert!(traces.iter().any(|trace| trace.contains("elected replica")));
        assert!(traces[0] != traces[1]);
    }
}
