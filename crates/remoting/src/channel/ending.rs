//! The ways in which a channel gives up a connection, and what becomes of its requests.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::queue::Queued;
use super::terms::Subqueue;
use super::wire::Wire;
use super::{Channel, Phase, State};
use crate::channel_handler::{ChannelHandler, Failure, FailureKind};

impl<H: ChannelHandler> Channel<H> {
    /// Retires the current connection, if any, because of `reason`: it is closed once its requests have completed, the
    /// queued ones included. Later submissions open a new connection.
    pub fn leave(self: &Arc<Self>, reason: &str) {
        let mut state = self.state.lock();
        if state.phase.wire().is_some() {
            state.postponed_leave = Some(reason.to_owned());
            self.advance(&mut state);
        }
    }

    /// Closes the connection and fails the requests that are in flight or queued, for a peer that may never respond.
    pub fn disconnect(&self, reason: &str) {
        let mut state = self.state.lock();
        if let Some(wire) = state.phase.wire().cloned() {
            wire.connection.close(reason);
            // Ends any check, which would keep the queue.
            state.phase = Phase::Open(wire);
            return;
        }
        self.fail_queued(&mut state, &self.not_sent(reason), |_| true);
    }

    /// Closes all connections and fails all requests.
    pub(crate) fn close(&self) {
        let failure = self.shut_down();
        let mut state = self.state.lock();
        self.retire(&mut state, &failure.message);
        for wire in std::mem::take(&mut state.retired) {
            wire.connection.close(&failure.message);
            self.fail_in_flight(&wire, &failure);
        }
        self.fail_queued(&mut state, &failure, |_| true);
    }

    /// Goes on with another connection, while this one completes its requests in flight.
    pub(super) fn replace(self: &Arc<Self>, wire: &Arc<Wire<H::Pending>>, reason: &str) {
        let mut state = self.state.lock();
        if !state.phase.uses(wire) {
            return;
        }
        self.retire(&mut state, reason);
        // On the next connection, sends would overtake the retries of those before them. One-way sends have no retries.
        let is_send =
            |queued: &Queued<_>| queued.timing.terms.subqueue != Subqueue::Control && queued.expects_response();
        self.fail_queued(&mut state, &self.not_sent(reason), is_send);
        self.advance(&mut state);
    }

    /// Fails the requests of a connection that has ended. The queue fails with the current one, unless a probe has
    /// found that end, as when a NAT resets what it has forgotten.
    pub(super) fn lose(self: &Arc<Self>, wire: &Arc<Wire<H::Pending>>, reason: &str, failure: &Failure) {
        let mut state = self.state.lock();
        let is_current = state.phase.uses(wire);
        let keeps_queue = !is_current || (matches!(state.phase, Phase::Checking(_)) && wire.is_replaceable());
        if is_current {
            self.retire(&mut state, reason);
        }
        state.retired.retain(|other| !Arc::ptr_eq(other, wire));
        self.fail_in_flight(wire, failure);
        self.fail_queued(&mut state, &before_sending(failure), |_| !keeps_queue);
        self.advance(&mut state);
    }

    pub(super) fn retire(&self, state: &mut State<H>, reason: &str) {
        state.postponed_leave = None;
        let (Phase::Open(wire) | Phase::Checking(wire)) = std::mem::replace(&mut state.phase, Phase::Idle) else {
            return;
        };
        wire.is_retired.store(true, Ordering::Release);
        wire.close_if_unused();
        state.retired.push(wire);
        self.shared.handler.closed(&self.address, reason);
    }

    /// Also ends the batch of completions.
    pub(super) fn fail_queued(
        &self,
        state: &mut State<H>,
        failure: &Failure,
        is_meant: impl Fn(&Queued<H::Request>) -> bool,
    ) {
        for queued in state.queue.remove_if(is_meant) {
            self.shared.handler.not_sent(queued.request, failure.clone());
        }
        self.shared.handler.batch_ended();
    }

    fn fail_in_flight(&self, wire: &Wire<H::Pending>, failure: &Failure) {
        let mut in_flight = wire.in_flight.lock();
        for pending in in_flight.oneways.drain(..) {
            self.shared.handler.failed(pending, failure.clone());
        }
        let mut requests: Vec<_> = in_flight.requests.drain().collect();
        requests.sort_unstable_by_key(|(serial, _)| *serial);
        self.shared.pending_requests.fetch_sub(requests.len(), Ordering::Relaxed);
        for (_, entry) in requests {
            let has_left = wire.connection.written_bytes() > entry.start_byte;
            self.shared.handler.failed(entry.pending, if has_left { failure.clone() } else { before_sending(failure) });
        }
    }
}

/// The same failure for a request of which no byte has left.
fn before_sending(failure: &Failure) -> Failure {
    let kind = if failure.kind == FailureKind::ConnectionLost { FailureKind::ConnectFailed } else { failure.kind };
    Failure { kind, ..failure.clone() }
}
