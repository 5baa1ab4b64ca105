//! A TCP connection, with or without TLS and compression, for a protocol with frames of its own.

use std::sync::Arc;
use std::{io, mem};

use rocketmq_codec::Command;
use rocketmq_codec::compression::wire::{self, Inflater};
use rocketmq_env::Descriptor;
use tokio::io::Interest;
use tokio::net::TcpStream;

use crate::admission::{Admission, Reservation};
use crate::connection::Connection;
use crate::identity::{NameCheck, greet, is_verdict};
use crate::resolver::{Dialed, Resolver};
use crate::tls::{TlsClient, TlsSession};

const MIN_READ_BYTES: usize = 16 * 1024;
/// A stream yields to the other tasks of its event loop after transferring this many bytes.
const YIELD_BYTES: usize = 64 * 1024;

/// Whether what arrives is compressed.
#[derive(Debug)]
enum Inbound {
    Plain,
    /// This end has asked for that, and the first bytes will tell.
    Undecided(Inflater),
    Compressed(Inflater),
}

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
    inbound: Inbound,
    /// The blocks that the output becomes, once that is compressed.
    blocks: Option<Vec<u8>>,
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
            inbound: Inbound::Plain,
            blocks: None,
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

    /// As [`connect`](Self::connect), for the remoting protocol: it asks the server whether the host name is its own,
    /// and for compression. The first response has to pass [`take_verdict`](Self::take_verdict).
    pub async fn connect_checked(address: &str, tls: Option<&TlsClient>, wants_compression: bool) -> io::Result<Self> {
        let resolver = Resolver::system();
        let Dialed { socket, needs_own_name } = resolver.connect(address).await?;
        let check = NameCheck::new(&resolver, address, socket.peer_addr()?.ip(), needs_own_name);
        let mut stream = Self::over(socket, address, tls).await?;
        greet(check.as_ref(), wants_compression, &mut stream.output).map_err(io::Error::other)?;
        if wants_compression {
            stream.allow_compression();
        }
        Ok(Self { check, ..stream })
    }

    /// Whether `response` is only that to the greeting. It is an error if the name is another server's.
    pub fn take_verdict(&self, response: &Command<'_>) -> io::Result<bool> {
        let verdict = self.check.as_ref().and_then(|check| check.verdict(response));
        verdict.transpose().map_err(io::Error::other)?;
        Ok(is_verdict(response))
    }

    /// Lets the peer compress all that it sends. Nothing may have been read yet.
    pub fn allow_compression(&mut self) {
        self.inbound = Inbound::Undecided(Inflater::default());
    }

    /// Whether the peer has begun to compress.
    pub fn is_input_compressed(&self) -> bool {
        matches!(self.inbound, Inbound::Compressed(_))
    }

    /// Compresses the output from here on. The peer must have allowed that.
    pub fn start_compression(&mut self) {
        self.blocks.get_or_insert_with(|| wire::MARK.to_vec());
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
            self.take_output()?;
        }
        let interest = if self.is_sending() { Interest::READABLE | Interest::WRITABLE } else { Interest::READABLE };
        // A socket that is always ready would otherwise keep the event loop to itself.
        tokio::task::coop::consume_budget().await;
        let has_block = matches!(&self.inbound, Inbound::Compressed(inflater) if inflater.has_block());
        if !has_block {
            self.socket.ready(interest).await?;
        }
        if self.is_sending() {
            let written = unless_blocked(self.socket.try_write(&self.sending[self.sent..]))?.unwrap_or(0);
            self.sent += written;
            self.moved += written;
        }
        let room = (self.input.capacity() - self.input.len()).max(MIN_READ_BYTES);
        if !has_block {
            self.read(room)?;
        }
        self.inflate(room)
    }

    /// Makes the output the bytes that are being sent.
    fn take_output(&mut self) -> io::Result<()> {
        self.sending.clear();
        self.sent = 0;
        let mut bytes = &mut self.output;
        if let Some(blocks) = &mut self.blocks {
            self.moved += wire::compress(bytes, blocks);
            bytes.clear();
            bytes = blocks;
        }
        match &mut self.tls {
            Some(tls) => tls.encrypt(bytes, &mut self.sending)?,
            None => mem::swap(bytes, &mut self.sending),
        }
        bytes.clear();
        Ok(())
    }

    /// Moves about `room` bytes to the input, if the peer may compress.
    fn inflate(&mut self, room: usize) -> io::Result<()> {
        if let Inbound::Undecided(inflater) = &mut self.inbound {
            let received = inflater.received();
            if received.starts_with(&wire::MARK) {
                received.drain(..wire::MARK.len());
                self.inbound = Inbound::Compressed(mem::take(inflater));
            } else if !wire::MARK.starts_with(received) {
                self.input.append(received);
                self.inbound = Inbound::Plain;
            }
        }
        let Inbound::Compressed(inflater) = &mut self.inbound else { return Ok(()) };
        let before = self.input.len();
        // Without the block by which it may exceed that, each call would enlarge the input, and so the next call.
        let enough_bytes = room.saturating_sub(wire::MAX_BLOCK_BYTES).max(1);
        inflater.inflate(enough_bytes, &mut self.input).map_err(io::Error::other)?;
        self.moved += self.input.len() - before;
        Ok(())
    }

    fn read(&mut self, room: usize) -> io::Result<()> {
        let received = match &mut self.inbound {
            Inbound::Plain => &mut self.input,
            Inbound::Undecided(inflater) | Inbound::Compressed(inflater) => inflater.received(),
        };
        self.encrypted_input.clear();
        let target = if self.tls.is_some() { &mut self.encrypted_input } else { &mut *received };
        target.reserve(room);
        match unless_blocked(self.socket.try_read_buf(target))? {
            Some(0) => return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the other end closed the connection")),
            count => self.moved += count.unwrap_or(0),
        }
        if let Some(tls) = &mut self.tls {
            tls.decrypt(&self.encrypted_input, received).map_err(|error| io::Error::other(tls.explain(&error)))?;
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
