//! The messages that open a tunnel: a mark, a length of two bytes, and JSON.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;

use super::copy::write_all;

/// Neither a frame nor TLS starts with this byte. A server that knows no tunnels sees an invalid length, and closes the
/// connection.
pub(crate) const MARK: u8 = 0xF7;
const MAX_BYTES: u16 = 4096;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Message {
    /// Without a target, the client wants the name server that it has reached.
    Open {
        target: Option<String>,
    },
    /// The entry is alive, however long the target may take.
    Entered {
        advertised: Option<String>,
    },
    Relay {
        target: String,
    },
    Challenge {
        nonce: String,
        /// Whether the target is a broker in this server's process. 0.6.0 does not say.
        #[serde(default)]
        has_broker: Option<bool>,
    },
    /// The proofs are those of [`origin_statement`].
    Origin {
        client: SocketAddr,
        proofs: Vec<Vec<u8>>,
    },
    Opened,
    /// In place of any response.
    Refused {
        cause: String,
    },
}

pub(crate) fn origin_statement(nonce: &str, target: &str, client: SocketAddr) -> String {
    format!("tunnel from {client} to {target:?} for {nonce:?}")
}

impl Message {
    pub(crate) async fn write(&self, stream: &TcpStream) -> io::Result<()> {
        let json = serde_json::to_vec(self)?;
        let length = u16::try_from(json.len()).map_err(|_error| too_long())?;
        write_all(stream, &[&[MARK][..], &length.to_be_bytes(), &json].concat()).await
    }

    /// Leaves all that follows the message in the socket.
    pub(crate) async fn read(stream: &TcpStream) -> io::Result<Self> {
        let mut head = [0; 3];
        read_exact(stream, &mut head).await?;
        let [MARK, high, low] = head else { return Err(unexpected()) };
        let length = u16::from_be_bytes([high, low]);
        if length > MAX_BYTES {
            return Err(too_long());
        }
        let mut json = vec![0; length.into()];
        read_exact(stream, &mut json).await?;
        serde_json::from_slice(&json).map_err(|_error| unexpected())
    }

    /// Reads a response. A refusal is an error of the kind [`ErrorKind::PermissionDenied`].
    pub(crate) async fn read_response(stream: &TcpStream) -> io::Result<Self> {
        match Self::read(stream).await? {
            Self::Refused { cause } => Err(io::Error::new(ErrorKind::PermissionDenied, cause)),
            response => Ok(response),
        }
    }

    /// Sends the first message of a connection. If the peer hangs up, the error is `if_closed`.
    pub(crate) async fn begin(&self, stream: &TcpStream, if_closed: &str) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        self.write(stream).await?;
        Self::read_response(stream).await.map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => io::Error::other(if_closed),
            _ => error,
        })
    }

    pub(crate) async fn expect_opened(stream: &TcpStream) -> io::Result<()> {
        match Self::read_response(stream).await? {
            Self::Opened => Ok(()),
            _ => Err(unexpected()),
        }
    }
}

pub(crate) fn unexpected() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "it does not follow the protocol of tunnels")
}

fn too_long() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("a message that opens a tunnel may have {MAX_BYTES} bytes"))
}

async fn read_exact(stream: &TcpStream, mut rest: &mut [u8]) -> io::Result<()> {
    while !rest.is_empty() {
        stream.readable().await?;
        match stream.try_read(rest) {
            Ok(0) => return Err(io::Error::new(ErrorKind::UnexpectedEof, "it closed the connection")),
            Ok(count) => rest = &mut rest[count..],
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
