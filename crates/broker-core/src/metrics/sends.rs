//! Whether sends are acknowledged now, and why not.

use rocketmq_log::with_causes;

use crate::config::replication::AckRule;
use crate::context::Core;
use crate::stats::page::{Kind, Page};

pub(super) const DISK: &str = "disk";
pub(super) const NOT_MASTER: &str = "not_master";
pub(super) const TOO_FEW_REPLICAS: &str = "too_few_replicas";

/// The kind of cause and its description, unless a send would get `SEND_OK`.
pub(super) fn send_obstacle(core: &Core) -> Option<(&'static str, String)> {
    let Core { meta, store, writer, .. } = core;
    if let Err(error) = store.writable() {
        return Some((DISK, with_causes(&error)));
    }
    if writer.replicas.fitness.has_failed_write() {
        return Some((DISK, "a write to the commit log has failed, and none as large has succeeded since".to_owned()));
    }
    if !meta.is_master() {
        return Some((NOT_MASTER, "it is not the master".to_owned()));
    }
    let config = &meta.config().replication;
    let least = if config.controller_mode && !writer.replicas.acks_alone() { config.min_in_sync_replicas } else { 1 };
    let needed = match config.ack_rule() {
        AckRule::Slaves(slaves) => least.max(slaves + 1),
        AckRule::MasterOnly | AckRule::InSyncSet => least,
    };
    // Not the size of the in-sync set, which cannot shrink while the controllers have no majority.
    let present = 1 + writer.replicas.links().iter().filter(|(_, is_in_sync)| *is_in_sync).count();
    if present < needed {
        return Some((
            TOO_FEW_REPLICAS,
            format!("it needs {needed} replicas that are connected and in sync, but has {present}"),
        ));
    }
    let refusal = writer.replicas.check_enough().and_then(|()| writer.acks.check_slaves()).err()?;
    Some((TOO_FEW_REPLICAS, refusal.remark.to_string()))
}

pub(super) fn write_sends(core: &Core, page: &mut Page) {
    let obstacle = send_obstacle(core).map(|(kind, _)| kind);
    page.gauge("rocketmq_accepts_sends", "1 while a send would be acknowledged", obstacle.is_none());
    let mut metric = page.metric("rocketmq_send_obstacle", Kind::Gauge, "1 for the cause while it would not");
    for cause in [DISK, NOT_MASTER, TOO_FEW_REPLICAS] {
        metric.add(&[("cause", cause)], obstacle == Some(cause));
    }
}
