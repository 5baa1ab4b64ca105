//! Whether this replica is being drained, and for how long clients may still take it for the master.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::Clock;

/// A node that is not stopped within this time after the last request takes masters again.
const LEASE: Duration = Duration::from_secs(600);
/// Apache's clients refresh their routes every 30 s by default (`pollNameServerInterval`).
const ROUTE_REFRESH: Duration = Duration::from_secs(32);
/// A client that refreshes less often has moved once nothing was forwarded for this long.
const QUIET: Duration = Duration::from_secs(2);

/// All times are uptimes on the clock of connections.
pub struct Drain {
    clock: Arc<dyn Clock>,
    until: Mutex<Duration>,
    /// Until then the routes of clients may name this replica as the master; `Duration::MAX` while it is.
    routed_until: Mutex<Duration>,
    /// Each connection of a client that polls for routes has a clone.
    pollers: Arc<()>,
}

impl Drain {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, until: Mutex::default(), routed_until: Mutex::default(), pollers: Arc::default() }
    }

    /// Begins or renews the drain, or ends it. Returns whether that is a change.
    pub(crate) fn set(&self, is_on: bool) -> bool {
        let now = self.clock.uptime();
        let before = std::mem::replace(&mut *self.until.lock(), if is_on { now + LEASE } else { Duration::ZERO });
        (now < before) != is_on
    }

    /// Whether another replica should be the master.
    pub fn is_on(&self) -> bool {
        self.clock.uptime() < *self.until.lock()
    }

    pub(super) fn led(&self) {
        *self.routed_until.lock() = Duration::MAX;
    }

    pub(super) fn resigned(&self) {
        let mut until = self.routed_until.lock();
        if *until == Duration::MAX {
            *until = self.clock.uptime() + ROUTE_REFRESH;
        }
    }

    pub(crate) fn forwarded(&self) {
        let mut until = self.routed_until.lock();
        *until = (*until).max(self.clock.uptime() + QUIET);
    }

    pub(crate) fn count_poller(&self) -> Arc<()> {
        Arc::clone(&self.pollers)
    }

    /// For how long the connected clients may still send here, if it is not the master from now on.
    pub(crate) fn clients_need(&self) -> Duration {
        let has_pollers = Arc::strong_count(&self.pollers) > 1;
        let left = self.routed_until.lock().saturating_sub(self.clock.uptime());
        if has_pollers { left.min(ROUTE_REFRESH) } else { Duration::ZERO }
    }
}
