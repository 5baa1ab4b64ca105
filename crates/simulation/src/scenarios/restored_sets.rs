//! Two sets are restored one after the other, and the cluster changes in between. Unless the backups record that the
//! second set is a member, it joins as one with a state of its own, and keeps its outdated entries.

use super::start_first_set;
use crate::backup::restored_copy;
use crate::client::until;
use crate::cluster::Cluster;
use crate::layout::{Group, Layout, Set};
use crate::node::Node;
use crate::operations::settings::{Key, Settings};

pub(super) fn run() {
    let mut lost = start_first_set(Layout { sets: 2, ..Layout::PLAIN });
    lost.fill(Set::SECOND);
    lost.settle();
    let mut settings = Settings::default();
    let mut change_quota = |cluster: &Cluster| {
        until(|| settings.set(&mut cluster.client_of_master(Group::FIRST)?, Key::Quota("Orders".to_owned())));
        until(|| settings.check(cluster));
    };
    change_quota(&lost);
    let [first_disk, second_disk] =
        [lost.first_set, Set::SECOND].map(|set| until(|| restored_copy(lost.master_of(set.first_group())?)));

    trace!("FAULT all disks are lost, and one node of each set has its backup");
    lost.nodes.iter().for_each(Node::kill);
    let mut restored = Cluster::new(lost.plan);
    restored.node(lost.first_set.first_host()).disk = first_disk;
    restored.settle();
    change_quota(&restored);

    restored.fill(Set::SECOND);
    restored.node(Set::SECOND.first_host()).disk = second_disk;
    restored.settle();
    until(|| settings.check(&restored));
}
