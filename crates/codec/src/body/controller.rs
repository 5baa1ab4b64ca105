//! Bodies of the controller protocol, named as their Java classes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The in-sync set: body of 1001 and 1008, and of the responses to 1001, 1003 and 1004.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SyncStateSet {
    /// Broker ids, the master's included.
    pub sync_state_set: BTreeSet<i64>,
    /// Increases with every change.
    pub sync_state_set_epoch: i32,
    /// Not Apache's: replicas outside the set that may be elected. The master confirms nothing while there are any.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub eligible: BTreeSet<i64>,
    /// Not Apache's: former members that may have lost the end of their logs. An election may have to wait for them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unverified: BTreeSet<i64>,
    /// Not Apache's: the master was a single broker, and no other replica has been in sync since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_first_copy: bool,
}

/// The replicas of one broker name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerMemberGroup {
    /// `host:port` by broker id.
    pub broker_addrs: BTreeMap<i64, String>,
    /// The name that the replicas share.
    pub broker_name: String,
    /// Cluster.
    pub cluster: String,
}

/// Response body of CONTROLLER_ELECT_MASTER (1002).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ElectMasterResponseBody {
    /// Apache's controller omits it when the master stays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker_member_group: Option<BrokerMemberGroup>,
    /// Broker ids of the in-sync set.
    pub sync_state_set: BTreeSet<i64>,
}

/// Response body of CONTROLLER_GET_SYNC_STATE_DATA (1006), whose request body is an array of broker names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerReplicasInfo {
    /// By broker name.
    pub replicas_info_table: BTreeMap<String, ReplicasInfo>,
}

/// A replica group as the controller sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicasInfo {
    /// Not Apache's: the controller leaves the role where it is, because an operator may have chosen the master.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub held: bool,
    /// Not Apache's: see [`SyncStateSet::awaits_first_copy`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_first_copy: bool,
    /// The in-sync set.
    pub in_sync_replicas: Vec<ReplicaIdentity>,
    /// `host:port` of the master.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_address: Option<String>,
    /// Absent while there is no master.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_broker_id: Option<i64>,
    /// Increases with every election.
    pub master_epoch: i32,
    /// Not Apache's: why no master is elected, and what the operator can do. Absent while a master is alive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_master_cause: Option<String>,
    /// The other replicas.
    pub not_in_sync_replicas: Vec<ReplicaIdentity>,
    /// Increases with every change of the in-sync set.
    pub sync_state_set_epoch: i32,
}

/// A member of [`ReplicasInfo`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicaIdentity {
    /// Whether its heartbeats arrive.
    pub alive: bool,
    /// `host:port` clients connect to.
    pub broker_address: String,
    /// The id that the controller granted.
    pub broker_id: i64,
    /// The name that the replicas share.
    pub broker_name: String,
    /// Not Apache's: whether it is known to have every confirmed message, so that it can be elected without loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eligible: Option<bool>,
    /// Not Apache's: it is alive, but would be a poor master.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub impaired: bool,
    /// Not Apache's: it is impaired only by its clock.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wrong_clock: bool,
    /// Not Apache's: it is alive, and the master role belongs on its node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub preferred: bool,
    /// Not Apache's: it is alive, and its node is about to stop.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub draining: bool,
    /// Not Apache's: by its last heartbeat, it never joins the in-sync set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
}

/// Response body of GET_BROKER_EPOCH_CACHE (1007).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EpochEntryCache {
    /// 0 for the master.
    pub broker_id: i64,
    /// The name that the replicas share.
    pub broker_name: String,
    /// Cluster.
    pub cluster_name: String,
    /// Oldest first.
    pub epoch_list: Vec<EpochEntry>,
    /// End of the commit log.
    pub max_offset: i64,
}

/// The part of the commit log that one master wrote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EpochEntry {
    /// Exclusive; `i64::MAX` for the last epoch.
    pub end_offset: i64,
    /// The master's epoch.
    pub epoch: i32,
    /// Inclusive.
    pub start_offset: i64,
}
