//! Offline tools for a stopped store: detect file sizes, verify consistency, and rebuild derived files from the commit
//! log.

mod archive;
mod fault;
mod file_sizes;
mod log;
mod queue_units;
mod rebuild;
mod verify;

pub use fault::Fault;
pub use file_sizes::FileSizes;
pub use rebuild::rebuild;
pub use verify::{VerifyReport, verify};
