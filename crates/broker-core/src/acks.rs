//! Acknowledgements that wait for the disk or for slaves, bounded in time and in bytes (`CommitLog.GroupCommitService`).

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::FlushDiskType;
use tokio::sync::Notify;

use crate::config::BrokerConfig;
use crate::config::replication::AckRule;

/// `slaveTimeout` and the clients' timeout have the same default, and the client's clock starts first.
const MAX_RESPONSE_MARGIN_MS: u64 = 500;

/// Called once: the write may be acknowledged, or the client gets this refusal instead.
pub type OnAck = Box<dyn FnOnce(Result<(), Refusal>) + Send>;

/// One waiting acknowledgement; completed by whichever comes first: the disk and the slaves, or the timeout.
pub(crate) struct PendingAck {
    then: Mutex<Option<OnAck>>,
    began: Duration,
    deadline: Duration,
    waits_for_slaves: AtomicBool,
    /// It has timed out, and counts in [`Total::overdue`] until the replicas drop it.
    is_overdue: AtomicBool,
    total: Arc<Total>,
}

#[derive(Default)]
struct Total {
    bytes: AtomicUsize,
    emptied: Notify,
    /// Writes that the slaves did not confirm in time, and still have not.
    overdue: AtomicUsize,
}

impl PendingAck {
    /// Notes that it no longer waits for the disk.
    pub(crate) fn left_to_slaves(self: Arc<Self>) -> Arc<Self> {
        self.waits_for_slaves.store(true, Ordering::Relaxed);
        self
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.then.lock().is_none()
    }

    /// Only the first outcome counts. The slaves may confirm a write just as it times out, and its client must get
    /// exactly one response.
    pub(crate) fn complete(&self, outcome: Result<(), Refusal>) {
        let Some(then) = self.then.lock().take() else { return };
        then(outcome);
    }

    /// Counts it as overdue, if it is the slaves that have let it time out.
    fn note_timeout(&self) {
        if !self.waits_for_slaves.load(Ordering::Relaxed) || self.is_complete() {
            return;
        }
        let was_overdue = self.is_overdue.swap(true, Ordering::Relaxed);
        debug_assert!(!was_overdue, "an acknowledgement times out once");
        self.total.overdue.fetch_add(1, Ordering::Relaxed);
    }
}

impl Drop for PendingAck {
    fn drop(&mut self) {
        if *self.is_overdue.get_mut() {
            let overdue_before = self.total.overdue.fetch_sub(1, Ordering::Relaxed);
            debug_assert!(overdue_before > 0, "an overdue acknowledgement was counted when it timed out");
        }
    }
}

/// All waiting acknowledgements.
pub(crate) struct PendingAcks {
    timeout_ms: AtomicU64,
    /// If it is longer, one that still waits for the disk after `timeout_ms` gets this long in all.
    flush_timeout_ms: AtomicU64,
    /// In controller mode: the remark while the slaves are overdue.
    stalled: Option<String>,
    /// The response after the timeout.
    timed_out: Refusal,
    max_bytes: usize,
    total: Arc<Total>,
    /// In the order in which they were added, and may time out.
    pending: Mutex<VecDeque<Arc<PendingAck>>>,
    extended: Mutex<Vec<Extended>>,
}

/// An acknowledgement that has passed its first deadline, with the one at which it fails.
struct Extended {
    deadline: Duration,
    ack: Arc<PendingAck>,
}

fn timeout_ms(config: &BrokerConfig) -> u64 {
    if config.replication.ack_rule() == AckRule::MasterOnly {
        return config.sync_flush_timeout.max(1);
    }
    let slave_timeout_ms = u64::try_from(config.replication.slave_timeout.as_millis()).unwrap_or(u64::MAX);
    let margin_ms = (slave_timeout_ms / 6).min(MAX_RESPONSE_MARGIN_MS);
    (slave_timeout_ms - margin_ms).max(1)
}

fn timeout_refusal(config: &BrokerConfig) -> Refusal {
    if config.replication.ack_rule() == AckRule::MasterOnly {
        return Refusal::new(response_code::FLUSH_DISK_TIMEOUT, "");
    }
    // Clients treat FLUSH_SLAVE_TIMEOUT as "stored", and do not send again. Under a controller, a slave without the
    // message may be elected next, and this broker would then truncate the only copy.
    let code = if config.replication.controller_mode {
        response_code::SERVICE_NOT_AVAILABLE
    } else {
        response_code::FLUSH_SLAVE_TIMEOUT
    };
    Refusal::new(code, "the slaves did not confirm the message within slaveTimeout")
}

fn flush_timeout_ms(config: &BrokerConfig) -> u64 {
    if config.store.flush_disk_type == FlushDiskType::SyncFlush { config.sync_flush_timeout } else { 0 }
}

impl PendingAcks {
    pub(crate) fn new(config: &BrokerConfig) -> Self {
        let stalled = format!(
            "the slaves of broker {} did not confirm an earlier message within slaveTimeout; check them and the controllers",
            config.broker_name
        );
        Self {
            timeout_ms: AtomicU64::new(timeout_ms(config)),
            flush_timeout_ms: AtomicU64::new(flush_timeout_ms(config)),
            stalled: config.replication.controller_mode.then_some(stalled),
            timed_out: timeout_refusal(config),
            max_bytes: config.max_deferred_reply_bytes,
            total: Arc::default(),
            pending: Mutex::default(),
            extended: Mutex::default(),
        }
    }

    /// Acknowledgements that wait already keep their deadline, and no later one fails before them.
    pub(crate) fn reconfigure(&self, config: &BrokerConfig) {
        self.timeout_ms.store(timeout_ms(config), Ordering::Relaxed);
        self.flush_timeout_ms.store(flush_timeout_ms(config), Ordering::Relaxed);
    }

    /// Whether a write has timed out that the slaves have still not confirmed.
    pub(crate) fn are_slaves_overdue(&self) -> bool {
        self.total.overdue.load(Ordering::Relaxed) > 0
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.load(Ordering::Relaxed))
    }

    /// In controller mode, refuses sends while the slaves have not confirmed a write that timed out. A client's retry then learns the cause
    /// in the little time that it has left, and stores no duplicate.
    pub(crate) fn check_slaves(&self) -> Result<(), Refusal> {
        match &self.stalled {
            Some(remark) if self.are_slaves_overdue() => {
                Err(Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Refuses new writes while too many responses wait.
    pub(crate) fn check_capacity(&self) -> Result<(), Refusal> {
        if self.total.bytes.load(Ordering::Relaxed) >= self.max_bytes {
            return Err(Refusal::new(
                response_code::SYSTEM_BUSY,
                "[OVERLOAD]system busy, start flow control for a while",
            ));
        }
        Ok(())
    }

    /// Wraps `then`, so that its memory counts towards the limit until it has run.
    pub(crate) fn counted(&self, bytes: usize, then: OnAck) -> impl FnOnce(Result<(), Refusal>) + Send + use<> {
        let total = Arc::clone(&self.total);
        total.bytes.fetch_add(bytes, Ordering::AcqRel);
        move |outcome| {
            then(outcome);
            let bytes_before = total.bytes.fetch_sub(bytes, Ordering::AcqRel);
            debug_assert!(bytes_before >= bytes, "an acknowledgement releases no more than it has counted");
            if bytes_before == bytes {
                total.emptied.notify_waiters();
            }
        }
    }

    /// Starts the timeout of an acknowledgement.
    pub(crate) fn add(&self, now: Duration, then: OnAck) -> Arc<PendingAck> {
        let ack = Arc::new(PendingAck {
            then: Mutex::new(Some(then)),
            began: now,
            deadline: now + self.timeout(),
            waits_for_slaves: AtomicBool::new(false),
            is_overdue: AtomicBool::new(false),
            total: Arc::clone(&self.total),
        });
        let mut pending = self.pending.lock();
        while pending.front().is_some_and(|ack| ack.is_complete()) {
            pending.pop_front();
        }
        pending.push_back(Arc::clone(&ack));
        ack
    }

    /// Fails those that have waited too long, and returns the time until the next one can.
    pub(crate) fn expire(&self, now: Duration) -> Duration {
        let mut pending = self.pending.lock();
        let count = pending.iter().take_while(|ack| ack.deadline <= now).count();
        let due: Vec<_> = pending.drain(..count).filter(|ack| !ack.is_complete()).collect();
        let next = pending.front().map_or(self.timeout(), |ack| ack.deadline - now);
        drop(pending);

        // One that waits for the slaves fails now. One that still waits for the disk may have more time.
        let flush_timeout = Duration::from_millis(self.flush_timeout_ms.load(Ordering::Relaxed));
        let last_deadline = |ack: &PendingAck| {
            if ack.waits_for_slaves.load(Ordering::Relaxed) { now } else { ack.began + flush_timeout }
        };
        let mut extended = self.extended.lock();
        extended.extend(due.into_iter().map(|ack| Extended { deadline: last_deadline(&ack), ack }));
        let expired: Vec<_> =
            extended.extract_if(.., |entry| entry.deadline <= now || entry.ack.is_complete()).collect();
        let next = extended.iter().map(|entry| entry.deadline - now).fold(next, Duration::min);
        drop(extended);

        for Extended { ack, .. } in expired {
            // The client retries as soon as it has the response. If the write were counted only afterwards, the retry
            // could pass `check_slaves` first, and store the message a second time behind the copy that still waits.
            ack.note_timeout();
            ack.complete(Err(self.timed_out.clone()));
        }
        next
    }

    /// Waits until none is left.
    pub(crate) async fn drained(&self) {
        loop {
            // The future is created before the count is read. Otherwise the last acknowledgement could finish between
            // the two, its notification would reach nobody, and this would go on waiting.
            let emptied = self.total.emptied.notified();
            if self.total.bytes.load(Ordering::Acquire) == 0 {
                return;
            }
            emptied.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerConfigFile;

    #[test]
    fn slaves_time_out_before_a_default_client_does_and_the_disk_keeps_its_longer_timeout() {
        let file = BrokerConfigFile::parse("brokerRole=SYNC_MASTER\nflushDiskType=SYNC_FLUSH").unwrap();
        let acks = PendingAcks::new(&file.config);
        let add = || acks.add(Duration::ZERO, Box::new(|outcome| assert!(outcome.is_err())));
        let (at_disk, at_slaves) = (add(), add().left_to_slaves());
        for (millis, expected) in
            [(2_499, [false, false]), (2_500, [true, false]), (4_999, [true, false]), (5_000, [true, true])]
        {
            acks.expire(Duration::from_millis(millis));
            assert_eq!([at_slaves.is_complete(), at_disk.is_complete()], expected, "{millis}");
        }
    }
}
