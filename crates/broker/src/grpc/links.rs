//! HTTP/2 connections to masters. Each client connection has its own, so that a master's limits for a connection, and what it does
//! when one ends, apply to that client alone.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rocketmq_env::{Clock, sleep};
use rocketmq_log::with_causes;
use rocketmq_remoting::task::spawn;
use rocketmq_remoting::{Http2Stream, Slot};
use smol_str::SmolStr;
use tokio::sync::watch;
use tonic::body::Body;

use super::directory::Directory;
use crate::outgoing::Outgoing;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a link checks that it leads to the master. A frozen one closes no connection.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

type Connecting = Shared<BoxFuture<'static, Result<SendRequest<Body>, String>>>;

/// The links of one client connection.
#[derive(Debug)]
pub(super) struct Links {
    /// By broker name, with the master's address.
    links: Mutex<HashMap<SmolStr, (SmolStr, Connecting)>>,
    client: Arc<Slot>,
    is_closed: watch::Sender<bool>,
}

/// What a link needs of its broker.
#[derive(Clone)]
pub(super) struct Dialer {
    pub(super) directory: Arc<Directory>,
    pub(super) outgoing: Arc<Outgoing>,
    pub(super) connection_clock: Arc<dyn Clock>,
}

impl Links {
    pub(super) fn new(client: Arc<Slot>) -> Self {
        Self { links: Mutex::default(), client, is_closed: watch::Sender::new(false) }
    }

    /// Closes them with the client's connection. A copy of its telemetry stream would keep them until the client expires.
    pub(super) fn close(&self) {
        self.is_closed.send_replace(true);
    }

    /// Calls that come together share one attempt to connect.
    pub(super) fn get(&self, dialer: &Dialer, broker: &SmolStr, address: &SmolStr) -> Connecting {
        let is_usable =
            |link: &Connecting| link.peek().is_none_or(|sender| sender.as_ref().is_ok_and(|s| !s.is_closed()));
        let mut links = self.links.lock();
        if let Some((_, link)) = links.get(broker).filter(|(at, link)| at == address && is_usable(link)) {
            return link.clone();
        }
        // A task, so that its timeout runs even while no call waits for it.
        let (client, is_closed) = (Arc::clone(&self.client), self.is_closed.subscribe());
        let connecting = spawn(connect(dialer.clone(), broker.clone(), address.clone(), client, is_closed));
        let link = connecting.map(|joined| joined.map_err(|error| error.to_string())?).boxed().shared();
        links.insert(broker.clone(), (address.clone(), link.clone()));
        link
    }
}

async fn connect(
    dialer: Dialer,
    broker: SmolStr,
    address: SmolStr,
    client: Arc<Slot>,
    mut is_closed: watch::Receiver<bool>,
) -> Result<SendRequest<Body>, String> {
    let stream = tokio::select! {
        stream = Http2Stream::connect(&address, dialer.outgoing.tls.as_ref(), &client) => stream.map_err(|error| error.to_string())?,
        () = sleep(&dialer.connection_clock, CONNECT_TIMEOUT) => return Err(format!("no connection within {CONNECT_TIMEOUT:?}")),
    };
    let (closing, tasks) = watch::channel(false);
    let handshake = Builder::new(LinkTasks(tasks.clone())).handshake(TokioIo::new(stream));
    let (sender, connection) = handshake.await.map_err(|error| with_causes(&error))?;
    // Calls in flight report its error themselves.
    LinkTasks(tasks).execute(connection);
    spawn(async move {
        tokio::select! {
            () = closing.closed() => {}
            () = replaced(&dialer, &broker, &address) => {}
            _ = is_closed.wait_for(|is_closed| *is_closed) => {}
        }
        closing.send_replace(true);
    });
    Ok(sender)
}

/// Runs the tasks of one link until they end, or the link is to be closed.
#[derive(Clone)]
struct LinkTasks(watch::Receiver<bool>);

impl<F: Future + Send + 'static> Executor<F> for LinkTasks {
    fn execute(&self, task: F) {
        let mut closing = self.0.clone();
        spawn(async move {
            tokio::select! {
                biased;
                _ = task => {}
                _ = closing.changed() => {}
            }
        });
    }
}

/// Resolves when the broker has had another master for two checks, so that a former one that runs has responded.
async fn replaced(dialer: &Dialer, broker: &str, address: &str) {
    let mut was_replaced = false;
    loop {
        sleep(&dialer.connection_clock, CHECK_INTERVAL).await;
        let master = dialer.directory.master_of(broker, Some(CHECK_INTERVAL)).await;
        let is_replaced = master.is_some_and(|master| master != address);
        if is_replaced && was_replaced {
            return;
        }
        was_replaced = is_replaced;
    }
}
