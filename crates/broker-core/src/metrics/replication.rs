//! Role and replication lag, for the runtime info and for Prometheus. A broker that does not replicate has none of it.

use crate::config::BrokerRole;
use crate::context::Core;
use crate::stats::page::Page;
use crate::time::cluster_clock::Trust;

/// Runtime key, metric name, help and value.
fn gauges(core: &Core) -> [(&'static str, &'static str, &'static str, i64); 7] {
    let Core { meta, store, writer, .. } = core;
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
    [
        ("brokerId", "rocketmq_broker_id", "0 for the master, -1 without a role", meta.broker_id().unwrap_or(-1)),
        ("masterEpoch", "rocketmq_master_epoch", "Increases with each election", meta.topics.epoch().into()),
        ("inSyncReplicas", "rocketmq_in_sync_replicas", "The master and its connected in-sync slaves", in_sync),
        ("replicationLagBytes", "rocketmq_replication_lag_bytes", "Lag of this slave, or of the slowest one", lag),
        (
            "replicationLagSeconds",
            "rocketmq_replication_lag_seconds",
            "How long ago this slave last had all that its master had",
            writer.replicas.lag().map_or_else(unconnected_lag, |lag| lag.as_secs().cast_signed()),
        ),
        (
            "confirmOffset",
            "rocketmq_confirm_offset",
            "Commit log offset up to which consumers can read",
            writer.replicas.confirm_offset(),
        ),
        (
            "clockErrorSeconds",
            "rocketmq_clock_error_seconds",
            "How far this machine's clock is ahead of the time that the replicas agree on",
            core.cluster_clock.as_ref().map_or(0, |clock| clock.error_ms() / 1_000),
        ),
    ]
}

pub(super) fn replication_facts(core: &Core) -> Vec<(String, String)> {
    let config = &core.meta.config().replication;
    if !config.is_enabled() {
        return Vec::new();
    }
    let role =
        config.fixed_role().unwrap_or(if core.meta.is_master() { BrokerRole::SyncMaster } else { BrokerRole::Slave });
    let numbers = gauges(core).into_iter().map(|(key, _, _, value)| (key.to_owned(), value.to_string()));
    let problem = core.writer.replicas.fitness.problem().map(|problem| ("diskProblem".to_owned(), problem));
    let is_disputed = core.cluster_clock.as_ref().is_some_and(|clock| clock.trust() == Trust::Disputed);
    let named = [("brokerRole", role.name().to_owned()), ("clocksDisagree", is_disputed.to_string())];
    numbers.chain(named.map(|(key, value)| (key.to_owned(), value))).chain(problem).collect()
}

pub(super) fn write_replication(core: &Core, page: &mut Page) {
    if core.meta.config().replication.is_enabled() {
        gauges(core).into_iter().for_each(|(_, name, help, value)| page.gauge(name, help, value as f64));
    }
}
