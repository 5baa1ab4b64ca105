//! The responses to sends: a frame for each, or one compact frame for those that came in one.

use std::sync::Arc;

use rocketmq_broker_core::config::BrokerConfig;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::quotas::sends::delay;
use rocketmq_broker_core::ops::send::reply::AddedReply;
use rocketmq_broker_core::ops::send::{AddedSend, Duplicate, Receipt, SendBatch};
use rocketmq_codec::header::SendMessageResponseHeader;
use rocketmq_codec::message::message_id::offset_id;
use rocketmq_codec::message::sends::{ENTRY_FIELD, ID_OFFSET_DIGITS, ID_PREFIX_FIELD, Stored};
use rocketmq_codec::{FLAG_PARTIAL, FrameWriter, Head, Refusal, Waits, response_code};
use rocketmq_remoting::Connection;
use serde_json::Value;

use super::context::{PendingSend, ReplyTo, Session};

/// Responses that leave together, in the order of their sends.
#[derive(Debug, Default)]
pub(super) struct Replies {
    frames: Vec<u8>,
    /// The request whose compact response is being collected, and the waits and the body of that.
    open: Option<ReplyTo>,
    waits: Waits,
    records: Vec<u8>,
}

impl Replies {
    /// Replies that follow these frames.
    pub(super) fn after(frames: Vec<u8>) -> Self {
        Self { frames, ..Self::default() }
    }

    pub(super) fn stored(&mut self, core: &Core, config: &BrokerConfig, batch: &SendBatch, send: &PendingSend) {
        let PendingSend { to, added, waits, .. } = send;
        let has_duplicate = batch.has_duplicates() && batch.fates(added).any(|(_, duplicate)| duplicate.is_some());
        let is_compact = added.message_count() == 1 && !has_duplicate;
        let (Some(entry), Some(outcome), true) = (to.entry, batch.outcomes(added).next(), is_compact) else {
            self.close(core, config);
            return write_send_reply(core, config, batch, send, has_duplicate, &mut self.frames);
        };
        let Receipt { queue_id, recall_handle, .. } = batch.receipt(core, added);
        let stored = Stored {
            entry,
            queue_id,
            queue_offset: outcome.queue_offset,
            physical_offset: outcome.physical_offset,
            recall_handle: recall_handle.as_deref(),
        };
        self.compact(core, config, *to, *waits, &stored);
    }

    /// The response to the reply of a request, with its offsets in the queue and in the log if it is stored.
    pub(super) fn pushed(
        &mut self,
        core: &Core,
        config: &BrokerConfig,
        PendingSend { to, added, waits, .. }: &PendingSend<AddedReply>,
        offsets: Option<(i64, i64)>,
        failure: Option<&str>,
    ) {
        let queue_id = added.queue_id;
        if let (Some(entry), Some((queue_offset, physical_offset)), None) = (to.entry, offsets, failure) {
            let stored = Stored { entry, queue_id, queue_offset, physical_offset, recall_handle: None };
            return self.compact(core, config, *to, *waits, &stored);
        }
        self.close(core, config);
        let code = if failure.is_none() { response_code::SUCCESS } else { response_code::SYSTEM_ERROR };
        let msg_id = offsets.map(|(_, physical_offset)| offset_id(&core.advertised().store_host, physical_offset));
        let mut frame = begin_reply(*to, code, failure, &mut self.frames);
        frame.header(&SendMessageResponseHeader {
            msg_id: msg_id.as_deref().unwrap_or("0").into(),
            queue_id,
            queue_offset: offsets.map_or(0, |(queue_offset, _)| queue_offset),
            transaction_id: None,
            batch_uniq_id: None,
            positions: None,
            recall_handle: None,
        });
        waits.write(&mut frame);
        write_broker_fields(config, &mut frame);
        // A failure quotes only the beginning of its requester's remark, so this cannot fail.
        let _ = frame.finish();
    }

    #[inline]
    fn compact(&mut self, core: &Core, config: &BrokerConfig, to: ReplyTo, waits: Waits, stored: &Stored<'_>) {
        // A response's wait for the topic applies to each of its entries, whose topics may differ.
        if self.open.is_none_or(|open| open.opaque != to.opaque) || waits.topic_ms != self.waits.topic_ms {
            self.close(core, config);
            self.open = Some(ReplyTo { entry: None, ..to });
            self.waits = waits;
        }
        self.waits.user_ms = self.waits.user_ms.max(waits.user_ms);
        stored.append(&mut self.records);
    }

    pub(super) fn refused(&mut self, core: &Core, config: &BrokerConfig, refusal: &Refusal, to: ReplyTo) {
        self.close(core, config);
        write_send_refusal(config, refusal, to, &mut self.frames);
    }

    pub(super) fn into_frames(mut self, core: &Core, config: &BrokerConfig) -> Vec<u8> {
        self.close(core, config);
        self.frames
    }

    fn close(&mut self, core: &Core, config: &BrokerConfig) {
        let Some(to) = self.open.take() else { return };
        let head = partial(Head::response(response_code::SUCCESS, to.opaque));
        let mut frame = FrameWriter::begin(&mut self.frames, to.serialize_type, head);
        let id = offset_id(&core.advertised().store_host, 0);
        frame.ext_str(ID_PREFIX_FIELD, &id[..id.len() - ID_OFFSET_DIGITS]);
        self.waits.write(&mut frame);
        write_broker_fields(config, &mut frame);
        frame.begin_body().append(&mut self.records);
        // The number of entries keeps it far below the frame limit, so this cannot fail.
        let _ = frame.finish();
    }
}

/// The client counts the entries that have got their response, so none is marked as the last.
fn partial(head: Head<'_>) -> Head<'_> {
    Head { flag: head.flag | FLAG_PARTIAL, ..head }
}

fn begin_reply<'o>(to: ReplyTo, code: i32, remark: Option<&'o str>, out: &'o mut Vec<u8>) -> FrameWriter<'o> {
    let head = Head { remark, ..Head::response(code, to.opaque) };
    let Some(entry) = to.entry else { return FrameWriter::begin(out, to.serialize_type, head) };
    let mut frame = FrameWriter::begin(out, to.serialize_type, partial(head));
    frame.ext_i32(ENTRY_FIELD, entry.into());
    frame
}

fn write_send_reply(
    core: &Core,
    config: &BrokerConfig,
    batch: &SendBatch,
    send: &PendingSend,
    has_duplicate: bool,
    out: &mut Vec<u8>,
) {
    let host = &core.advertised().store_host;
    let mut outcomes = batch.outcomes(&send.added).peekable();
    let Some(first) = outcomes.next() else {
        return write_send_refusal(config, &Refusal::system_error("store putMessage return null"), send.to, out);
    };
    let first_id = offset_id(host, first.physical_offset);
    let mut ids = String::new();
    if outcomes.peek().is_some() {
        ids.reserve((outcomes.size_hint().1.unwrap_or(0) + 1) * (first_id.len() + 1));
        ids.push_str(&first_id);
        for outcome in outcomes {
            ids.push(',');
            ids.push_str(&offset_id(host, outcome.physical_offset));
        }
    }
    let Receipt { queue_id, uniq_key, recall_handle } = batch.receipt(core, &send.added);
    let mut frame = begin_reply(send.to, response_code::SUCCESS, None, out);
    frame.header(&SendMessageResponseHeader {
        msg_id: if ids.is_empty() { first_id.as_str().into() } else { ids.as_str().into() },
        queue_id,
        queue_offset: first.queue_offset,
        transaction_id: uniq_key.map(Into::into),
        batch_uniq_id: None,
        recall_handle,
        positions: has_duplicate.then(|| positions(batch, &send.added).into()),
    });
    send.waits.write(&mut frame);
    write_broker_fields(config, &mut frame);
    if let Err(error) = frame.finish() {
        // The ids of a batch of about 500,000 messages overflow the frame. It is stored, but its offsets cannot be
        // returned.
        write_send_refusal(config, &Refusal::system_error(error), send.to, out);
    }
}

fn positions(batch: &SendBatch, send: &AddedSend) -> String {
    let position = |((queue_id, duplicate), offset): ((i32, Option<&Duplicate>), i64)| {
        let first_id =
            duplicate.filter(|it| it.is_repeat).map(|it| Value::from(it.first.unique_id().unwrap_or_default()));
        [queue_id.into(), offset.to_string().into()].into_iter().chain(first_id).collect::<Value>()
    };
    let offsets = batch.outcomes(send).map(|outcome| outcome.queue_offset);
    batch.fates(send).zip(offsets).map(position).collect::<Value>().to_string()
}

/// Responds to a send that was not added to the batch: into `out`, or later if a quota paces the refusal.
pub(super) fn refuse_send(
    core: &Core,
    connection: &Arc<Connection>,
    session: &mut Session,
    refusal: &Refusal,
    to: ReplyTo,
    out: &mut Vec<u8>,
) {
    let before = out.len();
    write_send_refusal(&core.config(), refusal, to, out);
    if let Some(delay) = delay(core, session.quotas.refusal_due.take()) {
        let (connection, frame) = (Arc::clone(connection), out.split_off(before));
        delay.then(move || connection.send(&frame));
    }
}

/// A refusal of a send; its response carries the broker's fields like every other.
pub(super) fn write_send_refusal(config: &BrokerConfig, refusal: &Refusal, to: ReplyTo, out: &mut Vec<u8>) {
    let mut frame = begin_reply(to, refusal.code, Some(&refusal.remark), out);
    refusal.write_fields(&mut frame);
    write_broker_fields(config, &mut frame);
    // A remark is far below the frame limit, so this cannot fail.
    let _ = frame.finish();
}

fn write_broker_fields(config: &BrokerConfig, frame: &mut FrameWriter<'_>) {
    frame.ext_str("MSG_REGION", &config.region_id);
    frame.ext_bool("TRACE_ON", config.trace_on);
}
