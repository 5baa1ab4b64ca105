//! The C library's functions for time, waiting and chance. The linker prefers these definitions to the library's own.

use std::ffi::{c_int, c_long, c_uint};
use std::time::Duration;

use libc::{clockid_t, timespec};

use super::scheduler::Wait;
use super::threads::{block, preempt};
use super::{Kernel, now, sleep, with};

/// What the monotonic clock shows when the run begins.
const UPTIME_START: Duration = Duration::from_secs(1_000_000);
/// What reading a clock takes, so that two readings differ.
const CLOCK_READ: Duration = Duration::from_micros(1);

/// The C library's own function of this name. It takes no lock, because locks call these functions.
macro_rules! original {
    ($name:ident($($type:ty),*) -> $result:ty) => {{
        use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
        static FOUND: AtomicPtr<std::ffi::c_void> = AtomicPtr::new(std::ptr::null_mut());
        if FOUND.load(Relaxed).is_null() {
            FOUND.store(libc::dlsym(libc::RTLD_NEXT, concat!(stringify!($name), "\0").as_ptr().cast()), Relaxed);
        }
        std::mem::transmute::<*mut std::ffi::c_void, unsafe extern "C" fn($($type),*) -> $result>(FOUND.load(Relaxed))
    }};
}
pub(super) use original;

/// Defines functions of the C library. A body runs on simulated threads, if the condition in brackets holds, and returns a value or an
/// error number. Variadic functions get fixed integer arguments, which Linux passes in the same way.
macro_rules! replace {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ident $([$condition:expr])? $body:block)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            // SAFETY: the signature is that of the C library, and the caller keeps its contract.
            unsafe {
                if $crate::kernel::threads::is_simulated() $(&& $condition)? {
                    let outcome: Result<$result, std::ffi::c_int> = $body;
                    return outcome.inspect_err(|errno| *libc::__errno_location() = *errno).unwrap_or(-1);
                }
                $crate::kernel::calls::original!($name($($type),*) -> $result)($($argument),*)
            }
        }
    )*};
}
pub(super) use replace;

/// Calls the real kernel.
///
/// # Safety
/// The arguments must suit the call.
pub(super) unsafe fn system_call(number: c_long, [a, b, c, d, e, f]: [usize; 6]) -> c_long {
    // SAFETY: up to the caller.
    unsafe { original!(syscall(c_long, usize, usize, usize, usize, usize, usize) -> c_long)(number, a, b, c, d, e, f) }
}

fn duration(time: &timespec) -> Duration {
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

replace! {
    fn syscall(number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_long
        [number == libc::SYS_futex || number == libc::SYS_getrandom]
    {
        let timeout = || (d as *const timespec).as_ref().map(duration);
        let wait = |deadline| if block(Wait::Futex(a), deadline) { Ok(0) } else { Err(libc::ETIMEDOUT) };
        match b as c_int & !libc::FUTEX_PRIVATE_FLAG {
            _ if number == libc::SYS_getrandom => Ok(getrandom(a as *mut u8, b, 0) as c_long),
            libc::FUTEX_WAKE => {
                let woken = with(|kernel| kernel.scheduler.wake(Wait::Futex(a), c as u32 as usize));
                preempt();
                Ok(woken as c_long)
            }
            _ if *(a as *const u32) != c as u32 => Err(libc::EAGAIN),
            libc::FUTEX_WAIT => wait(timeout().map(|timeout| now() + timeout)),
            libc::FUTEX_WAIT_BITSET => wait(timeout().map(|deadline| deadline.saturating_sub(UPTIME_START))),
            other => panic!("the futex operation {other} is not simulated"),
        }
    }

    fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
        let shown = with(|Kernel { scheduler, .. }| {
            scheduler.now += CLOCK_READ;
            let error_ms = scheduler.clock_errors.get(&scheduler.host()).copied().unwrap_or_default();
            let error = Duration::from_millis(error_ms.unsigned_abs());
            let wall_start = if error_ms < 0 { scheduler.wall_start - error } else { scheduler.wall_start + error };
            let is_wall = matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE);
            scheduler.now + if is_wall { wall_start } else { UPTIME_START }
        });
        *time = timespec { tv_sec: shown.as_secs() as _, tv_nsec: shown.subsec_nanos().into() };
        Ok(0)
    }

    fn nanosleep(time: *const timespec, left: *mut timespec) -> c_int {
        sleep(duration(&*time));
        Ok(0)
    }

    fn clock_nanosleep(clock: clockid_t, flags: c_int, time: *const timespec, left: *mut timespec) -> c_int {
        assert_eq!(flags, 0, "sleeping until a time is not simulated");
        Ok(nanosleep(time, left))
    }

    fn sched_yield() -> c_int {
        sleep(Duration::from_micros(50));
        Ok(0)
    }

    fn getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> isize {
        (0..length).for_each(|at| *buffer.add(at) = with(|kernel| kernel.scheduler.random.u8(..)));
        Ok(length as isize)
    }

    fn getpid() -> c_int {
        Ok(super::own_pid() as c_int + 100)
    }

    // One core, because the number is capped by the limits of the real machine.
    fn sched_getaffinity(pid: c_int, size: usize, cores: *mut libc::cpu_set_t) -> c_int {
        libc::CPU_SET(0, &mut *cores);
        Ok(0)
    }

    // The numbers of simulated sockets are never reused.
    fn getrlimit(resource: c_uint, limit: *mut libc::rlimit) -> c_int [resource == libc::RLIMIT_NOFILE] {
        *limit = libc::rlimit { rlim_cur: 1 << 30, rlim_max: 1 << 30 };
        Ok(0)
    }
}
