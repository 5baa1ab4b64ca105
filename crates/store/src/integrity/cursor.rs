//! The one way to step through the log with all [checks](super::check). [`walk`](crate::walk) is quicker, and checks
//! less.

use std::ops::Range;

use rocketmq_log::LogError;

use super::Checker;

/// What begins at a position of the log.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Piece<T> {
    /// With what the caller has read of it.
    Record(T),
    /// Nothing to read, such as the rest of a file.
    Blank,
    /// It lies in one file, and has no intact record.
    Damage(Range<u64>),
    /// The cursor stays here.
    End,
}

/// Decides where the log ends for a cursor.
pub(crate) trait EndRule {
    /// The form in which a reader gets a record.
    type Record<'r>;

    /// Runs `read` on the record at `at`, if one is there that counts. Also returns where that ends.
    fn with_record<T>(
        &mut self,
        checker: &mut Checker<'_>,
        at: u64,
        read: impl FnOnce(Self::Record<'_>) -> T,
    ) -> Result<Option<(T, u64)>, LogError>;

    /// What lies at `at`, where neither a record nor a blank begins, and where that ends.
    fn judge<T>(&self, checker: &mut Checker<'_>, at: u64) -> Result<(Piece<T>, u64), LogError>;
}

/// Yields the pieces of the log in their order.
pub(crate) struct LogCursor<'c, 'a, R> {
    pub(crate) checker: &'c mut Checker<'a>,
    /// Where the next piece begins.
    pub(crate) at: u64,
    rule: R,
}

impl<'c, 'a, R: EndRule> LogCursor<'c, 'a, R> {
    pub(crate) fn new(checker: &'c mut Checker<'a>, at: u64, rule: R) -> Self {
        Self { checker, at, rule }
    }

    /// Moves over the next piece, and runs `read` on it if it is a record.
    pub(crate) fn read<T>(&mut self, read: impl FnOnce(R::Record<'_>) -> T) -> Result<Piece<T>, LogError> {
        let (checker, at) = (&mut *self.checker, self.at);
        let (piece, end) = if at >= checker.log.end() {
            (Piece::End, at)
        } else if let Some((value, end)) = self.rule.with_record(checker, at, read)? {
            (Piece::Record(value), end)
        } else if checker.is_blank_at(at)? {
            (Piece::Blank, checker.log.next_segment(at))
        } else {
            self.rule.judge(checker, at)?
        };
        self.at = end;
        Ok(piece)
    }

    /// Moves over the next piece.
    pub(crate) fn skip(&mut self) -> Result<Piece<()>, LogError> {
        self.read(|_| ())
    }
}
