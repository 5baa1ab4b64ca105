//! Whether this process counts as an in-sync replica. No I/O, no lock and no clock.
//!
//! The in-sync set alone cannot tell. Every election reduces it to the new master for a moment, and nobody describes it
//! while the controllers elect their leader. It may also still list the process that ran here before.

use std::time::Duration;

use super::standing::Assignment;
use crate::config::ReplicationConfig;

/// Enough for an election among the controllers, one of the master, and the first contact with that master.
const ELECTIONS: Duration = Duration::from_secs(10);

/// What a replica knows about itself when the controller's response arrives.
#[derive(Debug, Clone)]
pub(crate) struct Condition {
    /// Whether it leads or copies, and can write.
    pub(crate) works: Result<(), String>,
    /// Whether the controller in its process votes, or there is none.
    pub(crate) controller_votes: bool,
}

/// All times are [running times](rocketmq_env::Clock::running_time).
#[derive(Debug)]
pub(crate) struct Membership {
    patience: Duration,
    /// The last master epoch in which this process was a member of the in-sync set.
    epoch: Option<i32>,
    counts_until: Duration,
    /// Why it does not count from then on.
    reason: String,
}

impl Membership {
    pub(super) fn new(config: &ReplicationConfig) -> Self {
        Self {
            patience: config.role_poll_interval + config.heartbeat_timeout + ELECTIONS,
            epoch: None,
            counts_until: Duration::ZERO,
            reason: "it has no role from the controllers yet".to_owned(),
        }
    }

    /// Replica `id` has taken the role in `assigned`.
    pub(crate) fn observe(&mut self, id: i64, assigned: &Assignment, own: Condition, now: Duration) {
        let is_member = assigned.set.sync_state_set.contains(&id);
        if !is_member && !assigned.set.eligible.contains(&id) {
            // A new master needs time to admit its slaves. One that has admitted this replica before has dropped it.
            if self.epoch == Some(assigned.epoch) {
                (self.epoch, self.counts_until) = (None, Duration::ZERO);
            }
            self.reason = NOT_A_MEMBER.to_owned();
            return;
        }
        if !own.controller_votes {
            self.reason = "its controller has not caught up, or does not vote".to_owned();
            return;
        }
        if self.epoch.is_none() {
            let admitted = if is_member { own.works } else { Err(NOT_A_MEMBER.to_owned()) };
            if let Err(reason) = admitted {
                self.reason = reason;
                return;
            }
        }
        if is_member {
            self.epoch = Some(assigned.epoch);
        }
        self.counts_until = now + self.patience;
        self.reason = "it gets no responses from a leading controller".to_owned();
    }

    /// # Errors
    /// Why it does not count.
    pub(crate) fn check(&self, now: Duration) -> Result<(), String> {
        if now < self.counts_until { Ok(()) } else { Err(self.reason.clone()) }
    }
}

pub(crate) const NOT_A_MEMBER: &str = "this replica is not in the in-sync set";

#[cfg(test)]
mod tests {
    use rocketmq_codec::body::SyncStateSet;

    use super::*;

    const WELL: Condition = Condition { works: Ok(()), controller_votes: true };

    fn start() -> Membership {
        Membership::new(&ReplicationConfig::default())
    }

    /// Whether replica 2 counts after a response at this second.
    fn poll(it: &mut Membership, second: u64, epoch: i32, members: &[i64], eligible: &[i64], own: Condition) -> bool {
        let set = SyncStateSet {
            sync_state_set: members.iter().copied().collect(),
            eligible: eligible.iter().copied().collect(),
            ..SyncStateSet::default()
        };
        let now = Duration::from_secs(second);
        it.observe(2, &Assignment { epoch, master: None, set }, own, now);
        it.check(now).is_ok()
    }

    #[test]
    fn a_new_process_counts_once_it_is_a_member_that_works_and_its_controller_votes() {
        let mut it = start();
        assert!(it.check(Duration::ZERO).is_err());
        assert!(!poll(&mut it, 1, 1, &[1, 2], &[], Condition { works: Err(String::new()), ..WELL }));
        assert!(!poll(&mut it, 2, 1, &[1], &[2], WELL));
        assert!(!poll(&mut it, 3, 1, &[1, 2], &[], Condition { controller_votes: false, ..WELL }));
        assert!(poll(&mut it, 4, 1, &[1, 2], &[], WELL));
    }

    #[test]
    fn a_member_counts_through_an_election_but_not_once_its_master_has_dropped_it() {
        let mut it = start();
        assert!(poll(&mut it, 1, 1, &[1, 2, 3], &[], WELL));
        assert!(poll(&mut it, 100, 2, &[3], &[1, 2], WELL));
        assert!(poll(&mut it, 101, 2, &[1, 3], &[], WELL));
        assert!(poll(&mut it, 102, 2, &[1, 2, 3], &[], WELL));
        assert!(!poll(&mut it, 103, 2, &[1, 3], &[], WELL));
        assert!(!poll(&mut it, 104, 3, &[1], &[3], WELL));
    }

    #[test]
    fn a_member_stops_counting_if_it_hears_nothing_or_never_joins_the_new_master() {
        let mut it = start();
        assert!(poll(&mut it, 1, 1, &[1, 2, 3], &[], WELL));
        assert!(it.check(Duration::from_secs(10)).is_ok());
        assert!(it.check(Duration::from_secs(60)).is_err());
        assert!(!poll(&mut it, 60, 2, &[1, 3], &[], WELL));
    }
}
