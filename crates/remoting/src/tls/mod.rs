//! TLS for clients and servers. A client verifies the server unless its options turn that off.
//!
//! Apache's servers have TLS and plain text on one port and tell them apart by the first byte
//! (`NettyRemotingServer.java`, `HandshakeHandler`), so a client needs nothing but a handshake in front of its frames.

mod client;
mod configure;
mod expiry;
mod explain;
mod pem_files;
mod reload;
mod self_signed;
mod server;
mod session;
mod suites;
mod verifier;

pub use client::{TlsClient, TlsClientOptions, TlsError, Verification};
pub use expiry::Expiries;
pub(crate) use explain::explain_to_server;
pub use self_signed::SelfSigned;
pub(crate) use server::TlsServer;
pub(crate) use session::TlsSession;
