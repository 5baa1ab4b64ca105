//! Settings of a broker, with Apache's names and defaults, and their reading from a `broker.conf`.

pub(crate) mod apache_keys;
pub(crate) mod file;
mod outside_address;
mod portable;
pub(crate) mod replication;
pub(crate) mod settings;
mod spelling;
mod value;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;

use rocketmq_auth::SecurityConfig;
use rocketmq_codec::body::{MessageRequestMode, perm};
use rocketmq_store::StoreConfig;

pub use file::{BrokerConfigFile, ConfigError, check_name_server_keys};
pub use outside_address::OutsideAddress;
pub use replication::{BrokerRole, OwnController, ReplicationConfig};

use crate::event::EventSink;

/// The `transactionCheckMax` that sets no limit. Apache's broker and earlier releases accept it too.
pub(crate) const UNLIMITED_CHECKS: i32 = i32::MAX;

/// Settings of a broker. The docs begin with the names in a `broker.conf`; these and the defaults are Apache's unless said
/// otherwise (`common/BrokerConfig.java`). `docs/reference/settings.md` repeats them.
#[derive(Debug, Clone)]
pub struct BrokerConfig {
    /// `brokerClusterName`: the name of the cluster. Default: `DefaultCluster`.
    pub broker_cluster_name: String,
    /// `brokerName`: the name of the broker, shared by a master and its slaves. Default: the host name.
    pub broker_name: String,
    /// `brokerId`: 0 for a master, a higher number for each of its slaves. Default: `0`.
    pub broker_id: i64,
    /// `bindAddress`: the IP address to listen on. `0.0.0.0`, Apache's default, exposes the broker to the network.
    /// Default: `127.0.0.1`.
    pub bind_address: IpAddr,
    /// `listenPort`: the port to listen on; 0 picks a free port. Default: `10911`.
    pub listen_port: u16,
    /// `brokerIP1`: the host that clients connect to. Default: the bound address, or for `0.0.0.0` the address of the
    /// interface with the default route.
    pub broker_ip1: Option<String>,
    /// `advertisedPort`: the port advertised to clients, for use behind port forwarding. Not an Apache setting.
    /// Default: the listening port.
    pub advertised_port: Option<u16>,
    /// `outsideAddress`: the `host` or `host:port` at which clients in another network reach the broker. The port
    /// defaults to the listening port. Not an Apache setting. Default: none.
    pub outside_address: Option<OutsideAddress>,
    /// `grpcPort`: the gRPC port, for Apache's 5.x SDKs; 0 picks a free port. Apache's proxy uses 8081.
    /// Default: none, so gRPC is off.
    pub grpc_port: Option<u16>,
    /// `grpcAdvertisedPort`: the gRPC port to which other nodes forward calls, behind port forwarding. Default: the port
    /// listened on.
    pub grpc_advertised_port: Option<u16>,
    /// `maxDelayTimeMills`: the longest delay of a message from a gRPC client, in milliseconds. Default: `86400000`.
    pub max_delay_time_mills: i64,
    /// `namesrvAddr`: the name servers to register with, as `host:port`, separated by `;` or `,`. Default: none.
    pub namesrv_addrs: Vec<String>,
    /// `brokerPermission`: client permissions: 4 read, 2 write, 6 both. Default: `6`.
    pub broker_permission: i32,
    /// `defaultTopicQueueNums`: the queue count of the template topic `TBW102`, and so the maximum for automatically
    /// created topics. Default: `8`.
    pub default_topic_queue_nums: i32,
    /// `autoCreateTopicEnable`: creates an unknown topic on its first send. Default: `true`.
    pub auto_create_topic_enable: bool,
    /// `autoCreateSubscriptionGroup`: creates an unknown group for its first consumer. Default: `true`.
    pub auto_create_subscription_group: bool,
    /// `clusterTopicEnable`: clients may read and write the topic named after the cluster. Default: `true`.
    pub cluster_topic_enable: bool,
    /// `brokerTopicEnable`: clients may read and write the topic named after the broker. Default: `true`.
    pub broker_topic_enable: bool,
    /// `traceTopicEnable`: creates the message trace topic. Default: `false`.
    pub trace_topic_enable: bool,
    /// `msgTraceTopicName`: the name of the message trace topic. Default: `RMQ_SYS_TRACE_TOPIC`.
    pub msg_trace_topic_name: String,
    /// `wireCompression`: compresses the connections of clients and replicas that ask for it with LZ4, and asks the
    /// master for it. The lengths of compressed data can reveal what TLS hides. Not an Apache setting. Default:
    /// `false`.
    pub wire_compression: bool,
    /// `traceOn`: clients with `enableTrace` trace the messages of this broker. Default: `true`.
    pub trace_on: bool,
    /// `regionId`: the region reported to clients. Default: `DefaultRegion`.
    pub region_id: String,
    /// `reviveQueueNum`: queues of the topic that holds the checkpoints of POP. Default: `8`.
    pub revive_queue_num: i32,
    /// `defaultMessageRequestMode`: whether consumers that let the broker assign their queues `PULL` or `POP`, unless
    /// `mqadmin setConsumeMode` says otherwise. Default: `PULL`.
    pub default_message_request_mode: MessageRequestMode,
    /// `defaultPopShareQueueNum`: with how many other members such a POP consumer shares its queues; -1 means all.
    /// Default: `-1`.
    pub default_pop_share_queue_num: i32,
    /// `popPollingSize`: how many pops of one group may wait for one topic. Default: `1024`.
    pub pop_polling_size: usize,
    /// `minLiteTTl`: milliseconds. No lite topic expires sooner after its last message, or after the broker has become the master.
    /// Default: `900000`.
    pub min_lite_ttl: u64,
    /// `liteTtlCheckInterval`: how often expired lite topics are removed, in milliseconds. Default: `120000`.
    pub lite_ttl_check_interval: u64,
    /// `liteSubscriptionCheckTimeoutMills`: a member of a lite group that neither subscribes nor pops for this many milliseconds loses its
    /// subscriptions. Default: `180000`.
    pub lite_subscription_check_timeout_mills: u64,
    /// `maxLiteSubscriptionCount`: how many pairs of a member and a lite topic there may be. Default: `100000`.
    pub max_lite_subscription_count: usize,
    /// `enableLmqQuota`: limits the lite topics to `maxLmqConsumeQueueNum`. Default: `false`.
    pub enable_lmq_quota: bool,
    /// `maxLmqConsumeQueueNum`: see `enableLmqQuota`. Default: `20000`.
    pub max_lmq_consume_queue_num: usize,
    /// `enableRetryTopicV2`: new POP retry topics are named `%RETRY%group+topic` instead of `%RETRY%group_topic`.
    /// Default: `false`.
    pub enable_retry_topic_v2: bool,
    /// `popFromRetryProbability`: the percentage of pops that read the retry topic first. Default: `20`.
    pub pop_from_retry_probability: u8,
    /// `popFromRetryProbabilityForPriority`: the same on priority topics. Without it a retry goes before the messages of its own and
    /// lower priorities, and after the others. Default: none, which tools list as 0.
    pub pop_from_retry_probability_for_priority: Option<u8>,
    /// `priorityOrderAsc`: on a priority topic a larger number is a higher priority. Default: `true`.
    pub priority_order_asc: bool,
    /// `useSeparateRetryQueue`: a POP retry topic has a queue for each queue of its topic, so that redeliveries keep
    /// their priority. Default: on priority topics, which tools list as false.
    pub use_separate_retry_queue: Option<bool>,
    /// `timerWheelEnable`: accepts timer messages, which have a delay in seconds or milliseconds, or a delivery time.
    /// Default: `true`.
    pub timer_wheel_enable: bool,
    /// `timerPrecisionMs`: the precision of timers, in milliseconds: 100, 200, 500 or 1000. Default: `1000`.
    pub timer_precision_ms: i64,
    /// `timerMaxDelaySec`: the maximum delay of a timer, in seconds. Apache's default is `259200`. Default: `31536000`.
    pub timer_max_delay_sec: i64,
    /// `timerRollWindowSlot`: a timer that waits longer than this multiple of `timerPrecisionMs` is rewritten, so that
    /// it outlives retention. Default: `172800`.
    pub timer_roll_window_slot: i64,
    /// `timerCongestNumEachSlot`: the maximum number of timers due within one `timerPrecisionMs`. Further ones are
    /// rejected. Default: `2147483647`.
    pub timer_congest_num_each_slot: i32,
    /// `mappedFileSizeTimerLog`: the size of a timer log file, in bytes. Default: `104857600`.
    pub mapped_file_size_timer_log: u64,
    /// `timerWheelFileEnable`: stores the timer wheel in a file of 37 MiB. If disabled, each start rebuilds the wheel from
    /// the commit log. Not an Apache setting. Default: `true`.
    pub timer_wheel_file_enable: bool,
    /// `appendTopicForTimerDeleteKey`: includes the topic in the key by which a timer message is recalled. Default:
    /// `false`.
    pub append_topic_for_timer_delete_key: bool,
    /// `recallMessageEnable`: allows producers to recall timer messages. Default: `false`.
    pub recall_message_enable: bool,
    /// `startAcceptSendRequestTimeStamp`: sends are rejected before this time, in milliseconds since 1970. Default:
    /// `0`.
    pub start_accept_send_request_timestamp: i64,
    /// `backupMaxAgeHours`: `doctor` and the alert report an overdue backup when the last one began longer ago than
    /// this, or when there is none after this time. 0 turns that off. Not an Apache setting. Default: 192 (8 days),
    /// once there has been a backup.
    pub backup_max_age_hours: Option<u32>,
    /// `longPollingEnable`: a pull on an empty queue waits for new messages. Default: `true`.
    pub long_polling_enable: bool,
    /// `shortPollingTimeMills`: how long a pull on an empty queue waits without long polling, in milliseconds. Default:
    /// `1000`.
    pub short_polling_time_mills: i64,
    /// `litePullMessageEnable`: serves Apache's `LitePullConsumer`. Default: `true`.
    pub lite_pull_message_enable: bool,
    /// `useServerSideResetOffset`: the broker resets offsets itself, even for disconnected groups. Otherwise the
    /// group's members do. Default: `true`.
    pub use_server_side_reset_offset: bool,
    /// `enablePropertyFilter`: allows SQL92 filters. Default: `false`.
    pub enable_property_filter: bool,
    /// `storeReplyMessageEnable`: stores replies in addition to forwarding them to the requester. Default: `true`.
    pub store_reply_message_enable: bool,
    /// `notifyConsumerIdsChangedEnable`: notifies a group's members when one joins or leaves. Default: `true`.
    pub notify_consumer_ids_changed_enable: bool,
    /// `channelExpiredTimeout`: an idle client is disconnected after this time, in milliseconds. A connection without
    /// any traffic gets a higher value only after a restart. Default: `120000`.
    pub channel_expired_timeout: i64,
    /// `flushConsumerOffsetInterval`: the interval at which consumer offsets are saved, in milliseconds. Default:
    /// `5000`.
    pub flush_consumer_offset_interval: u64,
    /// `consumerOffsetUpdateVersionStep`: the number of offset updates per version of the offset table. Default: `500`.
    pub consumer_offset_update_version_step: u64,
    /// `registerNameServerPeriod`: the interval of name server registrations, in milliseconds, from 10000 to 60000.
    /// Default: `30000`.
    pub register_name_server_period: u64,
    /// `registerBrokerTimeoutMills`: the timeout of a registration, in milliseconds. Default: `24000`.
    pub register_broker_timeout_mills: u64,
    /// `syncFlushTimeout`: how long a send waits for the disk with `SYNC_FLUSH`, in milliseconds. Default: `5000`.
    pub sync_flush_timeout: u64,
    /// `rejectTransactionMessage`: rejects transactional messages. Default: `false`.
    pub reject_transaction_message: bool,
    /// `transactionTimeOut`: the age at which an open transaction is first checked, in milliseconds. Default: `6000`.
    pub transaction_time_out: i64,
    /// `transactionCheckInterval`: the interval of transaction checks, in milliseconds. Default: `30000`.
    pub transaction_check_interval: u64,
    /// `transactionCheckMax`: the number of checks answered with "unknown" after which a transaction is dropped, even
    /// if it has committed. The default sets no limit, and Apache's is `15`. Default: `2147483647`.
    pub transaction_check_max: i32,
    /// `validateSystemTopicWhenUpdateTopic`: rejects changing or deleting system topics. Default: `true`.
    pub validate_system_topic_when_update_topic: bool,
    /// `clearRetryTopicWhenDeleteTopic`: deleting a topic also deletes its retries. Default: `true`.
    pub clear_retry_topic_when_delete_topic: bool,
    /// `defaultQueryMaxNum`: the maximum number of messages returned by a query by unique id. Default: `32`.
    pub default_query_max_num: usize,
    /// `metricsExporterType`: `PROM` serves Prometheus metrics at `/metrics`; `DISABLE` serves none. Default:
    /// `DISABLE`.
    pub metrics_exporter_type: MetricsExporterType,
    /// `metricsPromExporterHost`: the IP address to serve metrics on. Default: `127.0.0.1`.
    pub metrics_prom_exporter_host: IpAddr,
    /// `metricsPromExporterPort`: the port to serve metrics on; 0 picks a free port. Default: `5557`.
    pub metrics_prom_exporter_port: u16,
    /// Held requests across all clients; beyond it, the largest holders get SYSTEM_BUSY. Default 65,536.
    pub max_held_pulls: usize,
    /// Maximum bytes of responses waiting for a synchronous flush; further sends get SYSTEM_BUSY. Default 64 MiB.
    pub max_deferred_reply_bytes: usize,
    /// Slaves and failover.
    pub replication: ReplicationConfig,
    /// The message store under the broker.
    pub store: StoreConfig,
    /// TLS, users and permissions.
    pub security: SecurityConfig,
    /// Receives failures and state changes. Default: no listener.
    pub events: EventSink,
    /// Its place among the replica groups of its node. No key sets it.
    pub placement: Placement,
    /// The controller in its process, if there is one. No key sets it.
    pub own_controller: Option<OwnController>,
    /// The values given in `broker.conf`, for [`BrokerConfig::settings`].
    pub given: BTreeMap<String, String>,
}

/// How a broker exports its metrics (`MetricsExporterType.java`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricsExporterType {
    /// Nothing.
    Disable,
    /// Served for Prometheus to scrape.
    Prom,
}

/// A broker's place in a process that runs one replica of each of several groups.
#[derive(Debug, Clone, Default)]
pub struct Placement {
    /// The broker names of all groups, the first one first. Empty for a broker that is alone in its process.
    pub groups: Vec<String>,
    /// Whether the master role of its group belongs on this node.
    pub is_preferred: bool,
    /// An empty replica asks for its group's first election only once this many run, because one of them may bring messages.
    pub founders: usize,
    /// Whether the process also runs a name server, which in a cluster is a controller.
    pub has_name_server: bool,
}

impl BrokerConfig {
    /// Whether its process runs other replica groups, with which it shares topics, consumer groups and users.
    pub fn has_neighbors(&self) -> bool {
        self.placement.groups.len() > 1
    }

    /// The position of its replica group among those of its process.
    pub(crate) fn group_index(&self) -> usize {
        self.placement.groups.iter().position(|name| *name == self.broker_name).unwrap_or(0)
    }

    /// Whether it belongs to a replica group of its process other than the first.
    pub fn is_further_group(&self) -> bool {
        self.placement.groups.first().is_some_and(|first| *first != self.broker_name)
    }
}

impl Default for BrokerConfig {
    /// Apache's defaults, with the store in `~/store`.
    fn default() -> Self {
        Self::new(home_directory().join("store"))
    }
}

impl BrokerConfig {
    /// Apache's defaults, with the store under `store_root`.
    pub fn new(store_root: impl Into<PathBuf>) -> Self {
        Self {
            broker_cluster_name: "DefaultCluster".to_owned(),
            broker_name: host_name(),
            broker_id: 0,
            bind_address: IpAddr::V4(Ipv4Addr::LOCALHOST),
            listen_port: 10911,
            broker_ip1: None,
            advertised_port: None,
            outside_address: None,
            grpc_port: None,
            grpc_advertised_port: None,
            max_delay_time_mills: 24 * 3_600_000,
            namesrv_addrs: Vec::new(),
            broker_permission: perm::READ | perm::WRITE,
            default_topic_queue_nums: 8,
            auto_create_topic_enable: true,
            auto_create_subscription_group: true,
            cluster_topic_enable: true,
            broker_topic_enable: true,
            trace_topic_enable: false,
            msg_trace_topic_name: "RMQ_SYS_TRACE_TOPIC".to_owned(),
            wire_compression: false,
            trace_on: true,
            region_id: "DefaultRegion".to_owned(),
            revive_queue_num: 8,
            default_message_request_mode: MessageRequestMode::Pull,
            default_pop_share_queue_num: -1,
            pop_polling_size: 1_024,
            min_lite_ttl: 900_000,
            lite_ttl_check_interval: 120_000,
            lite_subscription_check_timeout_mills: 180_000,
            max_lite_subscription_count: 100_000,
            enable_lmq_quota: false,
            max_lmq_consume_queue_num: 20_000,
            enable_retry_topic_v2: false,
            pop_from_retry_probability: 20,
            pop_from_retry_probability_for_priority: None,
            priority_order_asc: true,
            use_separate_retry_queue: None,
            timer_wheel_enable: true,
            timer_precision_ms: 1_000,
            timer_max_delay_sec: 365 * 24 * 3_600,
            timer_roll_window_slot: 2 * 24 * 3_600,
            timer_congest_num_each_slot: i32::MAX,
            mapped_file_size_timer_log: 100 * 1024 * 1024,
            timer_wheel_file_enable: true,
            append_topic_for_timer_delete_key: false,
            recall_message_enable: false,
            start_accept_send_request_timestamp: 0,
            backup_max_age_hours: None,
            long_polling_enable: true,
            short_polling_time_mills: 1_000,
            lite_pull_message_enable: true,
            use_server_side_reset_offset: true,
            enable_property_filter: false,
            store_reply_message_enable: true,
            notify_consumer_ids_changed_enable: true,
            channel_expired_timeout: 120_000,
            flush_consumer_offset_interval: 5_000,
            consumer_offset_update_version_step: 500,
            register_name_server_period: 30_000,
            register_broker_timeout_mills: 24_000,
            sync_flush_timeout: 5_000,
            reject_transaction_message: false,
            transaction_time_out: 6_000,
            transaction_check_interval: 30_000,
            transaction_check_max: UNLIMITED_CHECKS,
            validate_system_topic_when_update_topic: true,
            clear_retry_topic_when_delete_topic: true,
            default_query_max_num: 32,
            metrics_exporter_type: MetricsExporterType::Disable,
            metrics_prom_exporter_host: IpAddr::V4(Ipv4Addr::LOCALHOST),
            metrics_prom_exporter_port: 5_557,
            max_held_pulls: 65_536,
            max_deferred_reply_bytes: 64 * 1024 * 1024,
            replication: ReplicationConfig::default(),
            store: StoreConfig::new(store_root),
            security: SecurityConfig::default(),
            events: EventSink::default(),
            own_controller: None,
            placement: Placement::default(),
            given: BTreeMap::new(),
        }
    }

    /// The host advertised to clients, see [`BrokerConfig::broker_ip1`].
    pub fn advertised_host(&self) -> String {
        match (&self.broker_ip1, self.bind_address) {
            (Some(host), _) => host.clone(),
            (None, address) if !address.is_unspecified() => address.to_string(),
            (None, _) => local_address().to_string(),
        }
    }
}

/// The address of the interface with the default route (`common/utils/NetworkUtil.java#getLocalAddress`); the loopback
/// address when there is none. Connecting a datagram socket sends nothing.
fn local_address() -> IpAddr {
    UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))
        .and_then(|socket| {
            socket.connect((Ipv4Addr::new(192, 0, 2, 1), 9))?;
            socket.local_addr()
        })
        .map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), |address: SocketAddr| address.ip())
}

/// The host's name, as `BrokerConfig.java` does; `DEFAULT_BROKER` if it cannot be determined.
fn host_name() -> String {
    rocketmq_env::host_name()
        .filter(|name| crate::names::validate_own(name).is_ok())
        .unwrap_or_else(|| "DEFAULT_BROKER".to_owned())
}

fn home_directory() -> PathBuf {
    std::env::home_dir().unwrap_or_default()
}
