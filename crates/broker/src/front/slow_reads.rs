//! Requests other than pulls and pops that may read the archive, much of a queue, or all lite topics. They pass the gate on another thread, because
//! the check of their permissions may read the same record.

use std::sync::Arc;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::lite::has_lite_topics;
use rocketmq_broker_core::ops::backlog::{has_archive, is_archived_at, is_topic_archived, read_in_background};
use rocketmq_broker_core::ops::lite::ack::is_lite_group;
use rocketmq_broker_core::ops::send::wake_consumers;
use rocketmq_codec::Command;
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, respond};

use super::channel::RemotingChannel;
use super::context::{Call, Front, Session};
use super::gate::admit;
use super::table::row_of;

/// It bounds the memory of the requests that wait. No client sends a larger one of these.
const MAX_FRAME_BYTES: usize = 16 * 1024;

pub(super) fn is_slow(core: &Core, request: &Command<'_>, frame: &[u8]) -> bool {
    use rocketmq_codec::request_code::*;
    let is_slow = match request.code {
        GET_TOPIC_STORAGE | LIST_LITE_TOPICS | GET_BROKER_LITE_INFO | GET_LITE_TOPIC_INFO | GET_LITE_GROUP_INFO => true,
        GET_DELIVERY_STATE | QUERY_MESSAGE_COPIES => true,
        GET_CONSUME_STATS | GET_BROKER_CONSUME_STATS => has_archive(core) || has_lite_topics(core),
        INVOKE_BROKER_TO_RESET_OFFSET if request.ext.get("group").is_some_and(|group| is_lite_group(core, group)) => {
            true
        }
        VIEW_MESSAGE_BY_ID | CONSUMER_SEND_MSG_BACK => {
            has_archive(core)
                && request
                    .ext
                    .get("offset")
                    .and_then(|text| text.parse().ok())
                    .is_some_and(|at| is_archived_at(core, at))
        }
        QUERY_MESSAGE
        | PEEK_MESSAGE
        | SEARCH_OFFSET_BY_TIMESTAMP
        | GET_EARLIEST_MSG_STORETIME
        | GET_TOPIC_STATS_INFO
        | QUERY_CONSUME_QUEUE
        | QUERY_CONSUME_TIME_SPAN
        | INVOKE_BROKER_TO_RESET_OFFSET => request.ext.get("topic").is_some_and(|topic| is_topic_archived(core, topic)),
        _ => false,
    };
    is_slow && frame.len() <= MAX_FRAME_BYTES
}

/// Serves the request in `frame` on a thread for backlogs.
pub(super) fn serve_later(front: &Front, connection: &Arc<Connection>, frame: &[u8]) -> Handled {
    read_in_background(&front.core, &RemotingChannel::of(connection), || {
        let (front, connection, frame) = (front.this.clone(), Arc::clone(connection), frame.to_vec());
        move |core: &Arc<Core>, records: &mut Vec<u8>| {
            let (Some(front), Ok(request)) = (front.upgrade(), Command::decode(&frame)) else { return };
            let (front, connection, request, mut response) = (&*front, &connection, &request, Vec::new());
            let handled = respond(request, &mut response, |out| {
                let call = Call { front, core, connection, session: &mut Session::default(), request, out, user: None };
                admit(call, row_of(request.code).as_ref(), None)
            });
            match handled {
                Err(refusal) if request.is_oneway() => front.refused_oneways.note_request(request, &refusal),
                _ if response.is_empty() => {}
                _ => connection.send(&response),
            }
            wake_consumers(core, records);
        }
    })
}
