//! Checks that the cluster serves: a healthy and connected majority takes a send soon, whatever the clocks show.

use std::time::Duration;

use crate::client::{Attempt, Client, until};
use crate::cluster::Cluster;
use crate::kernel::{self, Host};
use crate::layout::Group;
use crate::workloads::create_topic;
use crate::workloads::message::Message;

pub(crate) const TOPIC: &str = "Probe";
/// A start, an election of the controllers, one of the master, and a comparison of the clocks.
const BOUND: Duration = Duration::from_secs(15);

pub(crate) fn set_up(client: &mut Client) -> Attempt {
    create_topic(client, TOPIC, 1, "")
}

/// Sends through the nodes that are `up`, which have to be a majority without a fault.
pub(crate) fn expect_service(cluster: &Cluster, up: &[Host]) {
    let began = kernel::now();
    until(|| {
        let outcome = up.iter().try_for_each(|host| probe(cluster, *host));
        let waited = kernel::now() - began;
        assert!(outcome.is_ok() || waited < BOUND, "the nodes {up:?} have taken no send in {waited:?}: {outcome:?}");
        outcome
    });
    trace!("the nodes {up:?} serve after {:?}", kernel::now() - began);
}

fn probe(cluster: &Cluster, host: Host) -> Attempt {
    let mut client = Client::new(cluster.plan, Some(Group::FIRST.address_on(host)));
    Message::new(TOPIC, "probe", 0).send(&mut client).map(drop)
}
