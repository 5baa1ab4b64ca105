//! What a handler gets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::time::Duration;

use hyper::HeaderMap;
use parking_lot::Mutex;
use rocketmq_auth::{AccessControl, Actions, AuditKind, AuditLine, AuditLog, Denied, Resource};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::quotas::connections::ConnectionUsers;
use rocketmq_broker_core::ops::send::SendBatch;
use rocketmq_broker_core::ops::tickets::{Ticket, when_acknowledged};
use rocketmq_broker_core::{names, quota};
use rocketmq_codec::body::GRPC_SCHEME;
use rocketmq_env::Clock;
use rocketmq_remoting::{Client as RemotingClient, Slot};
use smol_str::SmolStr;
use tokio::sync::{Notify, oneshot, watch};

use super::client::{ClientKey, Clients};
use super::directory::Directory;
use super::links::{Dialer, Links};
use super::memory::{Account, Pool, Share};
use super::proto::{self, Code, Status, name_of};
use super::status::{Outcome, ensure};
use crate::cluster::master_location::MasterLocation;
use crate::cluster::topic_routes::TopicRoutes;
use crate::identity::Identity;
use crate::outgoing::Outgoing;

pub(super) const SERVICE: &str = "/apache.rocketmq.v2.MessagingService/";

/// The gRPC front end's own state.
pub(crate) struct Grpc {
    pub(super) core: Arc<Core>,
    pub(super) access: Arc<AccessControl>,
    pub(super) audit: Arc<AuditLog>,
    pub(super) clients: Clients,
    pub(super) broker_name: SmolStr,
    /// The `host:port` at which other nodes reach this port.
    pub(super) address: SmolStr,
    pub(super) directory: Arc<Directory>,
    pub(super) master: Arc<MasterLocation>,
    pub(super) dialer: Dialer,
    pub(super) connection_clock: Arc<dyn Clock>,
    /// Round-robin counters for the brokers and the queues of topics, by a hash of the topic.
    pub(super) next_brokers: [AtomicU32; 32],
    pub(super) next_queues: [AtomicU32; 32],
    pub(super) requests: Arc<Pool>,
    pub(super) popped: Arc<Pool>,
    pub(super) responses: Arc<Pool>,
    /// Becomes true when the connections are to end.
    pub(super) closing: watch::Sender<bool>,
    /// Set before that, while calls are still served.
    pub(super) leaving: watch::Sender<bool>,
}

impl Grpc {
    pub(crate) fn new(
        core: &Arc<Core>,
        access: &Arc<AccessControl>,
        audit: &Arc<AuditLog>,
        name_server_client: &Arc<RemotingClient>,
        master: &Arc<MasterLocation>,
        outgoing: &Arc<Outgoing>,
        advertisement: String,
    ) -> Arc<Self> {
        let broker_name = SmolStr::from(&core.config().broker_name);
        let routes = TopicRoutes::new(Arc::clone(core), Arc::downgrade(name_server_client));
        let (directory, connection_clock) =
            (Directory::new(routes, broker_name.clone()), Arc::clone(core.connection_clock()));
        Arc::new(Self {
            dialer: Dialer {
                directory: Arc::clone(&directory),
                outgoing: Arc::clone(outgoing),
                connection_clock: Arc::clone(&connection_clock),
            },
            core: Arc::clone(core),
            access: Arc::clone(access),
            audit: Arc::clone(audit),
            clients: Clients::default(),
            directory,
            broker_name,
            address: advertisement.trim_start_matches(GRPC_SCHEME).into(),
            master: Arc::clone(master),
            connection_clock,
            next_brokers: Default::default(),
            next_queues: Default::default(),
            requests: Pool::for_requests(),
            popped: Pool::for_popped_messages(),
            responses: Pool::for_responses(),
            closing: watch::Sender::new(false),
            leaving: watch::Sender::new(false),
        })
    }

    /// Records a refusal in the audit log, and returns it for the client.
    pub(super) fn deny(&self, method: &str, peer: SocketAddr, denied: &Denied) -> Status {
        let redacted = || denied.redacted(|name| self.access.users().may_log(name));
        self.audit.record(AuditKind::Refusal, || AuditLine::denied(method, peer, &redacted()));
        Status::new(Code::Unauthorized, denied.to_string())
    }

    /// Waits until a write may be acknowledged.
    pub(super) async fn acknowledged(&self, ticket: Ticket) -> Outcome<()> {
        /// Roughly what a waiting stream holds.
        const STREAM_BYTES: usize = 2_048;
        if ticket.is_ready() {
            return Ok(());
        }
        let (sender, outcome) = oneshot::channel();
        // The call may have been cancelled.
        when_acknowledged(&self.core, ticket, STREAM_BYTES, Box::new(|outcome| drop(sender.send(outcome))));
        Ok(outcome
            .await
            .map_err(|_dropped| Status::new(Code::InternalServerError, "the broker is shutting down"))??)
    }
}

/// The state of one HTTP/2 connection.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) peer: SocketAddr,
    pub(super) is_closed: Arc<AtomicBool>,
    /// Set by the first valid signature; lifts the limits for unauthenticated connections.
    pub(super) is_authenticated: Arc<AtomicBool>,
    /// Set by each request, and cleared by the check for idle connections.
    pub(super) is_active: AtomicBool,
    /// Requests that have not arrived completely.
    pub(super) requests: Arc<Account>,
    /// Records that wait to become responses. They count apart, because reading frees them only after it has taken more.
    pub(super) popped: Arc<Account>,
    /// Responses that the client has not read.
    pub(super) responses: Arc<Account>,
    /// Reused by all sends.
    pub(super) batch: Mutex<SendBatch>,
    /// Held while a send is stored, so that none overtakes one that waits for the disk.
    pub(super) send_order: tokio::sync::Mutex<()>,
    pub(super) links: Links,
    /// Those whose quota of connections it counts against.
    pub(super) users: Mutex<ConnectionUsers>,
    pub(super) slot: Arc<Slot>,
    /// Set by the call that shows whose it is.
    pub(super) is_identified: AtomicBool,
    /// Notified if the pool has no place for it, or a quota has refused its only user.
    pub(super) refused: Notify,
}

impl Connection {
    /// Whether it must not pop now.
    pub(super) fn is_congested(&self) -> bool {
        self.popped.is_full() || self.responses.is_full()
    }
}

/// One call that has been authenticated.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) grpc: Arc<Grpc>,
    pub(super) connection: Arc<Connection>,
    pub(super) method: &'static str,
    /// Rises in the order in which calls arrive. They may run in another.
    pub(super) number: u64,
    pub(super) headers: HeaderMap,
    /// The client's address, also if another node has forwarded the call.
    pub(super) peer: SocketAddr,
    /// It takes no further hop.
    pub(super) is_forwarded: bool,
    pub(super) client: ClientKey,
    /// The remoting protocol's code for the client's language.
    pub(super) language: u8,
    /// The major, minor and patch version of its SDK.
    pub(super) version: Option<(u32, u32, u32)>,
    /// The real uptime at which the client stops waiting for the response.
    pub(super) deadline: Option<Duration>,
    /// `None` without authentication.
    pub(super) identity: Option<Identity>,
}

impl Call {
    /// The account of its user, if quotas can apply to that.
    pub(super) fn account(&self) -> Option<&Arc<quota::Account>> {
        self.identity.as_ref()?.account.as_ref()
    }

    pub(super) fn time_left(&self) -> Option<Duration> {
        self.deadline.map(|deadline| deadline.saturating_sub(self.grpc.connection_clock.uptime()))
    }

    /// Counts a request that waits for another broker as an incomplete one.
    pub(super) fn hold_request(&self, bytes: usize) -> Outcome<Share> {
        let requests = &self.connection.requests;
        if requests.is_full() { Err(self.incomplete_requests()) } else { Ok(requests.share(bytes)) }
    }

    pub(super) fn incomplete_requests(&self) -> Status {
        let Pool { limit, connection_limit, .. } = *self.connection.requests.pool;
        let held = format!("{connection_limit} bytes on this connection or {limit} on all");
        Status::new(Code::TooManyRequests, format!("the incomplete requests exceed {held}; retry later"))
    }

    /// Refuses a call whose response may be large, if the responses are far above the limit at which receives wait. Short of that,
    /// acks and sends go on.
    pub(super) fn check_reading(&self) -> Outcome<()> {
        let responses = &self.connection.responses;
        if responses.is_over_by(responses.pool.limit) { Err(self.unread_responses()) } else { Ok(()) }
    }

    pub(super) fn unread_responses(&self) -> Status {
        let Pool { limit, connection_limit, .. } = *self.connection.responses.pool;
        let held = format!("{connection_limit} bytes on this connection or {limit} on all");
        Status::new(Code::TooManyRequests, format!("the unread responses exceed {held}; read them, or retry later"))
    }

    /// Checks that the caller may do one of `actions` to `resource`.
    pub(super) fn authorize(&self, resource: Resource<'_>, actions: Actions) -> Outcome<()> {
        let (Some(identity), peer) = (&self.identity, self.peer) else { return Ok(()) };
        identity.authorize(resource, actions, peer.ip()).map_err(|denied| self.grpc.deny(self.method, peer, &denied))
    }

    /// The name of a topic that is valid, and on which the caller may do one of `actions`.
    pub(super) fn topic<'a>(&self, topic: &'a Option<proto::Resource>, actions: Actions) -> Outcome<&'a str> {
        let name = name_of(topic);
        names::validate_topic(name).map_err(|remark| Status::new(Code::IllegalTopic, remark))?;
        ensure!(!names::is_system_topic(name), IllegalTopic, "{name} is a system topic, which clients cannot use");
        let resource = Resource::topic(name);
        // A retry topic belongs to its group, whose members have Sub.
        self.authorize(resource, if resource.is_group() { Actions::SUB } else { actions })?;
        Ok(name)
    }

    /// The name of a consumer group that is valid, and in which the caller may consume.
    pub(super) fn group<'a>(&self, group: &'a Option<proto::Resource>) -> Outcome<&'a str> {
        let name = name_of(group);
        names::validate_group(name).map_err(|remark| Status::new(Code::IllegalConsumerGroup, remark))?;
        let is_system = name.starts_with(names::CID_RMQ_SYS_PREFIX);
        ensure!(!is_system, IllegalConsumerGroup, "{name} is a system group, which clients cannot use");
        self.authorize(Resource::group(name), Actions::SUB)?;
        Ok(name)
    }
}

pub(super) fn header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name).and_then(|value| str::from_utf8(value.as_bytes()).ok())
}

/// The access key and the signature in `MQv2-HMAC-SHA1 Credential=KEY, SignedHeaders=x-mq-date-time, Signature=HEX`.
pub(super) fn credentials(authorization: &str) -> (Option<&str>, &str) {
    let (_, fields) = authorization.split_once(' ').unwrap_or_default();
    let field = |name| fields.split(',').find_map(|field| field.trim().strip_prefix(name));
    // Go appends a region and a service name; Python sends an empty key when it has none.
    let access_key = field("Credential=").and_then(|key: &str| key.split('/').next()).filter(|key| !key.is_empty());
    (access_key, field("Signature=").unwrap_or_default())
}
