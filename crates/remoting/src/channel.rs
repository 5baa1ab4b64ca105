//! The client side: one lazily connected channel per address, with responses matched to requests by opaque.
//!
//! A channel never blocks its caller. Requests submitted before it connects are sent once it does, and every request
//! completes exactly once: with a response, a timeout or the loss of the connection. A [`ChannelHandler`] receives the
//! outcome: the addon packs completions for JavaScript, and [`crate::Client`] wakes futures.

mod held;

use std::fmt::Display;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rocketmq_codec::response_code::GO_AWAY;
use rocketmq_codec::{Command, FrameError};
use rocketmq_env::panics::injection_point;
use rocketmq_env::sleep;
use tokio::net::TcpStream;
use tokio::sync::oneshot;

pub use self::held::Held;
use crate::burst::Burst;
use crate::channel_handler::{Awaited, ChannelHandler, Failure, FailureKind, Timeout};
use crate::channels::Shared;
use crate::connection::{ChannelBinding, Connection, PEER_CLOSED_UNHEARD, Service};
use crate::identity::{Accepted, NameCheck};
use crate::pending::{Entry, PendingTable};
use crate::resolver::Dialed;
use crate::tls::TlsSession;
use crate::unwritten::Unwritten;

/// The connection's event loop writes a submission of this size, so that the caller can prepare the next requests
/// during the long system call. A smaller one goes out faster without another thread.
const HAND_OVER_BYTES: usize = 16 * 1024;

/// A channel to one address.
pub struct Channel<H: ChannelHandler> {
    address: String,
    shared: Arc<Shared<H>>,
    state: Mutex<State<H::Pending>>,
    collected: Mutex<Collected<H::Pending>>,
}

/// A shorter silence does not indicate a dead connection: the peer may be in a GC pause.
const MIN_SILENCE_MS: u64 = 500;

struct State<P> {
    phase: Phase,
    /// Counts the retired connections.
    generation: u32,
    /// Retired connections, with their generation, while they have requests in flight.
    left: Vec<(Arc<Connection>, u32)>,
    pending: PendingTable<P>,
    held: PendingTable<P>,
    /// The reason of a [`Channel::leave`] that waits for the held requests.
    postponed_leave: Option<String>,
    unwritten: Unwritten<P>,
    /// Start time of the first request that timed out on a connection that has been silent since.
    unanswered_since_ms: u64,
}

/// A submission's buffers, reused between submissions.
struct Collected<P> {
    frames: Vec<u8>,
    /// The requests in them, by opaque.
    requests: Vec<(i32, Entry<P>)>,
    /// Reserved opaques.
    opaques: Vec<i32>,
}

impl<P> Default for Collected<P> {
    fn default() -> Self {
        Self { frames: Vec::new(), requests: Vec::new(), opaques: Vec::new() }
    }
}

enum Phase {
    Idle,
    Connecting { backlog: Vec<u8> },
    Open(Arc<Connection>),
}

impl Phase {
    fn shared_binding(&self) -> Option<ChannelBinding> {
        let Self::Open(connection) = self else { return None };
        connection.shared_binding().copied()
    }
}

/// Requests being added to a channel. What was added is sent, usually in one write, when the submission ends.
///
/// Their frames are written without the channel's lock, which each response needs as well.
pub struct Submission<'a, H: ChannelHandler> {
    channel: &'a Channel<H>,
    collected: Collected<H::Pending>,
    refused: Vec<(H::Pending, Option<String>)>,
    held: Option<Held>,
    now_ms: u64,
    room_bytes: usize,
    earliest_ms: u64,
}

impl<H: ChannelHandler> Submission<'_, H> {
    /// Adds a request: `write` appends its frame, which must carry the opaque given, or appends nothing and returns an
    /// error.
    pub fn request(
        &mut self,
        pending: H::Pending,
        timeout: Duration,
        write: impl FnOnce(&mut Vec<u8>, i32) -> Result<(), FrameError>,
    ) {
        let shared = &*self.channel.shared;
        let full = shared.pending_requests.load(Ordering::Relaxed) >= shared.options.max_pending_requests;
        if full || self.collected.frames.len() >= self.room_bytes {
            self.refused.push((pending, None));
            return;
        }
        let opaque = self.opaque();
        if let Err(error) = write(&mut self.collected.frames, opaque) {
            return self.unsendable(pending, &error);
        }
        shared.pending_requests.fetch_add(1, Ordering::Relaxed);
        let timed_from_ms = self.held.map_or(self.now_ms, |held| held.started_ms);
        // The time for which it was held must not count as the silence of the connection.
        let entry = Entry { started_ms: self.now_ms, ..Entry::new(pending, timed_from_ms, timeout) };
        self.earliest_ms = self.earliest_ms.min(entry.deadline_ms);
        self.collected.requests.push((opaque, entry));
    }

    /// Fails a request for which no frame can be written.
    pub fn unsendable(&mut self, pending: H::Pending, error: &dyn Display) {
        self.refused.push((pending, Some(error.to_string())));
    }

    /// Adds a oneway request. Returns false if too many bytes are already queued or it does not fit a frame.
    pub fn oneway(&mut self, write: impl FnOnce(&mut Vec<u8>, i32) -> Result<(), FrameError>) -> bool {
        if self.collected.frames.len() >= self.room_bytes {
            return false;
        }
        let opaque = self.opaque();
        write(&mut self.collected.frames, opaque).is_ok()
    }

    fn opaque(&mut self) -> i32 {
        self.reserve_opaque();
        self.collected.opaques.pop().unwrap_or_default()
    }

    /// Afterwards the next request does not take the channel's lock.
    fn reserve_opaque(&mut self) {
        let Collected { requests, opaques, .. } = &mut self.collected;
        if opaques.is_empty() {
            // A single request reserves one opaque; larger submissions reserve them in batches.
            let count = requests.len().clamp(1, 64);
            self.channel.state.lock().pending.reserve(count, opaques);
        }
    }
}

impl<H: ChannelHandler> Channel<H> {
    /// A channel without a connection.
    pub(crate) fn new(address: &str, shared: Arc<Shared<H>>) -> Self {
        let state = State {
            phase: Phase::Idle,
            generation: 0,
            left: Vec::new(),
            pending: PendingTable::default(),
            held: PendingTable::default(),
            postponed_leave: None,
            unwritten: Unwritten::default(),
            unanswered_since_ms: 0,
        };
        Self { address: address.to_owned(), shared, state: Mutex::new(state), collected: Mutex::default() }
    }

    /// `host:port` as given.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Adds requests and sends them together. Connects first if there is no connection.
    pub fn submit(self: &Arc<Self>, fill: impl FnOnce(&mut Submission<'_, H>)) {
        self.submit_held(None, fill);
    }

    /// As [`submit`](Self::submit), for requests that may have been [held](Self::hold). Their timeouts have begun then.
    pub fn submit_held(self: &Arc<Self>, held: Option<Held>, fill: impl FnOnce(&mut Submission<'_, H>)) {
        let mut submission = self.begin_submission(held);
        fill(&mut submission);
        self.end_submission(self.state.lock(), submission, &[]);
    }

    /// Sends one request whose frame is what `write_head` appends and then `body`. That is copied only as far as the
    /// socket does not take it now.
    ///
    /// If `write_head` gets a binding, the server has offered it, and the frame leaves on that connection or not at all.
    /// It must be quick then, because the channel is locked.
    pub fn submit_with_body(
        self: &Arc<Self>,
        held: Option<Held>,
        pending: H::Pending,
        timeout: Duration,
        write_head: impl FnOnce(&mut Vec<u8>, i32, Option<ChannelBinding>) -> Result<(), FrameError>,
        body: &[u8],
    ) {
        let mut submission = self.begin_submission(held);
        submission.reserve_opaque();
        let mut state = self.state.lock();
        let binding = state.phase.shared_binding();
        let add = || submission.request(pending, timeout, |out, opaque| write_head(out, opaque, binding));
        match binding {
            // The lock keeps the connection from being replaced before it has the frame.
            Some(_) => add(),
            None => MutexGuard::unlocked(&mut state, add),
        }
        let body = if submission.refused.is_empty() { body } else { &[] };
        self.end_submission(state, submission, body);
    }

    /// `last_body` completes the last frame.
    fn end_submission(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State<H::Pending>>,
        submission: Submission<'_, H>,
        last_body: &[u8],
    ) {
        let Submission { mut collected, mut refused, earliest_ms, held, .. } = submission;
        if !self.release(&mut state, held) {
            self.shared.pending_requests.fetch_sub(collected.requests.len(), Ordering::Relaxed);
            return;
        }
        let closed = self.send(state, &mut collected, last_body, &mut refused);
        self.keep(collected);
        self.shared.sweep_no_later_than(earliest_ms);
        self.refuse(refused, closed);
        if held.is_some() {
            self.resume_leave();
        }
    }

    /// Sends the one-way requests that `write` appends, all or none. Returns true if the socket has taken them. Otherwise
    /// the handler gets `pending` when they are [written](ChannelHandler::written), or have failed.
    pub fn submit_oneways(
        self: &Arc<Self>,
        held: Option<Held>,
        pending: H::Pending,
        write: impl FnOnce(&mut Vec<u8>, i32) -> Result<(), FrameError>,
    ) -> bool {
        let mut submission = self.begin_submission(held);
        let opaque = submission.opaque();
        let Submission { mut collected, room_bytes, .. } = submission;
        let encoded = write(&mut collected.frames, opaque);
        // The lock is held during the write, so that the connection cannot end before they are registered.
        let mut state = self.state.lock();
        if !self.release(&mut state, held) {
            return false;
        }
        let closed = self.shared.closed.load(Ordering::Acquire);
        if closed || room_bytes == 0 || encoded.is_err() {
            drop(state);
            self.refuse(vec![(pending, encoded.err().map(|error| error.to_string()))], closed);
            self.resume_leave();
            return false;
        }
        let connection = self.open_or_backlog(&mut state, [&collected.frames, &[]]);
        let is_written = connection.as_ref().is_some_and(|connection| {
            connection.send(&collected.frames);
            connection.is_open() && connection.written_bytes() >= connection.queued_bytes()
        });
        if !is_written {
            state.unwritten.push(pending, connection.as_ref());
        }
        drop(state);
        self.keep(collected);
        if held.is_some() {
            self.resume_leave();
        }
        is_written
    }

    fn keep(&self, mut collected: Collected<H::Pending>) {
        collected.frames.clear();
        if collected.frames.capacity() <= 1024 * 1024 {
            *self.collected.lock() = collected;
        }
    }

    fn begin_submission(&self, held: Option<Held>) -> Submission<'_, H> {
        let shared = &*self.shared;
        let waiting = match &self.state.lock().phase {
            Phase::Idle => 0,
            Phase::Connecting { backlog } => backlog.len(),
            Phase::Open(connection) => connection.outbound_bytes(),
        };
        let closed = shared.closed.load(Ordering::Acquire);
        Submission {
            channel: self,
            collected: std::mem::take(&mut *self.collected.lock()),
            refused: Vec::new(),
            held,
            now_ms: shared.now_ms(),
            room_bytes: if closed { 0 } else { shared.options.max_pending_bytes.saturating_sub(waiting) },
            earliest_ms: u64::MAX,
        }
    }

    /// Registers the requests as pending and sends them. If the client is closed, rejects them and returns true.
    fn send(
        self: &Arc<Self>,
        mut guard: MutexGuard<'_, State<H::Pending>>,
        collected: &mut Collected<H::Pending>,
        last_body: &[u8],
        refused: &mut Vec<(H::Pending, Option<String>)>,
    ) -> bool {
        let Collected { frames, requests, .. } = collected;
        let state = &mut *guard;
        // Checked under the lock, which closing the client takes afterwards to fail pending requests.
        if self.shared.closed.load(Ordering::Acquire) {
            self.shared.pending_requests.fetch_sub(requests.len(), Ordering::Relaxed);
            refused.extend(requests.drain(..).map(|(_, entry)| (entry.pending, None)));
            return true;
        }
        let generation = state.generation;
        for (opaque, entry) in requests.drain(..) {
            state.pending.insert(opaque, Entry { generation, ..entry });
        }
        let open = self.open_or_backlog(state, [frames, last_body]);
        drop(guard);
        match open {
            Some(connection) if last_body.is_empty() && frames.len() >= HAND_OVER_BYTES => connection.hand_over(frames),
            Some(connection) => connection.send_parts([frames, last_body]),
            None => {}
        }
        false
    }

    /// The connection to send these parts on. Without one, they are kept until the channel has connected.
    fn open_or_backlog(self: &Arc<Self>, state: &mut State<H::Pending>, parts: [&[u8]; 2]) -> Option<Arc<Connection>> {
        match &mut state.phase {
            Phase::Open(connection) => return Some(Arc::clone(connection)),
            Phase::Connecting { backlog } => parts.iter().for_each(|part| backlog.extend_from_slice(part)),
            Phase::Idle if parts[0].is_empty() => {}
            Phase::Idle => {
                state.phase = Phase::Connecting { backlog: parts.concat() };
                self.shared.loops.next().spawn(self.shared.supervised(Arc::clone(self).connect()));
            }
        }
        None
    }

    /// Tells the handler which one-way requests the socket has taken.
    fn report_written(&self) {
        let written = self.state.lock().unwritten.take_written();
        if written.is_empty() {
            return;
        }
        written.into_iter().for_each(|pending| self.shared.handler.written(pending));
        self.close_left();
        self.shared.handler.batch_ended();
    }

    fn report_dropped(&self, dropped: Vec<H::Pending>, kind: FailureKind, message: &str) {
        for pending in dropped {
            self.shared.handler.failed(pending, Failure::new(kind, &self.address, message));
        }
    }

    fn refuse(&self, refused: Vec<(H::Pending, Option<String>)>, closed: bool) {
        if refused.is_empty() {
            return;
        }
        for (pending, error) in refused {
            let (kind, message) = match error {
                Some(error) => (FailureKind::Unsendable, format!("cannot be sent to {}: {error}", self.address)),
                None if closed => (FailureKind::Closed, "the client was shut down".to_owned()),
                None => {
                    let message = format!("too many requests wait already, none more to {}", self.address);
                    (FailureKind::TooManyRequests, message)
                }
            };
            self.shared.handler.failed(pending, Failure::new(kind, &self.address, message));
        }
        self.shared.handler.batch_ended();
    }

    async fn connect(self: Arc<Self>) {
        let shared = Arc::clone(&self.shared);
        let connected = tokio::select! {
            connected = self.dial() => connected,
            // Closing the client has already failed the pending requests.
            () = shared.ended() => return,
            () = sleep(&shared.clock, shared.options.connect_timeout) => {
                Err(format!("no connection within {} ms", shared.options.connect_timeout.as_millis()))
            }
        };
        let (connection, check) = match connected {
            Ok(connected) => connected,
            Err(cause) => {
                return self.end(FailureKind::ConnectFailed, &format!("cannot connect to {}: {cause}", self.address));
            }
        };
        {
            let mut state = self.state.lock();
            // Closed meanwhile: the waiting requests were failed then.
            let Phase::Connecting { backlog } = &mut state.phase else { return };
            let backlog = std::mem::take(backlog);
            state.phase = Phase::Open(Arc::clone(&connection));
            // Under the lock, so that nothing submitted later overtakes the backlog.
            connection.send(&backlog);
            state.unwritten.connected(&connection);
        }
        self.report_written();
        let (accept, accepted) = oneshot::channel();
        let service =
            ChannelService { channel: Arc::clone(&self), check: check.clone(), accept: Mutex::new(Some(accept)) };
        let mut run = pin!(Arc::clone(&connection).run(Arc::new(service), shared.options.limits));
        let Some(check) = check else { return run.await };
        let moved = async {
            match accepted.await {
                Ok(accepted) => check.moved(accepted, &shared.clock).await,
                Err(_refused) => std::future::pending().await,
            }
        };
        tokio::select! {
            () = &mut run => return,
            () = moved => {}
        }
        self.leave_connection(&connection, "its name leads to another address now");
        self.close_left();
        shared.handler.batch_ended();
        run.await;
    }

    /// Connects, including the TLS handshake if enabled. The error text follows "cannot connect to address: ".
    async fn dial(&self) -> Result<(Arc<Connection>, Option<NameCheck>), String> {
        injection_point("connect");
        let resolver = &self.shared.options.resolver;
        if let Some(entries) = &self.shared.options.tunnel {
            let tunnel = entries.open(&self.address, resolver, &self.shared.clock).await?;
            // The entry has resolved the name, and the server has checked it.
            return Ok((self.secure(tunnel.socket, &tunnel.certified_address).await?, None));
        }
        let Dialed { socket, needs_own_name } =
            resolver.connect(&self.address).await.map_err(|error| error.to_string())?;
        let connection = self.secure(socket, &self.address).await?;
        // That name leads to no other machine, and the mock servers of users' tests expect only requests.
        let is_local = self.address.starts_with("localhost:");
        let check = NameCheck::new(resolver, &self.address, connection.peer().ip()).filter(|_| !is_local);
        if let Some(check) = &check {
            let mut greeting = Vec::new();
            check.greet(needs_own_name, &mut greeting).map_err(|error| error.to_string())?;
            connection.send(&greeting);
        }
        Ok((connection, check))
    }

    /// Runs the TLS handshake, if enabled, with the server whose certificate has the host of `address`.
    async fn secure(&self, socket: TcpStream, address: &str) -> Result<Arc<Connection>, String> {
        let tls = match &self.shared.options.tls {
            Some(client) => Some(TlsSession::connect(client, address, &socket).await?),
            None => None,
        };
        Connection::new(socket, tls, Arc::clone(&self.shared.clock)).map_err(|error| error.to_string())
    }

    /// Disconnects the channel and fails pending requests. The handler is notified if a connection is closed here;
    /// other callers have notified it already.
    pub(crate) fn end(&self, kind: FailureKind, message: &str) {
        let mut closes = false;
        let mut dropped;
        let held;
        let waiting = {
            let mut state = self.state.lock();
            dropped = state.unwritten.take_of(None);
            held = state.take_held();
            if let Phase::Open(connection) = std::mem::replace(&mut state.phase, Phase::Idle) {
                connection.close(message);
                dropped.append(&mut state.unwritten.take_of(Some(&connection)));
                closes = kind == FailureKind::Closed;
            }
            if kind == FailureKind::Closed {
                state.left.drain(..).for_each(|(connection, _)| connection.close(message));
                dropped.append(&mut state.unwritten.take_all());
                state.pending.take_all()
            } else {
                let generation = state.generation;
                state.pending.take_generation(generation)
            }
        };
        if closes {
            self.shared.handler.closed(&self.address, message);
        }
        self.report_dropped(dropped, kind, message);
        self.fail(waiting, kind, message);
        self.fail_held(held, kind, message);
    }

    fn fail(&self, waiting: Vec<Entry<H::Pending>>, kind: FailureKind, message: &str) {
        self.shared.pending_requests.fetch_sub(waiting.len(), Ordering::Relaxed);
        for entry in waiting {
            self.shared.handler.failed(entry.pending, Failure::new(kind, &self.address, message));
        }
        self.shared.handler.batch_ended();
    }

    /// Whether the next submission opens a new connection.
    pub fn is_idle(&self) -> bool {
        matches!(self.state.lock().phase, Phase::Idle)
    }

    /// Retires the current connection, if any, because of `reason`: it is closed once its in-flight requests complete.
    /// Held requests are submitted first. Later submissions open a new connection.
    pub fn leave(&self, reason: &str) {
        self.leave_locked(self.state.lock(), reason);
    }

    fn leave_locked(&self, mut state: MutexGuard<'_, State<H::Pending>>, reason: &str) {
        if !state.held.is_empty() {
            state.postponed_leave = Some(reason.to_owned());
            return;
        }
        self.retire(state, reason);
        self.close_left();
        self.shared.handler.batch_ended();
    }

    /// Closes the connection and fails the requests that are in flight or held, for a peer that may never respond.
    pub fn disconnect(&self, reason: &str) {
        let mut state = self.state.lock();
        if let Phase::Open(connection) = &state.phase {
            return connection.close(reason);
        }
        let held = state.take_held();
        drop(state);
        self.fail_held(held, FailureKind::ConnectFailed, &format!("not sent to {}: {reason}", self.address));
    }

    fn leave_connection(&self, connection: &Arc<Connection>, reason: &str) {
        let state = self.state.lock();
        if matches!(&state.phase, Phase::Open(open) if open.id() == connection.id()) {
            self.retire(state, reason);
        }
    }

    fn retire(&self, mut state: MutexGuard<'_, State<H::Pending>>, reason: &str) {
        let Phase::Open(connection) = &state.phase else { return };
        let (connection, generation) = (Arc::clone(connection), state.generation);
        state.phase = Phase::Idle;
        state.generation = generation.wrapping_add(1);
        state.left.push((connection, generation));
        let held = state.take_held();
        drop(state);
        self.shared.handler.closed(&self.address, reason);
        self.fail_held(held, FailureKind::ConnectFailed, &format!("not sent to {}: {reason}", self.address));
    }

    /// Closes retired connections that have no requests in flight.
    fn close_left(&self) {
        let mut state = self.state.lock();
        let State { left, pending, unwritten, .. } = &mut *state;
        left.retain(|(connection, generation)| {
            let waits = pending.has_generation(*generation) || unwritten.any_on(connection);
            if !waits {
                connection.close("the connection was closed because it is no longer used");
            }
            waits
        });
    }

    /// Removes the pending requests of a retired connection that has closed.
    fn take_left(&self, connection: &Arc<Connection>) -> Vec<Entry<H::Pending>> {
        let mut state = self.state.lock();
        let State { left, pending, .. } = &mut *state;
        let found = left.iter().position(|(one, _)| one.id() == connection.id());
        found.map_or_else(Vec::new, |index| pending.take_generation(left.swap_remove(index).1))
    }

    /// Fails expired requests and returns the next deadline. A connection that has been silent since before a timed-out
    /// request was sent is considered dead and closed, so that the next attempt reconnects. It is shared, so this takes
    /// at least [`MIN_SILENCE_MS`].
    pub(crate) fn expire(&self, now_ms: u64) -> Option<u64> {
        let (due, next, is_open) = {
            let mut state = self.state.lock();
            let state = &mut *state;
            let (due, next) = state.pending.expire(now_ms);
            if let Phase::Open(connection) = &state.phase {
                let last_read_ms = connection.last_read_ms();
                let unanswered =
                    due.iter().map(|entry| entry.started_ms).filter(|started_ms| *started_ms > last_read_ms);
                if let Some(started_ms) = unanswered.min() {
                    if state.unanswered_since_ms <= last_read_ms {
                        state.unanswered_since_ms = started_ms;
                    }
                    if now_ms - state.unanswered_since_ms.min(started_ms) >= MIN_SILENCE_MS {
                        connection.close("it was silent for the whole time of a request that timed out");
                    }
                }
            }
            (due, next, matches!(state.phase, Phase::Open(_)))
        };
        self.close_left();
        self.shared.pending_requests.fetch_sub(due.len(), Ordering::Relaxed);
        let any = !due.is_empty();
        let awaited = if is_open { Awaited::Response } else { Awaited::Connection };
        for entry in due {
            let timeout = Timeout { waited_ms: entry.timeout_ms, awaited };
            self.shared.handler.failed(entry.pending, Failure::timed_out(&self.address, timeout));
        }
        if any {
            self.shared.handler.batch_ended();
        }
        next.into_iter().chain(self.expire_held(now_ms)).min()
    }
}

/// Serves a channel's connection: completes pending requests with responses, and passes incoming requests to the
/// handler.
struct ChannelService<H: ChannelHandler> {
    channel: Arc<Channel<H>>,
    /// `None` for an IP address.
    check: Option<NameCheck>,
    accept: Mutex<Option<oneshot::Sender<Accepted>>>,
}

impl<H: ChannelHandler> ChannelService<H> {
    /// Acts on a response that matches no request, if it is the server's verdict on the name.
    fn take_verdict(&self, connection: &Arc<Connection>, response: &Command<'_>) {
        let channel = &self.channel;
        match self.check.as_ref().and_then(|check| check.verdict(response)) {
            Some(Ok(accepted)) => drop(self.accept.lock().take().map(|accept| accept.send(accepted))),
            Some(Err(cause)) => {
                channel.leave_connection(connection, &cause);
                let message = format!("cannot connect to {}: {cause}", channel.address);
                channel.fail(channel.take_left(connection), FailureKind::ConnectFailed, &message);
                connection.close(&cause);
            }
            None => {}
        }
    }
}

impl<H: ChannelHandler> Service for ChannelService<H> {
    type Session = ();

    fn serve(&self, connection: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        let shared = &self.channel.shared;
        let mut any_left = false;
        while let Some(command) = burst.next_command() {
            if !command.is_response() {
                shared.handler.requested(&self.channel, connection, &command);
                continue;
            }
            if command.is_partial()
                && let Some(pending) = self.channel.state.lock().pending.get(command.opaque)
                && shared.handler.progressed(pending, &command)
            {
                continue;
            }
            connection.note_offered_binding(&command);
            if command.code == GO_AWAY {
                // The peer is about to shut down (`NettyRemotingClient.java#invokeImpl`).
                self.channel.leave_connection(connection, "the peer asked for another connection (GO_AWAY)");
            }
            let entry = {
                let mut state = self.channel.state.lock();
                any_left |= !state.left.is_empty();
                state.pending.take(command.opaque)
            };
            let Some(entry) = entry else {
                // Otherwise its request has already timed out.
                self.take_verdict(connection, &command);
                continue;
            };
            shared.pending_requests.fetch_sub(1, Ordering::Relaxed);
            shared.handler.completed(entry.pending, &command);
        }
        if any_left {
            self.channel.close_left();
        }
        shared.handler.batch_ended();
    }

    fn wrote(&self) {
        self.channel.report_written();
    }

    fn disconnected(&self, connection: &Arc<Connection>, reason: &str) {
        let ours = matches!(&self.channel.state.lock().phase, Phase::Open(open) if open.id() == connection.id());
        let message = format!("connection to {} lost: {reason}", self.channel.address);
        if ours {
            let advice = match reason {
                PEER_CLOSED_UNHEARD if self.channel.shared.options.tls.is_none() => {
                    " (if it requires TLS, set the option tls)"
                }
                _ => "",
            };
            let (reason, message) = (&format!("{reason}{advice}"), format!("{message}{advice}"));
            self.channel.shared.handler.closed(&self.channel.address, reason);
            self.channel.end(FailureKind::ConnectionLost, &message);
        } else {
            let dropped = self.channel.state.lock().unwritten.take_of(Some(connection));
            self.channel.report_dropped(dropped, FailureKind::ConnectionLost, &message);
            let waiting = self.channel.take_left(connection);
            self.channel.fail(waiting, FailureKind::ConnectionLost, &message);
        }
    }
}
