//! The archive as the driver sees it, and how a master passes it to a slave.

use rocketmq_codec::Refusal;
use rocketmq_store::{ObjectName, StoreError};
use serde::{Deserialize, Serialize};

use crate::context::Core;
use crate::derived::{DerivedState, Occasion};
use crate::error::{Attempt, BrokerError, store_error};
use crate::event::BrokerEvent;
use crate::pipeline::writer::Writer;
use crate::services::retention;

/// The time of a restore until the store's first start, which may be days later.
pub(crate) const NOT_STARTED: i64 = i64::MAX;
const PAGE_OBJECTS: usize = 4_096;
const PAGE_BYTES: usize = 4 * 1024 * 1024;

/// The store loads, saves and cuts it together with the log.
pub(super) struct Archive;

impl DerivedState for Archive {
    /// The store copies what outlives a file before it deletes that.
    fn needs_log_before(&self, _: &Writer, _: i64) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// It is all in files.
    fn pass_on(&self, _: &Writer) -> Attempt {
        Ok(())
    }

    /// A master gives queues whose files were lost the offsets that the archive shows. Apache's broker deletes a topic without its
    /// archived messages, which then leave the archive.
    fn reconcile(&self, Writer { store, meta, clock, .. }: &Writer, occasion: Occasion) -> Result<(), BrokerError> {
        if occasion == Occasion::Promotion || occasion == Occasion::Start && meta.is_master() {
            let files = store.continue_archived_queues(|topic| meta.topics.contains(topic))?;
            for file in files {
                let cause = format!("the messages of an unknown topic are set aside in {}", file.display());
                meta.config().events.emit(BrokerEvent::Repaired { files: "archive", cause });
            }
        }
        if occasion == Occasion::Start {
            if store.restored_ms() == Some(NOT_STARTED) {
                store.set_restored_ms(Some(clock.now_ms()));
            }
            retention::start(store, meta);
        }
        Ok(())
    }

    /// A new slave has no archive, and one that returns may have applied a retention that was raised meanwhile.
    fn is_complete(&self, writer: &Writer) -> Attempt<bool> {
        let (is_incomplete, upstream) = (writer.store.is_archive_incomplete(), writer.replicas.upstream.lock());
        Ok(!is_incomplete && upstream.is_archive_compared || upstream.joins_without_archive)
    }
}

/// What a slave asks for.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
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
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct ArchivePage {
    /// Oldest first; empty after the last page.
    pub objects: Vec<ObjectName>,
    /// The log files from here on get their objects later.
    pub log_start: i64,
    /// The replica lacks objects itself. A master never does.
    #[serde(default)]
    pub is_incomplete: bool,
}

impl ArchiveRequest {
    /// The body of the response. Blocks.
    pub fn serve(&self, Core { store, .. }: &Core) -> Result<Vec<u8>, Refusal> {
        let json = match self {
            Self::List(from, to) => {
                let (log_start, is_incomplete) = (store.min_physical_offset(), store.is_archive_incomplete());
                serde_json::to_vec(&ArchivePage {
                    objects: store.archived_objects(*from..*to, PAGE_OBJECTS),
                    log_start,
                    is_incomplete,
                })
            }
            Self::Describe(name) => serde_json::to_vec(&store.describe_object(name)),
            Self::Read(name, position) => return store.read_object(name, *position, PAGE_BYTES).map_err(store_error),
        };
        json.map_err(Refusal::system_error)
    }
}
