//! The identity of a store. `brokerIdentity` has its replica id (`BrokerMetadata`, `TempBrokerMetadata`), and `clusterIdentity`, which
//! is not Apache's, the id of the cluster that granted it.

use std::sync::Arc;

use rocketmq_codec::header::{ApplyBrokerIdRequestHeader, CLUSTER_ID_FIELD, ReplicaGroupHeader};
use rocketmq_codec::request_code::{CONTROLLER_APPLY_BROKER_ID, CONTROLLER_GET_NEXT_BROKER_ID};
use rocketmq_codec::response_code;
use rocketmq_remoting::OwnedCommand;
use rocketmq_store::config_file::ConfigFile;

use super::api::ControllerApi;
use crate::cluster::node::{Attempt, Node, parsed, successful};

const CLUSTER_FILE: &str = "clusterIdentity";
const REPLICA_FILE: &str = "brokerIdentity";
const MAX_CLUSTER_ID_BYTES: usize = 64;

fn file(node: &Node, name: &str) -> ConfigFile {
    ConfigFile::new(Arc::clone(&node.fs), node.core.meta.config().store.root.join(name))
}

fn text_of(file: &ConfigFile) -> Attempt<Option<String>> {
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
pub(in crate::cluster) fn check_master(node: &Node, response: &OwnedCommand) -> Attempt {
    match (node.core.meta.cluster_id.lock().as_deref(), response.ext_field(CLUSTER_ID_FIELD)) {
        (Some(own), Some(other)) if own != other => Err(format!(
            "it belongs to cluster {other}, and this store to {own}. Nothing was changed; check its address"
        )
        .into()),
        _ => Ok(()),
    }
}

/// The stored id, or a new one. The application is stored before it is sent, so that it can be repeated after a crash.
pub(super) async fn load_or_apply(api: &ControllerApi) -> Attempt<i64> {
    let (identity, application) = (file(&api.node, REPLICA_FILE), file(&api.node, "brokerIdentity-temp"));
    let ReplicaGroupHeader { cluster_name, broker_name } = api.group();
    let prefix = format!("{cluster_name}#{broker_name}#");
    if let Some((id, _)) = read(&identity, &prefix)? {
        api.stored_id.get_or_init(|| id);
        return Ok(id);
    }
    let (id, code) = match read(&application, &prefix)? {
        Some(stored) => stored,
        None => {
            let response = api.ask(CONTROLLER_GET_NEXT_BROKER_ID, &api.group()).await?;
            let id: i64 = parsed(&response, "nextBrokerId").ok_or("the controller offered no broker id")?;
            let core = &api.node.core;
            // The third part tells the controller that this replica's store has the cluster's id.
            let cluster = core.meta.cluster_id.lock().as_ref().map(|id| format!(";{id}")).unwrap_or_default();
            let code = format!("{};{}{cluster}", core.meta.advertised().address(), core.clock.now_ms());
            application.persist(format!("{prefix}{id}#{code}").as_bytes())?;
            (id, code)
        }
    };
    let header = ApplyBrokerIdRequestHeader {
        cluster_name,
        broker_name,
        applied_broker_id: id,
        register_check_code: code.into(),
    };
    let response = api.call(CONTROLLER_APPLY_BROKER_ID, &header, &[]).await?;
    if response.code == response_code::CONTROLLER_BROKER_ID_INVALID {
        api.node.fs.remove_file(application.path())?;
    }
    successful(CONTROLLER_APPLY_BROKER_ID, response)?;
    identity.persist(format!("{prefix}{id}").as_bytes())?;
    api.stored_id.get_or_init(|| id);
    api.node.fs.remove_file(application.path())?;
    Ok(id)
}

/// The id in a file, and the check code after it.
fn read(file: &ConfigFile, prefix: &str) -> Attempt<Option<(i64, String)>> {
    let Some(text) = text_of(file)? else { return Ok(None) };
    let parse = || {
        let rest = text.strip_prefix(prefix)?;
        let (id, code) = rest.split_once('#').unwrap_or((rest, ""));
        Some((id.parse().ok()?, code.to_owned()))
    };
    let mismatch =
        || format!("{} says {text}, which does not match brokerClusterName and brokerName", file.path().display());
    Ok(Some(parse().ok_or_else(mismatch)?))
}
