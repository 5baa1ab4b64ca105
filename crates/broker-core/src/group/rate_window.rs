//! The recent deliveries of a group with a rate limit. No I/O.
//!
//! It is a sliding window. A token bucket would allow its burst on top of the rate, and so overrun the quota of a service that the
//! consumers call.

use std::collections::VecDeque;
use std::time::Duration;

/// A rate as whole messages in a time: 0.1 a second is 1 in 10 s, and 2.5 is 3 in 1.2 s.
#[derive(Debug, Clone, Copy)]
pub(super) struct Quota {
    pub(super) count: usize,
    window: Duration,
}

impl Quota {
    pub(super) fn per_second(rate: f64) -> Self {
        Self {
            count: rate.ceil() as usize,
            window: Duration::from_millis((rate.ceil() * 1_000.0 / rate).round() as u64),
        }
    }
}

/// Holds when messages were delivered, and not when they stop counting, so that a changed rate applies at once.
#[derive(Debug, Default)]
pub(super) struct RateWindow {
    /// Uptime and count, oldest first. Those of one millisecond share the latest time, which bounds the entries.
    deliveries: VecDeque<(Duration, usize)>,
    used: usize,
}

impl RateWindow {
    /// How many messages may be delivered now.
    pub(super) fn available(&mut self, quota: Quota, now: Duration) -> usize {
        while let Some(&(at, count)) = self.deliveries.front()
            && at + quota.window <= now
        {
            self.deliveries.pop_front();
            self.used -= count;
        }
        debug_assert!(self.used == 0 || !self.deliveries.is_empty(), "only deliveries in the window count");
        quota.count.saturating_sub(self.used)
    }

    /// The uptime at which the oldest delivery stops counting.
    pub(super) fn next_release(&self, quota: Quota) -> Option<Duration> {
        self.deliveries.front().map(|(at, _)| *at + quota.window)
    }

    pub(super) fn record(&mut self, count: usize, now: Duration) {
        match self.deliveries.back_mut() {
            Some((last, total)) if last.as_millis() == now.as_millis() => (*last, *total) = (now, *total + count),
            _ => self.deliveries.push_back((now, count)),
        }
        self.used += count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The millisecond of each delivery to a consumer that takes all it may.
    fn deliveries(rate: f64, until_ms: u64) -> Vec<u64> {
        let (mut window, quota, mut times) = (RateWindow::default(), Quota::per_second(rate), Vec::new());
        for ms in 0..until_ms {
            let count = window.available(quota, Duration::from_millis(ms));
            if count > 0 {
                window.record(count, Duration::from_millis(ms));
                times.extend(std::iter::repeat_n(ms, count));
            }
        }
        times
    }

    #[test]
    fn whole_and_fractional_rates_are_exact() {
        assert_eq!(deliveries(2.0, 2_001), [0, 0, 1_000, 1_000, 2_000, 2_000]);
        assert_eq!(deliveries(0.1, 20_001), [0, 10_000, 20_000]);
        assert_eq!(deliveries(1.0 / 60.0, 60_001), [0, 60_000]);
        assert_eq!(deliveries(2.5, 60_000).len(), 150);
    }
}
