//! The setting `outsideAddress`.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

/// The longest name in the DNS.
const MAX_HOST_BYTES: usize = 253;

/// Where clients in another network reach a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutsideAddress {
    /// A host name, or an IP address without brackets.
    pub host: String,
    /// `None` stands for the port that the broker listens on.
    pub port: Option<u16>,
}

impl OutsideAddress {
    pub(super) const EXPECTED: &str =
        "one host or host:port that clients can connect to (such as mq.example:30911 or [2001:db8::1]:30911)";
}

impl FromStr for OutsideAddress {
    /// Describes the valid values.
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some(host) = parse_host(text) {
            return Ok(Self { host, port: None });
        }
        let (host, port) = text.rsplit_once(':').ok_or(Self::EXPECTED)?;
        match (parse_host(host), port.parse()) {
            (Some(host), Ok(port @ 1..)) => Ok(Self { host, port: Some(port) }),
            _ => Err(Self::EXPECTED),
        }
    }
}

impl fmt::Display for OutsideAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        match port {
            Some(port) if host.contains(':') => write!(f, "[{host}]:{port}"),
            Some(port) => write!(f, "{host}:{port}"),
            None => f.write_str(host),
        }
    }
}

/// `None` for a wildcard address, and for a number alone, which was meant as a port.
fn parse_host(text: &str) -> Option<String> {
    let ip = match text.strip_prefix('[') {
        Some(rest) => Some(IpAddr::from(rest.strip_suffix(']')?.parse::<Ipv6Addr>().ok()?)),
        None => text.parse().ok(),
    };
    if let Some(ip) = ip {
        return (!ip.is_unspecified()).then(|| ip.to_string());
    }
    let is_name = text.len() <= MAX_HOST_BYTES
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        && text.bytes().any(|byte| byte.is_ascii_alphabetic());
    is_name.then(|| text.to_owned())
}
