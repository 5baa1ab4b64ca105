//! The time by which a controller judges its peers. Pauses of its own process do not count, and Raft's timers also run
//! slower while elections fail. No read or write is correct only because of a timer, so neither weakens a guarantee.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rocketmq_env::Pauses;

/// A vote then has 2 s, which is enough for a disk whose syncs take most of a second.
const MAX_DOUBLINGS: u64 = 2;

/// The running time of one controller.
pub struct Time {
    started: Instant,
    state: Mutex<State>,
}

/// Times since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Reading {
    pub(crate) real: Duration,
    /// The length of all pauses.
    pub(crate) paused: Duration,
    pub(crate) raft: Duration,
}

#[derive(Default)]
struct State {
    pauses: Pauses,
    /// Those that a late beat shows. All nodes get their beats together.
    common_pauses: Pauses,
    last: Reading,
    /// In Raft's time. A longer gap between two readings was a pause. `None` before Raft runs.
    reading_interval: Option<Duration>,
    failed_elections: u64,
}

impl Default for Time {
    fn default() -> Self {
        Self { started: Instant::now(), state: Mutex::default() }
    }
}

impl Time {
    pub(crate) fn started(&self) -> Instant {
        self.started
    }

    pub(crate) fn read(&self) -> Reading {
        self.state.lock().advance(self.started.elapsed())
    }

    /// Promises that from now on a timer reads the time at least this often.
    pub(crate) fn expect_readings(&self, interval: Duration) {
        let mut state = self.state.lock();
        state.advance(self.started.elapsed());
        state.reading_interval = Some(interval);
    }

    /// See [`Pauses::beat`].
    pub fn beat(&self, next_in: Duration) {
        let mut state = self.state.lock();
        let real = state.advance(self.started.elapsed()).real;
        state.pauses.beat(next_in);
        state.common_pauses.observe(real, None);
        state.common_pauses.beat(next_in);
    }

    /// The time for which the other controllers may have run. Without beats that is real time.
    pub(crate) fn of_peers(&self) -> Instant {
        let mut state = self.state.lock();
        let real = self.started.elapsed();
        self.started + (real - state.common_pauses.observe(real, None))
    }

    /// Sets how many elections in a row have produced no working leader.
    pub(crate) fn back_off(&self, failed_elections: u64) {
        let mut state = self.state.lock();
        state.advance(self.started.elapsed());
        state.failed_elections = failed_elections;
    }

    /// How long a span of Raft's time takes now, if there is no pause.
    pub(crate) fn stretched(&self, span: Duration) -> Duration {
        span.saturating_mul(self.state.lock().slowdown())
    }
}

impl State {
    fn slowdown(&self) -> u32 {
        1 << self.failed_elections.min(MAX_DOUBLINGS)
    }

    fn advance(&mut self, real: Duration) -> Reading {
        let (last, slowdown) = (self.last, self.slowdown());
        let paused = self.pauses.observe(real, self.reading_interval.map(|interval| last.real + interval * slowdown));
        let ran = (real - last.real) - (paused - last.paused);
        self.last = Reading { real, paused, raft: last.raft + ran / slowdown };
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticking() -> State {
        State { reading_interval: Some(Duration::from_millis(50)), ..State::default() }
    }

    /// Raft's time that passes in `steps` steps of `step_ms`, in milliseconds.
    fn raft_ms(state: &mut State, steps: u32, step_ms: u64) -> u128 {
        let before = state.last.raft;
        for _ in 0..steps {
            state.advance(state.last.real + Duration::from_millis(step_ms));
        }
        (state.last.raft - before).as_millis()
    }

    #[test]
    fn a_pause_of_any_length_costs_a_peer_about_one_tick() {
        let mut state = ticking();
        assert_eq!(raft_ms(&mut state, 20, 50), 1_000);
        assert_eq!([raft_ms(&mut state, 1, 900), raft_ms(&mut state, 1, 60_000)], [75, 75]);
    }

    #[test]
    fn each_failed_election_doubles_the_timeouts_up_to_a_limit() {
        let mut state = ticking();
        let in_a_second = [1, 2, 50, 0].map(|failed_elections| {
            state.failed_elections = failed_elections;
            raft_ms(&mut state, 20, 50)
        });
        assert_eq!(in_a_second, [500, 250, 250, 1_000]);
    }
}
