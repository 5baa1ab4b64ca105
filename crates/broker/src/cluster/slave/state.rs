//! A slave's part in the [cluster's state](crate::cluster::state). The change log only names its changes, so that no
//! secret is in it.

use rocketmq_broker_core::role::slave::Named;

use super::master_api::MasterApi;
use crate::cluster::calls::Attempt;
use crate::cluster::node::Node;

/// The users of a node are those of its first replica group.
pub(super) fn copies_users(node: &Node, api: &MasterApi) -> bool {
    api.authenticates && node.access.config().authentication_enabled && !node.core.meta.config().is_further_group()
}

/// Fetches these `changes` from the master, or without them all that differs.
pub(super) async fn fetch_state(node: &Node, api: &MasterApi, mut changes: Option<Named>) -> Attempt {
    if node.core.meta.config().is_further_group() || node.state.is_in_further_set() {
        return Ok(());
    }
    if let Some(changes) = &mut changes
        && !copies_users(node, api)
    {
        changes.users.clear();
    }
    match api.keeps_cluster_state {
        Some(true) => node.state.fetch_from_master(&api.client, &api.address, changes).await,
        // Its set follows the keeper, whose absence must not stop the log.
        Some(false) => Ok(()),
        // Apache's broker gives nothing, and an earlier release only users.
        None => {
            if copies_users(node, api) && changes.is_none_or(|changes| !changes.users.is_empty()) {
                node.state.replace_users(&api.ha_info("users").await?.body, &api.address)?;
            }
            node.state.fetched();
            Ok(())
        }
    }
}
