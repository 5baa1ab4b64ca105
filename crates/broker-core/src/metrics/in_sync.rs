//! Whether this broker is in sync, whatever the other nodes do.

use std::time::Duration;

use rocketmq_log::with_causes;

use crate::config::OwnController;
use crate::context::Core;
use crate::ops::admin::cluster::check_admitted;
use crate::replicas::Assignment;
use crate::replicas::membership::Condition;

/// With fixed roles there is no in-sync set. A slave that keeps up under load is still behind by what is in flight.
const MAX_SLAVE_LAG_BYTES: i64 = 16 * 1024 * 1024;
const MAX_STANDBY_LAG: Duration = Duration::from_secs(5);

/// Whether this replica has caught up and still keeps up. An election or the stop of another node does not change that.
/// A master without a controller is always in sync.
///
/// # Errors
/// The reason why not.
pub fn check_in_sync(core: &Core) -> Result<(), String> {
    check_admitted(core).map_err(|refusal| refusal.remark)?;
    if is_standby(core) {
        return check_standby(core);
    }
    if core.config().replication.controller_mode {
        return core.writer.replicas.membership.lock().check(core.connection_clock().running_time());
    }
    check_role(core)
}

/// Why the controllers have not given this replica a role since its start, once that has lasted for a moment.
pub fn cause_of_no_role(core: &Core) -> Option<String> {
    if core.meta.broker_id().is_some() {
        return None;
    }
    stall_of(core, "controller")
}

/// Why this slave does not copy its master, once that has lasted for a moment.
pub fn cause_of_no_copy(core: &Core) -> Option<String> {
    stall_of(core, "replication")
}

fn stall_of(core: &Core, wanted: &str) -> Option<String> {
    core.stats.health.services().into_iter().find(|(service, _)| *service == wanted)?.1
}

/// Records the controller's response to a poll, once replica `id` has acted on it.
pub fn note_assignment(core: &Core, id: i64, assigned: &Assignment) {
    let own = Condition {
        works: check_role(core).and_then(|()| core.store.writable().map_err(|error| with_causes(&error))),
        controller_votes: core.config().own_controller.as_ref().is_none_or(OwnController::votes),
    };
    core.writer.replicas.membership.lock().observe(id, assigned, own, core.connection_clock().running_time());
}

fn check_role(core: &Core) -> Result<(), String> {
    if core.is_master() { Ok(()) } else { check_slave(core) }
}

pub(super) fn is_standby(core: &Core) -> bool {
    let config = &core.config().replication;
    config.controller_mode && config.is_learner && !core.is_master()
}

pub(super) fn check_standby(core: &Core) -> Result<(), String> {
    check_slave(core)?;
    match core.writer.replicas.lag().unwrap_or_default() {
        lag if lag > MAX_STANDBY_LAG => Err(format!("this standby is {} s behind its master", lag.as_secs())),
        _ => Ok(()),
    }
}

pub(super) fn check_slave(core: &Core) -> Result<(), String> {
    let upstream = core.writer.replicas.upstream.lock().clone();
    // After a quick restart the in-sync set may still list the former process.
    if upstream.last_read_ms == 0 || core.config().replication.is_learner && upstream.current_at.is_zero() {
        return Err("this slave has not reached its master yet".to_owned());
    }
    if core.store.is_copying_afresh() {
        return Err("this replica has not finished its fresh copy of the master".to_owned());
    }
    let groups = upstream.replica_groups;
    if core.config().replication.is_learner && groups > core.config().placement.groups.len().max(1) {
        return Err(format!(
            "this standby copies only a part of the messages; start it with --replica-groups {groups}"
        ));
    }
    if core.meta.config().replication.controller_mode {
        return Ok(());
    }
    let mut services = core.stats.health.services().into_iter();
    if let Some(stall) = services.find_map(|(service, stall)| Some(format!("{service} is stalled: {}", stall?))) {
        return Err(stall);
    }
    match upstream.log_end - core.store.max_physical_offset() {
        ..=MAX_SLAVE_LAG_BYTES => Ok(()),
        lag => Err(format!("this slave is {lag} bytes behind its master")),
    }
}
