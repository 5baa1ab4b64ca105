//! Responses and reads that wait because their client is over a rate. Times are uptimes of the connection clock.

use std::collections::BTreeMap;
use std::mem;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_env::{Clock, Unparker};

use super::QueueWaiters;

/// How long a request waits unless it says otherwise. Apache's clients give up on a send after 3 s.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(2);

type Respond = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct Waiting {
    responses: BTreeMap<Duration, Vec<Respond>>,
    /// Since when each waiter has been waiting, and its number.
    reads: BTreeMap<Duration, Vec<(Duration, u64)>>,
}

impl Waiting {
    fn next(&self) -> Option<Duration> {
        self.responses.keys().next().into_iter().chain(self.reads.keys().next()).min().copied()
    }
}

pub(crate) struct Throttle {
    clock: Arc<dyn Clock>,
    waiters: Arc<QueueWaiters>,
    waiting: Mutex<Waiting>,
    /// Counts the calls of [`release`](Self::release). It changes under the lock.
    releases: AtomicU64,
    service: OnceLock<Unparker>,
}

/// The delay of a response, which may have to wait for the disk or for slaves first.
pub struct Delay {
    throttle: Arc<Throttle>,
    due: Duration,
    releases: u64,
}

impl Delay {
    /// Runs `respond` when it has passed, on any thread, or earlier if the broker stops or hands over its role.
    pub fn then(self, respond: impl FnOnce() + Send + 'static) {
        let Self { throttle, due, releases } = self;
        let mut waiting = throttle.waiting.lock();
        if releases != throttle.releases.load(Ordering::SeqCst) || due <= throttle.clock.uptime() {
            drop(waiting);
            return respond();
        }
        throttle.wake_by(&waiting, due);
        waiting.responses.entry(due).or_default().push(Box::new(respond));
    }
}

impl Throttle {
    pub(crate) fn new(clock: Arc<dyn Clock>, waiters: Arc<QueueWaiters>) -> Self {
        Self { clock, waiters, waiting: Mutex::default(), releases: AtomicU64::new(0), service: OnceLock::new() }
    }

    /// `service` calls [`run_due`](Self::run_due).
    pub(crate) fn set_service(&self, service: Unparker) {
        self.service.get_or_init(|| service);
    }

    pub(crate) fn delay(self: &Arc<Self>, due: Duration) -> Delay {
        Delay { throttle: Arc::clone(self), due, releases: self.releases.load(Ordering::SeqCst) }
    }

    /// Calls the waiter with this number at that time. Of those that are due together, the one that has waited longest goes first.
    pub(crate) fn call_at(&self, due: Duration, since: Duration, number: u64) {
        let mut waiting = self.waiting.lock();
        self.wake_by(&waiting, due);
        waiting.reads.entry(due).or_default().push((since, number));
    }

    fn wake_by(&self, waiting: &Waiting, due: Duration) {
        if waiting.next().is_none_or(|next| due < next) {
            self.service.get().into_iter().for_each(Unparker::unpark);
        }
    }

    /// Sends the responses to all sends so far without their delay, also those that still wait for the disk or for slaves. Their messages
    /// are stored, so a client that lost them would send duplicates.
    pub(crate) fn release(&self) {
        let mut waiting = self.waiting.lock();
        self.releases.fetch_add(1, Ordering::SeqCst);
        let responses = mem::take(&mut waiting.responses);
        drop(waiting);
        responses.into_values().flatten().for_each(|respond| respond());
    }

    /// Returns the time until more is due.
    pub(crate) fn run_due(&self) -> Duration {
        let (responses, reads) = {
            let (Waiting { responses, reads, .. }, now) = (&mut *self.waiting.lock(), self.clock.uptime());
            (take_due(responses, now), take_due(reads, now))
        };
        responses.into_values().flatten().for_each(|respond| respond());
        if !reads.is_empty() {
            let mut reads: Vec<_> = reads.into_values().flatten().collect();
            reads.sort_unstable();
            self.waiters.call(&mut reads.into_iter().map(|(_, number)| number).collect());
            self.waiters.wake_called(&mut Vec::new());
        }
        self.waiting.lock().next().map_or(Duration::MAX, |next| next.saturating_sub(self.clock.uptime()))
    }
}

fn take_due<T>(all: &mut BTreeMap<Duration, T>, now: Duration) -> BTreeMap<Duration, T> {
    let later = all.split_off(&(now + Duration::from_nanos(1)));
    mem::replace(all, later)
}

/// The first multiple of `step` that is not before `time`. What is due then takes one wake-up.
pub(crate) fn round_up(time: Duration, step: Duration) -> Duration {
    let nanos = time.as_nanos().next_multiple_of(step.as_nanos());
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}
