//! Both followers of the controllers' leader are paused for longer than its lease. It cannot tell that from a
//! partition, so it falls silent and may be replaced. That must cost no broker its role.

use std::time::Duration;

use super::start_first_set;
use crate::client::until;
use crate::cpu_limit::Roles;
use crate::kernel;
use crate::layout::{Group, Layout};
use crate::serving;

/// Longer than the lease, and shorter than the timeouts of a master and a slave.
const PAUSE: Duration = Duration::from_millis(900);

pub(super) fn run() {
    let cluster = start_first_set(Layout::PLAIN);
    until(|| serving::set_up(&mut cluster.client_of_master(Group::FIRST)?));
    let leader = until(|| cluster.leader());
    let roles = Roles::of(&cluster);

    trace!("FAULT a pause: all but node {leader}");
    for node in cluster.nodes.iter().filter(|node| node.host != leader) {
        kernel::freeze(node.pid().unwrap(), PAUSE);
    }
    kernel::sleep(PAUSE);
    serving::expect_service(&cluster, &cluster.hosts());
    roles.expect_same_replicas(&cluster);
}
