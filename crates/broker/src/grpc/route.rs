//! QueryRoute and QueryAssignment: which brokers have a topic. All of them are reached through the client's access point.

use std::net::IpAddr;
use std::sync::Arc;

use rocketmq_auth::{Actions, Resource};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::meta::advertised::host_and_port;
use rocketmq_broker_core::meta::lite::LiteGroup;
use rocketmq_broker_core::meta::topic::Topic;
use rocketmq_broker_core::metrics::tables;
use rocketmq_broker_core::names;
use rocketmq_broker_core::ops::admin::topics;
use rocketmq_codec::body::{GRPC_SCHEME, QueueData, perm};
use rocketmq_codec::language_code;
use tokio::sync::oneshot;

use super::context::Call;
use super::directory::grpc_address;
use super::message_types::{ALL_TYPES, accepted_types};
use super::proto::{
    self, Address, AddressScheme, Assignment, Broker, Code, Endpoints, MessageQueue, MessageType, Permission,
    QueryAssignmentRequest, QueryAssignmentResponse, QueryRouteRequest, QueryRouteResponse, Status,
};
use super::status::{Outcome, ensure};

/// The queues of one broker in a response. The server picks the queue of a send or a receive, so clients need not know them all.
const MAX_LISTED_QUEUES: i32 = 1_024;
/// Every queue of a route repeats the endpoints of the request.
const MAX_ADDRESSES: usize = 32;
const MAX_HOST_BYTES: usize = 255;

/// What a broker with this gRPC port registers with the name servers.
pub(crate) fn advertisement(core: &Core, port: u16) -> String {
    let port = core.config().grpc_advertised_port.unwrap_or(port);
    format!("{GRPC_SCHEME}{}", host_and_port(&core.advertised().host, port))
}

fn endpoints_of(address: &str) -> Option<Endpoints> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    let scheme = match host.parse() {
        Ok(IpAddr::V4(_)) => AddressScheme::Ipv4,
        Ok(IpAddr::V6(_)) => AddressScheme::Ipv6,
        Err(_) => AddressScheme::DomainName,
    };
    Some(Endpoints {
        scheme: scheme.into(),
        addresses: vec![Address { host: host.to_owned(), port: port.parse().ok()? }],
    })
}

/// A topic of this master. It is created if it is missing and `autoCreateTopicEnable` allows it.
pub(super) fn own_topic(call: &Call, name: &str, may_create: bool) -> Outcome<Arc<Topic>> {
    topics::find_or_create(&call.grpc.core, name, may_create, call.account())?.ok_or_else(|| not_found(name))
}

fn not_found(topic: &str) -> Status {
    let remedy = "create it, or set autoCreateTopicEnable=true and use it first with permission to publish";
    Status::new(Code::TopicNotFound, format!("topic {topic} does not exist: {remedy}"))
}

/// Whether the caller may auto-create a topic. As on the remoting port, that requires the permission to send to it.
pub(super) fn may_create(call: &Call, topic: &str) -> bool {
    let address = call.peer.ip();
    call.identity
        .as_ref()
        .is_none_or(|identity| identity.authorize(Resource::topic(topic), Actions::PUB, address).is_ok())
}

/// Checks the endpoints that a client was configured with.
fn access_point(endpoints: Option<Endpoints>) -> Outcome<Option<Endpoints>> {
    let Some(endpoints) = endpoints.filter(|endpoints| !endpoints.addresses.is_empty()) else { return Ok(None) };
    let addresses = &endpoints.addresses;
    let is_valid = addresses.len() <= MAX_ADDRESSES && addresses.iter().all(|each| each.host.len() <= MAX_HOST_BYTES);
    ensure!(is_valid, IllegalAccessPoint, "the endpoints are too many or too long");
    Ok(Some(endpoints))
}

/// The brokers of a topic that gRPC clients can use, sorted by name.
async fn find_brokers(call: &Call, topic: &str, endpoints: Option<Endpoints>) -> Outcome<Vec<(QueueData, Broker)>> {
    let (core, routes) = (&call.grpc.core, &call.grpc.directory);
    let endpoints = access_point(endpoints)?.or_else(|| endpoints_of(&call.grpc.address));
    let mut route = routes.lookup(topic).await;
    if route.is_none() && tables::topic(core, topic).is_none() && may_create(call, topic) {
        if core.is_master() {
            match own_topic(call, topic, true) {
                Ok(_) => published(core).await,
                Err(status) if status.is_of_quota() => return Err(status),
                Err(_) => {}
            }
        } else if !Resource::topic(topic).is_group() {
            // A master creates it on first use.
            route = routes.lookup(names::AUTO_CREATE_TOPIC_KEY_TOPIC).await;
        }
    }
    let route = route.unwrap_or_default();
    let (own_name, mut queues) = (core.config().broker_name.clone(), route.queue_datas.clone());
    // The name servers may not know yet.
    if core.is_master() && queues.iter().all(|data| data.broker_name != own_name) {
        queues.extend(tables::queue_data(core, topic));
    }
    if queues.is_empty() {
        return Err(not_found(topic));
    }
    queues.sort_by(|left, right| left.broker_name.cmp(&right.broker_name));
    // One without a master stays, because clients keep a route for longer than a failover takes.
    queues.retain(|data| data.broker_name == own_name || grpc_address(&route, &data.broker_name).is_some());
    ensure!(!queues.is_empty(), HaNotAvailable, "no broker of topic {topic} has a grpcPort");
    let broker = |data: &QueueData| Broker { name: data.broker_name.clone(), id: 0, endpoints: endpoints.clone() };
    Ok(queues.iter().map(|data| (data.clone(), broker(data))).collect())
}

/// Waits until the name servers know this broker's topics, so that all clients get the same route.
async fn published(core: &Core) {
    let (sender, published) = oneshot::channel();
    topics::publish(core, Box::new(move || drop(sender)));
    let _dropped: Result<(), _> = published.await;
}

/// The queues of all brokers, interleaved: a simple consumer polls them in turn, and would otherwise stay with an idle broker.
fn list_queues(
    call: &Call,
    topic: &Option<proto::Resource>,
    brokers: &[(QueueData, Broker)],
    ids_of: impl Fn(&QueueData) -> std::ops::Range<i32>,
) -> Outcome<Vec<MessageQueue>> {
    call.check_reading()?;
    // Routes do not have the types. If this broker does not know them, the one that gets a message checks its type.
    let own = tables::topic(&call.grpc.core, proto::name_of(topic));
    let types = own.map_or(ALL_TYPES, |topic| accepted_types(topic.config()));
    // These SDKs reject a whole route that has a type they do not know.
    let is_unknown = |kind: MessageType| match (call.language, kind) {
        (language_code::JAVA, MessageType::Lite) => call.version.is_some_and(|version| version < (5, 1, 0)),
        (language_code::JAVA, MessageType::Priority) => call.version.is_some_and(|version| version < (5, 2, 0)),
        (language_code::DOTNET, MessageType::Lite | MessageType::Priority) => {
            call.version.is_none_or(|version| version < (5, 2, 1))
        }
        _ => false,
    };
    let is_listed = |kind: &&MessageType| types.len() == 1 || !is_unknown(**kind);
    let mut queues = Vec::new();
    for (data, broker) in brokers {
        queues.extend(ids_of(data).take_while(|id| *id < MAX_LISTED_QUEUES).map(|id| MessageQueue {
            topic: topic.clone(),
            id,
            permission: permission(data, id).into(),
            broker: Some(broker.clone()),
            accept_message_types: types.iter().filter(is_listed).map(|kind| (*kind).into()).collect(),
        }));
    }
    queues.sort_by_key(|queue| queue.id);
    Ok(queues)
}

fn permission(data: &QueueData, id: i32) -> Permission {
    let is_readable = data.perm & perm::READ != 0 && id < data.read_queue_nums;
    match (is_readable, data.perm & perm::WRITE != 0 && id < data.write_queue_nums) {
        (true, true) => Permission::ReadWrite,
        (true, false) => Permission::Read,
        (false, true) => Permission::Write,
        (false, false) => Permission::None,
    }
}

pub(super) async fn query_route(call: &Call, request: QueryRouteRequest) -> Outcome<QueryRouteResponse> {
    let topic = call.topic(&request.topic, Actions::PUB.or(Actions::SUB))?;
    let brokers = find_brokers(call, topic, request.endpoints).await?;
    let all = |data: &QueueData| 0..data.read_queue_nums.max(data.write_queue_nums);
    let message_queues = list_queues(call, &request.topic, &brokers, all)?;
    Ok(QueryRouteResponse { status: Some(Status::ok()), message_queues })
}

/// POP needs no balancing: every member gets every broker, as its queue -1, or all queues if the group is FIFO and not lite.
pub(super) async fn query_assignment(call: &Call, request: QueryAssignmentRequest) -> Outcome<QueryAssignmentResponse> {
    let (topic, group) = (call.topic(&request.topic, Actions::SUB)?, call.group(&request.group)?);
    let mut brokers = find_brokers(call, topic, request.endpoints).await?;
    brokers.retain(|(data, _)| data.perm & perm::READ != 0 && data.read_queue_nums > 0);
    ensure!(!brokers.is_empty(), Forbidden, "topic {topic} has no readable queue");
    let is_fifo = tables::group(&call.grpc.core, group)
        .is_some_and(|group| group.consume_message_orderly && LiteGroup::of(&group).is_none());
    let ids = |data: &QueueData| if is_fifo { 0..data.read_queue_nums } else { -1..0 };
    let queues = list_queues(call, &request.topic, &brokers, ids)?.into_iter();
    let assignments = queues.map(|queue| Assignment { message_queue: Some(queue) }).collect();
    Ok(QueryAssignmentResponse { status: Some(Status::ok()), assignments })
}
