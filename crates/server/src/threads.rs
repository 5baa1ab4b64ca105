//! The event loops of a node, and the clock beside them.

use std::sync::Arc;

use rocketmq_env::SystemClock;
use rocketmq_env::panics::{FaultDomain, catch};
use rocketmq_remoting::{EventLoops, PoolLimits};

use crate::error::NodeError;

/// The threads that a node's name server and brokers share. No other node uses them, so the thread that panics
/// identifies the node to stop.
pub struct NodeThreads {
    /// They also share the limits of the connections that they accept.
    pub loops: Arc<EventLoops>,
    /// The time of connections.
    pub real_time: Arc<SystemClock>,
    pub(crate) domain: FaultDomain,
}

impl NodeThreads {
    /// Starts `count` event loops.
    pub fn start(count: usize, limits: PoolLimits) -> Result<Self, NodeError> {
        let domain = FaultDomain::default();
        let loops = domain.run(|| EventLoops::with_limits(count, "rocketmq-server", limits))?;
        let threads = Self { loops, real_time: Arc::new(SystemClock::new()), domain };
        threads.on_failure(|reason| tracing::error!(event = "panic", "stopping: {reason}"));
        Ok(threads)
    }

    /// Calls `report` when a panic or another site's take-over has ended the node, even if that has happened already.
    /// The node then has to be shut down.
    pub fn on_failure(&self, report: impl FnOnce(String) + Send + 'static) {
        let domain = self.domain.clone();
        self.loops.spawn(async move { report(domain.failed().await) });
    }

    /// Runs `work` so that the threads which it starts belong to the node, and so does a panic.
    pub(crate) fn run<T>(&self, work: impl FnOnce() -> T) -> Result<T, NodeError> {
        catch(|| self.domain.run(work)).map_err(NodeError::Failed)
    }

    /// Blocks until `task` has finished or the node has failed.
    pub(crate) fn wait_for<T>(&self, task: impl Future<Output = T>) -> Result<T, NodeError> {
        self.run(|| self.loops.first().block_on(self.domain.unless_failed(task)))?.map_err(NodeError::Failed)
    }
}
