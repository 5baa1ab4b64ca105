//! A replica's directory that was used without its controller. What it acknowledged then has the epoch of the cluster's records, so
//! as a slave it would truncate that.

use rocketmq_codec::json;
use rocketmq_store::EpochFile;
use serde::{Deserialize, Serialize};

use crate::error::BrokerError;
use crate::persist::config_file::ConfigFile;

pub(super) const FILE: &str = "singleRun.json";

#[derive(Default, Serialize, Deserialize)]
struct SingleRun {
    /// The end of the commit log when the run began.
    from: Option<i64>,
}

/// For a master without a controller, whose log ends at `log_end`. A failure to write is an event.
pub(super) fn begin(file: &ConfigFile, epochs: &EpochFile, log_end: i64) {
    if !epochs.up_to(log_end).is_empty() && file.load_or_reset::<SingleRun>().from.is_none() {
        let _reported = file.persist(&json::to_vec_pretty(&SingleRun { from: Some(log_end) }));
    }
}

/// Refuses a start under a controller if the log has grown since [`begin`].
pub(super) fn end(file: &ConfigFile, epochs: &EpochFile, log_end: i64) -> Result<(), BrokerError> {
    match file.load_or_reset::<SingleRun>().from {
        Some(from) if from < log_end && !epochs.up_to(log_end).is_empty() => Err(BrokerError::Replication(format!(
            "this replica stored {} bytes while it ran without a controller, and its cluster would truncate them. Export what you \
             need from it as a single broker, then start it with an empty directory, or delete config/{FILE}* to accept that",
            log_end - from
        ))),
        Some(_) => file.persist(&json::to_vec_pretty(&SingleRun::default())).map_err(BrokerError::Replication),
        None => Ok(()),
    }
}
