//! The address under which clients reach the broker.

use std::net::{SocketAddr, ToSocketAddrs};

use rocketmq_codec::message::HostAddr;

use crate::config::BrokerConfig;

/// How clients and records name this broker.
#[derive(Debug)]
pub struct Advertised {
    /// Host name or IP address.
    pub host: String,
    /// Port.
    pub port: u16,
    /// Address in stored records and message ids; a host name is resolved once.
    pub store_host: HostAddr,
    /// The `host:port` for clients in another network.
    pub outside_address: Option<String>,
}

impl Advertised {
    pub(super) fn new(config: &BrokerConfig, local: SocketAddr) -> Self {
        let host = config.advertised_host();
        let port = config.advertised_port.unwrap_or(local.port());
        let resolved = (host.as_str(), port).to_socket_addrs().ok().and_then(|mut addresses| addresses.next());
        let store_host = resolved.unwrap_or(SocketAddr::new(local.ip(), port)).into();
        let outside = config.outside_address.as_ref();
        let outside_address = outside.map(|it| host_and_port(&it.host, it.port.unwrap_or(local.port())));
        Self { host, port, store_host, outside_address }
    }

    /// What clients connect to.
    pub fn address(&self) -> String {
        host_and_port(&self.host, self.port)
    }
}

/// `host:port`, with brackets around an IPv6 address.
pub fn host_and_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
