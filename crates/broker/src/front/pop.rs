//! Popping: 200050, 200052, 200054, 200055.

use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::clients::channel::ClientChannel;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::pop::hold::{
    OnNotified, OnPopped, end_held_pops, held_pops, notify_or_hold, pop_after_acks, pop_or_hold,
};
use rocketmq_broker_core::ops::pop::{self, PopRequest, PopStart, Popped, PoppedMessage};
use rocketmq_broker_core::ops::traffic::{RequestTimer, ResponseMode};
use rocketmq_codec::header::{PopMessageRequestHeader, PopMessageResponseHeader};
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{
    ORDERLY_REVIVE_QUEUE, ReceiptHandle, RecordFields, RetryKind, decode_record, encode_record, patch_record,
};
use rocketmq_codec::{Command, FrameWriter, Head, Refusal, SerializeType, response_code};
use rocketmq_remoting::reply::{Handled, Responder, header, succeed};

use super::carried_acks::CarriedAcks;
use super::context::Call;

/// A pop that arrives this long after its poll time has ended is not served: its client has given up.
const LATE_MS: i64 = 500;

pub(super) fn pop_message(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let Call { front, core, connection, session, request, out, .. } = call;
    let fields: PopMessageRequestHeader<'_> = header(request)?;
    let pop = typed(core, channel, request, &fields)?;
    if fields.ends_held == Some(true) {
        end_held_pops(core, &pop);
    }
    let response = Response::to(core, request, &fields.topic, response_code::POLLING_TIMEOUT);
    let late_ms = core.connection_clock().now_ms().saturating_sub(fields.born_time.saturating_add(fields.poll_time));
    if fields.born_time != 0 && late_ms > LATE_MS {
        let remark =
            format!("the pop arrived {late_ms} ms after its poll time ended; check the clocks of client and broker");
        return response.write(Err(Refusal::new(response_code::POLLING_TIMEOUT, remark)), &[], out);
    }
    // First, because they make room under the group's limit of messages in flight.
    let response = Response { acks: CarriedAcks::store(front, core, &fields)?, ..response };
    let later = || -> OnPopped {
        let (connection, response, code) = (Arc::clone(connection), response.clone(), request.code);
        let timer = RequestTimer::start(core);
        Box::new(move |result, records| {
            if let Some(timer) = timer {
                timer.record(&[(code, response.code(&result), ResponseMode::Held)]);
            }
            let mut frame = Vec::with_capacity(records.len() + 512);
            if let Err(refusal) = response.write(result, records, &mut frame) {
                refusal.write(&mut frame, response.serialize_type, response.opaque);
            }
            connection.send_coalesced(&frame);
        })
    };
    let result = match &response.acks {
        Some(acks) => pop_after_acks(core, pop, acks.ticket, &mut session.records, later),
        None => pop_or_hold(core, pop, &mut session.records, later),
    };
    result.transpose().map_or(Ok(()), |result| response.write(result, &session.records, out))
}

pub(super) fn peek_message(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let Call { core, session, request, out, .. } = call;
    let fields: PopMessageRequestHeader<'_> = header(request)?;
    let peeked = pop::peek(core, &typed(core, channel, request, &fields)?, &mut session.records)?;
    let response =
        Response { has_handles: false, ..Response::to(core, request, &fields.topic, response_code::PULL_NOT_FOUND) };
    response.write(Ok(peeked), &session.records, out)
}

pub(super) fn notification(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let Call { core, connection, request, out, .. } = call;
    let fields = |has_messages, is_full| {
        move |frame: &mut FrameWriter<'_>| {
            frame.ext_bool("hasMsg", has_messages);
            frame.ext_bool("pollingFull", is_full);
        }
    };
    let later = || -> OnNotified {
        let responder = Responder::of(connection, request);
        Box::new(move |result| match result {
            Ok(has_messages) => {
                responder.send(&responder.frame(response_code::SUCCESS, None, fields(has_messages, false)))
            }
            Err(refusal) => responder.refuse(&refusal),
        })
    };
    match notify_or_hold(core, typed(core, channel, request, &header(request)?)?, later) {
        Err(refusal) if refusal.code == response_code::POLLING_FULL => succeed(request, out, fields(false, true)),
        result => result?.map_or(Ok(()), |has_messages| succeed(request, out, fields(has_messages, false))),
    }
}

pub(super) fn polling_info(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let Call { core, request, out, .. } = call;
    let count = held_pops(core, &typed(core, channel, request, &header(request)?)?)?;
    succeed(request, out, |frame| frame.ext_i64("pollingNum", count as i64))
}

fn typed(
    core: &Core,
    channel: Arc<dyn ClientChannel>,
    command: &Command<'_>,
    request: &PopMessageRequestHeader<'_>,
) -> Result<PopRequest, Refusal> {
    let expression = request.exp.as_deref().unwrap_or_default();
    let handled = request.handles.as_deref().map(|tags| pop::subscription(core, &request.topic, tags, None));
    Ok(PopRequest {
        channel,
        group: (&*request.consumer_group).into(),
        subscription: pop::subscription(core, &request.topic, expression, request.exp_type.as_deref())?,
        handled: handled.transpose()?,
        queue_id: Some(request.queue_id).filter(|queue_id| *queue_id >= 0),
        max_messages: request.max_msg_nums.try_into().unwrap_or_default(),
        min_priority: if request.poll_time > 0 { 0 } else { request.min_priority.unwrap_or_default() },
        invisible_time: request.invisible_time,
        wait: Duration::from_millis(request.poll_time.try_into().unwrap_or_default()),
        start: start_of(command, request.init_mode)?,
        orderly: request.order && !(request.any_order == Some(true) && pop::allows_any_order(core)),
        attempt_id: request.attempt_id.as_deref().map(Into::into),
        is_renewed: request.renews == Some(true),
        reports_gaps: request.reports_gaps == Some(true),
        gives_up_at: request
            .timeout
            .map(|ms| core.connection_clock().uptime().saturating_add(Duration::from_millis(ms.unsigned_abs()))),
    })
}

/// Apache's clients after 5.5.1 can start at a time (`PopMessageRequestHeader.java#checkFields`).
fn start_of(request: &Command<'_>, init_mode: i32) -> Result<PopStart, Refusal> {
    match init_mode {
        0 => Ok(PopStart::First),
        2 => request.ext.get("initTime").and_then(|time| time.parse().ok()).map(PopStart::Time).ok_or_else(|| {
            Refusal::new(response_code::INVALID_PARAMETER, "initMode 2 needs initTime, in milliseconds since the epoch")
        }),
        _ => Ok(PopStart::Last),
    }
}

/// An extension of the responses to both kinds of pop.
pub(super) fn write_gaps(popped: &Popped, frame: &mut FrameWriter<'_>) {
    if !popped.gaps.is_empty() {
        frame.ext_str("gaps", &popped.gaps.iter().map(ToString::to_string).collect::<Vec<_>>().join(";"));
    }
}

/// What the response to a pop or a peek needs of the request.
#[derive(Clone)]
struct Response {
    serialize_type: SerializeType,
    opaque: i32,
    topic: String,
    broker_name: String,
    not_found: i32,
    has_handles: bool,
    acks: Option<CarriedAcks>,
}

impl Response {
    fn to(core: &Core, request: &Command<'_>, topic: &str, not_found: i32) -> Self {
        let (topic, broker_name) = (topic.to_owned(), core.config().broker_name.clone());
        Self {
            serialize_type: request.serialize_type,
            opaque: request.opaque,
            topic,
            broker_name,
            not_found,
            has_handles: true,
            acks: None,
        }
    }

    fn code(&self, result: &Result<Popped, Refusal>) -> i32 {
        match result {
            Ok(popped) if popped.messages.is_empty() => self.not_found,
            Ok(_) => response_code::SUCCESS,
            Err(refusal) => refusal.code,
        }
    }

    fn write(&self, result: Result<Popped, Refusal>, records: &[u8], out: &mut Vec<u8>) -> Handled {
        let code = self.code(&result);
        let (popped, remark) = match result {
            Ok(popped) if popped.messages.is_empty() => (popped, "NO_MESSAGE_IN_QUEUE".to_owned()),
            Ok(popped) => (popped, "FOUND".to_owned()),
            // Java's client reads the header of these too.
            Err(refusal) if matches!(code, response_code::POLLING_FULL | response_code::POLLING_TIMEOUT) => {
                (Popped::default(), refusal.remark)
            }
            Err(refusal) => return Err(refusal),
        };
        let head = Head { remark: Some(&remark), ..Head::response(code, self.opaque) };
        let mut frame = FrameWriter::begin(out, self.serialize_type, head);
        frame.header(&self.header(&popped));
        write_gaps(&popped, &mut frame);
        if let Some(priority) = popped.rest_priority {
            frame.ext_i64("restPriority", priority.into());
        }
        if popped.is_durable
            && let Some(acks) = &self.acks
        {
            acks.confirm(&mut frame);
        }
        if popped.is_put_off {
            frame.ext_bool("putOff", true);
        }
        let body = frame.begin_body();
        for message in &popped.messages {
            let record = &records[message.record.clone()];
            let is_rewritten = self.has_handles
                && message.retry != RetryKind::None
                && self.rewrite(&popped, message, record, body).is_some();
            body.extend_from_slice(if is_rewritten { &[] } else { record });
        }
        frame.finish().map_err(Refusal::system_error)
    }

    /// Has the parts from which the client builds each message's handle (`ExtraInfoUtil.java`).
    fn header(&self, popped: &Popped) -> PopMessageResponseHeader<'static> {
        let (mut starts, mut offsets, mut counts) = (String::new(), String::new(), String::new());
        let is_orderly = popped.revive_queue_id == ORDERLY_REVIVE_QUEUE;
        for batch in popped.messages.chunk_by(|a, b| (a.retry, a.queue_id) == (b.retry, b.queue_id)) {
            let PoppedMessage { retry, queue_id, start_offset, .. } = batch[0];
            // Java's client decides by the topic's name, even if it requested a retry topic itself.
            let is_retry_topic = self.topic.starts_with(rocketmq_broker_core::names::RETRY_GROUP_TOPIC_PREFIX);
            let kind = if retry == RetryKind::None && is_retry_topic {
                1 + u8::from(self.topic.contains('+'))
            } else {
                retry as u8
            };
            // Writing to a string cannot fail.
            let _ = write!(starts, "{kind} {queue_id} {start_offset};");
            let _ = write!(offsets, "{kind} {queue_id} ");
            for (index, PoppedMessage { queue_offset, reconsume_times, .. }) in batch.iter().enumerate() {
                let _ = write!(offsets, "{queue_offset}{}", if index + 1 < batch.len() { ',' } else { ';' });
                if is_orderly && *reconsume_times > 0 {
                    let _ = write!(counts, "{kind} qo{queue_id}%{queue_offset} {reconsume_times};");
                }
            }
            if is_orderly {
                let least = batch.iter().map(|message| message.reconsume_times).min().unwrap_or(0);
                let _ = write!(counts, "{kind} {queue_id} {least};");
            }
        }
        let field = |mut text: String| text.pop().filter(|_| self.has_handles).map(|_| text.into());
        PopMessageResponseHeader {
            pop_time: popped.pop_time,
            invisible_time: popped.invisible_time,
            revive_qid: popped.revive_queue_id,
            rest_num: popped.rest,
            start_offset_info: field(starts),
            msg_offset_info: field(offsets),
            order_count_info: field(counts),
        }
    }

    /// Appends a redelivered message under its original topic, with its handle as a property. If there is no room for that, the client
    /// builds the handle from the stored record.
    fn rewrite(&self, popped: &Popped, message: &PoppedMessage, record: &[u8], body: &mut Vec<u8>) -> Option<()> {
        let (record, _) = decode_record(record, false).ok()?;
        let handle = ReceiptHandle { physical_offset: None, ..popped.handle(message, &self.broker_name) };
        let mut text = record.properties.to_string();
        properties::set(&mut text, name::POP_CK, &handle.to_string());
        let fields = RecordFields {
            topic: &self.topic,
            queue_id: record.queue_id,
            flag: record.flag,
            sys_flag: record.sys_flag,
            born_timestamp: record.born_timestamp,
            born_host: record.born_host,
            store_host: record.store_host,
            reconsume_times: record.reconsume_times,
            prepared_transaction_offset: record.prepared_transaction_offset,
            body: record.body,
            body_crc: record.body_crc,
            properties: &text,
        };
        let start = body.len();
        encode_record(body, &fields).ok()?;
        patch_record(&mut body[start..], record.queue_offset, record.physical_offset, record.store_timestamp);
        Some(())
    }
}
