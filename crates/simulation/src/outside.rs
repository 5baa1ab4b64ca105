//! Clients in another network. A gateway has a port for each broker, and the name servers' outside ports have to name
//! those.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;

use rocketmq_codec::request_code::{GET_BROKER_CLUSTER_INFO, GET_ROUTEINFO_BY_TOPIC};
use serde_json::Value;

use crate::client::{Attempt, BROKER_PORT, Connection};
use crate::cluster::Cluster;
use crate::kernel::Host;
use crate::kernel::network::address;
use crate::layout::Group;

pub(crate) const NAME_SERVER_PORT: u16 = 9_877;
/// Nothing resolves it, so a server that connects there fails.
const GATEWAY: &str = "gateway.invalid";
const PORTS_PER_HOST: u16 = 1_000;

/// The outside address of a broker.
pub(crate) fn address_of(broker: SocketAddrV4) -> String {
    format!("{GATEWAY}:{}", u16::from(broker.ip().octets()[3]) * PORTS_PER_HOST + broker.port() - BROKER_PORT)
}

/// Where the gateway forwards an address of a response. Any other address fails the run.
fn behind(outside: &Value) -> SocketAddrV4 {
    let port = outside.as_str().and_then(|it| it.strip_prefix(GATEWAY)?.strip_prefix(':')?.parse::<u16>().ok());
    let port = port.unwrap_or_else(|| panic!("an outside port has named {outside}"));
    address((port / PORTS_PER_HOST) as Host, BROKER_PORT + port % PORTS_PER_HOST)
}

/// Asks the outside port of the name server on `host`.
pub(crate) fn find_master(host: Host, group: Group) -> Attempt<SocketAddrV4> {
    let mut name_server = Connection::open(address(host, NAME_SERVER_PORT));
    let brokers = name_server.call(GET_BROKER_CLUSTER_INFO, &[], &[], &[])?.json();
    let replicas = &brokers["brokerAddrTable"][group.name()]["brokerAddrs"];
    for replica in replicas.as_object().into_iter().flat_map(|it| it.values()).map(behind) {
        assert_eq!(replica.port(), group.address_on(host).port(), "{} has another group's address", group.name());
    }
    replicas.get("0").map(behind).ok_or_else(|| format!("name server {host} knows no master"))
}

/// In a settled cluster of one replica group, each outside route of `topic` leads to the master and to all slaves.
pub(crate) fn check_route(cluster: &Cluster, topic: &str) -> Attempt {
    let master = Group::FIRST.address_on(cluster.master()?);
    let all: BTreeSet<_> = cluster.brokers().into_iter().map(|(_, broker)| broker).collect();
    for host in cluster.hosts() {
        let mut name_server = Connection::open(address(host, NAME_SERVER_PORT));
        let route = name_server.call(GET_ROUTEINFO_BY_TOPIC, &[("topic", &topic)], &[], &[])?.json();
        let replicas = &route["brokerDatas"][0]["brokerAddrs"];
        let listed: BTreeSet<_> = replicas.as_object().into_iter().flat_map(|it| it.values()).map(behind).collect();
        if listed != all || replicas.get("0").map(behind) != Some(master) {
            return Err(format!("the outside route of name server {host} has {replicas}, and the master is {master}"));
        }
    }
    Ok(())
}
