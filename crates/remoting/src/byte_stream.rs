//! A TCP connection, plain or with TLS, for a protocol with frames of its own.

use std::sync::Arc;
use std::{io, mem};

use rocketmq_codec::Command;
use rocketmq_env::Descriptor;
use tokio::io::Interest;
use tokio::net::TcpStream;

use crate::admission::{Admission, Reservation};
use crate::connection::Connection;
use crate::identity::NameCheck;
use crate::resolver::{Dialed, Resolver};
use crate::tls::{TlsClient, TlsSession};

const MIN_READ_BYTES: usize = 16 * 1024;
/// A stream yields to the other tasks of its event loop after transferring this many bytes.
const YIELD_BYTES: usize = 64 * 1024;

/// Both directions of a connection, driven by one task.
#[derive(Debug)]
pub struct ByteStream {
    /// What was received. The owner removes what it has handled; spare capacity makes reads larger.
    pub input: Vec<u8>,
    /// What the next [`exchange`](Self::exchange) starts to send.
    pub output: Vec<u8>,
    socket: TcpStream,
    tls: Option<TlsSession>,
    encrypted_input: Vec<u8>,
    sending: Vec<u8>,
    sent: usize,
    moved: usize,
    reservation: Option<Reservation>,
    check: Option<NameCheck>,
    descriptor: Option<Descriptor>,
}

impl ByteStream {
    fn new(socket: TcpStream, tls: Option<TlsSession>, reservation: Option<Reservation>) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        let (input, output, encrypted_input, sending) = Default::default();
        Ok(Self {
            input,
            output,
            socket,
            tls,
            encrypted_input,
            sending,
            sent: 0,
            moved: 0,
            reservation,
            check: None,
            descriptor: None,
        })
    }

    /// Connects to `host:port`. Has no timeout of its own.
    pub async fn connect(address: &str, tls: Option<&TlsClient>) -> io::Result<Self> {
        Self::over(Resolver::system().connect(address).await?.socket, address, tls).await
    }

    /// As [`connect`](Self::connect), for the remoting protocol: it asks the server whether the host name is its own. The first
    /// response has to pass [`take_verdict`](Self::take_verdict).
    pub async fn connect_checked(address: &str, tls: Option<&TlsClient>) -> io::Result<Self> {
        let resolver = Resolver::system();
        let Dialed { socket, needs_own_name } = resolver.connect(address).await?;
        let check = NameCheck::new(&resolver, address, socket.peer_addr()?.ip());
        let mut stream = Self::over(socket, address, tls).await?;
        if let Some(check) = &check {
            check.greet(needs_own_name, &mut stream.output).map_err(io::Error::other)?;
        }
        Ok(Self { check, ..stream })
    }

    /// Whether `response` only says that the server accepts the name. It is an error if the name is another server's.
    pub fn take_verdict(&self, response: &Command<'_>) -> io::Result<bool> {
        let verdict = self.check.as_ref().and_then(|check| check.verdict(response));
        Ok(verdict.transpose().map_err(io::Error::other)?.is_some())
    }

    async fn over(socket: TcpStream, address: &str, tls: Option<&TlsClient>) -> io::Result<Self> {
        let tls = match tls {
            Some(client) => Some(TlsSession::connect(client, address, &socket).await.map_err(io::Error::other)?),
            None => None,
        };
        Self::new(socket, tls, None)
    }

    /// Waits for the first byte of an accepted connection, which shows whether it uses TLS. `may_be_plain` exempts it
    /// from `tls.server.mode=enforcing`. It counts as unauthenticated until [`trust`](Self::trust).
    pub async fn accept(socket: TcpStream, admission: &Arc<Admission>, may_be_plain: bool) -> io::Result<Self> {
        let reservation = admission.reserve(socket.peer_addr()?.ip()).map_err(io::Error::other)?;
        let mut first = [0];
        socket.peek(&mut first).await?;
        let tls = match admission.tls.accept(first[0]).await {
            Err(_) if may_be_plain && admission.tls.is_enforcing => None,
            tls => tls.map_err(io::Error::other)?,
        };
        Self::new(socket, tls, reservation)
    }

    /// Releases its share of the limits for unauthenticated connections.
    pub fn trust(&mut self) {
        self.reservation = None;
    }

    /// Takes its descriptor from the share of the `client` for which it was opened. The error says why it has to be closed.
    pub fn charge_to(&mut self, client: &Connection) -> Result<(), String> {
        self.descriptor = client.slot().map(|slot| slot.afford(Descriptor::of(&self.socket))).transpose()?;
        Ok(())
    }

    /// Whether the socket has not taken all output yet.
    pub fn is_sending(&self) -> bool {
        self.sent < self.sending.len() || !self.output.is_empty()
    }

    /// Waits until the socket is ready, then writes and reads once. Cancel safe. The end of the connection is an error.
    pub async fn exchange(&mut self) -> io::Result<()> {
        if mem::take(&mut self.moved) >= YIELD_BYTES {
            tokio::task::yield_now().await;
        }
        if self.sent == self.sending.len() {
            self.sending.clear();
            self.sent = 0;
            match &mut self.tls {
                Some(tls) => tls.encrypt(&self.output, &mut self.sending)?,
                None => mem::swap(&mut self.output, &mut self.sending),
            }
            self.output.clear();
        }
        let interest = if self.is_sending() { Interest::READABLE | Interest::WRITABLE } else { Interest::READABLE };
        // A socket that is always ready would otherwise keep the event loop to itself.
        tokio::task::coop::consume_budget().await;
        self.socket.ready(interest).await?;
        if self.is_sending() {
            self.moved = unless_blocked(self.socket.try_write(&self.sending[self.sent..]))?.unwrap_or(0);
            self.sent += self.moved;
        }
        self.read()
    }

    fn read(&mut self) -> io::Result<()> {
        let room = (self.input.capacity() - self.input.len()).max(MIN_READ_BYTES);
        self.encrypted_input.clear();
        let target = if self.tls.is_some() { &mut self.encrypted_input } else { &mut self.input };
        target.reserve(room);
        match unless_blocked(self.socket.try_read_buf(target))? {
            Some(0) => return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the other end closed the connection")),
            count => self.moved += count.unwrap_or(0),
        }
        if let Some(tls) = &mut self.tls {
            tls.decrypt(&self.encrypted_input, &mut self.input)
                .map_err(|error| io::Error::other(tls.explain(&error)))?;
        }
        Ok(())
    }

    /// Exchanges until the input has `count` bytes.
    pub async fn fill(&mut self, count: usize) -> io::Result<()> {
        while self.input.len() < count {
            self.exchange().await?;
        }
        Ok(())
    }
}

fn unless_blocked(outcome: io::Result<usize>) -> io::Result<Option<usize>> {
    match outcome {
        Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => Ok(None),
        outcome => outcome.map(Some),
    }
}
