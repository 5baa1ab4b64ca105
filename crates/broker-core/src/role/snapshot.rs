//! What a master has outside its log, as it passes it to a slave.

use std::collections::{BTreeMap, BTreeSet};

use rocketmq_codec::body::{SubscriptionGroupWrapper, TopicConfig, TopicQueueMappingDetail};
use rocketmq_codec::operation::Operation;
use rocketmq_store::StoreError;
use serde::{Deserialize, Serialize};

use super::states::{owner_of, states};
use super::{expiry, holds};
use crate::context::Core;
use crate::meta::creators::CreatorTable;
use crate::meta::offset_tables::Digests;
use crate::meta::progress::Progress;
use crate::meta::quotas::QuotaTable;
use crate::meta::request_modes::RequestModeFile;
use crate::meta::schedules::ScheduleTable;
use crate::meta::versions::{Item, Version};

/// The [`Tables`] for the slave on this connection. Blocks.
pub fn of_tables(core: &Core, connection: u64) -> std::io::Result<Vec<u8>> {
    // Every later change is in the log. Under a controller, the role alone decides that.
    if !core.config().replication.controller_mode {
        core.meta.journal.add_follower(connection);
        core.meta.checkpoint.note_slave();
    }
    let tables = Tables { log_id: Some(core.meta.checkpoint.name_log()), ..Tables::of(core) };
    Ok(serde_json::to_vec(&tables)?)
}

/// The [`Progress`] for a slave, which has sent the digests of its own or nothing. Blocks.
pub fn of_progress(core: &Core, with_queue_ends: bool, digests: &[u8]) -> std::io::Result<Vec<u8>> {
    // On an idle link these requests are the most frequent contact.
    core.writer.replicas.note_contact();
    let known = if digests.is_empty() {
        Digests::new()
    } else {
        rocketmq_codec::json::from_request(digests).map_err(std::io::Error::other)?
    };
    Ok(serde_json::to_vec(&progress(core, with_queue_ends, &known))?)
}

/// The snapshot of a [state](super::states). Blocks.
pub fn of_state(core: &Core, snapshot: Operation) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    owner_of(core, snapshot)?.write(&mut bytes)?;
    Ok(bytes)
}

/// The tables that only the change log changes. A slave copies them whenever it connects, which also undoes its changes that were
/// never confirmed.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tables {
    /// They have every change before this position of the commit log; `None` from Apache's master.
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
    /// `None` from Apache's master.
    #[serde(default)]
    pub schedules: Option<ScheduleTable>,
    /// `None` from Apache's master.
    #[serde(default)]
    pub quotas: Option<(QuotaTable, CreatorTable)>,
    /// A slave of 0.6.0 asks for the states that follow from the log only if this is set.
    #[serde(default)]
    pub knows_lite: bool,
}

impl Tables {
    /// Reads a master's tables, without the id of its log.
    pub(crate) fn of(Core { meta, .. }: &Core) -> Self {
        Self {
            position: meta.checkpoint.applied(),
            log_id: None,
            versions: meta.versions.all(),
            topics: meta.topics.snapshot().0,
            unfinished_deletions: meta.topics.unfinished_deletions(),
            mappings: meta.static_topics.all(),
            groups: meta.groups.wrapper(),
            modes: meta.request_modes.snapshot(),
            schedules: Some(meta.schedules.all()),
            quotas: Some((meta.quotas.all(), meta.creators.all())),
            knows_lite: true,
        }
    }
}

/// A master's progress for a slave that has the parts with these digests.
pub(crate) fn progress(core: &Core, with_queue_ends: bool, known: &Digests) -> Progress {
    let (Core { store, writer, .. }, mut progress) = (core, Progress::default());
    states(core).for_each(|(_, state)| state.share(writer, &mut progress));
    // Before the holds, so that they are at least as recent as those by which the files before it were deleted.
    let log_start = store.min_physical_offset();
    let (holds, valid_until_ms) = holds::for_slaves(core);
    progress.holds = holds;
    progress.leave_out(known);
    let queues = if with_queue_ends { store.queues() } else { Vec::new() };
    let ends = queues.iter().map(|queue| (queue.topic().to_owned(), queue.queue_id(), store.offsets(queue).1));
    Progress {
        expiry_ms: expiry::time_for_slaves(core).map(|now_ms| now_ms.min(valid_until_ms)),
        queue_ends: ends.filter(|(.., end)| *end > 0).collect(),
        replica_groups: core.config().placement.groups.len(),
        is_full: matches!(store.writable(), Err(StoreError::DiskFull { .. })),
        log_start,
        log_end: store.max_physical_offset(),
        ..progress
    }
}
