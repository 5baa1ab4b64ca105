//! Leases that a client renews: popped messages, queue locks and lite subscriptions.
//!
//! A lease runs on the message clock, but its holder renews it by the connection clock. So while the holder is connected, the
//! lease has to run out on both.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rocketmq_env::Clock;

use super::channel::ClientChannel;

/// The connection that last renewed a lease.
#[derive(Debug, Clone)]
pub(crate) struct Renewer {
    is_closed: Arc<AtomicBool>,
    /// An uptime of the connection clock.
    renewed_at: Duration,
}

impl Renewer {
    pub(crate) fn new(channel: &dyn ClientChannel, connection_clock: &dyn Clock) -> Self {
        Self { is_closed: channel.closed_flag(), renewed_at: connection_clock.uptime() }
    }

    pub(crate) fn is_connected(&self) -> bool {
        !self.is_closed.load(Ordering::Acquire)
    }

    /// How long it still has to renew a lease of this length; `None` if it is late or disconnected.
    pub(crate) fn time_left(&self, lease: Duration, connection_clock: &dyn Clock) -> Option<Duration> {
        let left = self.renewed_at.saturating_add(lease).saturating_sub(connection_clock.uptime());
        (!left.is_zero() && self.is_connected()).then_some(left)
    }
}
