//! Requests of slaves, controllers and tools about replication: 60, 906, 907, 1007, 1008.

use std::hash::{DefaultHasher, Hasher};

use rocketmq_broker_core::pipeline::replicas::Link;
use rocketmq_codec::body::{EpochEntry, EpochEntryCache};
use rocketmq_codec::{Refusal, json, response_code};
use rocketmq_remoting::reply::{Handled, succeed, succeed_empty, succeed_with_body, succeed_with_json};
use serde::Serialize;

use super::context::Call;

/// `TimerCheckpoint#encode`.
const TIMER_CHECKPOINT_BYTES: usize = 56;

/// `HARuntimeInfo.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct HaRuntimeInfo {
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

pub(super) fn get_broker_ha_status(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (links, upstream) = (core.writer.replicas.links(), core.writer.replicas.upstream.lock().clone());
    let (master, end) = (core.meta.is_master(), core.store.max_physical_offset());
    let connection = |(link, in_sync): (Link, bool)| HaConnectionInfo {
        addr: format!("/{}", link.peer),
        broker_id: link.broker_id,
        diff: end - link.acked,
        in_sync,
        slave_ack_offset: link.acked,
        transfer_from_where: link.sent,
        transferred_byte_in_second: link.bytes_per_second(core.clock.uptime()),
    };
    let body = HaRuntimeInfo {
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
    };
    succeed_with_json(request, out, &body)
}

/// Tells a slave where to connect. Only the fields that start with `master` are Apache's. `tablesVersion` and the parts that are
/// served here are for slaves of an earlier release, which poll.
pub(super) fn exchange_broker_ha_info(Call { front, core, connection, request, out, user, .. }: Call<'_>) -> Handled {
    let (meta, access) = (&core.meta, &front.access);
    if !meta.is_master() {
        return Err(core.writer.replicas.not_master());
    }
    let super_user = || {
        let refusal = || Refusal::new(response_code::NO_PERMISSION, "only a super user may copy the users");
        user.filter(|user| user.is_super()).ok_or_else(refusal)
    };
    match request.ext.get("part") {
        Some(part @ ("tables" | "progress" | "progressAndQueues")) => {
            return front.snapshots.page(core, connection, request, part);
        }
        Some("selectedUsers") => return front.snapshots.users(access, connection, request, super_user()?),
        _ => {}
    }
    let ha_address = meta.ha_address.get().ok_or_else(|| {
        Refusal::system_error("this broker has no replication port: set brokerRole=ASYNC_MASTER or SYNC_MASTER")
    })?;
    let mut version = DefaultHasher::new();
    version.write(&json::to_vec(&(
        meta.topics.data_version(),
        meta.groups.data_version(),
        meta.request_modes.snapshot(),
        meta.static_topics.all(),
        access.version(),
    )));
    let body = match request.ext.get("part") {
        Some("deletions") => json::to_vec(&core.store.deletions()),
        Some("users") => access.export(super_user()?).map_err(Refusal::system_error)?,
        _ => Vec::new(),
    };
    succeed(request, out, |frame| {
        frame.ext_str("masterHaAddress", ha_address);
        meta.cluster_id.lock().as_deref().inspect(|id| frame.ext_str(rocketmq_codec::header::CLUSTER_ID_FIELD, id));
        frame.ext_str("masterAddress", &meta.advertised().address());
        frame.ext_i64("masterFlushOffset", core.store.flushed_physical_offset());
        frame.ext_i64("tablesVersion", version.finish().cast_signed());
        frame.ext_bool("hasChangeLog", true);
        frame.ext_bool("authenticationEnabled", access.config().authentication_enabled);
        frame.begin_body().extend_from_slice(&body);
    })
}

pub(super) fn get_timer_check_point(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let checkpoint = core.meta.timer_checkpoint.lock();
    succeed_with_body(
        request,
        out,
        checkpoint.get(..TIMER_CHECKPOINT_BYTES).ok_or_else(|| Refusal::system_error("The checkpoint is null"))?,
    )
}

pub(super) fn get_broker_epoch_cache(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let file = core.epochs.as_ref().ok_or_else(|| Refusal::system_error("this request only for controllerMode"))?;
    let (config, max_offset) = (core.meta.config(), core.store.max_physical_offset());
    let epochs = file.up_to(max_offset);
    let ends = epochs.iter().skip(1).map(|next| next.start).chain([i64::MAX]);
    let epoch_list = epochs
        .iter()
        .zip(ends)
        .map(|(epoch, end_offset)| EpochEntry { end_offset, epoch: epoch.number, start_offset: epoch.start })
        .collect();
    let body = EpochEntryCache {
        broker_id: core.meta.broker_id().unwrap_or(-1),
        broker_name: config.broker_name.clone(),
        cluster_name: config.broker_cluster_name.clone(),
        epoch_list,
        max_offset,
    };
    succeed_with_json(request, out, &body)
}

/// Only a hint to ask the controller now.
pub(super) fn notify_broker_role_changed(Call { front, request, out, .. }: Call<'_>) -> Handled {
    front.role_hint.notify_one();
    succeed_empty(request, out)
}
