//! The threads of one lane.
//!
//! They may run at a low priority, so on a busy machine one may be stopped for many milliseconds while it holds a lock.
//! Event loops therefore share no lock of the pool with them: jobs and returned shares go through channels.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rocketmq_auth::{Holder, Party, Share, Shares};
use rocketmq_env::panics::{FaultDomain, catch, contain};
use tokio::sync::Notify;

use super::Rules;
use super::schedule::{Job, Schedule, Work};
use crate::clients::channel::ClientChannel;

/// Jobs that can wait for a thread or for their client.
const MAX_QUEUED: usize = 65_536;
/// A thread ends after this long without work.
const IDLE: Duration = Duration::from_secs(1);

/// Whose turn a job takes, and what bounds the number of such jobs.
pub(crate) enum Requester<'a> {
    /// A client that goes on meanwhile. A full lane refuses its large holders.
    Client(&'a Arc<dyn ClientChannel>),
    /// A connection or call that does nothing else meanwhile. Their number has its own limit, so it is not refused.
    Waiting(Holder),
    /// The broker itself, which counts as one connection.
    Broker,
}

/// A thread pool that shrinks to zero when idle.
pub(crate) struct Pool {
    rules: Rules,
    /// Only for those who submit.
    intake: parking_lot::Mutex<Intake>,
    /// Only for the pool's threads. The one that holds it waits for the next job, so the others nearly always wait for
    /// it. With `parking_lot` they would first yield their core, and for that Linux puts them behind all other threads
    /// when their next job wakes them.
    outlet: Mutex<Outlet>,
    /// Jobs that wait or run.
    unfinished: AtomicUsize,
    threads: AtomicUsize,
    emptied: Notify,
}

struct Intake {
    submit: Sender<Job>,
    shares: Shares,
    /// The shares of jobs that were taken. Dropping one takes the lock of `shares`.
    returned: Receiver<Share>,
}

struct Outlet {
    submitted: Receiver<Job>,
    give_back: Sender<Share>,
    schedule: Schedule,
}

impl Pool {
    pub(super) fn new(rules: Rules) -> Arc<Self> {
        let (submit, submitted) = mpsc::channel();
        let (give_back, returned) = mpsc::channel();
        Arc::new(Self {
            rules,
            intake: parking_lot::Mutex::new(Intake { submit, shares: Shares::default(), returned }),
            outlet: Mutex::new(Outlet { submitted, give_back, schedule: Schedule::default() }),
            unfinished: AtomicUsize::new(0),
            threads: AtomicUsize::new(0),
            emptied: Notify::new(),
        })
    }

    /// Runs the work that `make` returns. The error says why it does not, and then `make` has not been called.
    pub(crate) fn submit(
        self: &Arc<Self>,
        requester: Requester<'_>,
        make: impl FnOnce() -> Work,
    ) -> Result<(), String> {
        let holder = match &requester {
            Requester::Client(channel) => channel.holder(),
            Requester::Waiting(holder) => holder.clone(),
            Requester::Broker => Holder { party: Party::Nodes, address: Ipv4Addr::UNSPECIFIED.into(), connection: 0 },
        };
        let intake = self.intake.lock();
        intake.returned.try_iter().for_each(drop);
        if !matches!(requester, Requester::Waiting(_)) {
            let usage = (self.unfinished.load(Ordering::SeqCst), MAX_QUEUED);
            intake.shares.check(&holder, usage, "requests that wait for the disk")?;
        }
        // The job is counted before the threads are, and a thread that ends looks at these two in the other order. So
        // either this sees that it has gone, or it sees the job and stays.
        let unfinished = self.unfinished.fetch_add(1, Ordering::SeqCst) + 1;
        if !self.ensure_thread(unfinished) {
            self.finish_job();
            return Err("the broker cannot start a thread to wait for the disk; raise its limit of threads".to_owned());
        }
        let reader = match requester {
            Requester::Client(channel) if self.rules.only_reads => Some(Arc::clone(channel)),
            _ => None,
        };
        // Its receiver lives as long as this pool.
        let _ = intake.submit.send(Job { reader, work: make(), share: intake.shares.take(holder, 1) });
        Ok(())
    }

    /// Waits until no job is left.
    pub(crate) async fn drained(&self) {
        loop {
            let emptied = self.emptied.notified();
            if self.unfinished.load(Ordering::SeqCst) == 0 {
                return;
            }
            emptied.await;
        }
    }

    fn finish_job(&self) {
        if self.unfinished.fetch_sub(1, Ordering::SeqCst) == 1 {
            self.emptied.notify_waiters();
        }
    }

    /// Counts one more thread, unless there are enough for this many jobs.
    fn count_thread(&self, jobs: usize) -> bool {
        let wanted = jobs.min(self.rules.max_threads);
        let one_more = |threads| (threads < wanted).then_some(threads + 1);
        self.threads.try_update(Ordering::SeqCst, Ordering::SeqCst, one_more).is_ok()
    }

    /// Starts a thread if too few are free. Returns whether there is any.
    fn ensure_thread(self: &Arc<Self>, jobs: usize) -> bool {
        if !self.count_thread(jobs) {
            return true;
        }
        let pool = Arc::clone(self);
        let join_domain = FaultDomain::inherit();
        let started = std::thread::Builder::new().name(format!("rocketmq-{}", self.rules.name)).spawn(move || {
            join_domain();
            pool.work();
        });
        started.is_ok() || self.threads.fetch_sub(1, Ordering::SeqCst) > 1
    }

    fn work(&self) {
        if self.rules.has_low_priority {
            rocketmq_env::lower_thread_priority();
        }
        let mut buffer = Vec::new();
        while let Some(work) = self.next() {
            // A thread killed by a panic would still be counted, and losing the last one would strand all jobs. A read
            // leaves nothing half done, so the server goes on after that.
            let run = || work(&mut buffer);
            let outcome = if self.rules.only_reads { contain(run) } else { catch(run) };
            if let Err(panic) = outcome {
                tracing::error!(lane = self.rules.name, "a request gets no response: {panic}");
            }
            self.finish_job();
        }
    }

    /// `None` if the calling thread is to end.
    fn next(&self) -> Option<Work> {
        let mut idle_until = Instant::now() + IDLE;
        let Outlet { submitted, give_back, schedule } =
            &mut *self.outlet.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            submitted.try_iter().for_each(|job| schedule.add(job));
            let now = Instant::now();
            if let Some(Job { reader, work, share }) = schedule.take(now) {
                // Its receiver lives as long as this pool.
                let _ = give_back.send(share);
                if reader.is_none_or(|reader| reader.is_open()) {
                    return Some(work);
                }
                self.finish_job();
                continue;
            }
            if schedule.retry_at.is_none() && idle_until <= now {
                if self.retire() {
                    return None;
                }
                idle_until = now + IDLE;
            }
            let wait = schedule.retry_at.unwrap_or(idle_until).saturating_duration_since(now);
            if let Ok(job) = submitted.recv_timeout(wait) {
                schedule.add(job);
            }
        }
    }

    /// Stops counting the calling thread, unless a job that is on its way needs it.
    fn retire(&self) -> bool {
        self.threads.fetch_sub(1, Ordering::SeqCst);
        !self.count_thread(self.unfinished.load(Ordering::SeqCst))
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::atomic::AtomicBool;

    use rocketmq_auth::{Actions, Resource};
    use rocketmq_codec::Refusal;

    use super::*;
    use crate::clients::channel::Notification;
    use crate::lanes::Lane;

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
            self.0 == "congested"
        }
    }

    fn channel(user: &'static str, connection: u8) -> Arc<dyn ClientChannel> {
        Arc::new(Reader(user, connection.into()))
    }

    /// As if all its threads were busy, so that the test decides when a job runs.
    fn without_threads(lane: Lane) -> Arc<Pool> {
        let pool = Pool::new(lane.rules());
        pool.threads.store(pool.rules.max_threads, Ordering::SeqCst);
        pool
    }

    #[test]
    fn users_take_turns_and_so_do_the_connections_of_each() {
        for lane in Lane::ALL {
            let pool = without_threads(lane);
            let submitted = [("ann", 1), ("ann", 1), ("ann", 1), ("ann", 2), ("ann", 3), ("bob", 4), ("bob", 4)];
            for (user, connection) in submitted {
                let work: Work = Box::new(move |order| order.push(connection));
                assert_eq!(pool.submit(Requester::Client(&channel(user, connection)), || work), Ok(()));
            }
            let mut order = Vec::new();
            submitted.iter().filter_map(|_| pool.next()).for_each(|work| work(&mut order));
            assert_eq!(order, [1, 4, 2, 4, 3, 1, 1], "{lane:?}");
        }
    }

    #[test]
    fn a_full_lane_refuses_its_large_holder_but_no_small_one_and_none_that_waits() {
        let pool = without_threads(Lane::Changes);
        let submit = |requester: Requester<'_>| pool.submit(requester, || Box::new(|_| {}));
        let ann = channel("ann", 1);
        assert!((0..MAX_QUEUED).all(|_| submit(Requester::Client(&ann)).is_ok()));
        assert!(submit(Requester::Client(&ann)).is_err());
        assert_eq!(submit(Requester::Client(&channel("bob", 2))), Ok(()));
        assert_eq!(submit(Requester::Waiting(ann.holder())), Ok(()));
    }

    #[test]
    fn a_job_that_its_connection_waits_for_passes_the_reads_that_wait_for_that_connection() {
        let pool = without_threads(Lane::Queries);
        let client = channel("congested", 1);
        pool.submit(Requester::Client(&client), || Box::new(|order| order.push(1))).unwrap();
        pool.submit(Requester::Waiting(client.holder()), || Box::new(|order| order.push(2))).unwrap();
        let mut order = Vec::new();
        pool.next().unwrap()(&mut order);
        assert_eq!(order, [2]);
    }

    #[test]
    fn a_serial_lane_runs_the_jobs_of_a_connection_in_order_on_one_thread() {
        let pool = Pool::new(Lane::Changes.rules());
        let (done, has_run) = mpsc::channel();
        for number in 0..1_000 {
            let done = done.clone();
            let work: Work = Box::new(move |_| done.send(number).unwrap());
            pool.submit(Requester::Client(&channel("ann", 1)), || work).unwrap();
            assert!(pool.threads.load(Ordering::SeqCst) <= 1);
        }
        assert!(has_run.iter().take(1_000).eq(0..1_000));
    }

    #[test]
    fn a_job_is_submitted_while_a_thread_of_the_pool_is_stopped_with_its_lock() {
        let pool = Pool::new(Lane::Backlogs.rules());
        let (done, has_run) = mpsc::channel();
        let stopped = pool.outlet.lock().unwrap();
        let work: Work = Box::new(move |_| done.send(()).unwrap());
        assert_eq!(pool.submit(Requester::Client(&channel("ann", 1)), || work), Ok(()));
        drop(stopped);
        assert_eq!(has_run.recv_timeout(Duration::from_secs(30)), Ok(()));
    }
}
