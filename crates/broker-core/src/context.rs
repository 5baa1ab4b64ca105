//! The parts of a broker that operations work with.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use arc_swap::{ArcSwap, Guard};
use parking_lot::Mutex;
use rocketmq_codec::Refusal;
use rocketmq_codec::level::Level;
use rocketmq_codec::message::message_id::UniqueIdGenerator;
use rocketmq_env::{Clock, Unparker};
use rocketmq_store::{EpochFile, Expiry, MessageStore, RunFile};

use crate::clients::Clients;
use crate::config::BrokerConfig;
use crate::deletion::{Deletion, Holder};
use crate::group::Groups;
use crate::lanes::Lanes;
use crate::message::parsed_properties::BrokerProperties;
use crate::meta::Meta;
use crate::meta::advertised::Advertised;
use crate::pipeline::writer::Writer;
use crate::services::ledger::Ledger;
use crate::services::pause::Rounds;
use crate::services::scheduler::Scheduler;
use crate::services::timer::Timers;
use crate::stats::BrokerStats;
use crate::time::cluster_clock::ClusterClock;
use crate::waiters::QueueWaiters;
use crate::waiters::throttle::Throttle;

/// What a front end passes to the functions of [`ops`](crate::ops). A front end can read only the time, the settings,
/// the address and the role from it.
pub struct Core {
    /// The time of messages.
    pub(crate) clock: Arc<dyn Clock>,
    /// The same clock, if it is compared with those of the other replicas.
    pub(crate) cluster_clock: Option<Arc<ClusterClock>>,
    /// What the master has let expire, for a broker that is not the master.
    pub(crate) master_expiry: Mutex<Expiry>,
    /// For reading; every write goes through [`writer`](Self::writer).
    pub(crate) store: Arc<MessageStore>,
    /// Which master wrote which part of the log; `None` unless in controller mode.
    pub(crate) epochs: Option<Arc<EpochFile>>,
    /// Whether the log continues earlier runs; `None` unless in controller mode.
    pub(crate) runs: Option<Arc<RunFile>>,
    /// Settings and tables.
    pub(crate) meta: Arc<Meta>,
    /// Connected clients.
    pub(crate) clients: Arc<Clients>,
    /// Counters and health.
    pub(crate) stats: Arc<BrokerStats>,
    /// The write path.
    pub(crate) writer: Arc<Writer>,
    /// Requests that wait for messages.
    pub(crate) waiters: Arc<QueueWaiters>,
    /// What waits because its client is over a rate.
    pub(crate) throttle: Arc<Throttle>,
    /// Set when the shutdown begins.
    pub(crate) stopping: AtomicBool,
    /// Those of the services of its role.
    pub(crate) rounds: Arc<Rounds>,
    /// `None` if they are switched off.
    pub(crate) timers: Option<Arc<Mutex<Timers>>>,
    pub(crate) ledger: Ledger,
    pub(crate) scheduler: Scheduler,
    pub(crate) groups: Groups,
    /// The threads for work that leaves the event loops.
    pub(crate) lanes: Lanes,
    pub(crate) broker_properties: ArcSwap<BrokerProperties>,
    pub(crate) unique_ids: UniqueIdGenerator,
    pub(crate) started_ms: i64,
    pub(crate) neighbors: Arc<Neighbors>,
    /// Held while a topic or group changes together with its version.
    pub(crate) catalog_lock: Mutex<()>,
    /// Held from the search for an earlier recall of a timer until the marker is stored.
    pub(crate) recall_lock: Mutex<()>,
}

/// The replicas of other groups in the same process.
#[derive(Default)]
pub(crate) struct Neighbors {
    cores: Mutex<Vec<Weak<Core>>>,
    /// Wakes the service that copies their topics and groups, while this broker is a master.
    pub(crate) copier: Mutex<Option<Unparker>>,
}

impl Neighbors {
    fn cores(&self) -> Vec<Arc<Core>> {
        self.cores.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Tells them that a table of this broker has changed.
    pub(crate) fn wake(&self) {
        for core in self.cores() {
            core.neighbors.copier.lock().iter().for_each(Unparker::unpark);
        }
    }
}

impl Core {
    /// The replicas of the other groups in this process that have started, in that order.
    pub fn neighbors(&self) -> Vec<Arc<Core>> {
        self.neighbors.cores()
    }

    /// Becomes a neighbor of `first` and of its neighbors.
    pub(crate) fn join(self: &Arc<Self>, first: &Arc<Core>) {
        for other in [Arc::clone(first)].into_iter().chain(first.neighbors()) {
            other.neighbors.cores.lock().push(Arc::downgrade(self));
            self.neighbors.cores.lock().push(Arc::downgrade(&other));
        }
    }

    /// The time of messages.
    #[inline]
    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.clock
    }

    /// The time of connections; see [`Clocks`](rocketmq_env::Clocks).
    #[inline]
    pub fn connection_clock(&self) -> &Arc<dyn Clock> {
        &self.writer.connection_clock
    }

    /// The current settings.
    #[inline]
    pub fn config(&self) -> Guard<Arc<BrokerConfig>> {
        self.meta.config()
    }

    /// The current `maxMessageSize`, as the store enforces it.
    pub fn max_message_bytes(&self) -> usize {
        self.store.limits().max_message_bytes()
    }

    /// How clients and records name this broker.
    #[inline]
    pub fn advertised(&self) -> &Advertised {
        self.meta.advertised()
    }

    /// Records the level of a slave that is about to connect.
    pub fn note_slave_level(&self, id: i64, level: Level) {
        self.writer.replicas.note_level(id, level);
    }

    /// Whether this broker is the master of its replicas, or has none.
    #[inline]
    pub fn is_master(&self) -> bool {
        self.meta.is_master()
    }

    /// The refusal of a request that needs the master.
    pub fn not_master(&self) -> Refusal {
        self.writer.replicas.not_master()
    }

    /// Whether the shutdown has begun.
    #[inline]
    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }
}

impl Holder for Core {
    fn forget(&self, deletion: Deletion<'_>) {
        let Self {
            groups,
            // The writer has subscribed before this, and it or `groups` calls these.
            writer: _,
            store: _,
            meta: _,
            stats: _,
            clients: _,
            waiters: _,
            // They compare the positions of their records with the deletions that the store has recorded.
            timers: _,
            ledger: _,
            // A schedule waits for a new topic of the name.
            scheduler: _,
            // They have nothing by topic or group.
            clock: _,
            cluster_clock: _,
            master_expiry: _,
            epochs: _,
            runs: _,
            throttle: _,
            stopping: _,
            rounds: _,
            lanes: _,
            broker_properties: _,
            unique_ids: _,
            started_ms: _,
            neighbors: _,
            catalog_lock: _,
            recall_lock: _,
        } = self;
        groups.forget(deletion);
    }
}
