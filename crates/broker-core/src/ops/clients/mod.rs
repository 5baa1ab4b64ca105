//! What clients do besides moving messages: joining, sharing queues and committing offsets.

pub mod assignment;
pub mod heartbeat;
pub mod locks;
pub mod offsets;
