//! The quotas of a send: the rates of its user and its topic, and the topic's size.
//!
//! A send over a rate is stored at once, and its response is delayed. That keeps the order, holds no body in memory, and lets the
//! acknowledgements on the same connection pass. Times are uptimes of the connection clock.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rocketmq_codec::Refusal;

use super::{is_of_group, refuse};
use crate::context::Core;
pub use crate::pipeline::throttle::Delay;
use crate::pipeline::throttle::{MAX_WAIT, round_up};
use crate::quota::{Account, Effect, Limit};

const RATES: [Limit; 2] = [Limit::SendMessagesPerSecond, Limit::SendBytesPerSecond];
/// Responses are sent at multiples of this.
const STEP: Duration = Duration::from_millis(1);
/// Java's client retries at once. Two refusals and the longest wait still fit into its timeout.
const REFUSAL_DELAY: Duration = Duration::from_millis(250);
/// What a record has besides its body, topic and properties.
const RECORD_OVERHEAD_BYTES: usize = 91;

/// The accounts that a send counts for.
#[derive(Debug)]
pub struct SendQuotas {
    user: Option<Arc<Account>>,
    topic: Option<Arc<Account>>,
    now: Duration,
    patience: Duration,
}

impl SendQuotas {
    /// `None` if no quota applies. `time_left` is until the client's deadline, if that is known.
    #[inline]
    pub fn of(core: &Core, user: Option<&Arc<Account>>, topic: &str, time_left: Option<Duration>) -> Option<Self> {
        let user = user.filter(|user| RATES.iter().any(|rate| user.meter(*rate).limit().is_some()));
        let of_topic = core.meta.quotas.topic(topic);
        ((user.is_some() || of_topic.is_some()) && !is_of_group(core, topic)).then(|| Self {
            user: user.cloned(),
            topic: of_topic,
            now: core.connection_clock().uptime(),
            patience: time_left.map_or(MAX_WAIT, |left| MAX_WAIT.min(left * 2 / 3)),
        })
    }

    fn rates(&self) -> impl Iterator<Item = (&Account, Limit)> {
        self.user.iter().chain(&self.topic).flat_map(|account| RATES.map(|rate| (&**account, rate)))
    }

    /// Whether it is over a rate.
    pub fn is_over(&self) -> bool {
        self.rates().any(|(account, rate)| !account.meter(rate).wait(self.now).is_zero())
    }

    /// Refuses a send whose response would come too late, or whose topic is full.
    pub fn check(&self, core: &Core) -> Result<(), Refusal> {
        self.check_size(core)?;
        let over = self.rates().find(|(account, rate)| account.meter(*rate).wait(self.now) > self.patience);
        over.map_or(Ok(()), |(account, rate)| Err(refuse(core, account, rate)))
    }

    /// Refuses a send whose topic is full.
    pub fn check_size(&self, core: &Core) -> Result<(), Refusal> {
        self.topic
            .as_ref()
            .filter(|topic| topic.is_full())
            .map_or(Ok(()), |topic| Err(refuse(core, topic, Limit::MaxBytes)))
    }

    /// The time of the send.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// When to send a refusal.
    pub fn refusal_due(&self) -> Duration {
        round_up(self.now + REFUSAL_DELAY.min(self.patience), STEP)
    }

    /// Counts an accepted send. If that is over a rate, returns when the rate has caught up.
    pub fn charge(&self, messages: usize, bytes: usize) -> Option<Duration> {
        if let Some(topic) = &self.topic {
            let stored = bytes + messages * (RECORD_OVERHEAD_BYTES + topic.name().len());
            topic.size.fetch_add(stored as u64, Ordering::Relaxed);
        }
        let waits = self.rates().map(|(account, rate)| {
            let amount = if rate == Limit::SendMessagesPerSecond { messages } else { bytes };
            (account.meter(rate).charge(amount, self.now), account, rate)
        });
        let (wait, account, rate) = waits.max_by_key(|(wait, ..)| *wait).filter(|(wait, ..)| !wait.is_zero())?;
        account.note(rate, Effect::Slowed, 1, self.now);
        Some(round_up(self.now + wait, STEP))
    }

    /// As [`charge`](Self::charge), and returns when to respond if that is not at once.
    pub fn charge_for_response(&self, messages: usize, bytes: usize) -> Option<Duration> {
        self.charge(messages, bytes).map(|due| due.min(self.now + self.patience))
    }
}

/// The delay of a response that is due at this time; `None` once the broker is stopping.
pub fn delay(core: &Core, due: Option<Duration>) -> Option<Delay> {
    due.map(|due| core.throttle.delay(due)).filter(|_| !core.is_stopping())
}

/// Sends the delayed responses now, because their connections are about to end.
pub fn release_responses(core: &Core) {
    core.throttle.release();
}
