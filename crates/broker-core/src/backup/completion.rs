//! The report with which a backup tells a master that it is complete.

use rocketmq_codec::level::Level;
use rocketmq_codec::{Refusal, response_code};

use crate::context::Core;
use crate::meta::journal::Key;
use crate::persist::{Table, Written};

/// Records that a backup of the state with this time is complete, and calls `then` once the replicas have confirmed
/// that. `store` is the id of the log that was copied, which the command of 0.8.0 and before does not name. Blocks.
pub fn record(core: &Core, time_ms: i64, store: Option<&str>, then: Written) -> Result<(), Refusal> {
    let Core { meta, writer, .. } = core;
    // The next backup would take an emptied store with this time for one that was restored from the copy.
    if store.is_some_and(|copied| meta.checkpoint.log_id().as_deref() != Some(copied)) {
        let remark = format!("broker {} has another store now; back it up again", core.config().broker_name);
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    // The backup exists, so the master shows its time even if no slave confirms it.
    meta.last_backup.lock().time_ms = Some(time_ms);
    if !meta.last_backup.persist() {
        return Err(Refusal::system_error("config/lastBackup.json cannot be written"));
    }
    writer.check_confirmable()?;
    // A slave of an earlier release would warn of a change that it cannot read. It gets the time with its next poll.
    if writer.replicas.slave_below(Level::LOGS_BACKUPS).is_none() {
        meta.journal.note(|| Key::LastBackup);
    }
    writer.confirming(then)(Ok(()));
    Ok(())
}
