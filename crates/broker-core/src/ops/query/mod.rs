//! Messages by key and by offset (`broker/processor/QueryMessageProcessor.java`).

pub mod copies;

use std::ops::RangeInclusive;

use rocketmq_auth::Actions;
use rocketmq_codec::Refusal;
use rocketmq_codec::header::QueryMessageResponseHeader;
use rocketmq_codec::message::decode_record;
use rocketmq_store::IndexKey;

use super::access::authorize_retries;
use super::spent;
use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::error::store_error;
use crate::lanes::blocking::check_may_read;
use crate::message::origin::Origin;

/// A response gets no more messages once it has this many bytes: Apache's clients accept frames of 16 MiB.
pub(super) const MAX_RESPONSE_BYTES: usize = 15 * 1024 * 1024;

/// The messages that have a key.
#[derive(Debug)]
pub struct Found {
    /// Newest first.
    pub records: Vec<Vec<u8>>,
    /// How far the index has followed the commit log.
    pub header: QueryMessageResponseHeader,
}

/// Up to `max_count` messages of a topic that have a key and were stored within `times`, in milliseconds since the epoch.
pub fn by_key(
    core: &Core,
    channel: &dyn ClientChannel,
    topic: &str,
    key: IndexKey<'_>,
    max_count: usize,
    times: RangeInclusive<i64>,
) -> Result<Found, Refusal> {
    let found = core.store.query(topic, key, max_count, *times.start(), *times.end()).map_err(store_error)?;
    let records = newest_records(core, &found.physical_offsets)?;
    for record in &records {
        authorize_retries(core, channel, topic, record, Actions::SUB.or(Actions::GET))?;
    }
    let header = QueryMessageResponseHeader {
        index_last_update_timestamp: found.index_last_update_timestamp,
        index_last_update_phy_offset: found.index_last_update_phy_offset,
    };
    Ok(Found { records, header })
}

/// The record that begins at a commit log offset, if one does and its message was neither removed nor deleted. The
/// caller checks the permission with [`visit_record`](super::access::visit_record).
pub fn by_offset(core: &Core, offset: i64) -> Result<Option<Vec<u8>>, Refusal> {
    let mut record = Vec::new();
    check_may_read(&core.store, offset)?;
    let is_found = core.store.record_at(offset, &mut record).map_err(store_error)?;
    let is_removed = match decode_record(&record, false) {
        Ok((found, _)) => core.store.is_deleted(Origin::of(&found).place, offset) || spent::is_removed(core, &found)?,
        Err(_) => false,
    };
    Ok((is_found && !is_removed).then_some(record))
}

/// The records at these offsets, newest first, as many as fit in a response.
fn newest_records(core: &Core, places: &[i64]) -> Result<Vec<Vec<u8>>, Refusal> {
    let mut records: Vec<Vec<u8>> = Vec::new();
    let mut bytes = 0;
    for place in places.iter().rev() {
        let Some(record) = by_offset(core, *place)? else { continue };
        bytes += record.len();
        if bytes > MAX_RESPONSE_BYTES && !records.is_empty() {
            break;
        }
        records.push(record);
    }
    Ok(records)
}
