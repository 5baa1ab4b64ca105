//! How tables are kept in files under `config/` (`common/ConfigManager.java`).

pub(crate) mod checkpoint;
pub(crate) mod config_file;
pub(crate) mod follower;
pub(crate) mod snapshot;
pub(crate) mod table_file;

use rocketmq_codec::Refusal;

/// Called when a change is on disk, or with the reason why it is not.
pub type Written = Box<dyn FnOnce(Result<(), Refusal>) + Send>;

/// A table that survives a restart.
pub(crate) trait Table {
    /// Writes what has changed, and returns whether the file is up to date. Blocks; a failure is reported as an event.
    fn persist(&self) -> bool;

    /// What would be lost if the broker stopped now because the file cannot be written.
    fn unsaved_changes(&self) -> Option<String>;
}
