//! What a connection knows about quotas, and the pace of its sends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::ops::quotas::connections::ConnectionUsers;
use rocketmq_broker_core::ops::quotas::sends::{Amounts, SendQuotas};
use rocketmq_broker_core::ops::send::SendRequest;
use rocketmq_broker_core::quota::Account;
use rocketmq_codec::Refusal;
use rocketmq_codec::message::batch;
use rocketmq_env::{Clock, sleep};

/// A paused connection looks again at least this often, because the quota may have been raised, or the broker may be stopping.
const RECHECK: Duration = Duration::from_millis(100);

/// Times are uptimes of the connection clock.
#[derive(Debug, Default)]
pub(super) struct SessionQuotas {
    pub(super) users: ConnectionUsers,
    /// The session serves one request of a connection that has its own.
    pub(super) is_detached: bool,
    /// That of the current request's user.
    pub(super) account: Option<Arc<Account>>,
    /// The current request comes again at this time, and nothing is read until then.
    pub(super) pause: Option<Duration>,
    /// The current send is refused, and gets its response at this time.
    pub(super) refusal_due: Option<Duration>,
}

impl SessionQuotas {
    /// Checks a send that gets a response.
    #[inline]
    pub(super) fn admit_send(
        &mut self,
        core: &Core,
        quotas: Option<&SendQuotas>,
        send: &SendRequest<'_>,
        obeys_waits: bool,
    ) -> Result<(), Refusal> {
        let checked = match quotas {
            Some(quotas) if obeys_waits => quotas.check_with_waits(core, amounts_of(send)),
            Some(quotas) => quotas.check(core, Some(amounts_of(send))),
            None => Ok(()),
        };
        if checked.is_err() {
            self.refusal_due = if obeys_waits { None } else { quotas.map(SendQuotas::refusal_due) };
        }
        checked
    }

    /// Whether a one-way send is served now. It has no response to delay, and its sender would not repeat it after a
    /// refusal. So it waits unread, which slows the sender through its socket.
    pub(super) fn admit_oneway(
        &mut self,
        core: &Core,
        quotas: &SendQuotas,
        send: &SendRequest<'_>,
        slowed: &SlowedOneways,
    ) -> Result<bool, Refusal> {
        // A detached session cannot pause, and its send has had its turn in the connection's own.
        if !self.is_detached
            && let Some(turn) = quotas.next_turn(amounts_of(send))
            && slowed.may_wait()
        {
            self.pause = Some(turn.min(quotas.now() + RECHECK));
            return Ok(false);
        }
        quotas.check_size(core).map(|()| true)
    }
}

pub(super) fn amounts_of(send: &SendRequest<'_>) -> Amounts {
    let messages = if send.options.is_batch { batch::iter(send.body).count() } else { 1 };
    Amounts { messages, bytes: send.body.len() + send.properties.len() }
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
