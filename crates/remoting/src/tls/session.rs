//! One connection's TLS encryption and decryption. The caller owns the socket.

use std::io::{self, BufRead, Read, Write};
use std::sync::Arc;

use rustls::{ClientConnection, Connection, Error, ProtocolVersion, ServerConfig, ServerConnection};
use tokio::net::TcpStream;

use super::client::TlsClient;
use super::explain::{explain, explain_to_server};

/// Bytes that are encrypted at a time: four full records. rustls allocates each record, and the memory of so few is
/// reused while it is still in the CPU's cache.
const STEP_BYTES: usize = 64 * 1024;

/// A client's session after its handshake, or a server's, whose handshake advances with [`TlsSession::decrypt`].
#[derive(Debug)]
pub(crate) struct TlsSession {
    connection: Connection,
}

impl TlsSession {
    /// Performs the handshake with the server at `address` over `stream`. The error text follows "cannot connect to
    /// address: ". Bytes that the server sends after its part of the handshake stay buffered until the next read; in
    /// this protocol the server never sends first.
    pub(crate) async fn connect(client: &TlsClient, address: &str, stream: &TcpStream) -> Result<Self, String> {
        let name = client.server_name(address).map_err(|error| error.to_string())?;
        let connection = ClientConnection::new(client.config().await, name);
        let mut connection = Connection::from(connection.map_err(|error| explain(&error))?);
        // Ciphertext is drained immediately, so a limit would only make large frames fail.
        connection.set_buffer_limit(None);
        loop {
            while connection.wants_write() {
                match connection.write_tls(&mut Socket(stream)) {
                    Ok(_) => {}
                    Err(error) if would_block(&error) => ready(stream.writable().await)?,
                    Err(error) => return Err(last_words(&mut connection, stream).unwrap_or_else(|| lost(&error))),
                }
            }
            if !connection.is_handshaking() {
                return Ok(Self { connection });
            }
            match connection.read_tls(&mut Socket(stream)) {
                Ok(0) => {
                    return Err(
                        "it closed the connection in the TLS handshake, perhaps because it does not speak TLS \
                         on this port"
                            .to_owned(),
                    );
                }
                Ok(_) => {
                    if let Err(error) = connection.process_new_packets() {
                        // Send the alert. If it is lost, the peer still sees the connection close.
                        let _ = connection.write_tls(&mut Socket(stream));
                        return Err(explain(&error));
                    }
                }
                Err(error) if would_block(&error) => ready(stream.readable().await)?,
                Err(error) => return Err(lost(&error)),
            }
        }
    }

    /// The session of an accepted connection.
    pub(super) fn accept(config: Arc<ServerConfig>) -> Result<Self, String> {
        let mut connection = ServerConnection::new(config).map_err(|error| explain_to_server(&error))?;
        connection.set_buffer_limit(None);
        Ok(Self { connection: connection.into() })
    }

    pub(crate) fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// The `tls-exporter` value of RFC 9266. Before TLS 1.3, a peer in the middle may give two sessions the same one.
    pub(crate) fn channel_binding(&self) -> Option<[u8; 32]> {
        if self.connection.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
            return None;
        }
        self.connection.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None).ok()
    }

    /// Whether the session has records of its own to send, such as its part of the handshake.
    pub(crate) fn has_output(&self) -> bool {
        self.connection.wants_write()
    }

    /// An error of [`TlsSession::decrypt`], for the operator of this end.
    pub(crate) fn explain(&self, error: &Error) -> String {
        explain_for(&self.connection, error)
    }

    /// Appends `plain` to `out`, encrypted.
    pub(crate) fn encrypt(&mut self, plain: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        self.encrypt_parts([plain, &[]], out)
    }

    /// The same for bytes that lie in two places. They share their records.
    pub(crate) fn encrypt_parts(&mut self, [mut first, mut second]: [&[u8]; 2], out: &mut Vec<u8>) -> io::Result<()> {
        loop {
            let of_first = first.len().min(STEP_BYTES);
            let of_second = second.len().min(STEP_BYTES - of_first);
            let step = [&first[..of_first], &second[..of_second]].map(io::IoSlice::new);
            // The session has no limit on its buffer, so it takes everything.
            if self.connection.writer().write_vectored(&step)? < of_first + of_second {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.take_output(out)?;
            (first, second) = (&first[of_first..], &second[of_second..]);
            if first.is_empty() && second.is_empty() {
                return Ok(());
            }
        }
    }

    /// Appends to `out` all that is to be sent.
    fn take_output(&mut self, out: &mut Vec<u8>) -> io::Result<()> {
        while self.connection.wants_write() {
            self.connection.write_tls(out)?;
        }
        Ok(())
    }

    /// Decrypts the next received bytes, `cipher`, and appends them to `plain`. Partial records are kept for the next
    /// call. Returns true if the peer sent `close_notify`.
    pub(crate) fn decrypt(&mut self, mut cipher: &[u8], plain: &mut Vec<u8>) -> Result<bool, Error> {
        let mut ended = false;
        while !cipher.is_empty() && !ended {
            // Cannot fail: a slice is read, and no decrypted bytes are left waiting.
            self.connection.read_tls(&mut cipher).map_err(|error| Error::General(error.to_string()))?;
            let state = self.connection.process_new_packets()?;
            ended = state.peer_has_closed();
            let (end, mut reader) = (plain.len() + state.plaintext_bytes_to_read(), self.connection.reader());
            while plain.len() < end {
                let chunk = reader.fill_buf().map_err(|error| Error::General(error.to_string()))?;
                plain.extend_from_slice(chunk);
                let bytes = chunk.len();
                reader.consume(bytes);
            }
        }
        Ok(ended)
    }

    /// The peer's reason for closing, if it sent an alert before our write failed.
    pub(crate) fn last_words(&mut self, stream: &TcpStream) -> Option<String> {
        last_words(&mut self.connection, stream)
    }

    /// Appends `close_notify` to `out`.
    pub(crate) fn end(&mut self, out: &mut Vec<u8>) -> io::Result<()> {
        self.connection.send_close_notify();
        self.take_output(out)
    }
}

fn explain_for(connection: &Connection, error: &Error) -> String {
    match connection {
        Connection::Client(_) => explain(error),
        Connection::Server(_) => explain_to_server(error),
    }
}

fn last_words(connection: &mut Connection, stream: &TcpStream) -> Option<String> {
    while connection.read_tls(&mut Socket(stream)).is_ok_and(|bytes| bytes > 0) {
        if let Err(error) = connection.process_new_packets() {
            return Some(explain_for(connection, &error));
        }
    }
    None
}

/// Adapts a socket to the I/O traits that rustls needs.
struct Socket<'a>(&'a TcpStream);

impl Read for Socket<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(into)
    }
}

impl Write for Socket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn would_block(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted)
}

fn ready(ready: io::Result<()>) -> Result<(), String> {
    ready.map_err(|error| lost(&error))
}

fn lost(error: &io::Error) -> String {
    format!("the connection broke in the TLS handshake: {error}")
}
