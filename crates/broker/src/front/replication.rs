//! Requests of slaves, controllers and tools about replication: 60, 906, 907, 1007, 1008, 21007.

use std::sync::Arc;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::replica::{self, MasterInfo};
use rocketmq_broker_core::ops::admin::cluster::with_record;
use rocketmq_broker_core::role::archive::ArchiveRequest;
use rocketmq_broker_core::role::repair::RepairRequest;
use rocketmq_broker_core::role::snapshot;
use rocketmq_codec::header::CLUSTER_ID_FIELD;
use rocketmq_codec::level::{BelowFloor, FIELDS_FOR_LEVEL_6, LEVEL_FIELD};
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

/// Tells a slave where to connect, or with the field `part` gives it something that Apache's broker does not have.
pub(super) fn exchange_broker_ha_info(call: Call<'_>) -> Handled {
    let Call { front, core, connection, request, user, .. } = call;
    let access = &front.access;
    // These parts have the messages of all topics, so they take what copying the log does.
    let may_copy_messages = || {
        let is_listed = core.config().replication.lists(connection.peer().ip());
        let may = !access.config().authentication_enabled || is_listed || user.is_some_and(|user| user.is_super());
        may.then_some(()).ok_or_else(|| {
            Refusal::new(response_code::NO_PERMISSION, "only a super user may copy the archive or the log")
        })
    };
    if request.ext.get("part") == Some("repair") {
        may_copy_messages()?;
        return snapshots::read_store(core, request, call.out, RepairRequest::serve);
    }
    if request.ext.get("part") == Some("takeOver") {
        return succeed_with_body(request, call.out, &take_over_of(front, core));
    }
    if !core.is_master() {
        return Err(core.not_master());
    }
    match request.ext.get("part") {
        None | Some("address") => describe_master(call),
        Some(part) if snapshot::is_part(part) => {
            let build = || snapshot::build(core, part, connection.id(), request.body);
            front.snapshots.page(connection, request, call.out, build)
        }
        Some("archive") => {
            may_copy_messages()?;
            snapshots::read_store(core, request, call.out, ArchiveRequest::serve)
        }
        // A slave that is too old gets this far if its master could not ask it for its release.
        Some(part) => Err(Refusal::system_error(format_args!("there is no part {}; {BelowFloor}", excerpt(part)))),
    }
}

/// Responds with [`master_fields`], unless the request is from a slave that is too old.
fn describe_master(Call { front, core, connection, request, out, .. }: Call<'_>) -> Handled {
    let fields = master_fields(front, core)?;
    let write = move |frame: &mut FrameWriter<'_>| fields.iter().for_each(|(key, value)| frame.ext_str(key, value));
    // Apache's slave names no part.
    if request.ext.get("part").is_none() || request.ext.get(LEVEL_FIELD).is_some() {
        return succeed(request, out, write);
    }
    let id = field(request, "brokerId")?.parse().map_err(Refusal::system_error)?;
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
fn master_fields(front: &Front, core: &Core) -> Result<Vec<(&'static str, String)>, Refusal> {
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
    Ok(fields)
}

/// The latest take-over of this broker's log, or nothing.
fn take_over_of(front: &Front, core: &Core) -> Vec<u8> {
    let name = &core.config().broker_name;
    with_record(front.state.first(), |record| {
        record.take_overs.iter().rfind(|each| each.broker_name == *name).map(json::to_vec_strict).unwrap_or_default()
    })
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
