//! A run with a [layout](crate::layout): users, replica groups, an additional node set and a second site. An
//! administrator changes the cluster while it grows, suffers faults and changes sites, and every node has to follow.

pub(crate) mod access;
pub(crate) mod administrator;
pub(crate) mod commands;
mod messages;
mod reach;
pub(crate) mod settings;
pub(crate) mod sites;
pub(crate) mod topics;

use std::time::Duration;

use access::Access;
use administrator::Administrator;
use reach::Reach;

use crate::client::until;
use crate::cluster::Cluster;
use crate::faults::Faults;
use crate::kernel::{self, random};
use crate::node::Node;
use crate::plan::Plan;
use crate::workloads::quotas::check_readers_take_turns;

/// Longer than an election takes.
const REVOCATION_PATIENCE: Duration = Duration::from_secs(5);

/// With `fault`, no other kind strikes.
pub(crate) fn run(plan: Plan, fault: Option<&str>) {
    let mut cluster = Cluster::new(plan);
    cluster.settle();
    let access = Access::set_up(&cluster);
    let mut administrator = Administrator::new(&access);
    administrator.set_up(&cluster, cluster.first_set);
    administrator.work_during(&mut cluster, |_| kernel::sleep(random::millis(500..2_000)));

    grow(&mut cluster, &access, &administrator);
    administrator.work_during(&mut cluster, |cluster| disturb(cluster, &access, fault, random::number(2..4)));
    administrator.check(&mut cluster);

    if plan.layout.has_second_site {
        cluster = sites::lose_first_site(cluster, &access, &mut administrator);
        administrator.work_during(&mut cluster, |cluster| disturb(cluster, &access, fault, random::number(0..2)));
        administrator.check(&mut cluster);
        cluster = sites::move_back(cluster, &access);
        administrator.check(&mut cluster);
    }
    check_readers_take_turns(&cluster);
    cluster.nodes.iter().for_each(Node::stop);
    cluster.nodes.iter().for_each(Node::verify);
}

/// The additional node sets and the standbys join a cluster that has a past. Nobody gives them its users or settings.
pub(crate) fn grow(cluster: &mut Cluster, access: &Access, administrator: &Administrator) {
    let plan = cluster.plan;
    until(|| access.revoke_on_any_master(cluster));
    let sets = plan.layout.sets_at(cluster.first_set.site);
    let additional_sets = &sets[1..];
    for set in additional_sets {
        trace!("WORKLOAD an additional node set");
        cluster.fill(*set);
    }
    if plan.layout.has_second_site {
        for set in &sets {
            let host = random::pick(&plan.hosts_of(set.at_other_site()));
            cluster.nodes.push(Node::new(plan, *set, host));
        }
    }
    access.start_nodes(cluster);
    cluster.settle();
    for set in additional_sets {
        administrator.set_up(cluster, *set);
    }
}

fn disturb(cluster: &mut Cluster, access: &Access, only: Option<&str>, rounds: u64) {
    let mut faults = Faults::choose(cluster, only);
    for _ in 0..rounds {
        kernel::sleep(random::millis(100..2_000));
        faults.strike();
        revoke_under_faults(faults.cluster, access);
        faults.heal();
        if !random::one_in(3) {
            faults.recover();
        }
    }
    faults.finish();
}

/// A revocation has to get around the links that are cut, and to the nodes that were down when they start.
fn revoke_under_faults(cluster: &mut Cluster, access: &Access) {
    // A crash that is still due would take links away at any moment.
    cluster.nodes.iter().for_each(|node| node.disk.heal());
    let Some(reach) = revoke_if_possible(cluster, access) else {
        return trace!("no revocation is confirmed");
    };
    let is_unchanged = || Reach::of(cluster).as_ref() == Ok(&reach);
    access.demand(cluster, &reach.linked_hosts(), is_unchanged);
    if !is_unchanged() {
        return;
    }
    for node in &mut cluster.nodes {
        if node.pid().is_none() && reach.admits_newcomer(node) {
            access.start_node(node);
        }
    }
    kernel::sleep(random::millis(0..2_000));
}

/// Returns the links as they were before, if a revocation was confirmed. That proves that the keeper serves.
fn revoke_if_possible(cluster: &Cluster, access: &Access) -> Option<Reach> {
    let deadline = kernel::now() + REVOCATION_PATIENCE;
    while kernel::now() < deadline {
        if let Ok(reach) = Reach::of(cluster)
            && access.revoke_on_any_master(cluster).is_ok()
        {
            return Some(reach);
        }
        kernel::sleep(Duration::from_millis(300));
    }
    None
}
