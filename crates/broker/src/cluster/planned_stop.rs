//! Passes on what a master knows to its slaves, before a hand-over and before a shutdown.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::role::CoreParts;
use rocketmq_broker_core::role::planned_stop::{Pause, pass_on_to_slaves};
use rocketmq_env::sleep;
use rocketmq_remoting::task::spawn_blocking;

/// A long round of one service, or one slow slave, must not keep all the rest from being passed on in time.
const PATIENCE: Duration = Duration::from_millis(300);
const POLL: Duration = Duration::from_millis(5);

/// Call it once new requests wait or are refused. The slaves have it all when none [is behind](is_slave_behind).
pub(super) async fn pass_on(core: &Arc<Core>, parts: &CoreParts, pause: &Pause) {
    let (clock, has_slaves) = (&parts.connection_clock, || !parts.writer.replicas.links().is_empty());
    let deadline = clock.uptime() + PATIENCE;
    while has_slaves() && clock.uptime() < deadline {
        // First, because a request that has just passed the gate has had no effect yet.
        sleep(clock, POLL).await;
        if pause.is_complete() && !is_slave_behind(parts) {
            break;
        }
    }
    // Records that reach no slave would only be truncated after the failover.
    if !has_slaves() {
        return;
    }
    let core = Arc::clone(core);
    if let Err(panic) = spawn_blocking(move || pass_on_to_slaves(&core)).await {
        tracing::warn!(cause = %panic, "cannot pass on the progress, so the next master may repeat messages");
    }
}

/// Whether a slave that is in sync lacks a part of this master's log.
pub(super) fn is_slave_behind(CoreParts { writer, store, .. }: &CoreParts) -> bool {
    writer.replicas.links().iter().any(|(link, is_in_sync)| *is_in_sync && link.acked < store.max_physical_offset())
}
