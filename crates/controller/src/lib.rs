//! The controller: it records which replicas of a broker are in sync, and elects one of them when the master fails
//! (`org.apache.rocketmq.controller`).
//!
//! `state` is the replicated state machine, `liveness` what this node knows from heartbeats, and `election` the choice of a master
//! from both. None of them does I/O. `raft` connects openraft to files and sockets, `requests` is Apache's protocol, and `node`
//! runs the elections. The controller has no port of its own: the name server passes it requests.

#![forbid(unsafe_code)]

mod election;
#[cfg(test)]
mod explorer;
mod liveness;
mod node;
mod raft;
mod requests;
mod state;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;

use parking_lot::Mutex;
use rocketmq_codec::header::BrokerHeartbeatRequestHeader;
use rocketmq_codec::{Command, response_code};
use rocketmq_env::Fs;
use rocketmq_remoting::reply::{Asker, Handled, Refusal};
use rocketmq_remoting::{Client, Connection};
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Semaphore, oneshot};

use node::Node;
pub use raft::network::RAFT_REQUEST;
use raft::storage::Storage;

const MAX_REQUESTS_IN_FLIGHT: usize = 1024;

/// Settings of one controller.
#[derive(Debug, Clone)]
pub struct ControllerConfig {
    /// `host:port` of every controller, in the same order on each. A position is an identity; its address may change.
    pub peers: Vec<String>,
    /// This controller's position in `peers`.
    pub index: usize,
    /// Where the Raft log and snapshot are stored.
    pub directory: PathBuf,
}

/// Why a controller does not start.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the controller in {}", directory.display())]
pub struct ControllerError {
    directory: PathBuf,
    source: io::Error,
}

/// Receives a line for each election and failure. It must not block.
pub type OnEvent = Arc<dyn Fn(String) + Send + Sync>;

/// A running controller. It has a thread of its own and, as openraft does, always uses real time.
pub struct Controller {
    node: Arc<Node>,
    runtime: Handle,
    in_flight: Arc<Semaphore>,
    thread: Mutex<Option<(oneshot::Sender<()>, JoinHandle<()>)>>,
}

impl Controller {
    /// Opens the storage and joins the peers in the background. `client` calls peers and brokers. Blocks, so it must not be called
    /// on an event loop.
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
        let storage = Storage::open(fs, &config.directory, (&config).into())?;
        let runtime = Builder::new_current_thread().enable_time().build()?;
        let node = runtime.block_on(Node::start(config, storage, client, on_event))?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
        let thread = std::thread::Builder::new().name("rocketmq-controller".to_owned()).spawn(move || {
            let _ = runtime.block_on(stopped);
            // Dropping the runtime waits for a write in progress, which the lock has to outlive.
            drop(runtime);
            drop(lock);
        })?;
        let in_flight = Arc::new(Semaphore::new(MAX_REQUESTS_IN_FLIGHT));
        Ok(Self { node, runtime: handle, in_flight, thread: Mutex::new(Some((stop, thread))) })
    }

    /// Responds to a request in the background.
    ///
    /// # Errors
    /// If the request is malformed or not one for a controller, or if too many are in flight.
    pub fn serve(&self, from: &Arc<Connection>, request: &Command<'_>) -> Handled {
        let asker = Asker::of(from, request);
        let response = requests::handle(Arc::clone(&self.node), from.id(), request)?;
        let permit = Arc::clone(&self.in_flight).try_acquire_owned().map_err(|_error| {
            Refusal::new(response_code::SYSTEM_BUSY, "the controller is overloaded or shutting down")
        })?;
        self.runtime.spawn(async move {
            match response.await {
                Ok(response) => response.send(&asker),
                Err(refusal) => asker.refuse(&refusal),
            }
            drop(permit);
        });
        Ok(())
    }

    /// Records a broker's heartbeat (904).
    pub fn heartbeat(&self, from: &Connection, header: &BrokerHeartbeatRequestHeader<'_>) {
        self.node.liveness().record(from.id(), header);
    }

    /// Starts a failover at once if this was the connection of a master or of the leading controller.
    pub fn disconnected(&self, connection: &Connection) {
        self.node.disconnected(connection.id());
    }

    /// Stops and releases the directory. Call it before closing connections, or that would look like the failure of all brokers.
    pub fn stop(&self) {
        self.in_flight.close();
        if let Some((stop, thread)) = self.thread.lock().take() {
            drop(stop);
            // A panic has been printed already.
            let _ = thread.join();
            self.node.consensus.peers.client.close();
        }
    }
}

impl Drop for Controller {
    fn drop(&mut self) {
        self.stop();
    }
}
