//! Tunnels: a client reaches every server of a cluster through the name server's port of any node, the entry.
//!
//! ```text
//! client          entry           target
//!   | -- Open ----> |               |
//!   | <- Entered -- | -- Relay ---> |
//!   |               | <- Challenge  |
//!   |               | -- Origin --> |
//!   | <- Opened --- | <- Opened --- |
//! ```
//!
//! After these messages the entry only copies bytes, so TLS and signatures run from end to end.
//! `connection/tunneled.rs` is the part of the two servers.

pub(crate) mod copy;
mod entries;
pub(crate) mod message;

pub use entries::TunnelEntries;

/// Where the entry of a tunnel sends a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// The entry serves the connection itself.
    Here {
        /// The `host:port` of a server of this node, whose host its certificate has.
        advertised: Option<String>,
    },
    /// The entry connects to this `host:port`.
    At(String),
    /// As [`At`](Self::At), if one of these name servers says that the target is a broker in its own process.
    AtBrokerOf(Vec<String>),
}
