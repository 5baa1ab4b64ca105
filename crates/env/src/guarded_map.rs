//! A mapping whose reads fail, instead of killing the process, if its file has shrunk or the disk cannot be read.
//!
//! Such a read raises `SIGBUS`. The handler here replaces the mapping with zeros and marks it, so the read completes
//! and its result is discarded. Any other `SIGBUS` goes where it went before.
//!
//! The application may set a handler of its own at any time, and it takes a system call to know. So one thread checks
//! once a second. If the handler is another, it abandons all mappings in the same way. That also ends a read which has
//! failed meanwhile: if the application's handler returns, as that of Node.js does, the CPU repeats the read until then.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicBool, Ordering, compiler_fence, fence};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use std::{fs, io, mem, ptr};

use parking_lot::Mutex;

use crate::random_reads::FallibleMap;
use crate::{Clock, Parker, SystemClock, Worker};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// No page is larger.
const PAGE_BYTES: usize = 64 * 1024;

thread_local! {
    /// The mapping from which this thread is copying.
    static READING: Cell<*const Mapping> = const { Cell::new(ptr::null()) };
}

/// What handled the signal before; `None` inside if the handler could not be installed.
static PREVIOUS: OnceLock<Option<libc::sigaction>> = OnceLock::new();

/// The mappings that rely on the handler.
static MAPPINGS: Mutex<Vec<Weak<Mapping>>> = Mutex::new(Vec::new());

/// The thread that checks the handler. It is no store's thread, because those may wait for the read that has failed.
static WATCHER: Mutex<Weak<Worker>> = Mutex::new(Weak::new());

/// A read-only mapping of a whole file.
#[derive(Debug)]
pub(crate) struct GuardedMap {
    mapping: Arc<Mapping>,
    /// It stops with the last mapping.
    _watcher: Arc<Worker>,
}

#[derive(Debug)]
struct Mapping {
    map: memmap2::MmapRaw,
    is_abandoned: AtomicBool,
}

impl GuardedMap {
    /// `None` if its reads could not be guarded.
    pub(crate) fn new(file: &fs::File) -> io::Result<Option<Self>> {
        if PREVIOUS.get_or_init(install_handler).is_none() || !has_own_handler() {
            return Ok(None);
        }
        let map = memmap2::MmapOptions::new().map_raw_read_only(file)?;
        map.advise(memmap2::Advice::Random)?;
        let (mapping, watcher) = (Arc::new(Mapping { map, is_abandoned: AtomicBool::new(false) }), watcher()?);
        MAPPINGS.lock().push(Arc::downgrade(&mapping));
        Ok(Some(Self { mapping, _watcher: watcher }))
    }
}

impl Mapping {
    fn contains(&self, address: *const u8) -> bool {
        let start = self.map.as_ptr();
        (start..start.wrapping_add(self.map.len())).contains(&address)
    }

    /// Replaces it with zeros. Returns whether a read that has failed can go on.
    fn abandon(&self) -> bool {
        // First, so that no other thread takes the zeros for the file.
        self.is_abandoned.store(true, Ordering::SeqCst);
        let (start, len) = (self.map.as_mut_ptr().cast(), self.map.len());
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED | libc::MAP_NORESERVE;
        // SAFETY: it replaces exactly this mapping, to which no reference exists, and which is unmapped as before.
        unsafe { libc::mmap(start, len, libc::PROT_READ, flags, -1, 0) != libc::MAP_FAILED }
    }
}

impl FallibleMap for GuardedMap {
    fn read(&self, buffer: &mut [u8], offset: u64) -> bool {
        let Mapping { map, is_abandoned } = &*self.mapping;
        // A file that was cut within a page has zeros in the rest of that, and only later pages fail. So each read
        // touches the last page too, and nothing is taken from that one.
        let last_page = map.len().saturating_sub(1) / PAGE_BYTES * PAGE_BYTES;
        let is_within = |offset: &usize| *offset < last_page && buffer.len() <= last_page - offset;
        let Some(offset) = usize::try_from(offset).ok().filter(is_within) else { return false };
        if is_abandoned.load(Ordering::Relaxed) {
            return false;
        }
        READING.set(&raw const *self.mapping);
        // These fences keep the copy between the two marks, which only this thread's handler sees.
        compiler_fence(Ordering::SeqCst);
        // SAFETY: both places lie within the mapping, which stays readable whatever happens to its file.
        unsafe {
            ptr::copy_nonoverlapping(map.as_ptr().add(offset), buffer.as_mut_ptr(), buffer.len());
            map.as_ptr().add(last_page).read_volatile();
        }
        compiler_fence(Ordering::SeqCst);
        READING.set(ptr::null());
        // This one keeps it before the check.
        fence(Ordering::Acquire);
        !is_abandoned.load(Ordering::Relaxed)
    }

    fn release(&self) {
        // SAFETY: the mapping is read-only, so dropping its pages loses nothing. A failure leaves them where they are.
        let _ = unsafe { self.mapping.map.unchecked_advise(memmap2::UncheckedAdvice::DontNeed) };
    }
}

fn watcher() -> io::Result<Arc<Worker>> {
    let mut shared = WATCHER.lock();
    if let Some(running) = shared.upgrade() {
        return Ok(running);
    }
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let started = Arc::new(Worker::start("rocketmq-sigbus", Parker::new(&clock), CHECK_INTERVAL, |_| {
        abandon_unguarded();
        CHECK_INTERVAL
    })?);
    *shared = Arc::downgrade(&started);
    Ok(started)
}

fn abandon_unguarded() {
    let is_guarded = has_own_handler();
    // One that could not be replaced stays, and is tried again.
    MAPPINGS.lock().retain(|mapping| mapping.upgrade().is_some_and(|mapping| is_guarded || !mapping.abandon()));
}

fn has_own_handler() -> bool {
    // SAFETY: all zeros are a valid `sigaction`, and the call only fills it.
    unsafe {
        let mut current: libc::sigaction = mem::zeroed();
        libc::sigaction(libc::SIGBUS, ptr::null(), &raw mut current) == 0 && current.sa_sigaction == own_handler()
    }
}

fn own_handler() -> usize {
    // A function may have several addresses.
    static HANDLER: Handler = on_bus_error;
    HANDLER as usize
}

fn install_handler() -> Option<libc::sigaction> {
    // SAFETY: all zeros are a valid `sigaction` with an empty mask, and the handler has the signature of `SA_SIGINFO`.
    unsafe {
        let (mut action, mut previous): (libc::sigaction, libc::sigaction) = (mem::zeroed(), mem::zeroed());
        action.sa_sigaction = own_handler();
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        (libc::sigaction(libc::SIGBUS, &raw const action, &raw mut previous) == 0).then_some(previous)
    }
}

type Handler = extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void);

extern "C" fn on_bus_error(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes a valid `info`, and `READING` is set only while its mapping is borrowed.
    if unsafe { READING.get().as_ref().is_some_and(|map| map.contains((*info).si_addr().cast()) && map.abandon()) } {
        return;
    }
    let previous = PREVIOUS.get().copied().flatten();
    // SAFETY: a previous handler is called with the signature that its flags name. The rest is allowed in a handler.
    unsafe {
        match previous.filter(|it| ![libc::SIG_DFL, libc::SIG_IGN].contains(&it.sa_sigaction)) {
            Some(it) if it.sa_flags & libc::SA_SIGINFO != 0 => {
                mem::transmute::<usize, Handler>(it.sa_sigaction)(signal, info, context);
            }
            Some(it) => mem::transmute::<usize, extern "C" fn(c_int)>(it.sa_sigaction)(signal),
            None => {
                libc::signal(signal, libc::SIG_DFL);
                libc::raise(signal);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::File;

    #[test]
    #[cfg_attr(miri, ignore = "it has no signals")]
    fn a_read_fails_once_the_file_has_shrunk() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&vec![7; 1 << 20], 0).unwrap();
        let (map, mut byte) = (GuardedMap::new(&file).unwrap().unwrap(), [0]);
        assert!(map.read(&mut byte, 500_000) && byte == [7]);
        assert!(!map.read(&mut byte, 1 << 20));
        file.set_len(100).unwrap();
        assert!(!map.read(&mut byte, 200), "the rest of the last page has zeros");
        assert!(!map.read(&mut byte, 500_000));
    }
}
