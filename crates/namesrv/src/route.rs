//! Brokers, clusters and the queues of topics (`namesrv/routeinfo/RouteInfoManager.java`).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::body::{
    BrokerData, ClusterInfo, DataVersion, GRPC_SCHEME, MASTER_ID, QueueData, RegisterBrokerBody, TopicConfig,
    TopicList, TopicQueueMappingInfo, TopicRouteData, perm,
};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::Handled;

use crate::awaited::AwaitedTopics;
use crate::departures::{Departure, Departures};
use crate::limits;

/// Cluster and address, which identify a broker process.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct BrokerAddrInfo {
    cluster_name: String,
    broker_addr: String,
}

impl BrokerAddrInfo {
    pub(crate) fn new(cluster_name: &str, broker_addr: &str) -> Self {
        Self { cluster_name: cluster_name.to_owned(), broker_addr: broker_addr.to_owned() }
    }
}

/// A broker process that registered.
#[derive(Debug)]
struct BrokerLiveInfo {
    last_update: Duration,
    timeout: Duration,
    data_version: DataVersion,
    connection: Arc<Connection>,
    ha_server_addr: String,
    outside_addr: Option<String>,
}

/// A broker's registration (103).
pub(crate) struct Registration<'a> {
    pub(crate) cluster_name: &'a str,
    pub(crate) broker_addr: &'a str,
    pub(crate) broker_name: &'a str,
    pub(crate) broker_id: i64,
    pub(crate) ha_server_addr: &'a str,
    pub(crate) outside_addr: Option<&'a str>,
    pub(crate) zone_name: Option<&'a str>,
    /// The broker is removed when it is silent for this long.
    pub(crate) timeout: Duration,
    pub(crate) enable_acting_master: Option<bool>,
    /// The body lists all of the broker's topics, so any others are removed.
    pub(crate) has_all_topics: bool,
    /// Topics that the broker has deleted since its previous registration. The body may add them again.
    pub(crate) removed_topics: Vec<&'a str>,
    pub(crate) body: RegisterBrokerBody,
}

/// Where a registered slave finds its master.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct MasterOf {
    pub(crate) ha_server_addr: Option<String>,
    pub(crate) master_addr: Option<String>,
}

/// Everything the name server knows.
#[derive(Debug, Default)]
pub(crate) struct RouteTables {
    /// Topic to broker name to queues.
    topics: HashMap<String, BTreeMap<String, QueueData>>,
    brokers: BTreeMap<String, BrokerData>,
    clusters: BTreeMap<String, BTreeSet<String>>,
    live: HashMap<BrokerAddrInfo, BrokerLiveInfo>,
    filter_servers: HashMap<BrokerAddrInfo, Vec<String>>,
    /// Topic to broker name to the mapping of a static topic.
    mappings: HashMap<String, BTreeMap<String, TopicQueueMappingInfo>>,
    pub(crate) departures: Departures,
    /// Clients that wait for topics.
    pub(crate) awaited: AwaitedTopics,
}

fn remove_broker_from<V>(topics: &mut HashMap<String, BTreeMap<String, V>>, topic: &str, broker_name: &str) {
    let Some(brokers) = topics.get_mut(topic) else { return };
    brokers.remove(broker_name);
    if brokers.is_empty() {
        topics.remove(topic);
    }
}

impl RouteTables {
    pub(crate) fn has_broker_at(&self, address: &str) -> bool {
        self.live.keys().any(|broker| broker.broker_addr == address)
    }

    pub(crate) fn is_registered(&self, registration: &Registration<'_>) -> bool {
        self.live.contains_key(&BrokerAddrInfo::new(registration.cluster_name, registration.broker_addr))
    }

    /// Refuses a registration that would add one broker too many.
    pub(crate) fn check_capacity(&self, registration: &Registration<'_>, connection: &Connection) -> Handled {
        let is_new = !self.brokers.contains_key(registration.broker_name);
        limits::check("brokers", self.brokers.len() + usize::from(is_new), limits::MAX_BROKERS)?;
        let address = BrokerAddrInfo::new(registration.cluster_name, registration.broker_addr);
        let others =
            self.live.iter().filter(|(other, live)| live.connection.id() == connection.id() && **other != address);
        limits::check("brokers on one connection", others.count() + 1, limits::MAX_BROKERS_PER_CONNECTION)
    }

    /// Applies a broker's registration. Returns `None` (rejected) if an unknown broker registers exactly one topic,
    /// which must be an increment to a lost registration.
    pub(crate) fn register_broker(
        &mut self,
        registration: Registration<'_>,
        connection: &Arc<Connection>,
        now: Duration,
    ) -> Option<MasterOf> {
        let Registration { cluster_name, broker_addr, broker_name, broker_id, .. } = registration;
        let address = BrokerAddrInfo::new(cluster_name, broker_addr);
        let wrapper = registration.body.topic_config_serialize_wrapper;
        if self.is_older_than_registered(cluster_name, broker_name, broker_id, broker_addr, &wrapper.data_version) {
            self.live.remove(&address);
            return Some(MasterOf::default());
        }
        let known = self.brokers.get(broker_name).and_then(|broker| broker.broker_addrs.get(&broker_id));
        if known.is_none() && wrapper.topic_config_table.len() == 1 {
            return None;
        }
        self.clusters.entry(cluster_name.to_owned()).or_default().insert(broker_name.to_owned());
        let broker = self.brokers.entry(broker_name.to_owned()).or_insert_with(|| BrokerData {
            cluster: cluster_name.to_owned(),
            broker_name: broker_name.to_owned(),
            ..BrokerData::default()
        });
        broker.enable_acting_master = registration.enable_acting_master.unwrap_or(false);
        broker.zone_name = registration.zone_name.map(str::to_owned);
        // A slave that became master: one address must have one id only.
        broker.broker_addrs.retain(|id, address| address != broker_addr || *id == broker_id);
        let previous = broker.broker_addrs.insert(broker_id, broker_addr.to_owned());
        let register_first = previous.is_none_or(|address| address.is_empty());
        let is_master = broker_id == MASTER_ID;
        if is_master {
            self.departures.returned(broker_name);
        }
        let is_prime_slave = registration.enable_acting_master.is_some()
            && !is_master
            && broker.broker_addrs.keys().next() == Some(&broker_id);
        if is_master || is_prime_slave {
            let wipe_write_perm = is_prime_slave && broker.enable_acting_master;
            let changed =
                register_first || self.live.get(&address).is_none_or(|live| live.data_version != wrapper.data_version);
            for topic in registration.removed_topics {
                remove_broker_from(&mut self.topics, topic, broker_name);
                remove_broker_from(&mut self.mappings, topic, broker_name);
            }
            for config in wrapper.topic_config_table.values() {
                let unknown =
                    || !self.topics.get(&config.topic_name).is_some_and(|queues| queues.contains_key(broker_name));
                if changed || unknown() {
                    self.put_queue_data(broker_name, config, wipe_write_perm);
                }
            }
            if registration.has_all_topics {
                self.topics.retain(|topic, queues| {
                    if !wrapper.topic_config_table.contains_key(topic) {
                        queues.remove(broker_name);
                    }
                    !queues.is_empty()
                });
            }
            let mappings = wrapper.topic_queue_mapping_info_map.unwrap_or_default();
            if registration.has_all_topics {
                self.mappings.retain(|topic, brokers| {
                    if !mappings.contains_key(topic) {
                        brokers.remove(broker_name);
                    }
                    !brokers.is_empty()
                });
            }
            if changed {
                for (topic, mapping) in mappings {
                    self.mappings.entry(topic).or_default().insert(mapping.bname.clone(), mapping);
                }
            }
        }
        let live = BrokerLiveInfo {
            last_update: now,
            timeout: registration.timeout,
            data_version: wrapper.data_version,
            connection: Arc::clone(connection),
            ha_server_addr: registration.ha_server_addr.to_owned(),
            outside_addr: registration.outside_addr.map(str::to_owned),
        };
        self.live.insert(address.clone(), live);
        match registration.body.filter_server_list {
            servers if servers.is_empty() => drop(self.filter_servers.remove(&address)),
            servers => drop(self.filter_servers.insert(address, servers)),
        }
        Some(if is_master { MasterOf::default() } else { self.master_of(cluster_name, broker_name) })
    }

    /// Whether another address holds the broker's id with a higher state version: a former master that does not know yet.
    fn is_older_than_registered(
        &self,
        cluster_name: &str,
        broker_name: &str,
        broker_id: i64,
        broker_addr: &str,
        version: &DataVersion,
    ) -> bool {
        self.brokers
            .get(broker_name)
            .and_then(|broker| broker.broker_addrs.get(&broker_id))
            .filter(|address| *address != broker_addr)
            .and_then(|address| self.live.get(&BrokerAddrInfo::new(cluster_name, address)))
            .is_some_and(|live| live.data_version.state_version > version.state_version)
    }

    /// The epoch of the registered master; 0 for one without a controller.
    pub(crate) fn master_epoch(&self, broker_name: &str) -> Option<i64> {
        let broker = self.brokers.get(broker_name)?;
        let master = BrokerAddrInfo::new(&broker.cluster, broker.broker_addrs.get(&MASTER_ID)?);
        Some(self.live.get(&master)?.data_version.state_version)
    }

    fn master_of(&self, cluster_name: &str, broker_name: &str) -> MasterOf {
        let master_addr = self.brokers.get(broker_name).and_then(|broker| broker.broker_addrs.get(&MASTER_ID));
        let live = master_addr.and_then(|address| self.live.get(&BrokerAddrInfo::new(cluster_name, address)));
        match (master_addr, live) {
            (Some(address), Some(live)) => {
                let ha_server_addr = Some(live.ha_server_addr.clone()).filter(|address| !address.is_empty());
                MasterOf { ha_server_addr, master_addr: Some(address.clone()) }
            }
            _ => MasterOf::default(),
        }
    }

    fn put_queue_data(&mut self, broker_name: &str, config: &TopicConfig, wipe_write_perm: bool) {
        let queue_data = QueueData {
            broker_name: broker_name.to_owned(),
            perm: if wipe_write_perm { config.perm & !perm::WRITE } else { config.perm },
            read_queue_nums: config.read_queue_nums,
            write_queue_nums: config.write_queue_nums,
            topic_sys_flag: config.topic_sys_flag,
        };
        self.topics.entry(config.topic_name.clone()).or_default().insert(broker_name.to_owned(), queue_data);
        self.awaited.appeared(&config.topic_name);
    }

    /// Adds the queues of one topic (217), unless they name a broker that is not registered.
    pub(crate) fn register_topic(&mut self, topic: &str, queue_datas: Vec<QueueData>) {
        if queue_datas.is_empty() || queue_datas.iter().any(|data| !self.brokers.contains_key(&data.broker_name)) {
            return;
        }
        let queues = self.topics.entry(topic.to_owned()).or_default();
        for data in queue_datas {
            queues.insert(data.broker_name.clone(), data);
        }
        self.awaited.appeared(topic);
    }

    /// Forgets a topic, everywhere or on the brokers of one cluster.
    pub(crate) fn delete_topic(&mut self, topic: &str, cluster: Option<&str>) {
        self.departures.delete_topic(topic, cluster);
        let Some(cluster) = cluster else {
            self.topics.remove(topic);
            return;
        };
        let Some(brokers) = self.clusters.get(cluster) else { return };
        if let Some(queues) = self.topics.get_mut(topic) {
            queues.retain(|broker_name, _| !brokers.contains(broker_name));
            if queues.is_empty() {
                self.topics.remove(topic);
            }
        }
    }

    /// Refreshes a broker's liveness and returns the version it registered with.
    pub(crate) fn touch_broker(&mut self, address: &BrokerAddrInfo, now: Duration) -> Option<DataVersion> {
        let live = self.live.get_mut(address)?;
        live.last_update = now;
        Some(live.data_version.clone())
    }

    /// Removes or restores the write permission of all topics on a broker. Returns their number.
    pub(crate) fn change_write_perm(&mut self, broker_name: &str, add: bool) -> i32 {
        let mut count = 0;
        for data in self.topics.values_mut().filter_map(|queues| queues.get_mut(broker_name)) {
            data.perm = if add { perm::READ | perm::WRITE } else { data.perm & !perm::WRITE };
            count += 1;
        }
        count
    }

    /// Forgets a broker process, and its name and queues when it was the last of that name.
    pub(crate) fn unregister_broker(&mut self, address: &BrokerAddrInfo, broker_name: &str, now: Duration) {
        self.note_departure(address, broker_name, now);
        self.live.remove(address);
        self.filter_servers.remove(address);
        let Some(broker) = self.brokers.get_mut(broker_name) else { return };
        broker.broker_addrs.retain(|_, known| *known != address.broker_addr);
        let no_master = !broker.broker_addrs.contains_key(&MASTER_ID);
        if !broker.broker_addrs.is_empty() {
            if broker.enable_acting_master && no_master {
                self.change_write_perm(broker_name, false);
            }
            return;
        }
        self.brokers.remove(broker_name);
        if let Some(names) = self.clusters.get_mut(&address.cluster_name) {
            names.remove(broker_name);
            if names.is_empty() {
                self.clusters.remove(&address.cluster_name);
            }
        }
        self.topics.retain(|_, queues| {
            queues.remove(broker_name);
            !queues.is_empty()
        });
    }

    /// Remembers the queues of a broker, if the process that leaves is its master.
    fn note_departure(&mut self, address: &BrokerAddrInfo, broker_name: &str, now: Duration) {
        let master = self.brokers.get(broker_name).and_then(|broker| broker.broker_addrs.get(&MASTER_ID));
        if master != Some(&address.broker_addr) {
            return;
        }
        let mut servers = self.filter_servers.get(address).into_iter().flatten();
        let queues = self.topics.iter().filter_map(|(topic, all)| Some((topic.clone(), all.get(broker_name)?.clone())));
        let departure = Departure {
            cluster: address.cluster_name.clone(),
            since: now,
            has_grpc_port: servers.any(|server| server.starts_with(GRPC_SCHEME)),
            is_retired: false,
            queues: queues.collect(),
        };
        self.departures.left(broker_name, departure);
    }

    /// Whether a broker has registered over a connection.
    pub(crate) fn has_broker_on(&self, connection: &Connection) -> bool {
        self.live.values().any(|live| live.connection.id() == connection.id())
    }

    /// Forgets the brokers that registered over a connection, and the client on it.
    pub(crate) fn connection_ended(&mut self, connection_id: u64, now: Duration) {
        self.awaited.forget(connection_id);
        self.forget(now, |live| live.connection.id() == connection_id);
    }

    /// Forgets the brokers that are silent for too long and returns their connections.
    pub(crate) fn expire(&mut self, now: Duration) -> Vec<Arc<Connection>> {
        self.awaited.expire(now);
        self.forget(now, |live| live.last_update + live.timeout < now)
    }

    fn forget(&mut self, now: Duration, gone: impl Fn(&BrokerLiveInfo) -> bool) -> Vec<Arc<Connection>> {
        let addresses: Vec<_> =
            self.live.iter().filter(|(_, live)| gone(live)).map(|(address, _)| address.clone()).collect();
        let mut connections = Vec::with_capacity(addresses.len());
        for address in addresses {
            let owner = self.brokers.iter().find(|(_, broker)| {
                broker.cluster == address.cluster_name
                    && broker.broker_addrs.values().any(|known| *known == address.broker_addr)
            });
            let owner = owner.map(|(name, _)| name.clone()).unwrap_or_default();
            if let Some(live) = self.live.get(&address) {
                connections.push(Arc::clone(&live.connection));
            }
            self.unregister_broker(&address, &owner, now);
        }
        connections
    }

    /// The topic's route (105); `None` when no registered broker has it.
    pub(crate) fn pickup_topic_route_data(&self, topic: &str, now: Duration) -> Option<TopicRouteData> {
        let queues = self.topics.get(topic)?;
        let broker_datas: Vec<_> = queues.keys().filter_map(|name| self.brokers.get(name)).cloned().collect();
        if broker_datas.is_empty() {
            return None;
        }
        let mut filter_server_table = BTreeMap::new();
        if !self.filter_servers.is_empty() {
            for broker in &broker_datas {
                for address in broker.broker_addrs.values() {
                    if let Some(servers) = self.filter_servers.get(&BrokerAddrInfo::new(&broker.cluster, address)) {
                        filter_server_table.insert(address.clone(), servers.clone());
                    }
                }
            }
        }
        Some(TopicRouteData {
            absent_masters: self.departures.of_topic(topic, now),
            broker_datas,
            filter_server_table,
            order_topic_conf: None,
            queue_datas: queues.values().cloned().collect(),
            topic_queue_mapping_by_broker: self.mappings.get(topic).cloned(),
        })
    }

    /// All clusters with their brokers (106), without the departed masters.
    pub(crate) fn cluster_info(&self, now: Duration) -> ClusterInfo {
        ClusterInfo {
            absent_masters: self.departures.names(now),
            broker_addr_table: self.brokers.clone(),
            cluster_addr_table: self.clusters.clone(),
            departed_masters: Vec::new(),
        }
    }

    /// All topics (206).
    pub(crate) fn all_topics(&self) -> Vec<String> {
        self.topics.keys().cloned().collect()
    }

    /// Topics for which `is_meant(unit, unit_sub)` holds, by the flags of the first broker that has them
    /// (`TopicSysFlag.java`).
    pub(crate) fn unit_topics(&self, is_meant: fn(bool, bool) -> bool) -> TopicList {
        let has_flags = |queues: &BTreeMap<String, QueueData>| {
            let flags = queues.values().next().map_or(0, |data| data.topic_sys_flag);
            is_meant(flags & 1 != 0, flags & 2 != 0)
        };
        let topics = self.topics.iter().filter(|(_, queues)| has_flags(queues)).map(|(topic, _)| topic.clone());
        TopicList { broker_addr: None, topic_list: topics.collect() }
    }

    /// The addresses of a broker by its ids.
    pub(crate) fn addresses(&self, broker_name: &str) -> BTreeMap<i64, String> {
        self.brokers.get(broker_name).map(|broker| broker.broker_addrs.clone()).unwrap_or_default()
    }

    /// The outside address of the replica at `broker_addr`.
    pub(crate) fn outside_address(&self, broker_name: &str, broker_addr: &str) -> Option<&str> {
        let address = BrokerAddrInfo::new(&self.brokers.get(broker_name)?.cluster, broker_addr);
        self.live.get(&address)?.outside_addr.as_deref()
    }

    /// The inner and the outside address of each replica that has both, in the order of the brokers' names.
    pub(crate) fn outside_addresses(&self) -> impl Iterator<Item = (&str, &str)> {
        self.brokers.iter().flat_map(move |(name, broker)| {
            let replicas = broker.broker_addrs.values();
            replicas.filter_map(move |inner| Some((inner.as_str(), self.outside_address(name, inner)?)))
        })
    }

    /// Topics with queues on a broker of the cluster (224); none for an unknown cluster.
    pub(crate) fn topics_of_cluster(&self, cluster: &str) -> Vec<String> {
        let brokers = self.clusters.get(cluster);
        let has_queues = |queues: &BTreeMap<String, QueueData>| {
            brokers.is_some_and(|brokers| queues.keys().any(|name| brokers.contains(name)))
        };
        let topics = self.topics.iter().filter(|(_, queues)| has_queues(queues)).map(|(topic, _)| topic.clone());
        topics.collect()
    }

    /// Names of clusters and brokers, which are topics too, and one broker's address (304).
    pub(crate) fn system_topics(&self) -> TopicList {
        let names = self.clusters.iter().flat_map(|(cluster, brokers)| std::iter::once(cluster).chain(brokers));
        TopicList {
            broker_addr: self.brokers.values().find_map(|broker| broker.broker_addrs.values().next().cloned()),
            topic_list: names.cloned().collect(),
        }
    }
}
