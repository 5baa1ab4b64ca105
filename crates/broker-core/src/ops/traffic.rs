//! Counts the connections of the front ends, and measures their requests.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_env::Clock;

use crate::context::Core;
use crate::stats::measures::Measures;
pub use crate::stats::measures::{ResponseMode, Served};

/// Counts a new connection.
pub fn connected(core: &Core) {
    core.stats.broker.connects.add(1, 1, 0);
}

/// Counts a closed connection, and why it was closed.
pub fn disconnected(core: &Core, was_idle: bool, has_failed: bool) {
    core.stats.broker.disconnected(was_idle, has_failed);
}

/// Measures the latency of requests that arrived together.
pub struct RequestTimer {
    measures: Arc<Measures>,
    clock: Arc<dyn Clock>,
    began: Duration,
}

impl RequestTimer {
    /// `None` unless metrics are exported.
    #[inline]
    pub fn start(core: &Core) -> Option<Self> {
        let measures = core.stats.measures.clone()?;
        Some(Self { measures, clock: Arc::clone(&core.clock), began: core.clock.uptime() })
    }

    /// Records that these requests have got their responses now.
    pub fn record(&self, served: &[Served]) {
        self.measures.served(served, self.clock.uptime() - self.began);
    }
}
