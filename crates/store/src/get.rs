//! Results and filters of a get.

use rocketmq_codec::message::{TagSet, java_string_hash};

use crate::queue::ext::is_address;

/// Outcome of a get, in Apache's words (`GetMessageStatus`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GetStatus {
    /// At least one message.
    Found,
    /// Units were read, none matched the filter.
    NoMatchedMessage,
    /// The messages' bytes are no longer in the commit log.
    MessageWasRemoving,
    /// The queue has units there but they could not be read.
    OffsetFoundNull,
    /// The requested offset is above the max offset.
    OffsetOverflowBadly,
    /// The requested offset is the max offset: nothing there yet.
    OffsetOverflowOne,
    /// The requested offset is below the min offset.
    OffsetTooSmall,
    /// No such queue.
    NoMatchedLogicQueue,
    /// The queue never held a message.
    NoMessageInQueue,
}

/// What a get found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GetResult {
    /// How it went.
    pub status: GetStatus,
    /// Where the next get should start.
    pub next_begin_offset: i64,
    /// First offset of the queue.
    pub min_offset: i64,
    /// One more than the last offset of the queue.
    pub max_offset: i64,
    /// How many messages were appended.
    pub count: usize,
    /// How many bytes they have.
    pub bytes: usize,
    /// The messages from the requested offset to `next_begin_offset` are damaged, and no good copy was found. The status is
    /// [`GetStatus::MessageWasRemoving`].
    pub is_damaged: bool,
}

impl GetResult {
    /// Whether the messages from the requested offset to `next_begin_offset` have expired or were purged.
    pub fn is_expired(&self) -> bool {
        matches!(self.status, GetStatus::OffsetTooSmall | GetStatus::MessageWasRemoving) && !self.is_damaged
    }

    /// Nothing was found, in a queue without offsets.
    pub(crate) fn empty(status: GetStatus, next_begin_offset: i64) -> Self {
        Self { status, next_begin_offset, min_offset: 0, max_offset: 0, count: 0, bytes: 0, is_damaged: false }
    }
}

/// Which of two neighbours an offset by time means (`BoundaryType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Boundary {
    /// The first message at or after the time.
    Lower,
    /// The last message at or before the time.
    Upper,
}

/// Selects the messages that a get returns, in two stages: the unit has less information than the record, but is
/// cheaper to check (`MessageFilter.java`).
pub trait MessageFilter {
    /// Whether a message with this tags code may match.
    fn matches(&self, tags_code: i64) -> bool;

    /// Whether the record of a message whose tags code passed matches too.
    fn matches_record(&self, record: &[u8]) -> bool;
}

/// A subscription's set of tags. (A subscription to everything needs no filter.)
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TagFilter {
    codes: Vec<i32>,
    /// The tags themselves, if they are compared too.
    tags: Option<TagSet>,
}

impl TagFilter {
    /// A filter that lets tags with these Java hash codes through. Collisions are possible, the consumer filters again by the
    /// tag itself. (`DefaultMessageFilter#isMatchedByConsumeQueue`)
    pub fn new(codes: impl IntoIterator<Item = i32>) -> Self {
        Self { codes: codes.into_iter().collect(), tags: None }
    }

    /// A filter that matches exactly these tags despite hash collisions, for callers with no consumer to filter again.
    /// (`MessageFilter#isMatchedByCommitLog`)
    pub fn exact<T: AsRef<str>>(tags: &[T]) -> Self {
        let tags = || tags.iter().map(AsRef::as_ref);
        Self { codes: tags().map(java_string_hash).collect(), tags: Some(tags().collect()) }
    }
}

impl MessageFilter for TagFilter {
    /// Whether a message with this tags code (low 32 bits) passes. An ext address whose unit was not found always
    /// passes, leaving the filtering to the consumer (`CqUnit#getValidTagsCodeAsLong`).
    fn matches(&self, tags_code: i64) -> bool {
        is_address(tags_code) || self.codes.contains(&(tags_code as i32))
    }

    fn matches_record(&self, record: &[u8]) -> bool {
        self.tags.as_ref().is_none_or(|tags| tags.matches_record(record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_compares_the_low_32_bits_and_lets_places_in_an_ext_file_through() {
        let filter = TagFilter::new([7, -1]);
        assert!(filter.matches(7) && filter.matches(-1) && !filter.matches(8));
        assert!(!filter.matches(i64::from(i32::MIN)), "a hash");
        assert!(filter.matches(i64::from(i32::MIN) - 1) && filter.matches(i64::MIN), "places in an ext file");
    }
}
