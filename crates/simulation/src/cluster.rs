//! The nodes under one set of controllers, standbys included, as their operator sees them.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;
use std::time::Duration;

use rocketmq_codec::request_code::{
    CLEAN_BROKER_DATA, CONTROLLER_ELECT_MASTER, CONTROLLER_GET_METADATA_INFO, CONTROLLER_GET_STATUS,
    CONTROLLER_GET_SYNC_STATE_DATA, GET_BROKER_READINESS,
};
use serde_json::{Value, json};

use crate::client::{Attempt, Client, Connection, Fields, Frame, NAME_SERVER_PORT, until};
use crate::kernel::network::address;
use crate::kernel::{self, Host};
use crate::layout::{Group, Set};
use crate::node::Node;
use crate::plan::Plan;

const REMOVE_AFTER: Duration = Duration::from_secs(5);

pub(crate) struct Cluster {
    pub(crate) plan: Plan,
    pub(crate) first_set: Set,
    pub(crate) nodes: Vec<Node>,
}

impl Cluster {
    /// It has the first set of the first site, which has not started yet.
    pub(crate) fn new(plan: Plan) -> Self {
        let first_set = Group::FIRST.set;
        let mut cluster = Self { plan, first_set, nodes: Vec::new() };
        cluster.fill(first_set);
        cluster
    }

    /// Adds empty nodes until the set is complete.
    pub(crate) fn fill(&mut self, set: Set) {
        for host in self.plan.hosts_of(set) {
            if !self.hosts().contains(&host) {
                self.nodes.push(Node::new(self.plan, set, host));
            }
        }
    }

    pub(crate) fn hosts(&self) -> Vec<Host> {
        self.nodes.iter().map(|node| node.host).collect()
    }

    pub(crate) fn node(&mut self, host: Host) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.host == host).unwrap()
    }

    /// Of the sets that have joined.
    pub(crate) fn groups(&self) -> Vec<Group> {
        let first_nodes = self.nodes.iter().filter(|node| node.host == node.set.first_host());
        first_nodes.flat_map(Node::groups).collect()
    }

    /// Each replica of each group.
    pub(crate) fn brokers(&self) -> Vec<(Group, SocketAddrV4)> {
        let mut brokers = Vec::new();
        for node in &self.nodes {
            brokers.extend(node.groups().into_iter().map(|group| (group, group.address_on(node.host))));
        }
        brokers
    }

    /// Starts the nodes that are down, and waits until all are in sync and none reports a stall. Returns the master.
    pub(crate) fn settle(&mut self) -> Host {
        let began = kernel::now();
        let master = until(|| {
            self.nodes.iter_mut().for_each(Node::start);
            for (group, broker) in self.brokers() {
                let Err(reason) = self.check_ready(broker) else { continue };
                if self.plan.is_cluster() && kernel::now() > began + REMOVE_AFTER {
                    self.groups().into_iter().try_for_each(|group| self.remove_replaced(group))?;
                }
                return Err(format!("{} at {broker} is not ready: {reason}", group.name()));
            }
            for Node { host, stalled, .. } in &self.nodes {
                if let Some(service) = stalled.lock().first() {
                    return Err(format!("the service {service} of node {host} is stalled"));
                }
            }
            self.master()
        });
        trace!("all is well, and node {master} is the master");
        master
    }

    /// Waits until exactly these nodes are in sync, one of them has the master role, and their controllers vote. Unlike
    /// [`Cluster::settle`], it starts no node and removes no replica. Returns the master.
    pub(crate) fn await_members(&self, hosts: &[Host]) -> Host {
        until(|| {
            let (master, members) = (self.master()?, self.members()?);
            if !hosts.contains(&master) || members != hosts.iter().copied().map(Some).collect() {
                return Err(format!("node {master} is the master of {members:?}, instead of one of {hosts:?}"));
            }
            for host in hosts {
                let state = self.controller_status(*host)?["state"].take();
                if state != "leader" && state != "follower" {
                    return Err(format!("the controller of node {host} is {state}"));
                }
            }
            Ok(master)
        })
    }

    /// The in-sync set of the first replica group. `None` stands for a member that is down.
    pub(crate) fn members(&self) -> Attempt<BTreeSet<Option<Host>>> {
        let group = self.first_replicas()?;
        let members = group["inSyncReplicas"].as_array().into_iter().flatten();
        Ok(members.map(|it| if it["alive"] == true { host_at(&it["brokerAddress"]) } else { None }).collect())
    }

    pub(crate) fn controller_status(&self, host: Host) -> Attempt<Value> {
        let mut connection = Connection::open_as_admin(self.plan, address(host, NAME_SERVER_PORT));
        Ok(connection.call(CONTROLLER_GET_STATUS, &[], &[], &[])?.json())
    }

    /// Of the first replica group of the first set.
    pub(crate) fn master(&self) -> Attempt<Host> {
        if self.plan.is_cluster() { self.master_of(self.first_set.first_group()) } else { Ok(1) }
    }

    pub(crate) fn master_of(&self, group: Group) -> Attempt<Host> {
        host_at(&self.replicas(group)?["masterAddress"]).ok_or("no master".into())
    }

    pub(crate) fn client_of_master(&self, group: Group) -> Attempt<Client> {
        Ok(Client::new(self.plan, Some(group.address_on(self.master_of(group)?))))
    }

    /// Of the controllers.
    pub(crate) fn leader(&self) -> Attempt<Host> {
        let response = self.ask_leader(CONTROLLER_GET_METADATA_INFO, &[], &[])?;
        host_at(&response.0.ext_field("controllerLeaderAddress").into()).ok_or("no leader".into())
    }

    /// Of the master, and of the in-sync set.
    pub(crate) fn epochs(&self) -> Attempt<(i64, i64)> {
        let group = self.first_replicas()?;
        group["masterEpoch"].as_i64().zip(group["syncStateSetEpoch"].as_i64()).ok_or("no epochs".into())
    }

    /// Whether both slaves could take the master role.
    pub(crate) fn has_fit_slaves(&self) -> bool {
        let group = self.first_replicas().unwrap_or_default();
        fit_replicas(&group).filter(|it| it["brokerId"] != group["masterBrokerId"]).count() == 2
    }

    /// Whether the master, too, has no reason to give it up.
    pub(crate) fn are_all_fit(&self) -> bool {
        fit_replicas(&self.first_replicas().unwrap_or_default()).count() == self.nodes.len()
    }

    /// Whether the controllers know that this node runs, and has every confirmed message of each of its groups.
    pub(crate) fn is_complete(&mut self, host: Host) -> Attempt<bool> {
        for group in self.node(host).groups() {
            let state = self.replicas(group)?;
            let lists = ["inSyncReplicas", "notInSyncReplicas"].map(|list| state[list].as_array());
            let mut own =
                lists.into_iter().flatten().flatten().filter(|it| host_at(&it["brokerAddress"]) == Some(host));
            if !own.any(|it| it["alive"] == true && it["eligible"] == true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Moves the role of the first replica group that runs there.
    pub(crate) fn hand_over(&mut self, to: Host) -> Attempt {
        let group = self.node(to).set.first_group();
        let replicas = self.replicas(group)?;
        if host_at(&replicas["masterAddress"]) == Some(to) {
            return Ok(());
        }
        let mut in_sync = replicas["inSyncReplicas"].as_array().into_iter().flatten();
        let replica = in_sync.rfind(|replica| host_at(&replica["brokerAddress"]) == Some(to));
        let id = &replica.ok_or_else(|| format!("node {to} is not in sync"))?["brokerId"];
        let fields: &Fields<'_> = &[("brokerName", &group.name()), ("brokerId", id), ("designateElect", &true)];
        self.ask_leader(CONTROLLER_ELECT_MASTER, fields, &[]).map(drop)
    }

    fn check_ready(&self, broker: SocketAddrV4) -> Attempt {
        let state = Connection::open_as_admin(self.plan, broker).call(GET_BROKER_READINESS, &[], &[], &[])?;
        if state.text("ready") == "true" { Ok(()) } else { Err(state.text("reason").to_owned()) }
    }

    /// Runs `replicas remove` for those whose disk was replaced, because an election may be waiting for one.
    fn remove_replaced(&self, group: Group) -> Attempt {
        let state = self.replicas(group)?;
        let lists = ["inSyncReplicas", "notInSyncReplicas"].map(|list| state[list].as_array());
        let replicas = || {
            lists.iter().copied().flatten().flatten().map(|it| (&it["brokerAddress"], it["brokerId"].as_i64().unwrap()))
        };
        for (_, id) in replicas().filter(|(address, id)| replicas().any(|later| later.0 == *address && later.1 > *id)) {
            let fields: &Fields<'_> = &[("brokerName", &group.name()), ("brokerControllerIdsToClean", &id)];
            trace!("removes replica {id}: {:?}", self.ask_leader(CLEAN_BROKER_DATA, fields, &[]).map(drop));
        }
        Ok(())
    }

    fn first_replicas(&self) -> Attempt<Value> {
        self.replicas(self.first_set.first_group())
    }

    /// The controller's description of a replica group.
    pub(crate) fn replicas(&self, group: Group) -> Attempt<Value> {
        let name = group.name();
        let groups = self.ask_leader(CONTROLLER_GET_SYNC_STATE_DATA, &[], json!([name]).to_string().as_bytes())?;
        Ok(groups.json()["replicasInfoTable"][name].take())
    }

    pub(crate) fn ask_leader(&self, code: i32, fields: &Fields<'_>, body: &[u8]) -> Attempt<Frame> {
        let mut causes = Vec::new();
        for node in self.nodes.iter().filter(|node| node.has_name_server() && node.pid().is_some()) {
            match Connection::open_as_admin(self.plan, address(node.host, NAME_SERVER_PORT)).call(
                code,
                fields,
                body,
                &[],
            ) {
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

pub(crate) fn host_at(address: &Value) -> Option<Host> {
    Some(address.as_str()?.parse::<SocketAddrV4>().ok()?.ip().octets()[3])
}
