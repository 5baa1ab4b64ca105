//! Offsets: 14, 15 (`broker/processor/ConsumerManageProcessor.java`) and 29 to 32 (`AdminBrokerProcessor.java`).

use std::borrow::Cow;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::queues::{Position, earliest_time, offset_at};
use rocketmq_broker_core::ops;
use rocketmq_broker_core::ops::clients::offsets::{Committed, Crashes, Taken};
use rocketmq_codec::header::{
    BoundaryType, GetEarliestMsgStoretimeRequestHeader, GetEarliestMsgStoretimeResponseHeader,
    GetMaxOffsetRequestHeader, GetMinOffsetRequestHeader, OffsetResponseHeader, SearchOffsetRequestHeader,
};
use rocketmq_codec::message::lite;
use rocketmq_codec::{Command, Head, language_code, response_code};
use rocketmq_remoting::reply::{Handled, answer, header, succeed, succeed_with_header};
use rocketmq_store::Boundary;

use super::context::Call;
use super::deferred::respond_when_written;

pub(super) fn query_consumer_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let fields = header(request)?;
    ops::clients::offsets::check_may_query(core, &fields)?;
    let taken = ops::clients::offsets::take_queue(core, &fields);
    let found = ops::clients::offsets::query(core, &fields);
    let head = match &found {
        Ok(_) => Head::response(response_code::SUCCESS, request.opaque),
        // A new group has a generation before it has an offset.
        Err(refusal) if taken.is_some() => {
            Head { remark: Some(&refusal.remark), ..Head::response(refusal.code, request.opaque) }
        }
        Err(refusal) => return Err(refusal.clone()),
    };
    answer(request, out, head, |frame| {
        found.iter().for_each(|offset| frame.header(&OffsetResponseHeader { offset: *offset }));
        if ops::clients::offsets::is_declared(core, &fields.consumer_group) {
            frame.ext_bool("isDeclared", true);
        }
        let Some(Taken { generation, crashes, finished }) = taken else { return };
        frame.ext_i64("generation", generation);
        if let Some(finished) = finished.filter(|finished| found.as_ref().ok() == Some(&finished.offset)) {
            frame.ext_str("finished", &finished.bits);
        }
        if let Some(Crashes { count, age }) = crashes {
            frame.ext_i64("crashes", count.into());
            frame.ext_i64("crashAgeMs", age.as_millis() as i64);
        }
    })
}

pub(super) fn update_consumer_offset(Call { core, connection, request, out, .. }: Call<'_>) -> Handled {
    let later = (!request.is_oneway()).then_some(|| respond_when_written(connection, request));
    let remark = match ops::clients::offsets::commit(core, &header(request)?, later)? {
        // A slave's copy serves only while there is no master. This package's client takes the commit to the next one.
        Committed::Stored if is_at_former_master(core, request) => return Err(core.not_master()),
        Committed::Stored => None,
        Committed::Confirming => return Ok(()),
        Committed::Ignored => Some("Offset has been previously reset"),
    };
    answer(request, out, Head { remark, ..Head::response(response_code::SUCCESS, request.opaque) }, |_| {})
}

fn is_at_former_master(core: &Core, request: &Command<'_>) -> bool {
    let follows_masters = request.language == language_code::NODE_JS && !request.is_oneway();
    follows_masters && !core.is_master() && core.config().replication.controller_mode
}

/// The light queue of the lite topic that a request names, or else its topic.
fn queue_topic<'t>(request: &Command<'_>, topic: &'t str) -> Cow<'t, str> {
    let name = request.ext.get("liteTopic").filter(|name| !name.is_empty());
    name.map_or(topic.into(), |name| lite::queue_name(topic, name).into())
}

pub(super) fn search_offset_by_timestamp(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let fields: SearchOffsetRequestHeader<'_> = header(request)?;
    let boundary = match fields.boundary_type.unwrap_or_default() {
        BoundaryType::Lower => Boundary::Lower,
        BoundaryType::Upper => Boundary::Upper,
    };
    let offset = offset_at(
        core,
        &queue_topic(request, &fields.topic),
        fields.queue_id,
        Position::Time(fields.timestamp, boundary),
    )?;
    succeed_with_header(request, out, &OffsetResponseHeader { offset })
}

pub(super) fn get_max_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let fields: GetMaxOffsetRequestHeader<'_> = header(request)?;
    let offset = offset_at(core, &queue_topic(request, &fields.topic), fields.queue_id, Position::End)?;
    succeed(request, out, |frame| {
        frame.header(&OffsetResponseHeader { offset });
        // With it a client finds where the queue ended at an earlier moment, whatever its own clock shows.
        frame.ext_i64("nowMs", core.clock().now_ms());
    })
}

pub(super) fn get_min_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let fields: GetMinOffsetRequestHeader<'_> = header(request)?;
    let offset = offset_at(core, &queue_topic(request, &fields.topic), fields.queue_id, Position::Start)?;
    succeed_with_header(request, out, &OffsetResponseHeader { offset })
}

pub(super) fn get_earliest_msg_storetime(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let fields: GetEarliestMsgStoretimeRequestHeader<'_> = header(request)?;
    let time = earliest_time(core, &fields.topic, fields.queue_id)?;
    let answer = GetEarliestMsgStoretimeResponseHeader { timestamp: time.unwrap_or(-1) };
    succeed_with_header(request, out, &answer)
}
