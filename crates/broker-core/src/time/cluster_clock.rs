//! The time of a replica under a controller: its machine's wall clock while that agrees with the replicas' middle
//! clock, and otherwise the time of that clock, continued by the monotonic clock.
//!
//! Store timestamps, delays, schedules and retention all read it, so a step of one machine's clock reaches none of them. A step
//! counts only by a verdict on a reading that shows it, even if nothing has compared the clock so far: the first replica of a new
//! cluster takes messages as soon as the others have joined, which can be before its next poll.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU8, Ordering};
use std::task::Waker;
use std::time::{Duration, Instant};

use rocketmq_codec::header::{ClockVerdict, MAX_CLOCK_SKEW_MS};
use rocketmq_env::{Clock, TimerId};

/// What is known about the time that the clock keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// A comparison is not finished: the first one, or that after a step.
    Awaited,
    /// No other replica has sent a reading. It continues the time that it had.
    Alone,
    /// Another replica disagrees, and neither has a majority. It keeps the earlier of the two times.
    Disputed,
    /// Nothing compares it, so it is the time of the machine's last reading.
    Unchecked,
    /// It is the time of the replicas.
    Confirmed,
}

impl Trust {
    /// By their discriminants.
    const ALL: [Self; 5] = [Self::Awaited, Self::Alone, Self::Disputed, Self::Unchecked, Self::Confirmed];
}

/// The machine's two clocks at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Reading {
    /// The wall clock.
    pub wall_ms: i64,
    /// Whether that shows the time of the replicas.
    pub is_confirmed: bool,
    uptime_ms: i64,
}

/// See the module. Its offsets are times minus the uptime. Every send reads them, and one task changes them.
#[derive(Debug)]
pub struct ClusterClock {
    machine: Arc<dyn Clock>,
    /// Of the kept time.
    kept_offset_ms: AtomicI64,
    /// Of the machine's clock in the reading that `trust` is about.
    judged_offset_ms: AtomicI64,
    trust: AtomicU8,
}

fn agree(one_ms: i64, other_ms: i64) -> bool {
    one_ms.abs_diff(other_ms) <= MAX_CLOCK_SKEW_MS.unsigned_abs()
}

/// Avoids the 128-bit arithmetic of `as_millis`.
fn uptime_ms(machine: &dyn Clock) -> i64 {
    let uptime = machine.uptime();
    uptime.as_secs() as i64 * 1_000 + i64::from(uptime.subsec_millis())
}

impl ClusterClock {
    pub(crate) fn new(machine: Arc<dyn Clock>) -> Self {
        let offset_ms = machine.now_ms() - uptime_ms(&*machine);
        Self {
            machine,
            kept_offset_ms: offset_ms.into(),
            judged_offset_ms: offset_ms.into(),
            trust: AtomicU8::new(Trust::Awaited as u8),
        }
    }

    /// The kept time, if the machine's is too far from it.
    fn correction(&self, wall_ms: i64) -> Option<i64> {
        let kept_ms = self.offset_ms().saturating_add(uptime_ms(&*self.machine));
        (!agree(kept_ms, wall_ms)).then_some(kept_ms)
    }

    /// The kept time minus the uptime, which changes only when that time is corrected.
    pub(crate) fn offset_ms(&self) -> i64 {
        self.kept_offset_ms.load(Ordering::Relaxed)
    }

    /// How far the machine's clock is ahead of the kept time; 0 while the two agree.
    pub fn error_ms(&self) -> i64 {
        let wall_ms = self.machine.now_ms();
        self.correction(wall_ms).map_or(0, |kept_ms| wall_ms.saturating_sub(kept_ms))
    }

    /// A step of the machine's clock ends every trust, until the controller has judged it.
    #[inline]
    pub fn trust(&self) -> Trust {
        self.trust_in(self.machine.now_ms() - uptime_ms(&*self.machine))
    }

    fn trust_in(&self, machine_offset_ms: i64) -> Trust {
        if !agree(machine_offset_ms, self.judged_offset_ms.load(Ordering::Acquire)) {
            return Trust::Awaited;
        }
        Trust::ALL[usize::from(self.trust.load(Ordering::Acquire))]
    }

    /// Whether it could be compared, and has found no majority so far. Nothing may expire by it then.
    #[inline]
    pub fn is_doubtful(&self) -> bool {
        matches!(self.trust(), Trust::Awaited | Trust::Alone | Trust::Disputed)
    }

    /// What the controller is to compare.
    pub fn read(&self) -> Reading {
        let wall_ms = self.machine.now_ms();
        let uptime_ms = uptime_ms(&*self.machine);
        let is_confirmed = self.trust() == Trust::Confirmed && self.correction(wall_ms).is_none();
        Reading { wall_ms, is_confirmed, uptime_ms }
    }

    /// Follows the controller's verdict on a reading; `None` if it gives none. `logged_ms` is the last store timestamp.
    pub fn adopt(&self, reading: Reading, verdict: Option<ClockVerdict>, logged_ms: i64) {
        let own_ms = reading.wall_ms - reading.uptime_ms;
        let (trust, offset_ms) = match (verdict, self.trust_in(own_ms)) {
            (Some(ClockVerdict::Agreed), _) => (Trust::Confirmed, own_ms),
            (Some(ClockVerdict::Ahead(lead_ms)), _) => (Trust::Confirmed, own_ms.saturating_sub(lead_ms)),
            (_, Trust::Confirmed) | (Some(ClockVerdict::Pending | ClockVerdict::Alone), Trust::Unchecked) => return,
            (Some(ClockVerdict::Uncompared) | None, _) => (Trust::Unchecked, own_ms),
            (Some(ClockVerdict::Pending), _) => (Trust::Awaited, self.offset_ms()),
            (Some(ClockVerdict::Alone), _) => (Trust::Alone, self.offset_ms()),
            (Some(ClockVerdict::Disputed(None)), _) => (Trust::Disputed, self.offset_ms()),
            (Some(ClockVerdict::Disputed(Some(lead_ms))), _) => {
                let other_ms = own_ms.saturating_sub(lead_ms);
                (Trust::Disputed, choose_in_dispute(own_ms, other_ms, logged_ms - uptime_ms(&*self.machine)))
            }
        };
        // In this order, a reader that finds a step judged also finds the verdict on it.
        self.kept_offset_ms.store(offset_ms, Ordering::Relaxed);
        self.trust.store(trust as u8, Ordering::Release);
        self.judged_offset_ms.store(own_ms, Ordering::Release);
    }
}

/// The earlier of two times, because store timestamps never decrease: one that is too early can be [made up
/// for](super::doubts), and one that is too late would pass to all further messages. The exception is a time that the
/// log has already passed, which shows that its clock is the wrong one.
fn choose_in_dispute(one_ms: i64, other_ms: i64, logged_ms: i64) -> i64 {
    let (earlier_ms, later_ms) = (one_ms.min(other_ms), one_ms.max(other_ms));
    let is_passed = |time_ms: i64| time_ms < logged_ms && !agree(time_ms, logged_ms);
    if is_passed(earlier_ms) && !is_passed(later_ms) { later_ms } else { earlier_ms }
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
        clock.adopt(clock.read(), verdict, 0);
        (machine, clock)
    }

    #[test]
    fn a_step_has_no_effect_until_the_majority_agrees_with_it() {
        let (machine, clock) = judged(Some(ClockVerdict::Agreed));
        machine.set_wall_ms(START_MS + HOUR_MS);
        machine.advance(Duration::from_secs(1));
        assert_eq!(clock.trust(), Trust::Awaited);
        for verdict in [ClockVerdict::Pending, ClockVerdict::Disputed(Some(HOUR_MS)), ClockVerdict::Alone] {
            clock.adopt(clock.read(), Some(verdict), 0);
            assert_eq!((clock.now_ms(), clock.error_ms()), (START_MS + 1_000, HOUR_MS));
            assert!(clock.is_doubtful());
        }
        clock.adopt(clock.read(), Some(ClockVerdict::Agreed), 0);
        assert_eq!((clock.now_ms(), clock.error_ms()), (START_MS + HOUR_MS + 1_000, 0));
    }

    #[test]
    fn a_clock_that_was_wrong_at_the_start_keeps_the_time_of_the_majority() {
        assert_eq!(judged(Some(ClockVerdict::Pending)).1.trust(), Trust::Awaited);
        assert!(judged(Some(ClockVerdict::Alone)).1.is_doubtful());
        let (_, clock) = judged(Some(ClockVerdict::Ahead(HOUR_MS)));
        assert_eq!((clock.now_ms(), clock.read().is_confirmed), (START_MS - HOUR_MS, false));
    }

    #[test]
    fn a_confirmed_time_stays_confirmed_when_the_majority_is_gone() {
        let (_, clock) = judged(Some(ClockVerdict::Ahead(-HOUR_MS)));
        for verdict in [ClockVerdict::Pending, ClockVerdict::Disputed(Some(-HOUR_MS)), ClockVerdict::Alone] {
            clock.adopt(clock.read(), Some(verdict), 0);
            assert_eq!((clock.now_ms(), clock.trust()), (START_MS + HOUR_MS, Trust::Confirmed));
        }
    }

    #[test]
    fn in_a_dispute_the_earlier_time_counts_unless_the_log_has_passed_it() {
        let time = |lead_ms, logged_ms| {
            let (_, clock) = judged(Some(ClockVerdict::Alone));
            clock.adopt(clock.read(), Some(ClockVerdict::Disputed(Some(lead_ms))), logged_ms);
            clock.now_ms()
        };
        assert_eq!(time(HOUR_MS, 0), START_MS - HOUR_MS);
        assert_eq!(time(-HOUR_MS, 0), START_MS);
        assert_eq!(time(HOUR_MS, START_MS - 60_000), START_MS);
        assert_eq!(time(HOUR_MS, START_MS + HOUR_MS), START_MS - HOUR_MS);
    }

    #[test]
    fn a_clock_that_nothing_compares_follows_the_machine_at_the_next_poll() {
        for verdict in [None, Some(ClockVerdict::Uncompared)] {
            let (machine, clock) = judged(verdict);
            machine.set_wall_ms(START_MS + HOUR_MS);
            clock.adopt(clock.read(), verdict, 0);
            assert_eq!((clock.now_ms(), clock.is_doubtful()), (START_MS + HOUR_MS, false));
        }
    }

    #[test]
    fn a_step_has_no_effect_on_a_founder_that_has_not_heard_of_the_other_replicas_yet() {
        let (machine, clock) = judged(None);
        machine.set_wall_ms(START_MS + HOUR_MS);
        assert_eq!(clock.now_ms(), START_MS);
        for verdict in [ClockVerdict::Pending, ClockVerdict::Alone, ClockVerdict::Ahead(HOUR_MS)] {
            clock.adopt(clock.read(), Some(verdict), 0);
            assert_eq!(clock.now_ms(), START_MS);
        }
    }
}
