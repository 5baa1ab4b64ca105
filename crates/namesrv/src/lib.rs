//! The name server: the registry of brokers and topic routes (`org.apache.rocketmq.namesrv`).
//!
//! Brokers register every 30 s with all their topics (103); clients request the route of a topic (105). Routes are kept
//! in memory and restored by the next registration; only administrators' data is in a file. A broker whose connection
//! closes is removed immediately, and one that is silent for 120 s by the next scan.

#![forbid(unsafe_code)]

mod admin;
mod awaited;
mod departures;
mod gate;
mod limits;
mod outside;
mod processor;
mod register;
mod route;
mod stored_state;
mod tunnels;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_auth::{AccessControl, AuditKind, AuditLine, AuditLog, SecurityConfig, SecurityError};
use rocketmq_codec::header::StoreClaim;
use rocketmq_controller::{Controller, ControllerError};
pub use rocketmq_controller::{ControllerConfig, Event, Time as ControllerTime};
use rocketmq_env::panics::injection_point;
use rocketmq_env::{Clock, Fs, OsFs, sleep};
use rocketmq_remoting::{Admission, ChannelOptions, Client, EventLoops, Port, Server, ServerOptions, TlsClient};
use tokio::sync::watch;

use gate::Gate;
use outside::OutsideService;
use processor::NameServerService;
use stored_state::StoredState;
use tunnels::OwnBroker;

/// Settings of a name server (`common/namesrv/NamesrvConfig.java`).
#[derive(Debug, Clone)]
pub struct NameServerConfig {
    /// Where to listen; port 0 takes any free one. Default 127.0.0.1:9876.
    pub listen: SocketAddr,
    /// A second port on that IP address, whose responses name brokers by their outside addresses; 0 takes any free one.
    /// It serves neither brokers nor controllers. Default: none.
    pub outside_port: Option<u16>,
    /// `scanNotActiveBrokerInterval`, default 5 s.
    pub scan_not_active_broker_interval: Duration,
    /// `enableAllTopicList`: whether 206 is served, default true.
    pub enable_all_topic_list: bool,
    /// `enableTopicList`: whether 224 is served, default true.
    pub enable_topic_list: bool,
    /// Where KV configuration and changed settings are kept, in `kvConfig.json`; by default in memory alone.
    pub directory: Option<PathBuf>,
    /// Where all its files are. Default: the operating system's.
    pub fs: Arc<dyn Fs>,
    /// How connections are treated. `max_idle` is also the timeout of a broker that registers without one.
    pub server: ServerOptions,
    /// TLS, credentials and limits before authentication. Default: TLS is optional, and no request needs credentials.
    pub security: SecurityConfig,
    /// Runs a controller on the same port. Default: none.
    pub controller: Option<ControllerConfig>,
    /// A broker of this process is one of the controller's replicas. The controller then founds or joins no cluster before
    /// [`NameServer::set_store`]. Default false.
    pub has_replica: bool,
    /// Receives a line for each refusal, election and administrative change. Default: they are dropped.
    pub on_event: EventListener,
    /// Gets the lines of the audit log instead, with their fields.
    pub on_audit: Option<EventListener<(AuditKind, AuditLine)>>,
}

/// See [`NameServerConfig::on_event`]; called on an event loop and must not block.
#[derive(Clone)]
pub struct EventListener<T = Event>(Arc<dyn Fn(T) + Send + Sync>);

impl<T> EventListener<T> {
    /// Passes every line to `receive`.
    pub fn new(receive: impl Fn(T) + Send + Sync + 'static) -> Self {
        Self(Arc::new(receive))
    }
}

impl<T> std::fmt::Debug for EventListener<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("EventListener")
    }
}

impl Default for NameServerConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 9876)),
            outside_port: None,
            scan_not_active_broker_interval: Duration::from_secs(5),
            enable_all_topic_list: true,
            enable_topic_list: true,
            directory: None,
            fs: Arc::new(OsFs),
            server: ServerOptions::default(),
            security: SecurityConfig::default(),
            controller: None,
            has_replica: false,
            on_event: EventListener::new(drop),
            on_audit: None,
        }
    }
}

/// Why a name server does not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NameServerError {
    /// The address cannot be listened on.
    #[error("name server cannot listen on {address}")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The operating system's reason.
        #[source]
        source: io::Error,
    },
    /// Its security settings or certificates cannot be used.
    #[error(transparent)]
    Security(#[from] SecurityError),
    /// Its controller does not start.
    #[error(transparent)]
    Controller(#[from] ControllerError),
    /// Neither `kvConfig.json` nor its `.bak` can be read.
    #[error("cannot read {}", path.display())]
    StoredState {
        /// The file.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
}

/// A running name server. Dropping it stops accepting; [`NameServer::shutdown`] stops it gracefully.
pub struct NameServer {
    server: Server,
    outside: Option<Server>,
    service: Arc<NameServerService>,
    warnings: Vec<String>,
    clock: Arc<dyn Clock>,
    stop: watch::Sender<bool>,
}

impl NameServer {
    /// Binds and serves.
    pub fn start(
        config: NameServerConfig,
        loops: &Arc<EventLoops>,
        clock: Arc<dyn Clock>,
    ) -> Result<NameServer, NameServerError> {
        let (address, interval, options) = (config.listen, config.scan_not_active_broker_interval, config.server);
        let stored = StoredState::load(&config).map_err(|source| {
            let path = config.directory.clone().unwrap_or_default().join("kvConfig.json");
            NameServerError::StoredState { path, source }
        })?;
        let fs = Arc::clone(&config.fs);
        let mut warnings = Vec::new();
        let security = config.security.clone().resolve(&*fs, &mut warnings)?;
        let (EventListener(on_event), on_audit) = (config.on_event.clone(), config.on_audit.clone());
        let audit = Arc::new(AuditLog::new(Arc::clone(&clock), move |kind, line| match &on_audit {
            Some(EventListener(on_audit)) => on_audit((kind, line)),
            None if kind == AuditKind::Change => on_event(Event::Change(line.text)),
            None => on_event(Event::Problem(line.text)),
        }));
        let gate = Gate::new(&security, Arc::clone(&audit))?;
        if !gate.requires_credentials() && security.is_exposed(address.ip()) {
            warnings.push(format!("the name server listens on {} without credentials: anyone who reaches it can redirect clients; set namesrvCredentials", address.ip()));
        }
        let admission = Admission::new(&security, gate.requires_credentials(), &fs, &audit)?;
        let controller = match config.controller.clone() {
            Some(controller) => {
                let options =
                    ChannelOptions { tls: TlsClient::for_server(&security.tls, &fs, &audit)?, ..Default::default() };
                let credentials =
                    security.name_server_credentials.as_ref().or_else(|| security.acl.administrators().next());
                let client = Client::new(Arc::clone(loops), Arc::clone(&clock), options).with_credentials(credentials);
                Some(Controller::start(controller, fs, client, Arc::clone(&config.on_event.0))?)
            }
            None => None,
        };
        if let Some(controller) = controller.as_ref().filter(|_| !config.has_replica) {
            controller.set_store(None);
        }
        let service = NameServerService::new(config, stored, gate, controller, Arc::clone(&clock));
        let outside = bind_outside(&service, &admission, loops)?;
        let server = Port::bind(address)
            .and_then(|port| {
                Server::start(port, options, Some(admission), Arc::clone(&service), loops, Arc::clone(&clock))
            })
            .map_err(|source| NameServerError::Bind { address, source })?;
        let (stop, mut stopped) = watch::channel(false);
        let (scan_clock, scanned) = (Arc::clone(&clock), Arc::clone(&service));
        loops.spawn(async move {
            loop {
                tokio::select! {
                    () = sleep(&scan_clock, interval) => scanned.scan_not_active_broker(),
                    // An error means that the name server was dropped, which is a stop as well.
                    _ = stopped.changed() => return,
                }
                injection_point("broker scan");
            }
        });
        Ok(NameServer { server, outside, service, warnings, clock, stop })
    }

    /// What its security settings leave unprotected.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Where credentials are required, also accepts the users of a broker in this process, as their policies allow. So one set of
    /// credentials deletes a topic on both. Only the first call has an effect.
    pub fn accept_users_of(&self, access: Arc<AccessControl>, cluster: String) {
        self.service.gate.broker_users.get_or_init(|| (access, cluster));
    }

    /// Lets tunnels reach a broker of this process, which listens on `local` and is `advertised` as `host:port`.
    pub fn add_own_broker(&self, advertised: String, local: SocketAddr) {
        self.service.own_brokers.write().push(OwnBroker::new(advertised, local));
    }

    /// Tells the controller, if there is one, what the broker in this process has stored. See [`NameServerConfig::has_replica`].
    pub fn set_store(&self, broker_name: &str, claim: &StoreClaim<'_>) {
        if let Some(controller) = &self.service.controller {
            controller.set_store(Some((broker_name, claim)));
        }
    }

    /// Its controller, if it has one.
    pub fn controller(&self) -> Option<&Controller> {
        self.service.controller.as_ref()
    }

    /// A function that tells whether its controller [votes](Controller::votes); `None` if it has no controller.
    pub fn controller_votes(&self) -> Option<impl Fn() -> bool + Send + Sync + use<>> {
        self.service.controller.as_ref()?;
        let service = Arc::downgrade(&self.service);
        Some(move || service.upgrade().is_some_and(|it| it.controller.as_ref().is_some_and(Controller::votes)))
    }

    /// Where it listens, with the port that was given for port 0.
    pub fn local_addr(&self) -> SocketAddr {
        self.server.local_addr()
    }

    /// Where its outside port listens, if it has one.
    pub fn outside_addr(&self) -> Option<SocketAddr> {
        self.outside.as_ref().map(Server::local_addr)
    }

    /// Stops accepting, lets replies go out for up to a second, closes all connections. Returns their number.
    pub async fn shutdown(&self) -> usize {
        let _ = self.stop.send(true);
        if let Some(controller) = &self.service.controller {
            controller.stop();
        }
        let grace = Duration::from_secs(1);
        let Some(outside) = &self.outside else { return self.server.shutdown(grace, &self.clock).await };
        let closed = tokio::join!(self.server.shutdown(grace, &self.clock), outside.shutdown(grace, &self.clock));
        closed.0 + closed.1
    }
}

/// Both ports share `admission`, so they have the same TLS and the same limits before authentication.
fn bind_outside(
    service: &Arc<NameServerService>,
    admission: &Arc<Admission>,
    loops: &Arc<EventLoops>,
) -> Result<Option<Server>, NameServerError> {
    let Some(port) = service.config.outside_port else { return Ok(None) };
    let address = SocketAddr::new(service.config.listen.ip(), port);
    let outside = Arc::new(OutsideService(Arc::clone(service)));
    let clock = Arc::clone(&service.clock);
    Port::bind(address)
        .and_then(|port| Server::start(port, service.config.server, Some(Arc::clone(admission)), outside, loops, clock))
        .map(Some)
        .map_err(|source| NameServerError::Bind { address, source })
}
