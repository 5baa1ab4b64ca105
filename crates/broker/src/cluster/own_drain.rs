//! What a process needs to drain its own node before it stops. It uses the broker's links, and so needs no user.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::admin::drain::{self, DrainedNode};
use rocketmq_codec::body::ReplicasInfo;
use rocketmq_remoting::Client;

use super::survey::survey_node;

/// The responses of the node and of the controllers that one round of the `drain` command gets.
#[derive(Debug)]
pub struct DrainReport {
    /// What the node itself reports.
    pub node: DrainedNode,
    /// By broker name, the node's replica groups that a leading controller has described.
    pub groups: BTreeMap<String, ReplicasInfo>,
    /// No controller leads, but enough of them run to elect one.
    pub awaits_leader: bool,
}

/// Begins or renews the drain of every broker in this process.
pub(crate) async fn drain_node(core: &Arc<Core>, client: &Weak<Client>) -> DrainReport {
    let node = drain::set(core, true);
    let mut report = DrainReport { node, groups: BTreeMap::new(), awaits_leader: false };
    for (core, view) in survey_node(core, client).await {
        report.awaits_leader |= view.group.is_none() && view.expects_leader();
        if let Some(group) = view.group {
            report.groups.insert(core.config().broker_name.clone(), group);
        }
    }
    report
}
