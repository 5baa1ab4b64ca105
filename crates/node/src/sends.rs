//! A batch of sends from JavaScript: its frames, and the completions for their responses.

use napi_derive::napi;
use parking_lot::Mutex;
use rocketmq_codec::header::{SendMessageResponseHeader, SendMessagesRequestHeader};
use rocketmq_codec::message::sends::{ENTRY_FIELD, Entries, Entry, ID_PREFIX_FIELD, Stored};
use rocketmq_codec::{
    Command, EncodeHeader, FLAG_ONEWAY, FrameError, FrameWriter, Head, SerializeType, Signer, Waits, request_code,
    response_code,
};
use rocketmq_remoting::ChannelBinding;

use crate::completions::{Completions, Sent, Target};

/// What all sends of a producer to one broker have in common.
#[napi(object)]
pub struct NativeSendTemplate {
    pub producer_group: String,
    pub default_topic: String,
    pub default_topic_queue_nums: i32,
    pub broker_name: String,
    pub store_id: Option<String>,
    pub unit_mode: bool,
    pub producer_id: String,
    /// Apache's namespace of the second kind: a field of every request (`NamespaceRpcHook.java`).
    pub namespace_v2: Option<String>,
}

/// Writes the frames of one batch.
pub struct Framer<'a> {
    common: SendMessagesRequestHeader<'a>,
    namespace: Option<&'a str>,
    serialize_type: SerializeType,
    language: u8,
    signer: Option<&'a Signer>,
    /// With one, the user is proved for that TLS session, and the frames are not signed.
    binding: Option<ChannelBinding>,
}

impl<'a> Framer<'a> {
    pub fn new(
        template: &'a NativeSendTemplate,
        is_oneway: bool,
        serialize_type: SerializeType,
        language: u8,
        signer: Option<&'a Signer>,
    ) -> Self {
        let common = SendMessagesRequestHeader {
            producer_group: template.producer_group.as_str().into(),
            default_topic: template.default_topic.as_str().into(),
            default_topic_queue_nums: template.default_topic_queue_nums,
            unit_mode: template.unit_mode,
            broker_name: Some(template.broker_name.as_str().into()),
            store_id: template.store_id.as_deref().map(Into::into),
            producer_id: (!is_oneway).then(|| template.producer_id.as_str().into()),
        };
        Self { common, namespace: template.namespace_v2.as_deref(), serialize_type, language, signer, binding: None }
    }

    /// For a frame that can only leave on the connection with this binding. Not for one-way sends: a replica forwards
    /// those to its master, which needs their signature.
    pub fn bound_to(&self, binding: Option<ChannelBinding>) -> Self {
        Self { common: self.common.clone(), binding, ..*self }
    }

    /// The head of one frame for all entries. They are its body, and are not appended.
    pub fn shared(&self, out: &mut Vec<u8>, opaque: i32, entries: &[u8]) -> Result<(), FrameError> {
        self.begin(out, Head::request(request_code::SEND_MESSAGES, opaque), &self.common).finish_before(entries)
    }

    /// Apache's request for one entry.
    pub fn alone(&self, out: &mut Vec<u8>, opaque: i32, entry: &Entry<'_>) -> Result<(), FrameError> {
        self.write(out, Head::request(entry.request_code(), opaque), entry)
    }

    /// The head of that request. The entry's body is not appended.
    pub fn head_alone(&self, out: &mut Vec<u8>, opaque: i32, entry: &Entry<'_>) -> Result<(), FrameError> {
        let head = Head::request(entry.request_code(), opaque);
        self.begin(out, head, &entry.header(&self.common)).finish_before(entry.body)
    }

    /// Apache's request for one entry without a response.
    pub fn oneway(&self, out: &mut Vec<u8>, opaque: i32, entry: &Entry<'_>) -> Result<(), FrameError> {
        let head = Head { flag: FLAG_ONEWAY, ..Head::request(entry.request_code(), opaque) };
        self.write(out, head, entry)
    }

    fn write(&self, out: &mut Vec<u8>, head: Head<'static>, entry: &Entry<'_>) -> Result<(), FrameError> {
        let mut frame = self.begin(out, head, &entry.header(&self.common));
        frame.begin_body().extend_from_slice(entry.body);
        frame.finish()
    }

    fn begin<'o>(&'o self, out: &'o mut Vec<u8>, head: Head<'static>, header: &impl EncodeHeader) -> FrameWriter<'o> {
        let mut frame = FrameWriter::begin(out, self.serialize_type, Head { language: self.language, ..head });
        match (self.signer, &self.binding) {
            (Some(signer), Some(binding)) => signer.write_proof(&mut frame, binding.as_bytes()),
            (Some(signer), None) => frame.sign_with(signer),
            (None, _) => {}
        }
        frame.header(header);
        if let Some(namespace) = self.namespace {
            frame.ext_str("nsd", "true");
            frame.ext_str("ns", namespace);
        }
        frame
    }
}

/// The end of a unique id, which is all of it where addresses are IPv4: no other message's is the same.
type IdEnd = [u8; 32];

fn end_of(id: &str) -> Option<IdEnd> {
    id.as_bytes().last_chunk().copied()
}

/// An entry that was sent in a request of its own.
pub struct PendingAlone {
    pub target: Target,
    id: Option<IdEnd>,
    body_bytes: u32,
}

impl PendingAlone {
    pub fn new(target: Target, entry: &Entry<'_>, body_bytes: u32) -> Self {
        // The properties begin with the unique id, unless a hook has seen them.
        let id = entry.properties.strip_prefix("UNIQ_KEY\u{1}").and_then(|rest| rest.split_once('\u{2}'));
        Self { target, id: id.and_then(|(id, _)| end_of(id)), body_bytes }
    }

    pub fn complete(&self, response: &Command<'_>, completions: &mut Completions) {
        if means_stored(response.code)
            && let Ok(header) = response.header::<SendMessageResponseHeader<'_>>()
            && header.positions.is_none()
            && header.batch_uniq_id.is_none()
            // The short form has no room for another than that of the message.
            && header.transaction_id.as_deref().is_none_or(|answered| self.id.is_some() && end_of(answered) == self.id)
        {
            let sent = Sent {
                queue_id: header.queue_id,
                queue_offset: header.queue_offset,
                msg_id: [header.msg_id.as_bytes(), &[]],
                recall_handle: header.recall_handle.as_deref(),
                body_bytes: self.body_bytes,
                ..common_fields(response)
            };
            return completions.sent(self.target, &sent);
        }
        completions.response(self.target, response);
    }
}

/// Entries that were sent in one request. They get their responses in any number of frames.
pub struct PendingShared {
    pub token: u32,
    /// For each entry, whether it has no response yet, and the number of those.
    open: Mutex<(Vec<bool>, usize)>,
    /// By entry. Empty if no body was to be compressed.
    body_bytes: Vec<u32>,
}

impl PendingShared {
    pub fn new(token: u32, entries: &Entries<'_>, body_bytes: Vec<u32>) -> Self {
        Self { token, open: Mutex::new((vec![true; entries.len()], entries.len())), body_bytes }
    }

    /// Completes the entries that a partial response is for. Returns whether it was valid, and others are still open.
    pub fn progress(&self, response: &Command<'_>, completions: &mut Completions) -> bool {
        let (is_open, left) = &mut *self.open.lock();
        let mut close = |entry: u16| {
            let was_open = std::mem::take(is_open.get_mut(usize::from(entry))?);
            *left -= usize::from(was_open);
            was_open.then_some(Target { token: self.token, entry: entry.into() })
        };
        if let Some(entry) = response.ext.get(ENTRY_FIELD) {
            let Some(target) = entry.parse().ok().and_then(close) else { return false };
            completions.response(target, response);
            return *left > 0;
        }
        let Some(prefix) = response.ext.get(ID_PREFIX_FIELD) else { return false };
        let common = common_fields(response);
        for stored in Stored::all(response.body) {
            let Some(stored) = stored else { return false };
            let Some(target) = close(stored.entry) else { return false };
            let digits = hex_digits(stored.physical_offset);
            if means_stored(response.code) {
                let Stored { queue_id, queue_offset, recall_handle, .. } = stored;
                let msg_id = [prefix.as_bytes(), &digits];
                let body_bytes = self.body_bytes.get(usize::from(stored.entry)).copied().unwrap_or_default();
                completions.sent(target, &Sent { queue_id, queue_offset, msg_id, recall_handle, body_bytes, ..common });
            } else {
                // The id shows that the master has the message, although its replicas have not confirmed it.
                let msg_id = format!("{prefix}{:016X}", stored.physical_offset);
                completions.response_with(target, response, [("msgId", msg_id.as_str())].into_iter(), &[]);
            }
        }
        *left > 0
    }

    /// Ends the request. A response that is not partial is for all entries that are still open.
    pub fn complete(&self, response: &Command<'_>, completions: &mut Completions) {
        let (_, left) = *self.open.lock();
        let rest = Target::all(self.token);
        if left == 0 {
            return;
        }
        if response.is_partial() || means_stored(response.code) {
            return completions.malformed(rest, "the broker returned an invalid response to sends that share a frame");
        }
        completions.response(rest, response);
    }
}

fn hex_digits(offset: i64) -> [u8; 16] {
    std::array::from_fn(|index| b"0123456789ABCDEF"[(offset >> (60 - 4 * index)) as usize & 15])
}

fn means_stored(code: i32) -> bool {
    use response_code::*;
    matches!(code, SUCCESS | FLUSH_DISK_TIMEOUT | FLUSH_SLAVE_TIMEOUT | SLAVE_NOT_AVAILABLE)
}

/// What a response says about all its sends.
fn common_fields<'a>(response: &'a Command<'_>) -> Sent<'a> {
    Sent {
        code: response.code,
        region: response.ext.get("MSG_REGION").filter(|region| *region != "DefaultRegion").unwrap_or_default(),
        trace_on: response.ext.get("TRACE_ON").is_none_or(|on| on != "false"),
        waits: Waits::of(response),
        ..Sent::default()
    }
}
