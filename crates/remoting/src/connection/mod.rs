//! One TCP connection, the same for both ends: bursts in, coalesced writes out.

mod accepted;
mod binding;
mod coalesce;
mod compress;
mod drain;
mod drive;
mod linger;
mod share;
mod socket;
mod tunneled;

use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rocketmq_auth::Party;
use rocketmq_codec::{Command, MAX_FRAME_BYTES};
use rocketmq_env::Clock;
use tokio::net::TcpStream;
use tokio::sync::Notify;

use crate::acceptance::Acceptance;
use crate::burst::Burst;
use crate::close::{CloseKind, CloseReason};
use crate::identity::Identity;
use crate::input::KEEP_BYTES;
use crate::pool::Slot;
use crate::tls::TlsSession;
use crate::tunnel::Destination;
pub use accepted::Trust;
pub use binding::ChannelBinding;
pub use coalesce::coalescing;

/// Per-connection limits.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// A larger frame ends the connection before memory is allocated for it. Default 16 MiB, as Apache's
    /// `com.rocketmq.remoting.frameMaxLength`.
    pub max_frame_bytes: usize,
    /// While more bytes than this wait for the peer to read them, nothing is read from it. Default 4 MiB.
    pub max_outbound_bytes: usize,
    /// How long the event loop busy-polls after a small read; waking a sleeping thread takes about as long. Other
    /// connections are served meanwhile. Default 0.
    pub busy_poll: Duration,
    /// Whether a busy connection that is [finished](Connection::finish) is only
    /// [half closed](Connection::is_half_closed), and served until its peer closes it or is quiet. Default false.
    pub half_closes: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_frame_bytes: MAX_FRAME_BYTES,
            max_outbound_bytes: 4 * 1024 * 1024,
            busy_poll: Duration::ZERO,
            half_closes: false,
        }
    }
}

/// Handles the frames of a connection.
pub trait Service: Send + Sync + 'static {
    /// State of one connection that only its event loop touches, such as a buffer to reuse.
    type Session: Default + Send + 'static;

    /// Handles all complete frames from one read: `while let Some(command) = burst.next_command()`. Frames appended to
    /// `burst.reply` are written once, afterwards; replies that come later go through [`Connection::send`].
    fn serve(&self, connection: &Arc<Connection>, session: &mut Self::Session, burst: &mut Burst<'_>);

    /// Called after the replies of a burst went to the socket, for work off the response path.
    fn after_burst(&self, connection: &Arc<Connection>, session: &mut Self::Session) {
        let _ = (connection, session);
    }

    /// A socket that was full has taken more bytes, so the peer has acknowledged earlier ones.
    fn peer_took_bytes(&self) {}

    /// The socket has taken all frames. Called only on a channel's connection, when the channel has asked for it.
    fn has_room(&self) {}

    /// Called once for a new connection, before any other callback for it but [`sender`](Self::sender). One that a full pool
    /// refuses causes no further callback.
    fn connected(&self, connection: &Arc<Connection>) {
        let _ = connection;
    }

    /// The connection is gone. Called once; `reason` is a short description.
    fn disconnected(&self, connection: &Arc<Connection>, reason: &str) {
        let _ = (connection, reason);
    }

    /// Whose an accepted connection is, by its first request, which is not served yet: see [`Slot::admit`].
    fn sender(&self, connection: &Connection, request: &Command<'_>) -> Option<(Party, IpAddr)> {
        let (_, address) = (request, connection.peer().ip());
        Some((Party::Address(address), address))
    }

    /// The names of this server, for a peer that has connected to a host name. Without any, every name is accepted.
    fn identity(&self) -> Option<Identity> {
        None
    }

    /// Whether a new connection is compressed if its peer asks for that.
    fn allows_compression(&self) -> bool {
        false
    }

    /// Where a tunnel to `target` (`host:port`, or `None` for this server) leads. The error tells the client why there
    /// is none.
    fn destination(&self, target: Option<&str>) -> Result<Destination, String> {
        let _ = target;
        Err("this is not the main port of a name server, which is 9876 by default".to_owned())
    }

    /// Whether a broker in this server's process advertises this `host:port`.
    fn has_broker_at(&self, address: &str) -> bool {
        let _ = address;
        false
    }

    /// Called once each time the server starts refusing new connections or resumes accepting them.
    fn acceptance(&self, change: Acceptance) {
        let _ = change;
    }
}

/// Prefix of the close reason after a failed write.
const WRITE_FAILED: &str = "write failed";
/// The close reason when the peer closed before sending any bytes.
pub(crate) const PEER_CLOSED_UNHEARD: &str = "the peer closed the connection before it sent anything";

/// Unwritten bytes, the TLS session that encrypts them, and the socket.
#[derive(Debug, Default)]
struct Outbound {
    /// `None` once the connection has ended.
    stream: Option<Arc<TcpStream>>,
    /// Queued after those that the event loop took.
    bytes: Vec<u8>,
    /// The event loop is writing bytes that it took from here, without the lock, so that senders do not wait for the
    /// system call.
    taken: bool,
    /// The TLS session, if any, for both directions: their keys belong together.
    tls: Option<Box<TlsSession>>,
    /// Frames that come after all these bytes, once they are compressed. `None` while the connection is plain.
    to_compress: Option<Vec<u8>>,
}

/// The outbound bytes that the event loop took, and how many of them are written.
#[derive(Debug, Default)]
struct Writing {
    bytes: Vec<u8>,
    sent: usize,
    compressor: compress::Compressor,
}

impl Writing {
    fn rest(&self) -> &[u8] {
        self.bytes.get(self.sent..).unwrap_or_default()
    }
}

/// One TCP connection, with TLS or without. Sending is possible from every thread; reading happens on the connection's event loop.
#[derive(Debug)]
pub struct Connection {
    id: u64,
    peer: SocketAddr,
    /// The client at the other end of a tunnel, as a node has proved.
    tunneled_from: OnceLock<SocketAddr>,
    forwarded_for: OnceLock<SocketAddr>,
    local: SocketAddr,
    slot: OnceLock<Slot>,
    /// On an accepted connection it is set when the first byte arrives.
    encrypted: AtomicBool,
    binding: OnceLock<Option<ChannelBinding>>,
    /// The server has named the same binding.
    is_binding_shared: AtomicBool,
    /// One end has asked for compression, and this end agrees.
    allows_compression: AtomicBool,
    /// A [`Trust`], or 0.
    trust: AtomicU8,
    outbound: Mutex<Outbound>,
    /// How many bytes wait, those that the event loop took included.
    outbound_bytes: AtomicUsize,
    /// How many bytes the socket has ever taken, and those that compression has saved.
    written_bytes: AtomicU64,
    /// The socket has refused a part of the last write.
    is_full: AtomicBool,
    /// The service waits for [`Service::has_room`].
    wants_room: AtomicBool,
    /// There are outbound bytes for the loop to write, or the connection is to be closed.
    changed: Notify,
    closed: Arc<AtomicBool>,
    /// Close once the queued bytes are written.
    finishing: AtomicBool,
    leaves_on_request: AtomicBool,
    was_sent_away: AtomicBool,
    is_half_closed: AtomicBool,
    is_sending: AtomicBool,
    close_reason: Mutex<Option<CloseReason>>,
    clock: Arc<dyn Clock>,
    last_read_ms: AtomicU64,
    last_write_ms: AtomicU64,
}

static NEXT_ID: AtomicU64 = AtomicU64::new(1);

impl Connection {
    /// A connection over `stream`, whose `tls` handshake is complete.
    pub(crate) fn new(stream: TcpStream, tls: Option<TlsSession>, clock: Arc<dyn Clock>) -> io::Result<Arc<Self>> {
        stream.set_nodelay(true)?;
        let now = uptime_ms(&clock);
        Ok(Arc::new(Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            peer: stream.peer_addr()?,
            tunneled_from: OnceLock::new(),
            forwarded_for: OnceLock::new(),
            local: stream.local_addr()?,
            slot: OnceLock::new(),
            encrypted: AtomicBool::new(tls.is_some()),
            binding: OnceLock::new(),
            is_binding_shared: AtomicBool::new(false),
            allows_compression: AtomicBool::new(false),
            trust: AtomicU8::new(0),
            outbound: Mutex::new(Outbound {
                stream: Some(Arc::new(stream)),
                tls: tls.map(Box::new),
                ..Outbound::default()
            }),
            outbound_bytes: AtomicUsize::new(0),
            is_full: AtomicBool::new(false),
            wants_room: AtomicBool::new(false),
            written_bytes: AtomicU64::new(0),
            changed: Notify::new(),
            closed: Arc::default(),
            finishing: AtomicBool::new(false),
            leaves_on_request: AtomicBool::new(false),
            was_sent_away: AtomicBool::new(false),
            is_half_closed: AtomicBool::new(false),
            is_sending: AtomicBool::new(false),
            close_reason: Mutex::new(None),
            clock,
            last_read_ms: AtomicU64::new(now),
            last_write_ms: AtomicU64::new(now),
        }))
    }

    /// An id that is unique within this process and never reused.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The other end, which may be behind a tunnel, or the client that it [stands for](Self::forward_for).
    #[inline]
    pub fn peer(&self) -> SocketAddr {
        *self.forwarded_for.get().or(self.tunneled_from.get()).unwrap_or(&self.peer)
    }

    /// Records that the other end only passes on the requests of `client`. Returns false if that was recorded before.
    pub fn forward_for(&self, client: SocketAddr) -> bool {
        let is_new = self.forwarded_for.set(client).is_ok();
        if let Some(slot) = self.slot().filter(|_| is_new) {
            slot.count_for(Party::Address(client.ip()), client.ip());
        }
        is_new
    }

    /// Whether the other end [stands for](Self::forward_for) a client.
    pub fn is_forwarded(&self) -> bool {
        self.forwarded_for.get().is_some()
    }

    /// This end.
    pub fn local(&self) -> SocketAddr {
        self.local
    }

    /// False once the connection is closed or about to be.
    pub fn is_open(&self) -> bool {
        !self.closed.load(Ordering::Acquire)
    }

    /// Whether frames reach the socket as they are, without a copy for their encryption or compression.
    pub(crate) fn is_plain(&self) -> bool {
        !self.is_encrypted() && self.outbound.lock().to_compress.is_none()
    }

    fn is_encrypted(&self) -> bool {
        self.encrypted.load(Ordering::Acquire)
    }

    /// Why it ended. Valid from [`Service::disconnected`] on.
    pub fn close_kind(&self) -> CloseKind {
        self.close_reason.lock().as_ref().map_or(CloseKind::Normal, |reason| reason.kind)
    }

    /// Bytes that wait for the peer to read.
    pub fn outbound_bytes(&self) -> usize {
        self.outbound_bytes.load(Ordering::Acquire)
    }

    /// Causes one call of [`Service::has_room`].
    pub(crate) fn ask_for_room(&self) {
        if !self.wants_room.swap(true, Ordering::AcqRel) {
            self.changed.notify_one();
        }
    }

    pub(crate) fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Acquire)
    }

    fn count_queued(&self, bytes: usize) {
        self.outbound_bytes.fetch_add(bytes, Ordering::AcqRel);
    }

    fn count_written(&self, bytes: usize) {
        self.outbound_bytes.fetch_sub(bytes, Ordering::AcqRel);
    }

    /// Milliseconds of uptime at which the last bytes came in.
    pub fn last_read_ms(&self) -> u64 {
        self.last_read_ms.load(Ordering::Relaxed)
    }

    /// Milliseconds of uptime at which bytes last moved in either direction.
    pub fn last_active_ms(&self) -> u64 {
        self.last_read_ms().max(self.last_write_ms.load(Ordering::Relaxed))
    }

    /// Set once it is closed.
    pub fn closed_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.closed)
    }

    /// Sends complete frames: directly if the socket accepts them, otherwise queued in order. On a closed connection
    /// the frames are dropped, and pending requests fail through the disconnect.
    pub fn send(&self, frames: &[u8]) {
        self.send_parts([frames, &[]]);
    }

    /// As [`send`](Connection::send), for frames that lie in two places. The first part is empty only if both are.
    pub(crate) fn send_parts(&self, parts: [&[u8]; 2]) {
        if parts[0].is_empty() || !self.is_open() || self.is_half_closed() {
            return;
        }
        if let Some(outbound) = self.queue_if_compressed(self.outbound.lock(), parts) {
            self.transmit(outbound, parts);
        }
    }

    /// Writes bytes, or queues them in order. With TLS they are encrypted in that order, hence under the lock.
    fn transmit(&self, mut outbound: MutexGuard<'_, Outbound>, parts: [&[u8]; 2]) {
        if outbound.tls.is_some() {
            let is_complete = self.encrypt_and_write(outbound, |tls, out| tls.encrypt_parts(parts, out));
            return self.after_write(is_complete);
        }
        let Some(stream) = &outbound.stream else { return };
        let mut written = 0;
        if outbound.bytes.is_empty() && !outbound.taken {
            match self.write_parts(stream, parts) {
                Ok(count) => written = count,
                Err(error) => {
                    drop(outbound);
                    return self.write_failed(&error);
                }
            }
        }
        let [first, second] = unwritten(parts, written);
        if first.is_empty() {
            return;
        }
        outbound.bytes.extend_from_slice(first);
        outbound.bytes.extend_from_slice(second);
        self.count_queued(first.len() + second.len());
        drop(outbound);
        self.changed.notify_one();
    }

    /// As [`send`](Connection::send), but the connection's event loop writes them. Leaves a reusable buffer with
    /// arbitrary contents in `frames`.
    pub(crate) fn hand_over(&self, frames: &mut Vec<u8>) {
        if frames.is_empty() || self.is_encrypted() || !self.is_open() {
            return self.send(frames);
        }
        let Some(mut outbound) = self.queue_if_compressed(self.outbound.lock(), [frames, &[]]) else { return };
        self.count_queued(frames.len());
        if outbound.bytes.is_empty() {
            std::mem::swap(&mut outbound.bytes, frames);
        } else {
            outbound.bytes.extend_from_slice(frames);
        }
        drop(outbound);
        self.changed.notify_one();
    }

    /// Hands the rest of a partial write to the event loop.
    fn after_write(&self, is_complete: io::Result<bool>) {
        match is_complete {
            Ok(true) => {}
            Ok(false) => self.changed.notify_one(),
            Err(error) => self.write_failed(&error),
        }
    }

    fn write_failed(&self, error: &io::Error) {
        self.close_as(CloseKind::IoError, &format!("{WRITE_FAILED}: {error}"));
    }

    /// Queues what `encrypt` appends, and writes as much as the socket accepts. Returns whether everything was written.
    fn encrypt_and_write(
        &self,
        mut outbound: MutexGuard<'_, Outbound>,
        encrypt: impl FnOnce(&mut TlsSession, &mut Vec<u8>) -> io::Result<()>,
    ) -> io::Result<bool> {
        let Outbound { bytes, tls: Some(tls), .. } = &mut *outbound else { return Ok(true) };
        let before = bytes.len();
        encrypt(tls, bytes)?;
        self.count_queued(bytes.len() - before);
        self.write_outbound(&mut outbound)
    }

    /// Writes as many queued bytes as the socket accepts, unless the event loop is writing. Returns whether everything
    /// was written.
    fn write_outbound(&self, Outbound { stream, bytes, taken, .. }: &mut Outbound) -> io::Result<bool> {
        if let Some(stream) = stream.as_ref().filter(|_| !*taken) {
            let written = self.write_some(stream, bytes)?;
            bytes.drain(..written);
            self.count_written(written);
        }
        Ok(bytes.is_empty() && !*taken)
    }

    /// Closes the connection after a non-blocking write of the outbound buffer. The first reason given is the one
    /// reported.
    pub fn close(&self, reason: &str) {
        self.close_as(CloseKind::Normal, reason);
    }

    pub(crate) fn close_as(&self, kind: CloseKind, reason: &str) {
        self.close_reason.lock().get_or_insert_with(|| kind.because(reason));
        self.closed.store(true, Ordering::Release);
        self.changed.notify_one();
    }

    /// Reads nothing more and closes the connection once the peer has taken all replies, those to the burst being served
    /// included. See also [`Limits::half_closes`].
    pub fn finish(&self) {
        self.finishing.store(true, Ordering::Release);
        self.changed.notify_one();
    }

    /// Writes until the socket takes no more. Returns the bytes taken.
    fn write_some(&self, stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
        self.write_parts(stream, [bytes, &[]])
    }

    fn write_parts(&self, stream: &TcpStream, parts: [&[u8]; 2]) -> io::Result<usize> {
        let mut written = 0;
        loop {
            let outcome = match unwritten(parts, written) {
                [[], _] => break,
                [rest, []] => stream.try_write(rest),
                both => stream.try_write_vectored(&both.map(IoSlice::new)),
            };
            match outcome {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => {
                    written += count;
                    self.written_bytes.fetch_add(count as u64, Ordering::AcqRel);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        self.is_full.store(written < parts[0].len() + parts[1].len(), Ordering::Relaxed);
        if written > 0 {
            self.last_write_ms.store(uptime_ms(&self.clock), Ordering::Relaxed);
        }
        Ok(written)
    }

    /// Writes as many queued bytes as the socket accepts, then once more for any added meanwhile.
    fn flush(&self, stream: &TcpStream, writing: &mut Writing) -> io::Result<()> {
        for _ in 0..2 {
            if writing.rest().is_empty() && !self.take_outbound(writing) {
                return Ok(());
            }
            let written = self.write_some(stream, writing.rest())?;
            writing.sent += written;
            self.count_written(written);
            if !writing.rest().is_empty() {
                return Ok(());
            }
        }
        let mut outbound = self.outbound.lock();
        outbound.taken = !outbound.bytes.is_empty();
        Ok(())
    }

    /// Swaps the written buffer for the queued bytes. Returns whether there are any.
    fn take_outbound(&self, writing: &mut Writing) -> bool {
        writing.sent = 0;
        writing.bytes.clear();
        if writing.bytes.capacity() > KEEP_BYTES {
            writing.bytes = Vec::new();
        }
        let mut outbound = self.outbound.lock();
        std::mem::swap(&mut outbound.bytes, &mut writing.bytes);
        outbound.taken = !writing.bytes.is_empty();
        outbound.taken
    }
}

/// What is left of two consecutive parts after `written` bytes. The first is empty only if nothing is left.
fn unwritten([first, second]: [&[u8]; 2], written: usize) -> [&[u8]; 2] {
    match written.checked_sub(first.len()) {
        None => [&first[written..], second],
        Some(of_second) => [&second[of_second..], &[]],
    }
}

/// Milliseconds of a clock's uptime.
pub(crate) fn uptime_ms(clock: &Arc<dyn Clock>) -> u64 {
    u64::try_from(clock.uptime().as_millis()).unwrap_or(u64::MAX)
}
