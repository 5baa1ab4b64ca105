//! Pulling: 11 and 361, and 21040 without a group.

use std::sync::Arc;

use rocketmq_broker_core::names::TOOLS_GROUP;
use rocketmq_broker_core::ops::lite;
use rocketmq_broker_core::ops::pull::{OnPulled, PullRequest, Pulled, hold};
use rocketmq_broker_core::ops::traffic::{RequestTimer, ResponseMode};
use rocketmq_codec::header::pull_sys_flag;
use rocketmq_codec::{
    Command, FLAG_PARTIAL, FLAG_RESPONSE, FrameWriter, Head, Refusal, SerializeType, request_code, response_code,
};
use rocketmq_remoting::reply::{Handled, header};

use super::context::Call;

/// Once the responses to one read of a connection have this many bytes, further pulls get no more than
/// [`CROWDED_TRANSFER_BYTES`] each, so that a burst of pulls cannot grow the heap.
const CROWDED_REPLY_BYTES: usize = 32 * 1024 * 1024;

/// Apache's limit for messages on disk (`maxTransferBytesOnMessageInDisk`).
const CROWDED_TRANSFER_BYTES: usize = 65_536;

pub(super) fn pull_message(mut call: Call<'_>) -> Handled {
    let channel = call.channel();
    let Call { core, connection, session, request, out, .. } = call;
    let Command { code, serialize_type, opaque, .. } = *request;
    let (is_lite, has_group) = (code == request_code::LITE_PULL_MESSAGE, code != request_code::READ_MESSAGES);
    let mut pull = PullRequest { header: header(request)?, is_lite, has_group, channel };
    if !has_group {
        let flags = pull.header.sys_flag;
        if flags & pull_sys_flag::COMMIT_OFFSET != 0 {
            return Err(Refusal::new(
                response_code::INVALID_PARAMETER,
                "a read without a group cannot commit an offset",
            ));
        }
        (pull.header.consumer_group, pull.header.sys_flag) = (TOOLS_GROUP.into(), flags | pull_sys_flag::SUBSCRIPTION);
    }
    let max_bytes = if out.len() > CROWDED_REPLY_BYTES { CROWDED_TRANSFER_BYTES } else { usize::MAX };
    let later = || -> OnPulled {
        let connection = Arc::clone(connection);
        let timer = RequestTimer::start(core);
        Box::new(move |result, records| {
            if let Some(timer) = &timer
                && !result.as_ref().is_ok_and(|pulled| pulled.is_partial)
            {
                let response = result.as_ref().map_or_else(|refusal| refusal.code, |pulled| pulled.code);
                timer.record(&[(code, response, ResponseMode::Held)]);
            }
            let mut head = Vec::with_capacity(512);
            let written = result.and_then(|pulled| {
                let frame = begin_response(&pulled, serialize_type, opaque, &mut head);
                frame.finish_before(records).map_err(Refusal::system_error)
            });
            match written {
                Ok(()) => connection.send_coalesced_parts([&head, records]),
                Err(refusal) => {
                    refusal.write(&mut head, serialize_type, opaque);
                    connection.send_coalesced(&head);
                }
            }
        })
    };
    let pull_or_hold = if lite::pull::is_of_lite_topic(&pull) { lite::pull::pull_or_hold } else { hold::pull_or_hold };
    let pulled = pull_or_hold(core, pull, max_bytes, &mut session.records, later)?;
    let Some(pulled) = pulled else { return Ok(()) };
    let mut frame = begin_response(&pulled, serialize_type, opaque, out);
    frame.begin_body().extend_from_slice(&session.records);
    frame.finish().map_err(Refusal::system_error)
}

fn begin_response<'o>(
    pulled: &Pulled,
    serialize_type: SerializeType,
    opaque: i32,
    out: &'o mut Vec<u8>,
) -> FrameWriter<'o> {
    let flag = if pulled.is_partial { FLAG_RESPONSE | FLAG_PARTIAL } else { FLAG_RESPONSE };
    let head = Head { flag, remark: Some(pulled.status), ..Head::response(pulled.code, opaque) };
    let mut frame = FrameWriter::begin(out, serialize_type, head);
    frame.header(&pulled.header);
    frame
}
