//! How long this process did not get to run: it was stopped, throttled by a CPU limit, or starved on a busy machine.

use std::time::Duration;

/// A timer may be this late on a healthy machine. Those of Windows have steps of 16 ms.
const TOLERANCE: Duration = Duration::from_millis(25);

/// Adds up the time for which a timer was overdue. A pause counts from the first timer in it, so frequent timers
/// measure it best.
#[derive(Debug, Default)]
pub struct Pauses {
    total: Duration,
    observed_at: Duration,
    beat_due: Option<Duration>,
}

impl Pauses {
    /// Returns the length of all pauses up to `now`. `due` is the earliest timer that was pending since the previous
    /// call.
    pub fn observe(&mut self, now: Duration, due: Option<Duration>) -> Duration {
        if let Some(due) = due.into_iter().chain(self.beat_due).min() {
            let overdue_since = due.saturating_add(TOLERANCE).max(self.observed_at);
            self.total += now.saturating_sub(overdue_since);
        }
        self.observed_at = now;
        self.total
    }

    /// Expects another call this long after the last [observation](Self::observe), and counts its delay like that of a
    /// timer. It is for a server that also depends on threads which its own timers know nothing about.
    pub fn beat(&mut self, next_in: Duration) {
        self.beat_due = Some(self.observed_at + next_in);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_the_time_for_which_a_timer_was_overdue_and_counts_once() {
        let (mut pauses, ms) = (Pauses::default(), Duration::from_millis);
        let mut observe = |now, due: Option<u64>| pauses.observe(ms(now), due.map(ms)).as_millis();
        assert_eq!([observe(5_000, None), observe(5_100, Some(9_000)), observe(5_225, Some(5_200))], [0, 0, 0]);
        assert_eq!([observe(6_325, Some(5_300)), observe(6_325, Some(5_400))], [1_000, 1_000]);
        assert_eq!(observe(6_335, Some(5_500)), 1_010);
    }

    #[test]
    fn a_late_beat_is_a_pause_although_the_timers_are_on_time() {
        let (mut pauses, ms) = (Pauses::default(), Duration::from_millis);
        pauses.beat(ms(50));
        assert_eq!(pauses.observe(ms(1_075), Some(ms(1_075))), ms(1_000));
        pauses.beat(ms(50));
        assert_eq!(pauses.observe(ms(1_150), None), ms(1_000));
    }
}
