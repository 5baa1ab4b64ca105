//! From host names to sockets. Every outgoing connection looks its name up again, and falls back on the addresses that were good last.

use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use std::{fmt, io};

use parking_lot::{Condvar, Mutex};
use tokio::net::TcpStream;
use tokio::sync::watch;

use crate::task::spawn_blocking;

/// How long a connection that has an address to fall back on waits for a lookup. A failover takes several connections.
const PATIENCE: Duration = Duration::from_millis(300);
/// A lookup that has hung for this long is no longer shared, because the DNS server may be back.
const LOOKUP_SHARED_FOR: Duration = Duration::from_secs(2);
/// For each host. The system's resolver cannot be cancelled, so each holds a thread.
const MAX_LOOKUPS: usize = 4;
/// How long an address at which another server was found is avoided.
const AVOIDED_FOR: Duration = Duration::from_secs(1);
/// How old the addresses may get that are kept in case a lookup fails.
pub(crate) const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
const MAX_HOSTS: usize = 4096;

type LookUp = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;
type Outcome = Result<Vec<SocketAddr>, String>;

/// Looks up host names, and remembers their addresses. These are kept by host, so that all ports of a machine share them.
pub struct Resolver {
    look_up: Box<LookUp>,
    hosts: Mutex<HashMap<String, Host>>,
    lookup_ended: Condvar,
}

#[derive(Default)]
struct Host {
    /// The result of the last lookup that succeeded, however late.
    resolved: Vec<SocketAddr>,
    /// The last address that accepted a connection.
    reached: Option<SocketAddr>,
    /// Addresses of other servers, each with the time at which that was found.
    wrong: Vec<(IpAddr, Instant)>,
    /// The ports whose server has said that this is its own name.
    confirmed: BTreeSet<u16>,
    latest: Option<Lookup>,
    lookups_in_flight: usize,
}

#[derive(Clone)]
struct Lookup {
    started: Instant,
    outcome: watch::Receiver<Option<Outcome>>,
}

/// A new connection.
pub(crate) struct Dialed {
    pub(crate) socket: TcpStream,
    /// No lookup vouches for its address, and the server that was there had this name as its own.
    pub(crate) needs_own_name: bool,
}

/// The host name, in lower case, and the port of `host:port`. `None` for an IP address.
pub(crate) fn name_in(address: &str) -> Option<(String, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let is_name = !host.contains(':') && host.parse::<IpAddr>().is_err();
    is_name.then(|| host.to_ascii_lowercase()).zip(port.parse().ok())
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver")
    }
}

impl Resolver {
    /// A resolver that calls `look_up`, which may block, on threads of its own. The ports in its results are ignored.
    pub fn new(look_up: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { look_up: Box::new(look_up), hosts: Mutex::default(), lookup_ended: Condvar::new() })
    }

    /// The operating system's. All clients and servers of a process share it.
    pub fn system() -> Arc<Self> {
        static SYSTEM: LazyLock<Arc<Resolver>> =
            LazyLock::new(|| Resolver::new(|host| Ok((host, 0).to_socket_addrs()?.collect())));
        Arc::clone(&SYSTEM)
    }

    /// Connects to `host:port`. Has no timeout of its own.
    pub(crate) async fn connect(self: &Arc<Self>, address: &str) -> io::Result<Dialed> {
        let Some((name, port)) = name_in(address) else {
            return Ok(Dialed { socket: TcpStream::connect(address).await?, needs_own_name: false });
        };
        let (addresses, lookup_failure) = match self.resolve(&name).await {
            Ok(addresses) => (addresses, None),
            Err(cause) => (self.with_host(&name, |host| host.last_good()), Some(cause)),
        };
        let mut failure = None;
        for mut address in addresses {
            address.set_port(port);
            if self.with_host(&name, |host| host.is_wrong(address.ip())) {
                let cause = format!("another server has its address {}; check the DNS record of {name}", address.ip());
                failure.get_or_insert(io::Error::other(cause));
                continue;
            }
            match TcpStream::connect(address).await {
                Ok(socket) => {
                    let was_confirmed = self.with_host(&name, |host| {
                        host.reached = Some(address);
                        host.confirmed.contains(&port)
                    });
                    return Ok(Dialed { socket, needs_own_name: was_confirmed && lookup_failure.is_some() });
                }
                Err(error) => failure = Some(error),
            }
        }
        Err(match (lookup_failure, failure) {
            (Some(cause), Some(error)) => io::Error::other(format!("{cause}, and at its last address: {error}")),
            (Some(cause), None) => io::Error::other(cause),
            (None, error) => error.unwrap_or_else(|| io::Error::other(format!("{name} has no address"))),
        })
    }

    /// The current addresses of a host. If there are earlier ones, it gives up on a slow lookup.
    pub(crate) async fn resolve(self: &Arc<Self>, name: &str) -> Outcome {
        let Lookup { started, mut outcome } = self.start_lookup(name);
        let (is_known, in_flight) = self.with_host(name, |host| (!host.last_good().is_empty(), host.lookups_in_flight));
        if !is_known {
            // If its thread has ended without a result, there is none below either.
            let _ = outcome.wait_for(Option::is_some).await;
        } else if in_flight == 1 {
            // With more, an earlier one hangs. DNS takes real time, whatever the caller's clock is.
            let (this, outcome) = (Arc::clone(self), outcome.clone());
            let wait = move || {
                let is_pending = |_: &mut HashMap<String, Host>| outcome.borrow().is_none();
                this.lookup_ended.wait_while_until(&mut this.hosts.lock(), is_pending, started + PATIENCE);
            };
            spawn_blocking(wait).await.map_err(|error| error.to_string())?;
        }
        let outcome = outcome.borrow().clone();
        outcome.unwrap_or_else(|| Err(format!("the lookup of {name} has not returned")))
    }

    /// Looks a host up in the background, unless that was done lately, so that it has an address when DNS fails.
    pub(crate) fn prefetch(self: &Arc<Self>, name: &str) {
        let is_fresh = |lookup: &Lookup| lookup.started.elapsed() < REFRESH_INTERVAL / 2;
        if !self.with_host(name, |host| !host.resolved.is_empty() && host.latest.as_ref().is_some_and(is_fresh)) {
            self.start_lookup(name);
        }
    }

    /// Records whether the server at this port has the name as its own.
    pub(crate) fn set_confirmed(&self, name: &str, port: u16, is_confirmed: bool) {
        self.with_host(
            name,
            |host| if is_confirmed { host.confirmed.insert(port) } else { host.confirmed.remove(&port) },
        );
    }

    /// Records that another server has this address.
    pub(crate) fn reject(&self, name: &str, address: IpAddr) {
        self.with_host(name, |host| {
            host.wrong.retain(|(_, found)| found.elapsed() < AVOIDED_FOR);
            host.wrong.push((address, Instant::now()));
        });
    }

    fn start_lookup(self: &Arc<Self>, name: &str) -> Lookup {
        let (sender, outcome) = watch::channel(None);
        let new = Lookup { started: Instant::now(), outcome };
        let shared = self.with_host(name, |host| {
            let is_full = host.lookups_in_flight >= MAX_LOOKUPS;
            let is_shared = |latest: &Lookup| {
                latest.outcome.borrow().is_none() && (is_full || latest.started.elapsed() < LOOKUP_SHARED_FOR)
            };
            let shared = host.latest.clone().filter(is_shared);
            if shared.is_none() {
                host.latest = Some(new.clone());
                host.lookups_in_flight += 1;
            }
            shared
        });
        if let Some(shared) = shared {
            return shared;
        }
        let (this, host, result) = (Arc::clone(self), name.to_owned(), sender.clone());
        // Not on a runtime's pool, whose shutdown would wait for a lookup that hangs.
        let thread = std::thread::Builder::new().name("rocketmq-dns".to_owned());
        if let Err(error) = thread.spawn(move || this.end_lookup(&host, &result, (this.look_up)(&host))) {
            self.end_lookup(name, &sender, Err(error));
        }
        new
    }

    fn end_lookup(&self, name: &str, sender: &watch::Sender<Option<Outcome>>, found: io::Result<Vec<SocketAddr>>) {
        self.with_host(name, |host| {
            host.lookups_in_flight = host.lookups_in_flight.saturating_sub(1);
            if let Ok(addresses) = &found {
                host.resolved.clone_from(addresses);
            }
            sender.send_replace(Some(found.map_err(|error| error.to_string())));
        });
        self.lookup_ended.notify_all();
    }

    fn with_host<T>(&self, name: &str, access: impl FnOnce(&mut Host) -> T) -> T {
        let mut hosts = self.hosts.lock();
        if hosts.len() >= MAX_HOSTS && !hosts.contains_key(name) {
            let oldest = hosts.iter().min_by_key(|(_, host)| host.latest.as_ref().map(|lookup| lookup.started));
            if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                hosts.remove(&oldest);
            }
        }
        access(hosts.entry(name.to_owned()).or_default())
    }
}

impl Host {
    fn last_good(&self) -> Vec<SocketAddr> {
        let is_reached = |address: &SocketAddr| self.reached.is_some_and(|reached| reached.ip() == address.ip());
        let mut addresses = self.resolved.clone();
        addresses.sort_by_key(|address| !is_reached(address));
        if !addresses.iter().any(is_reached) {
            addresses.extend(self.reached);
        }
        addresses
    }

    fn is_wrong(&self, address: IpAddr) -> bool {
        self.wrong.iter().any(|(wrong, found)| *wrong == address && found.elapsed() < AVOIDED_FOR)
    }
}
