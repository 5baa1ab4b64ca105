//! Runs openraft on tokio, but by the controller's [`Time`]. openraft reads the time without an argument, so it belongs
//! to the thread.

use std::cell::RefCell;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft::{AsyncRuntime, Instant as _, OptionalSend, TokioRuntime};

use crate::time::Time;

thread_local! {
    static TIME: RefCell<Arc<Time>> = RefCell::default();
}

/// Has to be called on every thread that runs Raft's tasks.
pub(crate) fn use_time(time: &Arc<Time>) {
    TIME.set(Arc::clone(time));
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment {
    raft: Instant,
    /// It orders the moments within a pause.
    real: Instant,
    /// For what must not last longer because of a pause, since the other controllers went on meanwhile.
    pub(super) of_peers: Instant,
}

impl openraft::Instant for Moment {
    fn now() -> Self {
        TIME.with_borrow(|time| {
            let reading = time.read();
            Self { raft: time.started() + reading.raft, real: time.started() + reading.real, of_peers: time.of_peers() }
        })
    }

    fn checked_add(&self, span: Duration) -> Option<Self> {
        self.moved(|instant| instant.checked_add(span))
    }

    fn checked_sub(&self, span: Duration) -> Option<Self> {
        self.moved(|instant| instant.checked_sub(span))
    }
}

impl Moment {
    fn moved(self, moved: impl Fn(Instant) -> Option<Instant>) -> Option<Self> {
        Some(Self { raft: moved(self.raft)?, real: moved(self.real)?, of_peers: moved(self.of_peers)? })
    }
}

impl Add<Duration> for Moment {
    type Output = Self;

    fn add(self, span: Duration) -> Self {
        Self { raft: self.raft + span, real: self.real + span, of_peers: self.of_peers + span }
    }
}

impl Sub<Duration> for Moment {
    type Output = Self;

    fn sub(self, span: Duration) -> Self {
        Self { raft: self.raft - span, real: self.real - span, of_peers: self.of_peers - span }
    }
}

impl Sub for Moment {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.raft.saturating_duration_since(earlier.raft)
    }
}

impl AddAssign<Duration> for Moment {
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl SubAssign<Duration> for Moment {
    fn sub_assign(&mut self, span: Duration) {
        *self = *self - span;
    }
}

#[derive(Debug, thiserror::Error)]
#[error("timed out")]
pub(crate) struct TimedOut;

pub(crate) struct Timeout<T> {
    work: Pin<Box<T>>,
    deadline: BoxFuture<'static, ()>,
}

impl<T: Future> Future for Timeout<T> {
    type Output = Result<T::Output, TimedOut>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.work.as_mut().poll(context) {
            return Poll::Ready(Ok(output));
        }
        self.deadline.as_mut().poll(context).map(|()| Err(TimedOut))
    }
}

/// Limits `work` by Raft's time.
pub(super) fn timeout<T: Future + Send>(limit: Duration, work: T) -> Timeout<T> {
    Runtime::timeout_at(Moment::now() + limit, work)
}

#[derive(Debug)]
pub(crate) struct Runtime(TokioRuntime);

impl AsyncRuntime for Runtime {
    type Instant = Moment;
    type Sleep = BoxFuture<'static, ()>;
    type TimeoutError = TimedOut;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;

    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn sleep(span: Duration) -> Self::Sleep {
        Self::sleep_until(Moment::now() + span)
    }

    fn sleep_until(deadline: Moment) -> Self::Sleep {
        let sleep = async move {
            // A pause or a backoff moves the deadline while it is awaited.
            loop {
                let left = deadline - Moment::now();
                if left.is_zero() {
                    return;
                }
                tokio::time::sleep(TIME.with_borrow(|time| time.stretched(left))).await;
            }
        };
        sleep.boxed()
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(limit: Duration, work: F) -> Timeout<F> {
        timeout(limit, work)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Moment, work: F) -> Timeout<F> {
        Timeout { work: Box::pin(work), deadline: Self::sleep_until(deadline) }
    }

    fn spawn<T>(task: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        TokioRuntime::spawn(task)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, work: F) -> T {
        self.0.block_on(work)
    }
}
