//! What the log and the checkpoint say about lite topics besides their messages, as JSON.

use rocketmq_codec::Refusal;
use rocketmq_codec::message::{RecordParts, decode_record};
use rocketmq_store::MessageStore;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::batches::SavedBatch;
use crate::error::store_error;
use crate::message::batch::{Batch, InnerMessage};
use crate::meta::Meta;
use crate::names::LITE_TOPIC_LOG;

/// Names in one entry, so that its record has a few kilobytes.
pub(super) const MAX_NAMES: usize = 32;
/// An entry takes no further name once its batches are about this large.
pub(super) const MAX_BATCH_BYTES: usize = 2_048;
/// In a field that no sender can set, because other brokers let clients write to the topic.
const MARK: i64 = -0x4C49_5445;

/// A change. `at` is the end of the log when it was made: it does not concern a lite topic of the same name that began later.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum Entry {
    /// Where a group is in some names. A name that is not among `batches` has no batch, so the entries of an earlier
    /// release, which neither writes nor reads that field, end the batches that it has replaced.
    Offsets {
        parent: SmolStr,
        group: SmolStr,
        at: i64,
        offsets: Vec<(SmolStr, i64)>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        batches: Vec<(SmolStr, SavedBatch)>,
    },
    Subscribed {
        parent: SmolStr,
        group: SmolStr,
        client: SmolStr,
        names: Vec<SmolStr>,
    },
    Unsubscribed {
        parent: SmolStr,
        group: SmolStr,
        client: SmolStr,
        names: Vec<SmolStr>,
    },
    Expired {
        parent: SmolStr,
        at: i64,
        names: Vec<SmolStr>,
    },
    GroupDeleted {
        group: SmolStr,
    },
}

impl Entry {
    /// `None` for other records, and for an entry of a later release.
    pub(super) fn of(record: &RecordParts<'_>) -> Option<Self> {
        let is_marked =
            || decode_record(record.record, false).is_ok_and(|(it, _)| it.prepared_transaction_offset == MARK);
        (record.topic == LITE_TOPIC_LOG.as_bytes() && is_marked()).then(|| serde_json::from_slice(record.body).ok())?
    }

    /// Leaves out batches that would exceed `max_bytes`. With tiny log files, their record would block later ones.
    fn to_json(&self, max_bytes: u64) -> serde_json::Result<Vec<u8>> {
        let json = serde_json::to_vec(self)?;
        match self {
            Self::Offsets { parent, group, at, offsets, .. } if json.len() as u64 > max_bytes => {
                let (parent, group, offsets) = (parent.clone(), group.clone(), offsets.clone());
                serde_json::to_vec(&Self::Offsets { parent, group, at: *at, offsets, batches: Vec::new() })
            }
            _ => Ok(json),
        }
    }
}

/// One record for each. They may use the disk's reserve, so that consumers go on while it is full.
pub(crate) fn encode(store: &MessageStore, meta: &Meta, entries: &[Entry], now_ms: i64) -> Result<Batch, Refusal> {
    let (mut batch, queue) = (Batch::default(), store.queue(LITE_TOPIC_LOG, 0).map_err(store_error)?);
    batch.records.use_disk_reserve();
    for entry in entries {
        let body = entry.to_json(store.config().commit_log_segment_bytes / 2).map_err(Refusal::system_error)?;
        let message = InnerMessage::new(LITE_TOPIC_LOG, &body, String::new(), meta.advertised().store_host, now_ms);
        let message = InnerMessage { prepared_transaction_offset: MARK, ..message };
        batch.push(store, None, &queue, message).map_err(Refusal::system_error)?;
    }
    Ok(batch)
}
