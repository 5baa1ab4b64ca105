//! One run: clients work while faults strike, and then every replica has to show that it kept the promises.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;

use crate::backup::restored_copy;
use crate::client::{BROKER_PORT, Client, until};
use crate::cluster::Cluster;
use crate::disk::Disk;
use crate::faults::{CLIENT_HOST, disturb, suitable};
use crate::kernel::network::address;
use crate::kernel::{self, Host, random};
use crate::node::Node;
use crate::operations;
use crate::outside;
use crate::plan::Plan;
use crate::planned;
use crate::serving;
use crate::workloads::{FLOOD, SIZES, WORKLOADS, Workload};

static IS_OVER: AtomicBool = AtomicBool::new(false);

/// Few seeds have a larger layout, because such a run takes as long as several others.
pub(crate) fn has_layout(seed: u64) -> bool {
    seed.is_multiple_of(16)
}

pub(crate) fn has_only_planned_stops(seed: u64) -> bool {
    seed % 4 == 2
}

/// With `fault`, no other kind strikes, and the layout is plain unless that fault suits the others.
pub(crate) fn run(seed: u64, fault: Option<&str>) {
    let mut plan = if has_layout(seed) {
        Plan::choose_with_layout()
    } else if has_only_planned_stops(seed) && fault.is_none() {
        Plan::choose_with_planned_stops()
    } else {
        Plan::choose()
    };
    while suitable(plan, fault).is_empty() {
        plan = Plan::choose();
    }
    plan.has_outside = seed.is_multiple_of(3);
    plan.has_tunnels = seed % 3 == 1;
    plan.compresses = seed % 5 < 2;
    trace!("{plan:?}");
    if !plan.is_plain() {
        return operations::run(plan, fault);
    }
    let sure = random::pick(&WORKLOADS).0;
    // Any other workload could become the largest topic of a full disk.
    let is_chosen = |name: &str| if plan.has_small_disk { name == SIZES.0 } else { name == sure || random::one_in(2) };
    if plan.has_only_planned_stops {
        run_workloads(plan, is_chosen, planned::disturb);
    } else {
        run_workloads(plan, is_chosen, |cluster| disturb(cluster, fault));
    }
}

/// Runs the chosen workloads while `disturb` does, and then checks them.
pub(crate) fn run_workloads(plan: Plan, is_chosen: impl Fn(&str) -> bool, disturb: impl FnOnce(&mut Cluster)) {
    let mut cluster = Cluster::new(plan);
    let client_of = |master: Host| Client::new(plan, Some(address(master, BROKER_PORT)));
    let mut client = client_of(cluster.settle());
    until(|| serving::set_up(&mut client));

    let (finished, results) = mpsc::channel();
    let chosen = WORKLOADS.into_iter().filter(|(name, _)| is_chosen(name));
    for (name, set_up) in chosen.chain(plan.is_flooded.then_some(FLOOD)) {
        trace!("WORKLOAD {name}");
        let (workload, finished) = (until(|| set_up(&mut client)), finished.clone());
        kernel::spawn(CLIENT_HOST, name, move || finished.send(work(plan, workload)).unwrap());
    }
    drop(finished);
    disturb(&mut cluster);
    IS_OVER.store(true, Ordering::Relaxed);
    let mut workloads: Vec<_> = results.into_iter().collect();

    let mut check = |cluster: &mut Cluster| {
        let mut client = client_of(cluster.settle());
        if plan.has_outside {
            until(|| outside::check_route(cluster, serving::TOPIC));
        }
        for workload in &mut workloads {
            until(|| {
                // A fault that has ended can still cause an election.
                let master = cluster.master()?;
                if client.connection()?.to != address(master, BROKER_PORT) {
                    client = client_of(master);
                }
                workload.check(&mut client)
            });
        }
    };
    check(&mut cluster);
    if plan.is_cluster() {
        let first = until(|| cluster.master());
        for host in cluster.hosts().into_iter().filter(|host| *host != first) {
            until(|| cluster.hand_over(host));
            check(&mut cluster);
        }
    } else {
        cluster.node(1).stop();
        check(&mut cluster);
    }
    let is_restored = !plan.has_only_planned_stops && random::one_in(3);
    let restored = is_restored.then(|| until(|| restored_copy(cluster.master()?)));
    cluster.nodes.iter().for_each(Node::stop);
    cluster.nodes.iter().for_each(Node::verify);
    if let Some(disk) = restored {
        trace!("FAULT all disks are lost, and one node has the backup");
        cluster.nodes.iter_mut().for_each(|node| node.disk = Disk::new());
        let host = random::pick(&cluster.hosts());
        cluster.node(host).disk = disk;
        check(&mut cluster);
    }
}

fn work(plan: Plan, mut workload: Box<dyn Workload>) -> Box<dyn Workload> {
    let (mut client, pause_ms) = (Client::new(plan, None), random::pick(&[40, 120, 300]));
    while !IS_OVER.load(Ordering::Relaxed) {
        if let Err(cause) = workload.step(&mut client) {
            trace!("fails: {cause}");
            client.disconnect();
        }
        kernel::sleep(random::millis(0..random::pick(&[1, pause_ms, pause_ms])));
    }
    workload
}
