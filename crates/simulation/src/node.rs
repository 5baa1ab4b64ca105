//! A machine that runs a name server and a broker, and in a cluster a controller, as `broker --peers` does.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker::{Broker, BrokerConfig, BrokerConfigFile, BrokerEvent, EventSink};
use rocketmq_env::{Clocks, Fs, SystemClock};
use rocketmq_log::with_causes;
use rocketmq_namesrv::{ControllerConfig, Event, EventListener, NameServer, NameServerConfig};
use rocketmq_remoting::{EventLoops, PoolLimits};

use crate::client::{BROKER_NAME, BROKER_PORT, NAME_SERVER_PORT, until};
use crate::disk::{Disk, STORE};
use crate::kernel::network::address;
use crate::kernel::{self, Host, Pid, random};
use crate::plan::{DELAY_LEVELS_MS, MAX_CLOCK_ERROR, MAX_CONNECTIONS, MAX_LOG_BYTES, Plan};

/// Small files roll over, and short intervals pass, within a run.
const SETTINGS: &str = "
mappedFileSizeConsumeQueue=200
mappedFileSizeTimerLog=4096
maxMessageSize=4096
maxHashSlotNum=64
maxIndexNum=256
timerWheelFileEnable=false
reviveQueueNum=2
autoCreateTopicEnable=false
recallMessageEnable=true
transactionTimeOut=200
transactionCheckInterval=300
transactionCheckMax=10000
liteSubscriptionCheckTimeoutMills=1000000000
cleanResourceInterval=500
deleteCommitLogFilesInterval=1
";

/// `FAILOVER_DEFAULTS` of `ts/server/peers.ts`.
const CLUSTER_SETTINGS: &str = "
enableControllerMode=true
allAckInSyncStateSet=true
minInSyncReplicas=2
brokerHeartbeatInterval=200
controllerHeartBeatTimeoutMills=1500
haMaxTimeSlaveNotCatchup=1500
checkSyncStateSetPeriod=250
syncBrokerMetadataPeriod=1000
";

/// Counts starts and changes of a role, after which a broker may repeat its last deliveries.
pub(crate) static TAKEOVERS: AtomicU64 = AtomicU64::new(0);

/// Counts how often a controller has reported a new leader.
pub(crate) static LEADER_CHANGES: AtomicU64 = AtomicU64::new(0);

pub(crate) struct Node {
    pub(crate) host: Host,
    pub(crate) disk: Disk,
    /// The services that its broker reports as stalled.
    pub(crate) stalled: Arc<Mutex<BTreeSet<&'static str>>>,
    plan: Plan,
    /// With the channel that stands for `SIGTERM`.
    process: Option<(Pid, mpsc::Sender<()>)>,
}

impl Node {
    pub(crate) fn new(plan: Plan, host: Host) -> Self {
        kernel::step_clock(host, random::number(0..MAX_CLOCK_ERROR.as_millis() as u64) as i64);
        Self { host, disk: Disk::new(), stalled: Arc::default(), plan, process: None }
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
        let (name_server, broker) = (self.name_server_config(), self.broker_config());
        let (signal, signals) = mpsc::channel();
        let main = move || {
            trace!("starts");
            TAKEOVERS.fetch_add(1, Ordering::Relaxed);
            match serve(name_server, broker, &signals) {
                Ok(()) => trace!("has stopped"),
                Err(error) => trace!("exits: {}", with_causes(&*error)),
            }
        };
        self.process = Some((kernel::spawn(self.host, &format!("node {}", self.host), main), signal));
    }

    pub(crate) fn stop(&self) {
        // It may have ended already.
        self.process.iter().for_each(|(_, signal)| _ = signal.send(()));
        until(|| self.pid().map_or(Ok(()), |_| Err(format!("node {} does not stop", self.host))));
    }

    pub(crate) fn kill(&self) {
        self.pid().into_iter().for_each(kernel::kill);
    }

    /// Runs `store verify` on the stopped node.
    pub(crate) fn verify(&self) {
        self.disk.files.kill_process();
        self.disk.undo_flips_beyond_repair();
        let report =
            rocketmq_broker::verify(&self.broker_config().store, &self.disk.files.process(), |_, _| ()).unwrap();
        trace!("node {} has {} records, and {} in its archive", self.host, report.records, report.archived_records);
        assert!(report.faults.is_empty(), "store verify finds faults on node {}: {:?}", self.host, report.faults);
    }

    fn peers(&self) -> Vec<String> {
        self.plan.hosts().into_iter().map(|host| address(host, NAME_SERVER_PORT).to_string()).collect()
    }

    fn name_server_config(&self) -> NameServerConfig {
        let (peers, index) = (self.peers(), usize::from(self.host) - 1);
        let controller = ControllerConfig { peers, index, directory: "/controller".into(), brokers: 1 };
        NameServerConfig {
            listen: address(self.host, NAME_SERVER_PORT).into(),
            fs: self.disk.mount(),
            controller: self.plan.is_cluster().then_some(controller),
            has_replica: true,
            on_event: EventListener::new(|event: Event| {
                let text = event.into_text();
                LEADER_CHANGES.fetch_add(text.contains("have a new leader").into(), Ordering::Relaxed);
                kernel::trace(&text);
            }),
            ..NameServerConfig::default()
        }
    }

    fn broker_config(&self) -> BrokerConfig {
        let Plan { log_file_bytes, save_ms, timer_precision_ms, .. } = self.plan;
        let (ip, peers) = (*address(self.host, 0).ip(), self.peers().join(";"));
        let flush = if self.plan.sync_flush { "SYNC_FLUSH" } else { "ASYNC_FLUSH" };
        let levels = DELAY_LEVELS_MS.map(|ms| format!("{}s", ms / 1_000)).join(" ");
        let mut text = format!(
            "{SETTINGS}
            brokerName={BROKER_NAME}
            bindAddress={ip}
            brokerIP1={ip}
            listenPort={BROKER_PORT}
            namesrvAddr={peers}
            storePathRootDir={STORE}
            flushDiskType={flush}
            messageDelayLevel={levels}
            mappedFileSizeCommitLog={log_file_bytes}
            flushIntervalCommitLog={save_ms}
            flushConsumerOffsetInterval={save_ms}
            flushConsumeQueueThoroughInterval={save_ms}
            timerPrecisionMs={timer_precision_ms}"
        );
        if self.plan.is_cluster() {
            text += &format!("{CLUSTER_SETTINGS}controllerAddr={peers}");
        }
        let mut config = BrokerConfigFile::parse(&text).unwrap().config;
        if self.plan.is_flooded {
            config.store.retention.max_log_bytes = Some(MAX_LOG_BYTES);
        } else if self.plan.expires {
            config.store.retention.file_reserved_time = Duration::from_secs(2);
            config.store.retention.delete_when = (0..24).collect();
        }
        let stalled = Arc::clone(&self.stalled);
        config.events = EventSink::new(move |event| {
            trace!("{event}");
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

fn serve(
    name_server: NameServerConfig,
    broker: BrokerConfig,
    signals: &mpsc::Receiver<()>,
) -> Result<(), Box<dyn Error>> {
    let (fs, clock): (Arc<dyn Fs>, _) = (Arc::clone(&name_server.fs), Arc::new(SystemClock::new()));
    let limits = PoolLimits { connections: MAX_CONNECTIONS, ..PoolLimits::default() };
    let (name_server_loop, loops) =
        (EventLoops::with_limits(1, "namesrv", limits)?, EventLoops::with_limits(2, "broker", limits)?);
    let name_server = NameServer::start(name_server, &name_server_loop, clock.clone())?;
    // A store can be slow to open, so one broker may found the cluster before the others have registered.
    if random::one_in(2) {
        kernel::sleep(random::millis(0..1_000));
    }
    let broker = Broker::start(broker, &loops, fs, Clocks::same(clock))?;
    broker.store_claim().inspect(|claim| name_server.set_store(BROKER_NAME, claim));
    signals.recv()?;
    loops.first().block_on(broker.shutdown())?;
    loops.first().block_on(name_server.shutdown());
    Ok(())
}
