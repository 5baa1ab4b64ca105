//! The task of a connection: read, serve, write.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::{Duration, Instant};

use rocketmq_env::sleep;
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::accepted::PreAuth;
use super::{Connection, Limits, PEER_CLOSED_UNHEARD, Service, WRITE_FAILED, Writing, uptime_ms};
use crate::burst::Burst;
use crate::close::{CloseKind, CloseReason};
use crate::input::{Input, KEEP_BYTES, PEER_CLOSED, malformed};
use crate::pool::{Slot, UNREAD_UNIT_BYTES};
use crate::tls::TlsSession;

/// A small read, for [`Limits::busy_poll`]: a few requests from a peer that waits for its responses. A pipelining peer
/// sends more at a time.
const LITTLE_BYTES: usize = 1024;
/// After a connection has been served for this long, the others get their turn. The runtime alone would allow 128
/// bursts in a row. It is real time, because it shares the CPU, whatever the server's clock shows.
const TURN: Duration = Duration::from_micros(500);

impl Connection {
    /// Reads and serves until the connection ends, then notifies the service.
    pub(crate) async fn run<S: Service>(self: Arc<Self>, service: Arc<S>, limits: Limits) {
        let Some(socket) = self.socket() else { return };
        service.connected(&self);
        let reason = self.serve(&socket.stream, &*service, limits, None).await;
        service.disconnected(&self, &reason);
    }

    /// Returns why the connection ended.
    pub(super) async fn serve<S: Service>(
        self: &Arc<Self>,
        stream: &TcpStream,
        service: &S,
        limits: Limits,
        pre_auth: Option<PreAuth>,
    ) -> String {
        let mut writing = Writing::default();
        let reason = match self.drive(stream, service, limits, &mut writing, pre_auth).await {
            Ok(()) => self.close_reason.lock().get_or_insert_with(|| CloseKind::Normal.because("closed")).clone(),
            Err(reason) => self.close_reason.lock().insert(reason).clone(),
        };
        let text = self.end(stream, reason, &mut writing);
        self.closed.store(true, Ordering::Release);
        text
    }

    /// Flushes what is buffered, because the sender of a oneway request cannot wait for a response, and ends the TLS session.
    /// After an I/O error, an alert from the peer is the better explanation.
    fn end(&self, stream: &TcpStream, reason: CloseReason, writing: &mut Writing) -> String {
        if self.is_encrypted() && reason.kind == CloseKind::IoError {
            let alert = self.outbound.lock().tls.as_mut().and_then(|tls| tls.last_words(stream));
            return alert.unwrap_or(reason.text);
        }
        // Best effort: the connection ends either way.
        self.send_compressed(&mut writing.compressor);
        let _ = self.flush(stream, writing);
        let _ = self.encrypt_and_write(self.outbound.lock(), TlsSession::end);
        reason.text
    }

    async fn drive<S: Service>(
        self: &Arc<Self>,
        stream: &TcpStream,
        service: &S,
        limits: Limits,
        writing: &mut Writing,
        mut pre_auth: Option<PreAuth>,
    ) -> Result<(), CloseReason> {
        let mut session = S::Session::default();
        let mut input = Input::default();
        let mut reply = Vec::new();
        let mut heard = false;
        let mut little_came = false;
        let mut has_backlog = false;
        let mut turn_left = TURN;
        while self.is_open() {
            self.send_compressed(&mut writing.compressor);
            let waiting = self.outbound_bytes();
            if let Some(limited) = pre_auth {
                pre_auth = limited
                    .check(self, input.footprint() + waiting)
                    .map_err(|cause| CloseKind::Refused.because(cause))?;
            }
            self.slot().inspect(|slot| slot.set_unread(waiting));
            let finishing = self.finishing.load(Ordering::Acquire);
            // Back-pressure: a peer that does not read its responses gets no more requests served.
            let interest = match waiting {
                _ if self.is_half_closed() => Interest::READABLE,
                0 if finishing && limits.half_closes && self.is_busy() => {
                    self.half_close(stream);
                    continue;
                }
                0 if finishing => return Ok(()),
                0 if !self.wants_room.load(Ordering::Acquire) => Interest::READABLE,
                n if finishing || n > limits.max_outbound_bytes || self.exceeds_share() => Interest::WRITABLE,
                _ => Interest::READABLE | Interest::WRITABLE,
            };
            if has_backlog && interest.is_readable() {
                tokio::task::yield_now().await;
                turn_left = TURN;
            } else if input.has_block() && interest.is_readable() {
                input.inflate(limits.max_frame_bytes)?;
            } else if !self.wait_for_socket(stream, service, interest, writing).await? {
                continue;
            } else if !self.read(stream, &mut input, limits, heard)? {
                if std::mem::take(&mut little_came) && !limits.busy_poll.is_zero() {
                    self.poll_busily(stream, limits.busy_poll).await;
                }
                continue;
            }
            heard = true;
            self.last_read_ms.store(uptime_ms(&self.clock), Ordering::Relaxed);
            // Short bursts, so that one read cannot take a holder far beyond its share.
            let is_short = self.slot().is_some_and(Slot::is_short_of_memory);
            let max_reply_bytes = if is_short { UNREAD_UNIT_BYTES } else { limits.max_outbound_bytes };
            let turn_ends = Instant::now() + turn_left;
            let mut burst = Burst::new(input.unread(), limits.max_frame_bytes, max_reply_bytes, turn_ends, &mut reply);
            burst.compressed_bytes = input.compressed_bytes();
            service.serve(self, &mut session, &mut burst);
            has_backlog = burst.has_backlog();
            let (consumed, deferral, mut error) = burst.finish();
            input.consume(consumed);
            self.note_read(!input.unread().is_empty());
            // The mark has ended the burst as a malformed frame.
            if error.is_some() && self.allows_compression() && input.start_inflating() {
                error = None;
                self.start_compression();
            }
            little_came = consumed < LITTLE_BYTES;
            self.send(&reply);
            self.send_compressed(&mut writing.compressor);
            reply.clear();
            if reply.capacity() > KEEP_BYTES {
                reply = Vec::new();
            }
            service.after_burst(self, &mut session);
            turn_left = turn_ends.saturating_duration_since(Instant::now());
            if let Some(wait) = deferral {
                self.wait_unless_closed(wait, writing).await;
                self.flush(stream, writing).map_err(write_failed)?;
            }
            if let Some(error) = error {
                return Err(malformed(error));
            }
            if input.ended && !has_backlog && !input.has_block() {
                return Err(CloseKind::Normal.because(PEER_CLOSED));
            }
            if turn_left.is_zero() && !has_backlog {
                tokio::task::yield_now().await;
                turn_left = TURN;
            }
        }
        Ok(())
    }

    /// A full pool waits for the connections that it closes, so a deferral must not delay that.
    async fn wait_unless_closed(&self, mut wait: impl Future<Output = ()> + Unpin, writing: &mut Writing) {
        while self.is_open() {
            self.send_compressed(&mut writing.compressor);
            self.slot().inspect(|slot| slot.set_unread(self.outbound_bytes()));
            tokio::select! {
                biased;
                () = &mut wait => return,
                () = self.changed.notified() => {}
            }
        }
    }

    /// Waits for the socket or a notification, and writes what the socket takes. Returns whether to read.
    async fn wait_for_socket(
        &self,
        stream: &TcpStream,
        service: &impl Service,
        interest: Interest,
        writing: &mut Writing,
    ) -> Result<bool, CloseReason> {
        // `ready` never yields while there are bytes, so a peer that keeps sending would starve the event loop.
        tokio::task::coop::consume_budget().await;
        let ready = tokio::select! {
            biased;
            () = self.changed.notified() => return Ok(false),
            ready = stream.ready(interest) => ready,
            () = async { sleep(&self.clock, self.quiet_time()).await }, if self.is_half_closed() => {
                return Err(CloseKind::Normal.because("the server is shutting down"));
            }
        };
        let ready = ready.map_err(|error| CloseKind::IoError.because(format!("socket failed: {error}")))?;
        if interest.is_writable() && ready.is_writable() {
            self.write(stream, service, writing).await?;
        }
        Ok(interest.is_readable() && ready.is_readable())
    }

    /// Writes what the socket takes, and reports that to the service.
    async fn write(
        &self,
        stream: &TcpStream,
        service: &impl Service,
        writing: &mut Writing,
    ) -> Result<(), CloseReason> {
        let (was_full, written_before) = (self.is_full.load(Ordering::Relaxed), self.written_bytes());
        self.flush(stream, writing).map_err(write_failed)?;
        if was_full && self.written_bytes() > written_before {
            service.peer_took_bytes();
        }
        if self.outbound_bytes() == 0 && self.wants_room.swap(false, Ordering::AcqRel) {
            service.has_room();
            // The runtime notices responses only between its tasks, and a long queue would keep this one running.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// One read. Returns whether it brought anything to serve.
    fn read(&self, stream: &TcpStream, input: &mut Input, limits: Limits, heard: bool) -> Result<bool, CloseReason> {
        let read = match self.is_encrypted() {
            false => input.read(stream, limits.max_frame_bytes),
            true => input.read_encrypted(stream, limits.max_frame_bytes, |cipher, plain| self.decrypt(cipher, plain)),
        };
        read.map_err(|reason| match reason.kind {
            CloseKind::Normal if !heard => CloseKind::Normal.because(PEER_CLOSED_UNHEARD),
            _ => reason,
        })
    }

    /// Busy-polls for input for at most `time`, keeping the event loop awake. (This would save nothing under a virtual
    /// clock.)
    async fn poll_busily(&self, stream: &TcpStream, time: Duration) {
        let end = Instant::now() + time;
        std::future::poll_fn(|context| {
            if stream.poll_read_ready(context).is_ready() || Instant::now() >= end {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }

    /// Appends the plain text of `cipher` to `plain`, and continues the handshake. True: the peer sends nothing more.
    fn decrypt(&self, cipher: &[u8], plain: &mut Vec<u8>) -> Result<bool, CloseReason> {
        let mut outbound = self.outbound.lock();
        let Some(tls) = &mut outbound.tls else { return Ok(true) };
        let ended = tls.decrypt(cipher, plain).map_err(|error| CloseKind::Refused.because(tls.explain(&error)))?;
        if tls.has_output() {
            self.transmit(outbound, [&[], &[]]);
        }
        Ok(ended)
    }
}

fn write_failed(error: std::io::Error) -> CloseReason {
    CloseKind::IoError.because(format!("{WRITE_FAILED}: {error}"))
}
