//! The controllers and replicas as one broker finds them, and whether that allows another node to be stopped.
//!
//! `ready` asks [`replicas_suffice`] and [`controllers_suffice`] about the stop of any node, and `drain` about that of
//! one.

use rocketmq_codec::body::{ReplicaIdentity, ReplicasInfo};

use super::in_sync::{check_slave, check_standby, is_standby};
use super::sends::{NOT_MASTER, TOO_FEW_REPLICAS, send_obstacle};
use crate::context::Core;
use crate::ops::admin::cluster::check_admitted;
use crate::replicas::membership::NOT_A_MEMBER;
use crate::stats::page::{Kind, Page};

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
    /// From the `state` and `hasQuorum` of a controller's status.
    pub fn of_status(state: &str, has_quorum: bool) -> Self {
        match (state, has_quorum) {
            ("leader", true) => Self::Leader,
            ("follower", true) => Self::Follower,
            ("leader" | "follower", false) => Self::NoQuorum,
            ("learner", _) => Self::Learner,
            ("waiting", _) => Self::Waiting,
            ("unreachable", _) => Self::Unreachable,
            _ => Self::Failed,
        }
    }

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
        check_admitted(core).map_err(|refusal| refusal.remark)?;
        if is_standby(core) {
            return check_standby(core);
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
        // The worst stop is that of a voter.
        let mut rest: Vec<_> = self.controllers.iter().map(|(_, state)| *state).collect();
        if let Some(voter) = rest.iter().position(|state| state.votes()) {
            rest.remove(voter);
        }
        // The one in this process is not known by its address, but it responds.
        if controllers_suffice(&rest) && others.iter().all(|(_, state)| *state == ControllerState::Unreachable) {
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
            return Err(NOT_A_MEMBER.to_owned());
        }
        let Some(min_in_sync) = min_in_sync else { return Ok(()) };
        let is_spare = |stopped: &&ReplicaIdentity| {
            replicas_suffice(members.iter().copied().filter(|it| it.broker_id != stopped.broker_id), min_in_sync)
        };
        if members.iter().all(is_spare) {
            return Ok(());
        }
        let count = members.iter().filter(|replica| !replica.draining).count();
        let cause = format!("with minInSyncReplicas={min_in_sync}, none of the {count} in-sync replicas can be spared");
        // A master that has just handed over is outside the set until it has caught up with its successor.
        let mut replicas = group.in_sync_replicas.iter().chain(&group.not_in_sync_replicas);
        let Some(drained) = replicas.find(|replica| replica.alive && replica.draining) else { return Err(cause) };
        Err(format!("{cause}, because {} is drained; restart it, or run \"drain --cancel\"", drained.broker_address))
    }

    /// Whether the controllers have a leader, or enough of them run to elect one.
    pub fn expects_leader(&self) -> bool {
        let can_vote = |state: ControllerState| state.votes() || state == ControllerState::NoQuorum;
        self.controllers.iter().filter(|(_, state)| can_vote(*state)).count() > self.controllers.len() / 2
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

/// Whether sends are acknowledged with these members of the in-sync set, which are those of the other nodes.
pub fn replicas_suffice<'a>(others: impl IntoIterator<Item = &'a ReplicaIdentity>, min_in_sync: usize) -> bool {
    others.into_iter().filter(|replica| replica.alive && !replica.draining).count() >= min_in_sync.max(1)
}

/// Whether the controllers keep their majority if one stops, and `others` are the rest. A single controller, or two,
/// never have one to spare, so for them it is enough that all others vote.
pub fn controllers_suffice(others: &[ControllerState]) -> bool {
    let total = others.len() + 1;
    let majority = total / 2 + 1;
    others.iter().filter(|state| state.votes()).count() >= majority.min(others.len())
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

    #[test]
    fn a_drained_replica_is_named_while_it_is_outside_the_set() {
        let replica = |id: i64| ReplicaIdentity {
            alive: true,
            broker_address: format!("node-{id}"),
            broker_id: id,
            draining: id == 3,
            ..Default::default()
        };
        let group = ReplicasInfo {
            in_sync_replicas: [1, 2].map(replica).into(),
            not_in_sync_replicas: vec![replica(3)],
            master_broker_id: Some(1),
            ..Default::default()
        };
        let view = ClusterView { controllers: Vec::new(), group: Some(group) };
        let cause = view.check_replicas("node-2", Some(2)).unwrap_err();
        assert!(cause.contains("because node-3 is drained"), "{cause}");
    }
}
