//! Which replica should be the master.

use std::cmp::Reverse;

use crate::liveness::{Liveness, Status};
use crate::state::Group;

pub(crate) struct Election<'a> {
    pub(crate) broker_name: &'a str,
    pub(crate) group: &'a Group,
    pub(crate) liveness: &'a Liveness,
}

impl Election<'_> {
    /// The current master unless it is dead, else the best candidate.
    pub(crate) fn winner(&self) -> Option<i64> {
        let status = |id: &i64| self.liveness.status(self.broker_name, *id);
        if let Some(master) = self.group.master.filter(|master| status(master) != Status::Dead) {
            return Some(master);
        }
        // After a power cut, the replica with the longest log need not be the first one back.
        if self.group.in_sync.iter().any(|id| status(id) == Status::Unknown) {
            return None;
        }
        let ranked = self.group.replicas.keys().filter(|id| self.is_eligible(**id)).filter_map(|id| match status(id) {
            Status::Alive(rank) => Some((rank, Reverse(*id))),
            Status::Unknown | Status::Dead => None,
        });
        ranked.max().map(|(.., Reverse(id))| id)
    }

    /// The in-sync set is empty before the first election, and after an administrator has removed its last member.
    pub(crate) fn is_eligible(&self, id: i64) -> bool {
        let in_sync = &self.group.in_sync;
        self.liveness.is_alive(self.broker_name, id) && (in_sync.contains(&id) || in_sync.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rocketmq_codec::header::BrokerHeartbeatRequestHeader;

    use super::*;
    use crate::state::tests::group;

    /// Heartbeats in each of these tenths of a second, with a timeout of 1 s. A higher id has a longer log.
    fn beat(liveness: &mut Liveness, ids: &[i64], tenths: std::ops::Range<u64>) {
        for tenth in tenths {
            liveness.advance(Duration::from_millis(tenth * 100));
            for &id in ids {
                let header = BrokerHeartbeatRequestHeader {
                    cluster_name: "c".into(),
                    broker_addr: "".into(),
                    broker_name: "b".into(),
                    broker_id: Some(id),
                    epoch: Some(1),
                    max_offset: Some(id),
                    confirm_offset: None,
                    heartbeat_timeout_mills: Some(1000),
                    election_priority: None,
                };
                liveness.record(id.unsigned_abs(), &header);
            }
        }
    }

    fn all_alive() -> Liveness {
        let mut liveness = Liveness::default();
        beat(&mut liveness, &[1, 2, 3, 4], 0..20);
        liveness
    }

    fn winner(liveness: &Liveness) -> Option<i64> {
        Election { broker_name: "b", group: &group(), liveness }.winner()
    }

    #[test]
    fn the_longest_log_in_sync_replaces_a_disconnected_master() {
        let mut liveness = all_alive();
        for expected in [1, 3, 2] {
            assert_eq!(winner(&liveness), Some(expected));
            liveness.disconnected(expected.unsigned_abs());
        }
        assert_eq!(winner(&liveness), None);
    }

    #[test]
    fn a_silent_master_is_replaced_after_its_timeout_by_a_responsive_replica() {
        let mut liveness = all_alive();
        beat(&mut liveness, &[2, 3], 20..23);
        beat(&mut liveness, &[2], 23..30);
        assert_eq!(winner(&liveness), Some(1));
        beat(&mut liveness, &[2], 30..31);
        assert_eq!(winner(&liveness), Some(2));
    }

    #[test]
    fn a_controller_that_started_or_was_paused_listens_for_a_timeout_first() {
        for (mut liveness, start) in [(Liveness::default(), 0), (all_alive(), 100)] {
            beat(&mut liveness, &[2], start..start + 10);
            assert_eq!(winner(&liveness), Some(1));
            beat(&mut liveness, &[2], start + 10..start + 12);
            assert_eq!(winner(&liveness), Some(2));
        }
    }
}
