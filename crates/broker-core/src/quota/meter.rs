//! The use of one limit.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;

/// A client that was idle may use this much of its rate at once.
const BURST: Duration = Duration::from_secs(1);
/// The reported rate is a moving average with this time constant.
const AVERAGE_SECONDS: f64 = 2.0;
/// An effect is reported as current for this long.
const CURRENT: Duration = Duration::from_secs(10);
const LOG_INTERVAL: Duration = Duration::from_secs(60);
const NO_LIMIT: u64 = u64::MAX;

/// What a limit has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Slowed,
    Refused,
    Dropped,
}

#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    total: u64,
    last: Option<Duration>,
    /// The time and the total of the last log line.
    logged: Option<(Duration, u64)>,
}

#[derive(Debug, Default)]
struct State {
    /// When the rate has caught up with all that was charged.
    paid_at: Duration,
    /// All charges, decayed until `charged_at`.
    recent: f64,
    charged_at: Duration,
    tallies: [Tally; 3],
}

impl State {
    fn recent_at(&self, now: Duration) -> f64 {
        self.recent * (-now.saturating_sub(self.charged_at).as_secs_f64() / AVERAGE_SECONDS).exp()
    }

    fn wait_at(&self, now: Duration) -> Duration {
        self.paid_at.saturating_sub(now + BURST)
    }
}

/// What a meter shows.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Reading {
    pub(crate) used: u64,
    /// Requests since the start.
    pub(crate) slowed: u64,
    pub(crate) refused: u64,
    /// Messages since the start.
    pub(crate) dropped: u64,
    pub(crate) is_slowing: bool,
    pub(crate) is_refusing: bool,
    pub(crate) is_dropping: bool,
}

/// A limit and its use. Only a meter that has a limit is locked. Times are uptimes of the connection clock.
#[derive(Debug)]
pub(crate) struct Meter {
    limit: AtomicU64,
    state: Mutex<State>,
}

impl Default for Meter {
    fn default() -> Self {
        Self { limit: AtomicU64::new(NO_LIMIT), state: Mutex::default() }
    }
}

impl Meter {
    #[inline]
    pub(crate) fn limit(&self) -> Option<u64> {
        Some(self.limit.load(Ordering::Relaxed)).filter(|limit| *limit != NO_LIMIT)
    }

    /// Another rate starts without a debt, so that raising it helps at once.
    pub(crate) fn set_limit(&self, limit: Option<u64>) {
        let limit = limit.unwrap_or(NO_LIMIT);
        if self.limit.swap(limit, Ordering::Relaxed) != limit {
            self.state.lock().paid_at = Duration::ZERO;
        }
    }

    /// How far the use is ahead of the rate.
    pub(crate) fn wait(&self, now: Duration) -> Duration {
        self.limit().map_or(Duration::ZERO, |_| self.state.lock().wait_at(now))
    }

    /// Counts an amount against the rate, and returns the [`wait`](Self::wait) after that. The amount may exceed the burst, or a
    /// large message could never pass.
    pub(crate) fn charge(&self, amount: usize, now: Duration) -> Duration {
        let Some(per_second) = self.limit() else { return Duration::ZERO };
        let cost = Duration::from_secs_f64(amount as f64 / per_second.max(1) as f64);
        let mut state = self.state.lock();
        state.paid_at = state.paid_at.max(now).saturating_add(cost);
        (state.recent, state.charged_at) = (state.recent_at(now) + amount as f64, now.max(state.charged_at));
        state.wait_at(now)
    }

    /// Counts an effect. If a log line is due, returns the count since the last one.
    pub(crate) fn note(&self, effect: Effect, count: u64, now: Duration) -> Option<u64> {
        let tally = &mut self.state.lock().tallies[effect as usize];
        (tally.total, tally.last) = (tally.total + count, Some(now));
        let is_due = tally.logged.is_none_or(|(at, _)| now >= at + LOG_INTERVAL);
        is_due.then(|| tally.total - tally.logged.replace((now, tally.total)).map_or(0, |(_, total)| total))
    }

    /// `level` is the use of a limit that is no rate.
    pub(crate) fn read(&self, level: Option<u64>, now: Duration) -> Reading {
        let state = self.state.lock();
        let [slowed, refused, dropped] = state.tallies;
        let is_current = |tally: Tally| tally.last.is_some_and(|at| now < at + CURRENT);
        Reading {
            used: level.unwrap_or_else(|| (state.recent_at(now) / AVERAGE_SECONDS).round() as u64),
            slowed: slowed.total,
            refused: refused.total,
            dropped: dropped.total,
            is_slowing: is_current(slowed),
            is_refusing: is_current(refused),
            is_dropping: is_current(dropped),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Duration = Duration::from_secs(100);

    fn meter(per_second: u64) -> Meter {
        let meter = Meter::default();
        meter.set_limit(Some(per_second));
        meter
    }

    #[test]
    fn a_client_that_waits_as_told_gets_one_burst_and_then_its_rate() {
        let (meter, mut now) = (meter(100), START);
        for _ in 0..2_100 {
            now += meter.charge(1, now);
        }
        assert_eq!((now - START).as_millis(), 20_000);
        assert_eq!(meter.read(None, now).used, 100);
    }

    #[test]
    fn idle_time_earns_no_more_than_one_burst() {
        let meter = meter(100);
        meter.charge(100, START);
        assert_eq!(meter.charge(300, START + Duration::from_secs(3_600)), Duration::from_secs(2));
    }

    #[test]
    fn only_another_limit_forgives_a_debt() {
        let meter = meter(1);
        meter.charge(61, START);
        meter.set_limit(Some(1));
        assert_eq!(meter.wait(START), Duration::from_secs(60));
        meter.set_limit(Some(2));
        assert_eq!(meter.wait(START), Duration::ZERO);
    }
}
