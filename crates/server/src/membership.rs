//! A node's place in its cluster, and the settings that follow from that.

use std::net::Ipv4Addr;

use rocketmq_broker::Placement;

use crate::groups::FIRST_GROUP;
use crate::settings::{SEPARATOR, line};

/// Settings that let a cluster survive the failure of any one node. A frozen master or slave is replaced after 1.5 s,
/// which is within the 3 s for which a send waits by default.
const FAILOVER_DEFAULTS: &str = "\
allAckInSyncStateSet=true
minInSyncReplicas=2
brokerHeartbeatInterval=200
controllerHeartBeatTimeoutMills=1500
haMaxTimeSlaveNotCatchup=1500
checkSyncStateSetPeriod=250
syncBrokerMetadataPeriod=1000
";

/// The nodes of a set.
#[derive(Debug, Clone)]
pub struct Peers {
    /// `host:port` of each, in the same order on all of them.
    pub addresses: Vec<String>,
    /// The index of this node.
    pub own: usize,
}

impl Peers {
    pub(crate) fn own_address(&self) -> &str {
        &self.addresses[self.own]
    }
}

/// What `--peers`, `--join` and `--standby` make of a node.
#[derive(Debug, Clone)]
pub enum Membership {
    /// The node has none of these flags.
    Single,
    /// The node and its peers run the cluster's name servers and controllers.
    FirstSet(Peers),
    /// The node and its peers add replica groups to a cluster.
    AdditionalSet {
        /// The nodes of the additional node set.
        peers: Peers,
        /// `host:port` of the name servers of the first set.
        controllers: Vec<String>,
    },
    /// The node copies the replica groups of a set, and no send waits for it.
    Standby {
        /// `host:port` of the name servers of the first set.
        controllers: Vec<String>,
    },
}

impl Membership {
    /// The `broker.conf` of the node's first broker. From the weakest to the strongest, it has the defaults of a
    /// cluster, the `given` lines, the cluster's name servers, the `overrides`, and what a member cannot do without.
    pub fn settings(&self, given: &str, overrides: &str) -> String {
        let Some(controllers) = self.controllers() else { return [given, overrides].join(SEPARATOR) };
        let own_host = self.peers().map(|peers| host_of(peers.own_address()));
        let known_host = own_host.or(controllers.first().map(|address| host_of(address)));
        let mut defaults = FAILOVER_DEFAULTS.to_owned() + &line("brokerName", FIRST_GROUP);
        defaults.extend(known_host.map(|host| line("bindAddress", listen_address(host))));
        defaults.extend(own_host.map(|host| line("brokerIP1", host)));

        let controllers = controllers.join(";");
        let mut required = line("enableControllerMode", true) + &line("controllerAddr", &controllers);
        if matches!(self, Self::Standby { .. }) {
            required += &line("asyncLearner", true);
        }
        [&defaults, given, &line("namesrvAddr", &controllers), overrides, &required].join(SEPARATOR)
    }

    /// The place of the broker at `index` among the node's replica `groups`.
    pub(crate) fn placement(&self, groups: &[String], index: usize, has_name_server: bool) -> Placement {
        // An additional node set has no controllers that wait for each other at its first start, so its brokers have
        // to.
        let founders = match self {
            Self::AdditionalSet { peers, .. } => peers.addresses.len(),
            _ => 0,
        };
        if groups.len() == 1 {
            return Placement { founders, has_name_server, ..Placement::default() };
        }
        let is_preferred = match self {
            Self::Single => true,
            Self::FirstSet(peers) | Self::AdditionalSet { peers, .. } => index % peers.addresses.len() == peers.own,
            Self::Standby { .. } => false,
        };
        Placement { groups: groups.to_vec(), is_preferred, founders, has_name_server }
    }

    fn peers(&self) -> Option<&Peers> {
        match self {
            Self::FirstSet(peers) | Self::AdditionalSet { peers, .. } => Some(peers),
            Self::Single | Self::Standby { .. } => None,
        }
    }

    fn controllers(&self) -> Option<&[String]> {
        match self {
            Self::Single => None,
            Self::FirstSet(peers) => Some(&peers.addresses),
            Self::AdditionalSet { controllers, .. } | Self::Standby { controllers } => Some(controllers),
        }
    }
}

/// Without the brackets of an IPv6 address.
fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

/// A node listens on all interfaces, unless the cluster is known by a loopback address.
fn listen_address(host: &str) -> &str {
    match host {
        "localhost" => "127.0.0.1",
        "::1" => host,
        _ if host.parse().is_ok_and(|ip: Ipv4Addr| ip.is_loopback()) => host,
        _ if host.contains(':') => "::",
        _ => "0.0.0.0",
    }
}
