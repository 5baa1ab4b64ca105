//! The parts of the core that replication and the broker's wiring work on directly.

use std::sync::Arc;

use rocketmq_env::Clock;
use rocketmq_store::{EpochFile, MessageStore, RunFile};

use crate::context::Core;
use crate::meta::Meta;
use crate::pipeline::writer::Writer;
use crate::stats::BrokerStats;
use crate::time::cluster_clock::ClusterClock;

/// Access below [`ops`](crate::ops). Only the owner of the [`Runtime`](super::Runtime) can get it, so no front end can.
pub struct CoreParts {
    /// The time of connections, which links to other servers run on.
    pub connection_clock: Arc<dyn Clock>,
    /// The time of messages, if it is compared with that of the other replicas.
    pub cluster_clock: Option<Arc<ClusterClock>>,
    /// For reading; every write goes through the runtime or [`writer`](Self::writer).
    pub store: Arc<MessageStore>,
    /// Which master wrote which part of the log; `None` unless in controller mode.
    pub epochs: Option<Arc<EpochFile>>,
    /// Whether the log continues earlier runs; `None` unless in controller mode.
    pub runs: Option<Arc<RunFile>>,
    /// Settings and tables.
    pub meta: Arc<Meta>,
    /// Counters and health.
    pub stats: Arc<BrokerStats>,
    /// The write path.
    pub writer: Arc<Writer>,
}

impl CoreParts {
    pub(super) fn of(Core { cluster_clock, store, epochs, runs, meta, stats, writer, .. }: &Core) -> Self {
        Self {
            connection_clock: Arc::clone(&writer.connection_clock),
            cluster_clock: cluster_clock.clone(),
            store: Arc::clone(store),
            epochs: epochs.clone(),
            runs: runs.clone(),
            meta: Arc::clone(meta),
            stats: Arc::clone(stats),
            writer: Arc::clone(writer),
        }
    }
}
