//! A planned stop repeats nothing, and a crash repeats no delayed message that the next master has.

use std::time::Duration;

use rocketmq_codec::request_code::{PREPARE_HAND_OVER, PURGE_TOPIC};

use super::steps::{assert_stored, await_stored, client_at, on_master, send_message, set_topic, start_with};
use crate::cluster::Cluster;
use crate::kernel;
use crate::layout::Layout;
use crate::plan::Plan;
use crate::planned::{await_well, make, stops_of};
use crate::random_run::run_workloads;
use crate::workloads::message::Message;

const TOPIC: &str = "Mails";
const WORKLOADS: [&str; 6] = ["waiting", "transactions", "pop", "lite", "schedules", "offsets"];

fn plans() -> [Plan; 2] {
    let cluster = Plan { has_only_planned_stops: true, ..Plan::fixed(Layout::PLAIN) };
    [Plan { nodes: 1, ..cluster }, cluster]
}

pub(super) fn of_broker() {
    under_workloads(plans()[0]);
}

pub(super) fn of_cluster() {
    under_workloads(plans()[1]);
}

fn under_workloads(plan: Plan) {
    run_workloads(plan, |name| WORKLOADS.contains(&name), make_each_stop);
}

fn make_each_stop(cluster: &mut Cluster) {
    for stop in stops_of(cluster) {
        let master = await_well(cluster);
        make(cluster, *stop, master);
    }
}

/// A master delivers nothing once it has passed on its progress, and goes on if no election follows.
pub(super) fn called_off() {
    let mut cluster = start_with(plans()[1], "");
    set_topic(&cluster, TOPIC, "");
    let master = await_well(&mut cluster);
    send_message(&cluster, Message::new(TOPIC, "due", 0).with("DELAY", 1));
    client_at(&cluster, master).call(PREPARE_HAND_OVER, &[], &[]).unwrap();
    kernel::sleep(Duration::from_millis(1_500));
    assert_stored(&cluster, TOPIC, &[]);
    await_stored(&cluster, TOPIC, &["due"]);
    assert_eq!(cluster.master(), Ok(master));
}

/// A message that is sent twice with one id is not taken for delivered because its twin was.
pub(super) fn twins() {
    let mut cluster = start_with(plans()[1], "");
    set_topic(&cluster, TOPIC, "");
    let master = await_well(&mut cluster);
    let message = Message::new(TOPIC, "twin", 0).with("DELAY", 1);
    send_message(&cluster, message.clone());
    kernel::sleep(Duration::from_millis(800));
    send_message(&cluster, message);
    await_stored(&cluster, TOPIC, &["twin"]);
    cluster.node(master).shut_down();
    await_stored(&cluster, TOPIC, &["twin", "twin"]);
}

/// The master dies right after each delivery, mostly before its slaves have polled its progress.
pub(super) fn crash_after_delivery() {
    let mut cluster = start_with(Plan::fixed(Layout::PLAIN), "");
    set_topic(&cluster, TOPIC, "");
    let names = ["first", "second", "third", "last"];
    for count in 1..=names.len() {
        let master = await_well(&mut cluster);
        send_message(&cluster, Message::new(TOPIC, names[count - 1], 0).with("DELAY", 1));
        // A level is delivered in order, so a second copy of the message before would come first.
        await_stored(&cluster, TOPIC, &names[..count]);
        trace!("FAULT a kill: node {master}");
        cluster.node(master).kill();
    }
    await_well(&mut cluster);
    assert_stored(&cluster, TOPIC, &names);
}

/// A delivery whose copy was purged is not repeated, and neither are the later ones of its level.
pub(super) fn crash_after_purge() {
    const PURGED: &str = "Drafts";
    let mut cluster = start_with(Plan { nodes: 1, ..Plan::fixed(Layout::PLAIN) }, "");
    set_topic(&cluster, PURGED, "");
    set_topic(&cluster, TOPIC, "");
    let master = await_well(&mut cluster);
    send_message(&cluster, Message::new(PURGED, "purged", 0).with("DELAY", 1));
    send_message(&cluster, Message::new(TOPIC, "kept", 0).with("DELAY", 1));
    await_stored(&cluster, TOPIC, &["kept"]);
    assert_stored(&cluster, PURGED, &["purged"]);
    on_master(&cluster, |client| client.call(PURGE_TOPIC, &[("topic", &PURGED), ("before", &i64::MAX)], &[]));
    trace!("FAULT a kill: node {master}");
    cluster.node(master).kill();
    await_well(&mut cluster);
    send_message(&cluster, Message::new(TOPIC, "last", 0).with("DELAY", 1));
    await_stored(&cluster, TOPIC, &["kept", "last"]);
    assert_stored(&cluster, PURGED, &[]);
}
