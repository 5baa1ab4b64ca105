//! A gRPC client as the core sees it (`proxy/grpc/v2/channel/GrpcClientChannel.java`).

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use rocketmq_auth::{Actions, Holder, Party, Resource};
use rocketmq_broker_core::clients::channel::{ClientChannel, Notification};
use rocketmq_broker_core::quota::Account;
use rocketmq_codec::Refusal;

use super::caller::Caller;
use super::client::Client;
use super::context::{Call, Connection};
use super::outgoing::check_command;
use super::proto::{Command, NotifyUnsubscribeLiteCommand, TelemetryCommand};

/// A client with the credentials of one call.
#[derive(Debug)]
pub(crate) struct GrpcChannel {
    pub(super) client: Arc<Client>,
    pub(super) caller: Caller,
    /// Closes the channel of a receive whose call has ended, so that it takes no messages.
    pub(super) is_cancelled: AtomicBool,
    /// Set while the messages that a receive has taken wait for the disk or for slaves.
    pub(super) expects_messages: AtomicBool,
    /// That of the call.
    connection: Weak<Connection>,
}

impl GrpcChannel {
    pub(super) fn new(call: &Call, client: &Arc<Client>) -> Arc<Self> {
        let caller = Caller { peer: call.peer, identity: call.identity.clone() };
        let connection = Arc::downgrade(&call.connection);
        Arc::new(Self {
            client: Arc::clone(client),
            caller,
            is_cancelled: AtomicBool::new(false),
            expects_messages: AtomicBool::new(false),
            connection,
        })
    }

    /// For removing a client from the core, which needs only its id.
    pub(super) fn anonymous(client: &Arc<Client>) -> Self {
        let caller = Caller { peer: SocketAddr::from(([0; 4], 0)), identity: None };
        Self {
            client: Arc::clone(client),
            caller,
            is_cancelled: AtomicBool::new(true),
            expects_messages: AtomicBool::new(false),
            connection: Weak::new(),
        }
    }

    /// `None` for a channel of another front end.
    pub(crate) fn of(channel: &dyn ClientChannel) -> Option<&Self> {
        (channel as &dyn std::any::Any).downcast_ref()
    }
}

impl ClientChannel for GrpcChannel {
    fn id(&self) -> u64 {
        self.client.number
    }

    fn peer(&self) -> SocketAddr {
        self.caller.peer
    }

    fn holder(&self) -> Holder {
        let address = self.peer().ip();
        Holder { party: Party::of(self.user(), address), address, connection: self.id() }
    }

    fn user(&self) -> Option<&str> {
        self.caller.identity.as_ref()?.user.as_deref().map(|user| user.name())
    }

    fn is_open(&self) -> bool {
        !self.is_cancelled.load(Ordering::Acquire) && !self.client.is_gone.load(Ordering::Acquire)
    }

    fn closed_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.client.is_gone)
    }

    fn outbound_bytes(&self) -> usize {
        self.client.queued_bytes.load(Ordering::Relaxed)
    }

    fn is_congested(&self) -> bool {
        self.client.is_congested() || self.connection.upgrade().is_some_and(|connection| connection.is_congested())
    }

    fn expect_messages(&self) {
        self.expects_messages.store(true, Ordering::Release);
    }

    fn rebalances(&self) -> bool {
        false
    }

    fn close(&self, _: &str) {
        self.client.state.lock().is_expired = true;
    }

    fn authorize(&self, resource: Resource<'_>, actions: Actions) -> Result<(), Refusal> {
        let Caller { peer, identity } = &self.caller;
        identity.as_ref().map_or(Ok(()), |identity| Ok(identity.authorize(resource, actions, peer.ip())?))
    }

    fn account(&self) -> Option<&Arc<Account>> {
        self.caller.identity.as_ref()?.account.as_ref()
    }

    fn may_stay_in(&self, group: &str) -> bool {
        self.caller.may_keep(Resource::group(group))
    }

    /// POP consumers neither rebalance nor keep offsets, so only transaction checks and lite topics concern gRPC clients.
    fn notify(&self, notification: &Notification<'_>) {
        if let Notification::LiteTopicTaken(taken) = notification {
            let command = NotifyUnsubscribeLiteCommand { lite_topic: taken.lite_topic.to_string() };
            self.client
                .send(TelemetryCommand { status: None, command: Some(Command::NotifyUnsubscribeLiteCommand(command)) });
        }
        let Notification::CheckTransaction(_, record) = notification else { return };
        // The broker repeats a check that gets no result.
        match check_command(record)
            .map(|command| self.client.send(TelemetryCommand { status: None, command: Some(command) }))
        {
            Ok(true) => {}
            Ok(false) => tracing::debug!(client = %self.client.key.id, "a transaction check was not sent"),
            Err(cause) => tracing::warn!(client = %self.client.key.id, cause, "a transaction check cannot be encoded"),
        }
    }
}
