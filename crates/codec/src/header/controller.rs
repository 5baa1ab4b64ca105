//! The controller protocol (`remoting/protocol/header/controller`). Java classes with the same fields share a type.

use std::borrow::Cow;

use super::{EncodeHeader, Field, headers};
use crate::FrameWriter;

/// For requests without fields, such as 1005 and 1006.
impl EncodeHeader for () {
    fn encode(&self, _: &mut FrameWriter<'_>) {}
}

/// Why a replica that is alive would be a poor master. Not Apache's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impairment {
    /// Its disk is full or fails.
    CannotWrite,
    /// It gets no responses from the controller.
    NoController,
    /// Too few slaves reach it as master, or did when it last was.
    TooFewSlaves,
    /// Its clock disagrees with those of the other replicas. The controller finds that out, so no broker sends it.
    WrongClock,
}

impl Impairment {
    fn name(self) -> &'static str {
        match self {
            Self::CannotWrite => "CANNOT_WRITE",
            Self::NoController => "NO_CONTROLLER",
            Self::TooFewSlaves => "TOO_FEW_SLAVES",
            Self::WrongClock => "WRONG_CLOCK",
        }
    }
}

impl Field<'_> for Impairment {
    fn absent() -> Option<Self> {
        None
    }

    fn read(text: &str) -> Option<Self> {
        [Self::CannotWrite, Self::NoController, Self::TooFewSlaves].into_iter().find(|known| known.name() == text)
    }

    fn write(&self, key: &str, writer: &mut FrameWriter<'_>) {
        writer.ext_str(key, self.name());
    }
}

headers! {
    /// Request header of CONTROLLER_ALTER_SYNC_STATE_SET (1001). Request and response have a [`SyncStateSet`](crate::body::SyncStateSet) as body.
    pub struct AlterSyncStateSetRequestHeader<'a> {
        /// The name that the replicas share.
        broker_name: Cow<'a, str> = "brokerName",
        /// The sender.
        master_broker_id: i64 = "masterBrokerId",
        /// The epoch in which the sender is master.
        master_epoch: i32 = "masterEpoch",
        /// Not Apache's: the sender confirms nothing while the set is smaller, or while other replicas are eligible.
        min_in_sync_replicas: Option<i32> = "minInSyncReplicas",
        /// Not Apache's: an earlier copy of this request got no definite response.
        is_retry: bool = "isRetry" or false,
    }

    /// Request header of CONTROLLER_ELECT_MASTER (1002).
    pub struct ElectMasterRequestHeader<'a> {
        /// Cluster.
        cluster_name: Cow<'a, str> = "clusterName" or Cow::Borrowed(""),
        /// The name that the replicas share.
        broker_name: Cow<'a, str> = "brokerName",
        /// The sender, or the designated master; -1 for neither.
        broker_id: i64 = "brokerId" or -1,
        /// Whether `broker_id` is to replace a master that is alive.
        designate_elect: bool = "designateElect" or false,
    }

    /// Request header of CONTROLLER_REGISTER_BROKER (1003).
    pub struct RegisterBrokerToControllerRequestHeader<'a> {
        /// Cluster.
        cluster_name: Cow<'a, str> = "clusterName",
        /// The name that the replicas share.
        broker_name: Cow<'a, str> = "brokerName",
        /// The id that 1013 granted.
        broker_id: i64 = "brokerId",
        /// `host:port` clients connect to.
        broker_address: Cow<'a, str> = "brokerAddress",
        /// The sender's time, in milliseconds since 1970.
        invoke_time: i64 = "invokeTime" or 0,
        /// Not Apache's: ids of the broker's runs through which its log lost nothing, separated by `;`. This run is the last.
        runs: Option<Cow<'a, str>> = "intactRuns",
        /// Not Apache's: end of the commit log.
        max_offset: Option<i64> = "maxOffset",
    }

    /// Request header of CONTROLLER_GET_REPLICA_INFO (1004) and CONTROLLER_GET_NEXT_BROKER_ID (1012); response header of 1013.
    pub struct ReplicaGroupHeader<'a> {
        /// Cluster.
        cluster_name: Cow<'a, str> = "clusterName" or Cow::Borrowed(""),
        /// The name that the replicas share.
        broker_name: Cow<'a, str> = "brokerName",
    }

    /// Response header of 1002, 1003 and 1004, and request header of NOTIFY_BROKER_ROLE_CHANGED (1008).
    pub struct MasterHeader<'a> {
        /// Absent while there is no master.
        master_broker_id: Option<i64> = "masterBrokerId",
        /// `host:port` clients connect to.
        master_address: Option<Cow<'a, str>> = "masterAddress",
        /// Increases with every election.
        master_epoch: Option<i32> = "masterEpoch",
        /// Increases with every change of the in-sync set. Apache's response to 1004 has it in the body only.
        sync_state_set_epoch: Option<i32> = "syncStateSetEpoch",
    }

    /// Response header of CONTROLLER_GET_METADATA_INFO (1005).
    pub struct GetMetaDataResponseHeader<'a> {
        /// Name of the Raft group.
        group: Option<Cow<'a, str>> = "group",
        /// Absent while no leader is known.
        controller_leader_id: Option<Cow<'a, str>> = "controllerLeaderId",
        /// `host:port` of the leader.
        controller_leader_address: Option<Cow<'a, str>> = "controllerLeaderAddress",
        /// Whether the responder is the leader.
        is_leader: bool = "isLeader" or false,
        /// `id:host:port;` for each controller.
        peers: Option<Cow<'a, str>> = "peers",
    }

    /// Request header of CLEAN_BROKER_DATA (1011).
    pub struct CleanControllerBrokerDataRequestHeader<'a> {
        /// The name that the replicas share.
        broker_name: Cow<'a, str> = "brokerName",
        /// Ids separated by `;`. Absent or blank: the whole group.
        broker_controller_ids_to_clean: Option<Cow<'a, str>> = "brokerControllerIdsToClean",
        /// Whether replicas that are alive may be removed.
        is_clean_living_broker: bool = "isCleanLivingBroker" or false,
    }

    /// Response header of CONTROLLER_GET_NEXT_BROKER_ID (1012).
    pub struct GetNextBrokerIdResponseHeader {
        /// The id to apply for.
        next_broker_id: i64 = "nextBrokerId",
    }

    /// Request header of CONTROLLER_APPLY_BROKER_ID (1013).
    pub struct ApplyBrokerIdRequestHeader<'a> {
        /// Cluster.
        cluster_name: Cow<'a, str> = "clusterName",
        /// The name that the replicas share.
        broker_name: Cow<'a, str> = "brokerName",
        /// The requested id.
        applied_broker_id: i64 = "appliedBrokerId",
        /// `address;milliseconds`, which identifies a retry by the same broker.
        register_check_code: Cow<'a, str> = "registerCheckCode",
    }
}
