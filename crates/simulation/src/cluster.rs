//! The nodes of a run, as their operator sees them.

use std::net::SocketAddrV4;
use std::time::Duration;

use rocketmq_codec::request_code::{
    CLEAN_BROKER_DATA, CONTROLLER_ELECT_MASTER, CONTROLLER_GET_SYNC_STATE_DATA, GET_BROKER_READINESS,
};
use serde_json::{Value, json};

use crate::client::{Attempt, BROKER_NAME, BROKER_PORT, Connection, Fields, Frame, NAME_SERVER_PORT, until};
use crate::kernel::network::address;
use crate::kernel::{self, Host};
use crate::node::Node;
use crate::plan::Plan;

const REMOVE_AFTER: Duration = Duration::from_secs(5);

pub(crate) struct Cluster {
    pub(crate) plan: Plan,
    pub(crate) nodes: Vec<Node>,
}

impl Cluster {
    pub(crate) fn new(plan: Plan) -> Self {
        Self { plan, nodes: plan.hosts().into_iter().map(|host| Node::new(plan, host)).collect() }
    }

    pub(crate) fn node(&mut self, host: Host) -> &mut Node {
        &mut self.nodes[usize::from(host) - 1]
    }

    /// Starts the nodes that are down, and waits until all are in sync and none reports a stall. Returns the master.
    pub(crate) fn settle(&mut self) -> Host {
        let began = kernel::now();
        let master = until(|| {
            self.nodes.iter_mut().for_each(Node::start);
            for Node { host, stalled, .. } in &self.nodes {
                let state = Connection::open(address(*host, BROKER_PORT)).call(GET_BROKER_READINESS, &[], &[], &[])?;
                if state.text("ready") != "true" {
                    if self.plan.is_cluster() && kernel::now() > began + REMOVE_AFTER {
                        self.remove_replaced()?;
                    }
                    return Err(format!("node {host} is not ready: {}", state.text("reason")));
                }
                if let Some(service) = stalled.lock().first() {
                    return Err(format!("the service {service} of node {host} is stalled"));
                }
            }
            self.master()
        });
        trace!("all is well, and node {master} is the master");
        master
    }

    pub(crate) fn master(&self) -> Attempt<Host> {
        if self.plan.is_cluster() { host_at(&self.group()?["masterAddress"]).ok_or("no master".into()) } else { Ok(1) }
    }

    /// Of the master, and of the in-sync set.
    pub(crate) fn epochs(&self) -> Attempt<(i64, i64)> {
        let group = self.group()?;
        group["masterEpoch"].as_i64().zip(group["syncStateSetEpoch"].as_i64()).ok_or("no epochs".into())
    }

    /// Whether both slaves could take the master role.
    pub(crate) fn has_fit_slaves(&self) -> bool {
        let group = self.group().unwrap_or_default();
        fit_replicas(&group).filter(|it| it["brokerId"] != group["masterBrokerId"]).count() == 2
    }

    /// Whether the master, too, has no reason to give it up.
    pub(crate) fn are_all_fit(&self) -> bool {
        fit_replicas(&self.group().unwrap_or_default()).count() == self.nodes.len()
    }

    pub(crate) fn hand_over(&self, to: Host) -> Attempt {
        let group = self.group()?;
        if host_at(&group["masterAddress"]) == Some(to) {
            return Ok(());
        }
        let mut in_sync = group["inSyncReplicas"].as_array().into_iter().flatten();
        let replica = in_sync.rfind(|replica| host_at(&replica["brokerAddress"]) == Some(to));
        let id = &replica.ok_or_else(|| format!("node {to} is not in sync"))?["brokerId"];
        let fields: &Fields<'_> = &[("brokerName", &BROKER_NAME), ("brokerId", id), ("designateElect", &true)];
        self.ask_leader(CONTROLLER_ELECT_MASTER, fields, &[]).map(drop)
    }

    /// Runs `replicas remove` for those whose disk was replaced, because an election may be waiting for one.
    fn remove_replaced(&self) -> Attempt {
        let group = self.group()?;
        let lists = ["inSyncReplicas", "notInSyncReplicas"].map(|list| group[list].as_array());
        let replicas = || {
            lists.iter().copied().flatten().flatten().map(|it| (&it["brokerAddress"], it["brokerId"].as_i64().unwrap()))
        };
        for (_, id) in replicas().filter(|(address, id)| replicas().any(|later| later.0 == *address && later.1 > *id)) {
            let fields: &Fields<'_> = &[("brokerName", &BROKER_NAME), ("brokerControllerIdsToClean", &id)];
            trace!("removes replica {id}: {:?}", self.ask_leader(CLEAN_BROKER_DATA, fields, &[]).map(drop));
        }
        Ok(())
    }

    fn group(&self) -> Attempt<Value> {
        let groups =
            self.ask_leader(CONTROLLER_GET_SYNC_STATE_DATA, &[], json!([BROKER_NAME]).to_string().as_bytes())?;
        Ok(groups.json()["replicasInfoTable"][BROKER_NAME].take())
    }

    fn ask_leader(&self, code: i32, fields: &Fields<'_>, body: &[u8]) -> Attempt<Frame> {
        let mut causes = Vec::new();
        for node in self.nodes.iter().filter(|node| node.pid().is_some()) {
            match Connection::open(address(node.host, NAME_SERVER_PORT)).call(code, fields, body, &[]) {
                Ok(response) => return Ok(response),
                Err(cause) => causes.push(cause),
            }
        }
        Err(causes.join("; "))
    }
}

fn fit_replicas(group: &Value) -> impl Iterator<Item = &Value> {
    group["inSyncReplicas"].as_array().into_iter().flatten().filter(|it| it["alive"] == true && it["impaired"] != true)
}

fn host_at(address: &Value) -> Option<Host> {
    Some(address.as_str()?.parse::<SocketAddrV4>().ok()?.ip().octets()[3])
}
