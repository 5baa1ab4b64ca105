//! A node starts with a directory that is empty, has lost its log, has run alone, or belongs to another cluster.

use std::path::Path;

use rocketmq_codec::request_code::{CLEAN_BROKER_DATA, GET_BROKER_CLUSTER_INFO};
use rocketmq_env::Fs;
use rocketmq_server::{Membership, Peers, controller_directory};

use super::retention::fill_log_file;
use super::steps::{
    await_stored, await_that, client_at, has_exactly, isolate, others, reconnect_all, send, set_topic, stop_at_once,
};
use crate::client::{Connection, Fields, NAME_SERVER_PORT, until};
use crate::cluster::{Cluster, host_at};
use crate::disk::{Disk, STORE};
use crate::kernel::Host;
use crate::kernel::network::address;
use crate::layout::{Group, Layout};
use crate::node::Node;
use crate::plan::Plan;
use crate::workloads::create_topic_with;
use crate::workloads::message::Message;

const ORDERS: &str = "Orders";

/// Nodes that start without their commit log do not erase the one that has it.
pub(super) fn lost_logs() {
    let mut cluster = start_with_message();
    stop_at_once(&cluster);
    for host in [1, 2] {
        cluster.node(host).disk.remove_all("commitlog");
        cluster.node(host).start();
    }
    await_that("the controllers ask for the third node", || {
        Ok(cluster.replicas(Group::FIRST)?["noMasterCause"].as_str().is_some_and(|cause| cause.contains("start one")))
    });
    cluster.node(3).start();
    await_stored(&cluster, ORDERS, &["first"]);
}

/// A node that has taken messages without its peers does not start with them.
pub(super) fn ran_alone() {
    let mut cluster = start_with_message();
    cluster.node(1).shut_down();
    store_alone(&mut cluster, 1, "alone");
    cluster.node(1).start();
    cluster.node(1).log.await_line(&["exits", "while it ran without a controller"]);
}

/// The controllers name the remedy for a replica that returns after its removal.
pub(super) fn removed_replica() {
    let mut cluster = start_with_message();
    let [removed, _] = others(&cluster, until(|| cluster.master()));
    let group = until(|| cluster.replicas(Group::FIRST));
    let mut members = group["inSyncReplicas"].as_array().unwrap().iter();
    let id = &members.find(|it| host_at(&it["brokerAddress"]) == Some(removed)).unwrap()["brokerId"];
    cluster.node(removed).shut_down();
    let removal: &Fields<'_> = &[("brokerName", &Group::FIRST.name()), ("brokerControllerIdsToClean", id)];
    until(|| cluster.ask_leader(CLEAN_BROKER_DATA, removal, &[]));
    cluster.node(removed).start();
    await_that("the remedy is named", || {
        let refusals = cluster.controller_status(cluster.leader()?)?["refusals"].to_string();
        Ok(refusals.contains("was removed") && refusals.contains("empty directory"))
    });
}

/// Two empty nodes wait for the third, from which an operator can recover the cluster.
pub(super) fn two_empty_nodes() {
    let mut cluster = start_with_message();
    stop_at_once(&cluster);
    for host in [1, 2] {
        cluster.node(host).disk = Disk::new();
        cluster.node(host).start();
    }
    cluster.node(1).log.await_line(&["a new cluster needs every peer"]);
    cluster.node(3).start();
    cluster.node(1).log.await_line(&["no majority of the cluster", "has added it", "`peers recover`"]);

    let marker = controller_directory(Path::new(STORE)).join("recover");
    cluster.node(3).shut_down();
    cluster.node(3).disk.write(&marker, "");
    cluster.node(3).start();
    cluster.await_members(&[1, 2, 3]);
    assert!(cluster.node(3).disk.list(&marker).is_empty(), "the request to recover is still there");
    cluster.node(3).shut_down();
    send(&cluster, ORDERS, "second");
    await_stored(&cluster, ORDERS, &["first", "second"]);
}

/// Every machine is replaced by an empty one, and no operator helps.
pub(super) fn replaced_machines() {
    let mut cluster = start_with_message();
    for host in cluster.hosts() {
        cluster.node(host).shut_down();
        cluster.node(host).disk = Disk::new();
        cluster.node(host).start();
        cluster.await_members(&[1, 2, 3]);
    }
    await_stored(&cluster, ORDERS, &["first"]);
}

/// A directory of another cluster is refused, and keeps its messages.
pub(super) fn foreign_directory() {
    let mut cluster = start_with_message();
    let mut other = Cluster { plan: cluster.plan, first_set: cluster.first_set.at_other_site(), nodes: Vec::new() };
    other.fill(other.first_set);
    other.settle();
    set_topic(&other, ORDERS, "");
    send(&other, ORDERS, "foreign");
    stop_at_once(&other);

    cluster.node(2).shut_down();
    cluster.node(2).disk = other.nodes[1].disk.clone();
    cluster.node(2).start();
    await_that("a controller reports the stranger", || {
        let report = ["unavailable: it belongs to cluster", "and the sender to"];
        Ok(cluster.node(1).log.has(&report) || cluster.node(3).log.has(&report))
    });
    cluster.node(2).log.await_line(&["has a store of cluster", "but this is", "Its data is unchanged"]);
    send(&cluster, ORDERS, "second");
    cluster.node(2).shut_down();
    expect_alone(&mut cluster, 2, "foreign");
}

/// A slave does not truncate its log for another cluster's master at the address of its own.
pub(super) fn foreign_master() {
    let mut cluster = start_with_message();
    let master = until(|| cluster.master());
    let [slave, third] = others(&cluster, master);
    cluster.hosts().into_iter().for_each(|host| isolate(&cluster, host));
    // Without a majority, the controllers cannot name another master.
    cluster.node(third).shut_down();
    let stranger = cluster.node(master);
    stranger.shut_down();
    stranger.disk = Disk::new();
    let addresses = vec![address(master, NAME_SERVER_PORT).to_string()];
    stranger.other_membership = Some(Membership::FirstSet(Peers { addresses, own: 0 }));
    stranger.log.clear();
    stranger.start();
    stranger.log.await_line(&["is the master in epoch"]);
    reconnect_all();
    cluster.node(slave).log.await_line(&["cannot copy from", "it belongs to cluster", "and this store to"]);
}

/// A single broker that gets peers is the first master, even if it starts last.
pub(super) fn single_broker_gets_peers() {
    let mut cluster = Cluster::new(Plan::fixed(Layout::PLAIN));
    store_alone(&mut cluster, 3, "first");
    [1, 2].into_iter().for_each(|host| cluster.node(host).start());
    cluster.node(1).log.await_line(&["a new cluster needs every peer"]);
    cluster.node(3).start();
    send(&cluster, ORDERS, "second");
    await_stored(&cluster, ORDERS, &["first", "second"]);
}

/// A single broker keeps its messages when it joins a cluster whose retention has passed their positions.
pub(super) fn single_broker_behind_retention() {
    let plan = Plan { log_file_bytes: 8 << 10, ..Plan::fixed(Layout::PLAIN) };
    let mut cluster = Cluster::new(plan);
    store_alone(&mut cluster, 1, "foreign");
    let foreign = std::mem::replace(&mut cluster.node(1).disk, Disk::new());
    cluster.settle();
    fill_log_file(&cluster);
    stop_at_once(&cluster);
    for Node { disk, .. } in &cluster.nodes {
        disk.remove(disk.list("commitlog").iter().min().unwrap());
    }
    cluster.node(1).disk = foreign;
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.node(1).log.await_line(&["Nothing was changed"]);
    cluster.node(1).shut_down();
    expect_alone(&mut cluster, 1, "foreign");
}

/// A controller that could not write goes on once it can.
pub(super) fn unwritable_controller() {
    let mut cluster = start_with_message();
    let disk = cluster.node(1).disk.clone();
    disk.refuse_to_open("controller/log.tmp");
    cluster.node(2).shut_down();
    cluster.node(2).start();
    cluster.node(1).log.await_line(&["the controller cannot write"]);
    disk.heal();
    cluster.await_members(&[1, 2, 3]);
    cluster.node(2).shut_down();
    send(&cluster, ORDERS, "second");
    let log = disk.files.read(&controller_directory(Path::new(STORE)).join("log"), u64::MAX).unwrap();
    assert!(String::from_utf8_lossy(&log).contains("Register"), "the controller's log lacks its entries");
}

/// An isolated name server lists its own master as a slave.
pub(super) fn isolated_name_server() {
    let cluster = start_with_message();
    let master = until(|| cluster.master());
    isolate(&cluster, master);
    await_that("the master has the id of a slave", || {
        let mut name_server = Connection::open(address(master, NAME_SERVER_PORT));
        let brokers = name_server.call(GET_BROKER_CLUSTER_INFO, &[], &[], &[])?.json();
        let listed = brokers["brokerAddrTable"][Group::FIRST.name()]["brokerAddrs"].as_object().ok_or("no brokers")?;
        Ok(!listed.contains_key("0") && listed.values().any(|broker| host_at(broker) == Some(master)))
    });
}

/// A cluster with the message `first`.
fn start_with_message() -> Cluster {
    let cluster = super::start_first_set(Layout::PLAIN);
    set_topic(&cluster, ORDERS, "");
    send(&cluster, ORDERS, "first");
    cluster
}

/// Runs a stopped node without `--peers` during `work`.
fn run_alone(cluster: &mut Cluster, host: Host, work: impl FnOnce(&Cluster)) {
    cluster.node(host).other_membership = Some(Membership::Single);
    cluster.node(host).start();
    work(cluster);
    cluster.node(host).shut_down();
    cluster.node(host).other_membership = None;
}

fn store_alone(cluster: &mut Cluster, host: Host, name: &str) {
    run_alone(cluster, host, |cluster| {
        let (mut client, mut message) = (client_at(cluster, host), Message::new(ORDERS, name, 0));
        until(|| create_topic_with(&mut client, ORDERS, 1, ""));
        until(|| message.send(&mut client));
    });
}

fn expect_alone(cluster: &mut Cluster, host: Host, name: &str) {
    run_alone(cluster, host, |cluster| until(|| has_exactly(&mut client_at(cluster, host), ORDERS, &[name])));
}
