//! One-way requests that the socket has not taken yet. No response tells their sender what became of them.

use std::sync::Arc;

use crate::connection::Connection;

/// The one-way requests of one submission.
struct Submitted<P> {
    pending: P,
    /// Their connection, and its [`Connection::queued_bytes`] after them. `None` while the channel connects.
    end: Option<(Arc<Connection>, u64)>,
}

/// The unwritten submissions of a channel, oldest first.
pub(crate) struct Unwritten<P>(Vec<Submitted<P>>);

impl<P> Default for Unwritten<P> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<P> Unwritten<P> {
    /// Adds the requests that were just queued on `connection`, or in the backlog if there is none.
    pub(crate) fn push(&mut self, pending: P, connection: Option<&Arc<Connection>>) {
        self.0.push(Submitted { pending, end: connection.map(end_of) });
    }

    /// The backlog was just queued on this connection.
    pub(crate) fn connected(&mut self, connection: &Arc<Connection>) {
        for submitted in &mut self.0 {
            submitted.end.get_or_insert_with(|| end_of(connection));
        }
    }

    pub(crate) fn any_on(&self, connection: &Connection) -> bool {
        self.0.iter().any(|submitted| submitted.is_on(Some(connection)))
    }

    pub(crate) fn take_written(&mut self) -> Vec<P> {
        // A closed connection discards what it is given, without counting it.
        let has_reached =
            |(connection, end): &(Arc<Connection>, u64)| connection.is_open() && connection.written_bytes() >= *end;
        self.take(|submitted| submitted.end.as_ref().is_some_and(has_reached))
    }

    /// Removes those of a connection that has ended, or of the backlog.
    pub(crate) fn take_of(&mut self, connection: Option<&Connection>) -> Vec<P> {
        self.take(|submitted| submitted.is_on(connection))
    }

    pub(crate) fn take_all(&mut self) -> Vec<P> {
        self.take(|_| true)
    }

    fn take(&mut self, is_meant: impl Fn(&Submitted<P>) -> bool) -> Vec<P> {
        self.0.extract_if(.., |submitted| is_meant(submitted)).map(|submitted| submitted.pending).collect()
    }
}

impl<P> Submitted<P> {
    fn is_on(&self, connection: Option<&Connection>) -> bool {
        self.end.as_ref().map(|(own, _)| own.id()) == connection.map(Connection::id)
    }
}

fn end_of(connection: &Arc<Connection>) -> (Arc<Connection>, u64) {
    (Arc::clone(connection), connection.queued_bytes())
}
