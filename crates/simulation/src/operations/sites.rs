//! The steps of `docs/operate/second-site.md`. Two sites that can reach each other never both acknowledge.

use std::net::SocketAddrV4;
use std::time::Duration;

use rocketmq_codec::request_code::GET_BROKER_RUNTIME_INFO;

use super::access::Access;
use super::administrator::Administrator;
use super::{commands, messages, topics};
use crate::client::{Attempt, Client, until};
use crate::cluster::Cluster;
use crate::faults::{CLIENT_HOST, Faults};
use crate::kernel::{self, random};
use crate::node::Node;
use crate::plan::Plan;
use crate::workloads::message::Message;

/// How long a site that still runs may take to learn of the take-over, once the link has healed.
const NOTIFICATION: Duration = Duration::from_secs(2);
/// Longer than a site takes to start and to elect its masters.
const WATCH: Duration = Duration::from_secs(7);

/// The standbys take over from a site that has lost its power or its link. That site returns, and rejoins with the
/// standbys of the new cluster. Returns that cluster.
pub(super) fn lose_first_site(mut first: Cluster, access: &Access, administrator: &mut Administrator) -> Cluster {
    let copied_at = await_standbys(&first);
    administrator.work_during(&mut first, write_unreplicated_tail);
    administrator.doubt_after(copied_at);
    let standbys = stop_standbys(&mut first);
    let former_standbys: Vec<_> = standbys.iter().map(|standby| standby.host).collect();
    let keeps_running = random::one_in(2);
    if keeps_running {
        trace!("FAULT a take-over from a site that is cut off");
    } else {
        trace!("FAULT a take-over from a site without power");
        Faults::choose(&mut first, None).black_out();
    }
    let mut second = take_over(first.plan, standbys, access);
    administrator.check(&mut second);

    if !random::one_in(3) {
        trace!("FAULT the former standbys are down when the first site returns");
        former_standbys.into_iter().for_each(|host| second.node(host).kill());
    }
    watch_return(&mut first, &second, keeps_running);
    second.settle();

    first.nodes.iter().for_each(Node::stop);
    let take_overs = until(|| commands::read_take_overs(&second));
    for set in first.plan.layout.sets_at(first.first_set.site) {
        let host = random::pick(&first.plan.hosts_of(set));
        let mut node = first.nodes.extract_if(.., |node| node.host == host).next().unwrap();
        commands::rejoin(&mut node, take_overs.clone());
        second.nodes.push(node);
    }
    until(|| access.revoke_on_any_master(&second));
    access.start_nodes(&mut second);
    second.settle();
    second
}

/// A planned take-over, which loses nothing. Nobody may change the cluster meanwhile.
pub(crate) fn move_back(mut second: Cluster, access: &Access) -> Cluster {
    trace!("WORKLOAD a move back");
    await_standbys(&second);
    let standbys = stop_standbys(&mut second);
    second.nodes.iter().for_each(Node::stop);
    take_over(second.plan, standbys, access)
}

/// Returns a time up to which the standbys have copied the logs.
pub(crate) fn await_standbys(cluster: &Cluster) -> Duration {
    let began = kernel::now();
    for standby in cluster.nodes.iter().filter(|node| node.is_standby()) {
        for group in standby.groups() {
            let end = until(|| log_end(&mut cluster.client_of_master(group)?));
            let mut client = Client::new(cluster.plan, Some(group.address_on(standby.host)));
            until(|| match log_end(&mut client)? {
                copied if copied >= end => Ok(()),
                copied => Err(format!("the standby of {} is at {copied} of {end}", group.name())),
            });
        }
    }
    began
}

fn log_end(client: &mut Client) -> Attempt<i64> {
    let facts = client.call(GET_BROKER_RUNTIME_INFO, &[], &[])?.json();
    Ok(facts["table"]["commitLogMaxOffset"].as_str().unwrap().parse().unwrap())
}

/// Cuts the link between the sites, and lets the first one go on.
fn write_unreplicated_tail(first: &mut Cluster) {
    kernel::sleep(random::millis(0..2_000));
    cut_off(first);
    if !random::one_in(4) {
        trace!("FAULT a deletion that the standby misses");
        let group = random::pick(&first.groups());
        until(|| topics::delete(&mut first.client_of_master(group)?, messages::DOOMED));
    }
    kernel::sleep(random::millis(0..3_000));
}

/// Cuts the link between the sites.
pub(crate) fn cut_off(first: &Cluster) {
    let plan = first.plan;
    let sets = plan.layout.sets_at(first.first_set.site);
    trace!("FAULT the link between the sites is cut");
    for here in sets.iter().flat_map(|set| plan.hosts_of(*set)) {
        for there in sets.iter().flat_map(|set| plan.hosts_of(set.at_other_site())) {
            kernel::with(|kernel| kernel.separate(here, there));
        }
    }
}

/// Takes them out of the cluster. That of the first set comes first.
pub(crate) fn stop_standbys(cluster: &mut Cluster) -> Vec<Node> {
    let standbys: Vec<_> = cluster.nodes.extract_if(.., |node| node.is_standby()).collect();
    standbys.iter().for_each(Node::stop);
    standbys
}

/// Starts each standby together with two empty nodes, one set after the other.
pub(crate) fn take_over(plan: Plan, standbys: Vec<Node>, access: &Access) -> Cluster {
    access.keep_only_those_of(standbys[0].host);
    let mut cluster = Cluster { plan, first_set: standbys[0].set.at_other_site(), nodes: Vec::new() };
    for mut standby in standbys {
        commands::take_over(&mut standby);
        let set = standby.set;
        cluster.nodes.push(standby);
        cluster.fill(set);
        access.start_nodes(&mut cluster);
        cluster.settle();
    }
    cluster
}

/// The first site gets its link and its power back, while the second one acknowledges.
pub(crate) fn watch_return(first: &mut Cluster, second: &Cluster, was_running: bool) {
    let plan = first.plan;
    let await_sends = |cluster: &Cluster| {
        for group in cluster.groups() {
            until(|| send(&mut cluster.client_of_master(group)?));
        }
    };
    await_sends(second);
    if was_running {
        await_sends(first);
    }
    trace!("HEAL the first site");
    kernel::with(|kernel| kernel.heal());
    first.nodes.iter_mut().for_each(Node::start);
    if was_running {
        kernel::sleep(NOTIFICATION);
    }
    let deadline = kernel::now() + WATCH;
    for (_, broker) in first.brokers() {
        kernel::spawn(CLIENT_HOST, "old client", move || demand_refusals(plan, broker, deadline));
    }
    kernel::sleep(WATCH);
    await_sends(second);
}

fn demand_refusals(plan: Plan, broker: SocketAddrV4, deadline: Duration) {
    let mut client = Client::new(plan, Some(broker));
    while kernel::now() < deadline {
        assert!(send(&mut client).is_err(), "{broker} acknowledges, although the second site has taken over");
        kernel::sleep(random::millis(50..300));
    }
}

fn send(client: &mut Client) -> Attempt {
    Message::new(messages::KEPT, "from either site", 0).send(client).map(drop)
}
