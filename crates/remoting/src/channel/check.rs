//! Finds out whether a quiet connection still leads to its server, before requests are risked on it.
//!
//! A NAT or a balancer may have forgotten it, and can still acknowledge its bytes, so only a response proves it alive.
//! A late response proves nothing, because the server may be in a pause, and replacing a consumer's connection causes a
//! rebalance. So it counts as dead only if the server responds on a second connection and not on this one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use rocketmq_env::{Clock, sleep};

use super::wire::Wire;
use super::{Channel, Phase, State};
use crate::burst::Burst;
use crate::channel_handler::ChannelHandler;
use crate::connection::{Connection, Service};

/// How long a probe has beyond a round trip before the second connection is opened. TCP repeats a lost packet in that
/// time.
const PROBE_WAIT: Duration = Duration::from_millis(250);
/// A server that wakes from a pause responds on both connections, in any order.
const TIE_WAIT: Duration = Duration::from_millis(100);
/// Then requests leave without a result, with half of the default timeout.
const MAX_CHECK_TIME: Duration = Duration::from_millis(1500);

/// Why a connection is checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Suspicion {
    Quiet,
    /// A request has timed out in silence, while sends still have time.
    TimedOut,
}

/// Since when a connection has shown no life. The monotonic clock may stand still while the host sleeps, and the wall
/// clock may be set back, so the one that has advanced more counts.
#[derive(Default)]
pub(super) struct Quiet {
    since_ms: AtomicU64,
    since_wall_ms: AtomicI64,
}

impl Quiet {
    pub fn restart(&self, now_ms: u64, clock: &dyn Clock) {
        self.since_ms.store(now_ms, Ordering::Relaxed);
        self.since_wall_ms.store(clock.now_ms(), Ordering::Relaxed);
    }

    fn elapsed_ms(&self, now_ms: u64, clock: &dyn Clock) -> u64 {
        let wall_ms = clock.now_ms().saturating_sub(self.since_wall_ms.load(Ordering::Relaxed));
        now_ms.saturating_sub(self.since_ms.load(Ordering::Relaxed)).max(wall_ms.try_into().unwrap_or(0))
    }
}

impl<H: ChannelHandler> Channel<H> {
    /// When the connection will have been quiet for too long.
    pub(super) fn next_check_ms(&self, wire: &Wire<H::Pending>, now_ms: u64) -> u64 {
        let Some(max_quiet) = self.shared.options.max_quiet else { return u64::MAX };
        let (max_ms, quiet_ms) = (max_quiet.as_millis() as u64, wire.quiet.elapsed_ms(now_ms, &*self.shared.clock));
        if quiet_ms < max_ms {
            return now_ms + (max_ms - quiet_ms);
        }
        // A probe would be stuck behind a large frame that is still on its way.
        now_ms + (max_ms + wire.in_flight.lock().progress.transit_ms()).saturating_sub(quiet_ms)
    }

    pub(super) fn check_if_quiet(self: &Arc<Self>, state: &mut State<H>, now_ms: u64) {
        let Phase::Open(wire) = &state.phase else { return };
        if self.next_check_ms(wire, now_ms) > now_ms || !wire.connection.is_open() {
            return;
        }
        self.begin_check(state, Suspicion::Quiet);
    }

    pub(super) fn begin_check(self: &Arc<Self>, state: &mut State<H>, suspicion: Suspicion) {
        let Phase::Open(wire) = &state.phase else { return };
        let wire = Arc::clone(wire);
        state.phase = Phase::Checking(Arc::clone(&wire));
        self.shared.loops.next().spawn(self.shared.supervised(Arc::clone(self).check(wire, suspicion)));
    }

    /// A consumer that waits for messages submits nothing, so the timer starts its checks. Returns the time of the
    /// next.
    pub(super) fn watch_long_polls(self: &Arc<Self>, state: &mut State<H>, now_ms: u64) -> u64 {
        let Phase::Open(wire) = &state.phase else { return u64::MAX };
        if !wire.in_flight.lock().requests.values().any(|entry| entry.timing.terms.is_long_poll) {
            return u64::MAX;
        }
        let check_at_ms = self.next_check_ms(wire, now_ms);
        self.check_if_quiet(state, now_ms);
        if check_at_ms > now_ms { check_at_ms } else { u64::MAX }
    }

    async fn check(self: Arc<Self>, wire: Arc<Wire<H::Pending>>, suspicion: Suspicion) {
        let shared = &self.shared;
        let is_forgotten = tokio::select! {
            biased;
            () = shared.ended() => return,
            () = wire.probed.notified() => false,
            () = sleep(&shared.clock, MAX_CHECK_TIME) => false,
            responds_elsewhere = self.probe_both(&wire) => responds_elsewhere,
        };
        let mut state = self.state.lock();
        if !state.phase.uses(&wire) {
            return;
        }
        // A server may read nothing more while it works on another request. Its timeout decides then.
        if is_forgotten && (suspicion == Suspicion::TimedOut || wire.is_replaceable()) {
            return wire.connection.close("the network has dropped it: the server responds only on a new connection");
        }
        let now_ms = shared.now_ms();
        wire.quiet.restart(now_ms, &*shared.clock);
        shared.sweep_no_later_than(self.next_check_ms(&wire, now_ms));
        state.phase = Phase::Open(wire);
        self.advance(&mut state);
    }

    /// Returns whether the server responds on a second connection.
    async fn probe_both(&self, wire: &Wire<H::Pending>) -> bool {
        let shared = &self.shared;
        let (serial, opaque) = wire.number_frame();
        let mut probe = Vec::new();
        if shared.handler.probe(&self.address, &mut probe, opaque).is_err() {
            return false;
        }
        wire.in_flight.lock().probe_serial = Some(serial);
        wire.connection.send(&probe);
        sleep(&shared.clock, PROBE_WAIT + wire.dial_time.min(PROBE_WAIT)).await;
        if !wire.connection.is_open() {
            return false;
        }
        let Ok((second, _)) = self.dial().await else { return false };
        second.send(&probe);
        let witness = Arc::new(Witness { opaque, has_response: AtomicBool::new(false) });
        second.run(Arc::clone(&witness), shared.options.limits).await;
        sleep(&shared.clock, TIE_WAIT).await;
        // Bytes that were waiting when the process woke prove nothing, but the response may be behind later ones.
        let is_arriving = wire.quiet.elapsed_ms(shared.now_ms(), &*shared.clock) < PROBE_WAIT.as_millis() as u64;
        witness.has_response.load(Ordering::Relaxed) && !is_arriving
    }
}

/// Serves the second connection until the response to its probe.
struct Witness {
    opaque: i32,
    has_response: AtomicBool,
}

impl Service for Witness {
    type Session = ();

    fn serve(&self, connection: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        while let Some(command) = burst.next_command() {
            if command.is_response() && command.opaque == self.opaque {
                self.has_response.store(true, Ordering::Relaxed);
                connection.close("the server has responded");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rocketmq_env::VirtualClock;

    use super::*;

    #[test]
    fn a_sleep_that_only_the_wall_clock_shows_counts_and_a_step_back_hides_nothing() {
        let quiet = Quiet::default();
        quiet.restart(100, &VirtualClock::new(50_000));
        assert_eq!(quiet.elapsed_ms(101, &VirtualClock::new(90_000)), 40_000);
        assert_eq!(quiet.elapsed_ms(700, &VirtualClock::new(0)), 600);
    }
}
