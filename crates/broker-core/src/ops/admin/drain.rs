//! Prepares a node for its stop: the controller moves its masters, and it goes on forwarding until the clients have followed.

use std::sync::Arc;

use serde::Serialize;

use crate::context::Core;
use crate::event::BrokerEvent;

/// What the caller needs to see a drain through.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct DrainedNode {
    /// Empty unless in controller mode.
    controllers: Vec<String>,
    /// One for each replica group.
    pub replicas: Vec<DrainedReplica>,
    /// For how long clients that poll for routes may still send to this node.
    pub clients_need_ms: u64,
    min_in_sync_replicas: usize,
}

/// A broker of a drained node.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct DrainedReplica {
    /// Of its replica group.
    pub broker_name: String,
    /// As the controller knows it.
    pub address: String,
    /// By its own belief.
    pub is_master: bool,
}

/// Begins, renews or ends the drain of every broker in this process.
pub fn set(core: &Arc<Core>, is_on: bool) -> DrainedNode {
    let (cores, config) = ([vec![Arc::clone(core)], core.neighbors()].concat(), Arc::clone(&core.config()));
    let is_controlled = config.replication.controller_mode;
    for core in cores.iter().filter(|core| is_controlled && core.writer.replicas.drain.set(is_on)) {
        let text = if is_on { "this replica is being drained" } else { "the drain of this replica is cancelled" };
        core.config().events.emit(BrokerEvent::ReplicationChanged { text: text.to_owned() });
    }
    let replica = |core: &Arc<Core>| DrainedReplica {
        broker_name: core.config().broker_name.clone(),
        address: core.advertised().address(),
        is_master: core.is_master(),
    };
    let clients_need = cores.iter().map(|core| core.writer.replicas.drain.clients_need()).max();
    DrainedNode {
        controllers: if is_controlled { config.replication.controllers.clone() } else { Vec::new() },
        replicas: cores.iter().map(replica).collect(),
        clients_need_ms: u64::try_from(clients_need.unwrap_or_default().as_millis()).unwrap_or(u64::MAX),
        min_in_sync_replicas: config.replication.min_in_sync_replicas,
    }
}

/// Counts a client that learns of a new master only when it polls for routes, until the result is dropped.
pub fn count_poller(core: &Core) -> Arc<()> {
    core.writer.replicas.drain.count_poller()
}

/// Such a client still takes this broker for the master.
pub fn note_forwarded(core: &Core) {
    core.writer.replicas.drain.forwarded();
}
