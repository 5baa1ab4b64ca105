//! Messages by key and by offset: 12 and 33 (`broker/processor/QueryMessageProcessor.java`).

use rocketmq_broker_core::ops::query::{self, Found, KeyQuery};
use rocketmq_codec::header::QueryMessageRequestHeader;
use rocketmq_codec::{Cause, Command, FrameWriter, Head, Refusal, response_code};
use rocketmq_remoting::reply::{Handled, answer, field, header, needed, succeed};
use rocketmq_store::IndexKey;

use super::context::Call;

/// Ext field that marks the key as a unique key (`MixAll#UNIQUE_MSG_QUERY_FLAG`).
const UNIQUE_KEY_QUERY: &str = "_UNIQUE_KEY_QUERY";
/// Type of a query by tag (`MessageConst#INDEX_TAG_TYPE`).
const TAG_TYPE: &str = "T";
/// Not Apache's: the `before` that asks for the next page, or 0 after the last. Times cannot part the messages of one
/// millisecond.
pub(super) const NEXT_BEFORE: &str = "nextBefore";

/// The position of the commit log before which a page is to end, if the client asks for pages.
pub(super) fn before(request: &Command<'_>) -> Result<Option<i64>, Refusal> {
    request.ext.get("before").map(str::parse).transpose().map_err(Refusal::system_error)
}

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
    let times = (fields.begin_timestamp, fields.end_timestamp);
    let before = before(request)?;
    let query = KeyQuery { key, max_count, times, before: before.unwrap_or(i64::MAX) };
    let Found { page, header } = query::by_key(core, &*channel, &fields.topic, &query)?;
    let write_fields = |frame: &mut FrameWriter<'_>| {
        frame.header(&header);
        if before.is_some() {
            frame.ext_i64(NEXT_BEFORE, page.next_before);
        }
    };
    // A page is empty and not the last if all of its messages were removed.
    if page.records.is_empty() && (before.is_none() || page.next_before == 0) {
        let remark = Some("can not find message, maybe time range not correct");
        let head = Head { remark, ..Head::response(response_code::QUERY_NOT_FOUND, request.opaque) };
        return answer(request, out, head, write_fields);
    }
    succeed(request, out, |frame| {
        write_fields(frame);
        let body = frame.begin_body();
        for record in page.records.iter().rev() {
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
