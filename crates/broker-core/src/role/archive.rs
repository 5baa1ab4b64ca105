//! How a master passes its archive to a slave.

use rocketmq_codec::Refusal;
use rocketmq_store::ObjectName;
use serde::{Deserialize, Serialize};

use crate::context::Core;
use crate::pipeline::store_error;

const PAGE_OBJECTS: usize = 4_096;
const PAGE_BYTES: usize = 4 * 1024 * 1024;

/// What a slave asks for.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ArchiveRequest {
    /// An [`ArchivePage`] of the log files that start from the first position on, and before the second.
    List(i64, i64),
    /// An object's [description](rocketmq_store::ObjectDescription), or `null` if it is gone.
    Describe(ObjectName),
    /// Some bytes of an object from a position on; none if it is gone.
    Read(ObjectName, u64),
}

/// The objects of some whole log files.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchivePage {
    /// Oldest first; empty after the last page.
    pub objects: Vec<ObjectName>,
    /// The log files from here on get their objects later.
    pub log_start: i64,
}

impl ArchiveRequest {
    /// The body of the response. Blocks.
    pub fn serve(&self, Core { store, .. }: &Core) -> Result<Vec<u8>, Refusal> {
        let json = match self {
            Self::List(from, to) => {
                let log_start = store.min_physical_offset();
                serde_json::to_vec(&ArchivePage {
                    objects: store.archived_objects(*from..*to, PAGE_OBJECTS),
                    log_start,
                })
            }
            Self::Describe(name) => serde_json::to_vec(&store.describe_object(name)),
            Self::Read(name, position) => return store.read_object(name, *position, PAGE_BYTES).map_err(store_error),
        };
        json.map_err(Refusal::system_error)
    }
}
