//! What memory has of one lite topic.

use serde::{Deserialize, Serialize};

/// Its offsets, and where in the commit log it lies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[i64; 4]", into = "[i64; 4]")]
pub(crate) struct Span {
    /// No message before this offset is left. Retention may have taken more.
    pub(crate) first: i64,
    /// No record of it is before this position. Those of an expired lite topic of the same name are.
    pub(crate) first_position: i64,
    /// The offset of the next message.
    pub(crate) next: i64,
    /// No record of it starts after this position.
    pub(crate) last_position: i64,
}

impl From<[i64; 4]> for Span {
    fn from([first, first_position, next, last_position]: [i64; 4]) -> Self {
        Self { first, first_position, next, last_position }
    }
}

impl From<Span> for [i64; 4] {
    fn from(Span { first, first_position, next, last_position }: Span) -> Self {
        [first, first_position, next, last_position]
    }
}

impl Span {
    /// Of a single message.
    pub(super) fn of(offset: i64, position: i64) -> Self {
        Self { first: offset, first_position: position, next: offset + 1, last_position: position }
    }
}

/// There may be millions, so it is small.
#[derive(Debug, Default)]
pub(crate) struct LiteTopic {
    pub(crate) span: Span,
    /// The offsets of the groups that have one, by the group's number.
    offsets: Box<[(u32, i64)]>,
}

impl LiteTopic {
    pub(super) fn new(span: Span) -> Self {
        Self { span, offsets: Box::default() }
    }

    pub(crate) fn offset(&self, group: u32) -> Option<i64> {
        self.offsets.iter().find(|(number, _)| *number == group).map(|(_, offset)| *offset)
    }

    /// The numbers of the groups that have an offset.
    pub(crate) fn groups(&self) -> impl Iterator<Item = u32> {
        self.offsets.iter().map(|(number, _)| *number)
    }

    /// The offset of the group that is furthest behind, among those that have one.
    pub(super) fn lowest_offset(&self) -> Option<i64> {
        self.offsets.iter().map(|(_, offset)| *offset).min()
    }

    pub(crate) fn offset_count(&self) -> usize {
        self.offsets.len()
    }

    /// The offset at which a group continues.
    pub(crate) fn start(&self, group: u32) -> i64 {
        self.offset(group).unwrap_or(self.span.first)
    }

    pub(super) fn set_offset(&mut self, group: u32, offset: i64) {
        let offset = offset.clamp(0, self.span.next);
        match self.offsets.iter_mut().find(|(number, _)| *number == group) {
            Some(own) => own.1 = offset,
            None => self.offsets = self.offsets.iter().copied().chain([(group, offset)]).collect(),
        }
    }

    pub(super) fn forget(&mut self, group: u32) {
        if self.offset(group).is_some() {
            self.offsets = self.offsets.iter().copied().filter(|(number, _)| *number != group).collect();
        }
    }

    /// The messages from this offset on were at or after the position at which the log is truncated.
    pub(super) fn truncate(&mut self, offset: i64, log_end: i64) {
        (self.span.next, self.span.last_position) =
            (self.span.next.min(offset), self.span.last_position.min(log_end - 1));
        self.offsets.iter_mut().for_each(|(_, own)| *own = offset.min(*own));
    }
}
