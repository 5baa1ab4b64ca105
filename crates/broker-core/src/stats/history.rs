//! The totals of the last ten minutes, second by second, and at the start of recent days
//! (`store/StoreStatsService.java`, `store/stats/BrokerStats.java`).

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::Clock;

/// How often [`History::sample`] is to be called.
pub(crate) const SAMPLING: Duration = Duration::from_secs(1);
/// Rate windows, in samples.
const WINDOWS: [usize; 3] = [10, 60, 600];
const MAX_SAMPLES: usize = 601;
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// A snapshot of the counters since startup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// Messages stored, from any source.
    pub messages_put: u64,
    /// Messages delivered to consumers.
    pub messages_got: u64,
    /// Pulls that found messages.
    pub(crate) gets_found: u64,
    /// Pulls that found none.
    pub(crate) gets_missed: u64,
    /// Messages stored that Apache's broker counts, excluding system topics.
    pub(crate) user_messages_put: u64,
    /// Messages delivered to consumers, excluding system topics.
    pub(crate) user_messages_got: u64,
    /// Timer messages enqueued.
    pub(crate) timers_entered: u64,
    /// Timer messages dequeued.
    pub(crate) timers_left: u64,
}

/// What the totals were.
#[derive(Debug)]
pub(crate) struct History(Mutex<Samples>);

#[derive(Debug)]
struct Samples {
    by_second: VecDeque<(Duration, Totals)>,
    /// Days since the epoch in local time.
    today: i64,
    mornings: Mornings,
}

/// The totals at the start of recent days; zeros if the broker was not running yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Mornings {
    pub(crate) yesterday: Totals,
    pub(crate) today: Totals,
}

impl History {
    pub(crate) fn new(clock: &dyn Clock) -> Self {
        let (by_second, today, mornings) = (VecDeque::new(), local_day(clock), Mornings::default());
        Self(Mutex::new(Samples { by_second, today, mornings }))
    }

    pub(crate) fn mornings(&self) -> Mornings {
        self.0.lock().mornings
    }

    /// Records the current totals, and at local midnight also as the day's starting totals.
    pub(crate) fn sample(&self, clock: &dyn Clock, totals: Totals) {
        let day = local_day(clock);
        let mut samples = self.0.lock();
        if day > samples.today {
            samples.today = day;
            samples.mornings = Mornings { yesterday: samples.mornings.today, today: totals };
        }
        if samples.by_second.len() == MAX_SAMPLES {
            samples.by_second.pop_front();
        }
        samples.by_second.push_back((clock.uptime(), totals));
    }

    /// The per-second rate of `count` over the last 10, 60 and 600 seconds; `None` for a window longer than the uptime.
    pub(crate) fn rates(&self, count: impl Fn(&Totals) -> u64) -> [Option<f64>; 3] {
        let samples = &self.0.lock().by_second;
        WINDOWS.map(|window| {
            let (began, before) = samples.get(samples.len().checked_sub(window + 1)?)?;
            let (ended, after) = samples.back()?;
            let counted = count(after) - count(before);
            Some(counted as f64 / (*ended - *began).as_secs_f64())
        })
    }
}

fn local_day(clock: &dyn Clock) -> i64 {
    let now_ms = clock.now_ms();
    (now_ms + clock.utc_offset_ms(now_ms)).div_euclid(DAY_MS)
}

#[cfg(test)]
mod tests {
    use rocketmq_env::VirtualClock;

    use super::*;

    /// A history, and how many messages were put so far.
    struct Counted<'c> {
        clock: &'c VirtualClock,
        history: History,
        messages_put: u64,
    }

    impl<'c> Counted<'c> {
        fn new(clock: &'c VirtualClock) -> Self {
            Self { clock, history: History::new(clock), messages_put: 0 }
        }

        /// Stores and takes samples for this many seconds.
        fn run(&mut self, seconds: u64, messages_a_second: u64) {
            for _ in 0..seconds {
                self.messages_put += messages_a_second;
                self.clock.advance(SAMPLING);
                self.history.sample(self.clock, totals(self.messages_put));
            }
        }
    }

    fn totals(messages_put: u64) -> Totals {
        Totals { messages_put, ..Totals::default() }
    }

    #[test]
    fn rates_are_of_the_last_10_60_and_600_seconds_once_there_were_so_many() {
        let clock = VirtualClock::new(0);
        let mut counted = Counted::new(&clock);
        let steps = [
            ((10, 3), [None, None, None]),
            ((1, 3), [Some(3.0), None, None]),
            ((50, 6), [Some(6.0), Some(5.5), None]),
            ((2_000, 1), [Some(1.0), Some(1.0), Some(1.0)]),
        ];
        for ((seconds, messages_a_second), rates) in steps {
            counted.run(seconds, messages_a_second);
            assert_eq!(counted.history.rates(|totals| totals.messages_put), rates);
        }
        counted.run(5, 0);
        assert_eq!(counted.history.rates(|totals| totals.messages_put)[0], Some(0.5));
    }

    #[test]
    fn mornings_are_what_was_counted_up_to_midnight_of_local_time() {
        let clock = VirtualClock::new(DAY_MS - 10_000);
        clock.set_utc_offset_ms(-3_000);
        let mut counted = Counted::new(&clock);
        counted.run(12, 1);
        assert_eq!(counted.history.mornings(), Mornings::default());
        counted.run(1, 1);
        assert_eq!(counted.history.mornings(), Mornings { yesterday: totals(0), today: totals(13) });
        counted.run(24 * 60 * 60, 1);
        let second = totals(13 + 24 * 60 * 60);
        assert_eq!(counted.history.mornings(), Mornings { yesterday: totals(13), today: second });
    }
}
