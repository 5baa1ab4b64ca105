//! How the driver (`role/driver.rs`) applies the log to a state, and saves it.

use std::io::{self, Write};
use std::time::Duration;

use rocketmq_env::Unparker;

use super::checkpoint::{CheckpointFile, Reach};
use crate::error::Attempt;

/// Durably replaces a state by its master's.
pub(crate) type Install<'a> = Box<dyn FnOnce() -> Attempt + Send + Sync + 'a>;

/// A state that the driver keeps up with the log and saves, in every role.
pub(crate) trait Follower {
    /// Receives what wakes the driver for this state.
    fn set_service(&self, _: Unparker) {}

    /// Applies the next records, and returns the pause until the next call.
    fn apply(&self) -> Attempt<Duration>;

    /// Takes back the records from `end` on. Before a truncation they can still be read.
    fn rewind(&self, end: i64) -> Attempt;

    /// Does what is due for the files of its index.
    fn write_index(&self, _is_last: bool) -> Attempt {
        Ok(())
    }

    /// `None` while it has nothing that outlives its records.
    fn checkpoint(&self) -> Option<&CheckpointFile> {
        None
    }

    /// Whether it has changed enough for a new checkpoint.
    fn is_due(&self, _is_last: bool) -> bool {
        false
    }

    /// Writes itself, as a checkpoint or as a snapshot for a slave.
    fn write(&self, _: &mut dyn Write) -> io::Result<Reach> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Reads what its master has written.
    fn read_snapshot(&self, _: &[u8]) -> io::Result<(Reach, Install<'_>)> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
