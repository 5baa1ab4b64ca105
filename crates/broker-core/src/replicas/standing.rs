//! Which role a broker takes on the controller's word, and what it tells the controller about itself. No I/O, no lock
//! and no clock.
//!
//! The *master epoch* counts the elections of a replica group. A *run* is a random id that a broker takes at each start
//! and whenever it cuts its log, and the controller's opinion of a log holds only for the run that it has recorded. So
//! a broker takes a role only if the controller knows its current run, and never from an epoch before one that it has
//! seen.

use std::time::Duration;

use rocketmq_codec::body::SyncStateSet;
use rocketmq_codec::header::Impairment;

use crate::config::ReplicationConfig;
use crate::config::replication::AckRule;

/// In heartbeat timeouts: how long a master waits for enough slaves before another may try.
const SLAVE_PATIENCE: u32 = 2;
/// In heartbeat timeouts: how long a master that they did not reach is passed over, so that the role does not circle.
const PASSED_OVER: u32 = 40;

/// The controller's response to a poll.
#[derive(Debug, Clone, Default)]
pub struct Assignment {
    /// The master epoch.
    pub epoch: i32,
    /// Id and address of the master.
    pub master: Option<(i64, String)>,
    /// The in-sync set.
    pub set: SyncStateSet,
}

/// What a broker has to do about an [`Assignment`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoleChange {
    /// Keep the role. A master takes over the set.
    Keep,
    /// Stop copying, and become the master.
    Lead,
    /// Stop leading or copying, and copy from this address if there is one.
    Follow(Option<String>),
    /// Nothing yet: the controller does not know the current run, so it may take this log for more than it is.
    Register,
}

/// A broker's standing with the controller.
#[derive(Debug)]
pub struct Standing {
    min_in_sync: usize,
    waits_for_set: bool,
    timeout: Duration,
    poll_interval: Duration,
    /// The run that the controller has recorded.
    registered_run: Option<u64>,
    /// The master epoch that this broker has acted on.
    epoch: i32,
    /// Id and address of the master that this broker has acted on.
    master: Option<(i64, String)>,
    idle_epoch: Option<i32>,
    last_response: Duration,
    has_failed_to_lead: bool,
    shortage: Shortage,
}

/// Whether this broker counts as a master that too few slaves reach.
#[derive(Debug, Clone, Copy)]
enum Shortage {
    None,
    /// It leads a set that is too small, which counts against it from this time on.
    Leading {
        counts_from: Duration,
    },
    /// It has lost the role while that counted against it.
    PassedOver {
        until: Duration,
    },
}

impl Standing {
    /// That of a broker which starts at `now`. All times are [running times](rocketmq_env::Clock::running_time).
    pub fn new(config: &ReplicationConfig, now: Duration) -> Self {
        Self {
            min_in_sync: config.min_in_sync_replicas,
            waits_for_set: config.ack_rule() == AckRule::InSyncSet,
            timeout: config.heartbeat_timeout,
            poll_interval: config.role_poll_interval,
            registered_run: None,
            epoch: 0,
            master: None,
            idle_epoch: None,
            last_response: now,
            has_failed_to_lead: false,
            shortage: Shortage::None,
        }
    }

    /// The controller has recorded this run, or with `None` no longer knows the broker.
    pub fn registered(&mut self, run: Option<u64>, now: Duration) {
        self.registered_run = run;
        self.last_response = now;
    }

    /// Whether the controller has recorded this run.
    pub fn is_registered(&self, run: u64) -> bool {
        self.registered_run == Some(run)
    }

    /// The master epoch that this broker has acted on.
    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    /// What replica `id`, in its run `run` and with a log that ends in `log_epoch`, has to do. Once that is done, call
    /// [`adopt`](Self::adopt).
    ///
    /// # Errors
    /// If the controller has lost its state.
    pub fn decide(&self, id: i64, run: u64, log_epoch: i32, assigned: &Assignment) -> Result<RoleChange, String> {
        let epoch = assigned.epoch;
        let known = self.epoch.max(log_epoch);
        if epoch < known {
            return Err(format!(
                "the controller is at epoch {epoch}, but this broker has seen {known}; restore the controller's data"
            ));
        }
        // The controller may elect this replica just as it empties its log for a new copy. If it led with that log, the
        // acknowledged messages would be gone. Registering the new run first takes the role away from it again.
        if !self.is_registered(run) {
            return Ok(RoleChange::Register);
        }
        if epoch == self.epoch && assigned.master == self.master {
            return Ok(RoleChange::Keep);
        }
        Ok(match &assigned.master {
            Some((master, _)) if *master == id => RoleChange::Lead,
            Some((_, address)) => RoleChange::Follow(Some(address.clone())),
            None => RoleChange::Follow(None),
        })
    }

    /// Replica `id` has taken the assigned role.
    pub fn adopt(&mut self, id: i64, assigned: &Assignment, now: Duration) {
        debug_assert!(assigned.epoch >= self.epoch, "epochs only increase: {assigned:?} after {self:?}");
        self.epoch = assigned.epoch;
        self.master.clone_from(&assigned.master);
        self.idle_epoch = assigned.master.is_none().then_some(assigned.set.sync_state_set_epoch);
        self.has_failed_to_lead = false;
        self.observe_set(id, &assigned.set, now);
    }

    /// It could not write what a master has to write first.
    pub fn failed_to_lead(&mut self, now: Duration) {
        self.has_failed_to_lead = true;
        self.idle_epoch = None;
        self.last_response = now;
    }

    /// The controller has responded to replica `id` with the current set.
    pub fn observe_set(&mut self, id: i64, set: &SyncStateSet, now: Duration) {
        self.last_response = now;
        if set.sync_state_set.len() >= self.min_in_sync || set.awaits_first_copy {
            self.shortage = Shortage::None;
            return;
        }
        let is_master = self.master.as_ref().is_some_and(|(master, _)| *master == id);
        self.shortage = match self.shortage {
            Shortage::Leading { .. } if is_master => self.shortage,
            Shortage::Leading { counts_from } if now < counts_from => Shortage::None,
            Shortage::Leading { .. } => Shortage::PassedOver { until: now + self.timeout * PASSED_OVER },
            _ if is_master => Shortage::Leading { counts_from: now + self.timeout * SLAVE_PATIENCE },
            _ => self.shortage,
        };
    }

    /// For heartbeats and proposals: `minInSyncReplicas`, if this broker as master keeps eligible replicas complete.
    pub fn min_in_sync(&self) -> Option<i32> {
        self.waits_for_set.then(|| i32::try_from(self.min_in_sync).unwrap_or(i32::MAX))
    }

    /// For heartbeats: the epoch of the in-sync set at which it saw no master and stopped copying, or -1.
    pub fn idle_epoch(&self) -> i32 {
        self.idle_epoch.unwrap_or(-1)
    }

    /// For heartbeats: why it would be a poor master.
    pub fn impairment(&self, can_write: bool, now: Duration) -> Option<Impairment> {
        if now > self.last_response + self.poll_interval * 2 + self.timeout {
            return Some(Impairment::NoController);
        }
        if !can_write || self.has_failed_to_lead {
            return Some(Impairment::CannotWrite);
        }
        let lacks_slaves = match self.shortage {
            Shortage::None => false,
            Shortage::Leading { counts_from } => now >= counts_from,
            Shortage::PassedOver { until } => now < until,
        };
        lacks_slaves.then_some(Impairment::TooFewSlaves)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_master_that_its_slaves_did_not_reach_is_passed_over_until_a_set_is_large_enough() {
        let config = ReplicationConfig { min_in_sync_replicas: 2, ..ReplicationConfig::default() };
        let mut standing = Standing::new(&config, Duration::ZERO);
        let mut poll = |timeouts: u32, members: &[i64]| {
            let set = SyncStateSet { sync_state_set: members.iter().copied().collect(), ..SyncStateSet::default() };
            let now = config.heartbeat_timeout * timeouts;
            standing.adopt(1, &Assignment { epoch: 1, master: Some((members[0], String::new())), set }, now);
            standing.impairment(true, now) == Some(Impairment::TooFewSlaves)
        };
        assert_eq!([poll(0, &[1]), poll(1, &[1]), poll(2, &[1])], [false, false, true]);
        assert_eq!([poll(3, &[2]), poll(42, &[2]), poll(43, &[2])], [true, true, false]);
        assert_eq!([poll(50, &[1]), poll(52, &[1]), poll(53, &[2]), poll(54, &[2, 3])], [false, true, true, false]);
    }
}
