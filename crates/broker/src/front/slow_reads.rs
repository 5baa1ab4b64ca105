//! Requests other than pulls and pops that may read the archive, the key index, much of a queue, or all lite topics. They pass the gate on another thread, because
//! the check of their permissions may read the same record.

use std::sync::Arc;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::lite::has_lite_topics;
use rocketmq_broker_core::ops::backlog::{
    check_may_block, has_archive, is_archived_at, is_topic_archived, read_in_background,
};
use rocketmq_broker_core::ops::lite::ack::is_lite_group;
use rocketmq_codec::Command;
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::Handled;

use super::blocking::serve;
use super::channel::RemotingChannel;
use super::context::{Front, Session};

/// It bounds the memory of the requests that wait. A larger one makes its connection wait instead.
const MAX_FRAME_BYTES: usize = 16 * 1024;

pub(super) fn is_slow(core: &Core, request: &Command<'_>) -> bool {
    use rocketmq_codec::request_code::*;
    match request.code {
        GET_TOPIC_STORAGE | LIST_LITE_TOPICS | GET_BROKER_LITE_INFO | GET_LITE_TOPIC_INFO | GET_LITE_GROUP_INFO => true,
        GET_DELIVERY_STATE | QUERY_MESSAGE | QUERY_MESSAGE_COPIES | GET_SCHEDULE | LIST_SCHEDULES | GET_QUOTAS => true,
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
        // It also reads the retries of the group.
        PEEK_MESSAGE => has_archive(core),
        SEARCH_OFFSET_BY_TIMESTAMP
        | GET_EARLIEST_MSG_STORETIME
        | GET_TOPIC_STATS_INFO
        | QUERY_CONSUME_QUEUE
        | QUERY_CONSUME_TIME_SPAN
        | INVOKE_BROKER_TO_RESET_OFFSET => request.ext.get("topic").is_some_and(|topic| is_topic_archived(core, topic)),
        _ => false,
    }
}

/// Serves the request in `frame` on a thread for backlogs.
pub(super) fn serve_later(front: &Front, connection: &Arc<Connection>, frame: &[u8]) -> Handled {
    if frame.len() > MAX_FRAME_BYTES {
        check_may_block()?;
    }
    read_in_background(&front.core, &RemotingChannel::of(connection), || {
        let (front, connection, frame) = (front.this.clone(), Arc::clone(connection), frame.to_vec());
        move |_: &Arc<Core>, _: &mut Vec<u8>| {
            front.upgrade().inspect(|front| serve(front, &connection, &mut Session::default(), Some(&frame)));
        }
    })
}
