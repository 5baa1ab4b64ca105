//! What goes wrong in a run. Faults overlap, but never beyond what the manual promises to survive.

use std::collections::BTreeSet;
use std::time::Duration;

use rocketmq_codec::request_code::{DELETE_EXPIRED_COMMITLOG, DRAIN_NODE};
use rocketmq_env::{Fault, Operation};

use crate::client::{BROKER_PORT, Connection, until};
use crate::clocks::{BEYOND_RETENTION_MS, Clocks};
use crate::cluster::Cluster;
use crate::cpu_limit::{CpuLimit, Roles};
use crate::damage::{damage_crashed_broker, damage_crashed_replica, flip_bits};
use crate::disk::Disk;
use crate::kernel::network::address;
use crate::kernel::random::{index, millis, number, one_in, pick};
use crate::kernel::{self, Host};
use crate::node::{Flags, Node};
use crate::plan::Plan;
use crate::rolling::restart_in_turn;
use crate::serving::expect_service;

/// Where the workloads run.
pub(crate) const CLIENT_HOST: Host = 100;

/// Parts of paths, to aim a fault at one kind of file.
const PLACES: [&str; 11] = [
    "",
    "commitlog",
    "consumequeue",
    "config",
    "checkpoint",
    "index",
    "archive",
    "lite",
    "timer",
    "deduplication",
    "controller",
];

/// What a broker can do without, because it has a backup or follows from the log.
const REPLACEABLE: [&str; 9] = [
    "checkpoint",
    "index",
    "deduplication",
    "lite",
    "timerlog",
    "config/timercheck",
    "config/delayOffset.json",
    "config/scheduleProgress.json",
    "config/liteTopics.jsonl",
];

const WRONG_CLOCK: &str = "a wrong clock";

/// Its name, the runs that it suits, and what it does to a node.
pub(crate) type Kind = (&'static str, fn(Plan) -> bool, fn(&mut Faults<'_>, Host));

const KINDS: [Kind; 32] = [
    ("broken connections", |_| true, break_connections),
    ("a kill", |_| true, |faults, host| faults.cluster.node(host).kill()),
    ("a stop", |_| true, |faults, host| faults.cluster.node(host).stop()),
    ("a stop without a drain", Plan::is_cluster, |faults, host| faults.cluster.node(host).shut_down()),
    ("a crash in a file call", |_| true, crash_in_call),
    ("a power cut", |_| true, cut_power),
    ("a crash of all nodes", Plan::is_cluster, crash_all),
    ("an emptied page cache", |_| true, |faults, host| faults.cluster.node(host).disk.files.drop_caches()),
    ("a pause", |_| true, pause),
    ("slow CPUs", Plan::is_plain_cluster, throttle),
    ("a slow disk", Plan::is_plain, slow_down_disk),
    ("a log that stays slow", |plan| plan.is_plain_cluster() && plan.sync_flush, slow_down_log),
    ("a start on slow disks", Plan::is_plain_cluster, start_on_slow_disks),
    ("a disk that hangs", Plan::is_plain_cluster, hang_disk),
    // A full disk that refuses a copy to the archive loses those messages (internals/storage.md).
    ("a failing disk", |plan| plan.is_plain() && !plan.has_small_disk, fail_disk),
    ("a full disk", |plan| plan.is_plain() && !plan.expires, fill_disk),
    ("a damaged file", Plan::is_plain, damage_file),
    ("an empty disk", Plan::is_cluster, replace_disk),
    ("a start without protection", |plan| plan.layout.has_users, start_unprotected),
    ("an isolation", Plan::is_cluster, isolate),
    ("a cut link", Plan::is_cluster, cut_link),
    ("a single link", Plan::is_cluster, leave_one_link),
    ("a hand-over", Plan::is_cluster, hand_over),
    ("a drain", Plan::is_plain_cluster, drain),
    ("a rolling restart", can_serve, restart_in_turn),
    (WRONG_CLOCK, Plan::is_cluster, |faults, host| faults.clocks.step_one(faults.cluster.plan, host)),
    ("drifted clocks", can_serve, drift_clocks),
    ("a step of all clocks", Plan::is_plain, |faults, _| faults.clocks.step_together()),
    ("only a majority", can_serve, leave_majority),
    ("flipped bits", Plan::is_plain_cluster, flip_bits),
    ("a crash with a damaged replica", Plan::is_plain_cluster, damage_crashed_replica),
    ("a crash with a damaged broker", |plan| !plan.is_cluster() && !plan.expires, damage_crashed_broker),
];

pub(crate) struct Faults<'a> {
    pub(crate) cluster: &'a mut Cluster,
    /// Those that may strike in this run.
    kinds: Vec<Kind>,
    /// The one node that may lose confirmed data, until all are in sync again.
    victim: Option<Host>,
    /// The nodes whose disks have failed, which the manual says to restart.
    to_restart: BTreeSet<Host>,
    has_failed_sync: BTreeSet<Host>,
    has_hung_master: bool,
    clocks: Clocks,
}

pub(crate) fn names() -> Vec<&'static str> {
    KINDS.map(|(name, ..)| name).into()
}

/// The faults that suit a plan. With `only`, that one at most.
pub(crate) fn suitable(plan: Plan, only: Option<&str>) -> Vec<Kind> {
    KINDS.into_iter().filter(|(name, suits, _)| suits(plan) && only.is_none_or(|only| only == *name)).collect()
}

/// Disturbs the cluster several times, and leaves it healed.
pub(crate) fn disturb(cluster: &mut Cluster, only: Option<&str>) {
    let mut faults = Faults::choose(cluster, only);
    // The founder of a cluster takes messages before its clock is first compared.
    if faults.kinds.iter().any(|(name, ..)| *name == WRONG_CLOCK) && one_in(2) {
        kernel::sleep(millis(0..150));
        let master = until(|| faults.cluster.master());
        trace!("FAULT a wrong clock in a new cluster: node {master}");
        faults.clocks.set_wrong(master, BEYOND_RETENTION_MS);
    }
    for _ in 0..number(2..5) {
        kernel::sleep(millis(100..2_000));
        if faults.cluster.plan.expires {
            faults.expire();
        }
        faults.strike();
        faults.heal();
        if !one_in(3) {
            faults.recover();
        }
    }
    faults.finish();
}

impl<'a> Faults<'a> {
    /// Chooses a few kinds. With `only`, no other one.
    pub(crate) fn choose(cluster: &'a mut Cluster, only: Option<&str>) -> Self {
        let suitable = suitable(cluster.plan, only);
        Self {
            cluster,
            kinds: (0..number(2..7)).map(|_| pick(&suitable)).collect(),
            victim: None,
            to_restart: BTreeSet::new(),
            has_failed_sync: BTreeSet::new(),
            has_hung_master: false,
            clocks: Clocks::default(),
        }
    }

    /// Strikes a few times. What that does lasts until [`Self::heal`].
    pub(crate) fn strike(&mut self) {
        let master = self.cluster.master().ok();
        for _ in 0..number(1..4) {
            let host = match master {
                Some(master) if one_in(2) => master,
                _ => pick(&self.cluster.hosts()),
            };
            let (name, _, strike) = pick(&self.kinds);
            // What it does next reaches no other node, so that the fault leaves the replicas different.
            if self.cluster.plan.is_cluster() && one_in(4) {
                trace!("FAULT a moment of isolation: node {host}");
                isolate(self, host);
                kernel::sleep(millis(0..700));
            }
            trace!("FAULT {name}: node {host}");
            strike(self, host);
            kernel::sleep(millis(0..pick(&[20, 500, 3_000])));
        }
    }

    /// Cuts the power of all nodes.
    pub(crate) fn black_out(&mut self) {
        self.cluster.hosts().into_iter().for_each(|host| cut_power(self, host));
    }

    /// Waits until all is well, after which another node may lose its data.
    pub(crate) fn recover(&mut self) {
        self.cluster.settle();
        self.victim = None;
        self.has_failed_sync.clear();
        self.clocks.correct();
    }

    /// Ends the one fault that outlasts [`Self::heal`].
    pub(crate) fn finish(mut self) {
        if !self.clocks.are_right() {
            self.recover();
        }
    }

    pub(crate) fn heal(&mut self) {
        trace!("HEAL");
        kernel::with(|kernel| kernel.heal());
        self.cluster.nodes.iter().for_each(|node| node.disk.heal());
        let (mut hosts, gap_ms) = (self.cluster.hosts(), pick(&[1, 1, 4_000]));
        while !hosts.is_empty() {
            let node = self.cluster.node(hosts.remove(index(hosts.len())));
            node.flags = Flags::USUAL;
            if self.to_restart.remove(&node.host) {
                node.stop();
            }
            if node.pid().is_none() {
                node.start();
                kernel::sleep(millis(0..if hosts.is_empty() { 1 } else { gap_ms }));
            }
        }
    }

    /// A broker deletes nothing by itself in its first minute.
    fn expire(&mut self) {
        if self.cluster.plan.is_flooded || one_in(3) {
            trace!("FAULT a minute passes: all nodes");
            kernel::leap(Duration::from_secs(61));
            kernel::sleep(millis(0..3_000));
        }
        for host in self.cluster.hosts() {
            if one_in(4) {
                continue;
            }
            let outcome = Connection::open(address(host, BROKER_PORT)).call(DELETE_EXPIRED_COMMITLOG, &[], &[], &[]);
            trace!("FAULT retention: node {host} {}", outcome.err().unwrap_or_default());
        }
    }

    fn may_lose_data(&mut self, host: Host) -> bool {
        self.cluster.plan.is_cluster() && *self.victim.get_or_insert(host) == host
    }

    pub(crate) fn another(&self, host: Host) -> Host {
        let mut others = self.cluster.hosts();
        others.retain(|other| *other != host);
        pick(&others)
    }
}

fn break_connections(faults: &mut Faults<'_>, host: Host) {
    let from = if faults.cluster.plan.is_cluster() && one_in(2) { faults.another(host) } else { CLIENT_HOST };
    for _ in 0..number(1..20) {
        kernel::with(|kernel| kernel.reset(from, host));
        kernel::sleep(millis(0..100));
    }
}

fn crash_in_call(faults: &mut Faults<'_>, host: Host) {
    let node = faults.cluster.node(host);
    node.disk.behavior.lock().crash = Some((pick(&PLACES), number(1..12)));
    // Starting and stopping have calls of their own.
    if one_in(3) {
        node.stop();
    }
    node.start();
    let deadline = kernel::now() + Duration::from_secs(2);
    while node.pid().is_some() && kernel::now() < deadline {
        kernel::sleep(Duration::from_millis(20));
    }
    if one_in(2) {
        cut_power(faults, host);
    }
}

pub(crate) fn cut_power(faults: &mut Faults<'_>, host: Host) {
    let keeps_log = !faults.cluster.plan.sync_flush && !faults.may_lose_data(host);
    // A log whose sync has failed cannot be kept, until a start has written it again.
    let is_safe = !keeps_log || !faults.has_failed_sync.contains(&host);
    let node = faults.cluster.node(host);
    kernel::with(|kernel| kernel.power_off(host));
    node.kill();
    node.disk.heal();
    if keeps_log {
        for group in node.groups() {
            node.disk.list(group.root().join("commitlog")).iter().for_each(|path| node.disk.sync(path));
        }
    }
    if is_safe {
        trace!("node {host} loses what it has not synced{}", if keeps_log { ", except in its log" } else { "" });
        node.disk.files.power_cut(number(0..u64::MAX));
    }
}

/// Of the whole cluster, or of one set.
fn crash_all(faults: &mut Faults<'_>, host: Host) {
    let set = faults.cluster.node(host).set;
    let mut hosts = if one_in(2) { faults.cluster.plan.hosts_of(set) } else { faults.cluster.hosts() };
    hosts.retain(|other| *other != host);
    if !one_in(4) {
        cut_power(faults, host);
        for other in &hosts {
            if one_in(2) {
                cut_power(faults, *other);
            }
        }
    }
    hosts.into_iter().chain([host]).for_each(|host| faults.cluster.node(host).kill());
}

fn pause(faults: &mut Faults<'_>, host: Host) {
    faults.cluster.node(host).pid().into_iter().for_each(|pid| kernel::freeze(pid, millis(500..4_000)));
}

/// Puts one node or all under a [`CpuLimit`].
fn throttle(faults: &mut Faults<'_>, host: Host) {
    let is_well = faults.clocks.are_right() && one_in(2);
    if is_well {
        faults.heal();
        faults.cluster.settle();
        // A fault that has ended can still cause an election.
        kernel::sleep(Duration::from_secs(4));
    }
    let before = (is_well && faults.cluster.are_all_fit()).then(|| Roles::of(faults.cluster));

    let (hosts, is_staggered) = (if one_in(3) { vec![host] } else { faults.cluster.hosts() }, one_in(2));
    // Nodes on one machine may stop together for longer than any timeout.
    let is_long = hosts.len() > 1 && !is_staggered && one_in(2);
    let (paused, rounds) = if is_long { (millis(1_600..3_000), 2) } else { (millis(300..950), number(3..7) as u32) };
    let running = millis(80..150);
    let limit = CpuLimit { running, paused, rounds };
    let period = limit.period();
    trace!(
        "nodes {hosts:?} run for {running:?} in {period:?}, {}",
        if is_staggered { "staggered" } else { "together" }
    );
    for pid in hosts.iter().filter_map(|host| faults.cluster.node(*host).pid()) {
        let offset = if is_staggered { millis(0..paused.as_millis() as u64) } else { paused };
        limit.impose(pid, offset);
    }
    limit.await_end();

    match before {
        // Nodes that were not paused are right to go on without a slow slave, or without a leader that was silent for
        // too long.
        Some(roles) if hosts.len() == 1 => roles.expect_same_master(faults.cluster),
        Some(roles) => roles.expect_unchanged(faults.cluster),
        None => {}
    }
}

fn slow_down_disk(faults: &mut Faults<'_>, host: Host) {
    let (place, most_ms) = (pick(&PLACES), pick(&[50, 300, 1_000]));
    trace!("syncs of '{place}' take up to {most_ms} ms");
    faults.cluster.node(host).disk.behavior.lock().slow = Some((place, 0..most_ms));
}

/// For long enough that the node is left behind, or hands over, before the next fault strikes.
fn slow_down_log(faults: &mut Faults<'_>, host: Host) {
    faults.cluster.node(host).disk.behavior.lock().slow = Some(("commitlog", 0..1_400));
    kernel::sleep(millis(5_000..8_000));
}

/// Storing a vote takes longer than a candidate usually waits for it, so the controllers find a leader only if they
/// back off.
fn start_on_slow_disks(faults: &mut Faults<'_>, _: Host) {
    faults.heal();
    faults.cluster.settle();
    faults.cluster.nodes.iter().for_each(Node::kill);
    for node in &mut faults.cluster.nodes {
        node.disk.behavior.lock().slow = Some(("controller", 300..400));
        node.start();
    }
    until(|| faults.cluster.epochs());
}

/// A node whose sync hangs does not remain the master while the others are well. That takes long, so a run waits for it only once.
fn hang_disk(faults: &mut Faults<'_>, host: Host) {
    faults.heal();
    let is_awaited = faults.cluster.settle() == host && !std::mem::replace(&mut faults.has_hung_master, true);
    let behavior = faults.cluster.node(host).disk.behavior.clone();
    behavior.lock().hangs = true;
    kernel::sleep(millis(200..1_500));
    let deadline = kernel::now() + Duration::from_secs(10);
    while is_awaited
        && behavior.lock().has_hung
        && faults.cluster.master() == Ok(host)
        && faults.cluster.has_fit_slaves()
    {
        assert!(kernel::now() < deadline, "node {host} is still the master, and its disk hangs");
        kernel::sleep(Duration::from_millis(250));
    }
    faults.heal();
}

fn fail_disk(faults: &mut Faults<'_>, host: Host) {
    use Operation::{Allocate, Create, Open, Read, Remove, Rename, Sync, SyncDir, Write};
    let fault = Fault {
        operation: pick(&[Open, Create, Read, Write, Write, Allocate, Sync, Sync, SyncDir, Rename, Remove]),
        path_contains: if one_in(3) { "" } else { pick(&PLACES) }.to_owned(),
        after: number(0..4),
        times: pick(&[1, 3, u64::MAX]),
        os_error: Some(libc::EIO),
    };
    trace!("{fault:?}");
    faults.to_restart.insert(host);
    faults.has_failed_sync.extend((fault.operation == Sync).then_some(host));
    faults.cluster.node(host).disk.files.inject(fault);
}

fn fill_disk(faults: &mut Faults<'_>, host: Host) {
    let free_bytes = number(0..4_096);
    let copies_on_write = free_bytes % 2 == 1;
    trace!("{free_bytes} bytes are free; copy on write: {copies_on_write}");
    let files = &faults.cluster.node(host).disk.files;
    files.set_copy_on_write(copies_on_write);
    files.set_free_bytes(Some(free_bytes));
}

fn damage_file(faults: &mut Faults<'_>, host: Host) {
    let node = faults.cluster.node(host);
    if one_in(2) {
        node.stop()
    } else {
        node.kill()
    }
    let disk = &node.disk;
    disk.heal();
    let (mut files, cuts): (Vec<_>, _) = match number(0..8) {
        0..3 if !disk.list("archive").is_empty() => (
            disk.list("archive").into_iter().filter(|path| path.extension() == Some("manifest".as_ref())).collect(),
            false,
        ),
        _ => (disk.list(pick(&REPLACEABLE)), one_in(2)),
    };
    // A file gets its backup when it is written for the second time.
    files.retain(|path| {
        path.extension() != Some("json".as_ref())
            || !path.starts_with("/store/config")
            || !disk.list(path.with_extension("json.bak")).is_empty()
    });
    if !files.is_empty() {
        let path = pick(&files);
        trace!("{} is {}", path.display(), if cuts { "cut" } else { "removed" });
        if cuts { disk.cut(&path) } else { disk.remove(&path) }
    }
}

pub(crate) fn replace_disk(faults: &mut Faults<'_>, host: Host) {
    let may_lose_data = faults.may_lose_data(host);
    let node = faults.cluster.node(host);
    node.kill();
    if may_lose_data {
        trace!("node {host} is empty");
        node.disk = Disk::new();
    }
}

/// The node has lost `--auth`, or only the check of permissions. It may be empty too, and is offered the master role.
fn start_unprotected(faults: &mut Faults<'_>, host: Host) {
    if one_in(3) {
        replace_disk(faults, host);
    }
    faults.to_restart.insert(host);
    let node = faults.cluster.node(host);
    node.kill();
    node.flags = Flags { authenticates: one_in(3), authorizes: false, ..Flags::USUAL };
    node.start();
    kernel::sleep(millis(0..3_000));
    trace!("hand-over to node {host}: {:?}", faults.cluster.hand_over(host));
}

fn isolate(faults: &mut Faults<'_>, host: Host) {
    for other in faults.cluster.hosts().into_iter().filter(|other| *other != host) {
        kernel::with(|kernel| kernel.separate(host, other));
    }
}

fn cut_link(faults: &mut Faults<'_>, host: Host) {
    let other = faults.another(host);
    let (from, to) = pick(&[(host, other), (other, host), (CLIENT_HOST, host)]);
    trace!("host {from} cannot reach host {to}");
    kernel::with(|kernel| kernel.cut(from, to));
}

/// What the node needs from the others has to come over the one that it still reaches.
fn leave_one_link(faults: &mut Faults<'_>, host: Host) {
    let neighbor = faults.another(host);
    trace!("node {host} reaches only node {neighbor}");
    for other in faults.cluster.hosts().into_iter().filter(|other| ![host, neighbor].contains(other)) {
        kernel::with(|kernel| kernel.cut(host, other));
    }
}

/// A flood on a small disk is a reason to refuse sends.
fn can_serve(plan: Plan) -> bool {
    plan.is_plain_cluster() && !plan.has_small_disk
}

fn drift_clocks(faults: &mut Faults<'_>, _: Host) {
    faults.clocks.drift_apart(faults.cluster.hosts());
    if one_in(2) {
        faults.heal();
        faults.cluster.settle();
        faults.cluster.nodes.iter().for_each(Node::stop);
        faults.heal();
        expect_service(faults.cluster, &faults.cluster.hosts());
    }
}

/// A cluster that is well loses one node, and has to serve. The other two may start again, and then with clocks that
/// disagree.
fn leave_majority(faults: &mut Faults<'_>, host: Host) {
    faults.heal();
    faults.cluster.settle();
    let mut others = faults.cluster.hosts();
    others.retain(|other| *other != host);
    faults.cluster.node(host).kill();
    if one_in(2) {
        faults.clocks.step_one(faults.cluster.plan, pick(&others));
    }
    if !one_in(3) {
        expect_service(faults.cluster, &others);
        others.iter().for_each(|other| faults.cluster.node(*other).stop());
        for other in &others {
            kernel::sleep(millis(0..pick(&[1, 4_000, 30_000])));
            faults.cluster.node(*other).start();
        }
    }
    expect_service(faults.cluster, &others);
    kernel::sleep(millis(0..3_000));
}

/// In a cluster that is well, the role leaves the node before it stops.
fn drain(faults: &mut Faults<'_>, host: Host) {
    let is_well = faults.clocks.are_right() && one_in(2);
    if is_well {
        faults.heal();
        faults.cluster.settle();
    }
    let outcome = Connection::open(address(host, BROKER_PORT)).call(DRAIN_NODE, &[], &[], &[]);
    let deadline = kernel::now() + Duration::from_secs(5);
    while outcome.is_ok() && faults.cluster.master() == Ok(host) && kernel::now() < deadline {
        kernel::sleep(Duration::from_millis(100));
    }
    let has_stayed = outcome.is_ok() && faults.cluster.master() == Ok(host);
    assert!(!(is_well && has_stayed && faults.cluster.has_fit_slaves()), "the drained node {host} is still the master");
    faults.cluster.node(host).kill();
}

fn hand_over(faults: &mut Faults<'_>, host: Host) {
    let to = faults.another(host);
    trace!("hand-over to node {to}: {:?}", faults.cluster.hand_over(to));
}
