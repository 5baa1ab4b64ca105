//! What a connection knows about quotas, and the pace of its sends.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::quotas::connections::ConnectionUsers;
use rocketmq_broker_core::ops::quotas::sends::SendQuotas;
use rocketmq_broker_core::quota::Account;
use rocketmq_codec::Refusal;
use rocketmq_env::{Clock, sleep};

/// A paused connection looks again at least this often, because the quota may have been raised, or the broker may be stopping.
const RECHECK: Duration = Duration::from_millis(100);
/// A stream has one series at a time, so this many streams of a connection keep their order while they are refused.
const MAX_REFUSED_SERIES: usize = 256;

/// Times are uptimes of the connection clock.
#[derive(Debug, Default)]
pub(super) struct SessionQuotas {
    pub(super) users: ConnectionUsers,
    /// The session serves one request of a connection that has its own.
    pub(super) is_detached: bool,
    /// That of the current request's user.
    pub(super) account: Option<Arc<Account>>,
    /// When the rates have caught up with the last one-way send.
    oneway_due: Duration,
    /// The latest last. It is shared with the threads that serve this connection's sends.
    pub(super) refused_series: Arc<Mutex<VecDeque<(i32, Refusal)>>>,
    /// The current request comes again at this time, and nothing is read until then.
    pub(super) pause: Option<Duration>,
    /// The current send is refused, and gets its response at this time.
    pub(super) refusal_due: Option<Duration>,
}

impl SessionQuotas {
    /// Checks a send that gets a response. One that follows a refused send of its series is refused too, whatever the quotas say by
    /// now, so that the client can repeat them in order.
    pub(super) fn admit_send(
        &mut self,
        core: &Core,
        quotas: Option<&SendQuotas>,
        series: Option<i32>,
    ) -> Result<(), Refusal> {
        let checked = match series {
            Some(series) => self.check_in_series(core, quotas, series),
            None => quotas.map_or(Ok(()), |quotas| quotas.check(core)),
        };
        checked.inspect_err(|_| self.refusal_due = quotas.map(SendQuotas::refusal_due))
    }

    fn check_in_series(&self, core: &Core, quotas: Option<&SendQuotas>, series: i32) -> Result<(), Refusal> {
        let mut refused = self.refused_series.lock();
        if let Some((_, refusal)) = refused.iter().rfind(|(each, _)| *each == series) {
            return Err(refusal.clone());
        }
        quotas.map_or(Ok(()), |quotas| quotas.check(core)).inspect_err(|refusal| {
            if refused.len() == MAX_REFUSED_SERIES {
                refused.pop_front();
            }
            refused.push_back((series, refusal.clone()));
        })
    }

    /// Whether a one-way send is served now. It has no response to delay, and its sender would not learn of a refusal. So it waits
    /// unread, which slows the sender through its socket.
    pub(super) fn admit_oneway(
        &mut self,
        core: &Core,
        quotas: &SendQuotas,
        slowed: &SlowedOneways,
    ) -> Result<bool, Refusal> {
        let now = quotas.now();
        if now < self.oneway_due && quotas.is_over() && slowed.may_wait() {
            self.pause = Some(self.oneway_due.min(now + RECHECK));
            return Ok(false);
        }
        quotas.check_size(core).map(|()| true)
    }

    /// Counts an accepted send, and returns when to respond if that is not at once.
    pub(super) fn charge_send(
        &mut self,
        quotas: &SendQuotas,
        (messages, bytes): (usize, usize),
        is_oneway: bool,
    ) -> Option<Duration> {
        if !is_oneway {
            return quotas.charge_for_response(messages, bytes);
        }
        self.oneway_due = quotas.charge(messages, bytes).unwrap_or_default();
        None
    }
}

/// Lets a broker that stops store the one-way sends that wait in its sockets.
#[derive(Debug, Default)]
pub(crate) struct SlowedOneways {
    /// Set by each one that is over a rate.
    has_seen: AtomicBool,
    is_released: AtomicBool,
}

impl SlowedOneways {
    fn may_wait(&self) -> bool {
        self.has_seen.store(true, Ordering::Relaxed);
        !self.is_released.load(Ordering::Relaxed)
    }

    /// Stops slowing them, and resolves when no more of them arrive.
    pub(crate) async fn release(&self, clock: &Arc<dyn Clock>) {
        self.is_released.store(true, Ordering::Relaxed);
        while self.has_seen.swap(false, Ordering::Relaxed) {
            sleep(clock, 3 * RECHECK).await;
        }
    }
}
