//! The clocks of a cluster drift apart, step together, or disagree without a majority.

use std::time::Duration;

use rocketmq_codec::message::properties::name;
use rocketmq_codec::request_code::{GET_BROKER_RUNTIME_INFO, GET_ROUTEINFO_BY_TOPIC, RECALL_MESSAGE, SET_SCHEDULE};
use rocketmq_codec::response_code::TOPIC_NOT_EXIST;
use serde_json::json;

use super::steps::{
    HOUR_MS, assert_stored, await_stored, await_that, client_at, make_master, on_master, others, read, retention, send,
    send_message, set_topic, start_with, stop_at_once,
};
use crate::client::{Attempt, Connection, Fields, NAME_SERVER_PORT, until};
use crate::cluster::Cluster;
use crate::kernel::network::address;
use crate::kernel::{self, Host};
use crate::layout::Layout;
use crate::operations::topics;
use crate::plan::Plan;
use crate::workloads::create_topic;
use crate::workloads::ledger::pull;
use crate::workloads::message::Message;

const ORDERS: &str = "Orders";
const EXPIRING: &str = "Expiring";
/// No two of them agree.
const DRIFTS_MS: [i64; 3] = [0, 20_000, 60_000];
const MIDDLE: Host = 2;
const EIGHT_HOURS_MS: i64 = 8 * HOUR_MS;

/// The cluster goes by the middle clock, and after a common step by the new time.
pub(super) fn drifted() {
    let cluster = start_with_clocks_ahead(Layout::PLAIN, DRIFTS_MS);
    // Until all three clocks have been compared, the master keeps the earliest time that it knows.
    for (host, error_seconds) in [(1, -21..=-19), (3, 39..=41)] {
        await_that("the node reports the error of its clock", || {
            Ok(runtime_fact(&cluster, host, "clockErrorSeconds")?.parse().is_ok_and(|it| error_seconds.contains(&it)))
        });
    }
    set_topic(&cluster, ORDERS, "");
    let before_ms = kernel::now_ms();
    send(&cluster, ORDERS, "paid");
    let stored_ms = on_master(&cluster, |client| pull(client, ORDERS, (0, false), 0, 0)).records()[0].store_timestamp;
    assert!((19_000..25_000).contains(&(stored_ms - before_ms)), "stored {} ms ahead", stored_ms - before_ms);

    trace!("FAULT a step of all clocks");
    for (host, ahead_ms) in cluster.hosts().into_iter().zip(DRIFTS_MS) {
        kernel::step_clock(host, EIGHT_HOURS_MS - ahead_ms);
    }
    send_message(&cluster, timer("reminder", HOUR_MS));
    send_message(&cluster, timer("soon", 1_000));
    await_stored(&cluster, ORDERS, &["paid", "soon"]);
}

/// Both slaves count as having a wrong clock, which must not keep the role on a node that stops.
pub(super) fn drain_with_drifted() {
    let mut cluster = start_with_clocks_ahead(Layout::PLAIN, DRIFTS_MS);
    await_that("the middle clock leads", || Ok(cluster.master()? == MIDDLE && cluster.members()?.len() == 3));
    cluster.node(MIDDLE).stop();
    assert!(cluster.node(MIDDLE).log.has(&[r#"has handed over ["broker-a"], and kept []"#]));
}

/// Sends and reads go on while two clocks disagree, and nothing expires or arrives early.
pub(super) fn disputed() {
    let mut cluster = start_with(Plan::fixed(Layout::PLAIN), "messageDelayLevel=30m");
    set_topic(&cluster, ORDERS, &retention(HOUR_MS));
    set_topic(&cluster, EXPIRING, &retention(2 * HOUR_MS));
    send(&cluster, EXPIRING, "old");
    // The record with the last timestamp before a doubt counts as part of that doubt, and so expires late.
    set_topic(&cluster, "Other", "");
    send(&cluster, "Other", "last");
    stop_at_once(&cluster);
    trace!("FAULT eight hours pass, in which the clock of node 1 stands still");
    [2, 3].into_iter().for_each(|host| kernel::step_clock(host, EIGHT_HOURS_MS));
    [1, 2].into_iter().for_each(|host| cluster.node(host).start());
    await_that("the master reports the dispute", || {
        Ok(runtime_fact(&cluster, cluster.master()?, "clocksDisagree")? == "true")
    });

    send(&cluster, ORDERS, "paid");
    send_message(&cluster, timer("timer", HOUR_MS / 2));
    let recalled = send_message(&cluster, timer("recalled", HOUR_MS / 4));
    let schedule = json!({ "timing": { "everyMs": HOUR_MS }, "message": { "body": "eA==" } }).to_string();
    let refusal = on_master(&cluster, |client| {
        Ok(client.call(SET_SCHEDULE, &[("name", &"tick"), ("topic", &ORDERS)], schedule.as_bytes()).err())
    });
    assert!(refusal.as_ref().is_some_and(|it| it.contains("while its time is in doubt")), "{refusal:?}");
    send_message(&cluster, Message::new(ORDERS, "level", 0).with("DELAY", 1));
    send_message(&cluster, timer("soon", 1_000));
    assert_stored(&cluster, ORDERS, &["paid"]);

    cluster.settle();
    await_stored(&cluster, ORDERS, &["paid", "soon"]);
    await_stored(&cluster, EXPIRING, &[]);
    let recall: &Fields<'_> = &[("topic", &ORDERS), ("recallHandle", &recalled.text("recallHandle"))];
    on_master(&cluster, |client| client.call(RECALL_MESSAGE, recall, &[]));
    // The first node still has a wrong clock.
    await_that("a right clock leads", || Ok(cluster.master()? != 1));
    let [_, successor] = others(&cluster, until(|| cluster.master()));
    make_master(&mut cluster, successor);
    assert_stored(&cluster, ORDERS, &["paid", "soon"]);

    trace!("FAULT forty minutes pass on all clocks");
    kernel::step_clock(1, EIGHT_HOURS_MS);
    kernel::leap_wall_time(Duration::from_secs(40 * 60));
    let arrived = on_master(&cluster, |client| {
        let names = read(client, ORDERS)?;
        let has_all = ["paid", "timer", "level"].iter().all(|name| names.contains(&(*name).to_owned()));
        if has_all { Ok(names) } else { Err(format!("only {names:?} have arrived")) }
    });
    assert!(!arrived.contains(&"recalled".to_owned()), "the recalled message has arrived");
}

/// By its clock, the second group has stored a message after the first has deleted the topic.
pub(super) fn deletion_behind_clock() {
    const BRIEF: &str = "Brief";
    let cluster = start_with_clocks_ahead(Layout { groups: 3, ..Layout::PLAIN }, [0, 4_500, 0]);
    for (group, host) in cluster.groups().into_iter().zip(cluster.hosts()) {
        await_that("each node has a master", || Ok(cluster.master_of(group)? == host));
    }
    for group in cluster.groups() {
        until(|| create_topic(&mut cluster.client_of_master(group)?, BRIEF, 1, ""));
    }
    for group in cluster.groups() {
        until(|| Message::new(BRIEF, &group.name(), 0).send(&mut cluster.client_of_master(group)?));
    }
    on_master(&cluster, |client| topics::delete(client, BRIEF));
    for host in cluster.hosts() {
        await_that("no group has the topic", || {
            let mut name_server = Connection::open(address(host, NAME_SERVER_PORT));
            let route = name_server.call(GET_ROUTEINFO_BY_TOPIC, &[("topic", &BRIEF)], &[], &[TOPIC_NOT_EXIST])?;
            Ok(route.0.code == TOPIC_NOT_EXIST)
        });
    }
}

fn start_with_clocks_ahead(layout: Layout, ahead_ms: [i64; 3]) -> Cluster {
    trace!("FAULT clocks that are ahead: {ahead_ms:?}");
    let mut cluster = Cluster::new(Plan::fixed(layout));
    cluster.hosts().into_iter().zip(ahead_ms).for_each(|(host, ms)| kernel::step_clock(host, ms));
    cluster.settle();
    cluster
}

fn timer(name: &str, delay_ms: i64) -> Message {
    Message::new(ORDERS, name, 0).with(name::TIMER_DELAY_MS, delay_ms)
}

/// What `doctor` reads.
fn runtime_fact(cluster: &Cluster, host: Host, key: &str) -> Attempt<String> {
    let facts = client_at(cluster, host).call(GET_BROKER_RUNTIME_INFO, &[], &[])?.json();
    Ok(facts["table"][key].as_str().unwrap_or_default().to_owned())
}
