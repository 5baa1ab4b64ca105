//! The other nodes that could pass a request on to the keeper. They are listed ahead, because a node that needs one has
//! often lost its links to the name servers too.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use rocketmq_broker_core::ops::admin::cluster;
use rocketmq_env::sleep;
use rocketmq_remoting::Client;

use super::ClusterState;
use crate::cluster::peers::replicas_at;

const INTERVAL: Duration = Duration::from_secs(1);
/// A name server that has just started, or is cut off itself, lists too few nodes.
const KEPT: Duration = Duration::from_secs(600);

/// Their addresses, each with the uptime at which it was last listed.
pub(super) type Relays = BTreeMap<String, Duration>;

impl ClusterState {
    /// Lists the nodes of all sets until it is dropped.
    pub(super) async fn list_relays(&self, client: &Client) {
        let clock = self.core.connection_clock();
        while self.core.config().replication.controller_mode {
            let mut groups = cluster::with_record(&self.core, |record| record.sets.keys().cloned().collect::<Vec<_>>());
            groups.push(self.keeper());
            let name_servers = self.core.config().namesrv_addrs.clone();
            let lists = join_all(name_servers.iter().map(|address| replicas_at(client, address, &groups))).await;
            for list in lists.into_iter().flatten() {
                let now = clock.uptime();
                let mut relays = self.relays.lock();
                relays.extend(list.into_iter().map(|address| (address, now)));
                relays.retain(|_, listed_at| now < *listed_at + KEPT);
            }
            sleep(clock, INTERVAL).await;
        }
    }
}
