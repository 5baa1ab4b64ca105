//! The time of a replica under a controller: its machine's wall clock while that agrees with the majority of the replicas, and
//! otherwise the majority's time, continued by the monotonic clock.
//!
//! Store timestamps, delays, schedules and retention all read it, so a step of one machine's clock reaches none of them. A step
//! counts only by a verdict on a reading that shows it, even if nothing has compared the clock so far: the first replica of a new
//! cluster takes messages as soon as the others have joined, which can be before its next poll.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::task::Waker;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rocketmq_codec::header::{ClockVerdict, MAX_CLOCK_SKEW_MS};
use rocketmq_env::{Clock, TimerId};

/// What a [dispute](ClusterClock::is_disputed) means to an operator.
pub(crate) const CLOCKS_DISAGREE: &str =
    "the replicas' clocks disagree, and none has a majority; synchronize them, or start another replica";

/// What is known about the time that the clock keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trust {
    /// The first comparison is not finished.
    Awaited,
    /// No other replica has sent a reading. It continues the time that it had.
    Alone,
    /// The same time, but another replica disagrees, and neither has a majority.
    Disputed,
    /// Nothing compares it, so it is the time of the machine's last reading.
    Unchecked,
    /// It is the majority's.
    Confirmed,
}

/// The machine's two clocks at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Reading {
    /// The wall clock.
    pub wall_ms: i64,
    /// Whether that shows the majority's time.
    pub is_confirmed: bool,
    uptime_ms: i64,
}

/// See the module.
#[derive(Debug)]
pub struct ClusterClock {
    machine: Arc<dyn Clock>,
    /// The kept time minus the uptime.
    offset_ms: AtomicI64,
    trust: Mutex<Trust>,
}

impl ClusterClock {
    pub(crate) fn new(machine: Arc<dyn Clock>) -> Self {
        let offset_ms = machine.now_ms() - machine.uptime().as_millis() as i64;
        Self { machine, offset_ms: offset_ms.into(), trust: Mutex::new(Trust::Awaited) }
    }

    /// The kept time, if the machine's is too far from it.
    fn correction(&self, wall_ms: i64) -> Option<i64> {
        let offset_ms = self.offset_ms.load(Ordering::Relaxed);
        let uptime = self.machine.uptime();
        // Avoids the 128-bit arithmetic of `as_millis`.
        let kept_ms = offset_ms.saturating_add(uptime.as_secs() as i64 * 1_000 + i64::from(uptime.subsec_millis()));
        (kept_ms.abs_diff(wall_ms) > MAX_CLOCK_SKEW_MS.unsigned_abs()).then_some(kept_ms)
    }

    /// How far the machine's clock is ahead of the kept time; 0 while the two agree.
    pub fn error_ms(&self) -> i64 {
        let wall_ms = self.machine.now_ms();
        self.correction(wall_ms).map_or(0, |kept_ms| wall_ms.saturating_sub(kept_ms))
    }

    /// Whether the first comparison is still to come. Until then the broker should not write.
    pub fn is_awaited(&self) -> bool {
        *self.trust.lock() == Trust::Awaited
    }

    /// Whether it keeps the time of a majority.
    pub(crate) fn is_confirmed(&self) -> bool {
        *self.trust.lock() == Trust::Confirmed
    }

    /// Whether it could be compared, and has found no majority so far. Nothing may expire by it then.
    pub fn is_doubtful(&self) -> bool {
        matches!(*self.trust.lock(), Trust::Awaited | Trust::Alone | Trust::Disputed)
    }

    /// Whether another replica disagrees, and it is not known which is right.
    pub fn is_disputed(&self) -> bool {
        *self.trust.lock() == Trust::Disputed
    }

    /// What the controller is to compare.
    pub fn read(&self) -> Reading {
        let (wall_ms, uptime_ms) = (self.machine.now_ms(), self.machine.uptime().as_millis() as i64);
        Reading { wall_ms, is_confirmed: self.is_confirmed() && self.correction(wall_ms).is_none(), uptime_ms }
    }

    /// Follows the controller's verdict on a reading; `None` if it gives none.
    pub fn adopt(&self, reading: Reading, verdict: Option<ClockVerdict>) {
        let (mut trust, own_offset) = (self.trust.lock(), reading.wall_ms - reading.uptime_ms);
        let kept_offset = self.offset_ms.load(Ordering::Relaxed);
        let (new_trust, offset_ms) = match (verdict, *trust) {
            (Some(ClockVerdict::Agreed), _) => (Trust::Confirmed, own_offset),
            (Some(ClockVerdict::Ahead(error_ms)), _) => (Trust::Confirmed, own_offset.saturating_sub(error_ms)),
            (Some(ClockVerdict::Pending), _) | (Some(_), Trust::Confirmed) => return,
            (Some(ClockVerdict::Alone), Trust::Unchecked) => return,
            (Some(ClockVerdict::Alone), _) => (Trust::Alone, kept_offset),
            (Some(ClockVerdict::Disputed), _) => (Trust::Disputed, kept_offset),
            (Some(ClockVerdict::Uncompared) | None, _) => (Trust::Unchecked, own_offset),
        };
        self.offset_ms.store(offset_ms, Ordering::Relaxed);
        *trust = new_trust;
    }
}

impl Clock for ClusterClock {
    fn now_ms(&self) -> i64 {
        let wall_ms = self.machine.now_ms();
        self.correction(wall_ms).unwrap_or(wall_ms)
    }

    fn utc_offset_ms(&self, at_ms: i64) -> i64 {
        self.machine.utc_offset_ms(at_ms)
    }

    fn uptime(&self) -> Duration {
        self.machine.uptime()
    }

    fn instant_at(&self, at: Duration) -> Option<Instant> {
        self.machine.instant_at(at)
    }

    fn wake_at(&self, at: Duration, waker: Waker) -> TimerId {
        self.machine.wake_at(at, waker)
    }

    fn cancel(&self, timer: TimerId) {
        self.machine.cancel(timer);
    }
}

#[cfg(test)]
mod tests {
    use rocketmq_env::VirtualClock;

    use super::*;

    const START_MS: i64 = 1_900_000_000_000;
    const HOUR_MS: i64 = 3_600_000;

    fn judged(verdict: Option<ClockVerdict>) -> (Arc<VirtualClock>, ClusterClock) {
        let machine = Arc::new(VirtualClock::new(START_MS));
        let clock = ClusterClock::new(machine.clone());
        clock.adopt(clock.read(), verdict);
        (machine, clock)
    }

    #[test]
    fn a_step_has_no_effect_until_the_majority_agrees_with_it() {
        let (machine, clock) = judged(Some(ClockVerdict::Agreed));
        machine.set_wall_ms(START_MS + HOUR_MS);
        machine.advance(Duration::from_secs(1));
        for verdict in [ClockVerdict::Pending, ClockVerdict::Disputed, ClockVerdict::Alone, ClockVerdict::Uncompared] {
            clock.adopt(clock.read(), Some(verdict));
            assert_eq!((clock.now_ms(), clock.error_ms()), (START_MS + 1_000, HOUR_MS));
        }
        clock.adopt(clock.read(), Some(ClockVerdict::Agreed));
        assert_eq!((clock.now_ms(), clock.error_ms()), (START_MS + HOUR_MS + 1_000, 0));
    }

    #[test]
    fn a_clock_that_was_wrong_at_the_start_keeps_the_time_of_the_majority() {
        assert!(judged(Some(ClockVerdict::Pending)).1.is_awaited());
        assert!(judged(Some(ClockVerdict::Alone)).1.is_doubtful());
        let (_, clock) = judged(Some(ClockVerdict::Ahead(HOUR_MS)));
        assert_eq!((clock.now_ms(), clock.read().is_confirmed), (START_MS - HOUR_MS, false));
    }

    #[test]
    fn a_clock_that_nothing_compares_follows_the_machine_at_the_next_poll() {
        for verdict in [None, Some(ClockVerdict::Uncompared)] {
            let (machine, clock) = judged(verdict);
            machine.set_wall_ms(START_MS + HOUR_MS);
            clock.adopt(clock.read(), verdict);
            assert_eq!((clock.now_ms(), clock.is_doubtful()), (START_MS + HOUR_MS, false));
        }
    }

    #[test]
    fn a_step_has_no_effect_on_a_founder_that_has_not_heard_of_the_other_replicas_yet() {
        let (machine, clock) = judged(None);
        machine.set_wall_ms(START_MS + HOUR_MS);
        assert_eq!(clock.now_ms(), START_MS);
        for verdict in [ClockVerdict::Pending, ClockVerdict::Alone, ClockVerdict::Ahead(HOUR_MS)] {
            clock.adopt(clock.read(), Some(verdict));
            assert_eq!(clock.now_ms(), START_MS);
        }
    }
}
