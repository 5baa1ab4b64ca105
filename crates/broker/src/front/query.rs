//! Messages by key and by offset: 12 and 33 (`broker/processor/QueryMessageProcessor.java`).

use rocketmq_auth::Actions;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::access::authorize_retries;
use rocketmq_codec::header::{QueryMessageRequestHeader, QueryMessageResponseHeader};
use rocketmq_codec::{Head, Refusal, response_code};
use rocketmq_remoting::reply::{Handled, answer, field, header, needed, succeed};
use rocketmq_store::IndexKey;

use super::context::Call;

/// Ext field that marks the key as a unique key (`MixAll#UNIQUE_MSG_QUERY_FLAG`).
const UNIQUE_KEY_QUERY: &str = "_UNIQUE_KEY_QUERY";
/// Type of a query by tag (`MessageConst#INDEX_TAG_TYPE`).
const TAG_TYPE: &str = "T";
/// A response gets no more messages once it has this many bytes: Apache's clients accept frames of 16 MiB.
const MAX_RESPONSE_BYTES: usize = 15 * 1024 * 1024;

pub(super) fn query_message(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let Call { core, request, out, .. } = call;
    let asked: QueryMessageRequestHeader<'_> = header(request)?;
    let is_unique = request.ext.get(UNIQUE_KEY_QUERY).is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
    let max_count = if is_unique {
        core.meta.config().default_query_max_num
    } else {
        usize::try_from(needed(asked.max_num, "maxNum")?).unwrap_or_default()
    };
    let key = match asked.index_type.as_deref() {
        _ if is_unique => IndexKey::Unique(&asked.key),
        Some(TAG_TYPE) => IndexKey::Tag(&asked.key),
        _ => IndexKey::Key(&asked.key),
    };
    let found = core
        .store
        .query(&asked.topic, key, max_count, asked.begin_timestamp, asked.end_timestamp)
        .map_err(Refusal::system_error)?;
    let records = newest_records(core, &found.physical_offsets)?;
    for record in &records {
        authorize_retries(core, &*channel, &asked.topic, record, Actions::SUB.or(Actions::GET))?;
    }
    let header = QueryMessageResponseHeader {
        index_last_update_timestamp: found.index_last_update_timestamp,
        index_last_update_phy_offset: found.index_last_update_phy_offset,
    };
    if records.is_empty() {
        let remark = Some("can not find message, maybe time range not correct");
        let head = Head { remark, ..Head::response(response_code::QUERY_NOT_FOUND, request.opaque) };
        return answer(request, out, head, |frame| frame.header(&header));
    }
    succeed(request, out, |frame| {
        frame.header(&header);
        let body = frame.begin_body();
        for record in records.iter().rev() {
            body.extend_from_slice(record);
        }
    })
}

/// The records at these offsets, newest first, as many as fit in a response.
fn newest_records(core: &Core, places: &[i64]) -> Result<Vec<Vec<u8>>, Refusal> {
    let mut records: Vec<Vec<u8>> = Vec::new();
    let mut bytes = 0;
    for place in places.iter().rev() {
        let mut record = Vec::new();
        if !core.store.record_at(*place, &mut record).map_err(Refusal::system_error)? {
            continue;
        }
        bytes += record.len();
        if bytes > MAX_RESPONSE_BYTES && !records.is_empty() {
            break;
        }
        records.push(record);
    }
    Ok(records)
}

pub(super) fn view_message_by_id(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let offset = field(request, "offset")?.parse::<i64>().map_err(Refusal::system_error)?;
    let mut record = Vec::new();
    if !core.store.record_at(offset, &mut record).map_err(Refusal::system_error)? {
        return Err(Refusal::system_error(format_args!("can not find message by the offset, {offset}")));
    }
    succeed(request, out, |frame| frame.begin_body().extend_from_slice(&record))
}
