//! Scripted runs, each of which stages a fault that was once found. A scenario has a fixed layout and fixed steps, so
//! it tests the same thing with any seed and after any change of the product.

mod configured_administrator;
mod lost_response;
mod paused_majority;
mod read_only_routes;
mod restored_sets;
mod staggered_pauses;
mod unlisted_neighbor;

use crate::cluster::Cluster;
use crate::layout::Layout;
use crate::plan::Plan;

/// Each has a test in `tests/seeds.rs`.
const SCENARIOS: [(&str, fn()); 7] = [
    ("configured-administrator", configured_administrator::run),
    ("lost-response", lost_response::run),
    ("paused-majority", paused_majority::run),
    ("read-only-routes", read_only_routes::run),
    ("restored-sets", restored_sets::run),
    ("staggered-pauses", staggered_pauses::run),
    ("unlisted-neighbor", unlisted_neighbor::run),
];

pub(crate) fn names() -> Vec<&'static str> {
    SCENARIOS.map(|(name, _)| name).into()
}

pub(crate) fn run(name: &str) {
    let (_, script) = SCENARIOS.into_iter().find(|(known, _)| *known == name).unwrap();
    script();
}

fn start_first_set(layout: Layout) -> Cluster {
    trace!("{layout:?}");
    let mut cluster = Cluster::new(Plan::fixed(layout));
    cluster.settle();
    cluster
}
