//! What a master has outside its log, as it passes it to a slave.

use std::collections::{BTreeMap, BTreeSet};

use rocketmq_codec::body::{SubscriptionGroupWrapper, TopicConfig, TopicQueueMappingDetail};
use rocketmq_store::StoreError;
use serde::{Deserialize, Serialize};

use crate::context::Core;
use crate::meta::delay_offsets::DelayOffsets;
use crate::meta::locks::HeldLock;
use crate::meta::offsets::OffsetTables;
use crate::meta::request_modes::RequestModeFile;
use crate::meta::schedules::ScheduleTable;
use crate::meta::schedules::progress::ScheduleProgress;
use crate::meta::versions::{Item, Version};
pub use crate::pipeline::lite::LiteSnapshot;

/// The lite topics of a master, for [`LiteSnapshot::parse`].
pub fn lite_topics(core: &Core) -> std::io::Result<Vec<u8>> {
    core.writer.lite.snapshot()
}

/// The tables that only the change log changes. A slave copies them whenever it connects, which also undoes its changes that were
/// never confirmed.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tables {
    /// They have every change before this position of the commit log; `None` from a master without a change log.
    pub position: Option<i64>,
    /// Tells a slave whether its log is a copy of this master's, even if the two no longer overlap.
    pub log_id: Option<String>,
    /// How recent the entries are. They are read before the entries, so that none stands for a later value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub versions: Vec<(Item, Version)>,
    /// By name.
    pub topics: BTreeMap<String, TopicConfig>,
    /// Topics whose queues are still to be deleted.
    pub unfinished_deletions: BTreeSet<String>,
    /// The queue mappings of static topics.
    pub mappings: BTreeMap<String, TopicQueueMappingDetail>,
    /// Consumer groups.
    pub groups: SubscriptionGroupWrapper,
    /// Whether groups pull or pop.
    pub modes: RequestModeFile,
    /// `None` from a master of a release without schedules.
    #[serde(default)]
    pub schedules: Option<ScheduleTable>,
    /// Whether the master can send [its lite topics](lite_topics).
    #[serde(default)]
    pub knows_lite: bool,
}

impl Tables {
    /// Reads a master's tables for the slave on this connection. Every later change is in its log.
    pub fn of(Core { meta, .. }: &Core, connection: u64) -> Self {
        // Under a controller, the role alone decides.
        if !meta.config().replication.controller_mode {
            meta.journal.add_follower(connection);
        }
        Self {
            position: meta.checkpoint.applied(),
            log_id: Some(meta.checkpoint.name_log()),
            versions: meta.versions.all(),
            topics: meta.topics.snapshot().0,
            unfinished_deletions: meta.topics.unfinished_deletions(),
            mappings: meta.static_topics.all(),
            groups: meta.groups.wrapper(),
            modes: meta.request_modes.snapshot(),
            schedules: Some(meta.schedules.all()),
            knows_lite: true,
        }
    }
}

/// The progress of the master's consumers and services. It applies only once the slave's log has reached `log_end`:
/// before that it would skip messages whose retries or deliveries the slave lacks.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// Offsets of groups and of the transaction checker.
    pub offsets: OffsetTables,
    /// The queue locks of orderly consumers.
    pub locks: Vec<HeldLock>,
    /// Offsets of the delay levels.
    pub delays: DelayOffsets,
    /// The timer checkpoint, if the master has timers.
    pub timers: Option<Vec<u8>>,
    /// The checkpoint of schedules; `None` from a master without those.
    #[serde(default)]
    pub schedules: Option<ScheduleProgress>,
    /// Deleted topics, each with the log position of its deletion.
    pub deletions: BTreeMap<String, i64>,
    /// By topic, the log position before which its messages have expired or were purged; `None` from a master without those.
    #[serde(default)]
    pub cutoffs: Option<BTreeMap<String, i64>>,
    /// Topic, queue id and next offset of each queue, if they were requested. No record shows them once all messages have expired.
    pub queue_ends: Vec<(String, i32, i64)>,
    /// See [`Upstream::is_full`](crate::pipeline::replicas::Upstream::is_full).
    pub is_full: bool,
    /// Start of the master's log after the rest was read.
    pub log_start: i64,
    /// Its end.
    pub log_end: i64,
}

impl Progress {
    /// Reads a master's progress for a slave. On an idle link these requests are the most frequent contact.
    pub fn of(Core { store, meta, writer, .. }: &Core, with_queue_ends: bool) -> Self {
        writer.replicas.note_contact();
        // First: the slave replays the change log from their position over all of this.
        let offsets = meta.offsets.tables();
        let queues = if with_queue_ends { store.queues() } else { Vec::new() };
        let ends = queues.iter().map(|queue| (queue.topic().to_owned(), queue.queue_id(), store.offsets(queue).1));
        let delays = meta.delay_offsets.lock().clone();
        let schedules = Some(meta.schedule_progress.lock().clone());
        let timers = Some(meta.timer_checkpoint.lock().clone()).filter(|checkpoint| !checkpoint.is_empty());
        Self {
            offsets,
            locks: meta.locks.held(),
            delays,
            timers,
            schedules,
            deletions: store.deletions(),
            cutoffs: Some(store.cutoffs()),
            queue_ends: ends.filter(|(.., end)| *end > 0).collect(),
            is_full: matches!(store.writable(), Err(StoreError::DiskFull { .. })),
            log_start: store.min_physical_offset(),
            log_end: store.max_physical_offset(),
        }
    }
}
