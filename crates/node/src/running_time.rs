//! One node's part in the running time of a cluster in this process, which `ts/cluster/running-time.ts` explains.

use std::sync::{Arc, Weak};
use std::time::Duration;

use napi_derive::napi;
use rocketmq_env::SystemClock;
use rocketmq_namesrv::ControllerTime;
use rocketmq_remoting::LoopProbe;

use crate::guard::guard_finalizer;

/// Ties the running time of a node to beats. It keeps none of the node's threads alive.
#[napi(custom_finalize)]
pub struct NativeRunningTime {
    pub(crate) clock: Weak<SystemClock>,
    pub(crate) controller_time: Arc<ControllerTime>,
    pub(crate) probe: LoopProbe,
}

guard_finalizer!(NativeRunningTime);

#[napi]
impl NativeRunningTime {
    /// Whether the node's event loops and its controller have all run since the last beat.
    #[napi(catch_unwind, getter)]
    pub fn has_run(&self) -> bool {
        self.probe.have_all_run()
    }

    /// Lets the running time pass for so long. After that the node counts as paused until the next beat.
    #[napi(catch_unwind)]
    pub fn beat(&self, next_in_ms: u32) {
        let Some(clock) = self.clock.upgrade() else { return };
        let next_in = Duration::from_millis(next_in_ms.into());
        clock.beat(next_in);
        self.controller_time.beat(next_in);
        self.probe.ping();
    }
}
