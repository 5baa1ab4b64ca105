//! Facts about this machine, without `/proc`, which macOS, Windows and some sandboxes lack.

/// The name of this machine; `None` if it is not text.
pub fn host_name() -> Option<String> {
    gethostname::gethostname().into_string().ok()
}

/// Bytes of physical memory; `None` if the system does not say.
#[cfg(unix)]
pub fn physical_memory_bytes() -> Option<u64> {
    // SAFETY: no memory is passed.
    let value = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
    value(libc::_SC_PHYS_PAGES)?.checked_mul(value(libc::_SC_PAGESIZE)?)
}

/// Bytes of physical memory; `None` if the system does not say.
#[cfg(windows)]
pub fn physical_memory_bytes() -> Option<u64> {
    use windows_sys::Win32::System::SystemInformation::{GlobalMemoryStatusEx, MEMORYSTATUSEX};
    let mut status = MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..Default::default() };
    // SAFETY: the call writes to nothing but `status`, whose length it is told.
    (unsafe { GlobalMemoryStatusEx(&raw mut status) } != 0).then_some(status.ullTotalPhys)
}
