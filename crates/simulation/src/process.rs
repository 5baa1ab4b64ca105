//! The process of a node, as the `broker` command runs it.

use std::sync::mpsc;
use std::time::Duration;

use rocketmq_log::with_causes;
use rocketmq_remoting::PoolLimits;
use rocketmq_server::{Node, NodeConfig, NodeError, NodeThreads};

const EVENT_LOOPS: usize = 2;

/// How a process is asked to end.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Stop {
    /// `SIGTERM`, with this `--drain-timeout`.
    Signal(Duration),
    /// `server.shutdown()`, which a node also gets when it has failed.
    Shutdown,
}

pub(crate) struct Process {
    pub(crate) config: NodeConfig,
    pub(crate) limits: PoolLimits,
}

impl Process {
    /// Serves until `stops` has a request. The node sends one to `own_stop` when it learns that another site has taken
    /// over.
    pub(crate) fn run(self, own_stop: mpsc::Sender<Stop>, stops: &mpsc::Receiver<Stop>) -> Result<(), NodeError> {
        let node = Node::start(self.config, NodeThreads::start(EVENT_LOOPS, self.limits)?, drop)?;
        node.threads().on_failure(move |_| _ = own_stop.send(Stop::Shutdown));
        if let Ok(Stop::Signal(clients_timeout)) = stops.recv() {
            match node.drain(clients_timeout, |awaited| trace!("waits for {awaited}")) {
                Ok(drained) => trace!("{drained:?}"),
                Err(error) => trace!("stops without a complete hand-over: {}", with_causes(&error)),
            }
        }
        node.shutdown().map(drop)
    }
}
