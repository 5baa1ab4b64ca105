//! What a replica does before it leads, if it has joined the in-sync set without its archive.

use std::time::Duration;

use rocketmq_broker_core::role::repair::Wanted;

use super::api::ControllerApi;
use crate::cluster::calls::Attempt;
use crate::cluster::node::{Node, Retry};
use crate::cluster::peers::Peers;
use crate::cluster::slave::archive::copy_objects;

const MAX_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Completes the archive of a replica that was elected without it. It waits for a replica that is down, which may have the only copy.
pub(super) async fn complete_from_peers(node: &Node, controller: &ControllerApi) {
    let mut retry = Retry::new(node, "archive replication", MAX_RETRY_PAUSE);
    while let Err(cause) = try_peers(node, controller).await {
        retry.failed(cause).await;
    }
}

async fn try_peers(node: &Node, controller: &ControllerApi) -> Attempt {
    let (store, mut peers) = (&node.core.store, Peers::find(node, controller.replicas().await.ok()).await);
    let own_start = store.min_physical_offset();
    for address in peers.addresses() {
        let copied = copy_objects(node, 0..own_start, |wanted| peers.request(&address, Wanted::Archive(wanted))).await;
        if peers.settle(&address, copied.map(|complete_to| complete_to >= own_start))? {
            return Ok(store.set_archive_incomplete(false)?);
        }
    }
    if !peers.have_all_responded() {
        return Err("this replica is elected, but lacks a part of the archive, and no replica that responds has all of it; start the \
                    others. `replicas remove` gives up one that is lost for good, with the messages that only it has"
            .into());
    }
    node.warn(
        "no replica has all of the archive, so messages from before the start of this log may be lost".to_owned(),
    );
    Ok(store.set_archive_incomplete(false)?)
}
