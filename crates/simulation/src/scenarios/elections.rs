//! A disk refuses a file or is slow, or a replica loses its power in the moment of its election.

use std::time::Duration;

use super::retention::fill_log_file;
use super::steps::{others, send, set_topic, start_with};
use crate::client::until;
use crate::cluster::Cluster;
use crate::kernel::{self, random};
use crate::layout::Layout;
use crate::node::Node;
use crate::plan::Plan;

const ORDERS: &str = "Orders";
const FILE_BYTES: u64 = 8 << 10;

/// A replica that loses its power as it is elected is replaced, and takes no message with it.
pub(super) fn power_cut_at_election() {
    // Nothing is flushed during the run, so the power cut may take the end of the log.
    let mut cluster = start(Plan { save_ms: 600_000, ..Plan::fixed(Layout::PLAIN) });
    let (master, leader) = (until(|| cluster.master()), until(|| cluster.leader()));
    let victim = others(&cluster, master).into_iter().find(|host| *host != leader).unwrap();
    send(&cluster, ORDERS, "a");
    send(&cluster, ORDERS, "b");

    // The victim does not run until the controllers have elected it, so it never learns of that.
    let pid = cluster.node(victim).pid().unwrap();
    kernel::freeze(pid, Duration::from_secs(1));
    until(|| cluster.hand_over(victim));
    assert_eq!(cluster.master(), Ok(victim));
    assert!(kernel::is_frozen(pid), "the fault was not staged: the victim has run since its election");
    trace!("FAULT a power cut: node {victim}");
    kernel::with(|kernel| kernel.power_off(victim));
    cluster.node(victim).kill();
    cluster.node(victim).disk.files.power_cut(random::number(0..u64::MAX));

    cluster.await_members(&others(&cluster, victim));
    cluster.node(victim).start();
    cluster.await_members(&cluster.hosts());
    assert_eq!(send(&cluster, ORDERS, "c").number("queueOffset"), 2);
}

/// A master that cannot create the next file of its log hands over.
pub(super) fn unwritable_log() {
    let mut cluster = start(Plan { log_file_bytes: FILE_BYTES, ..Plan::fixed(Layout::PLAIN) });
    let master = until(|| cluster.master());
    cluster.node(master).disk.refuse_to_open(&format!("commitlog/{:020}", 2 * FILE_BYTES));
    fill_log_file(&cluster);
    fill_log_file(&cluster);
    assert!(cluster.nodes.iter().any(|node| node.log.has(&["elected replica", "cannot write its log"])));
}

/// A master that cannot create a queue hands over.
pub(super) fn unwritable_queue() {
    let mut cluster = start(Plan::fixed(Layout::PLAIN));
    let master = until(|| cluster.master());
    cluster.node(master).disk.refuse_to_open(&format!("consumequeue/{ORDERS}"));
    send(&cluster, ORDERS, "a");
    assert!(cluster.node(master).log.has(&["this replica cannot create a queue", "leaves the master role"]));
}

/// Controllers whose writes take as long as a leader's lease do not go on replacing their leader.
pub(super) fn slow_controller_disks() {
    const STARTS: usize = 12;
    const LIMIT: Duration = Duration::from_secs(30);

    let mut cluster = start(Plan::fixed(Layout::PLAIN));
    for _ in 0..STARTS {
        cluster.nodes.iter().for_each(Node::kill);
        for node in &mut cluster.nodes {
            node.disk.behavior.lock().slow = Some(("controller", 300..400));
            node.start();
        }
        let started = kernel::now();
        until(|| cluster.epochs());
        let took = kernel::now() - started;
        assert!(took < LIMIT, "the controllers have needed {took:?} to find a leader that works");
        cluster.nodes.iter().for_each(|node| node.disk.behavior.lock().slow = None);
        cluster.settle();
    }
}

fn start(plan: Plan) -> Cluster {
    let cluster = start_with(plan, "");
    set_topic(&cluster, ORDERS, "");
    cluster
}
