//! Scripted runs, each of which stages one fault. A scenario has a fixed layout and fixed steps, so
//! it tests the same thing with any seed and after any change of the product.

mod backup_times;
mod clocks;
mod configured_administrator;
mod elections;
mod event_log;
mod identities;
mod lost_response;
mod missed_deletion;
mod paused_majority;
mod planned_stops;
mod read_only_routes;
mod restored_sets;
mod retention;
mod staggered_pauses;
mod steps;
mod unlisted_neighbor;
mod waiting_tenants;

use crate::cluster::Cluster;
use crate::layout::Layout;
use crate::plan::Plan;

/// Each has a test in `tests/seeds.rs`.
const SCENARIOS: &[(&str, fn())] = &[
    ("backup-times", backup_times::run),
    ("configured-administrator", configured_administrator::run),
    ("event-log", event_log::run),
    ("lost-response", lost_response::run),
    ("missed-deletion", missed_deletion::run),
    ("paused-majority", paused_majority::run),
    ("read-only-routes", read_only_routes::run),
    ("restored-sets", restored_sets::run),
    ("staggered-pauses", staggered_pauses::run),
    ("unlisted-neighbor", unlisted_neighbor::run),
    ("waiting-tenants", waiting_tenants::run),
    ("planned-stops-of-broker", planned_stops::of_broker),
    ("planned-stops-of-cluster", planned_stops::of_cluster),
    ("called-off-hand-over", planned_stops::called_off),
    ("delayed-twins", planned_stops::twins),
    ("crash-after-delivery", planned_stops::crash_after_delivery),
    ("crash-after-purge", planned_stops::crash_after_purge),
    ("crash-on-full-disk", planned_stops::crash_on_full_disk),
    ("restarts-within-leases", planned_stops::restarts_within_leases),
    ("drifted-clocks", clocks::drifted),
    ("drain-with-drifted-clocks", clocks::drain_with_drifted),
    ("disputed-clocks", clocks::disputed),
    ("deletion-behind-clock", clocks::deletion_behind_clock),
    ("power-cut-at-election", elections::power_cut_at_election),
    ("slow-controller-disks", elections::slow_controller_disks),
    ("unwritable-log", elections::unwritable_log),
    ("unwritable-queue", elections::unwritable_queue),
    ("lost-logs", identities::lost_logs),
    ("ran-alone", identities::ran_alone),
    ("removed-replica", identities::removed_replica),
    ("two-empty-nodes", identities::two_empty_nodes),
    ("replaced-machines", identities::replaced_machines),
    ("foreign-directory", identities::foreign_directory),
    ("foreign-master", identities::foreign_master),
    ("single-broker-gets-peers", identities::single_broker_gets_peers),
    ("single-broker-behind-retention", identities::single_broker_behind_retention),
    ("unwritable-controller", identities::unwritable_controller),
    ("isolated-name-server", identities::isolated_name_server),
    ("archive-for-newcomers", retention::archive_for_newcomers),
    ("retention-raised-without-slave", retention::raised_without_slave),
    ("retention-raised-without-master", retention::raised_without_master),
    ("lacking-archive", retention::lacking_archive),
    ("lite-object-copied-again", retention::lite_object_copied_again),
    ("lite-object-copied-before-restart", retention::lite_object_copied_before_restart),
    ("lite-object-hidden-in-part", retention::lite_object_hidden_in_part),
];

pub(crate) fn names() -> Vec<&'static str> {
    SCENARIOS.iter().map(|(name, _)| *name).collect()
}

pub(crate) fn run(name: &str) {
    let (_, script) = SCENARIOS.iter().find(|(known, _)| *known == name).unwrap();
    script();
}

fn start_first_set(layout: Layout) -> Cluster {
    trace!("{layout:?}");
    let mut cluster = Cluster::new(Plan::fixed(layout));
    cluster.settle();
    cluster
}
