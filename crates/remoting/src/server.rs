//! Accepts connections and shuts them down gracefully.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::panics::{catch_async, injection_point};
use rocketmq_env::{Clock, Descriptor, explain_open, sleep};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};

use crate::acceptance::{Acceptance, Refusals};
use crate::admission::Admission;
use crate::close::CloseKind;
use crate::connection::{Connection, Limits, Service, uptime_ms};
use crate::event_loops::EventLoops;
use crate::port::Port;
use crate::reception::Reception;

/// [`Limits::busy_poll`] of servers. It is just long enough for the next request of a sender that waits for each
/// response, which then needs no wake-up.
const BUSY_POLL: Duration = Duration::from_micros(30);

/// How a server treats its connections.
#[derive(Debug, Clone, Copy)]
pub struct ServerOptions {
    /// Per-connection limits. `busy_poll` defaults to 30 us if there is more than one CPU.
    pub limits: Limits,
    /// A connection that is idle for this long is closed. Default 120 s, as Apache's `serverChannelMaxIdleTimeSeconds`.
    pub max_idle: Duration,
}

impl Default for ServerOptions {
    fn default() -> Self {
        // With a single CPU, polling would starve a local peer.
        let busy_poll = if EventLoops::default_count() > 1 { BUSY_POLL } else { Duration::ZERO };
        let limits = Limits { busy_poll, ..Limits::default() };
        Self { limits, max_idle: Duration::from_secs(120) }
    }
}

impl ServerOptions {
    /// The defaults, but an idle connection stays open for at least this many milliseconds.
    pub fn with_idle_of_at_least(ms: i64) -> Self {
        let defaults = Self::default();
        Self { max_idle: defaults.max_idle.max(Duration::from_millis(ms.try_into().unwrap_or(0))), ..defaults }
    }
}

/// How often idle connections are looked for.
const IDLE_SCAN: Duration = Duration::from_secs(10);

/// Pause after a failed accept, which would otherwise keep failing immediately until resources are freed.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How often a drain looks at the connections.
const DRAIN_POLL: Duration = Duration::from_millis(2);

/// A listening server. [`Server::shutdown`] ends it; dropping it only stops accepting.
pub struct Server {
    local: SocketAddr,
    shared: Arc<Shared>,
}

struct Shared {
    connections: Mutex<HashMap<u64, Arc<Connection>>>,
    emptied: Notify,
    /// Becomes true once; the accept loop and the idle scan stop on it.
    stopping: watch::Sender<bool>,
    accept_ended: AtomicBool,
    refusals: Refusals,
    admission: Option<Arc<Admission>>,
}

/// Keeps a connection in the list until its task ends, even by a panic.
struct Listed {
    shared: Arc<Shared>,
    id: u64,
}

impl Listed {
    fn new(shared: &Arc<Shared>, connection: &Arc<Connection>) -> Self {
        shared.connections.lock().insert(connection.id(), Arc::clone(connection));
        Self { shared: Arc::clone(shared), id: connection.id() }
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        let mut connections = self.shared.connections.lock();
        connections.remove(&self.id);
        if connections.is_empty() {
            self.shared.emptied.notify_waiters();
        }
    }
}

impl Server {
    /// Binds `address` (port 0 for any free one) and accepts plain connections. The error is the operating system's.
    pub fn bind<S: Service>(
        address: SocketAddr,
        options: ServerOptions,
        service: Arc<S>,
        loops: &Arc<EventLoops>,
        clock: Arc<dyn Clock>,
    ) -> io::Result<Server> {
        Self::start(Port::bind(address)?, options, None, service, loops, clock)
    }

    /// Accepts the connections of `port`, with the TLS and the limits of `admission`.
    pub fn start<S: Service>(
        port: Port,
        options: ServerOptions,
        admission: Option<Arc<Admission>>,
        service: Arc<S>,
        loops: &Arc<EventLoops>,
        clock: Arc<dyn Clock>,
    ) -> io::Result<Server> {
        let local = port.address();
        let shared = Arc::new(Shared {
            connections: Mutex::default(),
            emptied: Notify::new(),
            stopping: watch::channel(false).0,
            accept_ended: AtomicBool::new(false),
            refusals: Refusals::default(),
            admission,
        });
        let reception = Arc::new(Reception(Arc::clone(&service)));
        let (accepting, scanned) = (Arc::clone(&shared), Arc::clone(&shared));
        let accept_loops = Arc::clone(loops);
        let accept_clock = Arc::clone(&clock);
        let listener = {
            let _in_runtime = loops.first().enter();
            TcpListener::from_std(port.listener)?
        };
        loops.spawn(async move {
            // The fault domain reports a panic, and the shutdown that follows must not wait for this task.
            let _ =
                catch_async(pin!(accept(listener, options, &accepting, reception, &accept_loops, accept_clock))).await;
            accepting.accept_ended.store(true, Ordering::Release);
            accepting.emptied.notify_waiters();
        });
        loops.spawn(async move { close_idle(&scanned, &*service, options.max_idle, clock).await });
        Ok(Server { local, shared })
    }

    /// Where the server listens, with the port that was given for port 0.
    pub fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Connections that are open now.
    pub fn connection_count(&self) -> usize {
        self.shared.connections.lock().len()
    }

    /// Stops accepting; connections stay.
    pub fn stop_accepting(&self) {
        self.shared.stopping.send_replace(true);
    }

    /// Asks the busy peers that [leave on request](Connection::note_leaves_on_request) to do so, and resolves when
    /// each has left or is quiet. All connections are served meanwhile.
    pub async fn drain(&self, clock: &Arc<dyn Clock>) {
        loop {
            let open: Vec<_> = self.shared.connections.lock().values().cloned().collect();
            if open.into_iter().filter(|connection| connection.send_away()).count() == 0 {
                return;
            }
            sleep(clock, DRAIN_POLL).await;
        }
    }

    /// Stops accepting, lets every connection finish its replies, closes after `grace` those whose readers are
    /// too slow, and waits for the end of all. Returns how many connections were closed.
    pub async fn shutdown(&self, grace: Duration, clock: &Arc<dyn Clock>) -> usize {
        let open: Vec<_> = {
            // Under the lock, because a connection whose task has not begun leaves the list as soon as the server stops.
            let connections = self.shared.connections.lock();
            self.stop_accepting();
            connections.values().cloned().collect()
        };
        for connection in &open {
            connection.finish();
        }
        tokio::select! {
            () = self.shared.emptied() => {}
            () = sleep(clock, grace) => {
                for connection in self.shared.connections.lock().values() {
                    connection.close("the server is shutting down");
                }
                self.shared.emptied().await;
            }
        }
        open.len()
    }
}

impl Shared {
    /// Resolves once nothing is accepted any more and no connection is left.
    async fn emptied(&self) {
        loop {
            let emptied = self.emptied.notified();
            tokio::pin!(emptied);
            // Registered before the check, so that no notification falls between the two.
            emptied.as_mut().enable();
            if self.accept_ended.load(Ordering::Acquire) && self.connections.lock().is_empty() {
                return;
            }
            emptied.await;
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop_accepting();
    }
}

async fn accept<S: Service>(
    listener: TcpListener,
    options: ServerOptions,
    shared: &Arc<Shared>,
    reception: Arc<Reception<S>>,
    loops: &Arc<EventLoops>,
    clock: Arc<dyn Clock>,
) {
    let refused = |cause| {
        if shared.refusals.add() {
            reception.0.acceptance(Acceptance::Refused { cause });
        }
    };
    let (mut stopping, mut next_loop) = (shared.stopping.subscribe(), loops.for_port());
    loop {
        let accepted = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            accepted = listener.accept() => accepted,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            // It was reset before it was accepted: other connections are unaffected.
            Err(error) if matches!(error.kind(), ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset) => continue,
            Err(error) => {
                refused(explain_open(error).to_string());
                sleep(&clock, ACCEPT_PAUSE).await;
                continue;
            }
        };
        injection_point("accept");
        let admission = shared.admission.clone();
        let reserve = |admission: &Arc<Admission>| {
            admission.reserve(peer.ip()).map_err(|cause| admission.log_refusal(peer, &cause))
        };
        let Ok(reservation) = admission.as_ref().map_or(Ok(None), reserve) else { continue };
        let (descriptor, event_loop) = (Descriptor::of(&stream), next_loop());
        // Register the socket with its own loop, or the connection would be woken through this one.
        let connection = stream.into_std().and_then(|stream| {
            let _in_runtime = event_loop.enter();
            Connection::new(TcpStream::from_std(stream)?, None, Arc::clone(&clock))
        });
        // An error here means that the peer is gone already.
        let Ok(connection) = connection else { continue };
        let closed = Arc::downgrade(&connection);
        let close = move |reason: &str| _ = closed.upgrade().inspect(|it| it.close_as(CloseKind::Refused, reason));
        let (slot, shortage) = loops.pool().enter(peer.ip(), descriptor, &clock, close).await;
        connection.set_slot(slot);
        shortage.into_iter().for_each(refused);
        let (listed, reception, limits) = (Listed::new(shared, &connection), Arc::clone(&reception), options.limits);
        event_loop.spawn(async move {
            if *listed.shared.stopping.borrow() {
                connection.close("the server is shutting down");
            }
            match admission {
                Some(admission) => connection.run_accepted(reception, limits, &admission, reservation).await,
                None => connection.run(reception, limits).await,
            }
            drop(listed);
        });
    }
}

async fn close_idle(shared: &Shared, service: &impl Service, max_idle: Duration, clock: Arc<dyn Clock>) {
    let max_idle_ms = u64::try_from(max_idle.as_millis()).unwrap_or(u64::MAX);
    let mut stopping = shared.stopping.subscribe();
    loop {
        tokio::select! {
            () = sleep(&clock, IDLE_SCAN.min(max_idle)) => {}
            _ = stopping.wait_for(|stop| *stop) => return,
        }
        if shared.refusals.have_ended() {
            service.acceptance(Acceptance::Resumed);
        }
        let now = uptime_ms(&clock);
        for connection in shared.connections.lock().values() {
            if now.saturating_sub(connection.last_active_ms()) >= max_idle_ms {
                connection.close_as(CloseKind::Idle, "idle");
            }
        }
    }
}
