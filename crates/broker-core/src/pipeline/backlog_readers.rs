//! Threads that read old messages, so that a wait for the disk does not hold up an event loop and its live traffic.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rocketmq_env::panics::contain;

use super::shares::{Share, Shares};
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

type Job = (Arc<dyn ClientChannel>, Read, Share);

/// A thread pool that shrinks to zero when idle. Connections take turns, so that many reads of one delay no other.
#[derive(Default)]
pub(crate) struct BacklogReaders {
    state: Mutex<State>,
    has_jobs: Condvar,
    shares: Shares,
}

#[derive(Default)]
struct State {
    /// By connection. Each of those is either in `turns` or in `postponed`.
    jobs: HashMap<u64, VecDeque<Job>>,
    count: usize,
    turns: VecDeque<u64>,
    /// Congested connections, and when to try them again.
    postponed: Vec<u64>,
    retry_at: Option<Instant>,
    threads: usize,
}

impl BacklogReaders {
    /// Runs the read that `make` returns once `channel` can take its response, and drops it if the channel closes. The error
    /// says why it does not.
    pub(crate) fn submit(
        self: &Arc<Self>,
        channel: &Arc<dyn ClientChannel>,
        make: impl FnOnce() -> Read,
    ) -> Result<(), String> {
        let mut state = self.state.lock();
        if !self.has_jobs.notify_one() && state.threads < MAX_THREADS {
            let pool = Arc::clone(self);
            let started = std::thread::Builder::new().name("rocketmq-backlog".to_owned()).spawn(move || pool.work());
            state.threads += usize::from(started.is_ok());
        }
        if state.threads == 0 {
            return Err("the broker cannot start a thread to read from the disk; raise its limit of threads".to_owned());
        }
        let (State { jobs, count, turns, .. }, connection) = (&mut *state, channel.id());
        self.shares.check(connection, (*count, MAX_QUEUED), "requests that wait for the disk")?;
        let own = jobs.entry(connection).or_default();
        turns.extend(own.is_empty().then_some(connection));
        own.push_back((Arc::clone(channel), make(), self.shares.take(connection)));
        *count += 1;
        Ok(())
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
                state.turns.extend(state.postponed.drain(..));
            }
            while let Some(connection) = state.turns.pop_front() {
                let Some(own) = state.jobs.get_mut(&connection) else { continue };
                if own.front().is_some_and(|(channel, ..)| channel.is_open() && channel.is_congested()) {
                    state.postponed.push(connection);
                    state.retry_at.get_or_insert(now + POSTPONE);
                    continue;
                }
                let Some((channel, read, _)) = own.pop_front() else { continue };
                state.count -= 1;
                if own.is_empty() {
                    state.jobs.remove(&connection);
                } else {
                    state.turns.push_back(connection);
                }
                if channel.is_open() {
                    return Some(read);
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
