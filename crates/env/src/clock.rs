//! The seam for time, and a future that sleeps on it.

use std::fmt::Debug;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use crate::TimerId;

/// Wall time, monotonic time and timers.
pub trait Clock: Send + Sync + Debug {
    /// Wall clock in milliseconds since the Unix epoch, UTC. May step backwards.
    fn now_ms(&self) -> i64;

    /// How far local time is ahead of UTC at the wall time `at_ms`, in milliseconds (summer time included).
    fn utc_offset_ms(&self, at_ms: i64) -> i64;

    /// Monotonic time since this clock was created.
    fn uptime(&self) -> Duration;

    /// [`uptime`](Clock::uptime) without the [pauses](crate::Pauses) of this process. It is for how long a peer has
    /// been silent or slow, because its messages may be waiting unread. Never use it for a lease, or for when to send:
    /// the peers were not paused.
    fn running_time(&self) -> Duration {
        self.uptime()
    }

    /// The operating system's time at which [`uptime`](Clock::uptime) will be `at`; `None` if this clock is virtual. A
    /// thread can wait for it without a timer.
    fn instant_at(&self, _at: Duration) -> Option<Instant> {
        None
    }

    /// Wakes `waker` once, as soon as [`uptime`](Clock::uptime) is `at` or later (at once, from the clock's own thread or
    /// from the next `advance`, if that time is past). Wakers run outside of the clock's locks.
    fn wake_at(&self, at: Duration, waker: Waker) -> TimerId;

    /// Cancels a timer. Has no effect if it has fired.
    fn cancel(&self, timer: TimerId);
}

/// The two times of a broker. They differ only where a test advances messages while its clients run on real time.
#[derive(Debug, Clone)]
pub struct Clocks {
    /// Timestamps, delays, retries, invisible times, long polling and retention.
    pub messages: Arc<dyn Clock>,
    /// Heartbeats, idle connections, and waits for clients and other servers.
    pub connections: Arc<dyn Clock>,
}

impl Clocks {
    /// One clock for both.
    pub fn same(clock: Arc<dyn Clock>) -> Self {
        Self { messages: Arc::clone(&clock), connections: clock }
    }
}

/// A future that completes `duration` from now on `clock`. Needs no particular executor; the timer is cancelled when the
/// future is dropped.
pub fn sleep(clock: &Arc<dyn Clock>, duration: Duration) -> Sleep {
    sleep_until(clock, clock.uptime().saturating_add(duration))
}

/// The same, but until [`uptime`](Clock::uptime) is `at`. Periodic tasks compute this from the time they last read,
/// because a virtual clock may have advanced since and then stopped.
pub fn sleep_until(clock: &Arc<dyn Clock>, at: Duration) -> Sleep {
    Sleep { clock: Arc::clone(clock), at, registered: None }
}

/// Created by [`sleep`] and [`sleep_until`].
#[derive(Debug)]
#[must_use = "futures do nothing unless polled"]
pub struct Sleep {
    clock: Arc<dyn Clock>,
    at: Duration,
    registered: Option<(TimerId, Waker)>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.clock.uptime() >= self.at {
            self.cancel();
            return Poll::Ready(());
        }
        let current = self.registered.as_ref().is_some_and(|(_, waker)| waker.will_wake(context.waker()));
        if !current {
            self.cancel();
            let waker = context.waker().clone();
            let timer = self.clock.wake_at(self.at, waker.clone());
            self.registered = Some((timer, waker));
            // The clock may have just advanced past that time, and would then never fire the timer.
            if self.clock.uptime() >= self.at {
                self.cancel();
                return Poll::Ready(());
            }
        }
        Poll::Pending
    }
}

impl Sleep {
    fn cancel(&mut self) {
        if let Some((timer, _)) = self.registered.take() {
            self.clock.cancel(timer);
        }
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.cancel();
    }
}
