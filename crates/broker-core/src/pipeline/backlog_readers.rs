//! Threads that read old messages, so that a wait for the disk does not hold up an event loop and its live traffic.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rocketmq_auth::{Party, Share, Shares};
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

type Job = (Arc<dyn ClientChannel>, Read, Share);

/// A thread pool that shrinks to zero when idle. Parties take turns, and so do the connections of each, so that many
/// reads of one delay no other.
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
    turns: Turns,
    /// Congested connections, and when to try them again.
    postponed: Vec<(Party, u64)>,
    retry_at: Option<Instant>,
    threads: usize,
}

#[derive(Default)]
struct Turns {
    parties: VecDeque<Party>,
    connections: HashMap<Party, VecDeque<u64>>,
}

impl Turns {
    fn push(&mut self, (party, connection): (Party, u64)) {
        let own = self.connections.entry(party.clone()).or_default();
        self.parties.extend(own.is_empty().then_some(party));
        own.push_back(connection);
    }

    fn pop(&mut self) -> Option<(Party, u64)> {
        let party = self.parties.pop_front()?;
        let own = self.connections.get_mut(&party)?;
        let connection = own.pop_front()?;
        if own.is_empty() {
            self.connections.remove(&party);
        } else {
            self.parties.push_back(party.clone());
        }
        Some((party, connection))
    }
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
        let (State { jobs, count, turns, .. }, connection, holder) = (&mut *state, channel.id(), channel.holder());
        self.shares.check(&holder, (*count, MAX_QUEUED), "requests that wait for the disk")?;
        let own = jobs.entry(connection).or_default();
        if own.is_empty() {
            turns.push((holder.party.clone(), connection));
        }
        own.push_back((Arc::clone(channel), make(), self.shares.take(holder, 1)));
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
                state.postponed.drain(..).for_each(|turn| state.turns.push(turn));
            }
            while let Some((party, connection)) = state.turns.pop() {
                let Some(own) = state.jobs.get_mut(&connection) else { continue };
                if own.front().is_some_and(|(channel, ..)| channel.is_open() && channel.is_congested()) {
                    state.postponed.push((party, connection));
                    state.retry_at.get_or_insert(now + POSTPONE);
                    continue;
                }
                let Some((channel, read, _)) = own.pop_front() else { continue };
                state.count -= 1;
                if own.is_empty() {
                    state.jobs.remove(&connection);
                } else {
                    state.turns.push((party, connection));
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

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::atomic::AtomicBool;

    use rocketmq_auth::{Actions, Holder, Resource};
    use rocketmq_codec::Refusal;

    use super::*;
    use crate::clients::channel::Notification;

    /// A user's connection.
    #[derive(Debug)]
    struct Reader(&'static str, u64);

    impl ClientChannel for Reader {
        fn id(&self) -> u64 {
            self.1
        }
        fn peer(&self) -> SocketAddr {
            ([127, 0, 0, 1], 1).into()
        }
        fn holder(&self) -> Holder {
            Holder { party: Party::User(self.0.into()), address: self.peer().ip(), connection: self.1 }
        }
        fn is_open(&self) -> bool {
            true
        }
        fn closed_flag(&self) -> Arc<AtomicBool> {
            Arc::default()
        }
        fn outbound_bytes(&self) -> usize {
            0
        }
        fn close(&self, _: &str) {}
        fn notify(&self, _: &Notification<'_>) {}
        fn authorize(&self, _: Resource<'_>, _: Actions) -> Result<(), Refusal> {
            Ok(())
        }
        fn may_stay_in(&self, _: &str) -> bool {
            true
        }
        fn rebalances(&self) -> bool {
            false
        }
        fn is_congested(&self) -> bool {
            false
        }
    }

    #[test]
    fn users_take_turns_at_the_disk_and_so_do_the_connections_of_each() {
        let readers = Arc::new(BacklogReaders::default());
        // As if all threads were busy, so that this one decides when a read runs.
        readers.state.lock().threads = MAX_THREADS;
        let submitted = [("ann", 1), ("ann", 1), ("ann", 1), ("ann", 2), ("ann", 3), ("bob", 4), ("bob", 4)];
        for (user, connection) in submitted {
            let channel: Arc<dyn ClientChannel> = Arc::new(Reader(user, connection.into()));
            assert_eq!(readers.submit(&channel, || Box::new(move |order| order.push(connection))), Ok(()));
        }
        let mut order = Vec::new();
        submitted.iter().filter_map(|_| readers.next()).for_each(|read| read(&mut order));
        assert_eq!(order, [1, 4, 2, 4, 3, 1, 1]);
    }
}
