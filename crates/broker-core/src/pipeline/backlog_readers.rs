//! Threads that read old messages, so that a wait for the disk does not hold up an event loop and its live traffic.
//!
//! They run at a low priority, so on a busy machine one may be stopped for many milliseconds while it holds a lock. Event
//! loops therefore share no lock of the pool with them: jobs and returned shares go through channels.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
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

struct Job {
    channel: Arc<dyn ClientChannel>,
    party: Party,
    read: Read,
    share: Share,
}

/// A thread pool that shrinks to zero when idle. Parties take turns, and so do the connections of each, so that many
/// reads of one delay no other.
pub(crate) struct BacklogReaders {
    /// Only for those who submit.
    intake: Mutex<Intake>,
    /// Only for the pool's threads. The one that holds it waits for the next job.
    schedule: Mutex<Schedule>,
    /// Jobs that no thread has taken yet.
    queued: AtomicUsize,
    threads: AtomicUsize,
    /// The threads that are in a read.
    busy: AtomicUsize,
}

struct Intake {
    submit: Sender<Job>,
    shares: Shares,
    /// The shares of jobs that were taken. Dropping one takes the lock of `shares`.
    returned: Receiver<Share>,
}

struct Schedule {
    submitted: Receiver<Job>,
    give_back: Sender<Share>,
    /// By connection. Each of those is either in `turns` or in `postponed`.
    jobs: HashMap<u64, VecDeque<Job>>,
    turns: Turns,
    /// Congested connections, and when to try them again.
    postponed: Vec<(Party, u64)>,
    retry_at: Option<Instant>,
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

impl Schedule {
    fn add(&mut self, job: Job) {
        let connection = job.channel.id();
        let own = self.jobs.entry(connection).or_default();
        if own.is_empty() {
            self.turns.push((job.party.clone(), connection));
        }
        own.push_back(job);
    }

    /// The job whose turn it is, among those whose connection is not congested.
    fn take(&mut self, now: Instant) -> Option<Job> {
        while let Ok(job) = self.submitted.try_recv() {
            self.add(job);
        }
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            self.postponed.drain(..).for_each(|turn| self.turns.push(turn));
        }
        while let Some((party, connection)) = self.turns.pop() {
            let Some(own) = self.jobs.get_mut(&connection) else { continue };
            if own.front().is_some_and(|job| job.channel.is_open() && job.channel.is_congested()) {
                self.postponed.push((party, connection));
                self.retry_at.get_or_insert(now + POSTPONE);
                continue;
            }
            let Some(job) = own.pop_front() else { continue };
            if own.is_empty() {
                self.jobs.remove(&connection);
            } else {
                self.turns.push((party, connection));
            }
            return Some(job);
        }
        None
    }
}

impl Default for BacklogReaders {
    fn default() -> Self {
        let (submit, submitted) = mpsc::channel();
        let (give_back, returned) = mpsc::channel();
        let schedule = Schedule {
            submitted,
            give_back,
            jobs: HashMap::new(),
            turns: Turns::default(),
            postponed: Vec::new(),
            retry_at: None,
        };
        Self {
            intake: Mutex::new(Intake { submit, shares: Shares::default(), returned }),
            schedule: Mutex::new(schedule),
            queued: AtomicUsize::new(0),
            threads: AtomicUsize::new(0),
            busy: AtomicUsize::new(0),
        }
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
        let intake = self.intake.lock();
        intake.returned.try_iter().for_each(drop);
        let holder = channel.holder();
        let usage = (self.queued.load(Ordering::SeqCst), MAX_QUEUED);
        intake.shares.check(&holder, usage, "requests that wait for the disk")?;
        // The job is counted before the threads are, and a thread that ends looks at these two in the other order. So
        // either this sees that it has gone, or it sees the job and stays.
        let queued = self.queued.fetch_add(1, Ordering::SeqCst) + 1;
        if !self.ensure_thread(queued) {
            self.queued.fetch_sub(1, Ordering::SeqCst);
            return Err("the broker cannot start a thread to read from the disk; raise its limit of threads".to_owned());
        }
        let party = holder.party.clone();
        let job = Job { channel: Arc::clone(channel), party, read: make(), share: intake.shares.take(holder, 1) };
        intake.submit.send(job).map_err(|_unsent| "the threads that read from the disk have ended".to_owned())
    }

    /// Starts a thread if too few are free. Returns whether there is any.
    fn ensure_thread(self: &Arc<Self>, queued: usize) -> bool {
        let threads = self.threads.load(Ordering::SeqCst);
        if threads >= MAX_THREADS.min(queued + self.busy.load(Ordering::SeqCst)) {
            return true;
        }
        self.threads.fetch_add(1, Ordering::SeqCst);
        let pool = Arc::clone(self);
        if std::thread::Builder::new().name("rocketmq-backlog".to_owned()).spawn(move || pool.work()).is_ok() {
            return true;
        }
        self.threads.fetch_sub(1, Ordering::SeqCst);
        threads > 0
    }

    fn work(&self) {
        // When the cores are busy, live readers come first.
        rocketmq_env::lower_thread_priority();
        let mut buffer = Vec::new();
        while let Some(read) = self.next() {
            self.busy.fetch_add(1, Ordering::SeqCst);
            // A thread killed by a panic would still be counted, and losing the last one would strand all jobs.
            if let Err(panic) = contain(|| read(&mut buffer)) {
                tracing::error!("a read of a backlog gets no response: {panic}");
            }
            self.busy.fetch_sub(1, Ordering::SeqCst);
        }
    }

    /// `None` if the calling thread is to end.
    fn next(&self) -> Option<Read> {
        let mut idle_until = Instant::now() + IDLE;
        let mut schedule = self.schedule.lock();
        loop {
            let now = Instant::now();
            if let Some(Job { channel, read, share, .. }) = schedule.take(now) {
                self.queued.fetch_sub(1, Ordering::SeqCst);
                // Its receiver lives as long as this pool.
                let _ = schedule.give_back.send(share);
                if channel.is_open() {
                    return Some(read);
                }
                continue;
            }
            if schedule.retry_at.is_none() && idle_until <= now {
                if self.retire() {
                    return None;
                }
                idle_until = now + IDLE;
            }
            let wait = schedule.retry_at.unwrap_or(idle_until).saturating_duration_since(now);
            if let Ok(job) = schedule.submitted.recv_timeout(wait) {
                schedule.add(job);
            }
        }
    }

    /// Stops counting the calling thread, unless a job is on its way.
    fn retire(&self) -> bool {
        self.threads.fetch_sub(1, Ordering::SeqCst);
        if self.queued.load(Ordering::SeqCst) == 0 {
            return true;
        }
        self.threads.fetch_add(1, Ordering::SeqCst);
        false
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
        readers.threads.store(MAX_THREADS, Ordering::SeqCst);
        let submitted = [("ann", 1), ("ann", 1), ("ann", 1), ("ann", 2), ("ann", 3), ("bob", 4), ("bob", 4)];
        for (user, connection) in submitted {
            let channel: Arc<dyn ClientChannel> = Arc::new(Reader(user, connection.into()));
            assert_eq!(readers.submit(&channel, || Box::new(move |order| order.push(connection))), Ok(()));
        }
        let mut order = Vec::new();
        submitted.iter().filter_map(|_| readers.next()).for_each(|read| read(&mut order));
        assert_eq!(order, [1, 4, 2, 4, 3, 1, 1]);
    }

    #[test]
    fn a_read_is_submitted_while_a_thread_of_the_pool_is_stopped_with_its_lock() {
        let readers = Arc::new(BacklogReaders::default());
        let channel: Arc<dyn ClientChannel> = Arc::new(Reader("ann", 1));
        let (done, has_run) = mpsc::channel();
        let stopped = readers.schedule.lock();
        assert_eq!(readers.submit(&channel, || Box::new(move |_| done.send(()).unwrap())), Ok(()));
        drop(stopped);
        assert_eq!(has_run.recv_timeout(Duration::from_secs(30)), Ok(()));
    }
}
