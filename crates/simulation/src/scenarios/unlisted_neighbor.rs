//! A node loses its links before any name server can list its only neighbor. A revocation reaches it only if that
//! neighbor introduces itself. Both are standbys, which have no name server and no other reason to connect.

use std::time::Duration;

use super::start_first_set;
use crate::client::until;
use crate::kernel::{self, Host};
use crate::layout::Layout;
use crate::node::Node;
use crate::operations::access::Access;

const CUT_OFF: Host = 11;
const NEIGHBOR: Host = 12;

pub(super) fn run() {
    let mut cluster = start_first_set(Layout { has_users: true, groups: 1, sets: 1, has_second_site: true });
    let (plan, set) = (cluster.plan, cluster.first_set);
    cluster.nodes.push(Node::new(plan, set, CUT_OFF));
    cluster.settle();
    let access = Access::set_up(&cluster);

    // The cut comes as late as it can, so that the name servers still list the node when its neighbor asks them.
    let mut neighbor = Node::new(plan, set, NEIGHBOR);
    neighbor.start();
    await_first_file(&neighbor);
    trace!("FAULT a single link: node {CUT_OFF} reaches only node {NEIGHBOR}");
    for host in plan.hosts_of(set) {
        kernel::with(|kernel| kernel.separate(CUT_OFF, host));
    }
    cluster.nodes.push(neighbor);

    until(|| access.revoke_on_any_master(&cluster));
    access.demand(&cluster, &cluster.hosts(), || true);
}

/// Returns while the node opens its store, and so before it registers. `until` looks too seldom for that.
fn await_first_file(node: &Node) {
    while node.disk.list("").is_empty() {
        assert!(node.pid().is_some(), "node {} does not start", node.host);
        kernel::sleep(Duration::from_millis(1));
    }
}
