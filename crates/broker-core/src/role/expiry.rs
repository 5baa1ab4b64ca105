//! Who decides what has expired: the master, by a clock that the other replicas do not dispute. A slave's clock decides nothing.

use std::sync::Arc;

use rocketmq_store::{Expiry, ExpiryLimits};

use crate::context::Core;
use crate::meta::progress::Progress;
use crate::time::cluster_clock::Trust;

pub(super) const NOTHING: Expiry = Expiry::Limited(ExpiryLimits { now_ms: None, log_end: 0, log_start: 0 });

/// Lets the store ask the broker. It has to precede the first round of expiry.
pub(super) fn connect(core: &Arc<Core>) {
    let weak = Arc::downgrade(core);
    core.store.set_expiry(move || weak.upgrade().map_or(NOTHING, |core| current(&core)));
}

fn current(core: &Core) -> Expiry {
    let is_master = core.meta.is_master() || core.writer.replicas.is_leading();
    let expiry = if is_master { Expiry::OwnClock } else { *core.master_expiry.lock() };
    match core.cluster_clock.as_deref().filter(|_| expiry == Expiry::OwnClock) {
        Some(clock) if clock.is_doubtful() => NOTHING,
        // The times of files come from the machine's clock, which may have been behind.
        Some(clock) if clock.trust() == Trust::Confirmed => {
            Expiry::Limited(ExpiryLimits { now_ms: Some(core.clock.now_ms()), log_end: i64::MAX, log_start: 0 })
        }
        _ => expiry,
    }
}

/// The time by which a master lets messages expire; `None` while it lets none.
pub(super) fn time_for_slaves(core: &Core) -> Option<i64> {
    (current(core) != NOTHING).then(|| core.clock.now_ms())
}

/// What a slave lets expire once its log has reached this progress, and so has the retentions that the master had then.
pub(super) fn of_master(progress: &Progress) -> Expiry {
    let &Progress { expiry_ms: now_ms, log_end, log_start, .. } = progress;
    // A master without cutoffs knows no archive either, which would grow for ever here.
    if progress.cutoffs.is_none() {
        Expiry::OwnClock
    } else {
        Expiry::Limited(ExpiryLimits { now_ms, log_end, log_start })
    }
}
