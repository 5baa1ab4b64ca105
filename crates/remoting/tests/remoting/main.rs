//! The tests of this crate that can share a process.
#![expect(clippy::unwrap_used, reason = "a failed unwrap is how these tests fail")]

mod client;
mod pre_auth;
mod server;
mod tls;
