//! The read side of a connection.

use std::fmt::Display;
use std::io;

use rocketmq_codec::compression::wire::{self, Inflater};
use rocketmq_codec::frame_length;
use tokio::net::TcpStream;

use crate::close::{CloseKind, CloseReason};

/// Bytes requested per socket read.
const READ_BYTES: usize = 128 * 1024;
/// A buffer that grew beyond this for one large frame is freed once it is empty.
pub(crate) const KEEP_BYTES: usize = 1024 * 1024;
/// The close reason when the peer closed the connection.
pub(crate) const PEER_CLOSED: &str = "the peer closed the connection";

/// The read side's buffer: bytes read, of which a prefix is consumed.
#[derive(Default)]
pub(crate) struct Input {
    bytes: Vec<u8>,
    consumed: usize,
    /// Ciphertext buffer, reused between reads; TLS only.
    cipher: Vec<u8>,
    /// Set once the peer compresses. What is read then passes through it.
    inflater: Option<Inflater>,
    /// The peer has sent TLS `close_notify`.
    pub(crate) ended: bool,
}

impl Input {
    /// What was read and not consumed.
    pub(crate) fn unread(&self) -> &[u8] {
        self.bytes.get(self.consumed..).unwrap_or_default()
    }

    /// The bytes that count against a limit: those in the buffer, or what it has grown by, because that memory stays in use.
    pub(crate) fn footprint(&self) -> usize {
        self.bytes.len().max((self.bytes.capacity() / 2).saturating_sub(READ_BYTES)) + self.compressed_bytes()
    }

    /// If the unread bytes begin with the mark of compression, takes all that follows for blocks, and returns true.
    pub(crate) fn start_inflating(&mut self) -> bool {
        let (None, Some(blocks)) = (&self.inflater, self.unread().strip_prefix(&wire::MARK)) else { return false };
        let mut inflater = Inflater::default();
        inflater.received().extend_from_slice(blocks);
        self.inflater = Some(inflater);
        self.consume(self.unread().len());
        true
    }

    /// What was read and is not inflated yet.
    pub(crate) fn compressed_bytes(&self) -> usize {
        self.inflater.as_ref().map_or(0, Inflater::waiting_bytes)
    }

    /// Whether [`inflate`](Self::inflate) has to come before the next read.
    pub(crate) fn has_block(&self) -> bool {
        self.inflater.as_ref().is_some_and(Inflater::has_block)
    }

    /// Inflates about as much as one read brings, so that the limits of a plain connection hold for this one too.
    pub(crate) fn inflate(&mut self, max_frame_bytes: usize) -> Result<(), CloseReason> {
        self.make_room(max_frame_bytes)?;
        self.inflate_received()
    }

    fn inflate_received(&mut self) -> Result<(), CloseReason> {
        let Some(inflater) = &mut self.inflater else { return Ok(()) };
        inflater.inflate(READ_BYTES, &mut self.bytes).map_err(malformed)
    }

    /// Marks the first `count` unread bytes as consumed.
    pub(crate) fn consume(&mut self, count: usize) {
        self.consumed += count;
        if self.consumed == self.bytes.len() {
            self.consumed = 0;
            self.bytes.clear();
            if self.bytes.capacity() > KEEP_BYTES {
                self.bytes = Vec::new();
            }
        }
    }

    /// One read. `Ok(false)`: no data was available. The buffer grows with what has arrived, not with what a frame
    /// announces, so that an announced length alone costs no memory.
    pub(crate) fn read(&mut self, stream: &TcpStream, max_frame_bytes: usize) -> Result<bool, CloseReason> {
        self.make_room(max_frame_bytes)?;
        let target = self.inflater.as_mut().map_or(&mut self.bytes, Inflater::received);
        target.reserve(READ_BYTES);
        let has_read = read_some(stream, target)?;
        self.inflate_received()?;
        Ok(has_read)
    }

    /// The same through TLS: `decrypt` appends the plaintext of the bytes read, and returns whether the peer closed the
    /// session.
    pub(crate) fn read_encrypted(
        &mut self,
        stream: &TcpStream,
        max_frame_bytes: usize,
        decrypt: impl FnOnce(&[u8], &mut Vec<u8>) -> Result<bool, CloseReason>,
    ) -> Result<bool, CloseReason> {
        self.make_room(max_frame_bytes)?;
        self.cipher.clear();
        self.cipher.reserve(READ_BYTES);
        if !read_some(stream, &mut self.cipher)? {
            return Ok(false);
        }
        let target = self.inflater.as_mut().map_or(&mut self.bytes, Inflater::received);
        let before = target.len();
        self.ended = decrypt(&self.cipher, target)?;
        let has_read = target.len() > before || self.ended;
        self.inflate_received()?;
        Ok(has_read)
    }

    /// Makes room for one read.
    fn make_room(&mut self, max_frame_bytes: usize) -> Result<(), CloseReason> {
        // Refuses a hostile length before the buffer is made larger for it.
        frame_length(self.unread(), max_frame_bytes).map_err(malformed)?;
        if self.consumed > 0 && self.bytes.capacity() - self.bytes.len() < READ_BYTES {
            self.bytes.drain(..self.consumed);
            self.consumed = 0;
        }
        self.bytes.reserve(READ_BYTES);
        Ok(())
    }
}

pub(crate) fn malformed(error: impl Display) -> CloseReason {
    CloseKind::MalformedFrame.because(format!("malformed frame: {error}"))
}

/// One read into the spare capacity of `into`. `Ok(false)`: no data was available.
fn read_some(stream: &TcpStream, into: &mut Vec<u8>) -> Result<bool, CloseReason> {
    match stream.try_read_buf(into) {
        Ok(0) => Err(CloseKind::Normal.because(PEER_CLOSED)),
        Ok(_) => Ok(true),
        Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => Ok(false),
        Err(error) => Err(CloseKind::IoError.because(format!("read failed: {error}"))),
    }
}
