//! Timeouts of requests, and the end of a connection that was silent throughout one.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::check::Suspicion;
use super::terms::{Subqueue, Terms, Timing};
use super::wire::{InFlight, Wire};
use super::{Channel, Phase, State};
use crate::channel_handler::{Awaited, ChannelHandler, Failure, FailureKind, Timeout};

/// One look at the requests of a channel.
struct Sweep {
    now_ms: u64,
    next_ms: u64,
}

impl Sweep {
    fn is_due(&mut self, deadline_ms: u64) -> bool {
        if deadline_ms > self.now_ms {
            self.next_ms = self.next_ms.min(deadline_ms);
        }
        deadline_ms <= self.now_ms
    }
}

impl<H: ChannelHandler> Channel<H> {
    /// Fails expired requests, and returns when to call this again.
    pub(crate) fn expire(self: &Arc<Self>, now_ms: u64) -> u64 {
        let state = &mut *self.state.lock();
        let mut sweep = Sweep { now_ms, next_ms: self.watch_long_polls(state, now_ms) };
        for wire in &state.retired {
            self.expire_in_flight(wire, &mut sweep);
            wire.close_if_unused();
        }
        let mut is_silent = state.phase.wire().is_some_and(|wire| self.expire_in_flight(wire, &mut sweep));
        is_silent |= self.expire_queued(state, &mut sweep);
        // A check knows better: after a pause of this process, the responses may be waiting unread.
        if let Phase::Open(wire) = &state.phase
            && self.judge_silence(wire, is_silent, &mut sweep)
        {
            // Its end wakes the handler, whose retries then find a channel that connects again.
            wire.connection.close("it was silent for the whole time of a request that timed out");
            return sweep.next_ms;
        }
        if is_silent {
            self.begin_check(state, Suspicion::TimedOut);
        }
        self.advance(state);
        self.shared.handler.batch_ended();
        sweep.next_ms
    }

    /// Reports a silent server, and returns whether its connection has to be closed. Closing it would leave the sends
    /// in flight in doubt, and their retries could duplicate them.
    fn judge_silence(&self, wire: &Wire<H::Pending>, has_timed_out: bool, sweep: &mut Sweep) -> bool {
        let in_flight = wire.in_flight.lock();
        if has_timed_out || in_flight.overdue_at_ms().is_some_and(|at_ms| sweep.is_due(at_ms)) {
            self.note_health(Some(&self.failure(FailureKind::TimedOut, format!("no response from {}", self.address))));
        }
        has_timed_out && !in_flight.tolerates_silence(sweep.now_ms)
    }

    /// Returns whether the connection counts as silent.
    fn expire_in_flight(&self, wire: &Wire<H::Pending>, sweep: &mut Sweep) -> bool {
        let InFlight { requests, progress, unconfirmed_oneway, .. } = &mut *wire.in_flight.lock();
        let due = requests.extract_if(|serial, entry| sweep.is_due(progress.deadline_ms(*serial, &mut entry.timing)));
        let mut due: Vec<_> = due.collect();
        due.sort_unstable_by_key(|(serial, _)| *serial);
        self.shared.pending_requests.fetch_sub(due.len(), Ordering::Relaxed);
        // A large frame that nobody waits for any more is no reason to keep a connection that shows no life.
        let is_patient_send = |terms: Terms| terms.is_patient && terms.subqueue != Subqueue::Control;
        if let Some((serial, _)) = due.iter().rfind(|(_, entry)| entry.timing.terms.subqueue != Subqueue::Control)
            && unconfirmed_oneway.is_none()
            && !requests.values().any(|entry| is_patient_send(entry.timing.terms))
            && requests.iter().all(|(other, entry)| other > serial || entry.timing.terms.subqueue == Subqueue::Control)
        {
            progress.end_stretches(*serial);
        }
        let mut is_silent = false;
        for (_, entry) in due {
            is_silent |= progress.note_timeout(entry.timing, sweep.now_ms);
            self.shared.handler.failed(entry.pending, self.timed_out(&entry.timing, Awaited::Response));
        }
        is_silent
    }

    /// Returns whether the connection counts as silent.
    fn expire_queued(&self, State { phase, queue, .. }: &mut State<H>, sweep: &mut Sweep) -> bool {
        let mut in_flight = phase.wire().map(|wire| wire.in_flight.lock());
        let awaited = if matches!(phase, Phase::Open(_)) { Awaited::Turn } else { Awaited::Connection };
        let (mut due, mut is_silent) = (Vec::new(), false);
        for (ticket, timing, is_held) in queue.timings() {
            if is_held {
                timing.note_held_until(sweep.now_ms);
            }
            let progress = if is_held { None } else { in_flight.as_mut().map(|in_flight| &mut in_flight.progress) };
            let extended_ms = progress.as_ref().map(|progress| progress.deadline_ms(u64::MAX, timing));
            if sweep.is_due(extended_ms.unwrap_or(timing.deadline_ms())) {
                is_silent |= progress.is_some_and(|progress| progress.note_timeout(*timing, sweep.now_ms));
                due.push((ticket, if is_held { Awaited::Compression } else { awaited }));
            }
        }
        for (ticket, awaited) in due {
            let Some(queued) = queue.remove(ticket) else { continue };
            self.shared.handler.not_sent(queued.request, self.timed_out(&queued.timing, awaited));
        }
        is_silent
    }

    pub(super) fn timed_out(&self, timing: &Timing, awaited: Awaited) -> Failure {
        Failure::timed_out(&self.address, Timeout { waited_ms: timing.timeout_ms(), awaited })
    }
}
