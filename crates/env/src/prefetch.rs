//! CPU prefetch hints.

/// The size of a cache line.
const CACHE_LINE_BYTES: usize = 64;

/// Prefetches the cache line at this address, where supported. Any address is safe: nothing is read, and an unmapped
/// one is ignored.
#[inline]
pub fn prefetch(address: *const u8) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        // SAFETY: a hint that neither reads nor faults.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(address.cast()) };
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = address;
}

/// The same for `len` bytes from this address.
pub fn prefetch_bytes(start: *const u8, len: usize) {
    (0..len).step_by(CACHE_LINE_BYTES).for_each(|line| prefetch(start.wrapping_add(line)));
}
