//! A planned stop repeats nothing, and a crash repeats no delayed message that the next master has.

use std::time::Duration;

use rocketmq_codec::request_code::{ACK_MESSAGE, POP_MESSAGE, PREPARE_HAND_OVER, PURGE_TOPIC};
use rocketmq_codec::response_code::{POLLING_TIMEOUT, PULL_NOT_FOUND};

use super::steps::{assert_stored, await_stored, client_at, on_master, send_message, set_topic, start_with};
use crate::client::{Fields, Frame};
use crate::cluster::Cluster;
use crate::kernel::{self, random};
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

/// The broker starts on a full disk after a crash, so its first deliveries fail. It still finds the earlier ones.
pub(super) fn crash_on_full_disk() {
    let mut cluster = start_with(Plan { nodes: 1, ..Plan::fixed(Layout::PLAIN) }, "");
    let waits = [("Levels", "DELAY"), ("Timers", "TIMER_DELAY_SEC")];
    waits.iter().for_each(|(topic, _)| set_topic(&cluster, topic, ""));
    let master = await_well(&mut cluster);
    let send = |cluster: &Cluster, name| {
        for (topic, wait) in waits {
            send_message(cluster, Message::new(topic, name, 0).with(wait, 1));
        }
    };
    send(&cluster, "delivered");
    waits.iter().for_each(|(topic, _)| await_stored(&cluster, topic, &["delivered"]));
    send(&cluster, "waiting");
    trace!("FAULT a kill, and a full disk: node {master}");
    cluster.node(master).kill();
    cluster.node(master).disk.files.set_free_bytes(Some(0));
    kernel::sleep(Duration::from_secs(2));
    cluster.node(master).start();
    kernel::sleep(Duration::from_secs(5));
    cluster.node(master).disk.heal();
    await_well(&mut cluster);
    send(&cluster, "last");
    waits.iter().for_each(|(topic, _)| await_stored(&cluster, topic, &["delivered", "waiting", "last"]));
}

const WORKERS: &str = "workers";

fn pop(cluster: &Cluster, invisible_ms: u64) -> Frame {
    let fields: &Fields<'_> = &[
        ("consumerGroup", &WORKERS),
        ("topic", &TOPIC),
        ("queueId", &-1),
        ("maxMsgNums", &1),
        ("invisibleTime", &invisible_ms),
        ("pollTime", &0),
        ("bornTime", &kernel::now_ms()),
    ];
    on_master(cluster, |client| client.ask(POP_MESSAGE, fields, &[POLLING_TIMEOUT, PULL_NOT_FOUND]))
}

/// Jobs are acknowledged after a restart, so their acks follow their checkpoints through the timer wheel. More restarts
/// come while both leave it.
pub(super) fn restarts_within_leases() {
    const JOBS: u64 = 200;
    let mut cluster = start_with(plans()[0], "");
    set_topic(&cluster, TOPIC, "");
    let master = await_well(&mut cluster);
    (0..JOBS).for_each(|job| drop(send_message(&cluster, Message::new(TOPIC, &job.to_string(), 0))));
    let end = kernel::now() + Duration::from_secs(30);
    let popped: Vec<_> = (0..JOBS).map(|job| pop(&cluster, 15_000 + 50 * job)).collect();
    cluster.node(master).shut_down();
    await_well(&mut cluster);
    for (offset, response) in popped.iter().enumerate() {
        let [time, invisible, queue] = ["popTime", "invisibleTime", "reviveQid"].map(|field| response.text(field));
        let handle = format!("{offset} {time} {invisible} {queue} 0 broker 0 {offset}");
        let fields: &Fields<'_> = &[
            ("consumerGroup", &WORKERS),
            ("topic", &TOPIC),
            ("queueId", &0),
            ("offset", &offset),
            ("extraInfo", &handle),
        ];
        on_master(&cluster, |client| client.call(ACK_MESSAGE, fields, &[]));
    }
    while kernel::now() < end {
        kernel::sleep(random::millis(0..1_000));
        cluster.node(master).disk.behavior.lock().slow = Some(("timer", 50..150));
        cluster.node(master).shut_down();
        await_well(&mut cluster);
    }
    kernel::sleep(Duration::from_secs(3));
    assert!(pop(&cluster, 1_000).records().is_empty(), "a job returns after its ack");
}
