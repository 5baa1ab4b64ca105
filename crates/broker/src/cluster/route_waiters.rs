//! Responses that wait for a round of registrations, for a limited time.

use std::collections::VecDeque;
use std::time::Duration;

use rocketmq_broker_core::meta::routes::Waiter;

/// Waiters with the same limit, so in the order of both their rounds and their deadlines.
pub(super) struct RouteWaiters {
    limit: Duration,
    queue: VecDeque<Entry>,
}

struct Entry {
    round: u64,
    deadline: Duration,
    _waiters: Vec<Waiter>,
}

impl RouteWaiters {
    pub(super) fn new(limit: Duration) -> Self {
        Self { limit, queue: VecDeque::new() }
    }

    pub(super) fn add(&mut self, round: u64, now: Duration, waiters: Vec<Waiter>) {
        if !waiters.is_empty() {
            self.queue.push_back(Entry { round, deadline: now + self.limit, _waiters: waiters });
        }
    }

    /// Continues those whose round has finished or whose time is up, and returns the next deadline.
    pub(super) fn release(&mut self, finished: u64, now: Duration) -> Option<Duration> {
        while self.queue.front().is_some_and(|entry| entry.round <= finished || entry.deadline <= now) {
            self.queue.pop_front();
        }
        self.queue.front().map(|entry| entry.deadline)
    }
}
