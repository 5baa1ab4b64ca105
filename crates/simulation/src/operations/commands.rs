//! `site take-over` and `site rejoin` on a stopped node, as `ts/cli/site` runs them.

use std::sync::Arc;

use rocketmq_broker::BrokerConfig;
use rocketmq_codec::request_code::EXCHANGE_BROKER_HA_INFO;
use rocketmq_env::{Clocks, SystemClock};

use crate::client::{Attempt, Client};
use crate::cluster::Cluster;
use crate::kernel;
use crate::node::{CONTROLLER_DIRECTORY, Node};

/// Makes a standby a node of its set at the other site.
pub(super) fn take_over(standby: &mut Node) {
    let fs = standby.disk.mount();
    let configs = configs_of(standby);
    let name_servers = standby.name_servers();
    kernel::run(standby.host, "take-over", move || {
        for (index, config) in configs.into_iter().enumerate().rev() {
            let controllers = if index == 0 { name_servers.clone() } else { Vec::new() };
            rocketmq_broker::take_over(config.store, controllers, &fs, &clocks()).unwrap();
        }
    });
    standby.set = standby.set.at_other_site();
}

/// Makes a node of the lost site a standby of the cluster that has taken over.
pub(super) fn rejoin(node: &mut Node, take_overs: Vec<Vec<u8>>) {
    let fs = node.disk.mount();
    let configs = configs_of(node);
    kernel::run(node.host, "rejoin", move || {
        for config in configs {
            let position = rocketmq_broker::unreplicated_from(&config.store.root, &take_overs, &fs).unwrap();
            trace!("cuts the log of {} at {position:?}", config.broker_name);
            rocketmq_broker::rejoin(config.store, position, &fs, &clocks()).unwrap();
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

/// The real commands find the sizes of the files on the disk. Where they find none, their default index would fill
/// 400 MB of this one.
fn configs_of(node: &Node) -> Vec<BrokerConfig> {
    node.groups().into_iter().map(|group| node.broker_config(group)).collect()
}

fn clocks() -> Clocks {
    Clocks::same(Arc::new(SystemClock::new()))
}
