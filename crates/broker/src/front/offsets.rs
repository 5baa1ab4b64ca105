//! Offsets: 14, 15 (`broker/processor/ConsumerManageProcessor.java`) and 29 to 32 (`AdminBrokerProcessor.java`).

use rocketmq_broker_core::ops;
use rocketmq_codec::header::{
    BoundaryType, GetEarliestMsgStoretimeRequestHeader, GetEarliestMsgStoretimeResponseHeader,
    GetMaxOffsetRequestHeader, GetMinOffsetRequestHeader, OffsetResponseHeader, SearchOffsetRequestHeader,
};
use rocketmq_codec::{Head, Refusal, response_code};
use rocketmq_remoting::reply::{Handled, answer, header, succeed_with_header};
use rocketmq_store::Boundary;

use super::context::Call;
use super::deferred::respond_when_written;

pub(super) fn query_consumer_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let asked = header(request)?;
    let generation = ops::offsets::take_queue(core, &asked);
    let found = ops::offsets::query(core, &asked);
    let head = match &found {
        Ok(_) => Head::response(response_code::SUCCESS, request.opaque),
        // A new group has a generation before it has an offset.
        Err(refusal) if generation.is_some() => {
            Head { remark: Some(&refusal.remark), ..Head::response(refusal.code, request.opaque) }
        }
        Err(refusal) => return Err(refusal.clone()),
    };
    answer(request, out, head, |frame| {
        found.iter().for_each(|offset| frame.header(&OffsetResponseHeader { offset: *offset }));
        generation.into_iter().for_each(|generation| frame.ext_i64("generation", generation));
    })
}

pub(super) fn update_consumer_offset(Call { core, connection, request, out, .. }: Call<'_>) -> Handled {
    let commit = header(request)?;
    let awaits_replicas = !request.is_oneway() && ops::offsets::is_change(core, &commit);
    if awaits_replicas {
        core.writer.check_confirmable()?;
    }
    let is_stored = ops::offsets::commit(core, &commit)?;
    if is_stored && awaits_replicas {
        ops::offsets::confirm(core, &commit, respond_when_written(connection, request));
        return Ok(());
    }
    let remark = (!is_stored).then_some("Offset has been previously reset");
    answer(request, out, Head { remark, ..Head::response(response_code::SUCCESS, request.opaque) }, |_| {})
}

pub(super) fn search_offset_by_timestamp(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let asked: SearchOffsetRequestHeader<'_> = header(request)?;
    let boundary = match asked.boundary_type.unwrap_or_default() {
        BoundaryType::Lower => Boundary::Lower,
        BoundaryType::Upper => Boundary::Upper,
    };
    let offset = core
        .store
        .offset_by_time(&asked.topic, asked.queue_id, asked.timestamp, boundary)
        .map_err(Refusal::system_error)?;
    succeed_with_header(request, out, &OffsetResponseHeader { offset })
}

pub(super) fn get_max_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let asked: GetMaxOffsetRequestHeader<'_> = header(request)?;
    let offset = core.store.max_offset(&asked.topic, asked.queue_id).map_err(Refusal::system_error)?;
    succeed_with_header(request, out, &OffsetResponseHeader { offset })
}

pub(super) fn get_min_offset(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let asked: GetMinOffsetRequestHeader<'_> = header(request)?;
    let offset = core.store.min_offset(&asked.topic, asked.queue_id).map_err(Refusal::system_error)?;
    succeed_with_header(request, out, &OffsetResponseHeader { offset })
}

pub(super) fn get_earliest_msg_storetime(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let asked: GetEarliestMsgStoretimeRequestHeader<'_> = header(request)?;
    let time = core.store.earliest_time(&asked.topic, asked.queue_id).map_err(Refusal::system_error)?;
    let answer = GetEarliestMsgStoretimeResponseHeader { timestamp: time.unwrap_or(-1) };
    succeed_with_header(request, out, &answer)
}
