//! Settings of replication (`MessageStoreConfig.java`, `BrokerConfig.java`).

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;

/// The fixed role of a broker that is not in controller mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BrokerRole {
    /// Acknowledges without waiting for slaves.
    #[default]
    AsyncMaster,
    /// Acknowledges when `inSyncReplicas` have the message.
    SyncMaster,
    /// Copies a master.
    Slave,
}

impl BrokerRole {
    /// Its name in a `broker.conf`.
    pub fn name(self) -> &'static str {
        match self {
            Self::AsyncMaster => "ASYNC_MASTER",
            Self::SyncMaster => "SYNC_MASTER",
            Self::Slave => "SLAVE",
        }
    }
}

/// Who must have a message before it is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AckRule {
    MasterOnly,
    Slaves(usize),
    InSyncSet,
}

/// How a broker replicates. By default it does not.
#[derive(Debug, Clone)]
pub struct ReplicationConfig {
    /// `brokerRole`: `ASYNC_MASTER`, `SYNC_MASTER` (sends wait for a slave) or `SLAVE`. Setting it opens the
    /// replication port. Default: `ASYNC_MASTER`.
    pub broker_role: Option<BrokerRole>,
    /// `haListenPort`: the replication port. Setting it opens the port; 0 means the default. Default: `listenPort` + 1.
    pub listen_port: Option<u16>,
    /// `haAdvertisedPort`: the replication port advertised to slaves, for use behind port forwarding. Not an Apache
    /// setting. Default: the listening port.
    pub advertised_port: Option<u16>,
    /// `brokerIP2`: the host that slaves connect to. Default: the same as `brokerIP1`.
    pub advertised_host: Option<String>,
    /// `haMasterAddress`: the master's replication address, as `host:port`. Not used in controller mode. Default: the
    /// address that the master advertises.
    pub master_address: Vec<String>,
    /// `haAllowedAddresses`: IP addresses or CIDR blocks, separated by `,`, that may replicate without TLS and
    /// credentials. If set, other slaves must authenticate. Not an Apache setting. Default: none.
    pub allowed_addresses: Vec<IpNet>,
    /// `inSyncReplicas`: how many replicas, including the master, must have a message before it is acknowledged.
    /// Default: 2 for `SYNC_MASTER`.
    pub in_sync_replicas: Option<usize>,
    /// `slaveTimeout`: how long a send may wait for slaves, in milliseconds. The response leaves a sixth earlier, at most
    /// 500 ms, so that it reaches a client with the same timeout. Default: `3000`.
    pub slave_timeout: Duration,
    /// `slaveReadEnable`: a slave serves pulls. Apache's default is `false`. Default: `true`.
    pub slave_read_enable: bool,
    /// `haTransferBatchSize`: the maximum bytes in one replication frame, up to 2 MiB. Apache's default is `32768`. Default: `524288`.
    pub transfer_batch_bytes: usize,
    /// `haSendHeartbeatInterval`: the heartbeat interval of a replication connection, in milliseconds. Default: `5000`.
    pub link_heartbeat_interval: Duration,
    /// `haHousekeepingInterval`: an idle replication connection is closed after this time, in milliseconds. Default:
    /// `20000`.
    pub link_timeout: Duration,
    /// `enableControllerMode`: a controller assigns the role, instead of `brokerRole` and `brokerId`. Default: `false`.
    pub controller_mode: bool,
    /// `controllerAddr`: all controllers, as `host:port`, separated by `;`. Default: none.
    pub controllers: Vec<String>,
    /// `allAckInSyncStateSet`: in controller mode a send waits for the whole in-sync set. Default: true, unless
    /// `inSyncReplicas` is set.
    pub all_ack: Option<bool>,
    /// `minInSyncReplicas`: in controller mode, sends are rejected while the in-sync set is smaller than this. Default:
    /// `1`.
    pub min_in_sync_replicas: usize,
    /// `ackAloneUntilFirstCopy`: a single broker that has become the master of a new cluster goes on acknowledging sends alone, in
    /// spite of `minInSyncReplicas`, until a slave has copied its log. Not an Apache setting. Default: `true`.
    pub acks_alone_at_first: bool,
    /// `haMaxTimeSlaveNotCatchup`: a slave that lags by this time leaves the in-sync set, in milliseconds. Default:
    /// `15000`.
    pub max_lag: Duration,
    /// `checkSyncStateSetPeriod`: the interval of checks for lagging slaves, in milliseconds. Default: `5000`.
    pub lag_check_interval: Duration,
    /// `syncBrokerMetadataPeriod`: the interval at which the controller is polled for the current master, in
    /// milliseconds. Default: `5000`.
    pub role_poll_interval: Duration,
    /// `brokerHeartbeatInterval`: the interval of heartbeats to the controllers, in milliseconds. Default: `1000`.
    pub heartbeat_interval: Duration,
    /// `controllerHeartBeatTimeoutMills`: the controller considers the broker dead after this time without a heartbeat,
    /// in milliseconds. Default: `10000`.
    pub heartbeat_timeout: Duration,
    /// `brokerElectionPriority`: among replicas with equal logs, the lowest value is elected. Default: `2147483647`.
    pub election_priority: i32,
    /// `asyncLearner`: in controller mode this slave never joins the in-sync set, as with `--standby`. Default: `false`.
    pub is_learner: bool,
    /// `syncFromLastFile`: in controller mode an empty slave starts at the master's last file. Default: `false`.
    pub from_last_file: bool,
}

impl Default for ReplicationConfig {
    fn default() -> Self {
        Self {
            broker_role: None,
            listen_port: None,
            advertised_port: None,
            advertised_host: None,
            master_address: Vec::new(),
            allowed_addresses: Vec::new(),
            in_sync_replicas: None,
            slave_timeout: Duration::from_secs(3),
            slave_read_enable: true,
            transfer_batch_bytes: 512 * 1024,
            link_heartbeat_interval: Duration::from_secs(5),
            link_timeout: Duration::from_secs(20),
            controller_mode: false,
            controllers: Vec::new(),
            all_ack: None,
            min_in_sync_replicas: 1,
            acks_alone_at_first: true,
            max_lag: Duration::from_secs(15),
            lag_check_interval: Duration::from_secs(5),
            role_poll_interval: Duration::from_secs(5),
            heartbeat_interval: Duration::from_secs(1),
            heartbeat_timeout: Duration::from_secs(10),
            election_priority: i32::MAX,
            is_learner: false,
            from_last_file: false,
        }
    }
}

impl ReplicationConfig {
    /// Whether `haAllowedAddresses` names a slave's address.
    pub fn lists(&self, address: std::net::IpAddr) -> bool {
        self.allowed_addresses.iter().any(|block| block.contains(&address.to_canonical()))
    }

    /// Whether the broker opens the replication port.
    pub fn is_enabled(&self) -> bool {
        self.broker_role.is_some() || self.listen_port.is_some() || self.controller_mode
    }

    /// The role that the settings give the broker; `None` if a controller does.
    pub fn fixed_role(&self) -> Option<BrokerRole> {
        (!self.controller_mode).then(|| self.broker_role.unwrap_or_default())
    }

    /// Unlike Apache's defaults, these wait for a copy.
    pub(crate) fn ack_rule(&self) -> AckRule {
        let replicas = match self.fixed_role() {
            None if self.all_ack.unwrap_or(self.in_sync_replicas.is_none()) => return AckRule::InSyncSet,
            None => self.in_sync_replicas.unwrap_or(1),
            Some(BrokerRole::SyncMaster) => self.in_sync_replicas.unwrap_or(2),
            Some(_) => 1,
        };
        if replicas > 1 { AckRule::Slaves(replicas - 1) } else { AckRule::MasterOnly }
    }

    /// Whether sends are acknowledged before any other replica has them. A slave acknowledges no sends.
    pub(crate) fn acknowledges_only_copy(&self) -> bool {
        self.fixed_role() != Some(BrokerRole::Slave) && matches!(self.ack_rule(), AckRule::MasterOnly)
    }

    /// Why these settings cannot work, if they cannot.
    pub(crate) fn conflict(&self, broker_id: i64, has_name_server: bool) -> Option<&'static str> {
        let intervals =
            [self.link_heartbeat_interval, self.lag_check_interval, self.role_poll_interval, self.heartbeat_interval];
        Some(match self.fixed_role() {
            None if self.controllers.is_empty() => "enableControllerMode=true needs controllerAddr",
            None if !self.master_address.is_empty() => "haMasterAddress cannot be used in controller mode",
            Some(BrokerRole::Slave) if broker_id <= 0 => "brokerRole=SLAVE needs a brokerId above 0",
            Some(BrokerRole::Slave) if !has_name_server && self.master_address.is_empty() => {
                "brokerRole=SLAVE needs namesrvAddr to find its master"
            }
            Some(BrokerRole::AsyncMaster | BrokerRole::SyncMaster) if broker_id != 0 => {
                "a master has brokerId=0; for a slave set brokerRole=SLAVE"
            }
            _ if self.master_address.len() > 1 => "haMasterAddress takes one address",
            _ if self.is_enabled() && intervals.contains(&Duration::ZERO) => {
                "haSendHeartbeatInterval, checkSyncStateSetPeriod, syncBrokerMetadataPeriod and brokerHeartbeatInterval must \
                 each be 1 millisecond or more"
            }
            _ => return None,
        })
    }
}

/// What a broker can ask the controller in its own process.
#[derive(Clone)]
pub struct OwnController(Arc<dyn Fn() -> bool + Send + Sync>);

impl OwnController {
    /// `votes` tells whether it has caught up and belongs to a majority. It must not block.
    pub fn new(votes: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(votes))
    }

    pub(crate) fn votes(&self) -> bool {
        (self.0)()
    }
}

impl fmt::Debug for OwnController {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OwnController")
    }
}
