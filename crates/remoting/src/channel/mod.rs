//! The client side: one lazily connected channel per address, with responses matched to requests by opaque.
//!
//! A channel never blocks its caller. A request waits in its queue until the socket has taken the frames before it, and
//! gets its own frames only then. Every request completes exactly once: with a response, a timeout or the loss of the
//! connection. A [`ChannelHandler`] receives the outcome: the addon packs completions for JavaScript, and
//! [`crate::Client`] wakes futures.

mod check;
mod connect;
mod ending;
mod expiry;
mod frames;
mod health;
mod progress;
mod queue;
mod service;
mod submission;
mod terms;
mod wire;

use std::sync::Arc;

use parking_lot::Mutex;

use self::frames::Buffers;
pub use self::frames::Frames;
use self::queue::Queue;
pub use self::queue::Ticket;
pub use self::submission::Submission;
pub use self::terms::{Subqueue, Terms};
use self::wire::Wire;
use crate::channel_handler::{ChannelHandler, Failure, FailureKind};
use crate::channels::Shared;

/// A channel to one address.
pub struct Channel<H: ChannelHandler> {
    address: String,
    shared: Arc<Shared<H>>,
    /// Held while frames are written, which keeps them in order. A response needs only the lock of its [`Wire`], which
    /// is taken after this one.
    state: Mutex<State<H>>,
    /// What the handler was last told of the server. It outlasts connections.
    sickness: Mutex<Option<FailureKind>>,
}

struct State<H: ChannelHandler> {
    phase: Phase<H::Pending>,
    /// Connections that get no more requests, until they have ended.
    retired: Vec<Arc<Wire<H::Pending>>>,
    queue: Queue<H::Request>,
    buffers: Buffers<H::Pending>,
    /// The reason of a [`Channel::leave`] that waits for the queue.
    postponed_leave: Option<String>,
}

enum Phase<P> {
    Idle,
    Connecting,
    Open(Arc<Wire<P>>),
    /// It may be dead, so requests wait for the result of a [`check`].
    Checking(Arc<Wire<P>>),
}

impl<P> Phase<P> {
    fn wire(&self) -> Option<&Arc<Wire<P>>> {
        match self {
            Self::Idle | Self::Connecting => None,
            Self::Open(wire) | Self::Checking(wire) => Some(wire),
        }
    }

    fn uses(&self, wire: &Arc<Wire<P>>) -> bool {
        self.wire().is_some_and(|current| Arc::ptr_eq(current, wire))
    }
}

impl<H: ChannelHandler> Channel<H> {
    /// A channel without a connection.
    pub(crate) fn new(address: &str, shared: Arc<Shared<H>>) -> Self {
        let state = State {
            phase: Phase::Idle,
            retired: Vec::new(),
            queue: Queue::new(Arc::clone(&shared.pending_requests)),
            buffers: Buffers::default(),
            postponed_leave: None,
        };
        Self { address: address.to_owned(), shared, state: Mutex::new(state), sickness: Mutex::new(None) }
    }

    /// `host:port` as given.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Whether the next submission opens a new connection.
    pub fn is_idle(&self) -> bool {
        matches!(self.state.lock().phase, Phase::Idle)
    }

    fn failure(&self, kind: FailureKind, message: impl Into<String>) -> Failure {
        Failure::new(kind, &self.address, message)
    }

    fn not_sent(&self, reason: &str) -> Failure {
        self.failure(FailureKind::ConnectFailed, format!("not sent to {}: {reason}", self.address))
    }

    fn too_many_requests(&self) -> Failure {
        let message = format!("too many requests wait already, none more to {}", self.address);
        self.failure(FailureKind::TooManyRequests, message)
    }

    fn shut_down(&self) -> Failure {
        self.failure(FailureKind::Closed, "the client was shut down")
    }
}
