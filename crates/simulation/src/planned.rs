//! The stops of an ordinary week. Each begins when all is well, so nothing may be stored or delivered twice.

use rocketmq_codec::request_code::DRAIN_NODE;

use crate::client::{BROKER_PORT, Connection, until};
use crate::cluster::Cluster;
use crate::kernel::network::address;
use crate::kernel::random::{millis, number, one_in, pick};
use crate::kernel::{self, Host};

/// Its name, and what it does to a node.
pub(crate) type Stop = (&'static str, fn(&mut Cluster, Host));

const OF_BROKER: [Stop; 2] = [
    ("a planned signal", |cluster, host| cluster.node(host).stop()),
    ("a planned shutdown", |cluster, host| cluster.node(host).shut_down()),
];

const OF_CLUSTER: [Stop; 5] = [
    OF_BROKER[0],
    OF_BROKER[1],
    ("a planned hand-over", hand_over),
    ("a planned drain", drain),
    ("a planned rolling restart", restart_all),
];

pub(crate) fn stops_of(cluster: &Cluster) -> &'static [Stop] {
    if cluster.plan.is_cluster() { &OF_CLUSTER } else { &OF_BROKER }
}

/// Makes a few stops, most of them of the master.
pub(crate) fn disturb(cluster: &mut Cluster) {
    for _ in 0..number(3..7) {
        let master = await_well(cluster);
        let host = if one_in(5) { pick(&cluster.hosts()) } else { master };
        make(cluster, pick(stops_of(cluster)), host);
    }
}

/// Lets the clients work for a while, makes the stop, and waits until all is well again.
pub(crate) fn make(cluster: &mut Cluster, (name, stop): Stop, host: Host) {
    kernel::sleep(millis(500..2_500));
    trace!("FAULT {name}: node {host}");
    stop(cluster, host);
    kernel::sleep(millis(0..pick(&[1, 700])));
    await_well(cluster);
}

/// Returns the master.
pub(crate) fn await_well(cluster: &mut Cluster) -> Host {
    let master = cluster.settle();
    if cluster.plan.is_cluster() { cluster.await_members(&cluster.hosts()) } else { master }
}

fn hand_over(cluster: &mut Cluster, from: Host) {
    let others: Vec<_> = cluster.hosts().into_iter().filter(|host| *host != from).collect();
    let to = pick(&others);
    until(|| cluster.hand_over(to));
}

fn drain(cluster: &mut Cluster, host: Host) {
    until(|| Connection::open(address(host, BROKER_PORT)).call(DRAIN_NODE, &[], &[], &[]));
    until(|| if cluster.master()? == host { Err(format!("node {host} is still the master")) } else { Ok(()) });
    cluster.node(host).stop();
}

fn restart_all(cluster: &mut Cluster, _: Host) {
    for host in cluster.hosts() {
        cluster.node(host).stop();
        await_well(cluster);
    }
}
