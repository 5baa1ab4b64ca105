//! Wiring: starts and stops replication. Links and role changes share one event loop of their own, so they may wait for the disk, and
//! never run at the same time.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::config::BrokerRole;
use rocketmq_broker_core::error::BrokerError;
use rocketmq_broker_core::meta::advertised::host_and_port;
use rocketmq_broker_core::role::planned_stop::pause_services;
use rocketmq_env::sleep;
use rocketmq_remoting::EventLoops;
use rocketmq_remoting::task::spawn_blocking;
use tokio::net::TcpListener;
use tokio::sync::{Notify, watch};

use super::controller::api::ControllerApi;
use super::controller::take_roles;
use super::master::serve_slaves;
use super::node::Node;
use super::planned_stop::{is_slave_behind, pass_on};
use super::slave::follow_registered;
use crate::tasks::Tasks;

/// How long a stopping master waits for its slaves to catch up, and how often it checks.
const STOP_GRACE: Duration = Duration::from_secs(1);
const STOP_POLL: Duration = Duration::from_millis(5);

/// Running replication. Dropping it waits for its event loop to end.
pub(crate) struct Replication {
    pub(crate) tasks: Tasks,
    pub(crate) controller: Option<Arc<ControllerApi>>,
    node: Arc<Node>,
}

impl Replication {
    /// `main_tasks` run on the broker's main event loops; `registered_master` is the master according to the name
    /// servers.
    pub(crate) fn start(
        node: Arc<Node>,
        main_tasks: &Tasks,
        role_hint: Arc<Notify>,
        registered_master: watch::Receiver<Option<String>>,
    ) -> Result<Self, BrokerError> {
        let name = "rocketmq-replica";
        let own_loop = EventLoops::for_blocking_work(name).map_err(|source| BrokerError::Thread { name, source })?;
        let role = node.config.fixed_role();
        let listener = if role == Some(BrokerRole::Slave) { None } else { listen(&node, &own_loop)? };
        let tasks = Tasks::new(own_loop, Arc::clone(&node.core.stats));
        if let Some(listener) = listener {
            tasks.spawn("replication port", serve_slaves(Arc::clone(&node), listener));
        }
        let controller = role.is_none().then(|| ControllerApi::new(Arc::clone(&node)).map(Arc::new)).transpose()?;
        if let Some(api) = &controller {
            main_tasks.spawn("controller heartbeat", Arc::clone(api).keep_alive());
            tasks.spawn("controller", take_roles(Arc::clone(api), role_hint));
        } else if role == Some(BrokerRole::Slave) {
            let node = Arc::clone(&node);
            tasks.spawn("replication", async move { follow_registered(&node, registered_master).await });
        }
        Ok(Self { tasks, controller, node })
    }

    /// Passes on what a master knows and lets the slaves catch up, then [ends](Replication::end).
    pub(crate) async fn stop(self) -> Result<(), BrokerError> {
        let (core, deadline) = (&self.node.core, self.node.core.connection_clock.uptime() + STOP_GRACE);
        let pause = pause_services(self.node.runtime.core());
        pass_on(self.node.runtime.core(), core, &pause).await;
        while is_slave_behind(core) && core.connection_clock.uptime() < deadline {
            sleep(&core.connection_clock, STOP_POLL).await;
        }
        self.end().await
    }

    /// Ends all links and leaves the role to another replica.
    pub(crate) async fn end(self) -> Result<(), BrokerError> {
        let Self { tasks, controller, node } = self;
        let end = move || {
            drop(tasks);
            controller.inspect(|api| api.close());
            node.runtime.resign()
        };
        spawn_blocking(end).await.map_err(|panic| BrokerError::Replication(panic.to_string()))?
    }
}

fn listen(node: &Node, own_loop: &EventLoops) -> Result<Option<TcpListener>, BrokerError> {
    let (meta, config) = (&node.core.meta, node.core.meta.config());
    let next_port = if config.listen_port == 0 { 0 } else { config.listen_port.wrapping_add(1) };
    let address =
        SocketAddr::new(config.bind_address, node.config.listen_port.filter(|port| *port > 0).unwrap_or(next_port));
    let bind = || -> io::Result<_> {
        let (listener, _context) = (std::net::TcpListener::bind(address)?, own_loop.first().enter());
        listener.set_nonblocking(true)?;
        Ok((listener.local_addr()?.port(), TcpListener::from_std(listener)?))
    };
    match bind() {
        Ok((port, listener)) => {
            let host = node.config.advertised_host.as_ref().unwrap_or(&meta.advertised().host);
            meta.ha_address.get_or_init(|| host_and_port(host, node.config.advertised_port.unwrap_or(port)));
            Ok(Some(listener))
        }
        // Apache's sample file for a single broker names this role.
        Err(error) if node.config.fixed_role() == Some(BrokerRole::AsyncMaster) => {
            node.warn(format!("no slave can connect: cannot listen on {address}: {error}; set haListenPort"));
            Ok(None)
        }
        Err(source) => Err(BrokerError::Bind { address, source }),
    }
}
