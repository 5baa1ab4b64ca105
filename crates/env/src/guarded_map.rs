//! A mapping whose reads fail, instead of killing the process, if its file has shrunk or the disk cannot be read.
//!
//! Such a read raises `SIGBUS`. The handler here replaces the mapping with zeros and marks it, so the read completes
//! and its result is discarded. Any other `SIGBUS` goes where it went before. Once the application has set a handler of
//! its own, the mapping is not read any more.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::{fs, io, mem, ptr};

use crate::random_reads::FallibleMap;

/// No page is larger.
const PAGE_BYTES: usize = 64 * 1024;

thread_local! {
    /// The mapping from which this thread is copying.
    static READING: Cell<*const GuardedMap> = const { Cell::new(ptr::null()) };
}

/// What handled the signal before; `None` inside if the handler could not be installed.
static PREVIOUS: OnceLock<Option<libc::sigaction>> = OnceLock::new();

/// A read-only mapping of a whole file.
#[derive(Debug)]
pub(crate) struct GuardedMap {
    map: memmap2::MmapRaw,
    has_failed: AtomicBool,
}

impl GuardedMap {
    /// `None` if its reads could not be guarded.
    pub(crate) fn new(file: &fs::File) -> io::Result<Option<Self>> {
        if PREVIOUS.get_or_init(install_handler).is_none() {
            return Ok(None);
        }
        let map = memmap2::MmapOptions::new().map_raw_read_only(file)?;
        map.advise(memmap2::Advice::Random)?;
        Ok(Some(Self { map, has_failed: AtomicBool::new(false) }))
    }

    /// Returns whether a read of `address` can go on.
    fn replace_with_zeros(&self, address: *const u8) -> bool {
        let (start, len) = (self.map.as_ptr(), self.map.len());
        if !(start..start.wrapping_add(len)).contains(&address) {
            return false;
        }
        // First, so that no other thread takes the zeros for the file.
        self.has_failed.store(true, Ordering::SeqCst);
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED | libc::MAP_NORESERVE;
        // SAFETY: it replaces exactly this mapping, to which no reference exists, and which is unmapped as before.
        unsafe { libc::mmap(start.cast_mut().cast(), len, libc::PROT_READ, flags, -1, 0) != libc::MAP_FAILED }
    }
}

impl FallibleMap for GuardedMap {
    fn is_guarded(&self) -> bool {
        // SAFETY: all zeros are a valid `sigaction`, and the call only fills it.
        unsafe {
            let mut current: libc::sigaction = mem::zeroed();
            libc::sigaction(libc::SIGBUS, ptr::null(), &raw mut current) == 0 && current.sa_sigaction == own_handler()
        }
    }

    fn read(&self, buffer: &mut [u8], offset: u64) -> bool {
        // A file that was cut within a page has zeros in the rest of that, and only later pages fail. So each read
        // touches the last page too, and nothing is taken from that one.
        let last_page = self.map.len().saturating_sub(1) / PAGE_BYTES * PAGE_BYTES;
        let is_within = |offset: &usize| *offset < last_page && buffer.len() <= last_page - offset;
        let Some(offset) = usize::try_from(offset).ok().filter(is_within) else { return false };
        READING.set(self);
        // The fences keep the copy between the two marks, and before the check.
        fence(Ordering::SeqCst);
        // SAFETY: both places lie within the mapping, which stays readable whatever happens to its file.
        unsafe {
            ptr::copy_nonoverlapping(self.map.as_ptr().add(offset), buffer.as_mut_ptr(), buffer.len());
            self.map.as_ptr().add(last_page).read_volatile();
        }
        fence(Ordering::SeqCst);
        READING.set(ptr::null());
        !self.has_failed.load(Ordering::SeqCst)
    }

    fn release(&self) {
        // SAFETY: the mapping is read-only, so dropping its pages loses nothing. A failure leaves them where they are.
        let _ = unsafe { self.map.unchecked_advise(memmap2::UncheckedAdvice::DontNeed) };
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
    if unsafe { READING.get().as_ref().is_some_and(|map| map.replace_with_zeros((*info).si_addr().cast())) } {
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
