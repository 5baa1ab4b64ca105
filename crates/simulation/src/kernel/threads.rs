//! Passes the turn between real threads, from their start to their last destructor.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::ptr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use libc::{pthread_attr_t, pthread_t};

use super::calls::{original, system_call};
use super::scheduler::Wait;
use super::{random, with};

type Routine = extern "C" fn(*mut c_void) -> *mut c_void;

/// Rust's runtime uses two rounds of a thread's destructors, and POSIX promises four.
const LAST_DESTRUCTOR_ROUND: usize = 3;

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
}

static EXIT_KEY: LazyLock<libc::pthread_key_t> = LazyLock::new(|| {
    let mut key = 0;
    // SAFETY: the call writes only to `key`.
    assert_eq!(unsafe { libc::pthread_key_create(&raw mut key, Some(exit_after)) }, 0);
    key
});

pub(super) fn is_simulated() -> bool {
    IS_SIMULATED.get()
}

/// From now on this thread uses the real system.
pub(super) fn leave() {
    IS_SIMULATED.set(false);
}

pub(super) fn adopt_first() {
    // Passing the turn is far quicker on one core, and if the woken thread does not interrupt its waker. Both may fail without harm.
    // SAFETY: the calls only read their arguments, for which zeros are valid.
    unsafe {
        let mut cores: libc::cpu_set_t = std::mem::zeroed();
        libc::CPU_SET(usize::try_from(libc::sched_getcpu()).unwrap_or(0), &mut cores);
        libc::sched_setaffinity(0, size_of_val(&cores), &raw const cores);
        libc::sched_setscheduler(0, libc::SCHED_BATCH, &std::mem::zeroed());
    }
    IS_SIMULATED.set(true);
}

/// Returns whether it was woken before the deadline.
pub(super) fn block(wait: Wait, deadline: Option<Duration>) -> bool {
    let (own, own_turn, next_turn) = with(|kernel| {
        let own = kernel.scheduler.current;
        kernel.scheduler.threads[own].was_woken = false;
        kernel.scheduler.suspend(own, wait, deadline);
        let next = kernel.schedule();
        (own, kernel.scheduler.threads[own].turn, (next != own).then(|| kernel.scheduler.threads[next].turn))
    });
    if let Some(next_turn) = next_turn {
        give(next_turn);
        take(own_turn);
    }
    with(|kernel| kernel.scheduler.threads[own].was_woken)
}

/// Sometimes lets another thread run first.
pub(crate) fn preempt() {
    if random::one_in(4) {
        block(Wait::Time, Some(Duration::ZERO));
    }
}

fn futex(turn: &AtomicU32, operation: c_int, value: usize) {
    let operation = (operation | libc::FUTEX_PRIVATE_FLAG) as usize;
    // SAFETY: the address is that of an atomic, and there is no timeout.
    unsafe { system_call(libc::SYS_futex, [turn.as_ptr() as usize, operation, value, 0, 0, 0]) };
}

fn give(turn: &AtomicU32) {
    turn.store(1, Ordering::Release);
    futex(turn, libc::FUTEX_WAKE, 1);
}

fn take(turn: &AtomicU32) {
    while turn.swap(0, Ordering::Acquire) == 0 {
        futex(turn, libc::FUTEX_WAIT, 0);
    }
}

struct Start(Routine, *mut c_void, &'static AtomicU32);

extern "C" fn start(boxed: *mut c_void) -> *mut c_void {
    // SAFETY: `pthread_create` has made this box for this thread.
    let Start(routine, argument, turn) = *unsafe { Box::from_raw(boxed.cast()) };
    take(turn);
    IS_SIMULATED.set(true);
    turn_off_fair_unlocks();
    exit_after(ptr::null_mut());
    routine(argument)
}

/// parking_lot hands a lock over fairly when a timer in a hash table is due, and so depending on addresses. It sets those timers when it
/// grows the table, at a thread's first wait. If that is in the far future, they are never due.
fn turn_off_fair_unlocks() {
    const CENTURY: Duration = Duration::from_secs(100 * 365 * 24 * 3_600);
    with(|kernel| kernel.scheduler.now += CENTURY);
    parking_lot::Condvar::new().wait_for(&mut parking_lot::Mutex::new(()).lock(), Duration::ZERO);
    with(|kernel| kernel.scheduler.now -= CENTURY);
}

/// Keeps the turn while the thread's other destructors run, because they may take locks.
extern "C" fn exit_after(round: *mut c_void) {
    if round.addr() < LAST_DESTRUCTOR_ROUND {
        // SAFETY: the value is only used as a number.
        unsafe { libc::pthread_setspecific(*EXIT_KEY, ptr::without_provenance(round.addr() + 1)) };
        return;
    }
    leave();
    give(with(|kernel| {
        let own = kernel.scheduler.current;
        kernel.scheduler.threads[own].handle = None;
        kernel.scheduler.wake(Wait::Exit(own), usize::MAX);
        let next = kernel.schedule();
        kernel.scheduler.threads[next].turn
    }));
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    handle: *mut pthread_t,
    attributes: *const pthread_attr_t,
    routine: Routine,
    argument: *mut c_void,
) -> c_int {
    // SAFETY: the signature is that of the C library, and the caller keeps its contract.
    unsafe {
        let create = original!(pthread_create(*mut pthread_t, *const pthread_attr_t, Routine, *mut c_void) -> c_int);
        if !is_simulated() {
            return create(handle, attributes, routine, argument);
        }
        with(|super::Kernel { scheduler, .. }| {
            let tid = scheduler.add_thread(scheduler.pid());
            let boxed = Box::into_raw(Box::new(Start(routine, argument, scheduler.threads[tid].turn)));
            assert_eq!(create(handle, attributes, start, boxed.cast()), 0, "this machine allows no more threads");
            scheduler.threads[tid].handle = Some(*handle);
            scheduler.resume(tid);
        });
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(handle: pthread_t, result: *mut *mut c_void) -> c_int {
    if is_simulated()
        && let Some(tid) = with(|kernel| kernel.scheduler.threads.iter().position(|it| it.handle == Some(handle)))
    {
        block(Wait::Exit(tid), None);
    }
    // SAFETY: the signature is that of the C library, and the caller keeps its contract.
    unsafe { original!(pthread_join(pthread_t, *mut *mut c_void) -> c_int)(handle, result) }
}
