//! The settings name a new administrator, and the nodes restart in turn. Then that user is deleted, and they restart
//! again. If each node added the user to its own copy, the first restart would lose it and the second bring it back.

use rocketmq_codec::request_code::{AUTH_DELETE_USER, GET_ALL_TOPIC_CONFIG};
use rocketmq_codec::response_code::NO_PERMISSION;

use super::start_first_set;
use crate::client::{ADMIN_PASSWORD, Client, until};
use crate::cluster::Cluster;
use crate::layout::{Group, Layout};
use crate::node::Node;

const SECOND: &str = "second";

pub(super) fn run() {
    let mut cluster = start_first_set(Layout { has_users: true, ..Layout::PLAIN });
    for host in cluster.hosts() {
        cluster.node(host).flags.administrator = SECOND;
    }
    restart_in_turn(&mut cluster);
    assert_eq!(admitting_nodes(&cluster), 3);

    until(|| cluster.client_of_master(Group::FIRST)?.call(AUTH_DELETE_USER, &[("username", &SECOND)], &[]));
    restart_in_turn(&mut cluster);
    assert_eq!(admitting_nodes(&cluster), 0);
    cluster.nodes.iter().for_each(Node::stop);
    cluster.settle();
    assert_eq!(admitting_nodes(&cluster), 0);
}

/// The master comes last, so that its successor has been a slave since its own start.
fn restart_in_turn(cluster: &mut Cluster) {
    let (master, mut hosts) = (cluster.settle(), cluster.hosts());
    hosts.sort_by_key(|host| *host == master);
    for host in hosts {
        cluster.node(host).stop();
        until(|| cluster.master().and_then(|now| if now == host { Err("it still leads".into()) } else { Ok(()) }));
        cluster.settle();
    }
}

fn admitting_nodes(cluster: &Cluster) -> usize {
    let admits = |broker| {
        let mut client = Client::of_user(cluster.plan, broker, SECOND, ADMIN_PASSWORD);
        until(|| client.ask(GET_ALL_TOPIC_CONFIG, &[], &[NO_PERMISSION])).0.code != NO_PERMISSION
    };
    cluster.brokers().into_iter().filter(|(_, broker)| admits(*broker)).count()
}
