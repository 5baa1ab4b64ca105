//! Name server and broker in this process.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use napi::bindgen_prelude::{ClassInstance, Function};
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Env, Error, Result, Status, Task};
use napi_derive::napi;
use parking_lot::Mutex;
use rocketmq_auth::{AuditKind, AuditLine, SecurityConfig};
use rocketmq_broker::{Broker, BrokerConfigFile, BrokerRole, EventSink, OwnController, Placement, ShutdownSummary};
use rocketmq_codec::with_excerpts;
use rocketmq_env::panics::{catch, injection_point};
use rocketmq_env::{Clock, Clocks, OsFs};
use rocketmq_namesrv::{ControllerConfig, Event, EventListener, NameServer, NameServerConfig};
use rocketmq_remoting::{EventLoops, LoopProbe, SelfSigned};

use crate::clock::NativeClock;
use crate::drain::{DrainNode, HandOver};
use crate::failure::failure;
use crate::guard::{Promised, guard_finalizer, promise};
use crate::recovery::{NativeRecoveryProgress, OnRecovery};
use crate::running_time::NativeRunningTime;
use crate::threads::ServerThreads;

/// A server and the threads that it runs on; both go when it is shut down, however long JavaScript keeps its object.
/// It stays locked during a shutdown, so that [`abandon`] waits for one that has begun.
pub(crate) type Running<S> = Arc<Mutex<Option<(S, ServerThreads)>>>;

/// The longest that one server delays the exit of the process, or the report of a panic.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(5);

trait Abandon: Send + 'static {
    /// Stops the server without waiting for its peers.
    fn stop_now(&self, loops: &EventLoops) -> Result<()>;
}

impl Abandon for NameServer {
    fn stop_now(&self, loops: &EventLoops) -> Result<()> {
        loops.first().block_on(self.shutdown());
        Ok(())
    }
}

impl Abandon for Broker {
    fn stop_now(&self, loops: &EventLoops) -> Result<()> {
        loops.first().block_on(self.abandon()).map_err(|error| failure(&error))
    }
}

/// Stops and drops a server, if it still runs, while JavaScript waits. On another thread, because a disk may hang.
fn abandon(running: &Running<impl Abandon>) -> Result<()> {
    let (running, (done, outcome)) = (Arc::clone(running), mpsc::channel());
    let work = move || {
        let taken = running.lock().take();
        let stopped = taken.map_or(Ok(()), |(server, threads)| {
            catch(|| server.stop_now(&threads.loops)).map_err(Error::from_reason)?
        });
        // Fails only after the timeout, which was reported.
        let _ = done.send(stopped);
    };
    thread::Builder::new().name("rocketmq-exit".to_owned()).spawn(work).map_err(|error| failure(&error))?;
    outcome
        .recv_timeout(ABANDON_TIMEOUT)
        .map_err(|error| Error::from_reason(format!("a server did not stop: {error}")))?
}

/// Returns the server. If it has panicked, abandons it and fails with the panic.
fn unless_panicked<S: Abandon>(server: S, threads: &ServerThreads) -> Result<S> {
    let Some(panic) = threads.domain.failure() else { return Ok(server) };
    Err(Error::from_reason(match abandon(&Arc::new(Mutex::new(Some((server, threads.clone()))))) {
        Err(error) if !error.reason.contains(panic) => format!("{panic}; then {}", error.reason),
        _ => panic.to_owned(),
    }))
}

fn on_panic<S>(running: &Running<S>, report: &Function<'_, String, ()>) -> Result<()> {
    let report: Events = report.build_threadsafe_function::<String>().weak::<true>().build()?;
    threads_of(running).ok_or_else(stopped)?.on_panic(move |reason| {
        report.call(reason, ThreadsafeFunctionCallMode::NonBlocking);
    });
    Ok(())
}

fn threads_of<S>(running: &Running<S>) -> Option<ServerThreads> {
    running.lock().as_ref().map(|(_, threads)| threads.clone())
}

/// A name server.
#[napi(custom_finalize)]
pub struct NativeNameServer {
    address: String,
    outside_port: Option<u16>,
    warnings: Vec<String>,
    running: Running<NameServer>,
}

guard_finalizer!(NativeNameServer);

#[napi]
impl NativeNameServer {
    /// `host:port` it listens on.
    #[napi(catch_unwind, getter)]
    pub fn address(&self) -> String {
        injection_point("getter");
        self.address.clone()
    }

    /// The port whose routes have the brokers' outside addresses.
    #[napi(catch_unwind, getter)]
    pub fn outside_port(&self) -> Option<u16> {
        self.outside_port
    }

    /// Settings without effect, and what is left unprotected.
    #[napi(catch_unwind, getter)]
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    /// Calls `report` if it panics. `shutdown` then stops it at once, and rejects.
    #[napi(catch_unwind)]
    pub fn on_panic(&self, report: Function<'_, String, ()>) -> Result<()> {
        on_panic(&self.running, &report)
    }

    /// For it and the brokers that share its threads; `null` if it has stopped or has no controller.
    #[napi(catch_unwind)]
    pub fn running_time(&self, brokers: Vec<ClassInstance<'_, NativeBroker>>) -> Option<NativeRunningTime> {
        let mut probe = LoopProbe::default();
        for broker in brokers {
            broker.running.lock().as_ref()?.0.add_replication_to(&mut probe);
        }
        let running = self.running.lock();
        let (server, threads) = running.as_ref()?;
        let controller = server.controller()?;
        controller.add_to(&mut probe);
        threads.loops.add_to(&mut probe);
        Some(NativeRunningTime { clock: Arc::downgrade(&threads.real_time), controller_time: controller.time(), probe })
    }

    /// Ends it; resolves to the number of connections closed.
    #[napi(catch_unwind, ts_return_type = "Promise<number>")]
    pub fn shutdown(&self) -> Promised<StopNameServer> {
        promise(StopNameServer { running: Arc::clone(&self.running) })
    }

    /// Ends it and closes its files before this returns, for a process that exits. Throws after five seconds.
    #[napi(catch_unwind)]
    pub fn abandon(&self) -> Result<()> {
        abandon(&self.running)
    }
}

/// The controller in a name server.
#[napi(object)]
pub struct NativeControllerOptions {
    /// `host:port` of all name servers.
    pub peers: Vec<String>,
    /// The position of this one.
    pub index: u32,
    /// Where its state is stored.
    pub directory: String,
    /// How many brokers run in this process, if there are any. Default: 1.
    pub brokers: Option<u32>,
}

/// Starts a name server. It has no messages, so it ignores `clock`. What administrators give it to keep lies in `data_dir`.
/// `conf` has its security settings, or with `is_embedded` all settings of the broker in this process.
#[napi(catch_unwind, ts_return_type = "Promise<NativeNameServer>")]
#[allow(clippy::too_many_arguments, reason = "released positional arguments")]
pub fn start_name_server(
    host: String,
    port: u16,
    data_dir: Option<String>,
    on_event: Function<'_, String, ()>,
    clock: Option<ClassInstance<'_, NativeClock>>,
    conf: Option<String>,
    is_embedded: Option<bool>,
    controller: Option<NativeControllerOptions>,
    outside_port: Option<u16>,
) -> Result<Promised<StartNameServer>> {
    let _ = clock;
    let (conf, mut warnings) = (conf.unwrap_or_default(), Vec::new());
    let mut security = match is_embedded {
        Some(true) => {
            BrokerConfigFile::parse(&conf).map_err(|error| failure(&error))?.config.security.for_own_name_server()
        }
        _ => SecurityConfig::parse(&conf, &mut warnings).map_err(Error::from_reason)?,
    };
    // Peers are on other machines, so their certificates have to be verified.
    security.has_own_name_server &= controller.is_none();
    let controller = controller.map(|NativeControllerOptions { peers, index, directory, brokers }| ControllerConfig {
        peers,
        index: index as usize,
        directory: directory.into(),
        brokers: brokers.unwrap_or(1) as usize,
    });
    let events = Some(on_event.build_threadsafe_function::<String>().weak::<true>().build()?);
    Ok(promise(StartNameServer {
        has_replica: is_embedded == Some(true),
        host,
        port,
        outside_port,
        data_dir,
        controller,
        security,
        warnings,
        events,
    }))
}

pub struct StartNameServer {
    host: String,
    port: u16,
    outside_port: Option<u16>,
    data_dir: Option<String>,
    controller: Option<ControllerConfig>,
    has_replica: bool,
    security: SecurityConfig,
    warnings: Vec<String>,
    events: Option<Events>,
}

impl Task for StartNameServer {
    type Output = NativeNameServer;
    type JsValue = NativeNameServer;

    fn compute(&mut self) -> Result<NativeNameServer> {
        let ip: IpAddr = self.host.parse().map_err(|_error| {
            Error::new(Status::InvalidArg, format!("host {} is not an IP address to listen on", self.host))
        })?;
        let threads = ServerThreads::start()?;
        let clock = Arc::clone(&threads.real_time);
        let events = Arc::new(self.events.take().ok_or_else(stopped)?);
        let report = move |line| _ = events.call(with_excerpts(line), ThreadsafeFunctionCallMode::NonBlocking);
        let report_audit = report.clone();
        let on_event = EventListener::new(move |event: Event| {
            match &event {
                Event::Change(line) => tracing::info!(event = "name_server", "{line}"),
                Event::Problem(line) => tracing::warn!(event = "name_server", "{line}"),
            }
            report(event.into_text());
        });
        let on_audit = EventListener::new(move |(kind, line): (AuditKind, AuditLine)| {
            let (AuditLine { text, user, action, resource }, result) = (line, kind.result());
            match kind {
                AuditKind::Change => tracing::info!(event = "name_server", user, action, resource, result, "{text}"),
                _ => tracing::warn!(event = "name_server", user, action, resource, result, "{text}"),
            }
            report_audit(text);
        });
        let listen = SocketAddr::new(ip, self.port);
        let directory = self.data_dir.take().map(Into::into);
        let config = NameServerConfig {
            listen,
            outside_port: self.outside_port,
            directory,
            on_event,
            on_audit: Some(on_audit),
            controller: self.controller.take(),
            has_replica: self.has_replica,
            security: self.security.clone(),
            ..NameServerConfig::default()
        };
        let server =
            threads.domain.run(|| NameServer::start(config, &threads.loops, clock)).map_err(|error| failure(&error))?;
        let address = server.local_addr().to_string();
        let warnings = [&self.warnings, server.warnings()].concat();
        let outside_port = server.outside_addr().map(|address| address.port());
        Ok(NativeNameServer { address, outside_port, warnings, running: Arc::new(Mutex::new(Some((server, threads)))) })
    }

    fn resolve(&mut self, _: Env, output: NativeNameServer) -> Result<NativeNameServer> {
        Ok(output)
    }
}

pub struct StopNameServer {
    running: Running<NameServer>,
}

impl Task for StopNameServer {
    type Output = u32;
    type JsValue = u32;

    fn compute(&mut self) -> Result<u32> {
        let mut running = self.running.lock();
        let (server, threads) = running.take().ok_or_else(stopped)?;
        let closed = threads.wait_for(server.shutdown());
        unless_panicked(server, &threads)?;
        Ok(u32::try_from(closed?).unwrap_or(u32::MAX))
    }

    fn resolve(&mut self, _: Env, output: u32) -> Result<u32> {
        Ok(output)
    }
}

/// A broker.
#[napi(custom_finalize)]
pub struct NativeBroker {
    address: String,
    advertised_address: String,
    outside_address: Option<String>,
    metrics_address: Option<String>,
    grpc_address: Option<String>,
    tls_mode: &'static str,
    requires_credentials: bool,
    warnings: Vec<String>,
    running: Running<Broker>,
}

guard_finalizer!(NativeBroker);

#[napi]
impl NativeBroker {
    /// `host:port` it listens on.
    #[napi(catch_unwind, getter)]
    pub fn address(&self) -> String {
        self.address.clone()
    }

    /// The address for clients in another network, `host:port`.
    #[napi(catch_unwind, getter)]
    pub fn outside_address(&self) -> Option<String> {
        self.outside_address.clone()
    }

    /// The address advertised to clients, `host:port`.
    #[napi(catch_unwind, getter)]
    pub fn advertised_address(&self) -> String {
        self.advertised_address.clone()
    }

    /// `host:port` where Prometheus finds its metrics, if they are served.
    #[napi(catch_unwind, getter)]
    pub fn metrics_address(&self) -> Option<String> {
        self.metrics_address.clone()
    }

    /// `host:port` of its gRPC port, if it has one.
    #[napi(catch_unwind, getter)]
    pub fn grpc_address(&self) -> Option<String> {
        self.grpc_address.clone()
    }

    /// Which connections it accepts.
    #[napi(catch_unwind, getter, ts_return_type = "'disabled' | 'permissive' | 'enforcing'")]
    pub fn tls_mode(&self) -> &'static str {
        self.tls_mode
    }

    /// Whether authentication is enabled.
    #[napi(catch_unwind, getter)]
    pub fn requires_credentials(&self) -> bool {
        self.requires_credentials
    }

    /// What in its configuration is unknown or has no effect.
    #[napi(catch_unwind, getter)]
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    /// Calls `report` if it panics. `shutdown` then stops it at once, and rejects.
    #[napi(catch_unwind)]
    pub fn on_panic(&self, report: Function<'_, String, ()>) -> Result<()> {
        on_panic(&self.running, &report)
    }

    /// Begins or renews the drain of its node, and resolves to the state of that, as JSON.
    #[napi(catch_unwind, ts_return_type = "Promise<Buffer>")]
    pub fn drain(&self) -> Promised<DrainNode> {
        promise(DrainNode { running: Arc::clone(&self.running) })
    }

    /// Has the replica with this id elected as the master of its group.
    #[napi(catch_unwind, ts_return_type = "Promise<void>")]
    pub fn hand_over(&self, to: i64) -> Promised<HandOver> {
        promise(HandOver { running: Arc::clone(&self.running), to })
    }

    /// Stops it gracefully.
    #[napi(catch_unwind, ts_return_type = "Promise<NativeShutdownSummary>")]
    pub fn shutdown(&self) -> Promised<StopBroker> {
        promise(StopBroker { running: Arc::clone(&self.running) })
    }

    /// Ends it and closes its files before this returns, for a process that exits. Throws after five seconds.
    #[napi(catch_unwind)]
    pub fn abandon(&self) -> Result<()> {
        abandon(&self.running)
    }
}

/// What whoever starts a broker has to know of its configuration beforehand.
#[napi(object)]
pub struct NativeBrokerConf {
    /// IP address to listen on.
    pub bind_address: String,
    /// The host that it gives to clients.
    pub advertised_host: String,
    /// Directory of the store.
    pub store_path_root_dir: String,
    /// `host:port` of each name server to register with.
    pub namesrv_addrs: Vec<String>,
    /// Whether it names a certificate or a `tls.properties`.
    pub has_tls_files: bool,
    /// Whether the commit log is inside that directory.
    pub has_log_in_root: bool,
    /// `mappedFileSizeCommitLog`.
    pub commit_log_file_bytes: f64,
    /// `maxMessageSize`.
    pub max_message_bytes: f64,
    /// Whether it may have slaves or a master.
    pub is_replicated: bool,
    /// Whether it can get its log from a master.
    pub is_replica: bool,
    /// `brokerName`.
    pub broker_name: String,
    /// `storePathCommitLog`.
    pub commit_log_dir: String,
    /// The ports that it listens on or advertises, by their keys; without those that are not set or 0, and that of the metrics.
    pub ports: HashMap<String, u16>,
    /// The host in `outsideAddress`, without brackets.
    pub outside_host: Option<String>,
    /// The port in `outsideAddress`.
    pub outside_port: Option<u16>,
}

/// Reads a configuration in the form of Apache's broker.conf; starts nothing. An error names the line if `file` says what it is
/// a line of.
#[napi(catch_unwind)]
pub fn read_broker_conf(conf: String, file: Option<String>) -> Result<NativeBrokerConf> {
    let parsed = BrokerConfigFile::parse(&conf).map_err(|error| match file {
        Some(file) => Error::new(Status::InvalidArg, format!("{file}, line {}: {error}", error.line())),
        None => failure(&error),
    });
    let config = parsed?.config;
    let ports = [
        ("listenPort", Some(config.listen_port)),
        ("advertisedPort", config.advertised_port),
        ("grpcPort", config.grpc_port),
        ("grpcAdvertisedPort", config.grpc_advertised_port),
        ("haListenPort", config.replication.listen_port),
        ("haAdvertisedPort", config.replication.advertised_port),
    ];
    Ok(NativeBrokerConf {
        advertised_host: config.advertised_host(),
        ports: ports
            .into_iter()
            .filter_map(|(key, port)| Some((key.to_owned(), port.filter(|port| *port > 0)?)))
            .collect(),
        outside_port: config.outside_address.as_ref().and_then(|address| address.port),
        outside_host: config.outside_address.map(|address| address.host),
        broker_name: config.broker_name,
        commit_log_dir: config.store.commit_log_dir.display().to_string(),
        bind_address: config.bind_address.to_string(),
        store_path_root_dir: config.store.root.display().to_string(),
        has_log_in_root: config.store.commit_log_dir.starts_with(&config.store.root),
        commit_log_file_bytes: config.store.commit_log_segment_bytes as f64,
        max_message_bytes: config.store.max_message_bytes as f64,
        is_replicated: config.replication.is_enabled(),
        is_replica: config.replication.controller_mode || config.replication.broker_role == Some(BrokerRole::Slave),
        namesrv_addrs: config.namesrv_addrs,
        has_tls_files: config.security.tls.server.certificate.is_some() || config.security.tls.config_file.is_some(),
    })
}

/// Tells the servers that start from now on how many bytes of memory the process may use.
#[napi(catch_unwind)]
pub fn limit_memory(bytes: i64) {
    rocketmq_env::limit_memory(bytes.unsigned_abs());
}

/// A certificate and its private key, in PEM.
#[napi(object)]
pub struct NativeCertificate {
    pub certificate: String,
    pub key: String,
}

/// Creates a self-signed certificate for these host names and IP addresses.
#[napi(catch_unwind)]
pub fn create_self_signed(names: Vec<String>) -> Result<NativeCertificate> {
    let SelfSigned { certificate, key } = SelfSigned::new(names).map_err(|error| failure(&error))?;
    Ok(NativeCertificate { certificate, key })
}

type Events = ThreadsafeFunction<String, (), String, Status, false, true>;

/// A broker's place in a process that runs several replica groups.
#[napi(object)]
pub struct NativePlacement {
    /// The broker names of all groups, the first one first.
    pub groups: Vec<String>,
    /// Whether the master role of its group belongs on this node.
    pub is_preferred: bool,
    /// How many replicas have to run before an empty one may become the first master.
    pub founders: u32,
}

/// Starts a broker from a configuration in the form of Apache's broker.conf. Its messages follow `clock`, if one is given. A
/// further replica group needs the broker of the `first`.
#[napi(catch_unwind, ts_return_type = "Promise<NativeBroker>")]
pub fn start_broker(
    conf: String,
    on_event: Function<'_, String, ()>,
    on_recovery: Function<'_, NativeRecoveryProgress, ()>,
    clock: Option<ClassInstance<'_, NativeClock>>,
    own_name_server: Option<ClassInstance<'_, NativeNameServer>>,
    placement: Option<NativePlacement>,
    first: Option<ClassInstance<'_, NativeBroker>>,
) -> Result<Promised<StartBroker>> {
    let placement = placement.map(|NativePlacement { groups, is_preferred, founders }| Placement {
        groups,
        is_preferred,
        founders: founders as usize,
        has_name_server: own_name_server.is_some(),
    });
    let first = first.map(|broker| Arc::clone(&broker.running));
    let own_name_server = own_name_server.map(|server| Arc::clone(&server.running));
    let events: Events = on_event.build_threadsafe_function::<String>().weak::<true>().build()?;
    let on_recovery = OnRecovery::new(&on_recovery)?;
    Ok(promise(StartBroker {
        conf,
        own_name_server,
        placement,
        first,
        events: Some(events),
        on_recovery,
        clock: clock.map(|given| Arc::clone(&given.clock) as _),
    }))
}

pub struct StartBroker {
    conf: String,
    own_name_server: Option<Running<NameServer>>,
    placement: Option<Placement>,
    first: Option<Running<Broker>>,
    events: Option<Events>,
    on_recovery: OnRecovery,
    clock: Option<Arc<dyn Clock>>,
}

impl Task for StartBroker {
    type Output = NativeBroker;
    type JsValue = NativeBroker;

    fn compute(&mut self) -> Result<NativeBroker> {
        let BrokerConfigFile { mut config, warnings } =
            BrokerConfigFile::parse(&self.conf).map_err(|error| failure(&error))?;
        if let Some(events) = self.events.take() {
            config.events = EventSink::new(move |event| {
                events.call(with_excerpts(event.to_string()), ThreadsafeFunctionCallMode::NonBlocking);
            });
        }
        if let Some(placement) = self.placement.take() {
            config.placement = placement;
        }
        if config.has_neighbors() {
            config.events = config.events.of_broker(&config.broker_name);
        }
        config.security.has_own_name_server = self.own_name_server.is_some() && config.namesrv_addrs.len() == 1;
        if let Some(running) = &self.own_name_server
            && let Some((name_server, _)) = &*running.lock()
        {
            config.own_controller = name_server.controller_votes().map(OwnController::new);
        }
        let (cluster, broker_name) = (config.broker_cluster_name.clone(), config.broker_name.clone());
        config.store.on_recovery = Some(self.on_recovery.listener());
        let shared = self.first.as_ref().map(threads_of).or_else(|| self.own_name_server.as_ref().map(threads_of));
        let threads = shared.map_or_else(ServerThreads::start, |threads| threads.ok_or_else(stopped))?;
        let connections = Arc::clone(&threads.real_time) as Arc<dyn Clock>;
        let clocks = Clocks { messages: self.clock.take().unwrap_or_else(|| Arc::clone(&connections)), connections };
        let first = self.first.as_ref().map(|first| first.lock());
        let beside = first.as_ref().and_then(|running| running.as_ref()).map(|(broker, _)| broker);
        let broker = threads
            .domain
            .run(|| Broker::start_beside(beside, config, &threads.loops, Arc::new(OsFs), clocks))
            .map_err(|error| failure(&error))?;
        drop(first);
        if let Some(running) = &self.own_name_server
            && let Some((name_server, _)) = &*running.lock()
        {
            name_server.add_own_broker(broker.advertised_addr(), broker.local_addr());
            if let Some(claim) = broker.store_claim() {
                name_server.set_store(&broker_name, &claim);
            }
        }
        let registered = threads.wait_for(broker.registered());
        let broker = unless_panicked(broker, &threads)?;
        registered?;
        if let Some(running) = &self.own_name_server
            && let Some((name_server, _)) = &*running.lock()
        {
            name_server.accept_users_of(broker.access_control(), cluster);
        }
        let (warnings, security) = ([&warnings, broker.warnings()].concat(), broker.security());
        Ok(NativeBroker {
            tls_mode: security.tls.mode.name(),
            requires_credentials: security.acl.authentication_enabled,
            address: broker.local_addr().to_string(),
            advertised_address: broker.advertised_addr(),
            outside_address: broker.outside_addr(),
            grpc_address: broker.grpc_addr().map(|address| address.to_string()),
            metrics_address: broker.metrics_addr().map(|address| address.to_string()),
            warnings,
            running: Arc::new(Mutex::new(Some((broker, threads)))),
        })
    }

    fn resolve(&mut self, _: Env, output: NativeBroker) -> Result<NativeBroker> {
        Ok(output)
    }
}

pub struct StopBroker {
    running: Running<Broker>,
}

impl Task for StopBroker {
    type Output = ShutdownSummary;
    type JsValue = NativeShutdownSummary;

    fn compute(&mut self) -> Result<ShutdownSummary> {
        let mut running = self.running.lock();
        let (broker, threads) = running.take().ok_or_else(stopped)?;
        let summary = threads.wait_for(broker.shutdown());
        unless_panicked(broker, &threads)?;
        summary?.map_err(|error| failure(&error))
    }

    #[expect(clippy::cast_precision_loss, reason = "counts and offsets are exact in a double up to 2^53")]
    fn resolve(&mut self, _: Env, summary: ShutdownSummary) -> Result<NativeShutdownSummary> {
        Ok(NativeShutdownSummary {
            messages_put: summary.messages_put as f64,
            messages_got: summary.messages_got as f64,
            held_pulls_answered: u32::try_from(summary.held_pulls_answered).unwrap_or(u32::MAX),
            connections_closed: u32::try_from(summary.connections_closed).unwrap_or(u32::MAX),
            name_servers_told: u32::try_from(summary.name_servers_told).unwrap_or(u32::MAX),
            commit_log_end: summary.commit_log_end as f64,
            took_ms: summary.took_ms as f64,
        })
    }
}

pub(crate) fn stopped() -> Error {
    Error::new(Status::GenericFailure, "it was shut down already")
}

/// What a broker did until it stopped.
#[napi(object)]
pub struct NativeShutdownSummary {
    /// Messages stored since the start.
    pub messages_put: f64,
    /// Messages given to consumers since the start.
    pub messages_got: f64,
    /// Pulls that were held and got an answer at the end.
    pub held_pulls_answered: u32,
    /// Connections that were open and closed at the end.
    pub connections_closed: u32,
    /// Name servers that took note of the end.
    pub name_servers_told: u32,
    /// End of the commit log, all of which is on disk.
    pub commit_log_end: f64,
    /// How long the shutdown took, in milliseconds.
    pub took_ms: f64,
}
