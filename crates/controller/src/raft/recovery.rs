//! An operator's request to continue a cluster from this node alone.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::response_code::CONTROLLER_INVALID_REQUEST;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::Consensus;
use super::format::Store;
use super::joining::{Obstacle, Step};
use super::network::Responses;
use crate::state::Group;

/// It takes one round of greetings and one write.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The body of `CONTROLLER_RECOVER`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields))]
pub struct RecoveryRequest {
    /// The cluster that the operator has agreed to give up. Without it, nothing is changed.
    cluster_id: Option<String>,
}

/// The body of the response. It describes the state before the recovery, which may be outdated.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct RecoveryStatus {
    cluster_id: String,
    /// The other peers, which must run with empty directories.
    lost_peers: Vec<String>,
    /// The groups that have a replica in this process.
    groups: Vec<GroupStatus>,
    /// The groups that have none, as under a standalone controller.
    other_groups: Vec<OtherGroup>,
    /// `None` if the recovery can begin, or is done.
    waiting_for: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "SurvivingGroup"))]
struct GroupStatus {
    broker_name: String,
    master_epoch: i32,
    /// The id and the present address of the replica in this process.
    survivor: i64,
    address: String,
    replicas: Vec<ReplicaStatus>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
struct OtherGroup {
    broker_name: String,
    master_epoch: i32,
    replicas: Vec<ReplicaStatus>,
}

#[derive(Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
struct ReplicaStatus {
    id: i64,
    address: String,
    complete: bool,
}

fn replicas_of(group: &Group) -> Vec<ReplicaStatus> {
    let replicas = group.replicas.iter();
    let status = |id, address: &str| ReplicaStatus { id, address: address.to_owned(), complete: group.is_complete(id) };
    replicas.map(|(id, replica)| status(*id, &replica.address)).collect()
}

impl Consensus {
    pub(crate) async fn recover(self: &Arc<Self>, request: RecoveryRequest) -> Result<RecoveryStatus, Refusal> {
        let refuse = |why: &str| Refusal::new(CONTROLLER_INVALID_REQUEST, format!("{}: {why}", self.own_address));
        let responses = self.greet_all(self.contacts(&Responses::new()), None).await;
        let step = self.next_step(&responses, true);
        if self.has_quorum() {
            return Err(refuse(
                "its controller is part of a majority, so there is nothing to recover; `replicas` shows what an election waits for",
            ));
        }
        if *self.store.lock() == Store::Opening {
            return Err(refuse("it is still opening its store; try again when it has started"));
        }
        let waiting_for = match step {
            Step::Wait(Obstacle::NothingToRecover) => return Err(refuse("it has no data; name the node that has")),
            Step::Wait(obstacle) => Some(self.awaited_by_recovery(&obstacle, &responses)),
            _ => None,
        };
        let cluster_id = self.storage.cluster_id().unwrap_or_default();
        if request.cluster_id.as_ref().is_some_and(|id| *id != cluster_id) {
            return Err(refuse(
                "it belongs to another cluster than before, perhaps because it was recovered meanwhile",
            ));
        }
        let mut lost_peers = self.address_book().peers();
        lost_peers.retain(|address| *address != self.own_address);
        let groups = self.own_groups();
        let other_groups = self.other_groups(&groups);
        let mut status = RecoveryStatus { cluster_id, lost_peers, groups, other_groups, waiting_for };
        if request.cluster_id.is_some() && status.waiting_for.is_none() {
            self.must_recover.store(true, Ordering::Relaxed);
            self.rejoin();
            // The id below shows whether it was in time.
            let _ = timeout(RECOVERY_TIMEOUT, self.waiting.subscribe().wait_for(Option::is_none)).await;
            if self.storage.cluster_id().unwrap_or_default() == status.cluster_id {
                status.waiting_for = Some("the controller to write its log".to_owned());
            }
        }
        Ok(status)
    }

    /// Continues the words "waiting for".
    pub(super) fn awaited_by_recovery(&self, obstacle: &Obstacle, responses: &Responses) -> String {
        match obstacle {
            Obstacle::RecoveryNeedsEmpty(address) => {
                let state = match responses.get(address) {
                    Some(Err(fault)) => &fault.cause,
                    Some(Ok(peer)) if peer.store == Store::Opening => "it is opening its store",
                    _ => "it has data; if that is newer, recover from it instead",
                };
                let book = self.address_book();
                let is_outdated = book.is_recorded() && !book.peers().contains(address);
                let remedy = if is_outdated { ", or this node to be restarted with the present --peers" } else { "" };
                format!("the node at {address} to run with an empty directory ({state}){remedy}")
            }
            Obstacle::RecoveryNeedsReplacement(address) => format!(
                "this node to be started with --peers that include the member {address}, or replace it while it is stopped"
            ),
            _ => "this node to open its store".to_owned(),
        }
    }

    fn own_groups(&self) -> Vec<GroupStatus> {
        let mut groups = self.storage.latest().state.groups;
        let describe = |(broker_name, survivor): (String, i64)| {
            let group = groups.remove(&broker_name).unwrap_or_default();
            let (address, _) = self.brokers.lock().get(&broker_name)?.clone();
            Some(GroupStatus {
                broker_name,
                master_epoch: group.epochs.master,
                survivor,
                address,
                replicas: replicas_of(&group),
            })
        };
        self.own_replicas().into_iter().filter_map(describe).collect()
    }

    fn other_groups(&self, own: &[GroupStatus]) -> Vec<OtherGroup> {
        let groups = self.storage.latest().state.groups.into_iter();
        groups
            .filter(|(name, _)| own.iter().all(|group| group.broker_name != *name))
            .map(|(broker_name, group)| OtherGroup {
                broker_name,
                master_epoch: group.epochs.master,
                replicas: replicas_of(&group),
            })
            .collect()
    }

    /// The broker name and id of each replica in this process. A store that was new at the start has got its id since.
    pub(super) fn own_replicas(&self) -> Vec<(String, i64)> {
        let (state, brokers) = (self.storage.latest().state, self.brokers.lock());
        let registered = |name: &str, address: &str| {
            state.groups.get(name)?.replicas.iter().rfind(|(_, replica)| replica.address == address).map(|(id, _)| *id)
        };
        let replicas = brokers.iter().map(|(name, (address, id))| (name, id.or_else(|| registered(name, address))));
        replicas.filter_map(|(name, id)| Some((name.clone(), id?))).collect()
    }
}
