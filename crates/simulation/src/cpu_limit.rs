//! A CPU limit lets a node run briefly and pauses it, again and again. In a cluster that is well, that moves no role.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::client::until;
use crate::cluster::Cluster;
use crate::kernel::{self, Pid};
use crate::node::LEADER_CHANGES;

/// Long enough for an election that has begun to end.
const ELECTION: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy)]
pub(crate) struct CpuLimit {
    pub(crate) running: Duration,
    pub(crate) paused: Duration,
    pub(crate) rounds: u32,
}

impl CpuLimit {
    pub(crate) fn period(self) -> Duration {
        self.running + self.paused
    }

    /// In each period the process runs after `offset`, which is at most `paused`. The limit begins and ends at the
    /// same time for any offset, because a leader that runs freely beside a paused majority is right to give up.
    pub(crate) fn impose(self, pid: Pid, offset: Duration) {
        kernel::spawn(0, "CPU limit", move || {
            kernel::freeze(pid, offset);
            kernel::sleep(offset + self.running);
            for _ in 1..self.rounds {
                kernel::freeze(pid, self.paused);
                kernel::sleep(self.period());
            }
            kernel::freeze(pid, self.paused - offset);
        });
    }

    pub(crate) fn await_end(self) {
        kernel::sleep(self.period() * (self.rounds + 1));
    }
}

pub(crate) struct Roles {
    master_epoch: i64,
    set_epoch: i64,
    leader_changes: u64,
}

impl Roles {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        let (master_epoch, set_epoch) = until(|| cluster.epochs());
        Self { master_epoch, set_epoch, leader_changes: LEADER_CHANGES.load(Ordering::Relaxed) }
    }

    pub(crate) fn expect_same_master(&self, cluster: &Cluster) {
        kernel::sleep(ELECTION);
        assert!(Self::of(cluster).master_epoch == self.master_epoch, "slow CPUs have cost the master its role");
    }

    pub(crate) fn expect_same_replicas(&self, cluster: &Cluster) {
        self.expect_same_master(cluster);
        assert!(Self::of(cluster).set_epoch == self.set_epoch, "slow CPUs have changed the in-sync set");
    }

    pub(crate) fn expect_unchanged(&self, cluster: &Cluster) {
        self.expect_same_replicas(cluster);
        let now = Self::of(cluster);
        assert!(now.leader_changes == self.leader_changes, "slow CPUs have cost the controllers their leader");
    }
}
