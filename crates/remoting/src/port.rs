//! The listening socket of a server.

use std::io;
use std::net::{SocketAddr, TcpListener};

use rocketmq_env::explain_open;
use socket2::{Domain, Protocol, Socket, Type};

/// A port that listens. Its connections wait in the kernel until a [`Server`](crate::Server) takes it.
pub struct Port {
    pub(crate) listener: TcpListener,
    address: SocketAddr,
}

impl Port {
    /// Length of the kernel's queue of connections not accepted yet, as Apache's `serverSocketBacklog`.
    pub const BACKLOG: i32 = 1024;

    /// Binds `address`, with port 0 for any free one. The connections of a server that has just stopped there are no
    /// obstacle, so a server can restart at once. The error is the operating system's.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = open(address)?;
        allow_restart(&socket)?;
        socket.bind(&address.into())?;
        Self::listen(socket)
    }

    /// As [`Port::bind`], but fails while the kernel remembers a connection of an earlier server on that port.
    pub fn bind_unused(address: SocketAddr) -> io::Result<Self> {
        let socket = open(address)?;
        socket.bind(&address.into())?;
        // Connections inherit the option, and Linux lets a later server bind beside them only if they have it.
        allow_restart(&socket)?;
        Self::listen(socket)
    }

    /// Where it listens, with the port that was given for port 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    fn listen(socket: Socket) -> io::Result<Self> {
        socket.listen(Self::BACKLOG)?;
        socket.set_nonblocking(true)?;
        let listener = TcpListener::from(socket);
        Ok(Self { address: listener.local_addr()?, listener })
    }
}

fn open(address: SocketAddr) -> io::Result<Socket> {
    Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP)).map_err(explain_open)
}

fn allow_restart(socket: &Socket) -> io::Result<()> {
    // On Windows SO_REUSEADDR would let a second process take the port.
    if cfg!(windows) { Ok(()) } else { socket.set_reuse_address(true) }
}

// Other systems have other rules for the port of a stopped server.
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn the_port_of_a_stopped_server_is_not_unused_but_takes_a_restart() {
        let port = Port::bind_unused(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let address = port.address();
        port.listener.set_nonblocking(false).unwrap();
        let _connection = (TcpStream::connect(address).unwrap(), port.listener.accept().unwrap());
        drop(port);
        assert_eq!(Port::bind_unused(address).err().map(|error| error.kind()), Some(io::ErrorKind::AddrInUse));
        Port::bind(address).unwrap();
    }
}
