//! The first site deletes a topic that its standby keeps. After a take-over the topic exists, so a node of the first
//! site has to get it back when it rejoins. Cutting its log is not enough for that.

use super::start_first_set;
use super::steps::has_exactly;
use crate::client::until;
use crate::cluster::Cluster;
use crate::layout::Layout;
use crate::node::Node;
use crate::operations::access::Access;
use crate::operations::{commands, sites, topics};
use crate::workloads::create_topic;
use crate::workloads::message::Message;

const ORDERS: &str = "Orders";

pub(super) fn run() {
    let mut first = start_first_set(Layout { has_users: true, groups: 2, sets: 1, has_second_site: true });
    let (plan, access) = (first.plan, Access::set_up(&first));
    for group in first.groups() {
        let mut message = Message::new(ORDERS, &group.name(), 0);
        until(|| create_topic(&mut first.client_of_master(group)?, ORDERS, 1, ""));
        until(|| message.send(&mut first.client_of_master(group)?));
    }
    first.nodes.push(Node::new(plan, first.first_set, first.first_set.at_other_site().first_host()));
    first.settle();
    sites::await_standbys(&first);
    let standbys = sites::stop_standbys(&mut first);

    trace!("FAULT a deletion that the standby misses");
    for group in first.groups() {
        until(|| topics::delete(&mut first.client_of_master(group)?, ORDERS));
    }
    first.settle();
    first.nodes.iter().for_each(Node::kill);
    let mut second = sites::take_over(plan, standbys, &access);
    expect_messages(&second);

    let mut returning = first.nodes.remove(0);
    commands::rejoin(&mut returning, until(|| commands::read_take_overs(&second)));
    let disk = returning.disk.clone();
    let has_old_files = |root| disk.list(root).iter().any(|path| path.to_string_lossy().contains("old-files-"));
    assert!(returning.groups().into_iter().all(|group| has_old_files(group.root())), "each log is copied afresh");
    second.nodes.push(returning);
    second.settle();
    assert!(!has_old_files(first.first_set.first_group().root()), "the old files stay after the copy");

    expect_messages(&sites::move_back(second, &access));
}

fn expect_messages(cluster: &Cluster) {
    for group in cluster.groups() {
        until(|| has_exactly(&mut cluster.client_of_master(group)?, ORDERS, &[&group.name()]));
    }
}
