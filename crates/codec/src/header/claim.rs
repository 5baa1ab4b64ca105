//! Not Apache's: how a broker identifies its store to this package's controller.

use std::borrow::Cow;

use super::headers;

/// The field with the cluster's id, in the responses of a controller to a [`StoreClaim`] and of a master to its slaves.
pub const CLUSTER_ID_FIELD: &str = "clusterId";
/// The field with all controllers, separated by `;`, in the responses to a [`StoreClaim`] once the peers have been changed.
pub const CONTROLLERS_FIELD: &str = "controllerAddr";

headers! {
    /// In the responses to a [`StoreClaim`] from a controller that shares its process with a broker: that broker's
    /// replica group, which keeps the users, quotas and settings of the cluster.
    pub struct KeeperHeader<'a> {
        /// The group's name. It is empty while that broker starts.
        keeper: Cow<'a, str> = "keeper",
        /// The epoch of its master.
        epoch: i32 = "keeperEpoch",
        /// The address of its master.
        address: Option<Cow<'a, str>> = "keeperAddress",
    }

    /// Additional fields of every request and heartbeat from a broker to a controller. Apache's controller ignores them.
    pub struct StoreClaim<'a> {
        /// Random for each start of the broker.
        instance: i64 = "storeInstance",
        /// The `host:port` that the broker advertises.
        address: Cow<'a, str> = "storeAddress",
        /// The cluster that the store belongs to.
        cluster_id: Option<Cow<'a, str>> = "clusterId",
        /// The store's id in its replica group.
        replica_id: Option<i64> = "storeReplicaId",
        /// The end of the commit log; at least 1 if the store has topics.
        log_end: i64 = "storeLogEnd",
        /// The last epoch of the commit log; 0 without any.
        last_epoch: i32 = "storeLastEpoch",
    }
}
