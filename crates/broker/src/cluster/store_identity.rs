//! Which cluster a store belongs to. `clusterIdentity`, which is not Apache's, has the id of the cluster that granted the replica id
//! in `brokerIdentity`.

use std::sync::Arc;

use rocketmq_codec::header::CLUSTER_ID_FIELD;
use rocketmq_remoting::OwnedCommand;
use rocketmq_store::config_file::ConfigFile;

use super::calls::Attempt;
use super::node::Node;

pub(super) const CLUSTER_FILE: &str = "clusterIdentity";
pub(super) const REPLICA_FILE: &str = "brokerIdentity";
const MAX_CLUSTER_ID_BYTES: usize = 64;

pub(super) fn file(node: &Node, name: &str) -> ConfigFile {
    ConfigFile::new(Arc::clone(&node.fs), node.core.meta.config().store.root.join(name))
}

pub(super) fn text_of(file: &ConfigFile) -> Attempt<Option<String>> {
    Ok(file.load(|bytes| String::from_utf8(bytes.to_vec()))?.map(|loaded| loaded.value.trim().to_owned()))
}

/// Loads the cluster's id, and returns the replica id, whichever group it is of.
pub(super) fn load(node: &Node) -> Attempt<Option<i64>> {
    *node.core.meta.cluster_id.lock() = text_of(&file(node, CLUSTER_FILE))?;
    Ok(text_of(&file(node, REPLICA_FILE))?.and_then(|text| text.rsplit('#').next()?.parse().ok()))
}

/// Checks the successful response of a controller. One that has a cluster id has accepted this store, under that id or a former one.
pub(super) fn check_controller(node: &Node, response: &OwnedCommand) -> Attempt {
    match &*node.core.meta.cluster_id.lock() {
        Some(own) if response.ext_field(CLUSTER_ID_FIELD).is_none() => Err(format!(
            "this store belongs to cluster {own}, but the controller is of a cluster without an id. The data is unchanged; check \
             controllerAddr or the peers"
        )
        .into()),
        _ => Ok(()),
    }
}

/// Binds the store to the cluster whose controller has accepted it.
pub(super) fn bind(node: &Node, response: &OwnedCommand) -> Attempt {
    let known = &node.core.meta.cluster_id;
    if let Some(id) = response.ext_field(CLUSTER_ID_FIELD).filter(|id| known.lock().as_deref() != Some(id)) {
        if id.len() > MAX_CLUSTER_ID_BYTES {
            return Err(format!("the controller's cluster id exceeds {MAX_CLUSTER_ID_BYTES} bytes").into());
        }
        file(node, CLUSTER_FILE).persist(id.as_bytes())?;
        *known.lock() = Some(id.to_owned());
    }
    Ok(())
}

/// Checks a master's response to 906. The controller names a master by its address, which another cluster may have taken over.
pub(super) fn check_master(node: &Node, response: &OwnedCommand) -> Attempt {
    match (node.core.meta.cluster_id.lock().as_deref(), response.ext_field(CLUSTER_ID_FIELD)) {
        (Some(own), Some(other)) if own != other => Err(format!(
            "it belongs to cluster {other}, and this store to {own}. Nothing was changed; check its address"
        )
        .into()),
        _ => Ok(()),
    }
}
