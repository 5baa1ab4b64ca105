//! A connection for HTTP/2, under the same TLS settings and limits as the remoting ports.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use rocketmq_env::{Clock, Descriptor, sleep};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::admission::{Admission, Reservation};
use crate::http2_authority::AuthorityMask;
use crate::pool::Slot;
use crate::resolver::Resolver;
use crate::tls::{TlsClient, explain_to_server};

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// A plain connection, or one with TLS after its handshake.
pub struct Http2Stream {
    socket: Box<dyn Socket>,
    pre_auth: Option<PreAuth>,
    /// Of an accepted connection.
    authority: Option<AuthorityMask>,
    /// Of an outgoing connection.
    _descriptor: Option<Descriptor>,
}

/// Until a connection has authenticated, all that it has sent counts as buffered: HTTP/2 may hold that much.
struct PreAuth {
    reservation: Reservation,
    bytes: usize,
    is_authenticated: Arc<AtomicBool>,
    admission: Arc<Admission>,
    peer: SocketAddr,
}

impl Http2Stream {
    /// Admits a connection and runs `serve` on it. `serve` sets `is_authenticated` when a request has a valid signature; until then
    /// the limits for unauthenticated connections apply. Refusals go to the audit log, and return `None`.
    pub async fn admit<F: Future>(
        socket: TcpStream,
        admission: &Arc<Admission>,
        clock: &Arc<dyn Clock>,
        is_authenticated: &Arc<AtomicBool>,
        serve: impl FnOnce(Self) -> F,
    ) -> Option<F::Output> {
        let peer = socket.peer_addr().ok()?;
        socket.set_nodelay(true).ok()?;
        let served = async {
            let reservation = admission.reserve(peer.ip())?;
            let Some(socket) = negotiate(socket, admission, clock).await? else { return Ok(None) };
            if !admission.requires_authentication {
                is_authenticated.store(true, Ordering::Relaxed);
            }
            let pre_auth = reservation.map(|reservation| PreAuth {
                reservation,
                bytes: 0,
                is_authenticated: Arc::clone(is_authenticated),
                admission: Arc::clone(admission),
                peer,
            });
            Ok(Some(serve(Self { socket, pre_auth, authority: Some(AuthorityMask::new()), _descriptor: None }).await))
        };
        let deadline = async {
            if admission.is_restricted() {
                sleep(clock, admission.limits.timeout).await;
                if !is_authenticated.load(Ordering::Relaxed) {
                    return "it did not authenticate within unauthenticatedTimeoutMillis".to_owned();
                }
            }
            match std::future::pending::<Infallible>().await {}
        };
        let outcome: Result<_, String> = tokio::select! {
            biased;
            served = served => served,
            cause = deadline => Err(cause),
        };
        outcome.inspect_err(|cause| admission.log_refusal(peer, cause)).ok()?
    }

    /// Connects to `host:port`, if the share of the `client` for which it does so has a descriptor. Has no timeout of its own.
    pub async fn connect(address: &str, tls: Option<&TlsClient>, client: &Slot) -> io::Result<Self> {
        let socket = Resolver::system().connect(address).await?.socket;
        let descriptor = client.afford(Descriptor::of(&socket)).map_err(io::Error::other)?;
        socket.set_nodelay(true)?;
        let socket: Box<dyn Socket> = match tls {
            Some(client) => {
                let name = client.server_name(address).map_err(io::Error::other)?;
                Box::new(TlsConnector::from(client.config().await).connect(name, socket).await?)
            }
            None => Box::new(socket),
        };
        Ok(Self { socket, pre_auth: None, authority: None, _descriptor: Some(descriptor) })
    }

    fn count(&mut self, bytes: usize) -> io::Result<()> {
        self.pre_auth.take_if(|pre_auth| pre_auth.is_authenticated.load(Ordering::Relaxed));
        let Some(pre_auth) = &mut self.pre_auth else { return Ok(()) };
        pre_auth.bytes += bytes;
        pre_auth.reservation.resize(pre_auth.bytes).map_err(|cause| {
            pre_auth.admission.log_refusal(pre_auth.peer, &cause);
            io::Error::other(cause)
        })
    }
}

/// Distinguishes TLS from plain HTTP/2 by the first byte. `None` if the peer has gone; the error says why it is
/// refused.
async fn negotiate(
    socket: TcpStream,
    admission: &Admission,
    clock: &Arc<dyn Clock>,
) -> Result<Option<Box<dyn Socket>>, String> {
    let mut first = [0];
    if !matches!(socket.peek(&mut first).await, Ok(1)) {
        return Ok(None);
    }
    let Some(config) = admission.tls.config_for(first[0]).await? else { return Ok(Some(Box::new(socket))) };
    let mut config = ServerConfig::clone(&config);
    config.alpn_protocols = vec![b"h2".to_vec()];
    tokio::select! {
        accepted = TlsAcceptor::from(Arc::new(config)).accept(socket) => match accepted {
            Ok(socket) => Ok(Some(Box::new(socket))),
            Err(error) => match error.get_ref().and_then(|cause| cause.downcast_ref()) {
                Some(cause) => Err(explain_to_server(cause)),
                None => Ok(None),
            },
        },
        () = sleep(clock, admission.limits.handshake_timeout) => {
            Err("its TLS handshake exceeded tlsHandshakeTimeoutMillis".to_owned())
        }
    }
}

impl AsyncRead for Http2Stream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(context, into))?;
        if let Some(authority) = &mut self.authority {
            authority.apply(&mut into.filled_mut()[before..]);
        }
        Poll::Ready(self.count(into.filled().len() - before))
    }
}

impl AsyncWrite for Http2Stream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        // The response to the first authenticated request releases the reservation.
        self.count(0)?;
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
