//! The way of a request to the socket: directly if nothing is before it, and otherwise through the queue.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::frames::Frames;
use super::health::MAX_SILENCE_MS;
use super::queue::{Content, Queued, Ticket};
use super::terms::{Terms, Timing};
use super::wire::Wire;
use super::{Channel, Phase, State};
use crate::channel_handler::{Awaited, ChannelHandler, Failure};

/// A write of this size takes no further request, because nothing can overtake it or be withdrawn from it.
const WRITE_BYTES: usize = 96 * 1024;

/// Requests being added to a channel. Those that need not wait share a write when the submission ends.
pub struct Submission<'a, H: ChannelHandler> {
    channel: &'a Channel<H>,
    state: &'a mut State<H>,
    /// The connection, if it takes requests.
    wire: Option<Arc<Wire<H::Pending>>>,
    now_ms: u64,
    /// When the timeouts have to be looked at for these requests.
    sweep_at_ms: u64,
}

impl<H: ChannelHandler> Submission<'_, H> {
    /// Adds a request. The handler [frames](ChannelHandler::frame) it from `bytes`, which are copied if it has to wait.
    pub fn add(&mut self, request: H::Request, terms: Terms, bytes: &[u8]) {
        if self.has_room() && self.state.queue.is_clear_for(terms.subqueue) {
            return self.frame(request, Timing::new(terms, self.now_ms), bytes, true);
        }
        self.enqueue(request, terms, || Content::Copied(bytes.to_vec()));
    }

    fn has_room(&self) -> bool {
        self.state.buffers.len() < WRITE_BYTES && self.wire.as_ref().is_some_and(|wire| wire.has_room())
    }

    fn frame(&mut self, request: H::Request, timing: Timing, bytes: &[u8], is_direct: bool) {
        let &mut Self { channel, now_ms, .. } = self;
        let Some(wire) = &self.wire else { unreachable!("only a connection has room") };
        let check_at_ms = timing.terms.is_long_poll.then(|| channel.next_check_ms(wire, now_ms));
        self.sweep_at_ms = self.sweep_at_ms.min(timing.deadline_ms()).min(check_at_ms.unwrap_or(u64::MAX));
        if timing.terms.is_awaited_send() {
            self.sweep_at_ms = self.sweep_at_ms.min(now_ms + MAX_SILENCE_MS);
        }
        let mut frames = Frames { channel, wire, buffers: &mut self.state.buffers, timing, now_ms, is_direct };
        channel.shared.handler.frame(request, bytes, &mut frames);
    }

    fn enqueue(&mut self, request: H::Request, terms: Terms, content: impl FnOnce() -> Content) -> Option<Ticket> {
        if let Some(failure) = self.refusal(terms) {
            self.refuse(request, failure);
            return None;
        }
        let timing = Timing::new(terms, self.now_ms);
        self.sweep_at_ms = self.sweep_at_ms.min(timing.deadline_ms());
        self.state.postponed_leave = None;
        Some(self.state.queue.push(Queued { request, timing, content: content() }))
    }

    fn refusal(&self, terms: Terms) -> Option<Failure> {
        let shared = &self.channel.shared;
        // Checked under the lock, which closing the client takes afterwards to fail the queue.
        if shared.closed.load(Ordering::Acquire) {
            return Some(self.channel.shut_down());
        }
        let is_full = self.state.queue.bytes_before(terms.subqueue) >= shared.options.max_pending_bytes
            || (terms.timeout.is_some() && shared.has_too_many_requests());
        is_full.then(|| self.channel.too_many_requests())
    }

    fn refuse(&self, request: H::Request, failure: Failure) {
        self.channel.shared.handler.not_sent(request, failure);
        self.channel.shared.handler.batch_ended();
    }

    /// Takes about one write's worth, so that a long queue does not keep the event loop from reading.
    fn take_from_queue(&mut self) {
        let mut taken_bytes = 0;
        while taken_bytes < WRITE_BYTES
            && self.has_room()
            && let Some(ticket) = self.state.queue.next()
            && let Some(Queued { request, mut timing, content }) = self.state.queue.remove(ticket)
        {
            timing.note_progress(self.now_ms);
            // The timer may be late, as after a pause of the process.
            if timing.deadline_ms() <= self.now_ms {
                self.refuse(request, self.channel.timed_out(&timing, Awaited::Turn));
                continue;
            }
            taken_bytes += content.bytes().len();
            self.frame(request, timing, content.bytes(), false);
            if let Content::Released(buffer) = content {
                self.channel.shared.handler.reuse(buffer);
            }
        }
        if let Some(wire) = &self.wire {
            self.channel.report_written(self.state.buffers.write(wire, &[]));
        }
    }
}

impl<H: ChannelHandler> Channel<H> {
    /// Adds requests and sends them together. Connects first if there is no connection.
    pub fn submit(self: &Arc<Self>, fill: impl FnOnce(&mut Submission<'_, H>)) {
        let mut state = self.state.lock();
        self.report_written(self.run_submission(&mut state, fill));
    }

    /// Submits one request for [`Frames::oneways`]. If the socket has taken it, this returns true in place of a call of
    /// [`ChannelHandler::written`].
    pub fn submit_oneway(self: &Arc<Self>, request: H::Request, terms: Terms, bytes: &[u8]) -> bool {
        !self.run_submission(&mut self.state.lock(), |submission| submission.add(request, terms, bytes)).is_empty()
    }

    /// Queues a request whose bytes are not ready yet, such as sends that wait for compression. `None` if it was
    /// refused.
    pub fn hold(self: &Arc<Self>, request: H::Request, terms: Terms) -> Option<Ticket> {
        let mut ticket = None;
        self.submit(|submission| ticket = submission.enqueue(request, terms, || Content::Held));
        ticket
    }

    /// False if a held request has failed, and its bytes are not needed. It does not wait for a write to find that out.
    pub fn may_be_queued(&self, ticket: Ticket) -> bool {
        self.state.try_lock().is_none_or(|state| state.queue.contains(ticket))
    }

    /// Gives a held request its bytes, and calls `amend` before it can leave. Does nothing if it has failed.
    pub fn release(self: &Arc<Self>, ticket: Ticket, bytes: Vec<u8>, amend: impl FnOnce(&mut H::Request)) {
        self.submit(|submission| {
            let queue = &mut submission.state.queue;
            let Some(mut queued) = queue.remove(ticket) else { return };
            amend(&mut queued.request);
            queue.insert(ticket, Queued { content: Content::Released(bytes), ..queued });
            queue.note_ready(ticket, submission.now_ms);
            submission.take_from_queue();
        });
    }

    /// Calls `fail_part` if the request with this key is still queued. That reports the failure for the part that is
    /// not to be sent, and returns whether nothing is left. The request is then dropped without a further outcome.
    pub fn withdraw(self: &Arc<Self>, key: u32, fail_part: impl FnOnce(&mut H::Request, Failure) -> bool) {
        let mut state = self.state.lock();
        let Some((ticket, request)) = state.queue.find(key) else { return };
        if fail_part(request, self.not_sent("it was aborted")) {
            state.queue.remove(ticket);
            self.advance(&mut state);
        }
        self.shared.handler.batch_ended();
    }

    /// Writes the next queued requests, if the socket has room.
    pub(super) fn write_queued(self: &Arc<Self>) {
        self.submit(|submission| submission.take_from_queue());
    }

    /// Returns the one-way sends that the socket has taken at its end.
    fn run_submission(
        self: &Arc<Self>,
        state: &mut State<H>,
        fill: impl FnOnce(&mut Submission<'_, H>),
    ) -> Vec<H::Pending> {
        let now_ms = self.shared.now_ms();
        self.check_if_quiet(state, now_ms);
        let wire = if let Phase::Open(wire) = &state.phase { Some(Arc::clone(wire)) } else { None };
        let mut submission = Submission { channel: self, state, wire, now_ms, sweep_at_ms: u64::MAX };
        fill(&mut submission);
        let Submission { wire, sweep_at_ms, .. } = submission;
        let written = wire.map(|wire| state.buffers.write_or_hand_over(&wire)).unwrap_or_default();
        self.shared.sweep_no_later_than(sweep_at_ms);
        self.advance(state);
        written
    }

    /// Starts what the queue needs next. It follows every change of the queue or the phase.
    pub(super) fn advance(self: &Arc<Self>, state: &mut State<H>) {
        if state.queue.is_empty()
            && let Some(reason) = state.postponed_leave.take()
        {
            self.retire(state, &reason);
            return self.shared.handler.batch_ended();
        }
        if state.queue.next().is_none() {
            return;
        }
        match &state.phase {
            Phase::Open(wire) => wire.connection.ask_for_room(),
            Phase::Connecting | Phase::Checking(_) => {}
            Phase::Idle => {
                state.phase = Phase::Connecting;
                self.shared.loops.next().spawn(self.shared.supervised(Arc::clone(self).connect()));
            }
        }
    }

    pub(super) fn report_written(&self, oneways: Vec<H::Pending>) {
        if oneways.is_empty() {
            return;
        }
        oneways.into_iter().for_each(|pending| self.shared.handler.written(pending));
        self.shared.handler.batch_ended();
    }
}
