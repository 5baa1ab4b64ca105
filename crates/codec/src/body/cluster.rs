//! Cluster bodies: routes, clusters, lists.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::TopicQueueMappingInfo;

/// Broker id of a master (`MixAll.MASTER_ID`).
pub const MASTER_ID: i64 = 0;
/// An extension: an entry among a broker's filter servers that begins with this names a replica group of its node.
pub const REPLICA_GROUP_SCHEME: &str = "group://";
/// An extension: the entry with this prefix has the id of the broker's data, which sends name as `storeId`.
pub const STORE_SCHEME: &str = "store://";
/// Marks the entry of a list of filter servers that is the address of the broker's gRPC port.
pub const GRPC_SCHEME: &str = "grpc://";
/// After this absence, a master has no place among a topic's queues (`ts/client/absent-masters.ts`).
pub const RETIRED_AFTER: Duration = Duration::from_secs(600);

/// Response body of GET_ROUTEINFO_BY_TOPIC (105), `TopicRouteData.java`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicRouteData {
    /// Not Apache's: the masters that had the topic and have just left.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub absent_masters: Vec<AbsentMaster>,
    /// Brokers that have queues of the topic.
    pub broker_datas: Vec<BrokerData>,
    /// Filter servers by broker address.
    pub filter_server_table: BTreeMap<String, Vec<String>>,
    /// `broker-a:4;broker-b:4` for an order topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order_topic_conf: Option<String>,
    /// Queues per broker.
    pub queue_datas: Vec<QueueData>,
    /// Static topics: mapping by broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_queue_mapping_by_broker: Option<BTreeMap<String, TopicQueueMappingInfo>>,
}

/// A master that has left a route less than [`RETIRED_AFTER`] ago.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AbsentMaster {
    /// For how long it has been away.
    pub absent_ms: u64,
    /// Only such a broker has a share of the message groups that arrive over gRPC.
    pub has_grpc_port: bool,
    /// Its queues when it left.
    pub queue_data: QueueData,
}

/// A broker name and its addresses, `BrokerData.java`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerData {
    /// `host:port` by broker id, 0 being the master.
    pub broker_addrs: BTreeMap<i64, String>,
    /// Name shared by master and slaves.
    pub broker_name: String,
    /// Cluster.
    pub cluster: String,
    /// Whether a slave may act as master.
    pub enable_acting_master: bool,
    /// Zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone_name: Option<String>,
}

/// Queues of a topic on a broker, `QueueData.java`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueueData {
    /// Broker.
    pub broker_name: String,
    /// Permission bits, see [`super::perm`].
    pub perm: i32,
    /// Queues to read from.
    pub read_queue_nums: i32,
    /// Unit bits.
    pub topic_sys_flag: i32,
    /// Queues to write to.
    pub write_queue_nums: i32,
}

/// Response body of GET_BROKER_CLUSTER_INFO (106), `ClusterInfo.java`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterInfo {
    /// Not Apache's: the brokers whose master has just left. One that a route does not report has lost that topic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub absent_masters: Vec<String>,
    /// Brokers by name.
    pub broker_addr_table: BTreeMap<String, BrokerData>,
    /// Broker names by cluster.
    pub cluster_addr_table: BTreeMap<String, BTreeSet<String>>,
    /// Not Apache's, and only for a request with `withDepartures`: the masters that have left, however long ago.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub departed_masters: Vec<DepartedMaster>,
}

/// A master that has left and not returned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DepartedMaster {
    /// For how long it has been away.
    pub absent_ms: u64,
    /// Broker.
    pub broker_name: String,
    /// Cluster.
    pub cluster: String,
    /// An operator has said that it is gone for good.
    pub is_retired: bool,
    /// It did not have the `topic` that the request names.
    pub lacks_topic: bool,
}

/// Names of topics, `TopicList.java`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicList {
    /// One broker's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker_addr: Option<String>,
    /// The topics.
    pub topic_list: BTreeSet<String>,
}

/// Names and values, `KVTable.java`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KVTable {
    /// Values by name.
    pub table: BTreeMap<String, String>,
}
