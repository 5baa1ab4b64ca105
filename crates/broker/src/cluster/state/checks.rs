//! How a node learns what its cluster demands of clients.
//!
//! The keeper's master adds a check once all running nodes have it, so a cluster can be secured node by node. Every
//! master tells the nodes that ask it for the state or for its log.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rocketmq_auth::Checks;
use rocketmq_broker_core::ops::admin::cluster;
use rocketmq_codec::level::{LEVEL_FIELD, Level};
use rocketmq_codec::operation::Operation;
use rocketmq_codec::response_code;
use rocketmq_env::sleep;
use rocketmq_remoting::{Client, OwnedCommand};

use super::ClusterState;
use super::protocol::{DIGEST_TIMEOUT, send};
use crate::cluster::calls::level_of;

/// In a response, what the cluster demands.
const CLUSTER_CHECKS: &str = "clusterChecks";
/// In a response, what a client has to pass at the node that responds.
const OWN_CHECKS: &str = "ownChecks";
const INTERVAL: Duration = Duration::from_secs(1);

impl ClusterState {
    /// The header fields with this node's level, and those for [`learn_checks`](Self::learn_checks).
    pub(crate) fn announcement(&self) -> [(&'static str, String); 3] {
        let (of_cluster, own) = self.demanded_checks();
        [(LEVEL_FIELD, Level::OWN.to_string()), (CLUSTER_CHECKS, of_cluster.to_string()), (OWN_CHECKS, own.to_string())]
    }

    /// What the cluster demands of clients, and what this node does.
    pub(crate) fn demanded_checks(&self) -> (Checks, Checks) {
        let of_cluster = cluster::checks(&self.core);
        (of_cluster, of_cluster | self.own_checks())
    }

    fn own_checks(&self) -> Checks {
        Checks::of(&self.core.config().security)
    }

    /// Takes a master's response. One of 0.6.0, or one that has refused this node, tells only whether it
    /// `authenticates`.
    pub(in crate::cluster) fn learn_checks(&self, response: &OwnedCommand, authenticates: bool) {
        let checks = if level_of(response) >= Some(Level::TELLS_CHECKS) {
            // An empty node is not one that has yet to be secured, so it is measured by the master itself.
            let is_empty = self.core.config().replication.controller_mode && !cluster::has_epochs(&self.core);
            Checks::parse(response.ext_field(if is_empty { OWN_CHECKS } else { CLUSTER_CHECKS }).unwrap_or_default())
        } else if authenticates {
            Checks::USERS
        } else {
            Checks::NONE
        };
        cluster::require_checks(&self.core, checks);
    }

    /// Runs until the cluster demands all that this node checks. `controllers` signs for the controllers.
    pub(super) async fn raise_checks(self: &Arc<Self>, client: &Client, controllers: &Client) {
        let has_controllers = self.core.config().replication.controller_mode;
        while has_controllers && self.own_checks().without(cluster::checks(&self.core)) != Checks::NONE {
            if self.is_keeper()
                && let Some(checks) = self.common_checks(client, controllers).await
            {
                cluster::require_checks(&self.core, checks);
            }
            sleep(self.core.connection_clock(), INTERVAL).await;
        }
    }

    /// What this node and all running replicas check; `None` if that cannot be found out now.
    async fn common_checks(&self, client: &Client, controllers: &Client) -> Option<Checks> {
        let own_addresses = self.own_addresses();
        let mut others = self.ask_for_replicas(controllers).await?;
        others.retain(|replica| replica.is_alive && !own_addresses.contains(&replica.address));
        let responses =
            join_all(others.iter().map(|it| send(client, &it.address, Operation::CompareState, &[], DIGEST_TIMEOUT)))
                .await;
        let mut common = self.own_checks();
        for response in responses {
            let response = response.ok()?;
            // A node that is kept out already serves nobody.
            if response.code != response_code::SERVICE_NOT_AVAILABLE {
                common = common & Checks::parse(response.ext_field(OWN_CHECKS).unwrap_or_default());
            }
        }
        Some(common)
    }
}
