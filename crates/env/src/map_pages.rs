//! The page cache behind a mapping.

use std::ops::Range;

/// Linux reads at most a device's read-ahead for one request, and that is rarely less than this.
#[cfg(unix)]
const MAX_REQUEST_BYTES: usize = 128 * 1024;

/// True where the system cannot tell.
#[cfg(unix)]
pub(crate) fn is_cached(raw: &memmap2::MmapRaw, offset: usize) -> bool {
    // SAFETY: no memory is passed.
    let Ok(page_bytes @ 1..) = usize::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }) else { return true };
    if offset >= raw.len() {
        return true;
    }
    let (page, mut state) = (raw.as_mut_ptr().wrapping_add(offset - offset % page_bytes), 0_u8);
    // SAFETY: the page is part of the mapping and is not read. The call writes one byte for it.
    let has_failed = unsafe { libc::mincore(page.cast(), 1, (&raw mut state).cast()) } != 0;
    has_failed || state & 1 != 0
}

/// False where the system cannot tell.
#[cfg(unix)]
pub(crate) fn is_known_cached(raw: &memmap2::MmapRaw, range: Range<usize>) -> bool {
    const PAGES_OF_CALL: usize = 256;
    // SAFETY: no memory is passed.
    let Ok(page_bytes @ 1..) = usize::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }) else { return false };
    if range.end > raw.len() {
        return false;
    }
    let mut states = [0_u8; PAGES_OF_CALL];
    (range.start - range.start % page_bytes..range.end).step_by(PAGES_OF_CALL * page_bytes).all(|start| {
        let (first, bytes) =
            (raw.as_mut_ptr().wrapping_add(start), (range.end - start).min(PAGES_OF_CALL * page_bytes));
        // SAFETY: the pages are part of the mapping and are not read. The call writes one byte for each, and `states`
        // has that many.
        let has_failed = unsafe { libc::mincore(first.cast(), bytes, states.as_mut_ptr().cast()) } != 0;
        !has_failed && states.iter().take(bytes.div_ceil(page_bytes)).all(|state| state & 1 != 0)
    })
}

#[cfg(unix)]
pub(crate) fn request(raw: &memmap2::MmapRaw, range: Range<usize>) {
    let end = range.end.min(raw.len());
    for start in (range.start..end).step_by(MAX_REQUEST_BYTES) {
        // It is only advice. After a failure the read fetches the pages itself, and reports what is wrong.
        let _ = raw.advise_range(memmap2::Advice::WillNeed, start, MAX_REQUEST_BYTES.min(end - start));
    }
}

#[cfg(not(unix))]
pub(crate) fn is_cached(_raw: &memmap2::MmapRaw, _offset: usize) -> bool {
    true
}

#[cfg(not(unix))]
pub(crate) fn is_known_cached(_raw: &memmap2::MmapRaw, _range: Range<usize>) -> bool {
    false
}

#[cfg(not(unix))]
pub(crate) fn request(_raw: &memmap2::MmapRaw, _range: Range<usize>) {}
