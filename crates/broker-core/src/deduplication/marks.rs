//! The properties by which the broker recognizes a message that it has stored already. The indexes are derived from these alone.

use std::fmt::Write;

use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MAX_PROPERTIES_BYTES, RecordParts};
use rocketmq_codec::{Refusal, response_code};
use twox_hash::XxHash3_64 as Hash;

use super::release;
use crate::meta::deduplication::Policy;
use crate::names;

const MAX_ID_BYTES: usize = 256;
const MAX_COPY_ID_BYTES: usize = 64;
/// For the marks of a failed message, and the properties that a delay adds.
const ROOM_BYTES: usize = 512;
/// The stamp with which a tool says that it sends a stored message again.
const COPY: &str = "copy";
/// How long after a retry its original may still arrive: TCP gives up after about this time.
pub(super) const LATE_ORIGINAL_MS: i64 = 15 * 60_000;

/// The value of [`name::DEDUPLICATION`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Stamp {
    /// Of the id, or of the content if there is no id.
    digest: u64,
    /// 0 until a half message is committed.
    pub(super) since_ms: i64,
    /// 0 for a copy, which is neither checked nor counts as a first.
    pub(super) window_ms: i64,
}

impl Stamp {
    fn parse(value: &[u8]) -> Option<Self> {
        let mut parts = str::from_utf8(value).ok()?.split(',');
        let mut next = || u64::from_str_radix(parts.next()?, 16).ok();
        Some(Self { digest: next()?, since_ms: next()?.try_into().ok()?, window_ms: next()?.try_into().ok()? })
    }

    fn append_to(self, text: &mut String) {
        properties::append(text, name::DEDUPLICATION, "");
        text.pop();
        // Writing to a string cannot fail.
        let _ = write!(text, "{:x},{:x},{:x}\u{2}", self.digest, self.since_ms, self.window_ms);
    }
}

/// What marks the messages of one send.
pub(crate) struct Marker {
    pub(crate) policy: Policy,
    pub(crate) now_ms: i64,
    pub(crate) is_half: bool,
    pub(crate) is_retry: bool,
}

/// Whether a message may have an id or a stamp.
#[inline]
pub(crate) fn may_be_marked(text: &str) -> bool {
    // The name of the id begins with that of the stamp.
    text.contains(name::DEDUPLICATION)
}

impl Marker {
    /// Adds the marks to `stored`, the properties that are made from `sent`. Returns whether the message has to be looked up by its
    /// stamp.
    pub(crate) fn mark(&self, sent: &str, flag: i32, body: &[u8], stored: &mut String) -> Result<bool, Refusal> {
        if self.is_retry {
            mark_retried(stored, self.now_ms);
        }
        let [id, given, unique] =
            properties::get_each(sent, [name::DEDUPLICATION_ID, name::DEDUPLICATION, name::UNIQ_KEY]);
        if given.is_some() {
            properties::remove(stored, name::DEDUPLICATION);
        }
        let digest = match id {
            Some(id) if id.len() > MAX_ID_BYTES => {
                let remark = format!("a deduplication id has at most {MAX_ID_BYTES} bytes, not {}", id.len());
                return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, remark));
            }
            Some(id) => Hash::oneshot(id.as_bytes()),
            None if self.policy.covers_retries && unique.is_some() => content_digest(sent, flag, body),
            None => return Ok(false),
        };
        // Only a message that was received from a broker has a stamp. With another id it is a new one, and without an id the stamp is
        // a part of its content.
        let has_same_id = |given: &str| Stamp::parse(given.as_bytes()).is_some_and(|stamp| stamp.digest == digest);
        let is_copy = given.is_some_and(|given| given == COPY || has_same_id(given));
        let since_ms = if is_copy || self.is_half { 0 } else { self.now_ms };
        Stamp { digest, since_ms, window_ms: if is_copy { 0 } else { self.policy.window_ms } }.append_to(stored);
        Ok(!is_copy)
    }
}

/// Of all that the application has set, and the unique id: a reused Java `Message` keeps that id whatever else changes.
fn content_digest(sent: &str, flag: i32, body: &[u8]) -> u64 {
    // The SDKs for gRPC set the born time anew for each attempt, and keep properties in no particular order.
    let own = properties::iter(sent).filter(|(name, _)| *name != name::BORN_TIMESTAMP);
    let each = own.map(|(name, value)| Hash::oneshot_with_seed(Hash::oneshot(name.as_bytes()), value.as_bytes()));
    Hash::oneshot_with_seed(each.fold(flag.cast_unsigned().into(), u64::wrapping_add), body)
}

fn mark_retried(text: &mut String, now_ms: i64) {
    properties::set(text, name::RETRIED, &format!("{now_ms:x}"));
}

/// Marks a retry or dead letter with the id that all requests for it have. Its unique id cannot serve, because every failure of a
/// message has the same. `retried_ms` is the time, if an earlier request may have arrived. Returns whether it has the mark.
pub(crate) fn mark_failed(text: &mut String, copy_id: Option<&str>, retried_ms: Option<i64>) -> bool {
    properties::remove(text, name::COPY_ID);
    properties::remove(text, name::RETRIED);
    let is_valid = |id: &&str| id.len() <= MAX_COPY_ID_BYTES && id.bytes().all(|byte| byte.is_ascii_graphic());
    // The message matters more than the mark.
    let Some(id) = copy_id.filter(is_valid).filter(|_| text.len() + ROOM_BYTES <= MAX_PROPERTIES_BYTES) else {
        return false;
    };
    properties::append(text, name::COPY_ID, id);
    retried_ms.into_iter().for_each(|now_ms| mark_retried(text, now_ms));
    true
}

/// The [key](release::key) of a message that holds an id at this time.
pub(crate) fn key_if_holding_id(record: &RecordParts<'_>, now_ms: i64) -> Option<u64> {
    let marked = Marked::of(*record);
    let is_open = |stamp: &Stamp| now_ms < stamp.since_ms.saturating_add(stamp.window_ms);
    marked.stamp.filter(is_open).and(marked.release_key())
}

/// Edits the properties of a half message that is committed. Only now does it take its id, so a rollback has nothing to free. Returns
/// whether it has a stamp to be looked up by, and whether its send was retried. An original that `has_retry` is marked too, because
/// either of the two may be committed first.
pub(crate) fn mark_committed(text: &mut String, has_retry: bool, now_ms: i64) -> (bool, bool) {
    let [stamp, retried] = properties::get_each(text, [name::DEDUPLICATION, name::RETRIED]);
    let stamp = stamp.and_then(|stamp| Stamp::parse(stamp.as_bytes())).filter(|stamp| stamp.window_ms > 0);
    let is_retry = has_retry || retried.is_some();
    if let Some(stamp) = stamp {
        properties::remove(text, name::DEDUPLICATION);
        Stamp { since_ms: now_ms, ..stamp }.append_to(text);
    }
    if is_retry {
        mark_retried(text, now_ms);
    }
    (stamp.is_some(), is_retry)
}

/// The key that all attempts of one send of our client share.
pub(super) fn send_key(born_timestamp: i64, unique: &[u8]) -> u64 {
    Hash::oneshot_with_seed(born_timestamp.cast_unsigned(), unique)
}

/// A record as deduplication sees it.
pub(super) struct Marked<'a> {
    pub(super) record: RecordParts<'a>,
    /// Where it goes after any wait.
    pub(super) topic: &'a [u8],
    pub(super) unique: Option<&'a [u8]>,
    pub(super) id: Option<&'a [u8]>,
    pub(super) copy_id: Option<&'a [u8]>,
    /// `None` for a copy.
    pub(super) stamp: Option<Stamp>,
    /// When it was stored by a retry.
    pub(super) retried_ms: Option<i64>,
}

impl<'a> Marked<'a> {
    pub(super) fn of(record: RecordParts<'a>) -> Self {
        let wanted = [
            name::UNIQ_KEY,
            name::DEDUPLICATION_ID,
            name::DEDUPLICATION,
            name::RETRIED,
            name::REAL_TOPIC,
            name::COPY_ID,
        ];
        let [unique, id, stamp, retried, destination, copy_id] = properties::bytes_of_each(record.properties, wanted);
        let waits = || names::WAITING_TOPICS.iter().any(|topic| topic.as_bytes() == record.topic);
        Self {
            record,
            topic: destination.filter(|_| waits()).unwrap_or(record.topic),
            unique,
            id,
            copy_id,
            stamp: stamp.and_then(Stamp::parse).filter(|stamp| stamp.window_ms > 0),
            retried_ms: retried.and_then(|time| i64::from_str_radix(str::from_utf8(time).ok()?, 16).ok()),
        }
    }

    pub(super) fn is_half(&self) -> bool {
        self.record.topic == names::TRANS_HALF_TOPIC.as_bytes()
    }

    /// The key of its stamp.
    pub(super) fn stamp_key(&self) -> Option<u64> {
        Some(Hash::oneshot_with_seed(self.stamp?.digest, self.topic))
    }

    pub(super) fn send_key(&self) -> Option<u64> {
        self.copy_id.map(Hash::oneshot).or_else(|| Some(send_key(self.record.born_timestamp(), self.unique?)))
    }

    /// `None` unless it has a deduplication id.
    pub(super) fn release_key(&self) -> Option<u64> {
        self.id.and(self.unique).map(|unique| release::key(self.topic, unique))
    }

    /// The keys by which later messages find it, each with the time at which that ends.
    pub(super) fn entries(&self) -> impl Iterator<Item = (u64, i64)> + use<> {
        let until = |stamp: Stamp| (stamp.since_ms > 0).then(|| stamp.since_ms.saturating_add(stamp.window_ms));
        let by_stamp = self.stamp.and_then(until).and_then(|until| Some((self.stamp_key()?, until)));
        let by_send = self.retried_ms.and_then(|time| Some((self.send_key()?, time.saturating_add(LATE_ORIGINAL_MS))));
        by_stamp.into_iter().chain(by_send)
    }

    /// Whether its stamp repeats that of `first`. A window that was shortened since counts at once.
    pub(super) fn repeats(&self, first: &Marked<'_>, now_ms: i64) -> bool {
        let (Some(own), Some(other)) = (self.stamp, first.stamp) else { return false };
        let is_open = other.since_ms > 0 && now_ms < other.since_ms.saturating_add(own.window_ms.min(other.window_ms));
        let is_same = own.digest == other.digest && self.id == first.id;
        is_open && is_same && self.topic == first.topic && (self.id.is_some() || self.unique == first.unique)
    }

    /// Whether both come from attempts of the same send.
    pub(super) fn is_attempt_of(&self, first: &Marked<'_>) -> bool {
        if self.copy_id.is_some() || first.copy_id.is_some() {
            return self.copy_id == first.copy_id;
        }
        let (own, other) = (&self.record, &first.record);
        (self.topic, self.unique, own.born_timestamp()) == (first.topic, first.unique, other.born_timestamp())
            && own.body == other.body
    }

    /// Whether it may be a retry of the send of `first`, by any client. Java's sets the born time anew for each attempt, and keeps the
    /// unique id of a `Message` that is changed and sent again.
    pub(super) fn may_be_retry_of(&self, first: &Marked<'_>) -> bool {
        let delays = [name::TIMER_DELAY_SEC, name::TIMER_DELAY_MS, name::TIMER_DELIVER_MS];
        let delay_of = |marked: &'_ Marked<'_>| {
            properties::bytes_of_each(marked.record.properties, delays).map(|it| it.map(Hash::oneshot))
        };
        self.unique == first.unique && self.record.body == first.record.body && delay_of(self) == delay_of(first)
    }
}
