//! Asks the controllers for their states and this broker's replica group, when a probe or a scrape needs them.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::cluster::{ClusterView, ControllerState};
use rocketmq_broker_core::metrics::in_sync::{cause_of_no_copy, cause_of_no_role, check_in_sync};
use rocketmq_codec::body::{BrokerReplicasInfo, ReplicasInfo};
use rocketmq_codec::request_code::{
    CONTROLLER_GET_METADATA_INFO, CONTROLLER_GET_STATUS, CONTROLLER_GET_SYNC_STATE_DATA,
};
use rocketmq_codec::{json, response_code};
use rocketmq_remoting::task::spawn;
use rocketmq_remoting::{Client, OwnedCommand};
use serde::Deserialize;

use super::calls::parsed;

/// For each request. A frozen controller delays the result by this long.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    state: String,
    has_quorum: bool,
    #[serde(default)]
    broker_names: Vec<String>,
    #[serde(default)]
    replicas: BTreeMap<String, Vec<String>>,
}

/// What a controller knows of all replica groups, by their names.
pub(super) enum KnownGroups {
    /// It leads.
    Described(BTreeMap<String, ReplicasInfo>),
    /// It does not lead, so it has the addresses of the replicas, but does not know which are alive.
    Listed(BTreeMap<String, Vec<String>>),
}

/// The view of each broker in this process, that of `core` first.
pub(crate) async fn survey_node(core: &Arc<Core>, client: &Weak<Client>) -> Vec<(Arc<Core>, ClusterView)> {
    let start = |core: Arc<Core>| {
        let (asking, client) = (Arc::clone(&core), client.clone());
        (core, spawn(async move { survey(&asking, &client).await }))
    };
    let calls: Vec<_> = [Arc::clone(core)].into_iter().chain(core.neighbors()).map(start).collect();
    let mut views = Vec::new();
    for (core, call) in calls {
        views.push((core, call.await.unwrap_or_default()));
    }
    views
}

/// Whether every broker in this process is [ready](ClusterView::readiness), or the first reason why not.
pub(crate) async fn node_readiness(core: &Arc<Core>, client: &Weak<Client>) -> Result<(), String> {
    let views = survey_node(core, client).await;
    check_groups(
        core,
        views
            .iter()
            .map(|(core, view)| (core, view.readiness(core).map_err(|reason| with_cause(core, reason))))
            .collect(),
    )
}

/// Adds why the broker has no role or does not copy its master, such as that a peer refuses it.
fn with_cause(core: &Core, reason: String) -> String {
    if let Some(cause) = cause_of_no_role(core) {
        return format!("{reason}; it has no role, because {cause}");
    }
    match cause_of_no_copy(core) {
        Some(cause) if !reason.contains(&cause) => format!("{reason}; it {cause}"),
        _ => reason,
    }
}

/// Whether every broker in this process is [in sync](check_in_sync), or the first reason why not. It asks no other
/// node.
pub(crate) fn node_in_sync(core: &Arc<Core>) -> Result<(), String> {
    let cores = [vec![Arc::clone(core)], core.neighbors()].concat();
    check_groups(core, cores.iter().map(|core| (core, check_in_sync(core))).collect())
}

/// Joins the verdicts on the brokers that run beside `core`.
fn check_groups(core: &Core, verdicts: Vec<(&Arc<Core>, Result<(), String>)>) -> Result<(), String> {
    let config = core.config();
    if verdicts.len() < config.placement.groups.len() {
        return Err(format!("only {} of its {} replica groups run", verdicts.len(), config.placement.groups.len()));
    }
    verdicts.into_iter().try_for_each(|(core, verdict)| {
        let named =
            |reason| if config.has_neighbors() { format!("{}: {reason}", core.config().broker_name) } else { reason };
        verdict.map_err(named)
    })
}

/// Nothing is cached, so that a node which was just stopped never counts.
async fn survey(core: &Core, client: &Weak<Client>) -> ClusterView {
    let config = Arc::clone(&core.config());
    let Some(client) = client.upgrade().filter(|_| config.replication.controller_mode) else {
        return ClusterView::default();
    };
    let ask = |address: &String| {
        let (client, address, name) = (Arc::clone(&client), address.clone(), config.broker_name.clone());
        spawn(async move { tokio::join!(state_of(&client, &address), group_at(&client, &address, &name)) })
    };
    let calls: Vec<_> = config.replication.controllers.iter().map(|address| (address, ask(address))).collect();
    let mut view = ClusterView::default();
    for (address, call) in calls {
        let (state, group) = call.await.unwrap_or((ControllerState::Unreachable, None));
        view.controllers.push((address.clone(), state));
        view.group =
            view.group.into_iter().chain(group).max_by_key(|group| (group.master_epoch, group.sync_state_set_epoch));
    }
    view
}

async fn state_of(client: &Client, address: &str) -> ControllerState {
    let Ok(response) = client.invoke(address, CONTROLLER_GET_STATUS, &(), &[], TIMEOUT).await else {
        return ControllerState::Unreachable;
    };
    match body_of::<Status>(&response) {
        Some(status) => ControllerState::of_status(&status.state, status.has_quorum),
        None => state_by_metadata(client, address).await,
    }
}

/// Apache's controllers report only who leads.
async fn state_by_metadata(client: &Client, address: &str) -> ControllerState {
    match client.invoke(address, CONTROLLER_GET_METADATA_INFO, &(), &[], TIMEOUT).await {
        Err(_) => ControllerState::Unreachable,
        Ok(response) if response.code != response_code::SUCCESS => ControllerState::Failed,
        Ok(response) if parsed(&response, "isLeader") == Some(true) => ControllerState::Leader,
        Ok(response) => match response.ext_field("controllerLeaderAddress") {
            None | Some("") => ControllerState::NoQuorum,
            Some(_) => ControllerState::Follower,
        },
    }
}

pub(super) async fn group_at(client: &Client, address: &str, broker_name: &str) -> Option<ReplicasInfo> {
    groups_at(client, address, &[broker_name.to_owned()], TIMEOUT).await?.remove(broker_name)
}

/// `None` if the controller gives no status.
pub(super) async fn all_groups_at(client: &Client, address: &str, timeout: Duration) -> Option<KnownGroups> {
    let status: Status = body_of(&client.invoke(address, CONTROLLER_GET_STATUS, &(), &[], timeout).await.ok()?)?;
    let described = groups_at(client, address, &status.broker_names, timeout).await;
    Some(described.map_or(KnownGroups::Listed(status.replicas), KnownGroups::Described))
}

/// The replica groups with these names. Only the leader describes them.
async fn groups_at(
    client: &Client,
    address: &str,
    names: &[String],
    timeout: Duration,
) -> Option<BTreeMap<String, ReplicasInfo>> {
    let response =
        client.invoke(address, CONTROLLER_GET_SYNC_STATE_DATA, &(), &json::to_vec(&names), timeout).await.ok()?;
    Some(body_of::<BrokerReplicasInfo>(&response)?.replicas_info_table)
}

fn body_of<T: serde::de::DeserializeOwned>(response: &OwnedCommand) -> Option<T> {
    json::from_slice(&response.body).ok().filter(|_| response.code == response_code::SUCCESS)
}
