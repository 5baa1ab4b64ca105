//! What the scripts of several scenarios do, as an operator and a client of the first replica group.

use rocketmq_codec::request_code::GET_MIN_OFFSET;

use crate::client::{Attempt, Client, Frame, until};
use crate::cluster::Cluster;
use crate::kernel::{self, Host};
use crate::layout::Group;
use crate::node::Node;
use crate::plan::Plan;
use crate::process::Stop;
use crate::workloads::create_topic_with;
use crate::workloads::ledger::pull;
use crate::workloads::message::{Message, name_of};

pub(super) const HOUR_MS: i64 = 3_600_000;
pub(super) const DAY_MS: i64 = 24 * HOUR_MS;

/// Starts the first set with these further lines in its `broker.conf`.
pub(super) fn start_with(plan: Plan, settings: &str) -> Cluster {
    let mut cluster = Cluster::new(plan);
    cluster.nodes.iter_mut().for_each(|node| node.settings = settings.to_owned());
    cluster.settle();
    cluster
}

/// Repeats a request to the current master until it succeeds.
pub(super) fn on_master<T>(cluster: &Cluster, mut request: impl FnMut(&mut Client) -> Attempt<T>) -> T {
    let group = cluster.first_set.first_group();
    until(|| request(&mut Client::new(cluster.plan, Some(group.address_on(cluster.master()?)))))
}

/// A client of the first replica group's broker on `host`, whatever its role.
pub(super) fn client_at(cluster: &Cluster, host: Host) -> Client {
    Client::new(cluster.plan, Some(Group::FIRST.address_on(host)))
}

/// Creates a topic with one queue, or changes its attributes.
pub(super) fn set_topic(cluster: &Cluster, topic: &str, attributes: &str) {
    on_master(cluster, |client| create_topic_with(client, topic, 1, attributes));
}

pub(super) fn retention(ms: i64) -> String {
    format!("+retention.ms={ms}")
}

pub(super) fn send(cluster: &Cluster, topic: &str, name: &str) -> Frame {
    send_message(cluster, Message::new(topic, name, 0))
}

pub(super) fn send_message(cluster: &Cluster, mut message: Message) -> Frame {
    on_master(cluster, |client| message.send(client))
}

pub(super) fn min_offset(client: &mut Client, topic: &str) -> Attempt<i64> {
    Ok(client.call(GET_MIN_OFFSET, &[("topic", &topic), ("queueId", &0)], &[])?.number("offset"))
}

/// The names of the messages in the first queue of a topic.
pub(super) fn read(client: &mut Client, topic: &str) -> Attempt<Vec<String>> {
    let (mut offset, mut names) = (min_offset(client, topic)?, Vec::new());
    loop {
        let response = pull(client, topic, (0, false), offset, 0)?;
        if response.0.body.is_empty() {
            return Ok(names);
        }
        names.extend(response.records().iter().map(name_of));
        offset = response.number("nextBeginOffset");
    }
}

/// The first response of the master has to have exactly these messages.
pub(super) fn assert_stored(cluster: &Cluster, topic: &str, names: &[&str]) {
    assert_eq!(on_master(cluster, |client| read(client, topic)), names, "the messages of {topic}");
}

/// Waits until the master has exactly these messages.
pub(super) fn await_stored(cluster: &Cluster, topic: &str, names: &[&str]) {
    on_master(cluster, |client| has_exactly(client, topic, names));
}

pub(super) fn has_exactly(client: &mut Client, topic: &str, names: &[&str]) -> Attempt {
    let stored = read(client, topic)?;
    if stored == names { Ok(()) } else { Err(format!("{topic} has {stored:?} instead of {names:?}")) }
}

/// Waits until `holds` is true.
pub(super) fn await_that(what: &str, mut holds: impl FnMut() -> Attempt<bool>) {
    until(|| if holds()? { Ok(()) } else { Err(format!("it is not true that {what}")) });
}

/// The two nodes of a cluster of three besides `host`.
pub(super) fn others(cluster: &Cluster, host: Host) -> [Host; 2] {
    let others: Vec<_> = cluster.hosts().into_iter().filter(|other| *other != host).collect();
    others.try_into().unwrap()
}

/// Clients still reach the node.
pub(super) fn isolate(cluster: &Cluster, host: Host) {
    trace!("FAULT an isolation: node {host}");
    for other in others(cluster, host) {
        kernel::with(|kernel| kernel.separate(host, other));
    }
}

pub(super) fn reconnect_all() {
    trace!("HEAL all links");
    kernel::with(|kernel| kernel.heal());
}

/// As in a power failure, nothing is elected meanwhile, and all stay in the in-sync set.
pub(super) fn stop_at_once(cluster: &Cluster) {
    cluster.hosts().into_iter().for_each(|host| isolate(cluster, host));
    cluster.nodes.iter().for_each(|node| node.request(Stop::Shutdown));
    cluster.nodes.iter().for_each(Node::await_end);
    reconnect_all();
}

/// Hands over to `host` once all nodes are in sync.
pub(super) fn make_master(cluster: &mut Cluster, host: Host) {
    let all = cluster.hosts();
    cluster.await_members(&all);
    until(|| cluster.hand_over(host));
    assert_eq!(cluster.await_members(&all), host, "the master after a hand-over");
}
