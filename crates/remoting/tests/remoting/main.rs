//! The tests of this crate that can share a process.
#![expect(clippy::unwrap_used, reason = "a failed unwrap is how these tests fail")]

mod client;
mod compression;
// Other systems have only one loopback address.
#[cfg(target_os = "linux")]
mod names;
mod pool;
#[path = "../../../testkit/shared/ports.rs"]
mod ports;
mod pre_auth;
mod server;
mod tls;
