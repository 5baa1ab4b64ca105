//! What a panic takes down.
//!
//! A panic on a thread of a [`FaultDomain`] fails that domain, unless it happens inside [`contain`]. The panic hook records it, so
//! that covers tasks whose runtime swallows the panic, and happens before unwinding releases any lock.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::panic::{self, AssertUnwindSafe};
use std::pin::{Pin, pin};
use std::sync::{Arc, Once, OnceLock, Weak};
use std::task::{Poll, Waker};

use parking_lot::Mutex;

thread_local! {
    static DOMAIN: RefCell<Option<FaultDomain>> = const { RefCell::new(None) };
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
    /// For [`FaultDomain::critical_section`], because a destructor cannot see the payload.
    static LAST_PANIC: Cell<Option<String>> = const { Cell::new(None) };
}

/// Threads that share state and so fail together: those of a server, or of a store without one.
#[derive(Debug, Clone, Default)]
pub struct FaultDomain(Arc<State>);

#[derive(Debug, Default)]
struct State {
    failure: OnceLock<String>,
    /// Weak, because a waker keeps its runtime alive, which keeps the domain alive.
    waiting: Mutex<Vec<Weak<Mutex<Waker>>>>,
}

impl FaultDomain {
    /// The domain of this thread, or a new one if it has none.
    pub fn current() -> Self {
        DOMAIN.with_borrow(Clone::clone).unwrap_or_default()
    }

    /// Returns a function that a new thread calls to join the domain of this one.
    pub fn inherit() -> impl Fn() + Send + Sync + 'static {
        let domain = DOMAIN.with_borrow(Clone::clone);
        move || DOMAIN.set(domain.clone())
    }

    /// Runs `work` with this thread in the domain.
    pub fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        static HOOK: Once = Once::new();
        HOOK.call_once(install_hook);
        let outer = DOMAIN.replace(Some(self.clone()));
        let outcome = panic::catch_unwind(AssertUnwindSafe(work));
        DOMAIN.set(outer);
        outcome.unwrap_or_else(|payload| panic::resume_unwind(payload))
    }

    /// Until the result is dropped, a panic fails the domain even inside [`contain`] or on a foreign thread. Call it after taking
    /// the lock, so that the next holder sees the failure.
    #[inline]
    #[must_use]
    pub fn critical_section(&self) -> impl Sized {
        CriticalSection(self)
    }

    /// The first panic.
    #[inline]
    pub fn failure(&self) -> Option<&str> {
        self.0.failure.get().map(String::as_str)
    }

    /// Waits for the first panic.
    pub async fn failed(&self) -> String {
        let waker = Arc::new(Mutex::new(Waker::noop().clone()));
        self.0.waiting.lock().push(Arc::downgrade(&waker));
        poll_fn(|context| {
            waker.lock().clone_from(context.waker());
            self.failure().map_or(Poll::Pending, |failure| Poll::Ready(failure.to_owned()))
        })
        .await
    }

    /// Gives up on `task` when the domain fails, because it may be waiting for what panicked.
    pub async fn unless_failed<T>(&self, task: impl Future<Output = T>) -> Result<T, String> {
        let (mut task, mut failed) = (pin!(task), pin!(self.failed()));
        poll_fn(|context| match failed.as_mut().poll(context) {
            Poll::Ready(failure) => Poll::Ready(Err(failure)),
            Poll::Pending => task.as_mut().poll(context).map(Ok),
        })
        .await
    }

    /// Ends the server as a panic does, for a reason that allows it no further request.
    pub fn fail(&self, reason: String) {
        self.0.failure.get_or_init(|| reason);
        let waiting = std::mem::take(&mut *self.0.waiting.lock());
        waiting.iter().filter_map(Weak::upgrade).for_each(|waker| waker.lock().wake_by_ref());
    }
}

struct CriticalSection<'a>(&'a FaultDomain);

impl Drop for CriticalSection<'_> {
    #[inline]
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fail(LAST_PANIC.take().unwrap_or_else(|| describe(&())));
        }
    }
}

fn install_hook() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        print(panic);
        let reason = describe(panic.payload());
        // A thread that is exiting has no thread-locals, and a panic in the hook would abort.
        let _ = LAST_PANIC.try_with(|last| last.set(Some(reason.clone())));
        if !IS_CONTAINED.get()
            && let Ok(Some(domain)) = DOMAIN.try_with(|domain| domain.borrow().clone())
        {
            domain.fail(reason);
        }
    }));
}

fn describe(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
    format!("native code panicked, please report this bug: {}", text.unwrap_or("see stderr"))
}

/// Turns a panic of `work` into an error, so that the caller can clean up. The thread's domain still fails.
pub fn catch<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    panic::catch_unwind(AssertUnwindSafe(work)).map_err(|payload| describe(&*payload))
}

/// As [`catch`], but the domain continues. The caller reports the error.
pub fn contain<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    let outer = IS_CONTAINED.replace(true);
    let outcome = catch(work);
    IS_CONTAINED.set(outer);
    outcome
}

/// [`catch`] for a future. It is borrowed, because moving it here would double the size of its task.
pub async fn catch_async<F: Future>(mut task: Pin<&mut F>) -> Result<F::Output, String> {
    poll_fn(|context| catch(|| task.as_mut().poll(context))?.map(Ok)).await
}

/// [`contain`] for a future.
pub async fn contain_async<F: Future>(mut task: Pin<&mut F>) -> Result<F::Output, String> {
    poll_fn(|context| contain(|| task.as_mut().poll(context))?.map(Ok)).await
}

#[cfg(debug_assertions)]
static INJECTED: Mutex<Option<String>> = Mutex::new(None);

/// For tests: the next thread that passes the [`injection_point`] of this name panics.
#[cfg(debug_assertions)]
pub fn inject(place: String) {
    *INJECTED.lock() = Some(place);
}

/// Where tests can inject a panic. Empty in an optimized build.
#[inline]
pub fn injection_point(_place: &str) {
    #[cfg(debug_assertions)]
    if INJECTED.lock().take_if(|place| place == _place).is_some() {
        panic!("injected at {_place}");
    }
}
