//! What a state that follows from the commit log tells the driver (`role/driver.rs`), which decides when each step happens.

use rocketmq_store::StoreError;

use crate::error::{Attempt, BrokerError};
use crate::meta::progress::Progress;
use crate::persist::follower::Follower;
use crate::pipeline::writer::Writer;

/// When a state is compared with the log. No record is written meanwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    Start,
    Truncation,
    Promotion,
}

/// What a start finds of a checkpoint and its `.bak`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Found,
    /// Neither exists, and perhaps neither ever did: Apache's broker and earlier releases do not record that.
    Absent,
    /// Neither exists, although one did.
    Lost,
}

/// A state that follows from the commit log.
pub(crate) trait DerivedState {
    /// Whether retention has to keep the log before a position.
    fn needs_log_before(&self, writer: &Writer, position: i64) -> Result<bool, StoreError>;

    /// At the start, for each of its checkpoints: what is lost because that is missing or outdated.
    fn loss(&self, _: &Writer, _file: &str, _: Presence) -> Result<Option<&'static str>, StoreError> {
        Ok(None)
    }

    /// Makes sure that no start believes its files about records that are about to be cut off.
    fn before_truncation(&self) -> Attempt {
        Ok(())
    }

    /// Corrects what does not fit the queues.
    fn reconcile(&self, _: &Writer, _: Occasion) -> Result<(), BrokerError> {
        Ok(())
    }

    /// On a master that stops on purpose, while its services are paused: appends what it has only in memory, unless
    /// [`share`](Self::share) has that. It has no default, so that a new state cannot overlook it.
    fn pass_on(&self, writer: &Writer) -> Attempt;

    /// On a master: adds what its records do not show.
    fn share(&self, _: &Writer, _: &mut Progress) {}

    /// On a slave: takes that over. With `durably`, a state that writes its own files does so before it returns.
    fn adopt(&self, _: &Writer, _: &mut Progress, _durably: bool) -> Attempt {
        Ok(())
    }

    /// On a slave: whether it lacks nothing that the rest of the log will not bring.
    fn is_complete(&self, _: &Writer) -> Attempt<bool> {
        Ok(true)
    }

    /// `None` for a state that its own service applies and saves.
    fn follower(&self) -> Option<&dyn Follower> {
        None
    }
}
