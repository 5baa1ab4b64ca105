//! Consuming lite topics. Their state is in `pipeline::lite`, because every append changes it.

pub mod ack;
pub mod members;
pub mod pop;
pub mod pull;
pub(super) mod reset;
pub mod upkeep;
