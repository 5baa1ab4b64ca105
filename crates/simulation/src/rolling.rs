//! A rolling restart that trusts `/in-sync` alone, as Kubernetes does.

use std::time::Duration;

use crate::client::{Attempt, Connection, METRICS_PORT, until};
use crate::faults::{Faults, replace_disk};
use crate::kernel::network::address;
use crate::kernel::random::{millis, one_in};
use crate::kernel::{self, Host};
use crate::serving::expect_service;

/// Restarts two nodes, each as soon as all say that they are in sync. The first may lose its disk.
pub(crate) fn restart_in_turn(faults: &mut Faults<'_>, first: Host) {
    faults.heal();
    faults.recover();
    let hosts = faults.cluster.hosts();
    for host in [first, faults.another(first)] {
        until(|| hosts.iter().try_for_each(|host| check_in_sync(*host)));
        let others: Vec<_> = hosts.iter().copied().filter(|other| *other != host).collect();
        if host == first && one_in(2) {
            replace_disk(faults, host);
        } else if one_in(2) {
            faults.cluster.node(host).kill();
        } else {
            faults.cluster.node(host).stop();
        }
        let back_at = kernel::now() + millis(0..3_000);
        while kernel::now() < back_at {
            expect_in_sync(&others);
            kernel::sleep(Duration::from_millis(100));
        }
        expect_service(faults.cluster, &others);
        faults.cluster.node(host).start();
        until(|| {
            expect_in_sync(&others);
            check_in_sync(host)
        });
        expect_to_count(faults, host);
    }
}

fn check_in_sync(host: Host) -> Attempt {
    Connection::open(address(host, METRICS_PORT)).probe("/in-sync")
}

fn expect_in_sync(hosts: &[Host]) {
    for host in hosts {
        assert_eq!(check_in_sync(*host), Ok(()), "node {host} fails its probe because another node restarts");
    }
}

fn expect_to_count(faults: &mut Faults<'_>, host: Host) {
    let state = until(|| faults.cluster.controller_status(host))["state"].take();
    assert!(state == "leader" || state == "follower", "node {host} passes its probe, but its controller is {state}");
    assert!(until(|| faults.cluster.is_complete(host)), "node {host} passes its probe, but lacks messages");
}
