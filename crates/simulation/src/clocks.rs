//! Wall clocks that are wrong, that have drifted apart, or that step together.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::kernel::random::{index, millis, one_in, pick};
use crate::kernel::{self, Host};
use crate::plan::Plan;

/// The controllers take a clock that is wrong by so little for a right one.
const TOLERATED_MS: i64 = 4_500;
const DRIFT_MS: i64 = 7_000;
const HOUR_MS: i64 = 3_600_000;
/// The topics keep their messages for a day.
pub(crate) const BEYOND_RETENTION_MS: i64 = 48 * HOUR_MS;

/// Whether a master may keep a time that is behind, and so jump forward later. That ends the leases of pops early.
pub(crate) static TIME_MAY_JUMP: AtomicBool = AtomicBool::new(false);

/// What is wrong with the clocks of a cluster. It lasts through the next faults, so nodes may also start with it.
#[derive(Default)]
pub(crate) struct Clocks {
    /// By how many milliseconds a node's clock is ahead. The middle one of a set is always right.
    errors: BTreeMap<Host, i64>,
    has_stepped: bool,
}

impl Clocks {
    /// Whether no node can have a reason to doubt its clock.
    pub(crate) fn are_right(&self) -> bool {
        self.errors.is_empty() && !self.has_stepped
    }

    pub(crate) fn set_wrong(&mut self, host: Host, error_ms: i64) {
        trace!("the clock of node {host} is {error_ms} ms ahead");
        TIME_MAY_JUMP.fetch_or(error_ms < -TOLERATED_MS, Ordering::Relaxed);
        kernel::step_clock(host, error_ms);
        self.errors.insert(host, error_ms);
    }

    /// Unless one is wrong already.
    pub(crate) fn step_one(&mut self, plan: Plan, host: Host) {
        if !self.errors.is_empty() {
            return;
        }
        // The workloads' timers would fire early by an error that the cluster tolerates.
        let is_tolerated = !plan.is_plain() && one_in(2);
        let error_ms = if is_tolerated { TOLERATED_MS } else { pick(&[20_000, 2 * HOUR_MS, BEYOND_RETENTION_MS]) };
        self.set_wrong(host, error_ms * pick(&[1, -1]));
    }

    /// No two of three clocks agree afterwards, unless one is wrong already.
    pub(crate) fn drift_apart(&mut self, mut hosts: Vec<Host>) {
        if !self.errors.is_empty() {
            return;
        }
        for error_ms in [-DRIFT_MS, DRIFT_MS] {
            self.set_wrong(hosts.remove(index(hosts.len())), error_ms);
        }
    }

    /// As when the host of all nodes and clients wakes.
    pub(crate) fn step_together(&mut self) {
        let time = millis(10_000..60_000);
        trace!("all clocks jump by {time:?}");
        TIME_MAY_JUMP.store(true, Ordering::Relaxed);
        self.has_stepped = true;
        kernel::leap_wall_time(time);
    }

    /// The cluster has to be well, so that it has a confirmed time.
    pub(crate) fn correct(&mut self) {
        for (host, error_ms) in std::mem::take(&mut self.errors) {
            trace!("HEAL the clock of node {host}");
            kernel::step_clock(host, -error_ms);
        }
        self.has_stepped = false;
        TIME_MAY_JUMP.store(false, Ordering::Relaxed);
    }
}
