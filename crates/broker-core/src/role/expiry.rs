//! Who decides what has expired: the master, by a clock that the other replicas do not dispute.
//!
//! A slave follows the master's decisions. If it went by its own clock, and that were a week ahead, it would delete a
//! week of acknowledged messages early, and they would be lost with its election.

use std::sync::Arc;

use rocketmq_store::{Expiry, ExpiryLimits};

use crate::context::Core;
use crate::meta::progress::Progress;
use crate::time::cluster_clock::Trust;

/// Lets no message and no log file expire by its age.
pub(super) const NOTHING: Expiry = Expiry::Limited(ExpiryLimits { now_ms: None, log_end: 0, log_start: 0 });

/// Lets the store ask the broker. It has to precede the first round of expiry.
pub(super) fn connect(core: &Arc<Core>) {
    let weak = Arc::downgrade(core);
    core.store.set_expiry(move || weak.upgrade().map_or(NOTHING, |core| current(&core)));
}

/// An elected broker leads before it publishes its role, and lets messages expire in between.
pub(super) fn decides_itself(core: &Core) -> bool {
    core.meta.is_master() || core.writer.replicas.is_leading()
}

fn current(core: &Core) -> Expiry {
    if decides_itself(core) {
        return by_own_clock(core);
    }
    let of_master = *core.master_expiry.lock();
    match of_master {
        Expiry::Limited(_) => of_master,
        // This slave cannot learn what has expired on its master.
        Expiry::OwnClock => by_own_clock(core),
    }
}

fn by_own_clock(core: &Core) -> Expiry {
    let Some(clock) = &core.cluster_clock else { return Expiry::OwnClock };
    // The clock may be ahead, and its correction would not bring back what was deleted by it.
    if clock.is_doubtful() {
        return NOTHING;
    }
    // The times of files come from the machine's clock, which may have been behind. With limits, the store also
    // compares the store timestamps of a file's records before it deletes the file.
    if clock.trust() == Trust::Confirmed {
        return Expiry::Limited(ExpiryLimits { now_ms: Some(core.clock.now_ms()), log_end: i64::MAX, log_start: 0 });
    }
    Expiry::OwnClock
}

/// The time by which a master lets messages expire; `None` while it lets none.
pub(super) fn time_for_slaves(core: &Core) -> Option<i64> {
    (current(core) != NOTHING).then(|| core.clock.now_ms())
}

/// What a slave lets expire once its log has reached this progress, and so has the retentions that the master had then.
///
/// The master's time applies only to the records before the end that its log had at that time. The master has decided
/// nothing about the later ones, and a longer retention may be among them.
pub(super) fn of_master(progress: &Progress) -> Expiry {
    // Apache's master sends no cutoffs. It has no archive, and never says when archived messages expire. If this slave
    // waited for that, its own archive would grow for ever.
    if progress.cutoffs.is_none() {
        return Expiry::OwnClock;
    }
    Expiry::Limited(ExpiryLimits {
        now_ms: progress.expiry_ms,
        log_end: progress.log_end,
        log_start: progress.log_start,
    })
}
