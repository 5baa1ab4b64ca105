//! `npm run test:all` runs the scenarios and the first seeds, and `npm run test:slow` the module `slow`.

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
    fn an_additional_set_stops_after_a_take_over_although_no_controller_confirms_its_own_stop() {
        run("lost-response");
    }

    #[test]
    fn an_event_log_keeps_its_offsets_snapshots_and_followers_through_power_cuts() {
        run("event-log");
    }

    #[test]
    fn a_revocation_reaches_a_node_through_a_neighbor_that_it_has_never_listed() {
        run("unlisted-neighbor");
    }

    #[test]
    fn waiting_tenants_hold_up_no_other_and_keep_their_waits_through_a_hand_over() {
        run("waiting-tenants");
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
    fn the_time_of_a_backup_that_a_master_has_accepted_survives_its_planned_stop() {
        run("backup-times");
    }

    #[test]
    fn a_restored_set_follows_what_has_changed_before_it_joins_again() {
        run("restored-sets");
    }

    #[test]
    fn the_first_site_gets_back_a_topic_whose_deletion_its_standby_has_missed() {
        run("missed-deletion");
    }

    mod planned_stops {
        use super::run;

        #[test]
        fn a_clean_restart_of_a_single_broker_repeats_nothing() {
            run("planned-stops-of-broker");
        }

        #[test]
        fn no_planned_stop_of_a_master_repeats_anything() {
            run("planned-stops-of-cluster");
        }

        #[test]
        fn a_master_pauses_its_services_for_a_hand_over_and_goes_on_if_that_is_called_off() {
            run("called-off-hand-over");
        }

        #[test]
        fn a_delayed_message_that_was_sent_twice_is_delivered_twice_across_a_change_of_master() {
            run("delayed-twins");
        }

        #[test]
        fn the_successor_of_a_crashed_master_finds_the_delayed_messages_that_were_delivered() {
            run("crash-after-delivery");
        }

        #[test]
        fn a_crash_after_a_purge_repeats_no_delayed_message() {
            run("crash-after-purge");
        }

        #[test]
        fn a_start_on_a_full_disk_repeats_no_delayed_message() {
            run("crash-on-full-disk");
        }

        #[test]
        fn restarts_within_a_lease_revive_no_acknowledged_job() {
            run("restarts-within-leases");
        }
    }

    mod clocks {
        use super::run;

        #[test]
        fn drifted_clocks_go_by_the_middle_one_and_after_a_common_step_by_the_new_time() {
            run("drifted-clocks");
        }

        #[test]
        fn a_master_hands_over_at_a_signal_although_all_clocks_have_drifted_apart() {
            run("drain-with-drifted-clocks");
        }

        #[test]
        fn clocks_that_disagree_let_sends_go_on_and_make_nothing_expire_or_arrive_early() {
            run("disputed-clocks");
        }

        #[test]
        fn the_clock_of_one_replica_group_does_not_bring_back_a_deleted_topic() {
            run("deletion-behind-clock");
        }
    }

    mod elections {
        use super::run;

        #[test]
        fn controllers_on_slow_disks_stop_replacing_their_leader() {
            run("slow-controller-disks");
        }

        #[test]
        fn a_replica_that_loses_power_as_it_is_elected_is_replaced_and_takes_no_message_with_it() {
            run("power-cut-at-election");
        }

        #[test]
        fn a_master_that_cannot_create_its_next_file_hands_over() {
            run("unwritable-log");
        }

        #[test]
        fn a_master_that_cannot_create_a_queue_hands_over() {
            run("unwritable-queue");
        }
    }

    mod identities {
        use super::run;

        #[test]
        fn nodes_that_start_without_their_log_do_not_erase_the_one_that_has_it() {
            run("lost-logs");
        }

        #[test]
        fn a_node_that_took_messages_without_its_peers_does_not_start_with_them() {
            run("ran-alone");
        }

        #[test]
        fn the_controllers_report_a_removed_replica_that_returns() {
            run("removed-replica");
        }

        #[test]
        fn two_empty_nodes_wait_for_the_third_from_which_an_operator_recovers_the_cluster() {
            run("two-empty-nodes");
        }

        #[test]
        fn every_machine_can_be_replaced_in_turn() {
            run("replaced-machines");
        }

        #[test]
        fn a_directory_of_another_cluster_is_refused_and_keeps_its_messages() {
            run("foreign-directory");
        }

        #[test]
        fn a_slave_does_not_truncate_for_another_clusters_master_at_the_address_of_its_own() {
            run("foreign-master");
        }

        #[test]
        fn a_single_broker_that_gets_peers_is_the_first_master_even_if_it_starts_last() {
            run("single-broker-gets-peers");
        }

        #[test]
        fn a_single_broker_keeps_its_messages_in_a_cluster_whose_retention_has_passed_them() {
            run("single-broker-behind-retention");
        }

        #[test]
        fn a_controller_that_could_not_write_goes_on_once_it_can() {
            run("unwritable-controller");
        }

        #[test]
        fn an_isolated_name_server_lists_its_own_master_as_a_slave() {
            run("isolated-name-server");
        }
    }

    mod retention {
        use super::run;

        #[test]
        fn a_replica_that_retention_has_passed_and_an_empty_one_get_the_archive() {
            run("archive-for-newcomers");
        }

        #[test]
        fn a_slave_that_is_cut_off_while_a_retention_is_raised_keeps_its_log() {
            run("retention-raised-without-slave");
        }

        #[test]
        fn a_master_that_is_cut_off_while_a_retention_is_raised_keeps_its_log() {
            run("retention-raised-without-master");
        }

        #[test]
        fn a_replica_without_the_archive_joins_only_if_sends_need_it_and_leads_only_once_it_has_it() {
            run("lacking-archive");
        }

        #[test]
        fn a_returned_replica_serves_the_lite_messages_of_an_object_that_it_copies_again() {
            run("lite-object-copied-again");
        }

        #[test]
        fn a_returned_replica_serves_the_lite_messages_of_an_object_that_it_copied_before_a_restart() {
            run("lite-object-copied-before-restart");
        }

        #[test]
        fn a_returned_replica_serves_the_lite_messages_that_its_cutoff_had_hidden() {
            run("lite-object-hidden-in-part");
        }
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

    /// The other seeds have an additional node set only with one replica group.
    #[test]
    fn an_additional_set_with_replica_groups_follows_the_first() {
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
    fn a_seed_gives_the_same_trace_again_and_the_next_seed_another() {
        let traces = ["1", "2", "3", "4"].map(|seed| repeated_trace(&["--seed", seed]));
        assert!(traces.iter().any(|trace| trace.contains("elected replica")));
        assert!(traces[0] != traces[1]);
    }
}
