//! The callbacks for a channel's requests, and the ways a request can fail without a response.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::{Command, FrameError};

use crate::channel::{Channel, Frames};
use crate::connection::{Connection, Limits};
use crate::resolver::Resolver;
use crate::tls::TlsClient;
use crate::tunnel::TunnelEntries;

/// Frames a channel's requests and receives their outcomes. Called on event loops and on the submitter's thread, often
/// while the channel is locked, so it must neither block nor call the channel.
pub trait ChannelHandler: Sized + Send + Sync + 'static {
    /// The caller's state for a request that has no frames yet.
    type Request: Send + 'static;
    /// The caller's state for a request in flight.
    type Pending: Send + 'static;

    /// Whether timeouts count only the time in which this process has run. An application's timeouts are promises in
    /// real time.
    const SKIPS_PAUSES: bool = false;

    /// Makes the frames of a request whose turn has come, from the bytes that were submitted with it.
    fn frame(&self, request: Self::Request, bytes: &[u8], frames: &mut Frames<'_, Self>);
    /// A request that ended before its turn.
    fn not_sent(&self, request: Self::Request, failure: Failure);
    /// Returns the buffer of [`Channel::release`].
    fn reuse(&self, _buffer: Vec<u8>) {}
    /// Appends a request that has no effect but a response. Needed with [`ChannelOptions::max_quiet`].
    fn probe(&self, _address: &str, _out: &mut Vec<u8>, _opaque: i32) -> Result<(), FrameError> {
        Ok(())
    }
    /// The response to a request.
    fn completed(&self, pending: Self::Pending, response: &Command<'_>);
    /// A partial response ([`Command::is_partial`]). The channel is locked during the call, so the request cannot
    /// complete concurrently. Returning false ends the request: this response goes to [`completed`](Self::completed),
    /// and later ones are dropped.
    fn progressed(&self, _pending: &Self::Pending, _response: &Command<'_>) -> bool {
        false
    }
    /// The socket has taken the requests of [`Frames::oneways`].
    fn written(&self, _pending: Self::Pending) {}
    /// A request that ended without a response.
    fn failed(&self, pending: Self::Pending, failure: Failure);
    /// A request from the peer.
    fn requested(&self, channel: &Arc<Channel<Self>>, connection: &Arc<Connection>, request: &Command<'_>);
    /// An established connection has closed.
    fn closed(&self, address: &str, reason: &str);
    /// The server is silent ([`FailureKind::TimedOut`]), takes no connection ([`FailureKind::ConnectFailed`]), or
    /// responds again. This precedes the failures of a connection that is closed for its silence.
    fn health_changed(&self, _address: &str, _fault: Option<&Failure>) {}
    /// Marks the end of a batch of completions.
    fn batch_ended(&self) {}
    /// A task of the channels panicked, so requests may never complete and the owner has to replace the channels. A server need
    /// not, because its fault domain has failed.
    fn panicked(&self, _reason: String) {}
}

/// Why a request ended without a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// The request was not sent: there was no connection, that ended before the request's turn, or it was withdrawn.
    ConnectFailed,
    /// The connection ended before the response arrived; the request may have been executed.
    ConnectionLost,
    /// The deadline passed; the request may have been executed if it [awaited](Awaited) its response.
    TimedOut,
    /// Too many requests or bytes are waiting already; the request was not sent.
    TooManyRequests,
    /// The request does not fit a frame; it was not sent.
    Unsendable,
    /// The channels were closed by their owner.
    Closed,
}

/// The failure of a request that got no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Which kind of end.
    pub kind: FailureKind,
    /// `host:port` of the server.
    pub address: String,
    /// Set if the kind is [`FailureKind::TimedOut`].
    pub timeout: Option<Timeout>,
    /// A human-readable address and cause.
    pub message: String,
}

/// How a request has timed out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeout {
    /// The time that it had.
    pub waited_ms: u64,
    /// What it was still waiting for.
    pub awaited: Awaited,
}

/// The stages of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Awaited {
    /// It was [held](Channel::hold), or behind a request that was.
    Compression,
    /// The channel was connecting, or checking its connection.
    Connection,
    /// The socket had not taken the requests before it.
    Turn,
    /// The connection had taken it. In the other stages it is never sent.
    Response,
}

impl Failure {
    pub(crate) fn new(kind: FailureKind, address: &str, message: impl Into<String>) -> Self {
        Self { kind, address: address.to_owned(), timeout: None, message: message.into() }
    }

    pub(crate) fn unsendable(address: &str, error: &dyn fmt::Display) -> Self {
        Self::new(FailureKind::Unsendable, address, format!("cannot be sent to {address}: {error}"))
    }

    pub(crate) fn timed_out(address: &str, timeout: Timeout) -> Self {
        let Timeout { waited_ms, awaited } = timeout;
        let message = match awaited {
            Awaited::Compression => format!(
                "not sent to {address} within {waited_ms} ms, because compression did not keep up: \
                 send fewer messages at once, set compressType to LZ4, or raise the timeout"
            ),
            Awaited::Connection => format!("no connection to {address} within {waited_ms} ms"),
            Awaited::Turn => format!(
                "not sent to {address} within {waited_ms} ms, because the connection was busy with earlier requests: \
                 send less at once, or raise the timeout"
            ),
            Awaited::Response => format!("no response from {address} within {waited_ms} ms"),
        };
        Self { timeout: Some(timeout), ..Self::new(FailureKind::TimedOut, address, message) }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

/// Limits of a set of channels, and how they connect.
#[derive(Debug, Clone)]
pub struct ChannelOptions {
    /// Per-connection limits.
    pub limits: Limits,
    /// Connect timeout, including the TLS handshake. Default 3 s, as Apache's `connectTimeoutMillis`.
    pub connect_timeout: Duration,
    /// Maximum requests in flight across all channels. Default 65,535, as `clientAsyncSemaphoreValue`.
    pub max_pending_requests: usize,
    /// Maximum bytes queued per socket. Default 128 MiB.
    pub max_pending_bytes: usize,
    /// A connection without a sign of life for this long is checked before it gets more requests. Default: never.
    pub max_quiet: Option<Duration>,
    /// Connect with TLS. Default: plain TCP.
    pub tls: Option<TlsClient>,
    /// Looks up host names. Default: [`Resolver::system`].
    pub resolver: Arc<Resolver>,
    /// Ask servers to compress the connections. Default: no.
    pub wants_compression: bool,
    /// Reach every server through one of these. Default: connect directly.
    pub tunnel: Option<Arc<TunnelEntries>>,
}

impl Default for ChannelOptions {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            connect_timeout: Duration::from_secs(3),
            max_pending_requests: 65_535,
            max_pending_bytes: 128 * 1024 * 1024,
            max_quiet: None,
            tls: None,
            resolver: Resolver::system(),
            wants_compression: false,
            tunnel: None,
        }
    }
}
