//! Three nodes under a CPU limit never run at the same time, so each response arrives during a pause of its receiver.

use std::time::Duration;

use super::start_first_set;
use crate::cpu_limit::{CpuLimit, Roles};
use crate::layout::Layout;

const LIMIT: CpuLimit = CpuLimit { running: Duration::from_millis(100), paused: Duration::from_millis(900), rounds: 6 };

pub(super) fn run() {
    let cluster = start_first_set(Layout::PLAIN);
    let roles = Roles::of(&cluster);
    trace!("FAULT slow CPUs: {LIMIT:?}");
    for (turn, node) in (0..).zip(&cluster.nodes) {
        LIMIT.impose(node.pid().unwrap(), LIMIT.period() * turn / u32::from(cluster.plan.nodes));
    }
    LIMIT.await_end();
    roles.expect_unchanged(&cluster);
}
