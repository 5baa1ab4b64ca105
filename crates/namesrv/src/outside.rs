//! The second port, for clients in another network. Its responses name each broker by the outside address that it has
//! registered.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use rocketmq_auth::Party;
use rocketmq_codec::body::{BrokerData, ClusterInfo, MASTER_ID, REPLICA_GROUP_SCHEME, STORE_SCHEME, TopicRouteData};
use rocketmq_codec::{Command, request_code, response_code};
use rocketmq_remoting::reply::{Handled, Refusal};
use rocketmq_remoting::{Acceptance, Burst, Connection, Service};

use crate::processor::NameServerService;
use crate::route::{Registration, RouteTables};

const REMEDY: &str = "start it with --outside-address (the setting outsideAddress)";

/// The port at which a request has arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Inside,
    Outside,
}

/// It has no [`Service::identity`], because any name may lead here, even that of a peer which forwards the port.
pub(crate) struct OutsideService(pub(crate) Arc<NameServerService>);

impl Service for OutsideService {
    type Session = ();

    fn serve(&self, connection: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        self.0.serve_at(Side::Outside, connection, burst);
    }

    fn sender(&self, connection: &Connection, request: &Command<'_>) -> Option<(Party, IpAddr)> {
        // No connection to this port may count as a node's.
        check_served(request.code).ok()?;
        self.0.sender(connection, request)
    }

    fn acceptance(&self, change: Acceptance) {
        self.0.acceptance(change);
    }

    fn disconnected(&self, connection: &Arc<Connection>, reason: &str) {
        self.0.disconnected(connection, reason);
    }
}

/// An allow list of what clients and the administration of topics need, so that a request that is added later stays
/// inside.
pub(crate) fn check_served(code: i32) -> Handled {
    use request_code::*;
    match code {
        GET_ROUTEINFO_BY_TOPIC
        | GET_BROKER_CLUSTER_INFO
        | GET_BROKER_MEMBER_GROUP
        | GET_ALL_TOPIC_LIST_FROM_NAMESERVER
        | GET_TOPICS_BY_CLUSTER
        | GET_SYSTEM_TOPIC_LIST_FROM_NS
        | GET_UNIT_TOPIC_LIST
        | GET_HAS_UNIT_SUB_TOPIC_LIST
        | GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST
        | GET_KV_CONFIG
        | GET_KVLIST_BY_NAMESPACE
        | PUT_KV_CONFIG
        | DELETE_KV_CONFIG
        | DELETE_TOPIC_IN_NAMESRV => Ok(()),
        // Tools would take "not supported" for a cluster without controllers.
        _ => Err(Refusal::new(
            response_code::NO_PERMISSION,
            format!(
                "the outside port of a name server does not serve {}: use its main port",
                name(code).unwrap_or("this request")
            ),
        )),
    }
}

impl RouteTables {
    /// Replaces the addresses of a broker's replicas, and leaves out the slaves that have no outside address.
    ///
    /// A master without one is an error. Its inner address might lead to another broker out there, and without its
    /// queues clients would move ordering keys elsewhere. After an error they keep the route that they have.
    pub(crate) fn translate_replicas(&self, broker_name: &str, addresses: &mut BTreeMap<i64, String>) -> Handled {
        for (id, inner) in std::mem::take(addresses) {
            match self.outside_address(broker_name, &inner) {
                Some(outside) => _ = addresses.insert(id, outside.to_owned()),
                None if id == MASTER_ID => return Err(no_outside_address(broker_name, &inner)),
                None => {}
            }
        }
        Ok(())
    }

    /// A broker of which only slaves without an outside address are left counts as away.
    pub(crate) fn translate_route(&self, route: &mut TopicRouteData) -> Handled {
        let mut filter_servers = std::mem::take(&mut route.filter_server_table);
        for BrokerData { broker_name, broker_addrs, .. } in &mut route.broker_datas {
            for inner in broker_addrs.values() {
                let mut entries = filter_servers.remove(inner).unwrap_or_default();
                // The other entries are inner addresses.
                entries.retain(|entry| entry.starts_with(REPLICA_GROUP_SCHEME) || entry.starts_with(STORE_SCHEME));
                if let Some(outside) = self.outside_address(broker_name, inner)
                    && !entries.is_empty()
                {
                    route.filter_server_table.insert(outside.to_owned(), entries);
                }
            }
            self.translate_replicas(broker_name, broker_addrs)?;
        }
        route.broker_datas.retain(|broker| !broker.broker_addrs.is_empty());
        if route.broker_datas.is_empty() {
            return Err(Refusal::system_error(
                "the topic has no master, and none of its slaves has an outside address",
            ));
        }
        route.queue_datas.retain(|data| route.broker_datas.iter().any(|it| it.broker_name == data.broker_name));
        Ok(())
    }

    /// As [`Self::translate_route`], for the list of all brokers.
    pub(crate) fn translate_cluster_info(&self, info: &mut ClusterInfo) -> Handled {
        for (broker_name, broker) in &mut info.broker_addr_table {
            self.translate_replicas(broker_name, &mut broker.broker_addrs)?;
        }
        info.broker_addr_table.retain(|_, broker| !broker.broker_addrs.is_empty());
        for names in info.cluster_addr_table.values_mut() {
            names.retain(|name| info.broker_addr_table.contains_key(name));
        }
        Ok(())
    }

    /// What the operator has to know about the outside address in a registration, unless the broker has only repeated
    /// it.
    pub(crate) fn outside_problem(&self, registration: &Registration<'_>) -> Option<String> {
        let Registration { broker_name, broker_addr, outside_addr, .. } = *registration;
        let is_known = self.addresses(broker_name).values().any(|known| known == broker_addr);
        if is_known && self.outside_address(broker_name, broker_addr) == outside_addr {
            return None;
        }
        let Some(outside) = outside_addr else {
            return Some(format!(
                "broker {broker_name} at {broker_addr} has no outside address, so the outside port refuses its routes \
                 while it is the master: {REMEDY}"
            ));
        };
        let (other, _) = self.outside_addresses().find(|(inner, taken)| *taken == outside && *inner != broker_addr)?;
        Some(format!(
            "the brokers at {other} and {broker_addr} have the same outside address {outside}: give each its own host or port"
        ))
    }
}

fn no_outside_address(broker_name: &str, inner: &str) -> Refusal {
    Refusal::system_error(format!("the master of broker {broker_name} at {inner} has no outside address: {REMEDY}"))
}
