//! The servers to which this name server opens tunnels.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use rocketmq_codec::excerpt;
use rocketmq_remoting::Destination;

use crate::processor::NameServerService;

/// A broker in the name server's process.
#[derive(Debug)]
pub(crate) struct OwnBroker {
    pub(crate) advertised: String,
    /// Where this process reaches it, which it may not under the advertised address.
    local: SocketAddr,
}

impl OwnBroker {
    pub(crate) fn new(advertised: String, mut local: SocketAddr) -> Self {
        if local.ip().is_unspecified() {
            local.set_ip(if local.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
        }
        Self { advertised, local }
    }
}

impl NameServerService {
    /// Where a tunnel to `target` leads, or why there is none.
    pub(crate) fn tunnel_destination(&self, target: Option<&str>) -> Result<Destination, String> {
        if !self.config.security.allows_tunnels {
            return Err("it does not allow tunnels: start it with --allow-tunnels (allowTunnels)".to_owned());
        }
        let own_address = self.controller.as_ref().map(|controller| controller.own_address());
        let own_brokers = self.own_brokers.read();
        let Some(target) = target.filter(|target| Some(*target) != own_address) else {
            let advertised = own_address.or(own_brokers.first().map(|broker| &*broker.advertised));
            return Ok(Destination::Here { advertised: advertised.map(str::to_owned) });
        };
        if let Some(broker) = own_brokers.iter().find(|broker| broker.advertised == target) {
            return Ok(Destination::At(broker.local.to_string()));
        }
        self.destination_of_member(target)
    }

    fn destination_of_member(&self, target: &str) -> Result<Destination, String> {
        let mut peers = self.controller.as_ref().map(|controller| controller.peers()).unwrap_or_default();
        if peers.iter().any(|peer| peer == target) {
            return Ok(Destination::At(target.to_owned()));
        }
        let is_broker = self.controller.as_ref().is_some_and(|controller| controller.has_replica_at(target))
            || self.tables.read().has_broker_at(target);
        if !is_broker {
            return Err(format!("no running server of its cluster has the address {:?}", excerpt(target).to_string()));
        }
        if self.gate.requires_credentials() {
            return Ok(Destination::At(target.to_owned()));
        }
        // Without credentials anybody can register any address, so only a peer's own word counts.
        peers.retain(|peer| host_of(peer).eq_ignore_ascii_case(host_of(target)));
        if !peers.is_empty() {
            return Ok(Destination::AtBrokerOf(peers));
        }
        Err("that broker is on none of its peers, and has registered without credentials: give all servers \
             namesrvCredentials (ROCKETMQ_NAMESRV_ACCESS_KEY and ROCKETMQ_NAMESRV_SECRET_KEY)"
            .to_owned())
    }
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}
