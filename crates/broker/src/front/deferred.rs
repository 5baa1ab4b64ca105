//! Responses that are sent when something is on disk.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::quotas::sends::delay;
use rocketmq_broker_core::ops::tickets::{Ticket, when_acknowledged};
use rocketmq_codec::{Command, FrameWriter, Head, MAX_FRAME_BYTES, Refusal, frame_length, response_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, Responder, Written, succeed};

use super::context::Call;

/// Responds SUCCESS, or SYSTEM_ERROR, when it is called.
pub(super) fn respond_when_written(connection: &Arc<Connection>, request: &Command<'_>) -> Written {
    respond_with_when_written(connection, request, Vec::new())
}

/// As [`respond_when_written`], with a body.
pub(super) fn respond_with_when_written(connection: &Arc<Connection>, request: &Command<'_>, body: Vec<u8>) -> Written {
    respond_to(Responder::of(connection, request), body)
}

/// As [`respond_with_when_written`], after the request has gone.
pub(super) fn respond_to(responder: Responder, body: Vec<u8>) -> Written {
    Box::new(move |written| match written {
        Ok(()) => responder
            .send(&responder.frame(response_code::SUCCESS, None, |frame| frame.begin_body().extend_from_slice(&body))),
        Err(refusal) => responder.refuse(&refusal),
    })
}

/// Responds SUCCESS, with whatever `fill` adds, when the ticket allows it.
pub(super) fn acknowledge(call: Call<'_>, ticket: Ticket, fill: impl FnOnce(&mut FrameWriter<'_>)) -> Handled {
    acknowledge_at(call, (ticket, None), fill)
}

/// As [`acknowledge`], and not before a rate allows it.
pub(super) fn acknowledge_at(
    Call { core, connection, request, out, .. }: Call<'_>,
    (ticket, due): (Ticket, Option<Duration>),
    fill: impl FnOnce(&mut FrameWriter<'_>),
) -> Handled {
    if (ticket.is_ready() && due.is_none()) || request.is_oneway() {
        return succeed(request, out, fill);
    }
    let mut frame = Vec::new();
    succeed(request, &mut frame, fill)?;
    send_when_acknowledged(core, connection, (ticket, due), frame);
    Ok(())
}

/// Sends encoded SUCCESS responses when the ticket allows it and a rate does, or the same fields with the code of the failure.
pub(super) fn send_when_acknowledged(
    core: &Core,
    connection: &Arc<Connection>,
    (ticket, due): (Ticket, Option<Duration>),
    frames: Vec<u8>,
) {
    let (connection, bytes, delay) = (Arc::clone(connection), frames.len(), delay(core, due));
    let send = move |outcome| match outcome {
        Ok(()) => match delay {
            Some(delay) => delay.then(move || connection.send(&frames)),
            None => connection.send(&frames),
        },
        Err(refusal) => connection.send(&refused(&frames, &refusal)),
    };
    when_acknowledged(core, ticket, bytes, Box::new(send));
}

/// The same responses with the code, remark and cause of a refusal.
pub(super) fn refused(mut frames: &[u8], refusal: &Refusal) -> Vec<u8> {
    let remark = if refusal.remark.is_empty() { None } else { Some(&*refusal.remark) };
    let mut out = Vec::with_capacity(frames.len());
    while let Ok(Some(total)) = frame_length(frames, MAX_FRAME_BYTES) {
        let Some((frame, rest)) = frames.split_at_checked(total) else { break };
        frames = rest;
        if let Ok(command) = Command::decode(frame) {
            let head = Head { remark, flag: command.flag, ..Head::response(refusal.code, command.opaque) };
            let mut writer = FrameWriter::begin(&mut out, command.serialize_type, head);
            for (key, value) in command.ext.iter() {
                writer.ext_str(key, value);
            }
            refusal.write_fields(&mut writer);
            writer.begin_body().extend_from_slice(command.body);
            // It was within the limits before.
            let _ = writer.finish();
        }
    }
    out
}
