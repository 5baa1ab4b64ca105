//! The time that a broker gives to its messages, and what it does when the wall clock cannot be trusted.

pub mod cluster_clock;
mod doubts;
pub(crate) mod record_times;
mod store_times;
