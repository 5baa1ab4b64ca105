//! One connection of a channel, and the requests in flight on it.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::check::Quiet;
use super::health::MAX_SILENCE_MS;
use super::progress::Progress;
use super::terms::Timing;
use crate::connection::Connection;

/// An opaque is the end of a serial. Java counts in a signed int, and some peers take a negative one for an error.
const OPAQUE_MASK: u64 = i32::MAX as u64;

pub(super) struct Wire<P> {
    pub connection: Arc<Connection>,
    /// How long it took to connect, which is at least one round trip.
    pub dial_time: Duration,
    pub quiet: Quiet,
    /// Notified when a probe gets its response.
    pub probed: Notify,
    pub is_retired: AtomicBool,
    pub in_flight: Mutex<InFlight<P>>,
    next_serial: AtomicU64,
}

pub(super) struct InFlight<P> {
    /// By serial.
    pub requests: HashMap<u64, Entry<P>, BuildHasherDefault<SerialHasher>>,
    /// The one-way sends of the last write, until the socket has taken all of that.
    pub oneways: Vec<P>,
    /// The bytes of the one-way sends since the last request that gets a response.
    pub oneway_bytes: usize,
    /// The serial of the last one-way send, until a response shows that the peer has read it.
    pub unconfirmed_oneway: Option<u64>,
    /// The first serial of the last write.
    pub writing_serial: u64,
    /// The serial of the last check's probe.
    pub probe_serial: Option<u64>,
    pub progress: Progress,
}

/// One request in flight.
pub(super) struct Entry<P> {
    pub pending: P,
    pub timing: Timing,
    pub written_ms: u64,
    /// None of it has left while [`Connection::written_bytes`] is at most this.
    pub start_byte: u64,
}

impl<P> Wire<P> {
    pub fn new(connection: Arc<Connection>, dial_time: Duration, now_ms: u64) -> Self {
        let in_flight = Mutex::new(InFlight {
            requests: HashMap::default(),
            oneways: Vec::new(),
            oneway_bytes: 0,
            unconfirmed_oneway: None,
            writing_serial: 0,
            probe_serial: None,
            progress: Progress::new(now_ms),
        });
        let (quiet, probed, is_retired, next_serial) = Default::default();
        Self { connection, dial_time, quiet, probed, is_retired, in_flight, next_serial }
    }

    /// Whether the socket has taken all frames so far. A closed connection discards them instead.
    pub fn has_room(&self) -> bool {
        self.connection.outbound_bytes() == 0 && self.connection.is_open()
    }

    pub fn next_serial(&self) -> u64 {
        self.next_serial.load(Ordering::Acquire)
    }

    /// The serial and the opaque of the next frame.
    pub fn number_frame(&self) -> (u64, i32) {
        let serial = self.next_serial.fetch_add(1, Ordering::AcqRel);
        (serial, (serial & OPAQUE_MASK) as i32)
    }

    /// The serial of the latest frame with this opaque.
    pub fn serial_of(&self, opaque: i32) -> Option<u64> {
        latest_serial(opaque, self.next_serial().checked_sub(1)?)
    }

    /// Whether only long polls are in flight. So there is no send that queued ones could overtake on another
    /// connection.
    pub fn is_replaceable(&self) -> bool {
        self.in_flight.lock().requests.values().all(|entry| entry.timing.terms.is_long_poll)
    }

    /// Closes a retired connection that has nothing in flight.
    pub fn close_if_unused(&self) {
        if !self.is_retired.load(Ordering::Acquire) {
            return;
        }
        let in_flight = self.in_flight.lock();
        if in_flight.requests.is_empty() && in_flight.oneways.is_empty() {
            self.connection.close("the connection was closed because it is no longer used");
        }
    }
}

fn latest_serial(opaque: i32, last_serial: u64) -> Option<u64> {
    let age = last_serial.wrapping_sub(u64::try_from(opaque).ok()?) & OPAQUE_MASK;
    last_serial.checked_sub(age)
}

impl<P> InFlight<P> {
    fn sends(&self) -> impl Iterator<Item = &Entry<P>> {
        self.requests.values().filter(|entry| entry.timing.terms.is_awaited_send())
    }

    /// Whether a send was given the time to outlast a pause of the server as long as the present silence. This goes by
    /// its whole timeout, because a steady flow of sends always has one with some time left.
    pub fn tolerates_silence(&self, now_ms: u64) -> bool {
        let silence_ms = self.progress.silence_ms(now_ms);
        self.sends().any(|entry| entry.timing.timeout_ms() > silence_ms)
    }

    /// When the sends will have waited too long for a sign of life.
    pub fn overdue_at_ms(&self) -> Option<u64> {
        let oldest_ms = self.sends().map(|entry| entry.written_ms).min()?;
        Some(oldest_ms.max(self.progress.life_ms()) + MAX_SILENCE_MS + self.progress.transit_ms())
    }

    pub fn note_response(&mut self, serial: u64, now_ms: u64) {
        let written_ms = self.requests.get(&serial).map(|entry| entry.written_ms);
        self.progress.note_response(serial, written_ms, now_ms);
        self.unconfirmed_oneway.take_if(|oneway| *oneway <= serial);
    }

    pub fn note_life(&mut self, now_ms: u64) {
        self.progress.note_life(now_ms);
        self.progress.compact(self.requests.iter_mut().map(|(serial, entry)| (*serial, &mut entry.timing)));
    }
}

/// Serials are consecutive numbers that we generate, so a multiplication spreads them well enough.
#[derive(Default)]
pub(super) struct SerialHasher(u64);

impl Hasher for SerialHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, value: u64) {
        self.0 = (self.0 ^ value).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(26);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_opaque_finds_its_request_across_the_wrap_at_31_bits() {
        assert_eq!(latest_serial(i32::MAX, OPAQUE_MASK + 3), Some(OPAQUE_MASK));
        assert_eq!(latest_serial(1, OPAQUE_MASK + 3), Some(OPAQUE_MASK + 2));
    }

    #[test]
    fn an_opaque_that_was_never_used_finds_none() {
        assert_eq!([latest_serial(6, 5), latest_serial(-1, 5)], [None, None]);
    }
}
