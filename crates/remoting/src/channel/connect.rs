//! Opens a channel's connection, and runs it until it ends.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::panics::injection_point;
use rocketmq_env::sleep;
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use super::service::ChannelService;
use super::wire::Wire;
use super::{Channel, Phase};
use crate::channel_handler::{ChannelHandler, Failure, FailureKind};
use crate::connection::{Connection, Limits};
use crate::identity::{NameCheck, greet};
use crate::resolver::Dialed;
use crate::tls::TlsSession;

/// How long the peer has to read the one-way sends in the socket of a closed connection.
const MAX_LINGER: Duration = Duration::from_secs(60);

impl<H: ChannelHandler> Channel<H> {
    pub(super) async fn connect(self: Arc<Self>) {
        let shared = &self.shared;
        let started_ms = shared.now_ms();
        let connected = tokio::select! {
            connected = self.dial() => connected,
            // Closing the client fails the queue.
            () = shared.ended() => return,
            () = sleep(&shared.clock, shared.options.connect_timeout) => {
                Err(format!("no connection within {} ms", shared.options.connect_timeout.as_millis()))
            }
        };
        let (connection, check) = match connected {
            Ok(connected) => connected,
            Err(cause) => {
                let mut state = self.state.lock();
                state.phase = Phase::Idle;
                let failure = self.cannot_connect(&cause);
                self.note_health(Some(&failure));
                return self.fail_queued(&mut state, &failure, |_| true);
            }
        };
        let linger = connection.linger();
        let Some(wire) = self.open(connection, started_ms) else { return };
        self.write_queued();
        self.run(&wire, check).await;
        let Some(linger) = linger else { return };
        if wire.in_flight.lock().unconfirmed_oneway.is_none() {
            return;
        }
        tokio::select! {
            // After an error, there is nothing left to wait for.
            _ = linger.until_peer_closes() => {}
            () = shared.ended() => {}
            () = sleep(&shared.clock, MAX_LINGER) => {}
        }
    }

    pub(super) fn cannot_connect(&self, cause: &str) -> Failure {
        self.failure(FailureKind::ConnectFailed, format!("cannot connect to {}: {cause}", self.address))
    }

    /// `None` if the client was closed meanwhile.
    fn open(&self, connection: Arc<Connection>, started_ms: u64) -> Option<Arc<Wire<H::Pending>>> {
        let mut state = self.state.lock();
        let Phase::Connecting = state.phase else { return None };
        let now_ms = self.shared.now_ms();
        let wire = Arc::new(Wire::new(connection, Duration::from_millis(now_ms.saturating_sub(started_ms)), now_ms));
        wire.quiet.restart(now_ms, &*self.shared.clock);
        state.phase = Phase::Open(Arc::clone(&wire));
        Some(wire)
    }

    async fn run(self: &Arc<Self>, wire: &Arc<Wire<H::Pending>>, check: Option<NameCheck>) {
        let (accept, accepted) = oneshot::channel();
        let accept = Mutex::new(Some(accept));
        let service =
            ChannelService { channel: Arc::clone(self), wire: Arc::clone(wire), check: check.clone(), accept };
        // Responses are read however much is still to be written.
        let limits = Limits { max_outbound_bytes: usize::MAX, ..self.shared.options.limits };
        let mut run = pin!(Arc::clone(&wire.connection).run(Arc::new(service), limits));
        let Some(check) = check else { return run.await };
        let moved = async {
            match accepted.await {
                Ok(accepted) => check.moved(accepted, &self.shared.clock).await,
                Err(_refused) => std::future::pending().await,
            }
        };
        tokio::select! {
            () = &mut run => return,
            () = moved => {}
        }
        self.replace(wire, "its name leads to another address now");
        run.await;
    }

    /// Connects, including the TLS handshake if enabled. The error text follows "cannot connect to address: ".
    pub(super) async fn dial(&self) -> Result<(Arc<Connection>, Option<NameCheck>), String> {
        injection_point("connect");
        let (connection, check) = self.reach().await?;
        let wants_compression = self.shared.options.wants_compression;
        if wants_compression {
            connection.allow_compression();
        }
        let mut greeting = Vec::new();
        greet(check.as_ref(), wants_compression, &mut greeting).map_err(|error| error.to_string())?;
        connection.send(&greeting);
        Ok((connection, check))
    }

    async fn reach(&self) -> Result<(Arc<Connection>, Option<NameCheck>), String> {
        let resolver = &self.shared.options.resolver;
        if let Some(entries) = &self.shared.options.tunnel {
            let tunnel = entries.open(&self.address, resolver, &self.shared.clock).await?;
            // The entry has resolved the name, and the server has checked it.
            return Ok((self.secure(tunnel.socket, &tunnel.certified_address).await?, None));
        }
        let Dialed { socket, needs_own_name } =
            resolver.connect(&self.address).await.map_err(|error| error.to_string())?;
        let connection = self.secure(socket, &self.address).await?;
        // That name leads to no other machine, and the mock servers of users' tests expect only requests.
        if self.address.starts_with("localhost:") {
            return Ok((connection, None));
        }
        let check = NameCheck::new(resolver, &self.address, connection.peer().ip(), needs_own_name);
        Ok((connection, check))
    }

    /// Runs the TLS handshake, if enabled, with the server whose certificate has the host of `address`.
    async fn secure(&self, socket: TcpStream, address: &str) -> Result<Arc<Connection>, String> {
        limit_unsent(&socket);
        let tls = match &self.shared.options.tls {
            Some(client) => Some(TlsSession::connect(client, address, &socket).await?),
            None => None,
        };
        Connection::new(socket, tls, Arc::clone(&self.shared.clock)).map_err(|error| error.to_string())
    }
}

/// Keeps requests in the queue, where they can be overtaken or withdrawn, and not in the kernel. Bytes in flight do not
/// count, so this does not limit the rate.
#[cfg(target_os = "linux")]
fn limit_unsent(socket: &TcpStream) {
    const MAX_UNSENT_BYTES: u32 = 128 * 1024;
    // Some sandboxes lack the option. The send buffer is the limit then.
    let _ = socket2::SockRef::from(socket).set_tcp_notsent_lowat(MAX_UNSENT_BYTES);
}

/// The send buffer is the limit. A smaller one would also limit the bytes in flight.
#[cfg(not(target_os = "linux"))]
fn limit_unsent(_: &TcpStream) {}
