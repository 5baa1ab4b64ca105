//! Requests of slaves, controllers and tools about replication: 60, 906, 907, 1007, 1008, 21007.

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::replica::{self, MasterInfo};
use rocketmq_broker_core::ops::admin::cluster::with_record;
use rocketmq_broker_core::role::archive::ArchiveRequest;
use rocketmq_broker_core::role::repair::RepairRequest;
use rocketmq_broker_core::role::snapshot;
use rocketmq_codec::header::CLUSTER_ID_FIELD;
use rocketmq_codec::{Refusal, excerpt, json, response_code};
use rocketmq_env::panics::FaultDomain;
use rocketmq_remoting::reply::{Handled, field, succeed, succeed_empty, succeed_with_body, succeed_with_json};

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

/// Tells a slave where to connect. Only the fields that start with `master` are Apache's. `tablesVersion`, the
/// deletions and the parts with users are for slaves of earlier releases.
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
    let super_user = || {
        let refusal = || Refusal::new(response_code::NO_PERMISSION, "only a super user may copy the users");
        user.filter(|user| user.is_super()).ok_or_else(refusal)
    };
    match request.ext.get("part") {
        Some(part) if snapshot::is_part(part) => {
            return front
                .snapshots
                .page(connection, request, call.out, || snapshot::build(core, part, connection.id(), request.body));
        }
        Some("selectedUsers") => return snapshots::users(access, request, call.out, super_user()?),
        Some("archive") => {
            may_copy_messages()?;
            return snapshots::read_store(core, request, call.out, ArchiveRequest::serve);
        }
        _ => {}
    }
    let master = MasterInfo::of(core, access.version())?;
    let body = match request.ext.get("part") {
        Some("deletions") => json::to_vec(&replica::deletions(core)),
        Some("users") => access.export(super_user()?).map_err(Refusal::system_error)?,
        _ => Vec::new(),
    };
    succeed(request, call.out, |frame| {
        frame.ext_str("masterHaAddress", master.ha_address);
        master.cluster_id.as_deref().inspect(|id| frame.ext_str(rocketmq_codec::header::CLUSTER_ID_FIELD, id));
        frame.ext_str("masterAddress", &core.advertised().address());
        frame.ext_i64("masterFlushOffset", master.flushed_offset);
        frame.ext_i64("tablesVersion", master.tables_version);
        frame.ext_bool("hasChangeLog", true);
        frame.ext_bool("hasArchive", true);
        frame.ext_bool("keepsClusterState", front.state.is_keeper());
        frame.ext_bool("acceptsForwarded", true);
        frame.ext_bool("authenticationEnabled", access.config().authentication_enabled);
        front.state.check_fields().iter().for_each(|(key, value)| frame.ext_str(key, value));
        frame.begin_body().extend_from_slice(&body);
    })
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
