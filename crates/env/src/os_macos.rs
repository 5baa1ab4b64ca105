//! The file system calls of macOS that the standard library lacks.

use std::fs;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;

use crate::fs::{DriveId, File};

/// A plain fsync. The syncs of the standard library are `F_FULLFSYNC`, which also empties the cache of the drive.
pub(crate) fn send_to_drive(file: &fs::File) -> io::Result<DriveId> {
    // SAFETY: the descriptor is open for the duration of the call; no memory is passed.
    while unsafe { libc::fsync(file.as_raw_fd()) } != 0 {
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
    Ok(DriveId(file.metadata()?.dev()))
}

/// Whether there is data at or after `offset`.
pub(crate) fn may_have_data(file: &fs::File, offset: u64) -> io::Result<bool> {
    if reports_data(file, offset)? {
        return Ok(true);
    }
    // Nothing promises that pages which are only in memory are reported, and a killed process leaves such pages.
    send_to_drive(file)?;
    reports_data(file, offset)
}

/// From inside data, `SEEK_DATA` skips to the next region of data, so the offset must first be known to be in a hole
/// (gnulib, `lib/lseek.c`).
fn reports_data(file: &fs::File, offset: u64) -> io::Result<bool> {
    let offset = libc::off_t::try_from(offset).map_err(io::Error::other)?;
    // SAFETY: the descriptor is open for the duration of the call; no memory is passed. Nobody uses the file's position.
    let seek = |whence| match unsafe { libc::lseek(file.as_raw_fd(), offset, whence) } {
        -1 => Err(io::Error::last_os_error()),
        found => Ok(found),
    };
    match seek(libc::SEEK_HOLE) {
        Ok(hole) if hole == offset => {}
        Err(error) if error.raw_os_error() != Some(libc::ENXIO) && !is_unsupported(&error) => return Err(error),
        _ => return Ok(true),
    }
    match seek(libc::SEEK_DATA) {
        Err(error) if error.raw_os_error() == Some(libc::ENXIO) => Ok(false),
        Err(error) if !is_unsupported(&error) => Err(error),
        _ => Ok(true),
    }
}

/// False where the file system has no holes. `F_PUNCHHOLE` takes whole blocks only, so the edges are overwritten.
pub(crate) fn punch_hole(file: &fs::File, offset: u64, len: u64) -> io::Result<bool> {
    let metadata = file.metadata()?;
    let (end, block_bytes) = (offset.saturating_add(len).min(metadata.len()), metadata.blksize().max(1));
    let (from, to) = (offset.next_multiple_of(block_bytes), end - end % block_bytes);
    if from >= to {
        return Ok(false);
    }
    // So that no page which is only in memory can be written into the hole later.
    send_to_drive(file)?;
    let hole = libc::fpunchhole_t {
        fp_flags: 0,
        reserved: 0,
        fp_offset: from.try_into().map_err(io::Error::other)?,
        fp_length: (to - from).try_into().map_err(io::Error::other)?,
    };
    // SAFETY: the descriptor is open for the duration of the call, and `hole` outlives it.
    if unsafe { libc::fcntl(file.as_raw_fd(), libc::F_PUNCHHOLE, &raw const hole) } != 0 {
        let error = io::Error::last_os_error();
        return if is_unsupported(&error) { Ok(false) } else { Err(error) };
    }
    file.overwrite_nonzero(offset, from - offset)?;
    file.overwrite_nonzero(to, end - to)?;
    Ok(true)
}

fn is_unsupported(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EINVAL | libc::ENOTSUP | libc::EOPNOTSUPP | libc::ENOTTY | libc::ENOSYS))
}
