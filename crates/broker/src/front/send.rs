//! Requests that store messages: 10, 310, 320, 324 and 325, which are batched per socket read, and 36, 37, 323 and 370.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::ops;
use rocketmq_broker_core::ops::quotas::sends::{Amounts, SendQuotas, Sender, delay};
use rocketmq_broker_core::ops::send::back::send_back;
use rocketmq_broker_core::ops::send::recall::{RecallRequest, recall_timer};
use rocketmq_broker_core::ops::send::transaction::{EndRequest, Resolution};
use rocketmq_broker_core::ops::send::{Numbered, SendOptions, SendRequest, prepare_retry};
use rocketmq_broker_core::ops::tickets::Ticket;
use rocketmq_broker_core::quota::Account;
use rocketmq_codec::header::{
    ConsumerSendMsgBackRequestHeader, EndTransactionRequestHeader, RecallMessageRequestHeader,
    RecallMessageResponseHeader, SendMessageRequestHeader, SendMessageRequestHeaderV2,
};
use rocketmq_codec::message::{Sequence, sys_flag};
use rocketmq_codec::{Command, FrameWriter, Head, Refusal, Waits, request_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, Responder, answer, field, header};

use super::addressee;
use super::context::{Call, Front, PendingReply, PendingSend, ReplyTo, Session};
use super::deferred::{acknowledge, acknowledge_at, send_when_acknowledged};
use super::oneways::OnewaySend;
use super::reply_message::{push_reply, store_replies};
use super::send_reply::Replies;
use super::session_quotas::amounts_of;

/// From this version on the client may set maxReconsumeTimes itself (V3_4_9).
const VERSION_MAX_RECONSUME_TIMES: i32 = 121;

pub(super) fn send_header<'a>(request: &'a Command<'_>) -> Result<SendMessageRequestHeaderV2<'a>, Refusal> {
    let mut fields: SendMessageRequestHeaderV2<'_> = match request.code {
        request_code::SEND_MESSAGE | request_code::SEND_REPLY_MESSAGE => {
            let long = header::<SendMessageRequestHeader<'_>>(request)?;
            SendMessageRequestHeaderV2 { broker_name: request.ext.get("bname").map(Into::into), ..long.into() }
        }
        _ => header(request)?,
    };
    fields.max_reconsume_times.take_if(|_| request.version < VERSION_MAX_RECONSUME_TIMES);
    Ok(fields)
}

#[inline]
fn send_request<'a>(
    header: &'a SendMessageRequestHeaderV2<'_>,
    body: &'a [u8],
    connection: &Connection,
) -> SendRequest<'a> {
    SendRequest {
        topic: &header.topic,
        queue_id: header.queue_id,
        properties: header.properties.as_deref().unwrap_or_default(),
        body,
        born_timestamp: header.born_timestamp,
        peer: connection.peer(),
        options: SendOptions {
            is_batch: header.batch == Some(true),
            flag: header.flag,
            sys_flag: header.sys_flag,
            reconsume_times: header.reconsume_times.unwrap_or_default(),
            max_reconsume_times: header.max_reconsume_times,
            default_topic: &header.default_topic,
            default_topic_queue_nums: header.default_topic_queue_nums,
            unit_mode: header.unit_mode == Some(true),
            retry_age_ms: header.retry_age.map(i64::unsigned_abs),
            copy_id: header.copy_id.as_deref(),
            ..SendOptions::default()
        },
    }
}

pub(super) fn send_message(mut call: Call<'_>) -> Handled {
    let request = call.request;
    let header = send_header(request)?;
    addressee::check(&call, header.broker_name.as_deref(), header.store_id.as_deref())?;
    if let Some(age_ms) = header.retry_age
        && !is_reply(request.code)
        && !prepare_retry(call.core, age_ms.unsigned_abs())?
    {
        call.session.is_unfinished = true;
        return Ok(());
    }
    let source = Source::of(&call, &header.producer_group, header.producer_id.as_deref());
    let quotas = source.quotas(&call, &header.topic);
    source.add_send(&mut call, quotas.as_ref(), (request.code, &header, request.body), ReplyTo::of(request))
}

fn is_reply(code: i32) -> bool {
    matches!(code, request_code::SEND_REPLY_MESSAGE | request_code::SEND_REPLY_MESSAGE_V2)
}

/// Where the sends of one request come from.
pub(super) struct Source<'a> {
    user: Option<&'a str>,
    is_ordinary_user: bool,
    account: Option<Arc<Account>>,
    group: &'a str,
    is_oneway: bool,
    /// A sender that has one obeys waits.
    producer_id: Option<&'a str>,
}

impl<'a> Source<'a> {
    pub(super) fn of(call: &Call<'a>, group: &'a str, producer_id: Option<&'a str>) -> Self {
        let Call { front, session, request, user, .. } = call;
        let is_oneway = request.is_oneway();
        // A one-way sender would not learn of a wait, and repeats nothing.
        let producer_id = if is_oneway { None } else { producer_id };
        Self {
            user: user.map(|user| user.name()),
            is_ordinary_user: front.access.config().authentication_enabled && !user.is_some_and(|user| user.is_super()),
            account: session.quotas.account.clone(),
            group,
            is_oneway,
            producer_id,
        }
    }

    /// Those of its sends to a topic.
    pub(super) fn quotas(&self, call: &Call<'_>, topic: &str) -> Option<SendQuotas> {
        let Self { account, group, is_oneway, .. } = self;
        let sender = Sender { account: account.as_ref(), peer: call.connection.peer(), group, is_oneway: *is_oneway };
        SendQuotas::of(call.core, &sender, topic, None)
    }

    /// Adds a send to the session's batch. It comes as the code, header and body that it has as a request of its own.
    #[inline(always)]
    pub(super) fn add_send(
        &self,
        Call { front, core, connection, session, request, .. }: &mut Call<'_>,
        quotas: Option<&SendQuotas>,
        (code, header, body): (i32, &SendMessageRequestHeaderV2<'_>, &[u8]),
        to: ReplyTo,
    ) -> Handled {
        let Self { user, is_oneway, producer_id, .. } = *self;
        let mut send = send_request(header, body, connection);
        // A reply is one message, whatever its header says.
        send.options.is_batch &= !is_reply(code);
        send.options.skips_committed = code == request_code::SEND_MESSAGE_ONCE;
        send.options.is_ordinary_user = self.is_ordinary_user;
        send.options.account = self.account.as_ref();
        if let (Some(producer_id), Some(sequence)) = (producer_id, header.series.and_then(Sequence::of_series)) {
            send.options.numbered = Some(Numbered { user, producer_id, sequence });
        }
        let obeys_waits = producer_id.is_some();
        if !is_oneway {
            session.quotas.admit_send(core, quotas, &send, obeys_waits)?;
        } else if let Some(quotas) = quotas
            && !session.quotas.admit_oneway(core, quotas, &send, &front.slowed_oneways)?
        {
            return Ok(());
        }
        let last = || session.pending_sends.last()?.oneway.as_ref();
        let oneway = is_oneway.then(|| OnewaySend::of(request, self.group, send.topic, last()));
        if is_reply(code) {
            let added = session.batch.add_reply(core, &send)?;
            let (due, waits) = charge(quotas, &send, obeys_waits);
            let push = push_reply(front, header, &send);
            session.pending_replies.push(PendingReply { send: PendingSend { to, oneway, added, due, waits }, push });
            return Ok(());
        }
        let added = session.batch.add(core, &send)?;
        let (due, waits) = charge(quotas, &send, obeys_waits);
        session.pending_sends.push(PendingSend { to, oneway, added, due, waits });
        Ok(())
    }
}

/// Counts an accepted send for its quotas. Returns when to respond, or else the waits for its sender.
#[inline]
fn charge(quotas: Option<&SendQuotas>, send: &SendRequest<'_>, obeys_waits: bool) -> (Option<Duration>, Waits) {
    match quotas {
        Some(quotas) if obeys_waits => (None, quotas.charge_with_waits(amounts_of(send))),
        Some(quotas) => (quotas.charge(amounts_of(send)), Waits::default()),
        None => (None, Waits::default()),
    }
}

/// Stores the session's batch and responds to its sends: into `out`, or later if their tickets require it. Returns false, and keeps
/// the batch, if that takes a thread that may block.
pub(super) fn store_batch(
    front: &Front,
    connection: &Arc<Connection>,
    session: &mut Session,
    out: &mut Vec<u8>,
) -> bool {
    store_replies(front, connection, session);
    if session.pending_sends.is_empty() {
        return true;
    }
    let (core, batch) = (&*front.core, &mut session.batch);
    let (stored, config) = (batch.store_without_waking(core), core.config());
    if ops::backlog::would_block(&stored) {
        return false;
    }
    let mut at_once = Replies::after(std::mem::take(out));
    let mut deferred: BTreeMap<(Ticket, Option<Duration>), Replies> = BTreeMap::new();
    for send in &session.pending_sends {
        match (&stored, &send.oneway) {
            (Ok(_), Some(_)) => {}
            (Ok(ticket), None) => {
                let ticket = send.added.ticket(*ticket);
                let is_ready = ticket.is_ready() && send.due.is_none();
                let replies = if is_ready { &mut at_once } else { deferred.entry((ticket, send.due)).or_default() };
                replies.stored(core, &config, batch, send);
            }
            (Err(refusal), Some(oneway)) => front.refused_oneways.note_send(connection, oneway, refusal),
            (Err(refusal), None) => at_once.refused(core, &config, refusal, send.to),
        }
    }
    session.pending_sends.clear();
    *out = at_once.into_frames(core, &config);
    for (when, replies) in deferred {
        send_when_acknowledged(core, connection, when, replies.into_frames(core, &config));
    }
    batch.clear();
    true
}

pub(super) fn consumer_send_msg_back(call: Call<'_>) -> Handled {
    let mut back: ConsumerSendMsgBackRequestHeader<'_> = header(call.request)?;
    // It names its message by a position, at which this broker has another one.
    addressee::check(&call, call.request.ext.get("bname"), call.request.ext.get("storeId"))?;
    back.max_reconsume_times.take_if(|_| call.request.version < VERSION_MAX_RECONSUME_TIMES);
    if let Some(age_ms) = back.retry_age
        && !prepare_retry(call.core, age_ms.unsigned_abs())?
    {
        call.session.is_unfinished = true;
        return Ok(());
    }
    let account = call.session.quotas.account.as_ref();
    let sender = Sender { account, peer: call.connection.peer(), group: &back.group, is_oneway: false };
    let quotas = SendQuotas::of_retry(call.core, &sender, None);
    if let Some(quotas) = &quotas
        && let Err(refusal) = quotas.check(call.core, None)
    {
        return refuse_at(&call, quotas.refusal_due(), refusal);
    }
    let (ticket, bytes) = send_back(call.core, &back)?;
    let due = quotas.and_then(|quotas| quotas.charge(Amounts { messages: 1, bytes }));
    acknowledge_at(call, (ticket, due), |_| {})
}

/// Delays a refusal, because the client repeats its request at once.
fn refuse_at(call: &Call<'_>, due: Duration, refusal: Refusal) -> Handled {
    if call.request.is_oneway() {
        return Err(refusal);
    }
    let Some(delay) = delay(call.core, Some(due)) else { return Err(refusal) };
    let responder = Responder::of(call.connection, call.request);
    delay.then(move || responder.refuse(&refusal));
    Ok(())
}

pub(super) fn end_transaction(call: Call<'_>) -> Handled {
    let end: EndTransactionRequestHeader<'_> = header(call.request)?;
    let end = EndRequest {
        producer_group: &end.producer_group,
        queue_offset: end.tran_state_table_offset,
        physical_offset: end.commit_log_offset,
        resolution: match end.commit_or_rollback {
            sys_flag::TRANSACTION_COMMIT => Resolution::Commit,
            sys_flag::TRANSACTION_ROLLBACK => Resolution::Rollback,
            _ => Resolution::Unknown,
        },
        is_from_check: end.from_transaction_check,
    };
    let ticket = ops::send::transaction::end(call.core, &end)?;
    acknowledge(call, ticket, |_| {})
}

pub(super) fn resume_check_half_message(call: Call<'_>) -> Handled {
    let ticket = ops::send::transaction::resume_check(call.core, field(call.request, "msgId")?)?;
    acknowledge(call, ticket, |_| {})
}

/// Refusals name the region too: Java's producer traces no recall without it (`DefaultRecallMessageTraceHook.java`).
pub(super) fn recall_message(call: Call<'_>) -> Handled {
    let Call { core, connection, request, .. } = call;
    let region = |frame: &mut FrameWriter<'_>| frame.ext_str("MSG_REGION", &core.config().region_id);
    let recall = |header: RecallMessageRequestHeader<'_>| {
        let (topic, handle, producer_group) =
            (&*header.topic, &*header.recall_handle, header.producer_group.as_deref());
        recall_timer(core, &RecallRequest { topic, handle, producer_group, peer: connection.peer() })
    };
    match header(request).and_then(recall) {
        Ok((msg_id, ticket)) => acknowledge(call, ticket, |frame| {
            frame.header(&RecallMessageResponseHeader { msg_id: msg_id.into() });
            region(frame);
        }),
        Err(refusal) => {
            let head = Head { remark: Some(&refusal.remark), ..Head::response(refusal.code, request.opaque) };
            answer(request, call.out, head, |frame| {
                refusal.write_fields(frame);
                region(frame);
            })
        }
    }
}
