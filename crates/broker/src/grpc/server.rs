//! Accepts gRPC connections, spreads them over the event loops, and shuts them down gracefully.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rocketmq_auth::{AuditKind, AuditLine, Party, User};
use rocketmq_broker_core::ops::traffic;
use rocketmq_env::panics::{contain_async, injection_point};
use rocketmq_env::{Descriptor, sleep};
use rocketmq_remoting::task::spawn;
use rocketmq_remoting::{Admission, EventLoops, Http2Stream, Slot};
use tokio::net::TcpStream;
use tokio::sync::{Notify, oneshot, watch};

use super::context::{Connection, Grpc};
use super::links::Links;
use super::proto::{Code, Status};
use super::status::Outcome;
use super::{membership, service};
use crate::listener::Listener;
use crate::tasks::Tasks;

/// Calls in flight on one connection. Clients queue further ones.
const MAX_STREAMS: u32 = 4_096;
const MAX_HEADER_BYTES: u32 = 16 * 1024;
/// Flow control windows: large enough for a message of the default maximum size to need few round trips.
const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// A connection without a request for this long, or at most twice as long, is closed. SDKs send a heartbeat every 10 s.
const MAX_IDLE: Duration = Duration::from_secs(120);
/// How long the responses of a connection that is closing may take.
const CLOSE_GRACE: Duration = Duration::from_secs(1);

/// The gRPC port. Dropping it closes the connections.
pub(crate) struct GrpcServer {
    pub(crate) address: SocketAddr,
    grpc: Arc<Grpc>,
    /// Each connection has a receiver.
    connections: watch::Sender<()>,
}

impl GrpcServer {
    /// Accepts connections until `tasks` is stopped.
    pub(crate) fn start(
        listener: Listener,
        grpc: Arc<Grpc>,
        admission: Arc<Admission>,
        loops: &Arc<EventLoops>,
        tasks: &Tasks,
    ) -> Self {
        let server = Self { address: listener.address, grpc: Arc::clone(&grpc), connections: watch::Sender::new(()) };
        tasks.spawn("gRPC clients", membership::supervise(Arc::clone(&grpc)));
        let mut leaving = grpc.leaving.subscribe();
        let accepting = accept(listener, grpc, admission, Arc::clone(loops), server.connections.clone());
        tasks.spawn("gRPC listener", async move {
            tokio::select! {
                () = accepting => {}
                _ = leaving.wait_for(|leaving| *leaving) => {}
            }
        });
        server
    }

    /// Closes the port, and tells the clients to make their next calls on a new connection. An SDK repeats a refused call at once, so all
    /// its attempts would otherwise come to this broker while it stops.
    pub(crate) fn send_clients_away(&self) {
        self.grpc.leaving.send_replace(true);
    }

    /// Lets the calls in flight finish, closes the connections, and returns how many they were.
    pub(crate) async fn shutdown(&self) -> usize {
        let open = self.connections.receiver_count();
        self.grpc.closing.send_replace(true);
        self.connections.closed().await;
        open
    }
}

impl Drop for GrpcServer {
    fn drop(&mut self) {
        self.grpc.closing.send_replace(true);
    }
}

async fn accept(
    listener: Listener,
    grpc: Arc<Grpc>,
    admission: Arc<Admission>,
    loops: Arc<EventLoops>,
    connections: watch::Sender<()>,
) {
    let mut next_loop = loops.for_port();
    loop {
        let (socket, peer) = listener.accept(&grpc.connection_clock).await;
        let (close, evicted) = oneshot::channel();
        let close = move |reason: &str| drop(close.send(reason.to_owned()));
        let (slot, shortage) =
            loops.pool().enter(peer.ip(), Descriptor::of(&socket), &grpc.connection_clock, close).await;
        if let Some(cause) = shortage {
            grpc.audit.record(AuditKind::Refusal, || {
                AuditLine::new("connect", format!("the gRPC connection from {peer} may be refused: {cause}"))
            });
        }
        // It has to be registered with the loop that it will live on. An error means that the peer has gone.
        let Ok(socket) = socket.into_std() else { continue };
        let (grpc, admission, counted) = (Arc::clone(&grpc), Arc::clone(&admission), connections.subscribe());
        next_loop().spawn(async move {
            if let Ok(socket) = TcpStream::from_std(socket) {
                run_connection(socket, peer, grpc, &admission, Arc::new(slot), evicted).await;
            }
            drop(counted);
        });
    }
}

async fn run_connection(
    socket: TcpStream,
    peer: SocketAddr,
    grpc: Arc<Grpc>,
    admission: &Arc<Admission>,
    slot: Arc<Slot>,
    evicted: oneshot::Receiver<String>,
) {
    let connection = Arc::new(Connection {
        peer,
        is_closed: Arc::default(),
        is_authenticated: Arc::default(),
        is_active: AtomicBool::new(false),
        requests: grpc.requests.account(slot.holder()),
        popped: grpc.popped.account(slot.holder()),
        responses: grpc.responses.account(slot.holder()),
        batch: Default::default(),
        links: Links::new(Arc::clone(&slot)),
        slot,
        is_identified: AtomicBool::new(false),
        refused: Notify::new(),
        send_order: Default::default(),
        users: Default::default(),
    });
    traffic::connected(&grpc.core);
    let mut is_idle = false;
    let ending = watch::Sender::new(false);
    let serve = |stream| serve_http2(stream, &grpc, &connection, ending.subscribe());
    let served = async {
        let (clock, is_authenticated) = (grpc.core.connection_clock(), &connection.is_authenticated);
        contain_async(pin!(Http2Stream::admit(socket, admission, clock, is_authenticated, serve))).await
    };
    let cut_off = async {
        let mut closing = grpc.closing.subscribe();
        is_idle = tokio::select! {
            () = idle(&grpc, &connection) => true,
            () = stalled(&grpc, &connection) => false,
            () = connection.refused.notified() => false,
            _ = closing.wait_for(|closing| *closing) => false,
        };
        ending.send_replace(true);
        sleep(&grpc.connection_clock, CLOSE_GRACE).await;
    };
    let error = tokio::select! {
        biased;
        served = served => match served {
            Ok(served) => served.and_then(Result::err),
            Err(panic) => {
                grpc.audit.record(AuditKind::Refusal, || AuditLine::new("connect", format!("closed the gRPC connection from {peer}: {panic}")));
                None
            }
        },
        Ok(reason) = evicted => {
            grpc.audit.record(AuditKind::Refusal, || AuditLine::new("connect", format!("closed the gRPC connection from {peer}: {reason}")));
            None
        }
        () = cut_off => None,
    };
    tracing::debug!(%peer, ?error, is_idle, "gRPC connection closed");
    connection.end();
    traffic::disconnected(&grpc.core, is_idle, error.is_some());
}

impl Connection {
    /// Counts it for the sender of its first authenticated call.
    ///
    /// # Errors
    /// If the pool of connections has no place for that sender.
    pub(super) fn identify(&self, user: Option<&User>, client: SocketAddr) -> Outcome<()> {
        if self.is_identified.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.slot.admit(Some((Party::of(user.map(User::name), client.ip()), client.ip()))).map_err(|cause| {
            self.refused.notify_one();
            Status::new(Code::TooManyRequests, cause)
        })?;
        for account in [&self.requests, &self.popped, &self.responses] {
            account.count_for(self.slot.holder());
        }
        self.is_identified.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Ends what it holds once its socket is closed, whoever still refers to it. Its calls are cancelled, which frees their memory.
    /// Memberships and leases belong to the client, which may come back on another connection.
    fn end(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.links.close();
        drop(std::mem::take(&mut *self.users.lock()));
        self.slot.leave();
    }
}

async fn stalled(grpc: &Grpc, connection: &Connection) {
    let (Connection { requests, popped, responses, .. }, clock) = (connection, &grpc.connection_clock);
    let cause = tokio::select! {
        () = requests.stalled(requests, clock) => "does not complete its requests",
        () = popped.stalled(responses, clock) => "does not read its messages",
        () = responses.stalled(responses, clock) => "does not read its responses",
    };
    tracing::warn!(peer = %connection.peer, "closing a gRPC connection that {cause}, because others need the memory");
}

async fn idle(grpc: &Grpc, connection: &Connection) {
    loop {
        sleep(&grpc.connection_clock, MAX_IDLE).await;
        if !connection.is_active.swap(false, Ordering::Relaxed) {
            return;
        }
    }
}

/// Runs each call as a task. One that panics is dropped, which resets its stream.
#[derive(Clone)]
struct Calls;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Calls {
    fn execute(&self, call: F) {
        spawn(async move {
            if let Err(panic) = contain_async(pin!(call)).await {
                tracing::error!("a gRPC call was reset: {panic}");
            }
        });
    }
}

async fn serve_http2(
    stream: Http2Stream,
    grpc: &Arc<Grpc>,
    connection: &Arc<Connection>,
    mut ending: watch::Receiver<bool>,
) -> hyper::Result<()> {
    let mut leaving = grpc.leaving.subscribe();
    let (grpc, connection) = (Arc::clone(grpc), Arc::clone(connection));
    let service = service_fn(move |request| {
        injection_point("gRPC connection");
        connection.is_active.store(true, Ordering::Relaxed);
        service::serve(&grpc, &connection, request).inspect(|_| injection_point("gRPC call")).map(Ok::<_, Infallible>)
    });
    let mut http2 = pin!(
        http2::Builder::new(Calls)
            .max_concurrent_streams(MAX_STREAMS)
            // A client that shuts down cancels all its calls at once.
            .max_pending_accept_reset_streams(MAX_STREAMS as usize)
            .max_header_list_size(MAX_HEADER_BYTES)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .auto_date_header(false)
            .serve_connection(TokioIo::new(stream), service)
    );
    tokio::select! {
        biased;
        served = &mut http2 => return served,
        _ = ending.wait_for(|ending| *ending) => {}
        _ = leaving.wait_for(|leaving| *leaving) => {}
    }
    http2.as_mut().graceful_shutdown();
    http2.await
}
