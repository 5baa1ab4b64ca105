//! What a handler gets.

use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use rocketmq_auth::{AccessControl, AuditLine, AuditLog, User};
use rocketmq_broker_core::clients::channel::ClientChannel;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::offload::Lane;
use rocketmq_broker_core::ops::send::reply::AddedReply;
use rocketmq_broker_core::ops::send::{AddedSend, SendBatch};
use rocketmq_broker_core::ops::traffic::Served;
use rocketmq_codec::{Command, SerializeType, Waits, request_code};
use rocketmq_remoting::{Client, Connection};
use smol_str::SmolStr;
use tokio::sync::{Notify, Semaphore};

use super::channel::RemotingChannel;
use super::client_calls::{ClientCall, ClientCalls};
use super::link::Link;
use super::oneways::{OnewaySend, RefusedOneways};
use super::session_quotas::{SessionQuotas, SlowedOneways};

use super::snapshots::Snapshots;
use crate::cluster::master_location::MasterLocation;
use crate::cluster::slave_level::RefusedSlaves;
use crate::cluster::state::ClusterState;
use crate::identity::Identity;
use crate::outgoing::Outgoing;
use crate::security::Certificates;
use crate::store_id::StoreId;

/// Each check in flight has requests at all controllers.
pub(super) const MAX_READINESS_CHECKS: usize = 16;

/// The remoting front end's own state.
pub(crate) struct Front {
    /// For work that continues on another thread.
    pub(super) this: Weak<Front>,
    pub(super) core: Arc<Core>,
    pub(crate) access: Arc<AccessControl>,
    /// The replica groups of a node share it.
    pub(crate) state: Arc<ClusterState>,
    pub(super) audit: Arc<AuditLog>,
    pub(super) snapshots: Snapshots,
    pub(super) refused_slaves: Arc<RefusedSlaves>,
    /// Notified when a controller reports that the role has changed.
    pub(crate) role_hint: Arc<Notify>,
    pub(super) client_calls: Arc<ClientCalls>,
    pub(crate) refused_oneways: Arc<RefusedOneways>,
    pub(crate) slowed_oneways: SlowedOneways,
    pub(crate) master: Arc<MasterLocation>,
    pub(crate) outgoing: Arc<Outgoing>,
    pub(crate) certificates: Certificates,
    /// Weak, because it owns the event loops whose connections own this front end.
    pub(crate) name_server_client: Weak<Client>,
    pub(super) readiness_checks: Arc<Semaphore>,
    /// Each send is compared with it, which must not cost a copy of the settings.
    pub(super) broker_name: String,
    pub(super) store_id: Arc<StoreId>,
    /// The broker is stopping, and still serves what its clients have in flight.
    pub(crate) is_draining: AtomicBool,
}

impl Front {
    #[expect(clippy::too_many_arguments, reason = "it only wires the parts together")]
    pub(crate) fn new(
        core: Arc<Core>,
        state: Arc<ClusterState>,
        audit: Arc<AuditLog>,
        name_server_client: Weak<Client>,
        master: Arc<MasterLocation>,
        outgoing: Outgoing,
        certificates: Certificates,
        store_id: Arc<StoreId>,
    ) -> Arc<Self> {
        let client_calls = Arc::new(ClientCalls::new(core.connection_clock()));
        let refused_oneways = Arc::new(RefusedOneways::new(&core));
        Arc::new_cyclic(|this| Self {
            this: this.clone(),
            broker_name: core.config().broker_name.clone(),
            store_id,
            is_draining: AtomicBool::new(false),
            core,
            access: Arc::clone(&state.access),
            state,
            audit,
            snapshots: Snapshots::default(),
            refused_slaves: Arc::default(),
            role_hint: Arc::default(),
            client_calls,
            refused_oneways,
            slowed_oneways: SlowedOneways::default(),
            master,
            outgoing: Arc::new(outgoing),
            certificates,
            name_server_client,
            readiness_checks: Arc::new(Semaphore::new(MAX_READINESS_CHECKS)),
        })
    }

    /// Whether the broker is stopping, and its connections have had their time to drain.
    #[inline]
    pub(super) fn is_closing(&self) -> bool {
        self.core.is_stopping() && !self.is_draining.load(Ordering::SeqCst)
    }
}

/// One request that has passed the gate.
pub(super) struct Call<'a> {
    pub(super) front: &'a Front,
    pub(super) core: &'a Arc<Core>,
    pub(super) connection: &'a Arc<Connection>,
    pub(super) session: &'a mut Session,
    pub(super) request: &'a Command<'a>,
    /// Responses to the current socket read.
    pub(super) out: &'a mut Vec<u8>,
    /// Who signed it. `None` without authentication, and for an unsigned request on the whitelist.
    pub(super) user: Option<&'a Arc<User>>,
}

impl Call<'_> {
    pub(super) fn caller(&self) -> Caller {
        Caller { user: self.user.cloned(), peer: self.connection.peer(), action: name_of(self.request) }
    }

    /// The connection as a channel with the credentials of this request: one connection can carry those of several users.
    pub(super) fn channel(&mut self) -> Arc<dyn ClientChannel> {
        let access = &self.front.access;
        if !access.config().authentication_enabled {
            return Arc::clone(self.session.channel.get_or_insert_with(|| RemotingChannel::of(self.connection)));
        }
        let needs_permission = access.config().authorizes(self.request.code);
        RemotingChannel::with_identity(
            self.connection,
            Identity {
                access: Arc::clone(access),
                user: self.user.cloned(),
                needs_permission,
                account: self.session.quotas.account.clone(),
            },
        )
    }
}

pub(super) fn name_of(request: &Command<'_>) -> &'static str {
    request_code::name(request.code).unwrap_or("an unknown request")
}

/// Who has made a request, for the audit log. Its text has the user and the address.
pub(super) struct Caller {
    user: Option<Arc<User>>,
    peer: SocketAddr,
    action: &'static str,
}

impl Caller {
    pub(super) fn line(&self, resource: String, text: String) -> AuditLine {
        let user = self.user.as_ref().map(|user| user.name().to_owned()).unwrap_or_default();
        AuditLine { user, resource, ..AuditLine::new(self.action, text) }
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.user {
            Some(user) => write!(f, "User:{} from {}", user.name(), self.peer),
            None => write!(f, "an anonymous client from {}", self.peer),
        }
    }
}

/// State of one connection, used only by its event loop.
#[derive(Debug, Default)]
pub(crate) struct Session {
    /// The sends of the current read, and how to respond to each.
    pub(super) batch: SendBatch,
    pub(super) pending_sends: Vec<PendingSend>,
    pub(super) pending_replies: Vec<PendingReply>,
    /// The acks of lite topics in the current read. Each is a request, and those of a group share one append.
    pub(super) pending_acks: Vec<PendingAcks>,
    /// The current request has done a part of its work, and comes again after the other connections had their turn.
    pub(super) is_unfinished: bool,
    /// The current request has sends that share a frame, and continues with this one on a thread that may block.
    pub(super) blocked_entry: Option<u16>,
    /// The current request has been authenticated, and is to be served in this lane.
    pub(super) lane: Option<Lane>,
    /// Records of the current pull.
    pub(super) records: Vec<u8>,
    pub(super) channel: Option<Arc<dyn ClientChannel>>,
    /// Requests of the current read, while their latency is measured.
    pub(super) served: Vec<Served>,
    pub(super) is_measured: bool,
    /// Its client is known to have no `namespaceV2`.
    pub(super) lacks_namespace: bool,
    /// While this broker forwards its requests.
    pub(super) link: Option<Link>,
    pub(super) quotas: SessionQuotas,
    /// Counts it among the clients that a drain waits for.
    pub(super) poller: Option<Arc<()>>,
}

/// A send whose response waits for the batch to be stored.
#[derive(Debug)]
pub(super) struct PendingSend<Added = AddedSend> {
    pub(super) to: ReplyTo,
    /// Set if it gets no response.
    pub(super) oneway: Option<Arc<OnewaySend>>,
    pub(super) added: Added,
    /// When a rate allows the response.
    pub(super) due: Option<Duration>,
    /// What a client that obeys waits gets instead of a delay.
    pub(super) waits: Waits,
}

/// A reply whose response waits for its record, and for the answer of its requester.
#[derive(Debug)]
pub(super) struct PendingReply {
    pub(super) send: PendingSend<AddedReply>,
    /// The requester's client id and the call to it, or why there is none.
    pub(super) push: Result<(String, ClientCall), String>,
}

/// Acks of a lite group that are applied, and whose responses wait for their record.
#[derive(Debug)]
pub(super) struct PendingAcks {
    pub(super) group: SmolStr,
    pub(super) parent: SmolStr,
    /// Encoded as SUCCESS.
    pub(super) responses: Vec<u8>,
}

/// The request that a response is for.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReplyTo {
    pub(super) opaque: i32,
    pub(super) serialize_type: SerializeType,
    /// Which of the sends that share the request.
    pub(super) entry: Option<u16>,
}

impl ReplyTo {
    pub(super) fn of(request: &Command<'_>) -> Self {
        Self { opaque: request.opaque, serialize_type: request.serialize_type, entry: None }
    }
}
