//! The properties by which the broker recognizes a message that it has stored already. The indexes are derived from these alone.

use rocketmq_codec::message::properties::{self, PROPERTY_SEPARATOR, name};
use rocketmq_codec::message::{MAX_PROPERTIES_BYTES, MessageRecord, RecordParts, sys_flag};
use rocketmq_codec::{Refusal, response_code};
use twox_hash::XxHash3_64 as Hash;

use super::release;
use crate::message::duplicates::RecordKeys;
use crate::message::parsed_properties::SentIds;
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
pub(crate) struct Stamp {
    /// Of the id, or of the content if there is no id.
    digest: u64,
    /// 0 until a half message is committed.
    pub(super) since_ms: i64,
    /// 0 for a copy, which is neither checked nor counts as a first.
    pub(super) window_ms: i64,
}

impl Stamp {
    fn parse(value: &[u8]) -> Option<Self> {
        let mut parts = value.split(|byte| *byte == b',');
        let mut next = || parse_hex(parts.next()?);
        Some(Self { digest: next()?, since_ms: next()?.try_into().ok()?, window_ms: next()?.try_into().ok()? })
    }

    fn key(self, topic: &[u8]) -> u64 {
        Hash::oneshot_with_seed(self.digest, topic)
    }

    fn window_end_ms(self) -> Option<i64> {
        (self.since_ms > 0).then(|| self.since_ms.saturating_add(self.window_ms))
    }

    fn append_to(self, text: &mut String) {
        properties::append(text, name::DEDUPLICATION, "");
        text.pop();
        for number in [self.digest, self.since_ms.cast_unsigned(), self.window_ms.cast_unsigned()] {
            push_hex(text, number);
            text.push(',');
        }
        text.pop();
        text.push(PROPERTY_SEPARATOR);
    }
}

const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";

/// As the format `{:x}`, in a fraction of its time. Every message with an id has three such numbers.
fn push_hex(text: &mut String, number: u64) {
    let digits: [u8; 16] = std::array::from_fn(|at| HEX_DIGITS[(number >> (60 - 4 * at)) as usize % 16]);
    let leading_zeros = (number.leading_zeros() as usize / 4).min(15);
    text.push_str(str::from_utf8(&digits[leading_zeros..]).unwrap_or_default());
}

/// A digest has digits and letters at random, so a branch between them would mostly be mispredicted.
fn parse_hex(digits: &[u8]) -> Option<u64> {
    let value_of = |digit: u8| (digit & 0xF) + 9 * (digit >> 6);
    let is_digit = |digit: u8| HEX_DIGITS[usize::from(value_of(digit)) % 16] == digit;
    let are_digits = digits.iter().fold(true, |are_digits, digit| are_digits & is_digit(*digit));
    let number = digits.iter().fold(0, |number, digit| number << 4 | u64::from(value_of(*digit)));
    (are_digits && (1..=16).contains(&digits.len())).then_some(number)
}

/// What marks the messages of one send.
pub(crate) struct Marker<'a> {
    pub(crate) policy: Policy,
    pub(crate) now_ms: i64,
    pub(crate) is_half: bool,
    pub(crate) is_retry: bool,
    pub(crate) ids: SentIds<'a>,
}

impl Marker<'_> {
    /// Adds the marks to `stored`, the properties that are made from `sent`. Returns the stamp, if the message has to
    /// be looked up by it.
    pub(crate) fn mark(
        &self,
        sent: &str,
        flag: i32,
        body: &[u8],
        stored: &mut String,
    ) -> Result<Option<Stamp>, Refusal> {
        if self.is_retry {
            mark_retried(stored, self.now_ms);
        }
        let SentIds { deduplication_id: id, stamp: given, has_unique_key } = self.ids;
        if given.is_some() {
            properties::remove(stored, name::DEDUPLICATION);
        }
        let digest = match id {
            Some(id) if id.len() > MAX_ID_BYTES => {
                let remark = format!("a deduplication id has at most {MAX_ID_BYTES} bytes, not {}", id.len());
                return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, remark));
            }
            Some(id) => Hash::oneshot(id.as_bytes()),
            None if self.policy.covers_retries && has_unique_key => content_digest(sent, flag, body),
            None => return Ok(None),
        };
        // Only a message that was received from a broker has a stamp. With another id it is a new one, and without an id the stamp is
        // a part of its content.
        let has_same_id = |given: &str| Stamp::parse(given.as_bytes()).is_some_and(|stamp| stamp.digest == digest);
        let is_copy = given.is_some_and(|given| given == COPY || has_same_id(given));
        let since_ms = if is_copy || self.is_half { 0 } else { self.now_ms };
        let stamp = Stamp { digest, since_ms, window_ms: if is_copy { 0 } else { self.policy.window_ms } };
        stamp.append_to(stored);
        Ok((!is_copy).then_some(stamp))
    }

    /// The keys of the record that it has given this stamp, which save a pass over that. `None` unless it is the first
    /// attempt of an ordinary send.
    pub(crate) fn keys(&self, stamp: Stamp, topic: &str, born_timestamp: i64, unique: &str) -> Option<RecordKeys> {
        let is_ordinary = !self.is_retry && !self.is_half && stamp.window_ms > 0;
        is_ordinary.then(|| RecordKeys {
            stamp: Some(stamp.key(topic.as_bytes())),
            send: Some(send_key(born_timestamp, unique.as_bytes())),
            window_end_ms: stamp.window_end_ms(),
            has_id: self.ids.deduplication_id.is_some(),
            ..RecordKeys::default()
        })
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

/// Whether a record may add anything to the index.
pub(crate) fn may_be_indexed(record: &MessageRecord<'_>) -> bool {
    // A search for the names takes less time than parsing the properties.
    let may_have_mark = record.properties.contains(name::DEDUPLICATION) || record.properties.contains(name::RETRIED);
    // A filler has this type, and a repair may replace it with any record.
    let may_be_filler = sys_flag::transaction_type(record.sys_flag) == sys_flag::TRANSACTION_ROLLBACK;
    may_have_mark || may_be_filler || record.topic == names::RELEASE_TOPIC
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

    pub(super) fn keys(&self) -> RecordKeys {
        RecordKeys {
            stamp: self.stamp.map(|stamp| stamp.key(self.topic)),
            send: self.send_key(),
            window_end_ms: self.stamp.and_then(Stamp::window_end_ms),
            retried_ms: self.retried_ms,
            has_id: self.id.is_some(),
            has_copy_id: self.copy_id.is_some(),
            is_half: self.is_half(),
            is_failure: str::from_utf8(self.topic).is_ok_and(names::holds_failed_messages),
        }
    }

    pub(super) fn send_key(&self) -> Option<u64> {
        self.copy_id.map(Hash::oneshot).or_else(|| Some(send_key(self.record.born_timestamp(), self.unique?)))
    }

    /// `None` unless it has a deduplication id.
    pub(super) fn release_key(&self) -> Option<u64> {
        self.id.and(self.unique).map(|unique| release::key(self.topic, unique))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbers_of_a_stamp_are_plain_hexadecimal() {
        for number in [0, 9, 0xa, 0x10, 0x0123_4567_89ab_cdef, u64::MAX] {
            let mut text = String::new();
            push_hex(&mut text, number);
            assert_eq!(text, format!("{number:x}"));
            assert_eq!(parse_hex(text.as_bytes()), Some(number));
        }
        for text in ["", "copy", "1 ", "g", "\u{e9}", "10000000000000000"] {
            assert_eq!(parse_hex(text.as_bytes()), None, "{text}");
        }
    }
}
