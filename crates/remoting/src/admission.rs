//! Which connections a server admits: its TLS, and the limits for peers that have not authenticated.

use std::collections::HashMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_auth::{AuditKind, AuditLine, AuditLog, NodeProofs, PreAuthLimits, SecurityConfig, SecurityError};
use rocketmq_env::Fs;

use crate::tls::{Expiries, TlsServer};

/// Shared by all ports of a server, see [`Server::start`](crate::Server::start).
pub struct Admission {
    pub(crate) tls: TlsServer,
    pub(crate) limits: PreAuthLimits,
    pub(crate) requires_authentication: bool,
    pub(crate) node_proofs: NodeProofs,
    usage: Mutex<HashMap<IpAddr, Usage>>,
    audit: Arc<AuditLog>,
}

/// What the unauthenticated connections of one address hold.
#[derive(Default)]
struct Usage {
    connections: usize,
    bytes: usize,
}

impl Admission {
    /// Loads the certificates. With `requires_authentication`, the limits apply to a connection until the service calls
    /// [`Connection::raise_trust`](crate::Connection::raise_trust). Otherwise they apply until the end of the handshake where TLS
    /// is enforced; an open server limits only the time of a handshake.
    pub fn new(
        config: &SecurityConfig,
        requires_authentication: bool,
        fs: &Arc<dyn Fs>,
        audit: &Arc<AuditLog>,
    ) -> Result<Arc<Self>, SecurityError> {
        let tls = TlsServer::new(&config.tls, fs, audit)?;
        Ok(Arc::new(Self {
            tls,
            limits: config.limits,
            requires_authentication,
            node_proofs: NodeProofs::new(config),
            usage: Mutex::default(),
            audit: Arc::clone(audit),
        }))
    }

    /// Loads its certificate files if they have changed, as a new connection does.
    pub async fn reload(&self) {
        self.tls.reload().await;
    }

    /// When the certificates that it has loaded expire.
    pub fn expiries(&self) -> Expiries {
        self.tls.expiries()
    }

    pub(crate) fn is_restricted(&self) -> bool {
        self.requires_authentication || self.tls.is_enforcing
    }

    /// Counts a new connection against its address. The error says why it is refused.
    pub(crate) fn reserve(self: &Arc<Self>, address: IpAddr) -> Result<Option<Reservation>, String> {
        if !self.is_restricted() {
            return Ok(None);
        }
        let mut all = self.usage.lock();
        let usage = all.entry(address).or_default();
        if usage.connections >= self.limits.connections_per_address {
            return Err(format!(
                "its address has reached maxUnauthenticatedConnectionsPerAddress ({})",
                usage.connections
            ));
        }
        usage.connections += 1;
        Ok(Some(Reservation { admission: Arc::clone(self), address, bytes: 0 }))
    }

    pub(crate) fn log_refusal(&self, peer: SocketAddr, cause: &str) {
        self.audit.record(AuditKind::Refusal, || {
            AuditLine::new("connect", format!("refused the connection from {peer}: {cause}"))
        });
    }
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admission").field("limits", &self.limits).finish_non_exhaustive()
    }
}

/// One connection's share of its address's limits, released when it is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    admission: Arc<Admission>,
    address: IpAddr,
    bytes: usize,
}

impl Reservation {
    /// Counts a connection that buffers nothing yet against another address. The error says why it is refused.
    pub(crate) fn move_to(&mut self, address: IpAddr) -> Result<(), String> {
        if address != self.address
            && let Some(moved) = self.admission.reserve(address)?
        {
            *self = moved;
        }
        Ok(())
    }

    /// Records how many bytes the connection buffers now. The error says why it has to be closed.
    pub(crate) fn resize(&mut self, bytes: usize) -> Result<(), String> {
        if bytes == self.bytes {
            return Ok(());
        }
        let limit = self.admission.limits.bytes_per_address;
        let mut all = self.admission.usage.lock();
        let usage = all.entry(self.address).or_default();
        let total = usage.bytes - self.bytes + bytes;
        if total > limit {
            return Err(format!("its address has reached maxUnauthenticatedBytesPerAddress ({limit})"));
        }
        (usage.bytes, self.bytes) = (total, bytes);
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut all = self.admission.usage.lock();
        let usage = all.entry(self.address).or_default();
        usage.connections -= 1;
        usage.bytes -= self.bytes;
        if usage.connections == 0 {
            all.remove(&self.address);
        }
    }
}
