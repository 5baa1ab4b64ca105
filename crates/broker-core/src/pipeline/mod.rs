//! The path of messages into the store, and from there to waiting consumers.

pub(crate) mod acks;
pub(crate) mod batch;
pub(crate) mod blocking;
pub(crate) mod change_log;
pub mod cluster_clock;
pub(crate) mod confirm;
pub(crate) mod deduplication;
pub(crate) mod delivery;
pub(crate) mod derived;
pub(crate) mod destination;
pub(crate) mod doubts;
pub(crate) mod duplicates;
pub(crate) mod failure;
pub(crate) mod firing_log;
pub(crate) mod half_message;
pub(crate) mod index;
pub(crate) mod lite;
mod lite_log;
pub(crate) mod origin;
pub(crate) mod parsed_properties;
pub mod replicas;
pub(crate) mod routing;
pub(crate) mod sender_properties;
pub(crate) mod store_times;
pub(crate) mod throttle;
pub(crate) mod transaction_age;
pub(crate) mod waiters;
pub mod writer;

/// A failure of the store as a refusal, with its causes.
pub(crate) fn store_error(error: rocketmq_store::StoreError) -> rocketmq_codec::Refusal {
    use rocketmq_codec::response_code::{SERVICE_NOT_AVAILABLE, SYSTEM_ERROR};
    // Clients wait for a broker that is not available.
    let code = if matches!(error, rocketmq_store::StoreError::Repairing { .. }) {
        SERVICE_NOT_AVAILABLE
    } else {
        SYSTEM_ERROR
    };
    rocketmq_codec::Refusal::new(code, rocketmq_log::with_causes(&error))
}
