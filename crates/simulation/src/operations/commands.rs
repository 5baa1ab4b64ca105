//! `site take-over` and `site rejoin` on a stopped node, as `ts/cli/site` runs them.
//!
//! The real commands find the sizes of the files on the disk. Where they find none, their default index would fill
//! 400 MB of a simulated disk, so these take the node's settings.

use std::path::Path;
use std::sync::Arc;

use rocketmq_codec::request_code::EXCHANGE_BROKER_HA_INFO;
use rocketmq_env::{Clocks, SystemClock};
use rocketmq_server::controller_directory;

use crate::client::{Attempt, Client};
use crate::cluster::Cluster;
use crate::disk::STORE;
use crate::kernel;
use crate::node::Node;

/// Makes a standby a node of its set at the other site.
pub(super) fn take_over(standby: &mut Node) {
    let fs = standby.disk.mount();
    let configs = standby.broker_configs();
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
pub(crate) fn rejoin(node: &mut Node, take_overs: Vec<Vec<u8>>) {
    let fs = node.disk.mount();
    let configs = node.broker_configs();
    kernel::run(node.host, "rejoin", move || {
        for config in configs {
            let position = rocketmq_broker::unreplicated_from(&config.store.root, &take_overs, &fs).unwrap();
            trace!("cuts the log of {} at {position:?}", config.broker_name);
            rocketmq_broker::rejoin(config.store, position, &fs, &clocks()).unwrap();
        }
    });
    node.disk.remove_all(controller_directory(Path::new(STORE)));
    node.set = node.set.at_other_site();
}

/// What `site rejoin` asks of the brokers of the new site.
pub(crate) fn read_take_overs(cluster: &Cluster) -> Attempt<Vec<Vec<u8>>> {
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

fn clocks() -> Clocks {
    Clocks::same(Arc::new(SystemClock::new()))
}
