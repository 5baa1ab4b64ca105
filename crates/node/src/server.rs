//! A node that runs in this process.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use napi::bindgen_prelude::{Function, Object};
use napi::{Env, Error, Result, Task};
use napi_derive::napi;
use parking_lot::Mutex;
use rocketmq_broker::{Broker, ShutdownSummary};
use rocketmq_env::panics::injection_point;
use rocketmq_namesrv::NameServer;
use rocketmq_remoting::LoopProbe;
use rocketmq_server::{ABANDON_TIMEOUT, Node, NodeSummary};

use crate::callback::Callback;
use crate::drain::DrainNode;
use crate::failure::failure;
use crate::guard::{Promised, guard_finalizer, promise, promise_on};
use crate::running_time::NativeRunningTime;

/// A node goes when it is shut down, however long JavaScript keeps its object. It stays locked during a shutdown, so
/// that [`NativeNode::abandon`] waits for one that has begun.
pub(crate) type Running = Arc<Mutex<Option<Node>>>;

/// The settings that are unknown or have no effect.
#[derive(Default)]
pub(crate) struct SettingWarnings {
    /// Of each replica group.
    pub(crate) brokers: Vec<Vec<String>>,
    pub(crate) name_server: Vec<String>,
}

/// The name server of a node.
#[napi(object)]
#[derive(Clone)]
pub struct NativeNameServer {
    /// `host:port` that it listens on.
    pub address: String,
    /// The port whose routes have the brokers' outside addresses.
    pub outside_port: Option<u16>,
    /// Settings without effect, and what is left unprotected.
    pub warnings: Vec<String>,
}

impl NativeNameServer {
    fn of(server: &NameServer, warnings: &[String]) -> Self {
        Self {
            address: server.local_addr().to_string(),
            outside_port: server.outside_addr().map(|address| address.port()),
            warnings: [warnings, server.warnings()].concat(),
        }
    }
}

/// A broker of a node.
#[napi(object)]
#[derive(Clone)]
pub struct NativeBroker {
    /// `host:port` that it listens on.
    pub address: String,
    /// The address for clients in another network, `host:port`.
    pub outside_address: Option<String>,
    /// `host:port` where Prometheus finds its metrics, if they are served.
    pub metrics_address: Option<String>,
    /// `host:port` of its gRPC port, if it has one.
    pub grpc_address: Option<String>,
    /// Which connections it accepts.
    #[napi(ts_type = "'disabled' | 'permissive' | 'enforcing'")]
    pub tls_mode: String,
    /// Whether authentication is enabled.
    pub requires_credentials: bool,
    /// Settings without effect, and what is left unprotected.
    pub warnings: Vec<String>,
}

impl NativeBroker {
    fn of(broker: &Broker, warnings: &[String]) -> Self {
        let security = broker.security();
        Self {
            address: broker.local_addr().to_string(),
            outside_address: broker.outside_addr(),
            metrics_address: broker.metrics_addr().map(|address| address.to_string()),
            grpc_address: broker.grpc_addr().map(|address| address.to_string()),
            tls_mode: security.tls.mode.name().to_owned(),
            requires_credentials: security.acl.authentication_enabled,
            warnings: [warnings, broker.warnings()].concat(),
        }
    }
}

/// A name server, the brokers of its replica groups, or both.
#[napi(custom_finalize)]
pub struct NativeNode {
    name_server: Option<NativeNameServer>,
    name_server_addresses: Vec<String>,
    brokers: Vec<NativeBroker>,
    running: Running,
}

guard_finalizer!(NativeNode);

impl NativeNode {
    pub(crate) fn new(node: Node, warnings: &SettingWarnings) -> Self {
        let brokers = node.brokers().zip(&warnings.brokers);
        Self {
            name_server: node.name_server().map(|server| NativeNameServer::of(server, &warnings.name_server)),
            name_server_addresses: node.name_server_addresses().to_vec(),
            brokers: brokers.map(|(broker, warnings)| NativeBroker::of(broker, warnings)).collect(),
            running: Arc::new(Mutex::new(Some(node))),
        }
    }
}

#[napi]
impl NativeNode {
    /// `null` if it runs none.
    #[napi(catch_unwind, getter)]
    pub fn name_server(&self) -> Option<NativeNameServer> {
        injection_point("getter");
        self.name_server.clone()
    }

    /// `host:port` of the name servers through which clients find it.
    #[napi(catch_unwind, getter)]
    pub fn name_server_addresses(&self) -> Vec<String> {
        self.name_server_addresses.clone()
    }

    /// One for each replica group.
    #[napi(catch_unwind, getter)]
    pub fn brokers(&self) -> Vec<NativeBroker> {
        self.brokers.clone()
    }

    /// Calls `report` if it panics. `shutdown` then stops it at once, and rejects.
    #[napi(catch_unwind)]
    pub fn on_panic(&self, report: Function<'_, String, ()>) -> Result<()> {
        let report = Callback::new(&report)?;
        self.running.lock().as_ref().ok_or_else(stopped)?.threads().on_failure(move |reason| report.call(reason));
        Ok(())
    }

    /// `null` if it has stopped or has no controller.
    #[napi(catch_unwind)]
    pub fn running_time(&self) -> Option<NativeRunningTime> {
        let running = self.running.lock();
        let node = running.as_ref()?;
        let (controller, threads) = (node.name_server()?.controller()?, node.threads());
        let mut probe = LoopProbe::default();
        node.brokers().for_each(|broker| broker.add_replication_to(&mut probe));
        controller.add_to(&mut probe);
        threads.loops.add_to(&mut probe);
        Some(NativeRunningTime { clock: Arc::downgrade(&threads.real_time), controller_time: controller.time(), probe })
    }

    /// Hands its masters over, and waits up to `clients_timeout_ms` for Apache's clients. `on_waiting` gets what it
    /// waits for, whenever that changes.
    #[napi(catch_unwind, ts_return_type = "Promise<NativeDrained>")]
    pub fn drain<'env>(
        &self,
        env: &'env Env,
        clients_timeout_ms: i64,
        on_waiting: Function<'_, String, ()>,
    ) -> Result<Object<'env>> {
        let task = DrainNode {
            running: Arc::clone(&self.running),
            clients_timeout: Duration::from_millis(clients_timeout_ms.unsigned_abs()),
            on_waiting: Callback::new(&on_waiting)?,
        };
        // A process waits for its thread pool when it exits, so there a second signal could not end the drain.
        let builder = thread::Builder::new().name("rocketmq-drain".to_owned());
        promise_on(env, task, |job| builder.spawn(job).map(drop).map_err(|error| failure(&error)))
    }

    /// Stops it gracefully.
    #[napi(catch_unwind, ts_return_type = "Promise<NativeNodeSummary>")]
    pub fn shutdown(&self) -> Promised<StopNode> {
        promise(StopNode { running: Arc::clone(&self.running) })
    }

    /// Ends it and closes its files before this returns, for a process that exits. Throws after five seconds.
    #[napi(catch_unwind)]
    pub fn abandon(&self) -> Result<()> {
        let running = self.running.try_lock_for(ABANDON_TIMEOUT);
        let node = running.ok_or_else(|| Error::from_reason("a server did not stop: its shutdown hangs"))?.take();
        node.map_or(Ok(()), Node::abandon).map_err(|error| failure(&error))
    }
}

pub struct StopNode {
    running: Running,
}

impl Task for StopNode {
    type Output = NodeSummary;
    type JsValue = NativeNodeSummary;

    fn compute(&mut self) -> Result<NodeSummary> {
        let mut running = self.running.lock();
        running.take().ok_or_else(stopped)?.shutdown().map_err(|error| failure(&error))
    }

    fn resolve(&mut self, _: Env, summary: NodeSummary) -> Result<NativeNodeSummary> {
        Ok(NativeNodeSummary {
            brokers: summary.brokers.map(Into::into),
            name_server_connections: u32::try_from(summary.name_server_connections).unwrap_or(u32::MAX),
        })
    }
}

pub(crate) fn stopped() -> Error {
    Error::from_reason("it was shut down already")
}

/// What a node did until it stopped.
#[napi(object)]
pub struct NativeNodeSummary {
    /// Of all its brokers together; absent if it has none.
    pub brokers: Option<NativeShutdownSummary>,
    /// The connections that its name server has closed.
    pub name_server_connections: u32,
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

#[expect(clippy::cast_precision_loss, reason = "counts and offsets are exact in a double up to 2^53")]
impl From<ShutdownSummary> for NativeShutdownSummary {
    fn from(summary: ShutdownSummary) -> Self {
        Self {
            messages_put: summary.messages_put as f64,
            messages_got: summary.messages_got as f64,
            held_pulls_answered: u32::try_from(summary.held_pulls_answered).unwrap_or(u32::MAX),
            connections_closed: u32::try_from(summary.connections_closed).unwrap_or(u32::MAX),
            name_servers_told: u32::try_from(summary.name_servers_told).unwrap_or(u32::MAX),
            commit_log_end: summary.commit_log_end as f64,
            took_ms: summary.took_ms as f64,
        }
    }
}
