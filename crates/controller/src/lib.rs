//! The controller: it records which replicas of a broker are in sync, and elects one of them when the master fails
//! (`org.apache.rocketmq.controller`).
//!
//! `state` is the replicated state machine, `liveness` what this node knows from heartbeats, and `election` the choice of a master
//! from both. None of them does I/O. `raft` connects openraft to files and sockets, `requests` is Apache's protocol, and `node`
//! runs the elections. `admission` keeps out brokers of other clusters. The controller has no port of its own: the name server passes it requests.

#![forbid(unsafe_code)]

mod admission;
mod clocks;
mod election;
#[cfg(test)]
mod explorer;
mod hand_over;
mod liveness;
mod node;
mod raft;
mod refusals;
mod requests;
mod state;
mod superseded;
mod time;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;

use parking_lot::Mutex;
use rocketmq_codec::header::{BrokerHeartbeatRequestHeader, Header, StoreClaim};
use rocketmq_codec::{Command, response_code};
use rocketmq_env::Fs;
use rocketmq_env::panics::{FaultDomain, injection_point};
use rocketmq_remoting::reply::{Handled, Refusal, Responder};
use rocketmq_remoting::{Client, Connection, LoopProbe};
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Semaphore, oneshot};

use admission::{Applicant, Processes};
use node::Node;
use raft::Consensus;
use raft::format::Store;
pub use raft::network::RAFT_REQUEST;
use raft::runtime::use_time;
use raft::storage::Storage;
use superseded::Superseded;
pub use time::Time;

/// The JSON bodies of the requests that Apache's controller does not have.
pub mod bodies {
    pub use crate::raft::changing::PeerChange;
    pub use crate::raft::members::ChangeStatus;
    pub use crate::raft::recovery::{RecoveryRequest, RecoveryStatus};
    pub use crate::raft::status::Status;
}

const MAX_REQUESTS_IN_FLIGHT: usize = 1024;

/// Settings of one controller.
#[derive(Debug, Clone)]
pub struct ControllerConfig {
    /// `host:port` of every controller, in the same order on each. A position is an identity; its address may change. Once an operator
    /// has changed the peers, the log has them, and this list only helps to find them.
    pub peers: Vec<String>,
    /// This controller's position in `peers`.
    pub index: usize,
    /// Where the Raft log and snapshot are stored.
    pub directory: PathBuf,
    /// For how many brokers [`Controller::set_store`] is called, if there are any.
    pub brokers: usize,
}

/// Why a controller does not start.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the controller in {}", directory.display())]
pub struct ControllerError {
    directory: PathBuf,
    source: io::Error,
}

/// A line for the operator.
#[derive(Debug, Clone)]
pub enum Event {
    /// Something has gone as it should, or works again.
    Change(String),
    /// Something has failed, even if it was made up for, as by a failover.
    Problem(String),
}

impl Event {
    /// The line.
    pub fn into_text(self) -> String {
        let (Self::Change(text) | Self::Problem(text)) = self;
        text
    }
}

/// Receives each election and failure. It must not block.
pub type OnEvent = Arc<dyn Fn(Event) + Send + Sync>;

/// A running controller. It has a thread of its own and never uses a virtual clock.
pub struct Controller {
    node: Arc<Node>,
    processes: Mutex<Processes>,
    /// The store of the first broker that has called [`Controller::set_store`]. The controller publishes it once all
    /// brokers of the node have called.
    first_store: Mutex<Option<Store>>,
    /// The number of brokers on this node.
    brokers: usize,
    started: Instant,
    runtime: Handle,
    in_flight: Arc<Semaphore>,
    thread: Mutex<Option<(oneshot::Sender<()>, JoinHandle<()>)>>,
}

impl Controller {
    /// Opens the storage and joins the peers in the background. `client` calls peers and brokers. Blocks, so it must not be called
    /// on an event loop. An empty controller founds or joins no cluster before [`Controller::set_store`].
    pub fn start(
        config: ControllerConfig,
        fs: Arc<dyn Fs>,
        client: Client,
        on_event: OnEvent,
    ) -> Result<Self, ControllerError> {
        let directory = config.directory.clone();
        Self::spawn(config, fs, client, on_event).map_err(|source| ControllerError { directory, source })
    }

    fn spawn(config: ControllerConfig, fs: Arc<dyn Fs>, client: Client, on_event: OnEvent) -> io::Result<Self> {
        if config.index >= config.peers.len() {
            return Err(io::Error::other("it is not among its peers"));
        }
        fs.create_dir_all_durably(&config.directory)?;
        let lock = fs
            .try_lock(&config.directory.join("lock"))?
            .ok_or_else(|| io::Error::other("another controller uses this directory"))?;
        let superseded = Superseded::check(&fs, &config.directory)?;
        let storage = Storage::open(fs, &config.directory, (&config).into(), &on_event)?;
        let runtime = Builder::new_current_thread().enable_time().on_thread_start(FaultDomain::inherit()).build()?;
        let (brokers, time) = (config.brokers, Arc::new(Time::default()));
        use_time(&time);
        let consensus =
            runtime.block_on(Consensus::start(&config, storage, client, Arc::clone(&time), Arc::clone(&on_event)))?;
        let node = Node::start(consensus, superseded, on_event, runtime.handle());
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
        let join_domain = FaultDomain::inherit();
        let thread = std::thread::Builder::new().name("rocketmq-controller".to_owned()).spawn(move || {
            join_domain();
            use_time(&time);
            let _ = runtime.block_on(stopped);
            // Dropping the runtime waits for a write in progress, which the lock has to outlive.
            drop(runtime);
            drop(lock);
        })?;
        let in_flight = Arc::new(Semaphore::new(MAX_REQUESTS_IN_FLIGHT));
        Ok(Self {
            node,
            processes: Mutex::default(),
            first_store: Mutex::default(),
            brokers,
            started: Instant::now(),
            runtime: handle,
            in_flight,
            thread: Mutex::new(Some((stop, thread))),
        })
    }

    /// Describes the store of the broker in this process, with its `brokerName`; `None` if there is no such broker. No cluster is
    /// founded over a store that was a replica, and the first master is the store with the most messages.
    pub fn set_store(&self, store: Option<(&str, &StoreClaim<'_>)>) {
        let consensus = &self.node.consensus;
        let Some((broker_name, claim)) = store else {
            *consensus.store.lock() = Store::NoBroker;
            return;
        };
        let was_replica = claim.cluster_id.is_some() || claim.replica_id.is_some() || claim.last_epoch > 0;
        let mut first = self.first_store.lock();
        let first = first.get_or_insert_with(|| Store::Open {
            broker_name: broker_name.to_owned(),
            cluster: claim.cluster_id.as_deref().map(str::to_owned),
            was_replica,
            replica_id: claim.replica_id,
            log_end: claim.log_end,
            further_ends: BTreeMap::new(),
        });
        if let Store::Open { broker_name: first_name, further_ends, .. } = first
            && first_name != broker_name
            && !was_replica
        {
            further_ends.insert(broker_name.to_owned(), claim.log_end);
        }
        let mut brokers = consensus.brokers.lock();
        brokers.insert(broker_name.to_owned(), (claim.address.to_string(), claim.replica_id));
        let are_all_open = brokers.len() >= self.brokers;
        drop(brokers);
        // A recovery has to know every replica that survives.
        if are_all_open {
            *consensus.store.lock() = first.clone();
        }
    }

    /// Responds to a request in the background.
    ///
    /// # Errors
    /// If the request is malformed or not one for a controller, or if too many are in flight.
    pub fn serve(&self, from: &Arc<Connection>, request: &Command<'_>) -> Handled {
        let responder = Responder::of(from, request);
        let response = requests::handle(Arc::clone(&self.node), from.id(), request)?;
        let permit = Arc::clone(&self.in_flight).try_acquire_owned().map_err(|_error| {
            Refusal::new(response_code::SYSTEM_BUSY, "the controller is overloaded or shutting down")
        })?;
        let (consensus, applicant) = (Arc::clone(&self.node.consensus), self.applicant(request));
        self.runtime.spawn(async move {
            injection_point("controller request");
            let admitted = async {
                if let Some(applicant) = &applicant {
                    applicant.admit(&consensus).await?;
                }
                response.await
            };
            match admitted.await {
                Ok(response) => response.send(&responder, applicant.is_some().then_some(&consensus)),
                Err(refusal) => responder.refuse(&refusal),
            }
            drop(permit);
        });
        Ok(())
    }

    fn applicant(&self, request: &Command<'_>) -> Option<BrokerRequest> {
        let (claim, name) = (StoreClaim::decode(&request.ext).ok()?, request.ext.get("brokerName").unwrap_or_default());
        let has_twin = |id| self.processes.lock().has_twin(name, id, claim.instance, self.started.elapsed());
        Some(BrokerRequest {
            code: request.code,
            broker_name: name.to_owned(),
            has_twin: claim.replica_id.is_some_and(has_twin),
            claim: StoreClaim {
                address: claim.address.into_owned().into(),
                cluster_id: claim.cluster_id.map(|id| id.into_owned().into()),
                ..claim
            },
        })
    }

    /// Records a broker's heartbeat (904), unless it is of another cluster or of a second process with a replica's identity.
    pub fn heartbeat(&self, from: &Connection, request: &Command<'_>, header: &BrokerHeartbeatRequestHeader<'_>) {
        let (claim, storage) = (StoreClaim::decode(&request.ext).ok(), &self.node.consensus.storage);
        let is_foreign = |id: &str| {
            storage.cluster_id().is_some_and(|own| own != id) && !storage.cluster().is_some_and(|own| own.has_had(id))
        };
        if claim.as_ref().and_then(|claim| claim.cluster_id.as_deref()).is_some_and(is_foreign) {
            return;
        }
        let instance = claim.map(|claim| claim.instance);
        if self.processes.lock().record(from.id(), header, instance, self.started.elapsed()) {
            self.node.liveness().record(from.id(), header);
        }
    }

    /// Whether this controller has recently been in touch with a majority, and so knows of every election.
    pub fn has_quorum(&self) -> bool {
        self.node.consensus.has_quorum()
    }

    /// Whether it has caught up, and is a voter in a majority that has a leader.
    pub fn votes(&self) -> bool {
        self.node.consensus.status().votes()
    }

    /// Has `probe` watch its thread.
    pub fn add_to(&self, probe: &mut LoopProbe) {
        probe.watch(&self.runtime);
    }

    /// The time by which it judges its peers.
    pub fn time(&self) -> Arc<Time> {
        Arc::clone(&self.node.consensus.time)
    }

    /// Its own `host:port` among the [peers](Self::peers).
    pub fn own_address(&self) -> &str {
        &self.node.consensus.own_address
    }

    /// `host:port` of every controller, which follows the changes of the peers.
    pub fn peers(&self) -> Vec<String> {
        self.node.consensus.peer_addresses()
    }

    /// Whether a replica of some group has registered with this `host:port`. It may be down.
    pub fn has_replica_at(&self, address: &str) -> bool {
        self.node.consensus.storage.read(|state| {
            state.groups.values().flat_map(|group| group.replicas.values()).any(|replica| replica.address == address)
        })
    }

    /// Whether the cluster had this id before an operator recovered it from one node.
    pub fn has_given_up(&self, cluster_id: &str) -> bool {
        self.node.consensus.storage.cluster().is_some_and(|own| own.id != cluster_id && own.has_had(cluster_id))
    }

    /// Without a quorum: the replica id of the master at `address`, if it belongs to a group of this controller and may have been
    /// replaced since `epoch`.
    pub fn doubtful_master(&self, broker_name: &str, address: &str, epoch: i64) -> Option<i64> {
        let group = self.node.consensus.storage.read(|state| state.groups.get(broker_name).cloned())?;
        let (id, _) = group.replicas.iter().rfind(|(_, replica)| replica.address == address)?;
        self.processes.lock().may_be_replaced(broker_name, &group, epoch, self.started.elapsed()).then_some(*id)
    }

    /// Whether a majority of the controllers has given this group a master, which need not have taken the role yet.
    pub fn has_elected_master(&self, broker_name: &str) -> bool {
        let master = self.node.consensus.storage.read(|state| state.groups.get(broker_name)?.master);
        master.is_some() && self.has_quorum()
    }

    /// Starts a failover at once if this was the connection of a master or of the leading controller.
    pub fn disconnected(&self, connection: &Connection) {
        self.processes.lock().disconnected(connection.id());
        self.node.disconnected(connection.id());
    }

    /// Stops and releases the directory. Call it before closing connections, or that would look like the failure of all brokers.
    pub fn stop(&self) {
        self.in_flight.close();
        if let Some((stop, thread)) = self.thread.lock().take() {
            drop(stop);
            // The fault domain reports a panic.
            let _ = thread.join();
            self.node.consensus.peers.client.close();
        }
    }
}

/// A request with a [`StoreClaim`].
struct BrokerRequest {
    code: i32,
    broker_name: String,
    claim: StoreClaim<'static>,
    has_twin: bool,
}

impl BrokerRequest {
    async fn admit(&self, consensus: &Consensus) -> Handled {
        let Self { code, ref broker_name, ref claim, has_twin } = *self;
        let check = || {
            let (cluster, group) =
                (consensus.storage.cluster(), consensus.storage.read(|state| state.group(broker_name)));
            Applicant { code, broker_name, claim, cluster: cluster.as_ref(), group: &group, has_twin }.admit()
        };
        // The local state may be behind, so it refuses nobody, and admits nobody before it has the cluster's seeds.
        let lacks_cluster = consensus.storage.cluster_id().is_some() && consensus.storage.cluster().is_none();
        if !lacks_cluster && check().is_ok() {
            return Ok(());
        }
        consensus.confirm_leadership().await?;
        // Waiting for the first master is part of founding a cluster.
        let is_lasting = |refusal: &Refusal| refusal.code != response_code::CONTROLLER_MASTER_NOT_AVAILABLE;
        check().inspect_err(|refusal| {
            if is_lasting(refusal) {
                consensus.refusals.record(&claim.address, &refusal.remark);
            }
        })
    }
}

impl Drop for Controller {
    fn drop(&mut self) {
        self.stop();
    }
}
