//! Offline tools for a stopped store: detect file sizes, verify consistency, and rebuild derived files from the commit
//! log.

mod archive;
mod file_sizes;
mod log;
mod queue_units;
mod rebuild;
mod verify;

pub use rebuild::rebuild;
pub use verify::{Fault, VerifyReport, verify};
