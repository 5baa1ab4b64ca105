//! `site take-over` and `site rejoin` on a stopped node, as `ts/cli/site` runs them.

use std::sync::Arc;

use rocketmq_broker::BrokerConfig;
use rocketmq_codec::request_code::EXCHANGE_BROKER_HA_INFO;
use rocketmq_env::{Clocks, Fs, SystemClock};

use crate::client::{Attempt, Client};
use crate::cluster::Cluster;
use crate::kernel;
use crate::layout::Group;
use crate::node::{CONTROLLER_DIRECTORY, Node};

/// Makes a standby a node of its set at the other site.
pub(super) fn take_over(standby: &mut Node) {
    let fs = standby.disk.mount();
    let groups = standby.groups();
    let name_servers = standby.name_servers();
    kernel::run(standby.host, "take-over", move || {
        for group in groups.into_iter().rev() {
            let controllers = if group.index == 0 { name_servers.clone() } else { Vec::new() };
            rocketmq_broker::take_over(config_on_disk(group, &*fs).store, controllers, &fs, &clocks()).unwrap();
        }
    });
    standby.set = standby.set.at_other_site();
}

/// Makes a node of the lost site a standby of the cluster that has taken over.
pub(super) fn rejoin(node: &mut Node, take_overs: Vec<Vec<u8>>) {
    let fs = node.disk.mount();
    let groups = node.groups();
    kernel::run(node.host, "rejoin", move || {
        for group in groups {
            let position = rocketmq_broker::unreplicated_from(&group.root(), &take_overs, &fs).unwrap();
            trace!("cuts the log of {} at {position:?}", group.name());
            rocketmq_broker::rejoin(config_on_disk(group, &*fs).store, position, &fs, &clocks()).unwrap();
        }
    });
    node.disk.list(CONTROLLER_DIRECTORY).iter().for_each(|path| node.disk.remove(path));
    node.set = node.set.at_other_site();
}

/// What `site rejoin` asks of the brokers of the new site.
pub(super) fn read_take_overs(cluster: &Cluster) -> Attempt<Vec<Vec<u8>>> {
    let mut take_overs = Vec::new();
    for (_, broker) in cluster.brokers() {
        let mut client = Client::new(cluster.plan, Some(broker));
        let response = client.call(EXCHANGE_BROKER_HA_INFO, &[("part", &"takeOver")], &[])?;
        if !response.0.body.is_empty() {
            take_overs.push(response.0.body.to_vec());
        }
    }
    Ok(take_overs)
}

/// The commands do not know the node's settings.
fn config_on_disk(group: Group, fs: &dyn Fs) -> BrokerConfig {
    let mut config = BrokerConfig::new(group.root());
    config.store.take_file_sizes_from_disk(fs).unwrap();
    config
}

fn clocks() -> Clocks {
    Clocks::same(Arc::new(SystemClock::new()))
}
