//! Brokers at the name server: 103, 104, 322, 904, and topic lists: 224. GET_BROKER_CLUSTER_INFO (106) and
//! GET_ALL_TOPIC_LIST_FROM_NAMESERVER (206) have no fields.

use std::borrow::Cow;

use super::headers;

headers! {
    /// Request header of REGISTER_BROKER (103), `RegisterBrokerRequestHeader.java`.
    pub struct RegisterBrokerRequestHeader<'a> {
        /// Broker name.
        broker_name: Cow<'a, str> = "brokerName",
        /// `host:port` clients connect to.
        broker_addr: Cow<'a, str> = "brokerAddr",
        /// Cluster.
        cluster_name: Cow<'a, str> = "clusterName",
        /// `host:port` slaves connect to; empty when there is none.
        ha_server_addr: Cow<'a, str> = "haServerAddr" or Cow::Borrowed(""),
        /// 0 for the master.
        broker_id: i64 = "brokerId",
        /// The broker is considered dead after this many milliseconds without a heartbeat.
        heartbeat_timeout_millis: Option<i64> = "heartbeatTimeoutMillis",
        /// Whether a slave may act as master.
        enable_acting_master: Option<bool> = "enableActingMaster",
        /// Whether the body is compressed.
        compressed: bool = "compressed" or false,
        /// CRC-32 of the body without its top bit; 0 means unchecked.
        body_crc32: i32 = "bodyCrc32" or 0,
        /// Zone of the broker.
        zone_name: Option<Cow<'a, str>> = "__ZONE_NAME",
        /// An extension: whether the body lists all of the broker's topics, so that any others are removed.
        all_topics: Option<bool> = "allTopics",
        /// An extension: the id of the cluster that the broker's store belongs to.
        cluster_id: Option<Cow<'a, str>> = "clusterId",
        /// An extension: the `host:port` at which clients in another network reach the broker.
        outside_addr: Option<Cow<'a, str>> = "outsideAddr",
    }

    /// Response header of 103, `RegisterBrokerResponseHeader.java`.
    pub struct RegisterBrokerResponseHeader<'a> {
        /// The master's address for slaves.
        ha_server_addr: Option<Cow<'a, str>> = "haServerAddr",
        /// The master's address.
        master_addr: Option<Cow<'a, str>> = "masterAddr",
    }

    /// Request header of UNREGISTER_BROKER (104), `UnRegisterBrokerRequestHeader.java`.
    pub struct UnRegisterBrokerRequestHeader<'a> {
        /// Broker name.
        broker_name: Cow<'a, str> = "brokerName",
        /// `host:port` clients connect to.
        broker_addr: Cow<'a, str> = "brokerAddr",
        /// Cluster.
        cluster_name: Cow<'a, str> = "clusterName",
        /// 0 for the master.
        broker_id: i64 = "brokerId" or 0,
    }

    /// Request header of QUERY_DATA_VERSION (322), `QueryDataVersionRequestHeader.java`.
    pub struct QueryDataVersionRequestHeader<'a> {
        /// Broker name.
        broker_name: Cow<'a, str> = "brokerName" or Cow::Borrowed(""),
        /// `host:port` clients connect to.
        broker_addr: Cow<'a, str> = "brokerAddr",
        /// Cluster.
        cluster_name: Cow<'a, str> = "clusterName",
        /// 0 for the master.
        broker_id: i64 = "brokerId" or 0,
    }

    /// Response header of 322, `QueryDataVersionResponseHeader.java`.
    pub struct QueryDataVersionResponseHeader {
        /// Whether the broker must register again.
        changed: bool = "changed",
    }

    /// Request header of BROKER_HEARTBEAT (904), `BrokerHeartbeatRequestHeader.java`.
    pub struct BrokerHeartbeatRequestHeader<'a> {
        /// Cluster.
        cluster_name: Cow<'a, str> = "clusterName",
        /// `host:port` clients connect to.
        broker_addr: Cow<'a, str> = "brokerAddr",
        /// Broker name.
        broker_name: Cow<'a, str> = "brokerName" or Cow::Borrowed(""),
        /// 0 for the master.
        broker_id: Option<i64> = "brokerId",
        /// Epoch of the master.
        epoch: Option<i32> = "epoch",
        /// End of the commit log.
        max_offset: Option<i64> = "maxOffset",
        /// End of what is replicated.
        confirm_offset: Option<i64> = "confirmOffset",
        /// The broker is considered dead after this many milliseconds without a heartbeat (the spelling is Apache's).
        heartbeat_timeout_mills: Option<i64> = "heartbeatTimeoutMills",
        /// Its election priority; the lowest wins.
        election_priority: Option<i32> = "electionPriority",
        /// Not Apache's: as master it confirms nothing while the in-sync set is smaller, or while other replicas are eligible.
        min_in_sync_replicas: Option<i32> = "minInSyncReplicas",
        /// Not Apache's: the epoch of the in-sync set at which it last saw that there is no master; -1 while it knows one.
        idle_epoch: Option<i32> = "idleEpoch",
        /// Not Apache's: why it would be a poor master.
        impairment: Option<super::Impairment> = "impairment",
        /// Not Apache's: it should be the master, so that the masters of several groups are on different nodes.
        is_preferred: Option<bool> = "preferredMaster",
        /// Not Apache's: its node is about to stop, so another replica should be the master.
        is_draining: Option<bool> = "draining",
        /// Not Apache's: it never joins the in-sync set.
        is_standby: Option<bool> = "standby",
        /// Not Apache's: its polls for the role carry its clock.
        compares_clock: Option<bool> = "comparesClock",
    }

    /// Request header of GET_TOPICS_BY_CLUSTER (224), `GetTopicsByClusterRequestHeader.java`.
    pub struct GetTopicsByClusterRequestHeader<'a> {
        /// Cluster.
        cluster: Cow<'a, str> = "cluster",
    }
}
