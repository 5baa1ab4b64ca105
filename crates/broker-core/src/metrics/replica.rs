//! This broker as a replica, for slaves, controllers and tools.

use rocketmq_codec::Refusal;
use rocketmq_codec::body::{EpochEntry, EpochEntryCache};
use serde::Serialize;

use crate::context::Core;
use crate::replicas::Link;

/// `TimerCheckpoint#encode`.
const TIMER_CHECKPOINT_BYTES: usize = 56;

/// `HARuntimeInfo.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HaRuntimeInfo {
    #[serde(skip_serializing_if = "Option::is_none")]
    ha_client_runtime_info: Option<HaClientInfo>,
    ha_connection_info: Vec<HaConnectionInfo>,
    in_sync_slave_nums: usize,
    master: bool,
    master_commit_log_max_offset: i64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HaConnectionInfo {
    addr: String,
    /// Not Apache's.
    #[serde(skip_serializing_if = "Option::is_none")]
    broker_id: Option<i64>,
    diff: i64,
    in_sync: bool,
    /// Not Apache's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    slow: bool,
    slave_ack_offset: i64,
    transfer_from_where: i64,
    transferred_byte_in_second: i64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HaClientInfo {
    last_read_timestamp: i64,
    last_write_timestamp: i64,
    master_addr: String,
    max_offset: i64,
}

/// What a master reports to a slave before that connects.
#[derive(Debug)]
pub struct MasterInfo<'a> {
    /// Where slaves connect.
    pub ha_address: &'a str,
    /// The cluster that the store belongs to, under this package's controller.
    pub cluster_id: Option<String>,
    /// How much of the commit log is on disk.
    pub flushed_offset: i64,
}

impl<'a> MasterInfo<'a> {
    /// Fails without a replication port.
    pub fn of(Core { meta, store, .. }: &'a Core) -> Result<Self, Refusal> {
        let ha_address = meta.ha_address.get().ok_or_else(|| {
            Refusal::system_error("this broker has no replication port: set brokerRole=ASYNC_MASTER or SYNC_MASTER")
        })?;
        Ok(Self {
            ha_address,
            cluster_id: meta.cluster_id.lock().clone(),
            flushed_offset: store.flushed_physical_offset(),
        })
    }
}

/// A master's links to its slaves, or a slave's link to its master.
pub fn ha_status(core: &Core) -> HaRuntimeInfo {
    let (links, upstream) = (core.writer.replicas.links(), core.writer.replicas.upstream.lock().clone());
    let (master, end) = (core.meta.is_master(), core.store.max_physical_offset());
    let left_behind = core.writer.replicas.left_behind();
    let connection = |(link, in_sync): (Link, bool)| HaConnectionInfo {
        addr: format!("/{}", link.peer),
        broker_id: link.broker_id,
        diff: end - link.acked,
        in_sync,
        slow: link.broker_id.is_some_and(|id| left_behind.contains(&id)),
        slave_ack_offset: link.acked,
        transfer_from_where: link.sent,
        transferred_byte_in_second: link.bytes_per_second(core.connection_clock().running_time()),
    };
    HaRuntimeInfo {
        ha_client_runtime_info: (!master).then_some(HaClientInfo {
            last_read_timestamp: upstream.last_read_ms,
            last_write_timestamp: upstream.last_write_ms,
            master_addr: upstream.address,
            max_offset: end,
        }),
        in_sync_slave_nums: links.iter().filter(|(_, in_sync)| *in_sync).count(),
        ha_connection_info: links.into_iter().map(connection).collect(),
        master,
        master_commit_log_max_offset: if master { end } else { upstream.log_end },
    }
}

/// Which master wrote which part of the log. Fails unless in controller mode.
pub fn epochs(core: &Core) -> Result<EpochEntryCache, Refusal> {
    let file = core.epochs.as_ref().ok_or_else(|| Refusal::system_error("this request only for controllerMode"))?;
    let (config, max_offset) = (core.meta.config(), core.store.max_physical_offset());
    let epochs = file.up_to(max_offset);
    let ends = epochs.iter().skip(1).map(|next| next.start).chain([i64::MAX]);
    let epoch_list = epochs
        .iter()
        .zip(ends)
        .map(|(epoch, end_offset)| EpochEntry { end_offset, epoch: epoch.number, start_offset: epoch.start })
        .collect();
    Ok(EpochEntryCache {
        broker_id: core.meta.broker_id().unwrap_or(-1),
        broker_name: config.broker_name.clone(),
        cluster_name: config.broker_cluster_name.clone(),
        epoch_list,
        max_offset,
    })
}

/// The master's latest timer checkpoint, in Apache's format.
pub fn timer_checkpoint(core: &Core) -> Result<Vec<u8>, Refusal> {
    let checkpoint = core.meta.timer_checkpoint.lock().get(..TIMER_CHECKPOINT_BYTES).map(<[u8]>::to_vec);
    checkpoint.ok_or_else(|| Refusal::system_error("The checkpoint is null"))
}

/// Whether its store has this cluster id.
pub fn belongs_to(core: &Core, cluster_id: &str) -> bool {
    core.meta.cluster_id.lock().as_deref() == Some(cluster_id)
}
