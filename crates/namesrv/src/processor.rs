//! Requests to a name server (`namesrv/processor/DefaultRequestProcessor.java`, `ClientRequestProcessor.java`).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use parking_lot::RwLock;
use rocketmq_auth::Party;
use rocketmq_codec::body::{BrokerMemberGroup, DataVersion, MASTER_ID, STORE_SCHEME, TopicList, TopicRouteData};
use rocketmq_codec::header::{
    BrokerHeartbeatRequestHeader, DeleteTopicFromNamesrvRequestHeader, GetRouteInfoRequestHeader,
    GetTopicsByClusterRequestHeader, QueryDataVersionRequestHeader, QueryDataVersionResponseHeader,
    UnRegisterBrokerRequestHeader,
};
use rocketmq_codec::{Command, excerpt, json, language_code, request_code, response_code};
use rocketmq_controller::{Controller, RAFT_REQUEST};
use rocketmq_env::Clock;
use rocketmq_remoting::reply::{
    Handled, Refusal, field, header, json_body, respond, succeed, succeed_empty, succeed_with_body, succeed_with_json,
};
use rocketmq_remoting::task::spawn_blocking;
use rocketmq_remoting::{Acceptance, Burst, Connection, Destination, Identity, Service};
use serde::Serialize;
use tokio::sync::{Mutex, Semaphore};

use crate::awaited::tell;
use crate::gate::Gate;
use crate::outside::{self, Side};
use crate::route::{BrokerAddrInfo, RouteTables};
use crate::stored_state::{ORDER_TOPIC_CONFIG, StoredState};
use crate::tunnels::OwnBroker;
use crate::{Event, NameServerConfig, limits};

/// Clients from this version on get routes in strict JSON (V4_9_4).
const VERSION_STRICT_JSON: i32 = 401;
/// An extension field of 105, with which a client requests a notification when an unknown topic appears.
const TELL_WHEN_KNOWN: &str = "tellWhenKnown";
/// An extension field of 106, with which a client asks for the masters that have left.
const WITH_DEPARTURES: &str = "withDepartures";
/// Apache's hint after the remark of an unknown topic (`common/help/FAQUrl.java`).
const SUGGEST_TODO: &str = "\nSee https://rocketmq.apache.org/docs/faq/ for further details.";
/// Their responses take too long for an event loop, which the name server may share with a broker.
const TOPIC_LISTS: [i32; 2] = [request_code::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, request_code::GET_TOPICS_BY_CLUSTER];

/// `GetBrokerMemberGroupResponseBody.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct GetBrokerMemberGroupResponseBody {
    broker_member_group: BrokerMemberGroup,
}

/// A name server's state and request handling.
pub(crate) struct NameServerService {
    pub(crate) config: NameServerConfig,
    pub(crate) stored: Arc<StoredState>,
    pub(crate) gate: Gate,
    pub(crate) controller: Option<Controller>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) tables: RwLock<RouteTables>,
    pub(crate) own_brokers: RwLock<Vec<OwnBroker>>,
    /// Held while a large registration is decoded.
    pub(crate) decoding: Arc<Mutex<()>>,
    /// Held while a list of topics is made.
    listing: Mutex<()>,
    /// A permit for each byte of the registrations that wait for it.
    pub(crate) queued_bytes: Arc<Semaphore>,
    pub(crate) this: Weak<Self>,
}

impl Service for NameServerService {
    type Session = ();

    fn serve(&self, connection: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        self.serve_at(Side::Inside, connection, burst);
    }

    fn sender(&self, connection: &Connection, request: &Command<'_>) -> Option<(Party, IpAddr)> {
        Some((self.gate.sender(connection, request)?, connection.peer().ip()))
    }

    fn identity(&self) -> Option<Identity> {
        let Some(controller) = &self.config.controller else { return Some(Identity::default()) };
        let own = controller.peers.get(controller.index).and_then(|address| address.rsplit_once(':'));
        Some(Identity { host: own.map(|(host, _)| host.to_owned()), peers: controller.peers.clone() })
    }

    fn destination(&self, target: Option<&str>) -> Result<Destination, String> {
        self.tunnel_destination(target)
    }

    fn has_broker_at(&self, address: &str) -> bool {
        self.own_brokers.read().iter().any(|broker| broker.advertised == address)
    }

    fn acceptance(&self, change: Acceptance) {
        let event = if matches!(change, Acceptance::Resumed) { Event::Change } else { Event::Problem };
        (self.config.on_event.0)(event(change.to_string()));
    }

    fn disconnected(&self, connection: &Arc<Connection>, _: &str) {
        self.tables.write().connection_ended(connection.id(), self.clock.running_time());
        if let Some(controller) = &self.controller {
            controller.disconnected(connection);
        }
    }
}

impl NameServerService {
    pub(crate) fn new(
        config: NameServerConfig,
        stored: StoredState,
        gate: Gate,
        controller: Option<Controller>,
        clock: Arc<dyn Clock>,
    ) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            config,
            stored: Arc::new(stored),
            gate,
            controller,
            clock,
            tables: RwLock::default(),
            own_brokers: RwLock::default(),
            decoding: Arc::default(),
            listing: Mutex::default(),
            queued_bytes: Arc::new(Semaphore::new(limits::MAX_QUEUED_BYTES)),
            this: Weak::clone(this),
        })
    }

    /// Removes brokers that did not register in time and closes their connections (`#scanNotActiveBroker`).
    pub(crate) fn scan_not_active_broker(&self) {
        for connection in self.tables.write().expire(self.clock.running_time()) {
            connection.close("no registration for too long");
        }
    }

    pub(crate) fn serve_at(&self, side: Side, connection: &Arc<Connection>, burst: &mut Burst<'_>) {
        while let Some(request) = burst.next_command() {
            if request.is_response() {
                continue;
            }
            if TOPIC_LISTS.contains(&request.code)
                && let Some(service) = self.this.upgrade()
            {
                burst.wait_for(service.list_topics(side, Arc::clone(connection), burst.last_frame().to_vec()));
                return;
            }
            // The client has got the refusal, if there is one.
            let _ = respond(&request, burst.reply, |out| self.process(side, connection, &request, out));
            // The rarer lists scan all topics.
            burst.pause_if_turn_is_over();
        }
    }

    /// Serves the request in `frame` on another thread, one at a time. Its connection waits, so it has at most one.
    async fn list_topics(self: Arc<Self>, side: Side, from: Arc<Connection>, frame: Vec<u8>) {
        let _turn = self.listing.lock().await;
        let (service, connection) = (Arc::clone(&self), Arc::clone(&from));
        let serve = move || {
            let Ok(request) = Command::decode(&frame) else { return };
            let mut response = Vec::new();
            // A refusal is in the response.
            let _ = respond(&request, &mut response, |out| service.process(side, &connection, &request, out));
            connection.send(&response);
        };
        if spawn_blocking(serve).await.is_err() {
            from.close("a request has failed on another thread");
        }
    }

    fn process(&self, side: Side, from: &Arc<Connection>, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        if side == Side::Outside {
            outside::check_served(request.code)?;
        }
        self.gate.check(from, request)?;
        if ![request_code::REGISTER_BROKER, RAFT_REQUEST].contains(&request.code) {
            limits::check("bytes of body", request.body.len(), limits::MAX_BODY_BYTES)?;
        }
        match request.code {
            request_code::GET_ROUTEINFO_BY_TOPIC => self.get_route_info_by_topic(side, from, request, out),
            request_code::REGISTER_BROKER => self.register_broker(from, request, out),
            request_code::UNREGISTER_BROKER => self.unregister_broker(request, out),
            request_code::QUERY_DATA_VERSION => self.query_data_version(request, out),
            request_code::BROKER_HEARTBEAT => self.broker_heartbeat(from, request, out),
            request_code::GET_BROKER_CLUSTER_INFO => self.get_cluster_info(side, request, out),
            request_code::RETIRE_BROKER => {
                let broker_name = field(request, "brokerName")?;
                self.tables.write().departures.retire(broker_name);
                succeed_empty(request, out)
            }
            request_code::GET_ALL_TOPIC_LIST_FROM_NAMESERVER => {
                enabled(self.stored.settings().enable_all_topic_list)?;
                let topics = self.tables.read().all_topics();
                succeed_with_topics(request, out, topics)
            }
            request_code::GET_TOPICS_BY_CLUSTER => {
                enabled(self.stored.settings().enable_topic_list)?;
                let header: GetTopicsByClusterRequestHeader<'_> = header(request)?;
                let topics = self.tables.read().topics_of_cluster(&header.cluster);
                succeed_with_topics(request, out, topics)
            }
            request_code::GET_SYSTEM_TOPIC_LIST_FROM_NS => {
                let tables = self.tables.read();
                let mut topics = tables.system_topics();
                if side == Side::Outside {
                    topics.broker_addr = tables.outside_addresses().next().map(|(_, outside)| outside.to_owned());
                }
                succeed_with_json(request, out, &topics)
            }
            request_code::GET_UNIT_TOPIC_LIST => self.unit_topics(request, out, |unit, _| unit),
            request_code::GET_HAS_UNIT_SUB_TOPIC_LIST => self.unit_topics(request, out, |_, unit_sub| unit_sub),
            request_code::GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST => {
                self.unit_topics(request, out, |unit, unit_sub| unit_sub && !unit)
            }
            request_code::GET_BROKER_MEMBER_GROUP => self.get_broker_member_group(side, request, out),
            request_code::PUT_KV_CONFIG => self.put_kv_config(from, request, out),
            request_code::GET_KV_CONFIG => self.get_kv_config(request, out),
            request_code::DELETE_KV_CONFIG => self.delete_kv_config(from, request, out),
            request_code::GET_KVLIST_BY_NAMESPACE => self.get_kv_list(request, out),
            request_code::GET_NAMESRV_CONFIG => self.get_config(request, out),
            request_code::UPDATE_NAMESRV_CONFIG => self.update_config(from, request, out),
            request_code::DELETE_TOPIC_IN_NAMESRV => self.delete_topic(request, out),
            request_code::REGISTER_TOPIC_IN_NAMESRV => self.register_topic(request, out),
            request_code::WIPE_WRITE_PERM_OF_BROKER => self.change_write_perm(request, out, false),
            request_code::ADD_WRITE_PERM_OF_BROKER => self.change_write_perm(request, out, true),
            code => self.controller.as_ref().ok_or_else(|| Refusal::not_supported(code))?.serve(from, request),
        }
    }

    fn get_route_info_by_topic(
        &self,
        side: Side,
        from: &Arc<Connection>,
        request: &Command<'_>,
        out: &mut Vec<u8>,
    ) -> Handled {
        let header: GetRouteInfoRequestHeader<'_> = header(request)?;
        let Some(mut route) = self.route_or_wait(&header.topic, from, request) else {
            let remark =
                format!("No topic route info in name server for the topic: {}{SUGGEST_TODO}", excerpt(&header.topic));
            return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark));
        };
        let mut is_doubtful = false;
        for broker in &mut route.broker_datas {
            is_doubtful |= self.demote_doubtful_master(&broker.broker_name, &mut broker.broker_addrs);
        }
        // Apache's clients turn to another name server only when their connection ends. Ours asks all, and a broker would lose its
        // registration.
        if is_doubtful && request.language != language_code::NODE_JS && !self.tables.read().has_broker_on(from) {
            from.finish();
        }
        if side == Side::Outside {
            self.tables.read().translate_route(&mut route)?;
        }
        // Only our client uses the id of a broker's data, and Apache's tools would print it as a filter server.
        if request.language != language_code::NODE_JS {
            route.filter_server_table.retain(|_, entries| {
                entries.retain(|entry| !entry.starts_with(STORE_SCHEME));
                !entries.is_empty()
            });
        }
        if self.stored.settings().order_message_enable {
            route.order_topic_conf = self.stored.get(ORDER_TOPIC_CONFIG, &header.topic);
        }
        let strict = request.version >= VERSION_STRICT_JSON || header.accept_standard_json_only == Some(true);
        let body = if strict { json::to_vec_strict(&route) } else { json::to_vec(&route) };
        succeed_with_body(request, out, &body)
    }

    fn get_cluster_info(&self, side: Side, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let now = self.clock.running_time();
        // Under one lock, or a master that returns meanwhile would be in neither list.
        let tables = self.tables.read();
        let mut info = tables.cluster_info(now);
        if request.ext.get(WITH_DEPARTURES) == Some("true") {
            info.departed_masters = tables.departures.all(request.ext.get("topic"), now);
        }
        drop(tables);
        for (name, broker) in &mut info.broker_addr_table {
            self.demote_doubtful_master(name, &mut broker.broker_addrs);
        }
        if side == Side::Outside {
            self.tables.read().translate_cluster_info(&mut info)?;
        }
        succeed_with_json(request, out, &info)
    }

    /// Lists a master as a slave if it may have been replaced without this name server's knowledge, so that clients stop sending to
    /// it. Consumers can still read from it. Returns whether it did.
    fn demote_doubtful_master(&self, broker_name: &str, addresses: &mut BTreeMap<i64, String>) -> bool {
        let Some(controller) = self.controller.as_ref().filter(|controller| !controller.has_quorum()) else {
            return false;
        };
        let epoch = self.tables.read().master_epoch(broker_name);
        let id = addresses
            .get(&MASTER_ID)
            .zip(epoch)
            .and_then(|(address, epoch)| controller.doubtful_master(broker_name, address, epoch));
        if let Some(id) = id {
            let master = addresses.remove(&MASTER_ID);
            addresses.extend(master.map(|address| (id, address)));
        }
        id.is_some()
    }

    /// If there is no route, registers a client that wants a notification.
    fn route_or_wait(&self, topic: &str, from: &Arc<Connection>, request: &Command<'_>) -> Option<TopicRouteData> {
        let now = self.clock.running_time();
        let route = self.tables.read().pickup_topic_route_data(topic, now);
        if route.is_some() || request.ext.get(TELL_WHEN_KNOWN) != Some("true") {
            return route;
        }
        let mut tables = self.tables.write();
        // The topic may have appeared between the two locks.
        let route = tables.pickup_topic_route_data(topic, now);
        if route.is_none() {
            tables.awaited.add(topic, from, now);
        }
        route
    }

    /// Topics by whether they and their subscriptions belong to a unit (`RouteInfoManager#getUnitTopics` and the
    /// methods after it).
    fn unit_topics(&self, request: &Command<'_>, out: &mut Vec<u8>, is_meant: fn(bool, bool) -> bool) -> Handled {
        enabled(self.stored.settings().enable_topic_list)?;
        succeed_with_json(request, out, &self.tables.read().unit_topics(is_meant))
    }

    fn get_broker_member_group(&self, side: Side, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let (cluster, broker_name) = (field(request, "clusterName")?, field(request, "brokerName")?);
        let (mut broker_addrs, epoch) = {
            let tables = self.tables.read();
            (tables.addresses(broker_name), tables.master_epoch(broker_name))
        };
        self.demote_doubtful_master(broker_name, &mut broker_addrs);
        if side == Side::Outside {
            self.tables.read().translate_replicas(broker_name, &mut broker_addrs)?;
        }
        let epoch = epoch.filter(|_| broker_addrs.contains_key(&MASTER_ID));
        let is_master_expected = !broker_addrs.contains_key(&MASTER_ID)
            && self.controller.as_ref().is_some_and(|controller| controller.has_elected_master(broker_name));
        let group =
            BrokerMemberGroup { broker_addrs, broker_name: broker_name.to_owned(), cluster: cluster.to_owned() };
        succeed(request, out, |frame| {
            // Not Apache's. It lets a client choose between name servers that disagree about the master.
            frame.ext_i64("masterEpoch", epoch.unwrap_or(0));
            if is_master_expected {
                frame.ext_i64("expectsMaster", 1);
            }
            frame
                .begin_body()
                .extend_from_slice(&json::to_vec(&GetBrokerMemberGroupResponseBody { broker_member_group: group }));
        })
    }

    fn unregister_broker(&self, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let header: UnRegisterBrokerRequestHeader<'_> = header(request)?;
        let address = BrokerAddrInfo::new(&header.cluster_name, &header.broker_addr);
        self.tables.write().unregister_broker(&address, &header.broker_name, self.clock.running_time());
        succeed_empty(request, out)
    }

    fn query_data_version(&self, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let header: QueryDataVersionRequestHeader<'_> = header(request)?;
        let requested: Option<DataVersion> = optional_body(request)?;
        let address = BrokerAddrInfo::new(&header.cluster_name, &header.broker_addr);
        let known = self.tables.write().touch_broker(&address, self.clock.running_time());
        let changed = known.is_none() || known != requested;
        succeed(request, out, |frame| {
            frame.header(&QueryDataVersionResponseHeader { changed });
            if let Some(known) = known {
                frame.begin_body().extend_from_slice(&json::to_vec(&known));
            }
        })
    }

    fn broker_heartbeat(&self, from: &Connection, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let header: BrokerHeartbeatRequestHeader<'_> = header(request)?;
        if let Some(controller) = &self.controller {
            controller.heartbeat(from, request, &header);
        }
        let address = BrokerAddrInfo::new(&header.cluster_name, &header.broker_addr);
        self.tables.write().touch_broker(&address, self.clock.running_time());
        succeed_empty(request, out)
    }

    fn delete_topic(&self, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let header: DeleteTopicFromNamesrvRequestHeader<'_> = header(request)?;
        let cluster = header.cluster_name.as_deref().filter(|cluster| !cluster.is_empty());
        self.tables.write().delete_topic(&header.topic, cluster);
        succeed_empty(request, out)
    }

    fn register_topic(&self, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let topic = field(request, "topic")?;
        if let Some(TopicRouteData { queue_datas, .. }) = optional_body(request)? {
            let appeared = {
                let mut tables = self.tables.write();
                tables.register_topic(topic, queue_datas);
                tables.awaited.take_appeared()
            };
            tell(appeared);
        }
        succeed_empty(request, out)
    }

    fn change_write_perm(&self, request: &Command<'_>, out: &mut Vec<u8>, add: bool) -> Handled {
        let broker_name = field(request, "brokerName")?;
        let count = self.tables.write().change_write_perm(broker_name, add);
        let name = if add { "addTopicCount" } else { "wipeTopicCount" };
        succeed(request, out, |frame| frame.ext_i32(name, count))
    }
}

/// `None` without a body: Apache's name server continues with null.
fn optional_body<T: serde::de::DeserializeOwned>(request: &Command<'_>) -> Result<Option<T>, Refusal> {
    if request.body.is_empty() { Ok(None) } else { json_body(request).map(Some) }
}

fn enabled(enabled: bool) -> Handled {
    if enabled { Ok(()) } else { Err(Refusal::system_error("disable")) }
}

/// Call it without the lock of the tables: sorting and encoding take longest.
fn succeed_with_topics(request: &Command<'_>, out: &mut Vec<u8>, topics: Vec<String>) -> Handled {
    succeed_with_json(request, out, &TopicList { broker_addr: None, topic_list: topics.into_iter().collect() })
}
