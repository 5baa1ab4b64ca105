//! A setting of the cluster makes an additional node set read-only, while its registrations are late. `Admin` returns
//! once each broker has confirmed the change, and a producer that starts then must not get a writable route.

use std::time::Duration;

use rocketmq_codec::request_code::{AUTH_LIST_USER, CHANGE_CLUSTER_STATE, GET_ROUTEINFO_BY_TOPIC};
use serde_json::json;

use super::start_first_set;
use crate::client::{Attempt, Connection, Fields, NAME_SERVER_PORT, until};
use crate::kernel::network::address;
use crate::kernel::{self, Host};
use crate::layout::{Group, Layout, Set};
use crate::serving::{self, TOPIC};

const READ_ONLY: u64 = 4;
/// With the retransmission, it is less than a broker waits for its routes.
const DELAY: Duration = Duration::from_millis(100);

pub(super) fn run() {
    let mut cluster = start_first_set(Layout { sets: 2, ..Layout::PLAIN });
    cluster.fill(Set::SECOND);
    let keeper_host = cluster.settle();
    let group = Set::SECOND.first_group();
    let master_host = until(|| cluster.master_of(group));
    let mut keeper = until(|| cluster.client_of_master(Group::FIRST));
    let mut master = until(|| cluster.client_of_master(group));
    until(|| serving::set_up(&mut master));
    let name_server = cluster.plan.hosts_of(cluster.first_set).into_iter().find(|host| *host != keeper_host).unwrap();
    assert_ne!(until(|| permission_at(name_server)), READ_ONLY);

    trace!("FAULT a late registration: node {master_host} at node {name_server}");
    kernel::with(|kernel| kernel.cut(master_host, name_server));
    let change =
        json!({ "settings": { "values": { "brokerPermission": READ_ONLY.to_string() }, "broker": group.name() } });
    keeper.call(CHANGE_CLUSTER_STATE, &[], change.to_string().as_bytes()).unwrap();
    let digests = keeper.call(AUTH_LIST_USER, &[("part", &"mastersDigest")], &[]).unwrap();
    kernel::spawn(0, "link", || {
        kernel::sleep(DELAY);
        kernel::with(|kernel| kernel.heal());
    });

    let comparison: &Fields<'_> =
        &[("part", &"compare"), ("epoch", &digests.text("epoch")), ("sharedDigest", &digests.text("sharedDigest"))];
    assert_eq!(master.call(AUTH_LIST_USER, comparison, &[]).unwrap().text("isCurrent"), "true");
    assert_eq!(permission_at(name_server), Ok(READ_ONLY), "the route after the change was confirmed");
}

fn permission_at(name_server: Host) -> Attempt<u64> {
    let mut connection = Connection::open(address(name_server, NAME_SERVER_PORT));
    let route = connection.call(GET_ROUTEINFO_BY_TOPIC, &[("topic", &TOPIC)], &[], &[])?.json();
    Ok(route["queueDatas"][0]["perm"].as_u64().unwrap())
}
