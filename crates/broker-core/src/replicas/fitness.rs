//! Whether this replica's disk makes it a poor master.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::{Clock, Fs};
use rocketmq_log::with_causes;
use rocketmq_store::{MessageStore, StoreError};

use crate::config::BrokerConfig;
use crate::event::{BrokerEvent, EventSink};

/// For how long a replica whose disk made it a poor master is passed over, so that the role does not circle.
const PASSED_OVER: Duration = Duration::from_secs(60);
/// A queue that cannot be created for this long is no passing error.
const QUEUE_PATIENCE: Duration = Duration::from_secs(1);
/// A disk hangs if syncs are waiting and none ends for this long.
const SYNC_PATIENCE: Duration = Duration::from_secs(5);

/// What this replica has noticed about its disk.
pub struct Fitness {
    is_controlled: bool,
    events: EventSink,
    /// That of connections.
    clock: Arc<dyn Clock>,
    store: Arc<MessageStore>,
    /// Where the last write that failed would have ended.
    unreached_end: AtomicI64,
    /// The uptime until which it asks the controller for another master, and why.
    passed_over: Mutex<(Duration, String)>,
    /// When the first of the recent attempts to create a queue failed.
    queues_fail_since: Mutex<Option<Duration>>,
    sync_wait: Mutex<SyncWait>,
}

impl Fitness {
    pub(super) fn new(config: &BrokerConfig, clock: Arc<dyn Clock>, store: Arc<MessageStore>) -> Self {
        let (is_controlled, events) = (config.replication.controller_mode, config.events.clone());
        let (unreached_end, passed_over, queues_fail_since, sync_wait) = Default::default();
        Self { is_controlled, events, clock, store, unreached_end, passed_over, queues_fail_since, sync_wait }
    }

    /// It was elected all the same, so it gets another chance.
    pub(super) fn elected(&self) {
        self.passed_over.lock().0 = Duration::ZERO;
    }

    /// Records that `bytes` could not be appended, by a send or by copying.
    pub(crate) fn write_failed(&self, error: &StoreError, bytes: usize) {
        if matches!(error, StoreError::Log(_) | StoreError::Io { .. }) {
            self.unreached_end.store(self.store.max_physical_offset() + bytes as i64, Ordering::Relaxed);
        }
    }

    /// Records that a send's queue could not be created. Other topics may still work, so a growing log proves nothing.
    pub(crate) fn queue_failed(&self, error: &StoreError) {
        if !self.is_controlled || !matches!(error, StoreError::Log(_) | StoreError::Io { .. }) {
            return;
        }
        let (now, mut since) = (self.clock.uptime(), self.queues_fail_since.lock());
        since.take_if(|since| now > *since + PASSED_OVER);
        if now >= *since.get_or_insert(now) + QUEUE_PATIENCE {
            drop(since);
            self.step_back(format!("cannot create a queue ({})", with_causes(error)));
        }
    }

    /// Looks whether the disk hangs. Without `SYNC_FLUSH` no send shows that, but timers and changes of the tables wait for it. Call
    /// this regularly, from a thread that never syncs.
    pub fn watch_syncs(&self, fs: &dyn Fs) {
        let waited = self.sync_wait.lock().observe(fs.awaited_sync(), self.clock.running_time());
        if waited >= SYNC_PATIENCE {
            self.step_back(format!("has waited {} s for its disk to finish a sync", waited.as_secs()));
        }
    }

    /// Asks the controller to move the role, which it does only if a healthy replica can take it.
    pub(super) fn step_back(&self, cause: String) {
        let now = self.clock.uptime();
        let (until, _) = std::mem::replace(&mut *self.passed_over.lock(), (now + PASSED_OVER, cause.clone()));
        if until <= now {
            let text = format!("this replica {cause}, and leaves the master role to a healthy one; check its disk");
            self.events.emit(BrokerEvent::ReplicationProblem { text });
        }
    }

    /// Why it is passed over, as the rest of a sentence about this replica.
    pub(crate) fn problem(&self) -> Option<String> {
        let (until, cause) = &*self.passed_over.lock();
        (self.clock.uptime() < *until).then(|| cause.clone())
    }

    /// A failed write counts until the log has grown as far, since smaller ones may still fit.
    pub(crate) fn has_failed_write(&self) -> bool {
        self.store.max_physical_offset() < self.unreached_end.load(Ordering::Relaxed)
    }

    /// Whether sends could be stored, and in time.
    pub fn can_write(&self) -> bool {
        self.store.writable().is_ok() && !self.has_failed_write() && self.problem().is_none()
    }
}

#[derive(Default)]
struct SyncWait {
    awaited: Option<u64>,
    since: Duration,
}

impl SyncWait {
    /// Returns for how long syncs have been in progress without any ending.
    fn observe(&mut self, awaited: Option<u64>, now: Duration) -> Duration {
        if awaited.is_none() || awaited != self.awaited {
            *self = Self { awaited, since: now };
        }
        now - self.since
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_hangs_only_while_no_sync_ends() {
        let mut wait = SyncWait::default();
        let looks = [(None, 1), (None, 2), (Some(7), 3), (Some(7), 4), (Some(7), 5), (Some(8), 6), (None, 7)];
        let waited = looks.map(|(awaited, second)| wait.observe(awaited, Duration::from_secs(second)).as_secs());
        assert_eq!(waited, [0, 0, 0, 1, 2, 0, 0]);
    }
}
