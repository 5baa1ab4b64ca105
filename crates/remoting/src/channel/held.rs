//! Requests whose frames are not ready yet, such as sends that wait for compression.
//!
//! The channel knows them from the start, so they time out like any other. They also fail with their connection: on the
//! next one they would overtake the retries of the requests before them.

use std::time::Duration;

use super::{Channel, Phase, State};
use crate::channel_handler::{Awaited, ChannelHandler, Failure, FailureKind, Timeout};
use crate::pending::Entry;

/// Stands for requests from [`Channel::hold`] until they are submitted with it. If it has failed by then, that
/// submission has no effect and no outcome.
#[derive(Debug, Clone, Copy)]
pub struct Held {
    id: i32,
    pub(super) started_ms: u64,
}

impl<H: ChannelHandler> Channel<H> {
    /// Announces a submission to a channel that is not closed. The handler gets `pending` only if it fails before that.
    pub fn hold(&self, pending: H::Pending, timeout: Option<Duration>) -> Held {
        let started_ms = self.shared.now_ms();
        let entry = Entry::new(pending, started_ms, timeout.unwrap_or(Duration::MAX));
        let deadline_ms = entry.deadline_ms;
        let mut state = self.state.lock();
        state.postponed_leave = None;
        let id = state.held.add(entry);
        drop(state);
        self.shared.sweep_no_later_than(deadline_ms);
        Held { id, started_ms }
    }

    /// False once it has failed, and its frames are not needed.
    pub fn is_holding(&self, held: Held) -> bool {
        self.state.lock().held.is_live(held.id, self.shared.now_ms())
    }

    /// How much of its timeout has passed.
    pub fn time_held(&self, held: Held) -> Duration {
        Duration::from_millis(self.shared.now_ms().saturating_sub(held.started_ms))
    }

    /// Whether a submission may leave. One that is about to fail stays held, to be reported as not sent.
    pub(super) fn release(&self, state: &mut State<H::Pending>, held: Option<Held>) -> bool {
        let Some(Held { id, .. }) = held else { return true };
        let is_closing = matches!(&state.phase, Phase::Open(connection) if !connection.is_open());
        !is_closing && state.held.is_live(id, self.shared.now_ms()) && state.held.take(id).is_some()
    }

    pub(super) fn resume_leave(&self) {
        let mut state = self.state.lock();
        if let Some(reason) = state.postponed_leave.take() {
            self.leave_locked(state, &reason);
        }
    }

    /// Fails held requests because their connection has ended as `kind` says.
    pub(super) fn fail_held(&self, held: Vec<Entry<H::Pending>>, kind: FailureKind, message: &str) {
        if held.is_empty() {
            return;
        }
        let kind = if kind == FailureKind::ConnectionLost { FailureKind::ConnectFailed } else { kind };
        self.report_dropped(held.into_iter().map(|entry| entry.pending).collect(), kind, message);
        self.shared.handler.batch_ended();
    }

    /// Fails the expired ones and returns the next deadline.
    pub(super) fn expire_held(&self, now_ms: u64) -> Option<u64> {
        let (due, next) = self.state.lock().held.expire(now_ms);
        if due.is_empty() {
            return next;
        }
        for entry in due {
            let timeout = Timeout { waited_ms: entry.timeout_ms, awaited: Awaited::Compression };
            self.shared.handler.failed(entry.pending, Failure::timed_out(&self.address, timeout));
        }
        self.resume_leave();
        self.shared.handler.batch_ended();
        next
    }
}

impl<P> State<P> {
    pub(super) fn take_held(&mut self) -> Vec<Entry<P>> {
        self.postponed_leave = None;
        self.held.take_all()
    }
}
