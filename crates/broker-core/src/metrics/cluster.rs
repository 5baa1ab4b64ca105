//! The controllers and replicas as one broker finds them, and whether that allows another node to be stopped.

use std::time::Duration;

use rocketmq_codec::body::{ReplicaIdentity, ReplicasInfo};

use super::sends::{NOT_MASTER, TOO_FEW_REPLICAS, send_obstacle};
use crate::context::Core;
use crate::ops::admin::cluster::check_not_awaited;
use crate::stats::page::{Kind, Page};

/// With fixed roles there is no in-sync set. A slave that keeps up under load is still behind by what is in flight.
const MAX_SLAVE_LAG_BYTES: i64 = 16 * 1024 * 1024;
const MAX_STANDBY_LAG: Duration = Duration::from_secs(5);

/// What a controller reports about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControllerState {
    /// It leads a majority.
    Leader,
    /// It votes, has caught up, and follows a leader.
    Follower,
    /// It is catching up, and does not vote yet.
    Learner,
    /// It has not joined a cluster.
    Waiting,
    /// It cannot work, for example because of its disk.
    Failed,
    /// It is a voter without a majority.
    NoQuorum,
    /// It did not respond.
    Unreachable,
}

impl ControllerState {
    fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Learner => "learner",
            Self::Waiting => "waiting",
            Self::Failed => "failed",
            Self::NoQuorum => "no_quorum",
            Self::Unreachable => "unreachable",
        }
    }

    fn votes(self) -> bool {
        matches!(self, Self::Leader | Self::Follower)
    }
}

/// The responses to one round of requests. It is empty outside controller mode.
#[derive(Debug, Clone, Default)]
pub struct ClusterView {
    /// Each address in `controllerAddr`.
    pub controllers: Vec<(String, ControllerState)>,
    /// This broker's replica group, if a leader has described it.
    pub group: Option<ReplicasInfo>,
}

impl ClusterView {
    /// Whether this broker is in sync, and any one other node may be stopped. Without a controller, whether a master acknowledges
    /// sends, or a slave has caught up.
    ///
    /// # Errors
    /// The first reason why not.
    pub fn readiness(&self, core: &Core) -> Result<(), String> {
        let config = &core.meta.config().replication;
        if core.writer.replicas.drain.is_on() {
            return Err("it is being drained; restart it, or run `drain --cancel`".to_owned());
        }
        check_not_awaited(core).map_err(|refusal| refusal.remark)?;
        if config.controller_mode && config.is_learner && !core.is_master() {
            return check_slave(core).and_then(|()| match core.writer.replicas.lag().unwrap_or_default() {
                lag if lag > MAX_STANDBY_LAG => Err(format!("this standby is {} s behind its master", lag.as_secs())),
                _ => Ok(()),
            });
        }
        // A rolling restart adds the group. The node that is stopped next has no replica of it yet, so none has to be spared.
        let is_being_added = core.meta.config().is_further_group()
            && self.group.as_ref().is_some_and(|group| {
                group.not_in_sync_replicas.iter().all(|replica| replica.standby)
                    && group.in_sync_replicas.len() < self.controllers.len()
            });
        if config.controller_mode {
            self.check_controllers()?;
            let (address, min_in_sync) = (core.meta.advertised().address(), config.min_in_sync_replicas);
            self.check_replicas(&address, (!is_being_added).then_some(min_in_sync))?;
        }
        match send_obstacle(core) {
            None => Ok(()),
            Some((TOO_FEW_REPLICAS, _)) if is_being_added => Ok(()),
            Some((NOT_MASTER, _)) => check_slave(core),
            Some((_, description)) => Err(description),
        }
    }

    fn check_controllers(&self) -> Result<(), String> {
        let others: Vec<_> = self.controllers.iter().filter(|(_, state)| !state.votes()).collect();
        let total = self.controllers.len();
        // A single controller, or two, never have one to spare, so they cannot be nodes that are restarted in turn.
        let needed = (total / 2 + 2).min(total);
        // The one in this process is not known by its address, but it responds.
        if total - others.len() >= needed && others.iter().all(|(_, state)| *state == ControllerState::Unreachable) {
            return Ok(());
        }
        let others: Vec<_> = others.iter().map(|(address, state)| format!("{address} ({})", state.name())).collect();
        Err(format!("these controllers do not vote: {}", others.join(", ")))
    }

    /// With `min_in_sync`, one member has to be spare.
    fn check_replicas(&self, own_address: &str, min_in_sync: Option<usize>) -> Result<(), String> {
        let group = self.group.as_ref().ok_or("no leading controller has described the replicas")?;
        let members: Vec<_> = group.in_sync_replicas.iter().filter(|replica| replica.alive).collect();
        if !members.iter().any(|replica| Some(replica.broker_id) == group.master_broker_id) {
            return Err("there is no master".to_owned());
        }
        if !members.iter().any(|replica| replica.broker_address == own_address) {
            return Err("this replica is not in the in-sync set".to_owned());
        }
        let count = members.iter().filter(|replica| !replica.draining).count();
        if let Some(min_in_sync) = min_in_sync.filter(|min| count <= 1.max(*min)) {
            return Err(format!(
                "with minInSyncReplicas={min_in_sync}, none of the {count} in-sync replicas can be spared"
            ));
        }
        Ok(())
    }

    pub(super) fn write(&self, core: &Core, page: &mut Page) {
        page.gauge(
            "rocketmq_ready",
            "1 if it is in sync, and another node may be stopped",
            self.readiness(core).is_ok(),
        );
        if !core.meta.config().replication.is_enabled() {
            return;
        }
        let mut states = page.metric("rocketmq_controller_state", Kind::Gauge, "1 for the state of each controller");
        for (address, state) in &self.controllers {
            states.add(&[("controller", address), ("state", state.name())], 1);
        }
        let (members, others): (&[ReplicaIdentity], &[ReplicaIdentity]) =
            self.group.as_ref().map_or((&[], &[]), |group| (&group.in_sync_replicas, &group.not_in_sync_replicas));
        let mut alive =
            page.metric("rocketmq_replica_alive", Kind::Gauge, "1 while its heartbeats reach the controller");
        for replica in members.iter().chain(others) {
            alive.add(
                &[("replica_id", &replica.broker_id.to_string()), ("replica", &replica.broker_address)],
                replica.alive,
            );
        }
    }
}

fn check_slave(core: &Core) -> Result<(), String> {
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

#[cfg(test)]
mod tests {
    use super::ControllerState::*;
    use super::*;

    #[test]
    fn a_majority_of_voters_must_remain_and_no_controller_may_be_catching_up() {
        for (states, is_ready) in [
            (&[Leader, Follower, Follower][..], true),
            (&[Leader, Follower, Unreachable], false),
            (&[Leader, Follower, Learner], false),
            (&[Leader, Follower, Follower, Unreachable], false),
            (&[Leader, Follower, Follower, Follower, Unreachable], true),
            (&[Leader, Follower, Follower, Follower, Learner], false),
            (&[Leader, Follower, Follower, Unreachable, Unreachable], false),
            (&[Leader], true),
            (&[NoQuorum], false),
        ] {
            let controllers = states.iter().map(|state| (String::new(), *state)).collect();
            assert_eq!(ClusterView { controllers, group: None }.check_controllers().is_ok(), is_ready, "{states:?}");
        }
    }

    #[test]
    fn the_replica_must_be_a_member_of_a_set_that_has_a_master_and_one_to_spare() {
        for (own, dead, min, verdict) in [
            ("2", 0, 2, ""),
            ("4", 0, 2, "not in the in-sync set"),
            ("2", 2, 1, "not in the in-sync set"),
            ("2", 1, 1, "no master"),
            ("2", 3, 2, "spared"),
            ("2", 3, 1, ""),
            ("2", 0, 3, "spared"),
        ] {
            let replica = |id: i64| ReplicaIdentity {
                alive: id != dead,
                broker_address: id.to_string(),
                broker_id: id,
                ..Default::default()
            };
            let group = ReplicasInfo {
                in_sync_replicas: [1, 2, 3].map(replica).into(),
                master_broker_id: Some(1),
                ..Default::default()
            };
            let outcome = ClusterView { controllers: Vec::new(), group: Some(group) }.check_replicas(own, Some(min));
            assert_eq!(outcome.is_ok(), verdict.is_empty(), "{outcome:?}");
            assert!(outcome.err().unwrap_or_default().contains(verdict));
        }
    }
}
