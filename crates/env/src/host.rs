//! Facts about this machine, without `/proc`, which macOS, Windows and some sandboxes lack.

use std::sync::atomic::{AtomicU64, Ordering};

static MEMORY_LIMIT: AtomicU64 = AtomicU64::new(u64::MAX);

/// The name of this machine; `None` if it is not text.
pub fn host_name() -> Option<String> {
    gethostname::gethostname().into_string().ok()
}

/// Records how many bytes the process may use, as a container limits it. Servers that start afterwards size their pools by it.
pub fn limit_memory(bytes: u64) {
    MEMORY_LIMIT.store(bytes, Ordering::Relaxed);
}

/// Bytes of physical memory, or the [limit](limit_memory) if that is lower; `None` if neither is known.
pub fn memory_bytes() -> Option<u64> {
    Some(physical_memory_bytes().unwrap_or(u64::MAX).min(MEMORY_LIMIT.load(Ordering::Relaxed)))
        .filter(|bytes| *bytes < u64::MAX)
}

/// The size of a pool that has `bytes` with 4 GiB of memory or more. With less it shrinks in proportion, to an eighth at most, so that
/// it still holds the largest message.
pub fn scaled_to_memory(bytes: usize) -> usize {
    const AMPLE_MIB: u64 = 4_096;
    let mib = memory_bytes().map_or(AMPLE_MIB, |memory| (memory >> 20).clamp(AMPLE_MIB / 8, AMPLE_MIB));
    (bytes as u64 * mib / AMPLE_MIB) as usize
}

#[cfg(unix)]
fn physical_memory_bytes() -> Option<u64> {
    // SAFETY: no memory is passed.
    let value = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
    value(libc::_SC_PHYS_PAGES)?.checked_mul(value(libc::_SC_PAGESIZE)?)
}

#[cfg(windows)]
fn physical_memory_bytes() -> Option<u64> {
    use windows_sys::Win32::System::SystemInformation::{GlobalMemoryStatusEx, MEMORYSTATUSEX};
    let mut status = MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..Default::default() };
    // SAFETY: the call writes to nothing but `status`, whose length it is told.
    (unsafe { GlobalMemoryStatusEx(&raw mut status) } != 0).then_some(status.ullTotalPhys)
}
