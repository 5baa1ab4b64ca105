//! How long one step of replication takes, and whether that is much longer than elsewhere. No I/O, no lock and no
//! clock.
//!
//! A position runs after a target, as a slave's report runs after what was sent to it. A *step* begins when the
//! position is behind, and ends when it reaches what the target was then. A *streak* is a row of slow steps. A long
//! streak makes the pace *slow*, and it stays so for a while, so that a replica does not leave and join the in-sync set
//! over and over.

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
    /// The step that is being timed.
    pending: Option<Step>,
    /// `None` until a step has ended.
    average: Option<Duration>,
    streak: Streak,
    /// When the last step of a long streak ended.
    slow_at: Option<Duration>,
}

#[derive(Debug, Clone, Copy)]
struct Step {
    target: i64,
    began: Duration,
}

/// The slow steps since the last quick one.
#[derive(Debug, Clone, Default)]
struct Streak {
    steps: u32,
    took: Duration,
}

impl Pace {
    pub(super) fn observe(&mut self, position: i64, target: i64, now: Duration) {
        if let Some(step) = self.pending
            && position >= step.target
        {
            self.pending = None;
            self.record_step(now.saturating_sub(step.began), now);
        }
        if position < target && self.pending.is_none() {
            self.pending = Some(Step { target, began: now });
        }
    }

    fn record_step(&mut self, took: Duration, now: Duration) {
        let before = self.average.unwrap_or(took);
        self.average = Some((before * 3 + took) / 4);
        if took < SLOW {
            self.streak = Streak::default();
            return;
        }
        self.streak.steps = self.streak.steps.saturating_add(1);
        self.streak.took += took;
        if self.streak.steps >= STEPS && self.streak.took >= PATIENCE {
            self.slow_at = Some(now);
        }
    }

    /// Whether any step has ended.
    pub(super) fn is_measured(&self) -> bool {
        self.average.is_some()
    }

    /// Whether it has had a long streak recently.
    pub(super) fn is_slow(&self, now: Duration) -> bool {
        let Some(slow_at) = self.slow_at else { return false };
        let memory = if self.streak.steps == 0 { MEMORY } else { IDLE_MEMORY };
        now < slow_at + memory
    }

    /// Whether its last step and its usual one are quick, even if it still [counts as slow](Self::is_slow).
    pub(super) fn has_recovered(&self, now: Duration) -> bool {
        self.streak.steps == 0 && self.step(now) < SLOW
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
        self.average.unwrap_or_default().max(self.waited(now))
    }

    fn waited(&self, now: Duration) -> Duration {
        self.pending.map_or(Duration::ZERO, |step| now.saturating_sub(step.began))
    }
}
