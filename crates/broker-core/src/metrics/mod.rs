//! Read-only views of the broker for monitoring.

mod lag;
pub mod lookup;
pub mod prometheus;
pub mod runtime_info;
