//! The client's end of a tunnel.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::{Clock, sleep};
use tokio::net::TcpStream;

use super::message::{Message, unexpected};
use crate::resolver::Resolver;

/// How long the first entry may stay silent. It doubles with each that does, so that a slow network gets through.
const PATIENCE: Duration = Duration::from_secs(1);
/// A single address may be a balancer's, which sends some connections to a node that has just failed, or that does
/// not allow tunnels yet.
const MIN_ATTEMPTS: usize = 5;
const IF_CLOSED: &str = "it closed the connection without a response: check that a name server runs there, and that it \
                         is neither Apache's nor of a release without tunnels";

/// The addresses through which a client opens its tunnels. It stays with one until that fails.
#[derive(Debug, Default)]
pub struct TunnelEntries {
    addresses: Mutex<Vec<String>>,
    /// Modulo the number of addresses.
    current: AtomicUsize,
}

/// An open tunnel.
pub(crate) struct Tunnel {
    pub(crate) socket: TcpStream,
    /// The `host:port` whose host the server's certificate must have.
    pub(crate) certified_address: String,
}

/// A connection to an entry that has accepted the request.
struct Entered {
    socket: TcpStream,
    advertised: Option<String>,
}

impl TunnelEntries {
    /// Replaces the entries, each `host:port`. Open tunnels stay.
    pub fn set(&self, addresses: Vec<String>) {
        *self.addresses.lock() = addresses;
    }

    /// Opens a tunnel to `address`, which is an entry or a server behind them. The caller limits the time.
    pub(crate) async fn open(
        &self,
        address: &str,
        resolver: &Arc<Resolver>,
        clock: &Arc<dyn Clock>,
    ) -> Result<Tunnel, String> {
        let all = self.addresses.lock().clone();
        let is_entry = all.iter().any(|entry| entry == address);
        let (entries, target) = if is_entry { (vec![address.to_owned()], None) } else { (all, Some(address)) };
        let first = self.current.load(Ordering::Relaxed);
        let mut patience = PATIENCE;
        let mut failure = "the tunnel has no entry".to_owned();
        for attempt in first..first + entries.len().max(MIN_ATTEMPTS) {
            let Some(entry) = attempt.checked_rem(entries.len()).map(|index| &entries[index]) else { break };
            let entered = tokio::select! {
                entered = enter(entry, target, resolver) => entered,
                () = sleep(clock, patience) => {
                    patience = patience.saturating_mul(2);
                    Err(ErrorKind::TimedOut.into())
                }
            };
            let was_entered = entered.is_ok();
            let opened = match entered {
                Ok(entered) => entered.into_tunnel(address, is_entry).await,
                Err(error) => Err(error),
            };
            let error = match opened {
                Ok(tunnel) => return Ok(tunnel),
                Err(error) => error,
            };
            failure = format!("no tunnel through {entry}: {error}");
            // Also if it cannot reach the target, because it may be the one that is cut off.
            if !is_entry {
                self.current.store(attempt + 1, Ordering::Relaxed);
            }
            // After an entry has accepted, the target is probably down, and a failover must not wait for each to find
            // that out.
            if was_entered {
                break;
            }
        }
        Err(failure)
    }
}

async fn enter(entry: &str, target: Option<&str>, resolver: &Arc<Resolver>) -> io::Result<Entered> {
    let socket = resolver.connect(entry).await?.socket;
    match (Message::Open { target: target.map(str::to_owned) }).begin(&socket, IF_CLOSED).await? {
        Message::Entered { advertised } => Ok(Entered { socket, advertised }),
        _ => Err(unexpected()),
    }
}

impl Entered {
    async fn into_tunnel(self, address: &str, is_entry: bool) -> io::Result<Tunnel> {
        let Self { socket, advertised } = self;
        Message::expect_opened(&socket).await?;
        // No certificate has the name of a forwarded port. Across a network, the entry must not choose the name that it
        // is checked by.
        let is_forwarded_port = is_entry && socket.peer_addr()?.ip().to_canonical().is_loopback();
        let certified_address = match advertised {
            Some(advertised) if is_forwarded_port => advertised,
            _ => address.to_owned(),
        };
        Ok(Tunnel { socket, certified_address })
    }
}
