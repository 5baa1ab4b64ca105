//! The process of a node: its name server and brokers, wired as `crates/node/src/server.rs` does.

use std::error::Error;
use std::sync::{Arc, mpsc};

use rocketmq_broker::{Broker, BrokerConfig, OwnController};
use rocketmq_env::panics::FaultDomain;
use rocketmq_env::{Clocks, Fs, SystemClock};
use rocketmq_namesrv::{NameServer, NameServerConfig};
use rocketmq_remoting::{EventLoops, PoolLimits};

use crate::kernel::{self, random};

pub(crate) struct Process {
    pub(crate) fs: Arc<dyn Fs>,
    pub(crate) limits: PoolLimits,
    pub(crate) name_server: Option<NameServerConfig>,
    /// One for each replica group.
    pub(crate) brokers: Vec<BrokerConfig>,
}

impl Process {
    /// Serves until a signal comes.
    pub(crate) fn run(self, signals: &mpsc::Receiver<()>) -> Result<(), Box<dyn Error>> {
        FaultDomain::default().run(|| self.serve(signals))
    }

    fn serve(self, signals: &mpsc::Receiver<()>) -> Result<(), Box<dyn Error>> {
        let clock = Arc::new(SystemClock::new());
        let name_server_loop = EventLoops::with_limits(1, "namesrv", self.limits)?;
        let loops = EventLoops::with_limits(2, "broker", self.limits)?;
        loops.spawn(exit_on_failure(FaultDomain::current()));
        let name_server = match self.name_server {
            Some(config) => Some(NameServer::start(config, &name_server_loop, clock.clone())?),
            None => None,
        };
        // A store can be slow to open, so one broker may found the cluster before the others have registered.
        if random::one_in(2) {
            kernel::sleep(random::millis(0..1_000));
        }
        let mut brokers = Vec::new();
        for mut config in self.brokers {
            config.own_controller = name_server.as_ref().and_then(NameServer::controller_votes).map(OwnController::new);
            let name = config.broker_name.clone();
            let cluster = config.broker_cluster_name.clone();
            let clocks = Clocks::same(clock.clone());
            let broker = Broker::start_beside(brokers.first(), config, &loops, Arc::clone(&self.fs), clocks)?;
            if let Some(name_server) = &name_server {
                name_server.add_own_broker(broker.advertised_addr(), broker.local_addr());
                if let Some(claim) = broker.store_claim() {
                    name_server.set_store(&name, &claim);
                }
            }
            loops.first().block_on(broker.registered());
            if let Some(name_server) = &name_server {
                name_server.accept_users_of(broker.access_control(), cluster);
            }
            brokers.push(broker);
        }
        signals.recv()?;
        for broker in brokers.iter().rev() {
            loops.first().block_on(broker.shutdown())?;
        }
        if let Some(name_server) = name_server {
            loops.first().block_on(name_server.shutdown());
        }
        Ok(())
    }
}

/// A node stops in this way when it learns that another site has taken over.
async fn exit_on_failure(domain: FaultDomain) {
    let reason = domain.failed().await;
    trace!("exits: {reason}");
    kernel::kill(kernel::own_pid());
}
