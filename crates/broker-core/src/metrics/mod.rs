//! Read-only views of the broker for monitoring.

pub mod cluster;
pub mod lag;
pub mod lookup;
pub mod prometheus;
mod replication;
pub mod runtime_info;
mod sends;
