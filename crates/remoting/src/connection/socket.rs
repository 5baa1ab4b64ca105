//! The end of what a connection holds.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::net::TcpStream;

use super::{Connection, Outbound};

/// The socket, as the connection's task holds it. When that ends, even by a panic, the descriptor, the buffers and the place in the
/// pool are released. So a reference to the [`Connection`] that some table or deferred response still has keeps none of them.
pub(super) struct Socket<'a> {
    pub(super) stream: Arc<TcpStream>,
    /// After the stream, so that the descriptor is free when the pool admits the next connection.
    _release: Release<'a>,
}

struct Release<'a>(&'a Connection);

impl Connection {
    /// `None` if the connection has run before.
    pub(super) fn socket(&self) -> Option<Socket<'_>> {
        let stream = self.outbound.lock().stream.clone()?;
        Some(Socket { stream, _release: Release(self) })
    }
}

impl Drop for Release<'_> {
    fn drop(&mut self) {
        let Self(connection) = self;
        connection.closed.store(true, Ordering::Release);
        let mut outbound = connection.outbound.lock();
        *outbound = Outbound::default();
        connection.outbound_bytes.store(0, Ordering::Release);
        drop(outbound);
        connection.slot().inspect(|slot| slot.leave());
    }
}
