//! Threads that read old messages, so that a wait for the disk does not hold up an event loop and its live traffic.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rocketmq_env::panics::contain;

use crate::clients::channel::ClientChannel;

/// Reads that can wait for the disk at once.
const MAX_THREADS: usize = 4;
/// Reads that can wait for a thread or for their client.
const MAX_QUEUED: usize = 65_536;
/// When to recheck a client that was congested. Sockets drain in real time, whatever the broker's clock.
const POSTPONE: Duration = Duration::from_millis(2);
/// A thread ends after this long without work.
const IDLE: Duration = Duration::from_secs(1);

/// Reads and responds. The argument is memory to reuse.
pub(crate) type Read = Box<dyn FnOnce(&mut Vec<u8>) + Send>;

type Job = (Arc<dyn ClientChannel>, Read);

/// A thread pool that shrinks to zero when idle.
#[derive(Default)]
pub(crate) struct BacklogReaders {
    state: Mutex<State>,
    has_jobs: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    /// Jobs of congested clients, and when to try them again.
    postponed: Vec<Job>,
    retry_at: Option<Instant>,
    threads: usize,
}

impl BacklogReaders {
    /// Runs the read that `make` returns once `channel` can take its response, and drops it if the channel closes. False if the pool is
    /// full or cannot start a thread.
    pub(crate) fn submit(self: &Arc<Self>, channel: &Arc<dyn ClientChannel>, make: impl FnOnce() -> Read) -> bool {
        let mut state = self.state.lock();
        if !self.has_jobs.notify_one() && state.threads < MAX_THREADS {
            let pool = Arc::clone(self);
            let started = std::thread::Builder::new().name("rocketmq-backlog".to_owned()).spawn(move || pool.work());
            state.threads += usize::from(started.is_ok());
        }
        let has_room = state.threads > 0 && state.jobs.len() + state.postponed.len() < MAX_QUEUED;
        if has_room {
            state.jobs.push_back((Arc::clone(channel), make()));
        }
        has_room
    }

    fn work(&self) {
        // When the cores are busy, live readers come first.
        rocketmq_env::lower_thread_priority();
        let mut buffer = Vec::new();
        while let Some(read) = self.next() {
            // A thread killed by a panic would still be counted, and losing the last one would strand all jobs.
            if let Err(panic) = contain(|| read(&mut buffer)) {
                tracing::error!("a read of a backlog gets no response: {panic}");
            }
        }
    }

    fn next(&self) -> Option<Read> {
        let mut guard = self.state.lock();
        let idle_until = Instant::now() + IDLE;
        loop {
            let (state, now) = (&mut *guard, Instant::now());
            if state.retry_at.take_if(|at| *at <= now).is_some() {
                state.jobs.extend(state.postponed.drain(..));
            }
            while let Some((channel, read)) = state.jobs.pop_front() {
                match (channel.is_open(), channel.is_congested()) {
                    (true, false) => return Some(read),
                    (true, true) => {
                        state.postponed.push((channel, read));
                        state.retry_at.get_or_insert(now + POSTPONE);
                    }
                    (false, _) => {}
                }
            }
            let until = state.retry_at.unwrap_or(idle_until);
            if until <= now {
                state.threads -= 1;
                return None;
            }
            self.has_jobs.wait_until(&mut guard, until);
        }
    }
}
