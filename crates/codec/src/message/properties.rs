//! The property string: `name 0x01 value 0x02`, repeated (`MessageDecoder.java#string2messageProperties`).
//!
//! Reading is as tolerant as Java's: the last separator may be absent, and an entry without name, without value or
//! without 0x01 is skipped. Of duplicate names the last wins.

use std::ops::Range;

use crate::bytes::{BLOCK_BYTES, find_either, low_bytes, text};

/// Between name and value.
pub const NAME_VALUE_SEPARATOR: char = '\u{1}';
/// After each value.
pub const PROPERTY_SEPARATOR: char = '\u{2}';

/// Names of properties (`MessageConst.java`).
pub mod name {
    /// Tag of the message.
    pub const TAGS: &str = "TAGS";
    /// Keys, joined by a space.
    pub const KEYS: &str = "KEYS";
    /// Whether the sender waits for the store.
    pub const WAIT: &str = "WAIT";
    /// An extension: the application's id, of which a topic stores one message within its window.
    pub const DEDUPLICATION_ID: &str = "__DEDUPLICATION_ID";
    /// An extension: the broker's stamp on a message that it has checked for a duplicate.
    pub const DEDUPLICATION: &str = "__DEDUPLICATION";
    /// An extension: the broker's mark on a message that a retry has stored.
    pub const RETRIED: &str = "__RETRIED";
    /// An extension: what all requests for one retry or dead letter have in common.
    pub const COPY_ID: &str = "__COPY_ID";
    /// An extension: the name of the schedule that sent the message.
    pub const SCHEDULE: &str = "__SCHEDULE";
    /// An extension: the due time that a schedule sent the message for, in milliseconds since the epoch.
    pub const SCHEDULE_DUE_MS: &str = "__SCHEDULE_DUE_MS";
    /// An extension: how many due times directly before that one got no message; absent if none.
    pub const SCHEDULE_MISSED: &str = "__SCHEDULE_MISSED";
    /// An extension: the broker's mark on a failed message whose schedule only an ordinary user vouches for.
    pub const SCHEDULE_CLAIMED: &str = "__SCHEDULE_CLAIMED";
    /// An extension: the id of the first message that a copy repeats.
    pub const ORIGINAL_MSG_ID: &str = "__ORIGINAL_MSG_ID";
    /// An extension: the topic and the id of the dead letter that a copy repeats, joined by a slash.
    pub const REPLAY_OF: &str = "__REPLAY_OF";
    /// An extension: where in the commit log the message was that a POP retry repeats.
    pub const FIRST_POSITION: &str = "__FIRST_POSITION";
    /// An extension: how often a message has gone to the retry topic because only another member's filter wanted it.
    pub const DEFERRALS: &str = "__DEFERRALS";
    /// Delay level.
    pub const DELAY: &str = "DELAY";
    /// Topic of a message on its way through a retry topic.
    pub const RETRY_TOPIC: &str = "RETRY_TOPIC";
    /// Topic of a delayed or half message.
    pub const REAL_TOPIC: &str = "REAL_TOPIC";
    /// Queue of a delayed or half message.
    pub const REAL_QUEUE_ID: &str = "REAL_QID";
    /// Marks a half message.
    pub const TRANSACTION_PREPARED: &str = "TRAN_MSG";
    /// Unique id of a half message.
    pub const TRANSACTION_ID: &str = "__transactionId__";
    /// How many times the transaction was checked.
    pub const TRANSACTION_CHECK_TIMES: &str = "TRANSACTION_CHECK_TIMES";
    /// A half message's original offset; each check moves it.
    pub const TRANSACTION_PREPARED_QUEUE_OFFSET: &str = "TRAN_PREPARED_QUEUE_OFFSET";
    /// Seconds after its born time during which the transaction is not checked.
    pub const CHECK_IMMUNITY_TIME_IN_SECONDS: &str = "CHECK_IMMUNITY_TIME_IN_SECONDS";
    /// Producer group of a half message.
    pub const PRODUCER_GROUP: &str = "PGROUP";
    /// First offset of the queue when pulled.
    pub const MIN_OFFSET: &str = "MIN_OFFSET";
    /// Last offset of the queue when pulled.
    pub const MAX_OFFSET: &str = "MAX_OFFSET";
    /// Offset id of the message a retry came from.
    pub const ORIGIN_MESSAGE_ID: &str = "ORIGIN_MESSAGE_ID";
    /// Region of the broker.
    pub const MSG_REGION: &str = "MSG_REGION";
    /// Whether the broker wants traces.
    pub const TRACE_SWITCH: &str = "TRACE_ON";
    /// The client's unique id.
    pub const UNIQ_KEY: &str = "UNIQ_KEY";
    /// The number of failed consume attempts.
    pub const RECONSUME_TIME: &str = "RECONSUME_TIME";
    /// Limit of attempts.
    pub const MAX_RECONSUME_TIMES: &str = "MAX_RECONSUME_TIMES";
    /// When its consumption began.
    pub const CONSUME_START_TIMESTAMP: &str = "CONSUME_START_TIME";
    /// Messages in an inner batch.
    pub const INNER_NUM: &str = "INNER_NUM";
    /// First queue offset of an inner batch.
    pub const INNER_BASE: &str = "INNER_BASE";
    /// The light queues that a record also belongs to, joined by commas.
    pub const INNER_MULTI_DISPATCH: &str = "INNER_MULTI_DISPATCH";
    /// Its offsets in those.
    pub const INNER_MULTI_QUEUE_OFFSET: &str = "INNER_MULTI_QUEUE_OFFSET";
    /// The name of its lite topic.
    pub const LITE_TOPIC: &str = "__LITE_TOPIC";
    /// Cluster of the broker.
    pub const CLUSTER: &str = "CLUSTER";
    /// Handle of a popped message.
    pub const POP_CK: &str = "POP_CK";
    /// When a redelivered message was first popped.
    pub const FIRST_POP_TIME: &str = "1ST_POP_TIME";
    /// The group for which a popped message was copied to a retry topic.
    pub const ORIGIN_GROUP: &str = "ORIGIN_GROUP";
    /// Key that picks the queue of an ordered message.
    pub const SHARDING_KEY: &str = "__SHARDINGKEY";
    /// Instance of the client.
    pub const INSTANCE_ID: &str = "INSTANCE_ID";
    /// Seconds to wait.
    pub const TIMER_DELAY_SEC: &str = "TIMER_DELAY_SEC";
    /// Milliseconds to wait.
    pub const TIMER_DELAY_MS: &str = "TIMER_DELAY_MS";
    /// When to deliver.
    pub const TIMER_DELIVER_MS: &str = "TIMER_DELIVER_MS";
    /// Start of the slot in which a timer message is due; a message that has it does not wait again.
    pub const TIMER_OUT_MS: &str = "TIMER_OUT_MS";
    /// When a timer message went into the wheel.
    pub const TIMER_ENQUEUE_MS: &str = "TIMER_ENQUEUE_MS";
    /// When it left the wheel.
    pub const TIMER_DEQUEUE_MS: &str = "TIMER_DEQUEUE_MS";
    /// How often it went through the wheel before its time.
    pub const TIMER_ROLL_TIMES: &str = "TIMER_ROLL_TIMES";
    /// Unique key of the timer message that this one recalls.
    pub const TIMER_DEL_UNIQKEY: &str = "TIMER_DEL_UNIQKEY";
    /// When the message was created.
    pub const BORN_TIMESTAMP: &str = "BORN_TIMESTAMP";
    /// Client that waits for a reply to this request; a reply has it too.
    pub const REPLY_TO_CLIENT: &str = "REPLY_TO_CLIENT";
    /// The id that links a request and its reply.
    pub const CORRELATION_ID: &str = "CORRELATION_ID";
    /// When the broker pushed a reply to the client that waits for it.
    pub const PUSH_REPLY_TIME: &str = "PUSH_REPLY_TIME";
    /// `reply` in a reply.
    pub const MESSAGE_TYPE: &str = "MSG_TYPE";
    /// CRC over the record.
    pub const CRC32: &str = "__CRC32#";
    /// Topic of a dead letter.
    pub const DLQ_ORIGIN_TOPIC: &str = "DLQ_ORIGIN_TOPIC";
    /// Offset id of a dead letter.
    pub const DLQ_ORIGIN_MESSAGE_ID: &str = "DLQ_ORIGIN_MESSAGE_ID";
}

/// Whether only an application can know a property with this name, as with most of theirs: no name that a broker acts
/// on begins with a letter in lower case.
#[inline]
fn is_of_application(name: &[u8]) -> bool {
    name.first().is_some_and(u8::is_ascii_lowercase)
}

/// Names and values in order.
#[inline]
pub fn iter(properties: &str) -> impl Iterator<Item = (&str, &str)> {
    // `str::split` takes several times as long for entries this short.
    let (ends_name, ends_value) = (NAME_VALUE_SEPARATOR as u8, PROPERTY_SEPARATOR as u8);
    let mut rest = properties;
    std::iter::from_fn(move || {
        loop {
            let (name, behind) = rest.split_at_checked(find_either(rest.as_bytes(), ends_name, ends_value)?)?;
            let end = find_either(behind.as_bytes(), ends_value, ends_value).unwrap_or(behind.len());
            rest = behind.get(end + 1..).unwrap_or_default();
            if !name.is_empty() && end > 1 {
                return Some((name, behind.get(1..end)?));
            }
        }
    })
}

/// The value of a property, the last if there are several.
pub fn get<'a>(properties: &'a str, name: &str) -> Option<&'a str> {
    let [value] = get_each(properties, [name]);
    value
}

/// The values of several properties in one pass, each the last if there are several. A name must not be empty.
pub fn get_each<'a, const N: usize>(properties: &'a str, names: [&str; N]) -> [Option<&'a str>; N] {
    find_each(properties.as_bytes(), names).map(|found| properties.get(found?))
}

/// As [`get_each`], of bytes that need not be text.
pub fn bytes_of_each<'a, const N: usize>(properties: &'a [u8], names: [&str; N]) -> [Option<&'a [u8]>; N] {
    find_each(properties, names).map(|found| properties.get(found?))
}

/// Inlined so that the names and their lengths are constants.
#[inline]
fn find_each<const N: usize>(properties: &[u8], names: [&str; N]) -> [Option<Range<usize>>; N] {
    let mut found = [const { None }; N];
    each_entry(properties, |name, value| {
        let name = properties.get(name).unwrap_or_default();
        for (wanted, found) in names.iter().zip(&mut found) {
            if name == wanted.as_bytes() {
                *found = Some(value.clone());
            }
        }
    });
    found
}

/// As [`iter`], in less time, for a broker. `visit` gets the range from the start of the name to the end of the value.
/// It gets the name and the value too, unless the name shows that the property is an application's.
#[inline]
pub fn for_each<'a>(properties: &'a str, mut visit: impl FnMut(Option<(&'a str, &'a str)>, Range<usize>)) {
    each_entry(properties.as_bytes(), |name, value| {
        let entry = name.start..value.end;
        let is_skipped = properties.as_bytes().get(name.clone()).is_none_or(is_of_application);
        visit(if is_skipped { None } else { properties.get(name).zip(properties.get(value)) }, entry);
    });
}

/// Calls `visit` with the ranges of each name and its value.
#[inline]
fn each_entry(properties: &[u8], mut visit: impl FnMut(Range<usize>, Range<usize>)) {
    let (mut start, mut name_end) = (0, None);
    for block in (0..properties.len() + 1).step_by(BLOCK_BYTES) {
        let mut found = low_bytes(properties, block);
        while found != 0 {
            let at = block + found.trailing_zeros() as usize;
            found &= found - 1;
            match properties.get(at).copied().map(char::from) {
                Some(NAME_VALUE_SEPARATOR) => name_end = name_end.or(Some(at)),
                Some(PROPERTY_SEPARATOR) | None => {
                    if let Some(name_end) = name_end.take()
                        && start < name_end
                        && name_end + 1 < at
                    {
                        visit(start..name_end, name_end + 1..at);
                    }
                    start = at + 1;
                }
                Some(_) => {}
            }
        }
    }
}

/// Appends a property, with the separator that may be missing before it.
pub fn append(properties: &mut String, name: &str, value: &str) {
    if !properties.is_empty() && !properties.ends_with(PROPERTY_SEPARATOR) {
        properties.push(PROPERTY_SEPARATOR);
    }
    properties.push_str(name);
    properties.push(NAME_VALUE_SEPARATOR);
    properties.push_str(value);
    properties.push(PROPERTY_SEPARATOR);
}

/// Removes all properties of that name, and returns whether there were any.
pub fn remove(properties: &mut String, name: &str) -> bool {
    if get(properties, name).is_none() {
        return false;
    }
    let mut kept = String::with_capacity(properties.len());
    for (other, value) in iter(properties).filter(|(other, _)| *other != name) {
        append(&mut kept, other, value);
    }
    *properties = kept;
    true
}

/// Sets a property, replacing what it was.
pub fn set(properties: &mut String, name: &str, value: &str) {
    remove(properties, name);
    append(properties, name, value);
}

/// `String.hashCode` of Java: over UTF-16 units.
#[inline]
pub fn java_string_hash(text: &str) -> i32 {
    java_string_hash_on(0, text)
}

/// Continues the Java hash `hash` of a prefix with `text`.
#[inline]
pub fn java_string_hash_on(hash: i32, text: &str) -> i32 {
    ascii_hash_on(hash, text.as_bytes()).unwrap_or_else(|| utf16_hash_on(hash, text))
}

/// The same for arbitrary bytes; invalid UTF-8 is hashed as Java decodes it.
#[inline]
pub fn java_bytes_hash_on(hash: i32, bytes: &[u8]) -> i32 {
    ascii_hash_on(hash, bytes).unwrap_or_else(|| utf16_hash_on(hash, &text(bytes)))
}

#[cold]
fn utf16_hash_on(hash: i32, text: &str) -> i32 {
    text.encode_utf16().fold(hash, hash_step)
}

/// `None` unless all bytes are ASCII.
#[inline]
fn ascii_hash_on(mut hash: i32, bytes: &[u8]) -> Option<i32> {
    const EVEN_BYTES: u64 = 0x00FF_00FF_00FF_00FF;
    const EVEN_PAIRS: u64 = 0x0000_FFFF_0000_FFFF;
    let (words, rest) = bytes.as_chunks::<8>();
    let mut all_bits = 0;
    for word in words.iter().map(|word| u64::from_le_bytes(*word)) {
        // The hashes of neighbors are joined side by side in one word: of 2 bytes, then of 4, and then of all 8.
        let pairs = (word & EVEN_BYTES) * 31 + (word >> 8 & EVEN_BYTES);
        let fours = (pairs & EVEN_PAIRS) * 31_u64.pow(2) + (pairs >> 16 & EVEN_PAIRS);
        let eight = (fours as i32).wrapping_mul(31_i32.pow(4)).wrapping_add((fours >> 32) as i32);
        hash = hash.wrapping_mul(const { 31_i32.wrapping_pow(8) }).wrapping_add(eight);
        all_bits |= word;
    }
    for byte in rest {
        hash = hash_step(hash, (*byte).into());
        all_bits |= u64::from(*byte);
    }
    (all_bits & 0x8080_8080_8080_8080 == 0).then_some(hash)
}

#[inline]
fn hash_step(hash: i32, unit: u16) -> i32 {
    hash.wrapping_mul(31).wrapping_add(unit.into())
}

/// The code a consume queue keeps of a message's tag: its Java hash, 0 without one
/// (`MessageExtBrokerInner.java#tagsString2tagsCode`).
pub fn tags_code(properties: &str) -> i64 {
    get(properties, name::TAGS).map_or(0, |tags| java_string_hash(tags).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_that_a_broker_knows_passes_for_that_of_an_application() {
        let constants = include_str!("properties.rs").lines().filter(|line| line.starts_with("    pub const "));
        let names: Vec<_> = constants.filter_map(|line| line.split('"').nth(1)).collect();
        assert!(names.contains(&name::UNIQ_KEY));
        assert_eq!(names.iter().find(|name| is_of_application(name.as_bytes())), None);
    }

    #[test]
    fn separators_are_found_at_every_place_of_a_block() {
        for (padding, end) in (1..3 * BLOCK_BYTES).flat_map(|padding| ["", "\u{2}", "\u{3}"].map(|end| (padding, end)))
        {
            let text = format!("A\u{1}{}\u{2}\u{2}b\u{1}\u{e9}\u{2}C\u{1}\u{1}{end}", "x".repeat(padding));
            let mut found = Vec::new();
            for_each(&text, |property, entry| found.push((property, text.get(entry).unwrap().to_owned())));
            let expected: Vec<_> = iter(&text)
                .map(|(name, value)| ((name != "b").then_some((name, value)), format!("{name}\u{1}{value}")))
                .collect();
            assert_eq!((found.len(), found), (3, expected));
        }
    }

    #[test]
    fn a_text_of_any_length_has_the_hash_of_its_utf_16_units() {
        for (length, other) in (0..40).flat_map(|length| ["", "\u{7f}", "\u{e9}"].map(|other| (length, other))) {
            let ascii: String = ('A'..='z').rev().take(length).collect();
            for text in [format!("{ascii}{other}"), format!("{other}{ascii}")] {
                let expected = text.encode_utf16().fold(-7, hash_step);
                assert_eq!([java_string_hash_on(-7, &text), java_bytes_hash_on(-7, text.as_bytes())], [expected; 2]);
            }
        }
    }
}
