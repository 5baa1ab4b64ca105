//! What a master has outside its log, as it passes it to a slave.

use std::collections::{BTreeMap, BTreeSet};

use rocketmq_codec::body::{SubscriptionGroupWrapper, TopicConfig, TopicQueueMappingDetail};
use rocketmq_store::StoreError;
use serde::{Deserialize, Serialize};

use super::expiry;
use super::states::{STATES, owner_of, states};
use crate::context::Core;
use crate::meta::creators::CreatorTable;
use crate::meta::progress::{Digests, Progress};
use crate::meta::quotas::QuotaTable;
use crate::meta::request_modes::RequestModeFile;
use crate::meta::schedules::ScheduleTable;
use crate::meta::versions::{Item, Version};

/// Whether [`build`] knows this part of request 906.
pub fn is_part(part: &str) -> bool {
    matches!(part, "tables" | "progress" | "progressAndQueues") || STATES.iter().any(|state| state.part == Some(part))
}

/// A part for the slave on this connection, whose request had this body. Blocks.
pub fn build(core: &Core, part: &str, connection: u64, body: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match part {
        "tables" => {
            // Every later change is in the log. Under a controller, the role alone decides that.
            if !core.config().replication.controller_mode {
                core.meta.journal.add_follower(connection);
                core.meta.checkpoint.note_slave();
            }
            let tables = Tables { log_id: Some(core.meta.checkpoint.name_log()), ..Tables::of(core) };
            serde_json::to_writer(&mut bytes, &tables)?;
        }
        "progress" | "progressAndQueues" => {
            // On an idle link these requests are the most frequent contact.
            core.writer.replicas.note_contact();
            let known = if body.is_empty() { Digests::new() } else { serde_json::from_slice(body)? };
            serde_json::to_writer(&mut bytes, &progress(core, part != "progress", &known))?;
        }
        _ => _ = owner_of(core, part)?.write(&mut bytes)?,
    }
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

/// A master's progress for a slave that has the offsets with these digests.
pub(crate) fn progress(core: &Core, with_queue_ends: bool, known: &Digests) -> Progress {
    let (Core { store, writer, .. }, mut progress) = (core, Progress::default());
    states(core).for_each(|(_, state)| state.share(writer, &mut progress));
    progress.leave_out_offsets(known);
    let queues = if with_queue_ends { store.queues() } else { Vec::new() };
    let ends = queues.iter().map(|queue| (queue.topic().to_owned(), queue.queue_id(), store.offsets(queue).1));
    Progress {
        expiry_ms: expiry::time_for_slaves(core),
        queue_ends: ends.filter(|(.., end)| *end > 0).collect(),
        replica_groups: core.config().placement.groups.len(),
        is_full: matches!(store.writable(), Err(StoreError::DiskFull { .. })),
        log_start: store.min_physical_offset(),
        log_end: store.max_physical_offset(),
        ..progress
    }
}
