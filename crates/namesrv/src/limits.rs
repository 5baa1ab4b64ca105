//! Limits that keep one request or one connection from stalling the name server. All are far above real use.

use rocketmq_codec::response_code;
use rocketmq_remoting::reply::{Handled, Refusal};

/// Topics in one registration.
pub(crate) const MAX_TOPICS: usize = 200_000;
/// A compressed registration after inflating.
pub(crate) const MAX_INFLATED_BYTES: usize = 32 * 1024 * 1024;
/// Larger registrations are decoded off the event loop.
pub(crate) const INLINE_REGISTRATION_BYTES: usize = 64 * 1024;
/// Registrations that wait for that.
pub(crate) const MAX_QUEUED_BYTES: usize = 256 * 1024 * 1024;
/// Each header field of a registration: the broker's name is copied for each of its topics.
pub(crate) const MAX_FIELD_BYTES: usize = 512;
/// The addresses of a broker's filter servers, which are copied into each route.
pub(crate) const MAX_FILTER_SERVER_BYTES: usize = 4096;
/// Broker names.
pub(crate) const MAX_BROKERS: usize = 10_000;
/// Masters that are remembered after they have left, and the topics of them all. The oldest is forgotten first.
pub(crate) const MAX_ABSENT_MASTERS: usize = 256;
pub(crate) const MAX_ABSENT_TOPICS: usize = 1_000_000;
/// Brokers that register over one connection: when it closes, all topics are scanned for each of them.
pub(crate) const MAX_BROKERS_PER_CONNECTION: usize = 32;
/// The body of any other request.
pub(crate) const MAX_BODY_BYTES: usize = 1024 * 1024;
/// One KV namespace, which has to fit into a response.
pub(crate) const MAX_NAMESPACE_BYTES: usize = 2 * 1024 * 1024;
/// KV namespaces.
pub(crate) const MAX_NAMESPACES: usize = 1_000;

pub(crate) fn check(what: &str, count: usize, limit: usize) -> Handled {
    if count <= limit {
        return Ok(());
    }
    Err(Refusal::new(
        response_code::INVALID_PARAMETER,
        format!("{count} {what} exceed the name server's limit of {limit}"),
    ))
}
