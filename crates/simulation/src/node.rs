//! A machine with the flags of `broker`: a single server, a node of a set, or a standby.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker::{BrokerConfig, BrokerConfigFile, BrokerEvent, EventSink};
use rocketmq_env::FaultFs;
use rocketmq_log::with_causes;
use rocketmq_namesrv::{Event, EventListener, NameServerConfig};
use rocketmq_remoting::PoolLimits;
use rocketmq_server::{Membership, NodeConfig, Peers, plan_groups};
use serde_json::json;

use crate::client::{ADMIN, ADMIN_PASSWORD, BROKER_PORT, METRICS_PORT, NAME_SERVER_PORT, until};
use crate::damage::is_filler_for_lost_record;
use crate::disk::{Disk, STORE};
use crate::kernel::network::address;
use crate::kernel::{self, Host, Pid, random};
use crate::layout::{Group, Set};
use crate::outside;
use crate::plan::{DELAY_LEVELS_MS, MAX_CLOCK_ERROR, MAX_CONNECTIONS, MAX_LOG_BYTES, Plan, SMALL_DISK_BYTES};
use crate::process::{Log, Process, Stop};

/// Small files roll over, and short intervals pass, within a run.
const SETTINGS: &str = "
mappedFileSizeConsumeQueue=200
mappedFileSizeTimerLog=4096
maxMessageSize=4096
maxHashSlotNum=64
maxIndexNum=256
timerWheelFileEnable=false
timerRollWindowSlot=6
reviveQueueNum=2
allowTunnels=true
autoCreateTopicEnable=false
recallMessageEnable=true
transactionTimeOut=200
transactionCheckInterval=300
transactionCheckMax=10000
liteSubscriptionCheckTimeoutMills=1000000000
cleanResourceInterval=500
deleteCommitLogFilesInterval=1
";

/// Counts starts and changes of a role, after which a broker may repeat its last deliveries.
pub(crate) static TAKEOVERS: AtomicU64 = AtomicU64::new(0);

/// Counts how often a controller has reported a new leader.
pub(crate) static LEADER_CHANGES: AtomicU64 = AtomicU64::new(0);

/// What an operator may give one node of a cluster with users differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Flags {
    pub(crate) authenticates: bool,
    pub(crate) authorizes: bool,
    /// The name of the administrator that the settings create.
    pub(crate) administrator: &'static str,
}

impl Flags {
    /// `--auth` and the four variables.
    pub(crate) const USUAL: Self = Self { authenticates: true, authorizes: true, administrator: ADMIN };
}

pub(crate) struct Node {
    pub(crate) host: Host,
    /// The set that it belongs to, or of which it is the standby.
    pub(crate) set: Set,
    pub(crate) disk: Disk,
    /// The services that its broker reports as stalled.
    pub(crate) stalled: Arc<Mutex<BTreeSet<&'static str>>>,
    pub(crate) log: Log,
    /// Those of its next start.
    pub(crate) flags: Flags,
    /// Further lines of its `broker.conf`.
    pub(crate) settings: String,
    /// Set if it starts with other `--peers` than those of its set.
    pub(crate) other_membership: Option<Membership>,
    plan: Plan,
    process: Option<(Pid, mpsc::Sender<Stop>)>,
}

impl Node {
    pub(crate) fn new(plan: Plan, set: Set, host: Host) -> Self {
        kernel::step_clock(host, random::number(0..MAX_CLOCK_ERROR.as_millis() as u64) as i64);
        Self {
            host,
            set,
            disk: Disk::new(),
            stalled: Arc::default(),
            log: Log::default(),
            flags: Flags::USUAL,
            settings: String::new(),
            other_membership: None,
            plan,
            process: None,
        }
    }

    pub(crate) fn is_standby(&self) -> bool {
        self.position().is_none()
    }

    pub(crate) fn has_name_server(&self) -> bool {
        self.set == self.set.first() && !self.is_standby()
    }

    /// It has a broker for each.
    pub(crate) fn groups(&self) -> Vec<Group> {
        self.plan.layout.groups_of(self.set)
    }

    /// `None` unless it runs.
    pub(crate) fn pid(&self) -> Option<Pid> {
        self.process.as_ref().map(|(pid, _)| *pid).filter(|pid| kernel::is_alive(*pid))
    }

    /// Starts it unless it runs, and does not wait.
    pub(crate) fn start(&mut self) {
        if self.pid().is_some() {
            return;
        }
        self.stalled = Arc::default();
        let process = self.new_process();
        let (stop, stops) = mpsc::channel();
        let (own_stop, log) = (stop.clone(), self.log.clone());
        let main = move || {
            trace!("starts");
            TAKEOVERS.fetch_add(1, Ordering::Relaxed);
            match process.run(own_stop, &stops) {
                Ok(()) => trace!("has stopped"),
                Err(error) => log.add(format!("exits: {}", with_causes(&error))),
            }
        };
        self.process = Some((kernel::spawn(self.host, &format!("node {}", self.host), main), stop));
    }

    /// Sends `SIGTERM`, and waits for the end.
    pub(crate) fn stop(&self) {
        self.request(Stop::Signal);
        self.await_end();
    }

    /// Stops it without a drain.
    pub(crate) fn shut_down(&self) {
        self.request(Stop::Shutdown);
        self.await_end();
    }

    /// Does not wait.
    pub(crate) fn request(&self, stop: Stop) {
        // It may have ended already.
        self.process.iter().for_each(|(_, stops)| _ = stops.send(stop));
    }

    pub(crate) fn await_end(&self) {
        until(|| self.pid().map_or(Ok(()), |_| Err(format!("node {} does not stop", self.host))));
    }

    pub(crate) fn kill(&self) {
        self.pid().into_iter().for_each(kernel::kill);
    }

    /// Runs `store verify` on the stopped node.
    pub(crate) fn verify(&self) {
        self.disk.files.kill_process();
        self.disk.undo_flips_beyond_repair();
        for BrokerConfig { store, .. } in self.broker_configs() {
            let report = rocketmq_broker::verify(&store, &self.disk.files.process(), |_, _| ()).unwrap();
            trace!("node {} has {} records, and {} in its archive", self.host, report.records, report.archived_records);
            let faults: Vec<_> = report.faults.iter().filter(|fault| !is_filler_for_lost_record(fault)).collect();
            assert!(faults.is_empty(), "store verify finds faults on node {}: {faults:?}", self.host);
        }
    }

    /// The addresses in `--join`, or in the `--peers` of the first set.
    pub(crate) fn name_servers(&self) -> Vec<String> {
        self.addresses_of(self.set.first())
    }

    /// In its `--peers`.
    fn position(&self) -> Option<usize> {
        self.plan.hosts_of(self.set).iter().position(|host| *host == self.host)
    }

    /// From its `--peers`, `--join` and `--standby`.
    fn membership(&self) -> Membership {
        if let Some(membership) = &self.other_membership {
            return membership.clone();
        }
        let Some(own) = self.position() else { return Membership::Standby { controllers: self.name_servers() } };
        let peers = Peers { addresses: self.addresses_of(self.set), own };
        match (self.plan.is_cluster(), self.has_name_server()) {
            (false, _) => Membership::Single,
            (true, true) => Membership::FirstSet(peers),
            (true, false) => Membership::AdditionalSet { peers, controllers: self.name_servers() },
        }
    }

    fn addresses_of(&self, set: Set) -> Vec<String> {
        self.plan.hosts_of(set).into_iter().map(|host| address(host, NAME_SERVER_PORT).to_string()).collect()
    }

    fn new_process(&self) -> Process {
        let mut limits = PoolLimits::default();
        // The links of a larger layout would fill so small a pool by themselves.
        if self.plan.is_plain() {
            limits.connections = MAX_CONNECTIONS;
        }
        // A store can be slow to open, so one broker may found the cluster before the others have registered.
        if random::one_in(2) {
            self.disk.behavior.lock().slow_start = Some(random::millis(0..1_000));
        }
        let brokers = self.broker_configs();
        let config = NodeConfig {
            membership: self.membership(),
            name_server: self.has_name_server().then(|| self.name_server_config(&brokers[0])),
            brokers,
            fs: self.disk.mount(),
            message_clock: None,
        };
        Process { config, limits, log: self.log.clone() }
    }

    fn name_server_config(&self, first: &BrokerConfig) -> NameServerConfig {
        let log = self.log.clone();
        NameServerConfig {
            outside_port: self.plan.has_outside.then_some(outside::NAME_SERVER_PORT),
            on_event: EventListener::new(move |event: Event| {
                let text = event.into_text();
                LEADER_CHANGES.fetch_add(text.contains("have a new leader").into(), Ordering::Relaxed);
                log.add(text);
            }),
            ..NodeConfig::name_server_beside(first, NAME_SERVER_PORT)
        }
    }

    /// One for each replica group.
    pub(crate) fn broker_configs(&self) -> Vec<BrokerConfig> {
        let parse = |text: &str| BrokerConfigFile::parse(text).unwrap().config;
        let first = self.membership().settings(&self.given_settings(), "");
        let plans = plan_groups(&parse(&first), self.plan.layout.groups).unwrap();
        plans.into_iter().map(|plan| self.instrumented(parse(&(first.clone() + &plan.settings)))).collect()
    }

    /// Its flags and its `broker.conf`.
    fn given_settings(&self) -> String {
        let Plan { log_file_bytes, save_ms, timer_precision_ms, compresses, .. } = self.plan;
        let name = self.set.first_group().name();
        let listen = address(self.host, BROKER_PORT);
        let ip = listen.ip();
        let flush = if self.plan.sync_flush { "SYNC_FLUSH" } else { "ASYNC_FLUSH" };
        let levels = DELAY_LEVELS_MS.map(|ms| format!("{}s", ms / 1_000)).join(" ");
        let mut text = format!(
            "{SETTINGS}
            brokerName={name}
            bindAddress={ip}
            listenPort={BROKER_PORT}
            metricsExporterType=PROM
            metricsPromExporterHost={ip}
            metricsPromExporterPort={METRICS_PORT}
            storePathRootDir={STORE}
            flushDiskType={flush}
            wireCompression={compresses}
            messageDelayLevel={levels}
            mappedFileSizeCommitLog={log_file_bytes}
            flushIntervalCommitLog={save_ms}
            flushConsumerOffsetInterval={save_ms}
            flushConsumeQueueThoroughInterval={save_ms}
            timerPrecisionMs={timer_precision_ms}"
        );
        if self.plan.has_outside && !self.is_standby() {
            text += &format!("\noutsideAddress={}", outside::address_of(listen));
        }
        if self.plan.layout.has_users {
            text += &security_settings(self.flags);
        }
        text + "\n" + &self.settings
    }

    /// Adds a listener, and limits of retention that are too small for a `broker.conf`.
    fn instrumented(&self, mut config: BrokerConfig) -> BrokerConfig {
        if self.plan.has_small_disk {
            config.store.retention.min_free_bytes = Some(FaultFs::DISK_BYTES - SMALL_DISK_BYTES);
        } else if self.plan.is_flooded {
            config.store.retention.max_log_bytes = Some(MAX_LOG_BYTES);
        } else if self.plan.expires {
            config.store.retention.file_reserved_time = Duration::from_secs(2);
            config.store.retention.keeps_held = false;
            config.store.retention.delete_when = (0..24).collect();
        }
        let (name, stalled, log) = (config.broker_name.clone(), Arc::clone(&self.stalled), self.log.clone());
        config.events = EventSink::new(move |event| {
            log.add(format!("{name}: {event}"));
            match event {
                BrokerEvent::ServiceStalled { service, .. } => _ = stalled.lock().insert(service),
                BrokerEvent::ServiceRecovered { service } => _ = stalled.lock().remove(service),
                BrokerEvent::ReplicationChanged { .. } => _ = TAKEOVERS.fetch_add(1, Ordering::Relaxed),
                _ => {}
            }
        });
        config
    }
}

fn security_settings(Flags { authenticates, authorizes, administrator }: Flags) -> String {
    let admin = json!({ "accessKey": administrator, "secretKey": ADMIN_PASSWORD });
    let nodes = json!({ "accessKey": "nodes", "secretKey": "the password of the nodes" });
    format!(
        "
        authenticationEnabled={authenticates}
        authorizationEnabled={authorizes}
        initAuthenticationUser={admin}
        innerClientAuthenticationCredentials={nodes}
        namesrvCredentials={nodes}"
    )
}
