//! How long one step of replication takes, and whether that is much longer than elsewhere. No I/O, no lock and no clock.

use std::time::Duration;

/// A quicker step is never a reason to leave a replica behind, so one in a distant region stays in sync.
const SLOW: Duration = Duration::from_millis(250);
/// Slow steps count once this many in a row have taken [`PATIENCE`] together. One pause of a process makes at most two.
const STEPS: u32 = 3;
const PATIENCE: Duration = Duration::from_secs(3);
/// A peer is quick if its steps take this fraction of the time.
const RATIO: u32 = 5;
/// For how long the last slow step counts, if quick ones have followed it and if none has.
const MEMORY: Duration = Duration::from_secs(5);
const IDLE_MEMORY: Duration = Duration::from_secs(30);

/// Follows a position that runs after a target, one step at a time.
#[derive(Debug, Clone, Default)]
pub(super) struct Pace {
    /// The target of the step that is being timed, and when it began.
    pending: Option<(i64, Duration)>,
    average: Duration,
    /// The slow steps since the last quick one, and their time.
    streak: (u32, Duration),
    /// When the last step of a long streak ended.
    slow_at: Option<Duration>,
}

impl Pace {
    pub(super) fn observe(&mut self, position: i64, target: i64, now: Duration) {
        if let Some((_, began)) = self.pending.take_if(|(awaited, _)| position >= *awaited) {
            let took = now.saturating_sub(began);
            self.average = (self.average * 3 + took) / 4;
            self.streak =
                if took < SLOW { (0, Duration::ZERO) } else { (self.streak.0.saturating_add(1), self.streak.1 + took) };
            if self.streak.0 >= STEPS && self.streak.1 >= PATIENCE {
                self.slow_at = Some(now);
            }
        }
        if position < target {
            self.pending.get_or_insert((target, now));
        }
    }

    /// Whether its steps have been slow for a while.
    pub(super) fn is_slow(&self, now: Duration) -> bool {
        self.slow_at.is_some_and(|at| now < at + if self.streak.0 == 0 { MEMORY } else { IDLE_MEMORY })
    }

    /// Whether one step has not ended for as long as a slow streak takes.
    pub(super) fn hangs(&self, now: Duration) -> bool {
        self.waited(now) >= PATIENCE
    }

    pub(super) fn is_much_quicker_than(&self, other: &Self, now: Duration) -> bool {
        !self.is_slow(now) && self.step(now) * RATIO <= other.step(now).max(SLOW)
    }

    /// The usual time of a step, or that of the current one if it is longer.
    pub(super) fn step(&self, now: Duration) -> Duration {
        self.average.max(self.waited(now))
    }

    fn waited(&self, now: Duration) -> Duration {
        self.pending.map_or(Duration::ZERO, |(_, began)| now.saturating_sub(began))
    }
}
