//! Role and replication lag, for the runtime info and for Prometheus. A broker that does not replicate has none of it.

use serde::Serialize;

use crate::config::BrokerRole;
use crate::context::Core;
use crate::stats::page::Page;
use crate::time::cluster_clock::Trust;

/// The entries of the runtime info that a replica has. Its metrics describe the numbers.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields))]
pub struct ReplicationFacts {
    broker_role: &'static str,
    broker_id: i64,
    master_epoch: i64,
    in_sync_replicas: i64,
    replication_lag_bytes: i64,
    replication_lag_seconds: i64,
    confirm_offset: i64,
    clock_error_seconds: i64,
    clocks_disagree: bool,
    disk_problem: Option<String>,
}

pub(super) fn replication_facts(core: &Core) -> Option<ReplicationFacts> {
    let Core { meta, store, writer, .. } = core;
    let config = &meta.config().replication;
    if !config.is_enabled() {
        return None;
    }
    let role = config.fixed_role().unwrap_or(if meta.is_master() { BrokerRole::SyncMaster } else { BrokerRole::Slave });
    let (links, end) = (writer.replicas.links(), store.max_physical_offset());
    let in_sync = links.iter().filter(|(_, is_in_sync)| *is_in_sync).count() as i64 + i64::from(meta.is_master());
    let lag = if meta.is_master() {
        links.iter().map(|(link, _)| end - link.acked).max().unwrap_or(0)
    } else {
        (writer.replicas.upstream.lock().log_end - end).max(0)
    };
    let unconnected_lag = || {
        let last_ms = Some(store.last_store_timestamp()).filter(|last_ms| *last_ms > 0);
        (core.clock.now_ms() - last_ms.unwrap_or(core.started_ms)).max(0) / 1_000
    };
    Some(ReplicationFacts {
        broker_role: role.name(),
        broker_id: meta.broker_id().unwrap_or(-1),
        master_epoch: meta.topics.epoch().into(),
        in_sync_replicas: in_sync,
        replication_lag_bytes: lag,
        replication_lag_seconds: writer.replicas.lag().map_or_else(unconnected_lag, |lag| lag.as_secs().cast_signed()),
        confirm_offset: writer.replicas.confirm_offset(),
        clock_error_seconds: core.cluster_clock.as_ref().map_or(0, |clock| clock.error_ms() / 1_000),
        clocks_disagree: core.cluster_clock.as_ref().is_some_and(|clock| clock.trust() == Trust::Disputed),
        disk_problem: writer.replicas.fitness.problem(),
    })
}

pub(super) fn write_replication(core: &Core, page: &mut Page) {
    let Some(facts) = replication_facts(core) else { return };
    let gauges = [
        ("rocketmq_broker_id", "0 for the master, -1 without a role", facts.broker_id),
        ("rocketmq_master_epoch", "Increases with each election", facts.master_epoch),
        ("rocketmq_in_sync_replicas", "The master and its connected in-sync slaves", facts.in_sync_replicas),
        ("rocketmq_replication_lag_bytes", "Lag of this slave, or of the slowest one", facts.replication_lag_bytes),
        (
            "rocketmq_replication_lag_seconds",
            "How long ago this slave last had all that its master had",
            facts.replication_lag_seconds,
        ),
        ("rocketmq_confirm_offset", "Commit log offset up to which consumers can read", facts.confirm_offset),
        (
            "rocketmq_clock_error_seconds",
            "How far this machine's clock is ahead of the time that the replicas agree on",
            facts.clock_error_seconds,
        ),
    ];
    for (name, help, value) in gauges {
        page.gauge(name, help, value as f64);
    }
}
