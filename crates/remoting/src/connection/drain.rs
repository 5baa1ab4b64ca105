//! Ends a busy connection of a server that stops, without losing what is on its way in either direction.
//!
//! A closed socket responds to any arriving byte with a reset. That discards the responses which the peer has not got
//! yet, and the one-way requests in the peer's socket. So the peer has to close first.

use std::net::Shutdown;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_codec::response_code::GO_AWAY;
use rocketmq_codec::{Refusal, SerializeType};
use socket2::SockRef;
use tokio::net::TcpStream;

use super::{Connection, uptime_ms};
use crate::tls::TlsSession;

/// A connection on which no byte has moved for this long has nothing on its way, or its peer is gone.
const QUIET: Duration = Duration::from_millis(500);
/// The same for a peer that is known to be sending. On a congested link, TCP takes seconds to repeat a lost packet.
const QUIET_OF_SENDER: Duration = Duration::from_secs(3);
/// No request has it.
const NO_OPAQUE: i32 = -1;

impl Connection {
    /// Records that the peer is a channel of this package. That takes GO_AWAY at any time, sends no further request,
    /// and closes the connection when it has all responses.
    #[inline]
    pub fn note_leaves_on_request(&self) {
        self.leaves_on_request.store(true, Ordering::Relaxed);
    }

    /// Asks a busy peer to leave, if it can be asked. Returns whether to wait for it.
    pub(crate) fn send_away(&self) -> bool {
        if !self.leaves_on_request.load(Ordering::Relaxed) || !self.is_busy() {
            return false;
        }
        if !self.was_sent_away.swap(true, Ordering::Relaxed) {
            let mut frame = Vec::new();
            Refusal::new(GO_AWAY, "the server is shutting down").write(&mut frame, SerializeType::Json, NO_OPAQUE);
            self.send(&frame);
        }
        true
    }

    /// Called after each read. A peer is sending if it has left a frame unfinished, or has not stopped when asked to.
    #[inline]
    pub(super) fn note_read(&self, has_partial_frame: bool) {
        let is_asked = self.was_sent_away.load(Ordering::Relaxed) || self.is_half_closed();
        self.is_sending.store(has_partial_frame || is_asked, Ordering::Relaxed);
    }

    /// After how long a silence nothing more is expected.
    pub(super) fn quiet_time(&self) -> Duration {
        if self.is_sending.load(Ordering::Relaxed) { QUIET_OF_SENDER } else { QUIET }
    }

    /// Whether bytes have moved within that time. On a virtual clock that time might never end.
    pub(super) fn is_busy(&self) -> bool {
        let quiet = Duration::from_millis(uptime_ms(&self.clock).saturating_sub(self.last_active_ms()));
        quiet < self.quiet_time() && self.clock.instant_at(Duration::ZERO).is_some()
    }

    /// Whether this end has ended its direction. It still reads, but no response can leave.
    #[inline]
    pub fn is_half_closed(&self) -> bool {
        self.is_half_closed.load(Ordering::Relaxed)
    }

    /// Ends this direction, after which every client closes its own.
    pub(super) fn half_close(&self, stream: &TcpStream) {
        self.is_half_closed.store(true, Ordering::Relaxed);
        let ended = self.encrypt_and_write(self.outbound.lock(), TlsSession::end);
        if let Err(error) = ended.and_then(|_| SockRef::from(stream).shutdown(Shutdown::Write)) {
            self.write_failed(&error);
        }
    }
}
