//! Acknowledgements that wait for the disk or for slaves, bounded in time and in bytes (`CommitLog.GroupCommitService`).

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::FlushDiskType;
use tokio::sync::Notify;

use crate::config::BrokerConfig;
use crate::config::replication::AckRule;

/// Called once: the write may be acknowledged, or the client gets this refusal instead.
pub type OnAck = Box<dyn FnOnce(Result<(), Refusal>) + Send>;

/// One waiting acknowledgement; completed by whichever comes first, the disk or the timeout.
pub(super) struct PendingAck {
    then: Mutex<Option<OnAck>>,
    deadline: Duration,
    bytes: usize,
    total: Arc<Total>,
}

#[derive(Default)]
struct Total {
    bytes: AtomicUsize,
    emptied: Notify,
}

impl PendingAck {
    pub(super) fn is_complete(&self) -> bool {
        self.then.lock().is_none()
    }

    pub(super) fn complete(&self, outcome: Result<(), Refusal>) {
        let Some(then) = self.then.lock().take() else { return };
        then(outcome);
        if self.total.bytes.fetch_sub(self.bytes, Ordering::AcqRel) == self.bytes {
            self.total.emptied.notify_waiters();
        }
    }
}

/// All waiting acknowledgements.
pub(crate) struct PendingAcks {
    timeout_ms: AtomicU64,
    /// Response code and remark after the timeout.
    timed_out: (i32, &'static str),
    max_bytes: usize,
    total: Arc<Total>,
    /// In the order of their deadlines.
    pending: Mutex<VecDeque<Arc<PendingAck>>>,
}

fn timeout_ms(config: &BrokerConfig) -> u64 {
    let for_slaves = u64::try_from(config.replication.slave_timeout.as_millis()).unwrap_or(u64::MAX);
    match (config.replication.ack_rule(), config.store.flush_disk_type) {
        (AckRule::MasterOnly, _) => config.sync_flush_timeout,
        (_, FlushDiskType::SyncFlush) => for_slaves.max(config.sync_flush_timeout),
        _ => for_slaves,
    }
    .max(1)
}

impl PendingAcks {
    pub(super) fn new(config: &BrokerConfig) -> Self {
        let timed_out = if config.replication.ack_rule() == AckRule::MasterOnly {
            (response_code::FLUSH_DISK_TIMEOUT, "")
        } else {
            // Clients treat FLUSH_SLAVE_TIMEOUT as "stored", but a failover may truncate the message.
            let code = if config.replication.controller_mode {
                response_code::SERVICE_NOT_AVAILABLE
            } else {
                response_code::FLUSH_SLAVE_TIMEOUT
            };
            (code, "the slaves did not confirm the message within slaveTimeout")
        };
        Self {
            timeout_ms: AtomicU64::new(timeout_ms(config)),
            timed_out,
            max_bytes: config.max_deferred_reply_bytes,
            total: Arc::default(),
            pending: Mutex::default(),
        }
    }

    /// Acknowledgements that wait already keep their deadline, and no later one fails before them.
    pub(crate) fn reconfigure(&self, config: &BrokerConfig) {
        self.timeout_ms.store(timeout_ms(config), Ordering::Relaxed);
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.load(Ordering::Relaxed))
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

    pub(super) fn add(&self, now: Duration, bytes: usize, then: OnAck) -> Arc<PendingAck> {
        self.total.bytes.fetch_add(bytes, Ordering::AcqRel);
        let (then, total) = (Mutex::new(Some(then)), Arc::clone(&self.total));
        let ack = Arc::new(PendingAck { then, deadline: now + self.timeout(), bytes, total });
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
        let expired: Vec<_> = pending.drain(..count).collect();
        let next = pending.front().map_or(self.timeout(), |ack| ack.deadline - now);
        drop(pending);
        for ack in expired {
            ack.complete(Err(Refusal::new(self.timed_out.0, self.timed_out.1)));
        }
        next
    }

    /// Waits until none is left.
    pub(crate) async fn drained(&self) {
        loop {
            let emptied = self.total.emptied.notified();
            if self.total.bytes.load(Ordering::Acquire) == 0 {
                return;
            }
            emptied.await;
        }
    }
}
