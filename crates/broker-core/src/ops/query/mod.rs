//! Messages by key and by offset (`broker/processor/QueryMessageProcessor.java`).

pub mod copies;

use rocketmq_auth::Actions;
use rocketmq_codec::Refusal;
use rocketmq_codec::header::QueryMessageResponseHeader;
use rocketmq_codec::message::{RecordParts, decode_record};
use rocketmq_store::{IndexKey, QueryResult};

use super::access::authorize_retries;
use super::spent;
use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::error::store_error;
use crate::lanes::blocking::check_may_read;
use crate::message::origin::Origin;

/// A response gets no more messages once it has this many bytes: Apache's clients accept frames of 16 MiB.
const MAX_RESPONSE_BYTES: usize = 15 * 1024 * 1024;

/// Which page of the messages with a key to find.
#[derive(Debug, Clone, Copy)]
pub struct KeyQuery<'a> {
    /// What they are indexed by.
    pub key: IndexKey<'a>,
    /// The page may have fewer, by `maxMsgsNumBatch` or by their size.
    pub max_count: usize,
    /// The first and last store time, in milliseconds since the epoch.
    pub times: (i64, i64),
    /// Only those before this position of the commit log.
    pub before: i64,
}

/// Stored records, the newest first.
#[derive(Debug)]
pub struct Page {
    /// As they are stored.
    pub records: Vec<Vec<u8>>,
    /// The [`before`](KeyQuery::before) of the next page, which may be empty. 0 if there is none.
    pub next_before: i64,
}

/// The messages that have a key.
#[derive(Debug)]
pub struct Found {
    /// Those that fit in a response.
    pub page: Page,
    /// How far the index has followed the commit log.
    pub header: QueryMessageResponseHeader,
}

/// The newest messages of a topic that match.
pub fn by_key(core: &Core, channel: &dyn ClientChannel, topic: &str, query: &KeyQuery<'_>) -> Result<Found, Refusal> {
    let (found, next_before) = look_up(core, topic, query, |_| true)?;
    let page = read_page(core, &found.physical_offsets, next_before)?;
    for record in &page.records {
        authorize_retries(core, channel, topic, record, Actions::SUB.or(Actions::GET))?;
    }
    let header = QueryMessageResponseHeader {
        index_last_update_timestamp: found.index_last_update_timestamp,
        index_last_update_phy_offset: found.index_last_update_phy_offset,
    };
    Ok(Found { page, header })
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

/// The positions of the newest `wanted` matches, and the position before which there may be more, or 0.
pub(crate) fn look_up(
    core: &Core,
    topic: &str,
    &KeyQuery { key, max_count, times, before }: &KeyQuery<'_>,
    wanted: impl FnMut(&RecordParts<'_>) -> bool,
) -> Result<(QueryResult, i64), Refusal> {
    let found = core.store.query_before(before, topic, key, max_count, times, wanted).map_err(store_error)?;
    let is_full = found.physical_offsets.len() >= max_count.min(core.store.config().max_msgs_num_batch);
    let next_before = if is_full { found.physical_offsets.first().copied().unwrap_or(0) } else { 0 };
    Ok((found, next_before))
}

/// The records at these ascending positions, as many as fit in a response. More may lie before `next_before`.
fn read_page(core: &Core, positions: &[i64], next_before: i64) -> Result<Page, Refusal> {
    let mut records: Vec<Vec<u8>> = Vec::new();
    let mut bytes = 0;
    for position in positions.iter().rev() {
        let Some(record) = by_offset(core, *position)? else { continue };
        bytes += record.len();
        if bytes > MAX_RESPONSE_BYTES && !records.is_empty() {
            return Ok(Page { records, next_before: position + 1 });
        }
        records.push(record);
    }
    Ok(Page { records, next_before })
}
