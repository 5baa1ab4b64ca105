//! Which keys a message is found by. (`IndexService#buildIndex`)
//!
//! Its unique key, each of its keys (separated by blanks), and its tag: as `topic#key`, and `topic#T#tag` for the tag. A
//! message that rolls a transaction back has none.

use rocketmq_codec::message::properties::{self, java_bytes_hash_on, java_string_hash_on, name};
use rocketmq_codec::message::{RecordParts, sys_flag};

/// What a query by key looks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IndexKey<'a> {
    /// One of a message's keys, or its unique key.
    Key(&'a str),
    /// Its unique key (`MessageConst#INDEX_UNIQUE_TYPE`).
    Unique(&'a str),
    /// Its tag (`MessageConst#INDEX_TAG_TYPE`).
    Tag(&'a str),
}

impl<'a, S: AsRef<str> + ?Sized> From<&'a S> for IndexKey<'a> {
    /// A tag as `T#tag`, which is how it is indexed; any other text is a key.
    fn from(text: &'a S) -> Self {
        let text = text.as_ref();
        text.strip_prefix(TAG_PREFIX).map_or(Self::Key(text), Self::Tag)
    }
}

impl IndexKey<'_> {
    /// The hash that it is indexed by.
    pub(crate) fn hash(self, topic: &str) -> i32 {
        match self {
            Self::Key(key) | Self::Unique(key) => key_hash(topic, key),
            Self::Tag(tag) => key_hash(topic, &format!("{TAG_PREFIX}{tag}")),
        }
    }

    /// Whether a message with these properties has this key, and not just one with the same hash.
    pub(crate) fn is_in(self, properties: &[u8]) -> bool {
        let named = IndexedFields::of(properties);
        // Invalid UTF-8 is indexed, and so matched, in the form that Java decodes it to.
        let is = |found: &[u8], wanted: &str| {
            found == wanted.as_bytes() || !found.is_ascii() && String::from_utf8_lossy(found) == wanted
        };
        match self {
            Self::Key(key) => named.keys().any(|found| is(found, key)),
            Self::Unique(key) => named.unique_key.is_some_and(|found| is(found, key)),
            Self::Tag(tag) => named.tag.is_some_and(|found| is(found, tag)),
        }
    }
}

/// What a message is indexed by.
pub(crate) struct IndexedFields<'a> {
    pub(crate) unique_key: Option<&'a [u8]>,
    pub(crate) list: Option<&'a [u8]>,
    pub(crate) tag: Option<&'a [u8]>,
}

impl<'a> IndexedFields<'a> {
    fn of(properties: &'a [u8]) -> Self {
        let wanted = [name::UNIQ_KEY, name::KEYS, name::TAGS];
        let [unique_key, list, tag] = properties::bytes_of_each(properties, wanted);
        Self { unique_key, list, tag }
    }

    fn is_empty(&self) -> bool {
        self.unique_key.is_none() && self.list.is_none() && self.tag.is_none()
    }

    /// Passes on each hash that a message with this topic and sysFlag is indexed by. Invalid UTF-8 is hashed as in Java.
    #[inline]
    pub(crate) fn each_hash(&self, topic: &[u8], flags: i32, topics: &mut TopicHash, mut each: impl FnMut(i32)) {
        if self.is_empty() || sys_flag::transaction_type(flags) == sys_flag::TRANSACTION_ROLLBACK {
            return;
        }
        let topic_hash = topics.of(topic);
        self.keys().for_each(|key| each(positive(java_bytes_hash_on(topic_hash, key))));
        if let Some(tag) = self.tag {
            each(positive(java_bytes_hash_on(java_string_hash_on(topic_hash, TAG_PREFIX), tag)));
        }
    }

    /// The unique key, then the others.
    fn keys(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let list = self.list.into_iter().flat_map(|list| list.split(|byte| *byte == KEY_SEPARATOR));
        self.unique_key.into_iter().chain(list.filter(|key| !key.is_empty()))
    }
}

/// Between the parts of an indexed key.
const SEPARATOR: &str = "#";
/// Between the keys of a message (`MessageConst#KEY_SEPARATOR`).
const KEY_SEPARATOR: u8 = b' ';
/// Before a tag (`MessageConst#INDEX_TAG_TYPE`).
const TAG_PREFIX: &str = "T#";

/// One key of one message on its way into a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Entry {
    /// See [`key_hash`].
    pub(crate) hash: i32,
    /// Place of the message.
    pub(crate) physical_offset: i64,
    /// Its store timestamp.
    pub(crate) store_timestamp: i64,
}

/// The hash a key of a topic is found by. (`IndexFile#indexKeyHashMethod`)
pub(crate) fn key_hash(topic: &str, key: &str) -> i32 {
    positive(java_string_hash_on(topic_hash(topic.as_bytes()), key))
}

fn topic_hash(topic: &[u8]) -> i32 {
    java_string_hash_on(java_bytes_hash_on(0, topic), SEPARATOR)
}

fn positive(hash: i32) -> i32 {
    hash.checked_abs().unwrap_or(0)
}

/// Caches the last topic's hash, since adjacent records often share a topic.
#[derive(Debug, Default)]
pub(crate) struct TopicHash {
    topic: Vec<u8>,
    hash: i32,
}

impl TopicHash {
    fn of(&mut self, topic: &[u8]) -> i32 {
        if self.topic != topic || topic.is_empty() {
            self.topic.clear();
            self.topic.extend_from_slice(topic);
            self.hash = topic_hash(topic);
        }
        self.hash
    }
}

/// Finds the hashes that messages are indexed by.
#[derive(Debug, Default)]
pub(crate) struct KeyHashes {
    topics: TopicHash,
    entries: Vec<Entry>,
}

impl KeyHashes {
    pub(crate) fn of(&mut self, record: &RecordParts<'_>) -> impl Iterator<Item = i32> + use<'_> {
        push_entries(record, &mut self.topics, &mut self.entries);
        self.entries.drain(..).map(|entry| entry.hash)
    }
}

/// Appends the entries of a message to `entries`.
pub(crate) fn push_entries(record: &RecordParts<'_>, topics: &mut TopicHash, entries: &mut Vec<Entry>) {
    let (physical_offset, store_timestamp) = (record.physical_offset(), record.store_timestamp());
    let push = |hash| entries.push(Entry { hash, physical_offset, store_timestamp });
    IndexedFields::of(record.properties).each_hash(record.topic, record.sys_flag, topics, push);
}
