//! The parts of a broker that operations work with.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rocketmq_codec::message::message_id::UniqueIdGenerator;
use rocketmq_env::Clock;
use rocketmq_store::{EpochFile, MessageStore, RunFile};

use crate::clients::Clients;
use crate::group::Groups;
use crate::meta::Meta;
use crate::pipeline::backlog_readers::BacklogReaders;
use crate::pipeline::half_message::LatestEnds;
use crate::pipeline::parsed_properties::BrokerProperties;
use crate::pipeline::waiters::QueueWaiters;
use crate::pipeline::writer::Writer;
use crate::services::timer::Timers;
use crate::stats::BrokerStats;

/// What a front end passes to the functions of [`ops`](crate::ops). It has no behaviour of its own.
pub struct Core {
    /// The broker's time.
    pub clock: Arc<dyn Clock>,
    /// For reading; every write goes through [`writer`](Self::writer).
    pub store: Arc<MessageStore>,
    /// Which master wrote which part of the log; `None` unless in controller mode.
    pub epochs: Option<EpochFile>,
    /// Whether the log continues earlier runs; `None` unless in controller mode.
    pub runs: Option<RunFile>,
    /// Settings and tables.
    pub meta: Arc<Meta>,
    /// Connected clients.
    pub clients: Arc<Clients>,
    /// Counters and health.
    pub stats: Arc<BrokerStats>,
    /// The write path.
    pub writer: Arc<Writer>,
    /// Requests that wait for messages.
    pub waiters: Arc<QueueWaiters>,
    /// Set when the shutdown begins.
    pub stopping: AtomicBool,
    /// `None` if they are switched off.
    pub(crate) timers: Option<Arc<Mutex<Timers>>>,
    pub(crate) groups: Groups,
    pub(crate) backlog_readers: Arc<BacklogReaders>,
    pub(crate) latest_ends: LatestEnds,
    pub(crate) broker_properties: ArcSwap<BrokerProperties>,
    pub(crate) unique_ids: UniqueIdGenerator,
    pub(crate) started_ms: i64,
}
