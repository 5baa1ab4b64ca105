//! Sockets under the remoting protocol: event loops, connections, the server's accept loop, the client's channels, TLS for both, and responses.
//!
//! Both ends drive a [`Connection`] with a [`Service`]: the service sees all complete frames from one read (a
//! [`Burst`]) and its replies go out in one write. No timer delays a write to batch more; the work in progress is the
//! batching window.
//!
//! Back-pressure: a server does not read from a peer that does not read either ([`Limits::max_outbound_bytes`]), and a
//! frame's length is checked before memory is allocated for it. All connections of a server share one [`ConnectionPool`].

#![forbid(unsafe_code)]

mod acceptance;
mod admission;
mod burst;
mod byte_stream;
mod channel;
mod channel_handler;
mod channels;
mod client;
mod close;
mod connection;
mod event_loops;
mod http2_authority;
mod http2_stream;
mod identity;
mod input;
mod pool;
mod port;
mod probe;
mod reception;
pub mod reply;
mod resolver;
mod server;
pub mod task;
mod tls;
mod tunnel;

pub use acceptance::Acceptance;
pub use admission::Admission;
pub use burst::Burst;
pub use byte_stream::ByteStream;
pub use channel::{Channel, Frames, Submission, Subqueue, Terms, Ticket};
pub use channel_handler::{Awaited, ChannelHandler, ChannelOptions, Failure, FailureKind, Timeout};
pub use channels::Channels;
pub use client::{Client, OwnedCommand};
pub use close::CloseKind;
pub use connection::{ChannelBinding, Connection, Limits, Service, Trust, coalescing};
pub use event_loops::EventLoops;
pub use http2_stream::Http2Stream;
pub use identity::Identity;
pub use pool::{ConnectionPool, PoolLimits, Slot, UNREAD_UNIT_BYTES};
pub use port::Port;
pub use probe::LoopProbe;
pub use resolver::Resolver;
pub use server::{Server, ServerOptions};
pub use tls::{Expiries, SelfSigned, TlsClient, TlsClientOptions, TlsError, Verification};
pub use tunnel::{Destination, TunnelEntries};
