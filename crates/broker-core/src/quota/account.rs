//! What one user or topic uses on this broker.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::{Cause, Refusal, response_code};

use super::meter::{Effect, Meter, Purpose};
use super::places::Places;
use super::{Limit, Quota, Subject, WhenFull};

/// A user that mostly consumes may have a low rate for sends, and yet many messages that fail.
fn min_retry_rate(limit: Limit) -> u64 {
    if limit == Limit::SendBytesPerSecond { 1024 * 1024 } else { 100 }
}

/// The limits that apply to a user or topic, with their use. It is in memory only.
#[derive(Debug)]
pub struct Account {
    pub(crate) subject: Subject,
    meters: [Meter; Limit::ALL.len()],
    /// A user's open connections.
    pub(crate) connections: AtomicU64,
    /// A topic's size when it was last measured, and what was sent since.
    pub(crate) size: AtomicU64,
    /// The part of that which waits.
    pub(crate) waiting: AtomicU64,
    /// Each measurement corrects the size by a difference, which two at once would both apply.
    pub(crate) measuring: Mutex<()>,
    drops_oldest: AtomicBool,
    pub(crate) readers: Places,
}

impl Account {
    pub(crate) fn new(subject: Subject) -> Self {
        let meters = Limit::ALL.map(|limit| Meter::new(min_retry_rate(limit)));
        let (connections, size, waiting, measuring, drops_oldest, readers) = Default::default();
        Self { subject, meters, connections, size, waiting, measuring, drops_oldest, readers }
    }

    /// The name of its user or topic.
    pub fn name(&self) -> &str {
        match &self.subject {
            Subject::User(name) | Subject::Topic(name) => name,
            Subject::Default => "",
        }
    }

    pub(crate) fn apply(&self, own: &Quota, default: Option<&Quota>) {
        // Off before the size changes and on after it, so that nothing is dropped by half of a change.
        self.drops_oldest.fetch_and(own.when_full == WhenFull::DropOldest, Ordering::SeqCst);
        Limit::ALL.into_iter().for_each(|limit| self.meter(limit).set_limit(own.value(limit, default)));
        self.drops_oldest.store(own.when_full == WhenFull::DropOldest, Ordering::SeqCst);
    }

    #[inline]
    pub(crate) fn meter(&self, limit: Limit) -> &Meter {
        &self.meters[limit as usize]
    }

    pub(crate) fn drops_oldest(&self) -> bool {
        self.drops_oldest.load(Ordering::SeqCst)
    }

    /// Whether it is a topic that refuses sends for its size.
    pub(crate) fn is_full(&self) -> bool {
        let max = self.meter(Limit::MaxBytes).limit().filter(|_| !self.drops_oldest());
        max.is_some_and(|max| self.size.load(Ordering::Relaxed) >= max)
    }

    /// Forgets what its limits have done.
    pub(crate) fn forget_effects(&self) {
        self.meters.iter().for_each(Meter::forget_effects);
    }

    /// Counts what a limit has done, and logs that once a minute.
    pub(crate) fn note(&self, limit: Limit, effect: Effect, count: u64, now: Duration) {
        let Some(count) = self.meter(limit).note(effect, count, now) else { return };
        let (subject, quota) = (self.subject.to_string(), limit.name());
        let (action, units) = match effect {
            Effect::Slowed => ("slowed", "requests"),
            Effect::Refused => ("refused", "requests"),
            Effect::Dropped => ("dropped", "messages"),
        };
        let limit = self.meter(limit).limit();
        tracing::warn!(
            event = "quota_reached",
            subject,
            quota,
            limit,
            action,
            count,
            "the quota {quota} of {subject} has {action} {count} {units}; this is logged once a minute"
        );
    }

    /// Counts a refusal, and returns it. Clients find the quota's name in the prefix, also behind a proxy.
    pub(crate) fn refuse(&self, limit: Limit, purpose: Purpose, broker: &str, now: Duration) -> Refusal {
        use response_code::{FLOW_CONTROL, NO_PERMISSION, SYSTEM_BUSY};
        self.note(limit, Effect::Refused, 1, now);
        // These are the codes of Apache's own flow control, which its clients know. Waiting frees no name.
        let (code, units, remedy) = match limit {
            Limit::SendMessagesPerSecond => (SYSTEM_BUSY, "messages sent a second", "send more slowly"),
            Limit::SendBytesPerSecond => (SYSTEM_BUSY, "bytes sent a second", "send more slowly"),
            Limit::ReadBytesPerSecond => (FLOW_CONTROL, "bytes read a second", "retry later"),
            Limit::MaxConnections => (SYSTEM_BUSY, "connections", "close unused clients"),
            Limit::MaxTopics => (NO_PERMISSION, "topics", "delete one that it has created"),
            Limit::MaxGroups => (NO_PERMISSION, "consumer groups", "delete one that it has created"),
            Limit::MaxSchedules => (NO_PERMISSION, "schedules", "delete one that it has created"),
            Limit::MaxBytes if self.waiting.load(Ordering::Relaxed) > 0 => (
                SYSTEM_BUSY,
                "stored and waiting bytes",
                "recall delayed messages, purge the topic with its waiting ones",
            ),
            Limit::MaxBytes => (SYSTEM_BUSY, "stored bytes", "purge the topic, shorten its retention"),
        };
        let scope = match purpose {
            Purpose::Application => "",
            Purpose::Housekeeping => " for traces and probes",
            Purpose::Retry => " for retries and dead letters",
        };
        let (subject, name) = (&self.subject, limit.name());
        let value = self.meter(limit).limit_for(purpose).unwrap_or_default();
        let remark = format!(
            "[QUOTA {name}] {subject} has reached its quota of {value} {units}{scope} on broker {broker}; {remedy}, or have the quota raised"
        );
        Refusal::new(code, remark).because(Cause::Quota)
    }
}
