//! Acknowledging popped messages and changing their invisible time: 200051, 200151, 200053.

use std::sync::Arc;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::names;
use rocketmq_broker_core::ops::ack::Purpose;
use rocketmq_broker_core::ops::lite::ack::{Attempts, GroupTopic, HandBack};
use rocketmq_broker_core::ops::tickets::Ticket;
use rocketmq_broker_core::ops::{ack, lite};
use rocketmq_codec::body::{BatchAck, BatchAckMessageRequestBody};
use rocketmq_codec::header::{AckMessageRequestHeader, ChangeInvisibleTimeResponseHeader};
use rocketmq_codec::message::{InvalidHandle, ReceiptHandle};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, header, json_body, needed, succeed_empty};

use super::context::{Call, PendingAcks, Session};
use super::deferred::{acknowledge, refused, send_when_acknowledged};

/// Messages of one batch acknowledgement.
const MAX_BATCH_MESSAGES: usize = 65_536;

pub(super) fn ack_message(call: Call<'_>) -> Handled {
    let fields: AckMessageRequestHeader<'_> = header(call.request)?;
    let (topic, handle) = handle_of(&fields)?;
    let Some(place) = lite_place(call.core, &fields) else {
        let ticket = ack::ack(call.core, &fields.consumer_group, topic, &[handle])?;
        return acknowledge(call, ticket, |_| {});
    };
    lite::ack::ack(call.core, place, &handle)?;
    let (pending, GroupTopic { group, parent, .. }) = (&mut call.session.pending_acks, place);
    if !pending.last().is_some_and(|last| last.group == group && last.parent == parent) {
        pending.push(PendingAcks { group: group.into(), parent: parent.into(), responses: Vec::new() });
    }
    match pending.last_mut() {
        Some(last) if !call.request.is_oneway() => succeed_empty(call.request, &mut last.responses),
        _ => Ok(()),
    }
}

/// Records the session's acks of lite topics, and responds now or when their ticket allows it.
pub(super) fn record_acks(core: &Core, connection: &Arc<Connection>, session: &mut Session, out: &mut Vec<u8>) {
    for PendingAcks { group, parent, responses } in std::mem::take(&mut session.pending_acks) {
        match lite::ack::record(core, &group, &parent) {
            Ok(ticket) if ticket.is_ready() || responses.is_empty() => out.extend(responses),
            Ok(ticket) => send_when_acknowledged(core, connection, (ticket, None), responses),
            Err(refusal) => out.extend(refused(&responses, &refusal)),
        }
    }
}

pub(super) fn batch_ack_message(call: Call<'_>) -> Handled {
    let acks = if call.request.body.is_empty() {
        Vec::new()
    } else {
        json_body::<BatchAckMessageRequestBody>(call.request)?.acks
    };
    if acks.is_empty() {
        return Err(Refusal::new(response_code::NO_MESSAGE, "the batch acknowledges no message"));
    }
    if acks.iter().flat_map(BatchAck::offsets).nth(MAX_BATCH_MESSAGES).is_some() {
        let remark = format!("a batch acknowledges at most {MAX_BATCH_MESSAGES} messages; split it");
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    let (mut ticket, mut expired, mut numbers) = (Ticket::default(), Vec::new(), 0..);
    for same_topic in acks.chunk_by(|a, b| (&a.consumer_group, &a.topic) == (&b.consumer_group, &b.topic)) {
        let (mut handles, mut first_handles) = (Vec::new(), Vec::new());
        for (ack, number) in same_topic.iter().zip(&mut numbers) {
            let first = handles.len();
            let retry = ack.retry.parse().map_err(invalid_handle)?;
            handles.extend(ack.offsets().map(|queue_offset| ReceiptHandle {
                start_offset: ack.start_offset,
                pop_time: ack.pop_time,
                invisible_time: ack.invisible_time,
                revive_queue_id: ack.revive_queue_id,
                retry,
                broker_name: "",
                queue_id: ack.queue_id,
                queue_offset,
                physical_offset: None,
            }));
            first_handles.extend((first < handles.len()).then_some((number, first)));
        }
        // As Apache's broker does, it skips messages that no longer exist.
        let acked = ack::ack_existing(call.core, &same_topic[0].consumer_group, &same_topic[0].topic, &handles)?;
        let too_late = first_handles.iter().filter(|(_, first)| acked.too_late.contains(first));
        expired.extend(too_late.map(|(number, _)| number.to_string()));
        ticket = ticket.and(acked.ticket);
    }
    acknowledge(call, ticket, |frame| {
        // An extension: the entries that came too late. Java's client would take an error for all of them.
        if !expired.is_empty() {
            frame.ext_str("expired", &expired.join(","));
        }
    })
}

pub(super) fn change_invisible_time(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let fields: AckMessageRequestHeader<'_> = header(call.request)?;
    let ((topic, handle), invisible_time) = (handle_of(&fields)?, needed(fields.invisible_time, "invisibleTime")?);
    let (core, group) = (call.core, &*fields.consumer_group);
    let attempts = fields.used_attempts.map_or(Attempts::of(fields.suspend), Attempts::Used);
    let (renewed, ticket) = match lite_place(core, &fields) {
        Some(place) if fields.hands_back == Some(true) => {
            let (used_attempts, failure) = (fields.used_attempts, fields.failure.as_deref());
            let how = HandBack { wait_ms: invisible_time, used_attempts, failure };
            lite::ack::hand_back(core, place, &handle, how)
        }
        Some(place) => {
            let renewed_by = (fields.renews == Some(true)).then_some(&*channel);
            lite::ack::change_invisible_time(core, place, &handle, invisible_time, attempts, renewed_by)
        }
        None => {
            let purpose = if fields.failure.is_some() || fields.failed == Some(true) {
                Purpose::Failure(fields.failure.as_deref())
            } else if fields.renews == Some(true) {
                Purpose::Renewal(&channel)
            } else {
                Purpose::Change { suspend: fields.suspend }
            };
            ack::change_for(core, group, topic, &handle, invisible_time, purpose, fields.repeatable == Some(true))
        }
    }?;
    let ReceiptHandle { pop_time, invisible_time, revive_queue_id, .. } = renewed;
    let response = ChangeInvisibleTimeResponseHeader { pop_time, invisible_time, revive_qid: revive_queue_id };
    acknowledge(call, ticket, |frame| frame.header(&response))
}

/// The topic that was popped, and the handle. The header's topic decides whether the message came from a retry topic.
fn handle_of<'a>(request: &'a AckMessageRequestHeader<'_>) -> Result<(&'a str, ReceiptHandle<'a>), Refusal> {
    let handle = ReceiptHandle::from_extra_info(&request.extra_info, request.queue_id, request.offset)
        .map_err(invalid_handle)?;
    let (topic, retry) = names::pop_origin(&request.topic, &request.consumer_group);
    Ok((topic, ReceiptHandle { retry, ..handle }))
}

/// A proxy also names the lite topic of a message that an ordinary group has popped.
fn lite_place<'a>(core: &Core, request: &'a AckMessageRequestHeader<'_>) -> Option<GroupTopic<'a>> {
    let name = request.lite_topic.as_deref().filter(|name| !name.is_empty())?;
    let group = &request.consumer_group;
    lite::ack::is_lite_group(core, group).then_some(GroupTopic { group, parent: &request.topic, name })
}

fn invalid_handle(error: InvalidHandle) -> Refusal {
    Refusal::new(response_code::INVALID_PARAMETER, error.to_string())
}
