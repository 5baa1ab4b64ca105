//! Replies to requests: 324 and 325 (`broker/processor/ReplyMessageProcessor.java`). The requester is a producer's
//! client, and gets the reply through its connection (326).

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::clients::producer;
use rocketmq_broker_core::ops::send::SendRequest;
use rocketmq_broker_core::ops::tickets::Ticket;
use rocketmq_codec::header::{ReplyMessageRequestHeader, SendMessageRequestHeaderV2};
use rocketmq_codec::message::{HostAddr, properties};
use rocketmq_codec::{Refusal, request_code, response_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::task::spawn;

use super::client_calls::{CALL_TIMEOUT, ClientCall};
use super::context::{Front, PendingReply, Session};
use super::deferred::send_when_acknowledged;
use super::oneways::RefusedOneways;
use super::send_reply::Replies;

/// A task looks at all its replies whenever one is answered.
const REPLIES_PER_TASK: usize = 128;

/// A reply that waits for its requester's answer.
struct Unanswered {
    reply: PendingReply,
    /// In its queue and in the log, if it is stored.
    offsets: Option<(i64, i64)>,
    ticket: Ticket,
}

/// Replies of one connection. Those that are answered together get their responses together, and none waits for
/// another.
struct Answers {
    core: Arc<Core>,
    refused_oneways: Arc<RefusedOneways>,
    replier: Arc<Connection>,
    unanswered: Vec<Unanswered>,
}

/// Stores the session's replies. The replier gets the response to each once its requester has acknowledged it.
#[inline]
pub(super) fn store_replies(front: &Front, connection: &Arc<Connection>, session: &mut Session) {
    if session.pending_replies.is_empty() {
        return;
    }
    let stored = session.batch.store_replies(&front.core);
    let mut replies = session.pending_replies.drain(..).map(|reply| {
        let (at, ticket) = stored.of(&reply.send.added).unzip();
        let offsets = at.map(|at| (at.queue_offset, at.physical_offset));
        Unanswered { reply, offsets, ticket: ticket.unwrap_or_default() }
    });
    while replies.len() > 0 {
        let mut answers = Answers {
            core: Arc::clone(&front.core),
            refused_oneways: Arc::clone(&front.refused_oneways),
            replier: Arc::clone(connection),
            unanswered: replies.by_ref().take(REPLIES_PER_TASK).collect(),
        };
        spawn(poll_fn(move |context| answers.poll(context)));
    }
}

impl Answers {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Self { core, refused_oneways, replier, unanswered } = self;
        let config = core.config();
        let mut responses: BTreeMap<_, Replies> = BTreeMap::new();
        unanswered.retain_mut(|Unanswered { reply: PendingReply { send, push }, offsets, ticket }| {
            let Poll::Ready(failure) = poll_failure(push, context) else { return true };
            match (&send.oneway, failure.map(Refusal::system_error)) {
                (Some(_), None) => {}
                (Some(oneway), Some(refusal)) => refused_oneways.note_send(replier, oneway, &refusal),
                (None, refusal) => {
                    let when = if refusal.is_none() { (*ticket, send.due) } else { Default::default() };
                    let failure = refusal.as_ref().map(|refusal| &*refusal.remark);
                    responses.entry(when).or_default().pushed(core, &config, send, *offsets, failure);
                }
            }
            false
        });
        for (when, responses) in responses {
            send_when_acknowledged(core, replier, when, responses.into_frames(core, &config));
        }
        if unanswered.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// Why a reply has not reached its requester, or `None` once it has.
fn poll_failure(push: &mut Result<(String, ClientCall), String>, context: &mut Context<'_>) -> Poll<Option<String>> {
    Poll::Ready(match push {
        Ok((client_id, call)) => match ready!(call.poll_answer(context)) {
            Ok(answer) if answer.code == response_code::SUCCESS => None,
            Ok(answer) => Some(failed(client_id, answer.remark.unwrap_or_default())),
            Err(error) => Some(failed(client_id, error)),
        },
        Err(remark) => Some(std::mem::take(remark)),
    })
}

/// Sends a reply to the client that it names; the error is returned to the replier (`#pushReplyMessage`).
pub(super) fn push_reply(
    Front { core, client_calls, .. }: &Front,
    header: &SendMessageRequestHeaderV2<'_>,
    SendRequest { body, peer, .. }: &SendRequest<'_>,
) -> Result<(String, ClientCall), String> {
    let source = header.properties.as_deref().unwrap_or_default();
    let client_id = properties::get(source, properties::name::REPLY_TO_CLIENT)
        .ok_or_else(|| format!("reply message properties[{}] is null", properties::name::REPLY_TO_CLIENT))?;
    let client = producer(core, client_id)
        .ok_or_else(|| format!("push reply message fail, channel of <{client_id}> not found."))?;
    let now_ms = core.clock().now_ms();
    let mut text = source.to_owned();
    properties::set(&mut text, properties::name::PUSH_REPLY_TIME, &now_ms.to_string());
    let pushed = ReplyMessageRequestHeader {
        producer_group: (&*header.producer_group).into(),
        topic: (&*header.topic).into(),
        default_topic: (&*header.default_topic).into(),
        default_topic_queue_nums: header.default_topic_queue_nums,
        queue_id: header.queue_id,
        sys_flag: header.sys_flag,
        born_timestamp: header.born_timestamp,
        flag: header.flag,
        properties: Some(text.into()),
        reconsume_times: header.reconsume_times,
        unit_mode: header.unit_mode.unwrap_or_default(),
        born_host: HostAddr::from(*peer).to_string().into(),
        store_host: core.advertised().store_host.to_string().into(),
        store_timestamp: now_ms,
    };
    let call = client_calls.call(&*client, CALL_TIMEOUT, request_code::PUSH_REPLY_MESSAGE_TO_CLIENT, |frame| {
        frame.header(&pushed);
        frame.begin_body().extend_from_slice(body);
    });
    call.map(|call| (client_id.to_owned(), call)).map_err(|error| failed(client_id, error))
}

fn failed(client_id: &str, cause: impl std::fmt::Display) -> String {
    format!("push reply message to {client_id} fail. {cause}")
}
