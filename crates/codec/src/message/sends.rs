//! SEND_MESSAGES, which Apache's broker does not have: sends to any topics and queues in one frame. Big endian.
//!
//! ```text
//! request body    u32 entry bytes | i32 queueId | i32 sysFlag | i32 flag | i32 series, or 0 | i64 bornTimestamp
//!                 u32 body bytes | u8 kind (1 batch, 2 once, 8 reply) | u8 topic bytes | topic | body | properties
//! response body   u16 entry | i32 queueId | i64 queueOffset | i64 commit log offset | u16 handle bytes | recall handle
//! ```
//!
//! The client writes its messages in this form (`ts/remoting/send-entries.ts`), also those that the addon then sends in a
//! frame each. Only between those two, kind 4 marks a body that is still to be compressed as its sysFlag says.

use std::borrow::Cow;

use super::sys_flag::{COMPRESSED, COMPRESSION_TYPE_MASK};
use crate::bytes::{Reader, text};
use crate::compression::{CompressionError, from_sys_flag, with_compressed};
use crate::header::{SendMessageRequestHeaderV2, SendMessagesRequestHeader};
use crate::request_code::{SEND_BATCH_MESSAGE, SEND_MESSAGE_ONCE, SEND_MESSAGE_V2, SEND_REPLY_MESSAGE_V2};

/// The most sends in one request.
pub const MAX_ENTRIES: usize = 1_024;

/// The field by which an ordinary response to a send names the entry that it is for.
pub const ENTRY_FIELD: &str = "entry";

/// The field of a compact response that has the start of its offset message ids: the broker's address and port.
pub const ID_PREFIX_FIELD: &str = "idPrefix";

/// The digits of an offset message id that follow that prefix.
pub const ID_OFFSET_DIGITS: usize = 16;

const FIXED_BYTES: usize = 34;
const KIND_BATCH: u8 = 1;
const KIND_ONCE: u8 = 2;
const KIND_TO_COMPRESS: u8 = 4;
const KIND_REPLY: u8 = 8;
const WIRE_KINDS: u8 = KIND_BATCH | KIND_ONCE | KIND_REPLY;

/// A body that is not a sequence of entries.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum SendsError {
    /// A length does not fit, or the kind is unknown.
    #[error("entry {0} is malformed")]
    Malformed(usize),
    /// There is no entry, or there are too many.
    #[error("a request must have 1 to {MAX_ENTRIES} entries")]
    Count,
}

/// One send.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry<'a> {
    /// Its topic.
    pub topic: Cow<'a, str>,
    /// Its queue; negative leaves the choice to the broker.
    pub queue_id: i32,
    /// The bits of [`super::sys_flag`].
    pub sys_flag: i32,
    /// The user's flag.
    pub flag: i32,
    /// As in [`SendMessageRequestHeaderV2`].
    pub series: Option<i32>,
    /// Milliseconds since the epoch at the producer.
    pub born_timestamp: i64,
    /// Whether the body is a [batch](super::batch).
    pub is_batch: bool,
    /// Whether it has deduplication ids, and stands for SEND_MESSAGE_ONCE.
    pub is_once: bool,
    /// Whether it is the reply to a request, and stands for SEND_REPLY_MESSAGE_V2.
    pub is_reply: bool,
    /// The body.
    pub body: &'a [u8],
    /// The property string.
    pub properties: Cow<'a, str>,
}

impl Entry<'_> {
    /// The code of the request that sends it alone.
    #[inline]
    pub fn request_code(&self) -> i32 {
        match self {
            Self { is_once: true, .. } => SEND_MESSAGE_ONCE,
            Self { is_reply: true, .. } => SEND_REPLY_MESSAGE_V2,
            Self { is_batch: true, .. } => SEND_BATCH_MESSAGE,
            _ => SEND_MESSAGE_V2,
        }
    }

    /// The header of that request.
    #[inline]
    pub fn header<'h>(&'h self, common: &'h SendMessagesRequestHeader<'_>) -> SendMessageRequestHeaderV2<'h> {
        SendMessageRequestHeaderV2 {
            producer_group: Cow::Borrowed(&common.producer_group),
            topic: Cow::Borrowed(&self.topic),
            default_topic: Cow::Borrowed(&common.default_topic),
            default_topic_queue_nums: common.default_topic_queue_nums,
            queue_id: self.queue_id,
            sys_flag: self.sys_flag,
            born_timestamp: self.born_timestamp,
            flag: self.flag,
            properties: Some(Cow::Borrowed(&self.properties)),
            reconsume_times: Some(0),
            unit_mode: Some(common.unit_mode),
            max_reconsume_times: None,
            batch: Some(self.is_batch),
            broker_name: common.broker_name.as_deref().map(Cow::Borrowed),
            store_id: common.store_id.as_deref().map(Cow::Borrowed),
            retry_age: None,
            copy_id: None,
            series: self.series,
            producer_id: common.producer_id.as_deref().map(Cow::Borrowed),
        }
    }

    /// Appends it to a request body. Its topic must have at most 255 bytes.
    pub fn append(&self, out: &mut Vec<u8>) {
        let bytes = FIXED_BYTES + self.topic.len() + self.body.len() + self.properties.len();
        let bit = |is_set, kind| if is_set { kind } else { 0 };
        let kind = bit(self.is_batch, KIND_BATCH) | bit(self.is_once, KIND_ONCE) | bit(self.is_reply, KIND_REPLY);
        for number in [bytes as i32, self.queue_id, self.sys_flag, self.flag, self.series.unwrap_or(0)] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        out.extend_from_slice(&self.born_timestamp.to_be_bytes());
        out.extend_from_slice(&(self.body.len() as u32).to_be_bytes());
        out.extend_from_slice(&[kind, self.topic.len() as u8]);
        for part in [self.topic.as_bytes(), self.body, self.properties.as_bytes()] {
            out.extend_from_slice(part);
        }
    }

    /// Appends it with a compressed body and returns the size of that, unless it does not shrink.
    fn append_compressed(&self, level: i32, out: &mut Vec<u8>) -> Result<Option<usize>, CompressionError> {
        let Some(kind) = from_sys_flag(self.sys_flag)? else { return Ok(None) };
        with_compressed(kind, level, self.body, |body| {
            if body.len() >= self.body.len() {
                return None;
            }
            Entry { body, ..self.clone() }.append(out);
            Some(body.len())
        })
    }
}

/// The entries of a request body whose lengths have been checked.
#[derive(Clone, Debug)]
pub struct Entries<'a> {
    reader: Reader<'a>,
    left: usize,
    /// The union of their kinds.
    kinds: u8,
}

impl<'a> Entries<'a> {
    /// Checks the whole body, so that a malformed request has no effect.
    ///
    /// # Errors
    /// [`SendsError`]
    pub fn new(body: &'a [u8]) -> Result<Self, SendsError> {
        Self::checked(body, WIRE_KINDS)
    }

    /// As [`new`](Self::new), for what the client gives to the addon.
    pub fn submitted(body: &'a [u8]) -> Result<Self, SendsError> {
        Self::checked(body, WIRE_KINDS | KIND_TO_COMPRESS)
    }

    /// Whether they have to pass [`compress_next`](Self::compress_next) before they are sent.
    pub fn needs_compression(&self) -> bool {
        self.kinds & KIND_TO_COMPRESS != 0
    }

    /// Appends the next entry as it is sent. Returns the size of its body if that was to be compressed, and otherwise
    /// 0.
    ///
    /// # Errors
    /// The compressor's. The entry is then appended like one that does not shrink, so that the others keep their index.
    pub fn compress_next(&mut self, level: i32, out: &mut Vec<u8>) -> Result<u32, CompressionError> {
        let is_marked = Parts::read(&mut self.reader.clone()).is_some_and(|parts| parts.kind & KIND_TO_COMPRESS != 0);
        let Some(mut entry) = self.next() else { return Ok(0) };
        if !is_marked {
            entry.append(out);
            return Ok(0);
        }
        let outcome = entry.append_compressed(level, out);
        if let Ok(Some(bytes)) = outcome {
            return Ok(bytes as u32);
        }
        entry.sys_flag &= !(COMPRESSED | COMPRESSION_TYPE_MASK);
        entry.append(out);
        outcome.map(|_| entry.body.len() as u32)
    }

    fn checked(body: &'a [u8], known_kinds: u8) -> Result<Self, SendsError> {
        let mut kinds = 0;
        let mut reader = Reader::new(body);
        let mut count = 0;
        while reader.remaining() > 0 {
            if count == MAX_ENTRIES {
                return Err(SendsError::Count);
            }
            let parts = Parts::read(&mut reader).filter(|parts| parts.kind & !known_kinds == 0);
            kinds |= parts.ok_or(SendsError::Malformed(count))?.kind;
            count += 1;
        }
        if count == 0 {
            return Err(SendsError::Count);
        }
        Ok(Self { reader: Reader::new(body), left: count, kinds })
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = Entry<'a>;

    #[inline]
    fn next(&mut self) -> Option<Entry<'a>> {
        let Parts { mut numbers, kind, topic, body, properties } = Parts::read(&mut self.reader)?;
        self.left -= 1;
        Some(Entry {
            queue_id: numbers.i32()?,
            sys_flag: numbers.i32()?,
            flag: numbers.i32()?,
            series: Some(numbers.i32()?).filter(|series| *series != 0),
            born_timestamp: numbers.i64()?,
            is_batch: kind & KIND_BATCH != 0,
            is_once: kind & KIND_ONCE != 0,
            is_reply: kind & KIND_REPLY != 0,
            topic: text(topic),
            body,
            properties: text(properties),
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Entries<'_> {}

/// An entry, split by its lengths.
struct Parts<'a> {
    /// From the queue id to the born timestamp.
    numbers: Reader<'a>,
    kind: u8,
    topic: &'a [u8],
    body: &'a [u8],
    properties: &'a [u8],
}

impl<'a> Parts<'a> {
    #[inline]
    fn read(reader: &mut Reader<'a>) -> Option<Self> {
        let bytes = usize::try_from(reader.i32()?).ok()?;
        let mut entry = Reader::new(reader.bytes(bytes.checked_sub(4)?)?);
        let numbers = Reader::new(entry.bytes(24)?);
        let body_bytes = usize::try_from(entry.i32()?).ok()?;
        let [kind, topic_bytes] = entry.array()?;
        let topic = entry.bytes(topic_bytes.into())?;
        let body = entry.bytes(body_bytes)?;
        Some(Self { numbers, kind, topic, body, properties: entry.bytes(entry.remaining())? })
    }
}

/// Where the one message of an entry is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored<'a> {
    /// The index of the entry in its request.
    pub entry: u16,
    /// Its queue.
    pub queue_id: i32,
    /// Its offset there.
    pub queue_offset: i64,
    /// Its offset in the commit log.
    pub physical_offset: i64,
    /// Only a timer message has one.
    pub recall_handle: Option<&'a str>,
}

impl<'a> Stored<'a> {
    /// Appends it to a response body. Its recall handle must have fewer than 32,768 bytes.
    #[inline]
    pub fn append(&self, out: &mut Vec<u8>) {
        let handle = self.recall_handle.unwrap_or_default();
        out.extend_from_slice(&self.entry.to_be_bytes());
        out.extend_from_slice(&self.queue_id.to_be_bytes());
        out.extend_from_slice(&self.queue_offset.to_be_bytes());
        out.extend_from_slice(&self.physical_offset.to_be_bytes());
        out.extend_from_slice(&(handle.len() as u16).to_be_bytes());
        out.extend_from_slice(handle.as_bytes());
    }

    /// The records of a response body. The last item is `None` if the body is malformed there.
    pub fn all(body: &'a [u8]) -> impl Iterator<Item = Option<Self>> {
        let mut reader = Reader::new(body);
        std::iter::from_fn(move || {
            if reader.remaining() == 0 {
                return None;
            }
            let stored = Self::read(&mut reader);
            if stored.is_none() {
                reader = Reader::new(&[]);
            }
            Some(stored)
        })
    }

    fn read(reader: &mut Reader<'a>) -> Option<Self> {
        Some(Self {
            entry: u16::from_be_bytes(reader.array()?),
            queue_id: reader.i32()?,
            queue_offset: reader.i64()?,
            physical_offset: reader.i64()?,
            recall_handle: Some(str::from_utf8(reader.i16_prefixed()?).ok()?).filter(|handle| !handle.is_empty()),
        })
    }
}
