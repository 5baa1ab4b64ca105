//! Becoming master or slave (`ReplicasManager#changeToMaster`, `#changeToSlave`).
//!
//! A *promotion* keeps the whole log, records where the new epoch begins, and only then allows writes. A *demotion*
//! stops writes and fails the sends that wait for slaves. It truncates nothing: the slave does that once it has
//! compared its log with the new master's.
//!
//! Each change blocks, and can be repeated after a failure. Nothing may copy the log meanwhile.

use rocketmq_codec::body::{MASTER_ID, SyncStateSet};
use rocketmq_log::with_causes;
use rocketmq_store::{FlushDiskType, RunFile, begin_epoch};

use super::Runtime;
use super::fresh_copy::check_complete;
use crate::config::replication::AckRule;
use crate::config::{BrokerConfig, BrokerRole};
use crate::context::Core;
use crate::derived::Occasion;
use crate::error::BrokerError;
use crate::event::BrokerEvent;
use crate::services::retention;

impl Runtime {
    pub(super) fn take_fixed_role(&self) -> Result<(), BrokerError> {
        let config = self.core.meta.config();
        if config.replication.is_enabled() && config.replication.fixed_role() != Some(BrokerRole::Slave) {
            self.announce(ack_meaning(&config));
        }
        if self.core.meta.is_master() {
            check_complete(&self.core.store).map_err(BrokerError::Replication)?;
            self.core.writer.replicas.lead(None);
        }
        self.set_writable(true)
    }

    /// Stops writing, ends the links to slaves, and fails the sends that wait for them.
    pub fn resign(&self) -> Result<(), BrokerError> {
        self.core.writer.replicas.resign();
        self.set_writable(false)
    }

    /// Makes this broker, replica `id`, the master of `epoch`.
    ///
    /// It keeps every record, also those past its confirm offset. The former master may have acknowledged a message and
    /// failed before it sent the new confirm offset, so cutting the log there would lose that message.
    pub fn promote(&self, id: i64, epoch: i32, set: SyncStateSet) -> Result<(), BrokerError> {
        let Core { store, meta, writer, epochs, .. } = &*self.core;
        check_complete(store).map_err(BrokerError::Replication)?;
        self.resign()?;
        // A start with damage in the log has left this until after the repair.
        super::replay::catch_up(writer).map_err(|refusal| BrokerError::Replication(refusal.remark))?;
        // The epoch is on disk before its first record. Otherwise a crash would leave new records in the former
        // master's epoch, where that master may have other ones, and the epochs would not show where the two logs
        // differ.
        if let Some(file) = epochs {
            let end = store.max_physical_offset();
            file.replace(&begin_epoch(file.up_to(end), epoch, end))?;
        }
        self.driver.reconcile(Occasion::Promotion)?;
        writer.replicas.lead(Some((id, set)));
        // Before the first read, because the former master may have dropped more. The service repeats and reports a failure.
        let _ = retention::expire(store, meta);
        self.set_writable(true)?;
        meta.publish_role(MASTER_ID, epoch);
        self.announce(format!("replica {id} is the master in epoch {epoch}"));
        Ok(())
    }

    /// Makes this broker, replica `id`, a slave in `epoch`.
    pub fn demote(&self, id: i64, epoch: i32) -> Result<(), BrokerError> {
        self.core.meta.publish_role(id, epoch);
        self.resign()?;
        self.announce(format!("replica {id} is a slave in epoch {epoch}"));
        Ok(())
    }

    fn announce(&self, text: String) {
        self.core.meta.config().events.emit(BrokerEvent::ReplicationChanged { text });
    }
}

/// A broker has to start and stop on a full disk too. The controller then takes its log for one that may have lost its end.
pub(super) fn save_runs(runs: Option<&RunFile>, stopped_at: Option<i64>) {
    if let Some(Err(error)) = runs.map(|runs| runs.save(stopped_at)) {
        tracing::warn!(cause = with_causes(&error), "the next start will count as one after an unclean stop");
    }
}

fn ack_meaning(config: &BrokerConfig) -> String {
    let holders = match config.replication.ack_rule() {
        AckRule::MasterOnly => "the master alone".to_owned(),
        AckRule::Slaves(count) => format!("the master and {count} slave(s)"),
        AckRule::InSyncSet => {
            format!("all in-sync replicas, at least {}", config.replication.min_in_sync_replicas.max(1))
        }
    };
    let place =
        if config.store.flush_disk_type == FlushDiskType::SyncFlush { "on the disk" } else { "in the page cache" };
    format!("an acknowledged message is {place} of {holders}")
}
