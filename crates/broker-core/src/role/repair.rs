//! What a replica asks of the others when its own copy of something is damaged. Any role responds.

use rocketmq_codec::Refusal;
use rocketmq_store::{Epoch, EpochFile, Fingerprint, MessageStore, StoreError, common_end};
use serde::{Deserialize, Serialize};

use super::archive::ArchiveRequest;
use crate::context::Core;
use crate::error::store_error;

const PAGE_BYTES: usize = 4 * 1024 * 1024;

/// The body of request 906 with the part `repair`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RepairRequest {
    /// The replica group and the cluster of the requester. An address may lead to another.
    pub broker_name: String,
    /// `None` without this package's controller.
    pub cluster_id: Option<String>,
    /// What it needs.
    pub wanted: Wanted,
}

/// The response is empty if the replica does not have it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Wanted {
    /// The intact records of a range of the log, or of its first part.
    Log(i64, i64, Lineage),
    /// The name of the archive's object for a topic and a log file.
    ObjectName(String, i64),
    /// As a new slave gets it.
    Archive(ArchiveRequest),
}

/// Lets another replica tell how far its log is the same one.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Lineage {
    /// The numbers and starts of the epochs, and the end of the log.
    Epochs(Vec<(i32, i64)>, i64),
    /// Without a controller: a record beside the range, unless the log has no other.
    Neighbor(Option<Fingerprint>),
}

impl Lineage {
    /// That of a damaged range.
    pub fn of(store: &MessageStore, epochs: Option<&EpochFile>, start: i64, end: i64) -> Result<Self, StoreError> {
        let log_end = store.max_physical_offset();
        // Records from before the controller have no epoch.
        match epochs.map(|file| file.up_to(log_end)).filter(|epochs| !epochs.is_empty()) {
            Some(epochs) => Ok(Self::Epochs(epochs.iter().map(|it| (it.number, it.start)).collect(), log_end)),
            None => store.fingerprint_beside(start, end).map(Self::Neighbor),
        }
    }

    /// Up to where this broker's log has the same history.
    fn common_end(&self, Core { store, epochs, .. }: &Core) -> Result<i64, StoreError> {
        let own_end = store.max_physical_offset();
        Ok(match self {
            Self::Epochs(theirs, their_end) => {
                let theirs: Vec<_> = theirs.iter().map(|&(number, start)| Epoch { number, start }).collect();
                let own = epochs.as_ref().map(|file| file.up_to(own_end)).unwrap_or_default();
                common_end((&own, own_end), (&theirs, *their_end)).unwrap_or(0)
            }
            Self::Neighbor(Some(theirs)) if store.fingerprint(theirs.position)? != Some(*theirs) => 0,
            Self::Neighbor(_) => own_end,
        })
    }
}

impl RepairRequest {
    /// The body of the response. Blocks.
    pub fn serve(&self, core: &Core) -> Result<Vec<u8>, Refusal> {
        let cluster_id = core.meta.cluster_id.lock().clone();
        let is_other_cluster = cluster_id.is_some() && self.cluster_id.is_some() && cluster_id != self.cluster_id;
        if is_other_cluster || self.broker_name != core.meta.config().broker_name {
            return Err(Refusal::system_error("this broker is of another replica group"));
        }
        match &self.wanted {
            Wanted::Log(start, end, lineage) => read_log(core, *start, *end, lineage).map_err(store_error),
            Wanted::ObjectName(topic, log_file) => {
                let names = core.store.archived_objects(*log_file..log_file.saturating_add(1), usize::MAX);
                let name = names.iter().find(|name| name.topic == *topic);
                name.map_or(Ok(Vec::new()), serde_json::to_vec).map_err(Refusal::system_error)
            }
            Wanted::Archive(request) => request.serve(core),
        }
    }
}

fn read_log(core: &Core, start: i64, end: i64, lineage: &Lineage) -> Result<Vec<u8>, StoreError> {
    let end = end.min(lineage.common_end(core)?);
    let bytes = core.store.read_intact(start, end, PAGE_BYTES)?;
    // The log may have been truncated meanwhile.
    Ok(if lineage.common_end(core)? >= end { bytes } else { Vec::new() })
}
