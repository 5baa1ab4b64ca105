//! Keeps the socket of a closed connection until the peer has read what it holds.
//!
//! A closed socket responds to any arriving byte with a reset, which discards what is still on its way to the peer.

use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::sync::Arc;

use socket2::SockRef;
use tokio::net::TcpStream;

use super::Connection;

/// Keeps a socket open after its connection has ended.
pub(crate) struct Linger(Arc<TcpStream>);

impl Connection {
    /// `None` once it has ended.
    pub(crate) fn linger(&self) -> Option<Linger> {
        self.outbound.lock().stream.clone().map(Linger)
    }
}

impl Linger {
    /// Ends this direction, and discards what arrives until the peer ends the other.
    pub(crate) async fn until_peer_closes(self) -> io::Result<()> {
        let Self(stream) = self;
        SockRef::from(&*stream).shutdown(Shutdown::Write)?;
        let mut discarded = vec![0; 16 * 1024];
        loop {
            tokio::task::coop::consume_budget().await;
            stream.readable().await?;
            match stream.try_read(&mut discarded) {
                Ok(0) => return Ok(()),
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
    }
}
