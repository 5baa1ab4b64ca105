//! A node from its start to its stop.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use futures_util::future::join_all;
use rocketmq_broker::{Broker, BrokerConfig, OwnController, ShutdownSummary};
use rocketmq_env::panics::catch;
use rocketmq_env::{Clock, Clocks, Fs};
use rocketmq_log::with_causes;
use rocketmq_namesrv::{ControllerConfig, NameServer, NameServerConfig};

use crate::drain::{self, Drained};
use crate::error::NodeError;
use crate::membership::Membership;
use crate::threads::NodeThreads;

/// The longest that one node delays the exit of the process, or the report of a panic.
pub const ABANDON_TIMEOUT: Duration = Duration::from_secs(5);

/// In the directory of the first broker.
const NAME_SERVER_DIRECTORY: &str = "namesrv";
/// In the directory of the name server.
const CONTROLLER_DIRECTORY: &str = "controller";

/// Where a node with the data directory `root` keeps the state of its controller.
pub fn controller_directory(root: &Path) -> PathBuf {
    root.join(NAME_SERVER_DIRECTORY).join(CONTROLLER_DIRECTORY)
}

/// What a node runs. A broker or a name server that runs alone is a node without the other part.
pub struct NodeConfig {
    /// In the first set, the name server also runs a controller.
    pub membership: Membership,
    /// See [`NodeConfig::name_server_beside`].
    pub name_server: Option<NameServerConfig>,
    /// One for each replica group.
    pub brokers: Vec<BrokerConfig>,
    /// Where all its files are.
    pub fs: Arc<dyn Fs>,
    /// The time of messages, if it is not real time.
    pub message_clock: Option<Arc<dyn Clock>>,
}

impl NodeConfig {
    /// A name server on `port` that has the address, the directory and the protection of the node's `first` broker.
    pub fn name_server_beside(first: &BrokerConfig, port: u16) -> NameServerConfig {
        NameServerConfig {
            listen: SocketAddr::new(first.bind_address, port),
            directory: Some(first.store.root.join(NAME_SERVER_DIRECTORY)),
            security: first.security.clone().for_own_name_server(),
            ..NameServerConfig::default()
        }
    }
}

/// What a node has done until it stopped.
#[derive(Debug)]
pub struct NodeSummary {
    /// Of all its brokers together; `None` if it has none.
    pub brokers: Option<ShutdownSummary>,
    /// The connections that its name server has closed.
    pub name_server_connections: usize,
}

/// A running node. Its methods block, so no event loop may call them.
pub struct Node {
    /// With their names.
    brokers: Vec<(String, Broker)>,
    name_server: Option<NameServer>,
    /// Those with which the brokers register.
    name_server_addresses: Vec<String>,
    /// Last, so that the servers are dropped while their threads still run.
    threads: NodeThreads,
}

impl Node {
    /// Starts the name server, and then one broker after the other. `on_started` gets the index of each broker once
    /// clients can find it. If one part fails, those that have started are stopped.
    pub fn start(config: NodeConfig, threads: NodeThreads, on_started: impl FnMut(usize)) -> Result<Self, NodeError> {
        let mut node = Self { brokers: Vec::new(), name_server: None, name_server_addresses: Vec::new(), threads };
        let Err(error) = node.start_parts(config, on_started) else { return Ok(node) };
        match node.shutdown() {
            // A failure of the node is why its other parts could not start.
            Err(failure @ (NodeError::Failed(_) | NodeError::FailedTwice { .. })) => Err(failure),
            // A store that fails to flush now recovers from its log at the next start.
            _ => Err(error),
        }
    }

    fn start_parts(&mut self, config: NodeConfig, mut on_started: impl FnMut(usize)) -> Result<(), NodeError> {
        let NodeConfig { membership, name_server, brokers, fs, message_clock } = config;
        let real_time: Arc<dyn Clock> = self.threads.real_time.clone();
        let clocks =
            Clocks { messages: message_clock.unwrap_or_else(|| Arc::clone(&real_time)), connections: real_time };
        let groups: Vec<_> = brokers.iter().map(|config| config.broker_name.clone()).collect();
        if let Some(config) = name_server {
            let config = NameServerConfig { fs: Arc::clone(&fs), has_replica: !groups.is_empty(), ..config };
            self.start_name_server(config, &membership, groups.len())?;
        }
        self.name_server_addresses = match (&self.name_server, &membership) {
            (Some(own), Membership::Single) => vec![reachable(own.local_addr()).to_string()],
            _ => brokers.first().map(|first| first.namesrv_addrs.clone()).unwrap_or_default(),
        };
        for (index, mut config) in brokers.into_iter().enumerate() {
            config.placement = membership.placement(&groups, index, self.name_server.is_some());
            self.start_broker(config, &fs, &clocks)?;
            on_started(index);
        }
        Ok(())
    }

    fn start_name_server(
        &mut self,
        mut config: NameServerConfig,
        membership: &Membership,
        brokers: usize,
    ) -> Result<(), NodeError> {
        if let Membership::FirstSet(peers) = membership {
            let directory = config.directory.as_ref().ok_or(NodeError::NoDirectory)?.join(CONTROLLER_DIRECTORY);
            let controller = ControllerConfig { peers: peers.addresses.clone(), index: peers.own, directory, brokers };
            config.controller = Some(controller);
            // Peers are on other machines, so their certificates have to be verified.
            config.security.has_own_name_server = false;
        }
        let NodeThreads { loops, real_time, .. } = &self.threads;
        self.name_server = Some(self.threads.run(|| NameServer::start(config, loops, real_time.clone()))??);
        Ok(())
    }

    fn start_broker(&mut self, mut config: BrokerConfig, fs: &Arc<dyn Fs>, clocks: &Clocks) -> Result<(), NodeError> {
        let (name, cluster) = (config.broker_name.clone(), config.broker_cluster_name.clone());
        if config.has_neighbors() {
            config.events = config.events.of_broker(&name);
        }
        if let Some(name_server) = &self.name_server {
            config.namesrv_addrs.clone_from(&self.name_server_addresses);
            config.security.has_own_name_server = config.namesrv_addrs.len() == 1;
            config.own_controller = name_server.controller_votes().map(OwnController::new);
        }
        // The list of settings shows the given value in place of the effective one.
        if !config.namesrv_addrs.is_empty() {
            config.given.insert("namesrvAddr".to_owned(), config.namesrv_addrs.join(";"));
        }
        let first = self.brokers().next();
        let start = || Broker::start_beside(first, config, &self.threads.loops, Arc::clone(fs), clocks.clone());
        let broker = self.threads.run(start)??;
        if let Some(name_server) = &self.name_server {
            name_server.add_own_broker(broker.advertised_addr(), broker.local_addr());
            broker.store_claim().inspect(|claim| name_server.set_store(&name, claim));
        }
        let registered = self.threads.wait_for(broker.registered());
        if let Some(name_server) = &self.name_server {
            name_server.accept_users_of(broker.access_control(), cluster);
        }
        self.brokers.push((name, broker));
        registered
    }

    /// One for each replica group. The first has the node's users, and serves its metrics.
    pub fn brokers(&self) -> impl Iterator<Item = &Broker> {
        self.brokers.iter().map(|(_, broker)| broker)
    }

    /// `None` if the node runs none.
    pub fn name_server(&self) -> Option<&NameServer> {
        self.name_server.as_ref()
    }

    /// `host:port` of the name servers through which clients find the node.
    pub fn name_server_addresses(&self) -> &[String] {
        &self.name_server_addresses
    }

    /// The threads that it runs on.
    pub fn threads(&self) -> &NodeThreads {
        &self.threads
    }

    /// Hands the node's masters over, and serves Apache's clients until they have left or `clients_timeout` has passed.
    /// `on_waiting` gets what the drain waits for, whenever that changes. The node can be shut down after an error too.
    pub fn drain(&self, clients_timeout: Duration, on_waiting: impl FnMut(&str)) -> Result<Drained, NodeError> {
        let clock: Arc<dyn Clock> = self.threads.real_time.clone();
        self.threads.wait_for(drain::before_stop(&self.brokers, &clock, clients_timeout, on_waiting))?
    }

    /// Stops all brokers at once, and then the name server. A node that has failed is abandoned instead.
    ///
    /// # Errors
    /// If the node has failed, or a store could not be flushed.
    pub fn shutdown(self) -> Result<NodeSummary, NodeError> {
        let stopped = self.threads.wait_for(async {
            let summaries = join_all(self.brokers().map(Broker::shutdown)).await;
            (summaries, self.stop_name_server().await)
        });
        if let Some(reason) = self.threads.domain.failure().map(str::to_owned) {
            return Err(match self.abandon().map_err(|error| with_causes(&error)) {
                Err(then) if !then.contains(&reason) => NodeError::FailedTwice { reason, then },
                _ => NodeError::Failed(reason),
            });
        }
        let (summaries, name_server_connections) = stopped?;
        let summaries = summaries.into_iter().collect::<Result<Vec<_>, _>>()?;
        Ok(NodeSummary { brokers: summaries.into_iter().reduce(combined), name_server_connections })
    }

    /// Stops the node and closes its files without waiting for clients or other nodes, within [`ABANDON_TIMEOUT`].
    pub fn abandon(self) -> Result<(), NodeError> {
        let (done, outcome) = mpsc::channel();
        let work = move || {
            let closed = catch(|| self.threads.loops.first().block_on(self.close_at_once()));
            drop(self);
            // Fails only after the timeout, which was reported.
            let _ = done.send(closed);
        };
        // On another thread, because a disk may hang.
        thread::Builder::new().name("rocketmq-exit".to_owned()).spawn(work)?;
        outcome.recv_timeout(ABANDON_TIMEOUT).map_err(NodeError::NotStopped)?.map_err(NodeError::Failed)?
    }

    async fn close_at_once(&self) -> Result<(), NodeError> {
        let (closed, _) = tokio::join!(join_all(self.brokers().map(Broker::abandon)), self.stop_name_server());
        Ok(closed.into_iter().collect::<Result<(), _>>()?)
    }

    /// Returns how many connections it has closed.
    async fn stop_name_server(&self) -> usize {
        match &self.name_server {
            Some(name_server) => name_server.shutdown().await,
            None => 0,
        }
    }
}

/// The address to connect to for one that is listened on: a wildcard becomes loopback.
fn reachable(mut address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    address
}

fn combined(one: ShutdownSummary, other: ShutdownSummary) -> ShutdownSummary {
    ShutdownSummary {
        messages_put: one.messages_put + other.messages_put,
        messages_got: one.messages_got + other.messages_got,
        held_pulls_answered: one.held_pulls_answered + other.held_pulls_answered,
        connections_closed: one.connections_closed + other.connections_closed,
        name_servers_told: one.name_servers_told.min(other.name_servers_told),
        commit_log_end: one.commit_log_end + other.commit_log_end,
        took_ms: one.took_ms.max(other.took_ms),
    }
}
