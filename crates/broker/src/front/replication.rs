//! Requests of slaves, controllers and tools about replication: 60, 906, 907, 1007, 1008, 21007.

use std::sync::Arc;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::replica::{self, MasterInfo};
use rocketmq_broker_core::ops::admin::cluster::with_record;
use rocketmq_broker_core::role::archive::ArchiveRequest;
use rocketmq_broker_core::role::repair::RepairRequest;
use rocketmq_broker_core::role::snapshot;
use rocketmq_codec::header::CLUSTER_ID_FIELD;
use rocketmq_codec::level::{BelowFloor, FIELDS_FOR_LEVEL_6, LEVEL_FIELD, Level};
use rocketmq_codec::operation::{Operation, PART};
use rocketmq_codec::{FrameWriter, Refusal, excerpt, json, response_code};
use rocketmq_env::panics::FaultDomain;
use rocketmq_remoting::reply::{
    Handled, Responder, field, succeed, succeed_empty, succeed_with_body, succeed_with_json,
};
use rocketmq_remoting::task::spawn;

use super::context::{Call, Front};
use super::snapshots;

pub(super) fn get_broker_ha_status(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &replica::ha_status(core))
}

/// A second site has taken a cluster over. Without its controllers, a broker of it does not become a master again.
pub(super) fn supersede(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (cluster_id, successor) = (field(request, CLUSTER_ID_FIELD)?, field(request, "successor")?);
    // A controller is told itself, and has to record that before its process stops.
    if replica::belongs_to(core, cluster_id) && !core.config().placement.has_name_server {
        FaultDomain::current().fail(format!(
            "the site at {} has taken this cluster over. The data is unchanged; run `rocketmq-native site rejoin` on it", excerpt(successor)
        ));
    }
    succeed_empty(request, out)
}

/// Tells Apache's slave where to connect.
pub(super) fn exchange_broker_ha_info(Call { front, core, request, out, .. }: Call<'_>) -> Handled {
    // A slave that is too old gets this far if its master could not ask it for its release.
    if let Some(part) = request.ext.get(PART) {
        return Err(Refusal::system_error(format_args!("there is no part {}; {BelowFloor}", excerpt(part))));
    }
    succeed(request, out, master_fields(front, core)?)
}

/// Tells this project's slave where to connect, unless that is too old.
pub(super) fn describe_master(Call { front, core, connection, request, out, .. }: Call<'_>) -> Handled {
    let write = master_fields(front, core)?;
    let id = field(request, "brokerId")?.parse().map_err(Refusal::system_error)?;
    let announced = request.ext.get(LEVEL_FIELD).and_then(|text| serde_json::from_str(text).ok());
    core.note_slave_level(id, announced.unwrap_or(Level::FLOOR));
    if announced.is_some() {
        return succeed(request, out, write);
    }
    let slot = front.state.relayed.take_slot()?;
    let nodes = front.state.client().map_err(Refusal::system_error)?;
    let name_servers = front.name_server_client.upgrade().ok_or_else(|| core.not_master())?;
    let (refused, config) = (Arc::clone(&front.refused_slaves), Arc::clone(&core.config()));
    let responder = Responder::of(connection, request);
    spawn(async move {
        match refused.check(&config, id, &nodes, &name_servers).await {
            Ok(()) => responder.send(&responder.frame(response_code::SUCCESS, None, write)),
            Err(refusal) => responder.refuse(&refusal),
        }
        drop(slot);
    });
    Ok(())
}

/// Only the fields that start with `master` are Apache's.
fn master_fields(front: &Front, core: &Core) -> Result<impl FnOnce(&mut FrameWriter<'_>) + use<>, Refusal> {
    let master = MasterInfo::of(core)?;
    let mut fields = vec![
        ("masterHaAddress", master.ha_address.to_owned()),
        ("masterAddress", core.advertised().address()),
        ("masterFlushOffset", master.flushed_offset.to_string()),
        ("keepsClusterState", front.state.is_keeper().to_string()),
        ("authenticationEnabled", front.access.config().authentication_enabled.to_string()),
    ];
    fields.extend(master.cluster_id.map(|id| (CLUSTER_ID_FIELD, id)));
    fields.extend(front.state.announcement());
    fields.extend(FIELDS_FOR_LEVEL_6.map(|(key, value)| (key, value.to_owned())));
    Ok(move |frame: &mut FrameWriter<'_>| fields.iter().for_each(|(key, value)| frame.ext_str(key, value)))
}

pub(super) fn copy_tables(Call { front, core, connection, request, out, .. }: Call<'_>) -> Handled {
    front.snapshots.page(connection, request, out, || snapshot::of_tables(core, connection.id()))
}

pub(super) fn copy_progress(Call { front, core, connection, request, out, .. }: Call<'_>) -> Handled {
    front.snapshots.page(connection, request, out, || snapshot::of_progress(core, false, request.body))
}

pub(super) fn copy_progress_and_queues(Call { front, core, connection, request, out, .. }: Call<'_>) -> Handled {
    front.snapshots.page(connection, request, out, || snapshot::of_progress(core, true, request.body))
}

pub(super) fn copy_lite_topics(Call { front, core, connection, request, out, .. }: Call<'_>) -> Handled {
    front.snapshots.page(connection, request, out, || snapshot::of_state(core, Operation::CopyLiteTopics))
}

pub(super) fn copy_archive(Call { core, request, out, .. }: Call<'_>) -> Handled {
    snapshots::read_store(core, request, out, ArchiveRequest::serve)
}

pub(super) fn copy_for_repair(Call { core, request, out, .. }: Call<'_>) -> Handled {
    snapshots::read_store(core, request, out, RepairRequest::serve)
}

/// Responds with the latest take-over of this broker's log, or with nothing.
pub(super) fn get_take_over(Call { front, core, request, out, .. }: Call<'_>) -> Handled {
    let name = &core.config().broker_name;
    let latest = with_record(front.state.first(), |record| {
        record.take_overs.iter().rfind(|each| each.broker_name == *name).map(json::to_vec_strict)
    });
    succeed_with_body(request, out, &latest.unwrap_or_default())
}

pub(super) fn get_timer_check_point(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_body(request, out, &replica::timer_checkpoint(core)?)
}

pub(super) fn get_broker_epoch_cache(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &replica::epochs(core)?)
}

/// Only a hint to ask the controller now.
pub(super) fn notify_broker_role_changed(Call { front, request, out, .. }: Call<'_>) -> Handled {
    front.role_hint.notify_one();
    succeed_empty(request, out)
}
