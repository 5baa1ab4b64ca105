//! Wiring: a broker from start to stop.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use rocketmq_auth::{AccessControl, SecurityConfig};
use rocketmq_broker_core::config::{BrokerConfig, MetricsExporterType};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::error::BrokerError;
use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_broker_core::meta::cluster::TakeOver;
use rocketmq_broker_core::meta::routes::{RouteRequests, RouteUpdates};
use rocketmq_broker_core::metrics::tables::unserved_static_topics;
use rocketmq_broker_core::ops::admin::cluster::{self, note_take_over};
use rocketmq_broker_core::ops::offload::changes_made;
use rocketmq_broker_core::role::Runtime;
use rocketmq_broker_core::stats::history::Totals;
use rocketmq_env::{Clocks, Fs, sleep};
use rocketmq_log::with_causes;
use rocketmq_remoting::task::spawn_blocking;
use rocketmq_remoting::{ChannelOptions, Client, EventLoops, LoopProbe, Port, Server, ServerOptions};

use crate::cluster::master_location::MasterLocation;
use crate::cluster::node::Node;
use crate::cluster::own_drain::{DrainReport, drain_node};
use crate::cluster::registration::Registrar;
use crate::cluster::repair;
use crate::cluster::replication::Replication;
use crate::cluster::site::{self, fence};
use crate::cluster::state::ClusterState;
use crate::front::context::Front;
use crate::front::oneways::COUNTING;
use crate::grpc::{Grpc, GrpcServer, advertisement};
use crate::listener::Listener;
use crate::metrics_server::serve_metrics;
use crate::outgoing::Outgoing;
use crate::ports::{bind_main, vip_address};
use crate::security::{Certificates, Security};
use crate::store_id::StoreId;
use crate::tasks::Tasks;

/// How long a shutdown waits for clients to read their responses and for messages to reach the disk.
const STOP_GRACE: Duration = Duration::from_secs(3);
/// How long busy connections may take to drain. The 128 KiB in a client's socket take 4 seconds at 256 kbit/s.
const DRAIN_LIMIT: Duration = Duration::from_secs(5);
/// The same for a master that another replica is to replace. The clients that have left wait for that.
const MASTER_DRAIN_LIMIT: Duration = Duration::from_secs(1);

/// Statistics of a broker's run and shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShutdownSummary {
    /// Messages stored since the start.
    pub messages_put: u64,
    /// Messages delivered to consumers since the start.
    pub messages_got: u64,
    /// Pulls that were held and got a response at the end.
    pub held_pulls_answered: usize,
    /// Connections that were open and closed at the end.
    pub connections_closed: usize,
    /// Name servers that confirmed the unregistration.
    pub name_servers_told: usize,
    /// End of the commit log, all of which is on disk.
    pub commit_log_end: i64,
    /// How long the shutdown took, in milliseconds.
    pub took_ms: u64,
}

/// A running broker. Dropping it stops its listeners and services, but only [`Broker::shutdown`] stops it cleanly.
pub struct Broker {
    /// The main port, and the port two below if that was free.
    servers: Vec<Server>,
    local_address: SocketAddr,
    metrics_address: Option<SocketAddr>,
    grpc: Option<GrpcServer>,
    warnings: Vec<String>,
    front: Arc<Front>,
    registrar: Arc<Registrar>,
    repairs: Mutex<Option<Tasks>>,
    replication: Mutex<Option<Replication>>,
    tasks: Tasks,
    runtime: Arc<Runtime>,
}

impl Broker {
    /// Opens the store, binds and serves. Registration with the name servers continues in the background, see [`Broker::registered`].
    /// Blocks while the store recovers.
    pub fn start(
        config: BrokerConfig,
        loops: &Arc<EventLoops>,
        fs: Arc<dyn Fs>,
        clocks: Clocks,
    ) -> Result<Broker, BrokerError> {
        Self::start_beside(None, config, loops, fs, clocks)
    }

    /// As [`Broker::start`], for a further replica group in the process of `first`. It shares the topics, consumer groups and users
    /// of that broker; see [`BrokerConfig::placement`].
    pub fn start_beside(
        first: Option<&Broker>,
        mut config: BrokerConfig,
        loops: &Arc<EventLoops>,
        fs: Arc<dyn Fs>,
        clocks: Clocks,
    ) -> Result<Broker, BrokerError> {
        let security = Security::load(&mut config, &fs, &clocks.messages)?;
        let take_over = site::load_take_over(&fs, &config.store.root)?;
        let (routes, route_requests) = RouteUpdates::channel();
        let runtime = Arc::new(Runtime::open(config, &fs, &clocks, routes)?);
        Self::serve(Arc::clone(&runtime), first, route_requests, security, take_over, &fs, loops).inspect_err(
            |_error| {
                // The first error is the one to report; what the store cannot write now it recovers from its log.
                let _ = runtime.close();
            },
        )
    }

    fn serve(
        runtime: Arc<Runtime>,
        first: Option<&Broker>,
        route_requests: RouteRequests,
        Security { audit, admission, outgoing_tls, mut warnings }: Security,
        take_over: Option<TakeOver>,
        fs: &Arc<dyn Fs>,
        loops: &Arc<EventLoops>,
    ) -> Result<Broker, BrokerError> {
        let (core, parts) = (runtime.core(), runtime.core_parts());
        let (config, clock) = (core.config(), Arc::clone(core.connection_clock()));
        warnings.extend(unserved_static_topics(core));
        let SecurityConfig { acl, name_server_credentials, .. } = &config.security;
        let credentials = name_server_credentials.as_ref().or(acl.inner_credentials.as_ref());
        let options = ChannelOptions { tls: outgoing_tls.clone(), ..Default::default() };
        let master = MasterLocation::new(runtime.core_parts());
        let signing_as = |credentials| {
            Arc::new(Client::new(Arc::clone(loops), Arc::clone(&clock), options.clone()).with_credentials(credentials))
        };
        let (client, node_client) =
            (signing_as(credentials), signing_as(acl.inner_credentials.as_ref().or(credentials)));
        let state = match first {
            Some(first) => Arc::clone(&first.front.state),
            None => {
                // Only now, because the store's lock guards the user file too.
                let directory = config.store.root.join("config");
                if cluster::is_upgraded_replica(core) {
                    AccessControl::note_earlier_deletion(acl, fs, &directory)?;
                }
                let access = AccessControl::open(acl.clone(), fs, &directory, &mut warnings)?;
                ClusterState::new(
                    &runtime,
                    &Arc::new(access.in_set(&config.broker_name)),
                    &audit,
                    &master,
                    &node_client,
                )
            }
        };
        ClusterState::restrict(core);
        let outgoing = Outgoing::new(outgoing_tls.clone(), acl.inner_credentials.as_ref(), config.wire_compression);
        let certificates = Certificates { admission: Arc::clone(&admission), outgoing: outgoing_tls.clone() };
        let store_id = Arc::new(StoreId::load(&parts.meta, fs));
        let front = Front::new(
            Arc::clone(core),
            Arc::clone(&state),
            Arc::clone(&audit),
            Arc::downgrade(&client),
            master,
            outgoing,
            certificates,
            Arc::clone(&store_id),
        );
        let mut server_options = ServerOptions::with_idle_of_at_least(config.channel_expired_timeout);
        server_options.limits.half_closes = true;
        let accept_on = |port| {
            Server::start(
                port,
                server_options,
                Some(Arc::clone(&admission)),
                Arc::clone(&front),
                loops,
                Arc::clone(&clock),
            )
        };
        let address = SocketAddr::new(config.bind_address, config.listen_port);
        let not_bound = |source| BrokerError::Bind { address, source };
        let (main_port, chosen_vip_port) = bind_main(address).map_err(not_bound)?;
        let server = accept_on(main_port).map_err(not_bound)?;
        let local_address = server.local_addr();
        let bind_grpc = |port| Listener::bind(SocketAddr::new(config.bind_address, port), loops);
        let grpc_listener = config.grpc_port.map(bind_grpc).transpose()?;
        runtime.start(local_address)?;
        first.inspect(|first| cluster::join(core, first.runtime.core()));
        let mut servers = vec![server];
        if let Some(address) = vip_address(local_address) {
            match chosen_vip_port.unwrap_or_else(|| Port::bind(address)).and_then(accept_on) {
                Ok(server) => servers.push(server),
                Err(error) => {
                    config.events.emit(BrokerEvent::VipPortNotListenedOn { address, cause: error.to_string() })
                }
            }
        }
        let tasks = Tasks::new(Arc::clone(loops), Arc::clone(&parts.stats));
        let advertised = grpc_listener.as_ref().map(|listener| advertisement(core, listener.address.port()));
        let grpc = grpc_listener.zip(advertised.clone()).map(|(listener, advertised)| {
            let grpc = Grpc::new(core, &front.access, &audit, &client, &front.master, &front.outgoing, advertised);
            GrpcServer::start(listener, grpc, Arc::clone(&admission), loops, &tasks)
        });
        if first.is_none() {
            tasks.spawn("cluster state", Arc::clone(&state).run(node_client, Arc::clone(&client)));
            tasks.spawn("admission", Arc::clone(&state).open_after_patience());
        }
        let registrar = Registrar::new(
            Arc::clone(core),
            Arc::clone(&parts.meta),
            Arc::clone(&client),
            Arc::clone(&clock),
            advertised,
            store_id,
        );
        let node = Arc::new(Node {
            runtime: Arc::clone(&runtime),
            core: parts,
            config: config.replication.clone(),
            master: Arc::clone(&front.master),
            access: Arc::clone(&front.access),
            audit,
            state: Arc::clone(&state),
            admission,
            outgoing_tls,
            fs: Arc::clone(fs),
            loops: Arc::clone(loops),
            was_linked_since_start: false.into(),
            registered_run: Default::default(),
        });
        if let Some(take_over) = &take_over {
            note_take_over(state.first(), take_over);
            tasks.spawn("take-over", fence::record(Arc::clone(&node), take_over.clone()));
        }
        let replicate = || {
            Replication::start(Arc::clone(&node), &tasks, Arc::clone(&front.role_hint), registrar.master.subscribe())
        };
        let replication = config.replication.is_enabled().then(replicate).transpose()?;
        // Only now, because replication has loaded the id of the store's cluster.
        if first.is_none() && (config.replication.controller_mode || take_over.is_some()) {
            tasks.spawn("fence", fence::keep_up(Arc::clone(&node), Arc::clone(&client), take_over.is_some()));
        }
        let repairs =
            Mutex::new(Some(repair::start(&node, replication.as_ref().and_then(|it| it.controller.clone()))?));
        let replication = Mutex::new(replication);
        tasks.spawn("registration", Arc::clone(&registrar).run(route_requests));
        let (counted, message_clock) = (Arc::clone(&front), Arc::clone(core.clock()));
        tasks.spawn("one-way reporting", async move {
            loop {
                sleep(&message_clock, COUNTING).await;
                counted.refused_oneways.report_counts();
            }
        });
        let metrics_address = start_metrics(core, &front, loops, &tasks)?;
        Ok(Broker {
            servers,
            local_address,
            metrics_address,
            grpc,
            warnings,
            front,
            registrar,
            repairs,
            replication,
            tasks,
            runtime,
        })
    }

    /// Where the broker listens, with the port that was picked for port 0.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_address
    }

    /// Where Prometheus finds the metrics, if they are served.
    pub fn metrics_addr(&self) -> Option<SocketAddr> {
        self.metrics_address
    }

    /// Where gRPC clients connect, if `grpcPort` is set.
    pub fn grpc_addr(&self) -> Option<SocketAddr> {
        self.grpc.as_ref().map(|grpc| grpc.address)
    }

    /// The `host:port` for clients in another network, if it has the setting `outsideAddress`.
    pub fn outside_addr(&self) -> Option<String> {
        self.runtime.core().advertised().outside_address.clone()
    }

    /// The `host:port` advertised to clients.
    pub fn advertised_addr(&self) -> String {
        self.runtime.core().advertised().address()
    }

    /// What its security settings leave unprotected, and what was not imported.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Its security settings, completed by `tls.properties`.
    pub fn security(&self) -> SecurityConfig {
        self.runtime.core().config().security.clone()
    }

    /// Its users and policies.
    pub fn access_control(&self) -> Arc<AccessControl> {
        Arc::clone(&self.front.access)
    }

    /// What its store is, as it tells its controllers; `None` unless it is in controller mode.
    pub fn store_claim(&self) -> Option<rocketmq_codec::header::StoreClaim<'static>> {
        Some(self.replication.lock().as_ref()?.controller.as_ref()?.claim())
    }

    /// Has `probe` watch the event loop that copies the log and changes the role.
    pub fn add_replication_to(&self, probe: &mut LoopProbe) {
        if let Some(replication) = &*self.replication.lock() {
            replication.tasks.loops.add_to(probe);
        }
    }

    /// Waits for the first registration with the name servers; then clients find the broker.
    pub async fn registered(&self) {
        self.registrar.first_round().await;
    }

    /// Makes the broker read-only, or writable again; see [`Runtime::set_writable`].
    pub fn set_writable(&self, writable: bool) -> Result<(), BrokerError> {
        self.runtime.set_writable(writable)
    }

    /// Begins or renews the drain of its node, and reports how far that is. A frozen controller delays it by a second.
    pub async fn drain(&self) -> DrainReport {
        drain_node(self.runtime.core(), &self.front.name_server_client).await
    }

    /// Has replica `id` of its group elected, for a controller that does not move the role of a drained master.
    ///
    /// # Errors
    /// If there is no controller, or it refuses.
    pub async fn hand_over(&self, id: i64) -> Result<(), BrokerError> {
        let controller = self.replication.lock().as_ref().and_then(|it| it.controller.clone());
        let controller = controller.ok_or_else(|| BrokerError::Replication("there is no controller".to_owned()))?;
        // Apache's controller does not announce the election. It is safe even if this takes too long.
        self.front.master.yield_role(self.runtime.core()).await;
        controller.hand_over(id).await.map_err(|cause| BrokerError::Replication(with_causes(&*cause)))
    }

    /// Stops the broker: refuses new connections, drains the busy ones, refuses sends, unregisters, closes the other
    /// connections, writes the tables, and flushes and closes the store.
    ///
    /// # Errors
    /// The errors of [`Runtime::close`].
    pub async fn shutdown(&self) -> Result<ShutdownSummary, BrokerError> {
        let core = self.runtime.core_parts();
        let began = core.connection_clock.uptime();
        self.grpc.iter().for_each(GrpcServer::send_clients_away);
        tokio::select! {
            biased;
            () = self.front.slowed_oneways.release(&core.connection_clock) => {}
            () = sleep(&core.connection_clock, STOP_GRACE) => {}
        }
        let mut connections_closed: usize = self.servers.iter().map(Server::connection_count).sum();
        let held_pulls_answered = self.drain_connections().await;
        let resigned = self.withdraw(Replication::stop).await;
        let name_servers_told = self.registrar.unregister_all().await;
        let responded = async {
            changes_made(self.runtime.core()).await;
            tokio::join!(self.runtime.drained(), self.front.master.drained())
        };
        tokio::select! {
            _ = responded => {}
            () = sleep(&core.connection_clock, STOP_GRACE) => {}
        }
        if let Some(grpc) = &self.grpc {
            connections_closed += grpc.shutdown().await;
        }
        for server in &self.servers {
            server.shutdown(STOP_GRACE, &core.connection_clock).await;
        }
        changes_made(self.runtime.core()).await;
        self.front.refused_oneways.report_counts();
        self.close().await?;
        resigned?;
        let Totals { messages_put, messages_got, .. } = core.stats.totals();
        Ok(ShutdownSummary {
            messages_put,
            messages_got,
            held_pulls_answered,
            connections_closed,
            name_servers_told,
            commit_log_end: core.store.max_physical_offset(),
            took_ms: u64::try_from((core.connection_clock.uptime() - began).as_millis()).unwrap_or(u64::MAX),
        })
    }

    /// Hands out no more messages, and sends this package's clients away. What they have in flight is still stored and
    /// gets its response. Returns how many held requests it has ended.
    async fn drain_connections(&self) -> usize {
        let (core, clock) = (self.runtime.core(), self.runtime.core().connection_clock());
        let is_replaced = core.is_master() && core.config().replication.controller_mode;
        self.front.is_draining.store(true, Ordering::SeqCst);
        self.runtime.begin_shutdown();
        self.servers.iter().for_each(Server::stop_accepting);
        let held = self.runtime.end_held_requests();
        tokio::select! {
            _ = join_all(self.servers.iter().map(|server| server.drain(clock))) => {}
            () = sleep(clock, if is_replaced { MASTER_DRAIN_LIMIT } else { DRAIN_LIMIT }) => {}
        }
        self.front.is_draining.store(false, Ordering::SeqCst);
        held
    }

    /// Stops the broker and closes its files without waiting for clients, slaves or name servers, which may be in a process
    /// that is exiting.
    ///
    /// # Errors
    /// The errors of [`Runtime::close`].
    pub async fn abandon(&self) -> Result<(), BrokerError> {
        let resigned = self.withdraw(Replication::end).await;
        self.runtime.end_held_requests();
        for server in &self.servers {
            server.shutdown(Duration::ZERO, self.runtime.core().connection_clock()).await;
        }
        self.close().await.and(resigned)
    }

    /// Refuses new connections and sends, ends replication by `end`, and stops the background tasks.
    async fn withdraw<F>(&self, end: impl FnOnce(Replication) -> F) -> Result<(), BrokerError>
    where
        F: Future<Output = Result<(), BrokerError>>,
    {
        self.runtime.begin_shutdown();
        self.servers.iter().for_each(Server::stop_accepting);
        let replication = self.replication.lock().take();
        let resigned = match replication {
            Some(replication) => end(replication).await,
            None => Ok(()),
        };
        self.tasks.stop();
        let repairs = self.repairs.lock().take();
        let ended = spawn_blocking(move || drop(repairs)).await;
        resigned.and(ended.map_err(|panic| BrokerError::Replication(panic.to_string())))
    }

    async fn close(&self) -> Result<(), BrokerError> {
        let runtime = Arc::clone(&self.runtime);
        let closed = spawn_blocking(move || runtime.close()).await;
        closed.map_err(|panic| BrokerError::NotPersisted(panic.to_string()))?
    }
}

/// Serves the metrics if they are enabled, and returns the address.
fn start_metrics(
    core: &Arc<Core>,
    front: &Front,
    loops: &EventLoops,
    tasks: &Tasks,
) -> Result<Option<SocketAddr>, BrokerError> {
    let config = core.config();
    // The first group serves the metrics of the whole node.
    if config.metrics_exporter_type != MetricsExporterType::Prom || config.is_further_group() {
        return Ok(None);
    }
    let address = SocketAddr::new(config.metrics_prom_exporter_host, config.metrics_prom_exporter_port);
    let listener = Listener::bind(address, loops)?;
    let address = listener.address;
    tasks.spawn(
        "metrics",
        serve_metrics(listener, Arc::clone(core), front.name_server_client.clone(), front.certificates.clone()),
    );
    Ok(Some(address))
}
