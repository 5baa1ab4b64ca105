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
    if node.core.meta.config().is_further_group() || node.state.is_in_additional_set() {
        return Ok(());
    }
    // Apache's broker has none to give.
    if !api.is_native {
        node.state.fetched();
        return Ok(());
    }
    // The master's set follows the keeper, whose absence must not stop the log.
    if !api.is_keeper {
        return Ok(());
    }
    if let Some(changes) = &mut changes
        && !copies_users(node, api)
    {
        changes.users.clear();
    }
    node.state.fetch_from_master(&api.client, &api.address, changes).await
}
