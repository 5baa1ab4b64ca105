//! Which nodes can reach the keeper: the master of the first replica group, which stores what belongs to the cluster.

use std::collections::BTreeMap;

use crate::client::Attempt;
use crate::cluster::Cluster;
use crate::kernel::{self, Host, Pid};
use crate::node::Node;

/// It is equal to an earlier one if the keeper has stayed, and no process has started or ended.
#[derive(PartialEq, Eq)]
pub(super) struct Reach {
    keeper: Host,
    epoch: i64,
    running: BTreeMap<Host, Pid>,
    name_servers: Vec<Host>,
}

impl Reach {
    pub(super) fn of(cluster: &Cluster) -> Attempt<Self> {
        let (epoch, _) = cluster.epochs()?;
        let mut reach = Self { keeper: cluster.master()?, epoch, running: BTreeMap::new(), name_servers: Vec::new() };
        for node in &cluster.nodes {
            let Some(pid) = node.pid() else { continue };
            // A node without users passes nothing on.
            if kernel::is_frozen(pid) || !node.flags.authenticates {
                continue;
            }
            reach.running.insert(node.host, pid);
            if node.has_name_server() {
                reach.name_servers.push(node.host);
            }
        }
        Ok(reach)
    }

    /// The keeper, and the nodes from which a chain of running nodes leads to it.
    pub(super) fn linked_hosts(&self) -> Vec<Host> {
        let mut linked = vec![self.keeper];
        while let Some(next) = self.running.keys().find(|host| !linked.contains(host) && reaches_any(**host, &linked)) {
            linked.push(*next);
        }
        linked
    }

    /// Whether a node that starts now can reach the keeper. It knows no address but those of the name servers.
    pub(super) fn admits_newcomer(&self, node: &Node) -> bool {
        reaches_any(node.host, &self.name_servers) && reaches_any(node.host, &self.linked_hosts())
    }
}

fn reaches_any(from: Host, hosts: &[Host]) -> bool {
    hosts.iter().any(|to| !kernel::with(|kernel| kernel.is_cut(from, *to)))
}
