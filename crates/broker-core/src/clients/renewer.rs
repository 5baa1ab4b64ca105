//! Leases that a client renews: popped messages, queue locks and lite subscriptions.
//!
//! A lease runs on the message clock, but its holder renews it by the connection clock. So while the holder is connected, the
//! lease has to run out on both.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rocketmq_env::Clock;

use super::channel::ClientChannel;

/// How long after its last renewal a tool whose connection has closed keeps its lease, so that it can reconnect.
const RECONNECT_TIME: Duration = Duration::from_secs(3);

/// The connection that last renewed a lease.
#[derive(Debug, Clone)]
pub(crate) struct Renewer {
    is_closed: Arc<AtomicBool>,
    /// An uptime of the connection clock.
    renewed_at: Duration,
    /// Its lease ends soon after it closes, so that a tool that was killed can be run again at once.
    pub(crate) ends_on_close: bool,
}

impl Renewer {
    pub(crate) fn new(channel: &dyn ClientChannel, connection_clock: &dyn Clock) -> Self {
        Self { is_closed: channel.closed_flag(), renewed_at: connection_clock.uptime(), ends_on_close: false }
    }

    /// Whether it has given up its lease by closing.
    pub(crate) fn has_left(&self, connection_clock: &dyn Clock) -> bool {
        let is_overdue = connection_clock.uptime() > self.renewed_at.saturating_add(RECONNECT_TIME);
        self.ends_on_close && is_overdue && self.is_closed.load(Ordering::Acquire)
    }

    /// How long it still has to renew a lease of this length; `None` if it is late or disconnected.
    pub(crate) fn time_left(&self, lease: Duration, connection_clock: &dyn Clock) -> Option<Duration> {
        let left = self.renewed_at.saturating_add(lease).saturating_sub(connection_clock.uptime());
        (!left.is_zero() && !self.is_closed.load(Ordering::Acquire)).then_some(left)
    }
}
