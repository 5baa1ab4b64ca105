//! Messages by key and by offset: 12 and 33 (`broker/processor/QueryMessageProcessor.java`).

use rocketmq_broker_core::ops::query::{self, Found};
use rocketmq_codec::header::QueryMessageRequestHeader;
use rocketmq_codec::{Cause, Head, Refusal, response_code};
use rocketmq_remoting::reply::{Handled, answer, field, header, needed, succeed};
use rocketmq_store::IndexKey;

use super::context::Call;

/// Ext field that marks the key as a unique key (`MixAll#UNIQUE_MSG_QUERY_FLAG`).
const UNIQUE_KEY_QUERY: &str = "_UNIQUE_KEY_QUERY";
/// Type of a query by tag (`MessageConst#INDEX_TAG_TYPE`).
const TAG_TYPE: &str = "T";

pub(super) fn query_message(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let Call { core, request, out, .. } = call;
    let fields: QueryMessageRequestHeader<'_> = header(request)?;
    let is_unique = request.ext.get(UNIQUE_KEY_QUERY).is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
    let max_count = if is_unique {
        core.config().default_query_max_num
    } else {
        usize::try_from(needed(fields.max_num, "maxNum")?).unwrap_or_default()
    };
    let key = match fields.index_type.as_deref() {
        _ if is_unique => IndexKey::Unique(&fields.key),
        Some(TAG_TYPE) => IndexKey::Tag(&fields.key),
        _ => IndexKey::Key(&fields.key),
    };
    let times = fields.begin_timestamp..=fields.end_timestamp;
    let Found { records, header } = query::by_key(core, &*channel, &fields.topic, key, max_count, times)?;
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

pub(super) fn view_message_by_id(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let offset = field(request, "offset")?.parse::<i64>().map_err(Refusal::system_error)?;
    let record = query::by_offset(core, offset)?.ok_or_else(|| {
        Refusal::system_error(format_args!("can not find message by the offset, {offset}")).because(Cause::NoMessage)
    })?;
    succeed(request, out, |frame| frame.begin_body().extend_from_slice(&record))
}
