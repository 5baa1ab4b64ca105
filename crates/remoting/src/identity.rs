//! Whom a connection has reached. A name can lead to another server for a while, as when pods have swapped their addresses.
//!
//! The first frame of a connection to a host name has that name, and the server responds with a verdict. Requests follow without
//! waiting, because a server that refuses the name serves none of them. The frame is flagged as a response: Apache's servers and
//! earlier releases drop one that matches no request, and ask for no credentials.
//!
//! The same frame asks for compression, without a name if it has none to check. A server that agrees begins to
//! compress.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::{Command, FrameError, FrameWriter, Head, SerializeType, response_code};
use rocketmq_env::{Clock, sleep};

use crate::resolver::{REFRESH_INTERVAL, Resolver, name_in};

/// No request has a negative one.
const OPAQUE: i32 = -1;
const DIALED: &str = "dialedHost";
const NEEDS_OWN_NAME: &str = "needsOwnName";
const COMPRESSION: &str = "compression";
const LZ4: &str = "lz4";
const IS_OWN_NAME: &str = "isOwnName";
const PEERS: &str = "peerHosts";
const MAX_PEERS: usize = 64;
/// A DNS cache that was outdated when a connection was opened has expired after this time.
const DOUBT_LASTS: Duration = Duration::from_secs(300);
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The names that a server knows.
#[derive(Debug, Clone, Default)]
pub struct Identity {
    /// The host under which it is advertised, if there is one.
    pub host: Option<String>,
    /// `host:port` of the controllers of its cluster.
    pub peers: Vec<String>,
}

impl Identity {
    /// Whether `name` is certainly another machine's: two controllers with one port cannot share an address.
    pub(crate) fn is_of_peer(&self, name: &str) -> bool {
        let Some(own) = self.host.as_deref().filter(|own| !own.eq_ignore_ascii_case(name)) else { return false };
        let ports_of = |wanted: &str| -> Vec<&str> {
            let entries = self.peers.iter().filter_map(|peer| peer.rsplit_once(':'));
            entries.filter(|(host, _)| host.eq_ignore_ascii_case(wanted)).map(|(_, port)| port).collect()
        };
        let own_ports = ports_of(own);
        ports_of(name).iter().any(|port| own_ports.contains(port))
    }

    /// Appends the verdict on a greeting, and returns whether the connection is to be served.
    pub(crate) fn judge(&self, greeting: &Command<'_>, out: &mut Vec<u8>) -> Result<bool, FrameError> {
        let name = greeting.ext.get(DIALED).unwrap_or_default();
        let is_own = self.host.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(name));
        let is_other = !is_own && (greeting.ext.get(NEEDS_OWN_NAME).is_some() || self.is_of_peer(name));
        let other = if is_other { self.host.as_deref() } else { None };
        let code = if other.is_some() { response_code::SYSTEM_ERROR } else { response_code::SUCCESS };
        let mut frame =
            FrameWriter::begin(out, SerializeType::Json, Head { remark: other, ..Head::response(code, OPAQUE) });
        frame.ext_bool(IS_OWN_NAME, is_own);
        let peers: Vec<_> = self.peers.iter().filter_map(|peer| Some(name_in(peer)?.0)).collect();
        frame.ext_str(PEERS, &peers.join(";"));
        frame.finish()?;
        Ok(other.is_none())
    }
}

pub(crate) fn is_greeting(command: &Command<'_>) -> bool {
    command.is_response() && command.opaque == OPAQUE && command.ext.get(DIALED).is_some()
}

pub(crate) fn asks_for_compression(greeting: &Command<'_>) -> bool {
    greeting.ext.get(COMPRESSION) == Some(LZ4)
}

/// Appends the first frame of a connection, if it has anything to say.
pub(crate) fn greet(check: Option<&NameCheck>, wants_compression: bool, out: &mut Vec<u8>) -> Result<(), FrameError> {
    if check.is_none() && !wants_compression {
        return Ok(());
    }
    let mut frame = FrameWriter::begin(out, SerializeType::Json, Head::response(response_code::SUCCESS, OPAQUE));
    frame.ext_str(DIALED, check.map_or("", |check| &check.name));
    if check.is_some_and(|check| check.needs_own_name) {
        frame.ext_bool(NEEDS_OWN_NAME, true);
    }
    if wants_compression {
        frame.ext_str(COMPRESSION, LZ4);
    }
    frame.finish()
}

/// Whether a frame is the response to a greeting.
pub(crate) fn is_verdict(response: &Command<'_>) -> bool {
    response.opaque == OPAQUE && response.ext.get(IS_OWN_NAME).is_some()
}

/// The check of one outgoing connection to a host name.
#[derive(Debug, Clone)]
pub(crate) struct NameCheck {
    resolver: Arc<Resolver>,
    name: String,
    port: u16,
    reached: IpAddr,
    needs_own_name: bool,
}

/// The verdict of a server that serves the connection.
#[derive(Debug)]
pub(crate) struct Accepted {
    /// Otherwise the name is an alias or a load balancer's, or leads to the wrong server.
    is_own_name: bool,
    peers: Vec<String>,
}

impl NameCheck {
    /// `None` if `address` has no host name.
    pub(crate) fn new(resolver: &Arc<Resolver>, address: &str, reached: IpAddr, needs_own_name: bool) -> Option<Self> {
        name_in(address).map(|(name, port)| Self {
            resolver: Arc::clone(resolver),
            name,
            port,
            reached,
            needs_own_name,
        })
    }

    /// The server's verdict, if `response` is one. After an error the server has executed no request of this connection.
    pub(crate) fn verdict(&self, response: &Command<'_>) -> Option<Result<Accepted, String>> {
        if !is_verdict(response) {
            return None;
        }
        let is_own_name = response.ext.get(IS_OWN_NAME) == Some("true");
        let Self { resolver, name, port, reached, .. } = self;
        if response.code != response_code::SUCCESS {
            resolver.reject(name, *reached);
            let other = response.remark.as_deref().unwrap_or_default();
            return Some(Err(format!("its address {reached} belongs to {other} now; check the DNS record of {name}")));
        }
        resolver.set_confirmed(name, *port, is_own_name);
        let peers = response.ext.get(PEERS).unwrap_or_default().split_terminator(';');
        Some(Ok(Accepted { is_own_name, peers: peers.take(MAX_PEERS).map(str::to_owned).collect() }))
    }

    /// Resolves when the name, which the server has not confirmed, leads elsewhere. Meanwhile it keeps the addresses of the server's
    /// peers at hand, because a failover needs them and DNS may fail with the master.
    pub(crate) async fn moved(&self, accepted: Accepted, clock: &Arc<dyn Clock>) {
        let since = clock.uptime();
        loop {
            accepted.peers.iter().for_each(|peer| self.resolver.prefetch(peer));
            let age = clock.uptime().saturating_sub(since);
            if accepted.is_own_name || age > DOUBT_LASTS {
                sleep(clock, REFRESH_INTERVAL).await;
                continue;
            }
            sleep(clock, (age / 8).max(MIN_CHECK_INTERVAL)).await;
            let found = self.resolver.resolve(&self.name).await;
            if found.is_ok_and(|addresses| addresses.iter().all(|address| address.ip() != self.reached)) {
                return;
            }
        }
    }
}
