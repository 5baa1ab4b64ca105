//! What JavaScript receives: records packed one after the other, fetched by one call per batch. Little endian; read by
//! `ts/remoting/completion-reader.ts`.
//!
//! ```text
//! every record  u32 kind | u32 record bytes | u32 token | u32 entry of a batch of sends, or NONE for all that are open | ...
//! 1 SENT        i32 code | i32 queueId | i64 queueOffset | u32 flags | u32 msgId len
//!               u32 region len | u32 body bytes | msgId | region | if given: u32 recall handle len | recall handle
//!               flags: 1 traceOn, 2 region given, 4 handle given, bits 8-19 userWaitMs, bits 20-31 topicWaitMs
//! 2 RESPONSE    i32 code | i32 version | u32 remark len or NONE | u32 ext count | u32 body index or NONE | remark | ext*
//! 3 PULLED      i32 code | i32 suggestWhichBrokerId | i64 nextBegin | i64 min | i64 max | i64 offsetDelta | u32 message count
//!               u32 chunk count | u32 remark len or NONE | u32 unreadable len or NONE | u32 inline len
//!               i64 generation | inline | remark | unreadable | chunk* | if there are chunks: i64 queueOffset*
//!               inline: all records if there are no chunks, and otherwise the last one without its body
//! 4 FAILED      u32 failure kind | u32 ms waited | u32 address len | u32 message len | address | message
//! 5 REQUESTED   i32 code | i32 version | u32 oneway | u32 channel | u32 remark len or NONE | u32 ext count | u32 body index or NONE
//!               u32 inline len | inline: a small body | remark | ext*                                token: opaque
//!               A reply (326) has its record as the body and no ext but `bname`, or else a remark that says why not.
//! 6 CLOSED      u32 address len | u32 reason len | address | reason                                   token: 0
//! 7 PULLED_PART as PULLED, but the request continues
//! 8 WRITTEN     nothing: the socket has taken the one-way requests
//! 9 COMPRESSED  u32 bytes of the batch's entries; the request continues
//! 10 HEALTH     as CLOSED: the server takes no connection, or, if the reason is empty, responds again
//! 11 SILENT     as CLOSED: the server has a connection, and does not respond on it
//! ext           u32 key len | u32 value len | key | value
//! chunk         u32 body index | u32 message count | u32 bytes
//! ```
//! Records are padded to a multiple of four bytes. Bodies are fetched one by one, by their index.

use std::collections::HashMap;
use std::mem;
use std::sync::atomic::{AtomicUsize, Ordering};

use napi_derive::napi;
use rocketmq_codec::header::PullMessageResponseHeader;
use rocketmq_codec::{Command, Waits, request_code};
use rocketmq_remoting::{Awaited, Failure, FailureKind};

use crate::chunks::{Chunk, Chunks};
use crate::replies;
use crate::submission::NONE;

/// Pulled messages and bodies of requests up to this size travel inside their record. Copying them into Node's buffer
/// pool, which serves sizes below 4 KiB, costs a fraction of an external buffer with its finalizer.
const INLINE_BODY_BYTES: usize = 4095;

/// Completions that JavaScript has not fetched yet.
#[derive(Debug, Default)]
pub struct Completions {
    bytes: Vec<u8>,
    fetched: usize,
    bodies: HashMap<u32, Body>,
    next_body: u32,
}

/// Bytes that wait until JavaScript takes them.
#[derive(Debug)]
struct Body(Vec<u8>);

/// The number of bodies that wait in this process. V8 does not know of them, so only this count shows a leak.
static WAITING_BODIES: AtomicUsize = AtomicUsize::new(0);

impl Body {
    fn new(bytes: Vec<u8>) -> Self {
        WAITING_BODIES.fetch_add(1, Ordering::Relaxed);
        Self(bytes)
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        WAITING_BODIES.fetch_sub(1, Ordering::Relaxed);
    }
}

/// For tests. `skip_typescript` keeps it out of `native.d.ts` and `native.js`.
#[napi(catch_unwind, skip_typescript)]
pub fn waiting_bodies() -> u32 {
    length(WAITING_BODIES.load(Ordering::Relaxed))
}

/// What a completion is for.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    pub token: u32,
    pub entry: u32,
}

impl Target {
    /// A request, or all open entries of a batch.
    pub fn all(token: u32) -> Self {
        Self { token, entry: NONE }
    }
}

/// The short form of the response to a send that was stored.
#[derive(Debug, Clone, Copy, Default)]
pub struct Sent<'a> {
    pub code: i32,
    pub queue_id: i32,
    pub queue_offset: i64,
    /// The offset message id, in two parts.
    pub msg_id: [&'a [u8]; 2],
    pub recall_handle: Option<&'a str>,
    /// Empty for the default region.
    pub region: &'a str,
    pub trace_on: bool,
    /// The size on the wire of a body that was to be compressed, and otherwise 0.
    pub body_bytes: u32,
    pub waits: Waits,
}

/// The messages of a pull's answer.
#[derive(Debug)]
pub struct Pulled {
    pub messages: Chunks,
    /// Those that come as stored because their body does not inflate: `offset: cause`, several with `; ` between.
    pub unreadable: Option<String>,
    /// The pull continues.
    pub is_partial: bool,
}

/// A record being written; its length is filled in at the end.
struct RecordWriter<'a> {
    out: &'a mut Vec<u8>,
    start: usize,
}

impl<'a> RecordWriter<'a> {
    fn begin(out: &'a mut Vec<u8>, kind: u32, Target { token, entry }: Target) -> Self {
        let start = out.len();
        out.extend_from_slice(&kind.to_le_bytes());
        out.extend_from_slice(&0_u32.to_le_bytes());
        out.extend_from_slice(&token.to_le_bytes());
        out.extend_from_slice(&entry.to_le_bytes());
        Self { out, start }
    }

    fn u32(&mut self, value: u32) -> &mut Self {
        self.out.extend_from_slice(&value.to_le_bytes());
        self
    }

    fn i32(&mut self, value: i32) -> &mut Self {
        self.u32(value.cast_unsigned())
    }

    fn i64(&mut self, value: i64) -> &mut Self {
        self.out.extend_from_slice(&value.to_le_bytes());
        self
    }

    fn len(&mut self, bytes: Option<&str>) -> &mut Self {
        self.u32(bytes.map_or(NONE, |bytes| length(bytes.len())))
    }

    fn text(&mut self, text: &str) -> &mut Self {
        self.out.extend_from_slice(text.as_bytes());
        self
    }

    fn ext<'e>(&mut self, fields: impl Iterator<Item = (&'e str, &'e str)>) -> &mut Self {
        for (key, value) in fields {
            self.u32(length(key.len())).u32(length(value.len())).text(key).text(value);
        }
        self
    }

    fn end(self) {
        while !self.out.len().is_multiple_of(4) {
            self.out.push(0);
        }
        let bytes = length(self.out.len() - self.start);
        if let Some(field) = self.out.get_mut(self.start + 4..self.start + 8) {
            field.copy_from_slice(&bytes.to_le_bytes());
        }
    }
}

/// Frames are limited to 2 GiB by their own length field, so every part of one fits.
fn length(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(NONE)
}

impl Completions {
    /// Whether nothing waits to be fetched.
    pub fn is_empty(&self) -> bool {
        self.fetched == self.bytes.len()
    }

    /// Copies as many whole records as fit into `into`. Returns their bytes; when not even the first fits, the bytes that it
    /// needs (more than `into` has).
    pub fn fetch(&mut self, into: &mut [u8]) -> usize {
        let waiting = self.bytes.get(self.fetched..).unwrap_or_default();
        let mut end = 0;
        while let Some(field) = waiting.get(end + 4..end + 8).and_then(|field| field.first_chunk::<4>()) {
            let next = end + u32::from_le_bytes(*field) as usize;
            if next > into.len() {
                if end == 0 {
                    return next;
                }
                break;
            }
            end = next;
        }
        if let (Some(target), Some(source)) = (into.get_mut(..end), waiting.get(..end)) {
            target.copy_from_slice(source);
        }
        self.fetched += end;
        if self.is_empty() {
            self.fetched = 0;
            self.bytes.clear();
            if self.bytes.capacity() > 4 * 1024 * 1024 {
                self.bytes = Vec::new();
            }
        }
        end
    }

    /// Takes a body out.
    pub fn take_body(&mut self, index: u32) -> Option<Vec<u8>> {
        self.bodies.remove(&index).map(|mut body| mem::take(&mut body.0))
    }

    fn add_body(&mut self, body: Vec<u8>) -> u32 {
        if body.is_empty() {
            return NONE;
        }
        // The chunks of a paused queue may wait until the numbers begin again.
        while self.next_body == NONE || self.bodies.contains_key(&self.next_body) {
            self.next_body = self.next_body.wrapping_add(1);
        }
        let index = self.next_body;
        self.next_body += 1;
        self.bodies.insert(index, Body::new(body));
        index
    }

    /// A send's answer in its short form.
    pub fn sent(&mut self, target: Target, sent: &Sent<'_>) {
        let Sent {
            code,
            queue_id,
            queue_offset,
            msg_id: [id_start, id_end],
            recall_handle,
            region,
            trace_on,
            body_bytes,
            waits,
        } = *sent;
        let flags = u32::from(trace_on)
            | (u32::from(!region.is_empty()) << 1)
            | (u32::from(recall_handle.is_some()) << 2)
            | (u32::from(waits.user_ms) << 8)
            | (u32::from(waits.topic_ms) << 20);
        let mut record = RecordWriter::begin(&mut self.bytes, 1, target);
        record.i32(code).i32(queue_id).i64(queue_offset).u32(flags);
        record.u32(length(id_start.len() + id_end.len())).u32(length(region.len())).u32(body_bytes);
        record.out.extend_from_slice(id_start);
        record.out.extend_from_slice(id_end);
        record.text(region);
        if let Some(handle) = recall_handle {
            record.u32(length(handle.len())).text(handle);
        }
        record.end();
    }

    /// An answer as it came.
    pub fn response(&mut self, target: Target, response: &Command<'_>) {
        let fields: Vec<_> = response.ext.iter().collect();
        self.response_with(target, response, fields.into_iter(), response.body);
    }

    /// An answer with other fields and another body.
    pub fn response_with<'e>(
        &mut self,
        target: Target,
        response: &Command<'_>,
        fields: impl ExactSizeIterator<Item = (&'e str, &'e str)>,
        body: &[u8],
    ) {
        let body = self.add_body(body.to_vec());
        let mut record = RecordWriter::begin(&mut self.bytes, 2, target);
        let remark = response.remark.as_deref();
        record.i32(response.code).i32(response.version).len(remark);
        record.u32(length(fields.len())).u32(body);
        record.text(remark.unwrap_or_default()).ext(fields);
        record.end();
    }

    /// One-way requests that the socket has taken.
    pub fn written(&mut self, target: Target) {
        RecordWriter::begin(&mut self.bytes, 8, target).end();
    }

    /// A batch whose entries have this size after compression.
    pub fn compressed(&mut self, token: u32, wire_bytes: usize) {
        let mut record = RecordWriter::begin(&mut self.bytes, 9, Target::all(token));
        record.u32(length(wire_bytes));
        record.end();
    }

    /// A pull's answer with its messages decoded.
    pub fn pulled(
        &mut self,
        token: u32,
        code: i32,
        remark: Option<&str>,
        header: &PullMessageResponseHeader,
        pulled: Pulled,
    ) {
        let Pulled { mut messages, unreadable, is_partial } = pulled;
        let inline = if messages.bytes() <= INLINE_BODY_BYTES {
            messages.chunks.pop().map(|only| only.records).unwrap_or_default()
        } else {
            messages.last_without_body()
        };
        let Chunks { chunks, queue_offsets } = messages;
        let chunks = chunks.into_iter().map(|Chunk { records, count }| {
            let bytes = length(records.len());
            [self.add_body(records), length(count), bytes]
        });
        let chunks: Vec<_> = chunks.collect();
        let mut record = RecordWriter::begin(&mut self.bytes, if is_partial { 7 } else { 3 }, Target::all(token));
        let suggest = i32::try_from(header.suggest_which_broker_id).unwrap_or_default();
        record.i32(code).i32(suggest).i64(header.next_begin_offset).i64(header.min_offset).i64(header.max_offset);
        record.i64(header.offset_delta.unwrap_or_default()).u32(length(queue_offsets.len())).u32(length(chunks.len()));
        record.len(remark).len(unreadable.as_deref()).u32(length(inline.len()));
        record.i64(header.generation.unwrap_or_default());
        record.out.extend_from_slice(&inline);
        record.text(remark.unwrap_or_default()).text(unreadable.as_deref().unwrap_or_default());
        if !chunks.is_empty() {
            record.out.extend(chunks.iter().flatten().flat_map(|field| field.to_le_bytes()));
            record.out.extend(queue_offsets.iter().flat_map(|offset| offset.to_le_bytes()));
        }
        record.end();
    }

    /// A request's end without an answer.
    pub fn failed(&mut self, target: Target, failure: &Failure) {
        let kind = match failure.kind {
            FailureKind::ConnectFailed => 0,
            FailureKind::ConnectionLost => 1,
            FailureKind::TimedOut => match failure.timeout.map(|timeout| timeout.awaited) {
                Some(Awaited::Response) | None => 2,
                Some(Awaited::Connection) => 7,
                Some(Awaited::Compression | Awaited::Turn) => 8,
            },
            FailureKind::TooManyRequests => 3,
            FailureKind::Closed => 4,
            FailureKind::Unsendable => 6,
        };
        let waited_ms = failure.timeout.map_or(0, |timeout| u32::try_from(timeout.waited_ms).unwrap_or(u32::MAX));
        self.failure(target, kind, waited_ms, &failure.address, &failure.message);
    }

    /// An answer that cannot be understood.
    pub fn malformed(&mut self, target: Target, message: &str) {
        self.failure(target, 5, 0, "", message);
    }

    fn failure(&mut self, target: Target, kind: u32, waited_ms: u32, address: &str, message: &str) {
        let mut record = RecordWriter::begin(&mut self.bytes, 4, target);
        record.u32(kind).u32(waited_ms).u32(length(address.len())).u32(length(message.len()));
        record.text(address).text(message);
        record.end();
    }

    /// A request of the broker's.
    pub fn requested(&mut self, channel: u32, request: &Command<'_>) {
        let is_reply = request.code == request_code::PUSH_REPLY_MESSAGE_TO_CLIENT;
        let (body, fault) = match is_reply.then(|| replies::record_of(request)) {
            None => (request.body.to_vec(), None),
            Some(Ok(record)) => (record, None),
            Some(Err(fault)) => (Vec::new(), Some(fault)),
        };
        let (index, inline) =
            if body.len() <= INLINE_BODY_BYTES { (NONE, body) } else { (self.add_body(body), Vec::new()) };
        let ext = || request.ext.iter().filter(move |(key, _)| !is_reply || *key == "bname");
        let mut record = RecordWriter::begin(&mut self.bytes, 5, Target::all(request.opaque.cast_unsigned()));
        let remark = fault.as_deref().or(request.remark.as_deref());
        record.i32(request.code).i32(request.version).u32(u32::from(request.is_oneway())).u32(channel).len(remark);
        record.u32(length(ext().count())).u32(index).u32(length(inline.len()));
        record.out.extend_from_slice(&inline);
        record.text(remark.unwrap_or_default()).ext(ext());
        record.end();
    }

    /// A connection's end.
    pub fn closed(&mut self, address: &str, reason: &str) {
        self.about_server(6, address, reason);
    }

    /// A server has stopped responding, or responds again.
    pub fn health(&mut self, address: &str, fault: Option<&Failure>) {
        let is_silent = fault.is_some_and(|fault| fault.kind == FailureKind::TimedOut);
        self.about_server(if is_silent { 11 } else { 10 }, address, fault.map_or("", |fault| &fault.message));
    }

    fn about_server(&mut self, kind: u32, address: &str, reason: &str) {
        let mut record = RecordWriter::begin(&mut self.bytes, kind, Target::all(0));
        record.u32(length(address.len())).u32(length(reason.len())).text(address).text(reason);
        record.end();
    }
}
