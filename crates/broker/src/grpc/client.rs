//! gRPC clients. The protocol knows one by its client id, not by a connection.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use rocketmq_broker_core::clients::channel::CONGESTED_BYTES;
use rocketmq_codec::body::SubscriptionData;
use rocketmq_env::Clock;
use smol_str::SmolStr;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::leases::Leases;
use super::proto::{ClientType, Command, Settings, TelemetryCommand, Ua};
use super::status::{Outcome, ensure};

const MAX_CLIENTS: usize = 65_536;

/// Includes the user, so that no one can impersonate another user's client by claiming its id.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct ClientKey {
    pub(super) user: SmolStr,
    pub(super) id: SmolStr,
}

#[derive(Debug)]
pub(super) struct Client {
    pub(super) key: ClientKey,
    /// Its id as a channel of the core.
    pub(super) number: u64,
    /// When the broker first saw it, in ms since the epoch.
    pub(super) started_ms: i64,
    pub(super) is_gone: Arc<AtomicBool>,
    /// Never held during a call to the core, which may call back.
    pub(super) state: Mutex<ClientState>,
    pub(super) leases: Mutex<Leases>,
    /// Held during a change of its lite topics; exclusively for a complete set.
    pub(super) subscribing: tokio::sync::RwLock<()>,
    /// Bytes of the commands that wait in its telemetry stream.
    pub(super) queued_bytes: AtomicUsize,
}

#[derive(Debug, Default)]
pub(super) struct ClientState {
    /// The real uptime at its last heartbeat, settings or receive.
    pub(super) last_seen: Duration,
    /// Whether the connection of that request has closed.
    pub(super) is_disconnected: Arc<AtomicBool>,
    /// The core wants it removed from its groups.
    pub(super) is_expired: bool,
    /// Its latest telemetry stream.
    pub(super) telemetry: Option<mpsc::Sender<TelemetryCommand>>,
    /// Commands that wait for their result, by nonce.
    pub(super) pending: HashMap<String, oneshot::Sender<TelemetryCommand>>,
    pub(super) user_agent: Option<Ua>,
    /// Known from its settings.
    pub(super) client_type: Option<ClientType>,
    /// The topics for which it receives transaction checks.
    pub(super) published_topics: BTreeSet<String>,
    pub(super) group: Option<String>,
    pub(super) subscriptions: BTreeMap<String, SubscriptionData>,
    /// The group and the parent topic in which it has subscribed to lite topics.
    pub(super) lite_group: Option<(SmolStr, SmolStr)>,
    /// The number of the latest call that has changed its lite topics.
    pub(super) last_subscription: u64,
    /// The latest that it has sent.
    pub(super) settings: Option<Box<Settings>>,
    /// The brokers to which its receives were forwarded.
    pub(super) received_from: BTreeSet<SmolStr>,
    /// By the master's address.
    pub(super) mirrors: HashMap<SmolStr, Mirror>,
}

/// A copy of a telemetry stream, to another master. Dropping it ends the stream.
#[derive(Debug)]
pub(super) struct Mirror(pub(super) JoinHandle<()>);

impl Drop for Mirror {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl ClientType {
    pub(super) fn is_lite(self) -> bool {
        matches!(self, Self::LitePushConsumer | Self::LiteSimpleConsumer)
    }
}

impl Client {
    /// Whether too many commands wait for it to read them.
    pub(super) fn is_congested(&self) -> bool {
        self.queued_bytes.load(Ordering::Relaxed) > CONGESTED_BYTES
    }

    /// Queues a command for its telemetry stream. False if it has none, or does not read it.
    pub(super) fn send(&self, command: TelemetryCommand) -> bool {
        let Some(stream) = self.state.lock().telemetry.clone() else { return false };
        let Ok(slot) = stream.try_reserve() else { return false };
        self.queued_bytes.fetch_add(prost::Message::encoded_len(&command), Ordering::Relaxed);
        slot.send(command);
        true
    }

    /// Sends a command that has a result. `None` if that is not possible now.
    pub(super) fn call(&self, command: impl FnOnce(String) -> Command) -> Option<oneshot::Receiver<TelemetryCommand>> {
        static NONCES: AtomicU64 = AtomicU64::new(1);
        let (nonce, (sender, result)) = (NONCES.fetch_add(1, Ordering::Relaxed).to_string(), oneshot::channel());
        {
            let pending = &mut self.state.lock().pending;
            pending.retain(|_, caller| !caller.is_closed());
            pending.insert(nonce.clone(), sender);
        }
        self.send(TelemetryCommand { status: None, command: Some(command(nonce)) }).then_some(result)
    }
}

/// All clients that are not gone.
#[derive(Debug, Default)]
pub(super) struct Clients(RwLock<HashMap<ClientKey, Arc<Client>>>);

impl Clients {
    pub(super) fn get(&self, key: &ClientKey) -> Option<Arc<Client>> {
        self.0.read().get(key).cloned()
    }

    pub(super) fn get_or_add(&self, key: &ClientKey, clock: &dyn Clock) -> Outcome<Arc<Client>> {
        /// Remoting connections count from 1.
        static NUMBERS: AtomicU64 = AtomicU64::new(1 << 63);
        if let Some(client) = self.get(key) {
            return Ok(client);
        }
        let mut clients = self.0.write();
        ensure!(clients.len() < MAX_CLIENTS, TooManyRequests, "the broker has {MAX_CLIENTS} gRPC clients, its limit");
        let client = clients.entry(key.clone()).or_insert_with(|| {
            Arc::new(Client {
                key: key.clone(),
                number: NUMBERS.fetch_add(1, Ordering::Relaxed),
                started_ms: clock.now_ms(),
                is_gone: Arc::default(),
                state: Mutex::new(ClientState { last_seen: clock.uptime(), ..ClientState::default() }),
                leases: Mutex::default(),
                subscribing: Default::default(),
                queued_bytes: AtomicUsize::new(0),
            })
        });
        Ok(Arc::clone(client))
    }

    pub(super) fn all(&self) -> Vec<Arc<Client>> {
        self.0.read().values().cloned().collect()
    }

    pub(super) fn remove(&self, client: &Client) {
        if !client.is_gone.swap(true, Ordering::AcqRel) {
            self.0.write().remove(&client.key);
        }
    }
}
