//! The use of one limit.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;

use super::debts::{Debtor, Debts};

/// What a request is taken to cost while its size is unknown.
const UNKNOWN_COST: Duration = Duration::from_millis(250);
/// A request that waits for its turn gets it this long before its client's debt is repaid, so that a late wake-up loses
/// no share.
const HEAD_START: Duration = Duration::from_millis(20);
/// The reported rate is a moving average with this time constant.
const AVERAGE_SECONDS: f64 = 2.0;
/// An effect is reported as current for this long.
const CURRENT: Duration = Duration::from_secs(10);
const LOG_INTERVAL: Duration = Duration::from_secs(60);
const NO_LIMIT: u64 = u64::MAX;

/// Why a client sends or reads. Each purpose has the rate to itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Application,
    /// The traces that a client sends by itself, and the probes with which it checks a queue.
    Housekeeping,
    /// Retries, dead letters and their replays.
    Retry,
}

/// Whom a request is charged to, and what for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Payer {
    pub(crate) purpose: Purpose,
    pub(crate) debtor: Debtor,
}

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
    /// By purpose. Only a rate that is in use has them.
    debts: Option<Box<[Debts; 3]>>,
    /// The application's charges, decayed until `charged_at`.
    recent: f64,
    charged_at: Duration,
    tallies: [Tally; 3],
}

impl State {
    fn recent_at(&self, now: Duration) -> f64 {
        self.recent * (-now.saturating_sub(self.charged_at).as_secs_f64() / AVERAGE_SECONDS).exp()
    }

    fn debts_at(&mut self, purpose: Purpose, now: Duration) -> &mut Debts {
        self.debts.get_or_insert_default()[purpose as usize].at(now)
    }
}

/// What a meter shows.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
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
    min_retry_rate: u64,
    state: Mutex<State>,
}

impl Meter {
    pub(super) fn new(min_retry_rate: u64) -> Self {
        Self { limit: AtomicU64::new(NO_LIMIT), min_retry_rate, state: Mutex::default() }
    }

    #[inline]
    pub(crate) fn limit(&self) -> Option<u64> {
        Some(self.limit.load(Ordering::Relaxed)).filter(|limit| *limit != NO_LIMIT)
    }

    /// Another rate starts without a debt, so that raising it helps at once.
    pub(crate) fn set_limit(&self, limit: Option<u64>) {
        let limit = limit.unwrap_or(NO_LIMIT);
        if self.limit.swap(limit, Ordering::Relaxed) != limit {
            self.state.lock().debts = None;
        }
    }

    pub(super) fn forget_effects(&self) {
        self.state.lock().tallies = Default::default();
    }

    pub(super) fn limit_for(&self, purpose: Purpose) -> Option<u64> {
        self.limit().map(|limit| if purpose == Purpose::Retry { limit.max(self.min_retry_rate) } else { limit })
    }

    /// `None` without a limit.
    fn cost(&self, purpose: Purpose, amount: Option<usize>) -> Option<Duration> {
        let per_second = self.limit_for(purpose)?.max(1) as f64;
        Some(amount.map_or(UNKNOWN_COST, |amount| Duration::from_secs_f64(amount as f64 / per_second)))
    }

    /// Whether a request that waits for at most `patience` afterwards may run now. Its amount may be unknown.
    pub(crate) fn admits(&self, payer: Payer, amount: Option<usize>, patience: Duration, now: Duration) -> bool {
        let Some(cost) = self.cost(payer.purpose, amount) else { return true };
        self.state.lock().debts_at(payer.purpose, now).until_admitted(payer.debtor, cost, patience).is_zero()
    }

    /// For a request that waits before it runs: the time until it is admitted, and its client's debt is repaid.
    pub(crate) fn until_turn(
        &self,
        payer: Payer,
        amount: Option<usize>,
        patience: Duration,
        now: Duration,
    ) -> Duration {
        let Some(cost) = self.cost(payer.purpose, amount) else { return Duration::ZERO };
        let mut state = self.state.lock();
        let debts = state.debts_at(payer.purpose, now);
        let own = debts.wait(payer.debtor, Duration::ZERO).saturating_sub(HEAD_START);
        if own.is_zero() { debts.until_admitted(payer.debtor, cost, patience) } else { own }
    }

    /// Counts an amount against the rate, and returns the time until the client's debt is repaid.
    pub(crate) fn charge(&self, payer: Payer, amount: usize, now: Duration) -> Duration {
        let Some(cost) = self.cost(payer.purpose, Some(amount)) else { return Duration::ZERO };
        let mut state = self.state.lock();
        if payer.purpose == Purpose::Application {
            (state.recent, state.charged_at) = (state.recent_at(now) + amount as f64, now.max(state.charged_at));
        }
        state.debts_at(payer.purpose, now).charge(payer.debtor, cost)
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
        let meter = Meter::new(10);
        meter.set_limit(Some(per_second));
        meter
    }

    fn payer(purpose: Purpose) -> Payer {
        Payer { purpose, debtor: Debtor::new("shop", 1) }
    }

    fn charge(meter: &Meter, amount: usize, now: Duration) -> Duration {
        meter.charge(payer(Purpose::Application), amount, now)
    }

    #[test]
    fn each_purpose_has_the_rate_to_itself_and_retries_have_their_minimum() {
        let meter = meter(1);
        let purposes = [Purpose::Application, Purpose::Housekeeping, Purpose::Retry];
        assert_eq!(purposes.map(|purpose| meter.charge(payer(purpose), 60, START).as_secs()), [59, 59, 5]);
        assert_eq!(meter.read(None, START).used, 30);
    }

    #[test]
    fn a_client_that_waits_as_told_gets_one_burst_and_then_its_rate() {
        let (meter, mut now) = (meter(100), START);
        for _ in 0..2_100 {
            now += charge(&meter, 1, now);
        }
        assert_eq!((now - START).as_millis(), 20_000);
        assert_eq!(meter.read(None, now).used, 100);
    }

    #[test]
    fn idle_time_earns_no_more_than_one_burst() {
        let meter = meter(100);
        charge(&meter, 100, START);
        assert_eq!(charge(&meter, 300, START + Duration::from_secs(3_600)), Duration::from_secs(2));
    }

    #[test]
    fn only_another_limit_forgives_a_debt() {
        let meter = meter(1);
        charge(&meter, 61, START);
        meter.set_limit(Some(1));
        assert_eq!(charge(&meter, 0, START), Duration::from_secs(60));
        meter.set_limit(Some(2));
        assert_eq!(charge(&meter, 0, START), Duration::ZERO);
    }
}
