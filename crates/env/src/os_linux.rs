//! The file system calls of Linux that the standard library lacks.

use std::ffi::CStr;
use std::fs;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;

/// Whether there is data at or after `offset`: what was never written, or only reserved, is a hole.
pub(crate) fn may_have_data(file: &fs::File, offset: u64) -> io::Result<bool> {
    let offset = libc::off_t::try_from(offset).map_err(io::Error::other)?;
    // SAFETY: the descriptor is open for the duration of the call; no memory is passed. Nobody uses the file's position.
    if unsafe { libc::lseek(file.as_raw_fd(), offset, libc::SEEK_DATA) } >= 0 {
        return Ok(true);
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        Some(libc::ENXIO) => Ok(false),
        // A file system that cannot tell.
        Some(libc::EINVAL | libc::EOPNOTSUPP | libc::ENOSYS) => Ok(true),
        _ => Err(error),
    }
}

/// Whether reading a hole through a mapping allocates file system memory. It does on tmpfs, and kills the process if
/// that is full.
pub(crate) fn holes_take_space(file: &fs::File) -> io::Result<bool> {
    is_on_one_of(file, &[libc::TMPFS_MAGIC.into()])
}

/// Whether a write to reserved space is known to need no further space. Btrfs and ZFS put each write in a new place,
/// and overlayfs, NFS and FUSE do not show what is below them.
pub(crate) fn overwrites_in_place(file: &fs::File) -> io::Result<bool> {
    is_on_one_of(file, &[libc::EXT4_SUPER_MAGIC.into(), libc::XFS_SUPER_MAGIC.into(), libc::TMPFS_MAGIC.into()])
}

/// The numbers of file systems are signed with glibc, and unsigned with musl.
fn is_on_one_of(file: &fs::File, file_systems: &[i128]) -> io::Result<bool> {
    use std::mem::MaybeUninit;
    let mut stats = MaybeUninit::<libc::statfs>::uninit();
    // SAFETY: the descriptor is open for the duration of the call, which writes to nothing but `stats`, as large as it expects.
    if unsafe { libc::fstatfs(file.as_raw_fd(), stats.as_mut_ptr()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the call succeeded, so it filled the structure.
    let kind = unsafe { stats.assume_init() }.f_type;
    Ok(file_systems.contains(&kind.into()))
}

/// A file system that cannot read without waiting fails with another error.
pub(crate) fn is_cached(file: &fs::File, offset: u64) -> bool {
    let mut byte = 0_u8;
    let vector = libc::iovec { iov_base: (&raw mut byte).cast(), iov_len: 1 };
    let (low, high) = (offset as libc::c_ulong, (offset >> 32) as libc::c_ulong);
    let (descriptor, count, flags): (libc::c_long, libc::c_long, libc::c_long) =
        (file.as_raw_fd().into(), 1, libc::RWF_NOWAIT.into());
    // SAFETY: the descriptor is open for the duration of the call, which writes to nothing but `byte`. It is a plain
    // system call, because older C libraries lack the function.
    let read = unsafe { libc::syscall(libc::SYS_preadv2, descriptor, &raw const vector, count, low, high, flags) };
    read >= 0 || io::Error::last_os_error().kind() != io::ErrorKind::WouldBlock
}

pub(crate) fn expect_random_reads(file: &fs::File, random: bool) -> io::Result<()> {
    let advice = if random { libc::POSIX_FADV_RANDOM } else { libc::POSIX_FADV_NORMAL };
    // SAFETY: the descriptor is open for the duration of the call; no memory is passed.
    match unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, advice) } {
        0 => Ok(()),
        code => Err(io::Error::from_raw_os_error(code)),
    }
}

pub(crate) fn write_back(file: &fs::File, range: Range<u64>, wait: bool) -> io::Result<()> {
    let offset = libc::off_t::try_from(range.start).map_err(io::Error::other)?;
    let len = libc::off_t::try_from(range.end.saturating_sub(range.start)).map_err(io::Error::other)?;
    let flags = if wait { libc::SYNC_FILE_RANGE_WAIT_BEFORE } else { libc::SYNC_FILE_RANGE_WRITE };
    // SAFETY: the descriptor is open for the duration of the call; no memory is passed.
    if unsafe { libc::sync_file_range(file.as_raw_fd(), offset, len, flags) } == 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        // The file system does not support it.
        Some(libc::EINVAL | libc::EOPNOTSUPP | libc::ENOSYS | libc::ESPIPE) => Ok(()),
        _ => Err(error),
    }
}

/// Before 5.8 the call reported no write errors.
pub(crate) fn sync_file_system(file: &fs::File) -> io::Result<bool> {
    if kernel_release().is_none_or(|release| release < (5, 8)) {
        return Ok(false);
    }
    // SAFETY: the descriptor is open for the duration of the call; no memory is passed.
    match unsafe { libc::syncfs(file.as_raw_fd()) } {
        0 => Ok(true),
        _ => Err(io::Error::last_os_error()),
    }
}

fn kernel_release() -> Option<(u32, u32)> {
    // SAFETY: utsname is a plain C struct for which all zeros is a valid value.
    let mut names: libc::utsname = unsafe { std::mem::zeroed() };
    // SAFETY: the call writes to nothing but `names`.
    if unsafe { libc::uname(&raw mut names) } != 0 {
        return None;
    }
    // SAFETY: the kernel ends the text with a zero, within the array.
    let text = unsafe { CStr::from_ptr(names.release.as_ptr()) }.to_string_lossy();
    let mut numbers = text.split(|byte: char| !byte.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// False where the file system has no holes.
pub(crate) fn punch_hole(file: &fs::File, offset: u64, len: u64) -> io::Result<bool> {
    fallocate(file, libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE, offset, len)
}

/// False where the file system does not support the mode.
pub(crate) fn fallocate(file: &fs::File, mode: i32, offset: u64, len: u64) -> io::Result<bool> {
    if len == 0 {
        return Ok(true);
    }
    let offset = libc::off_t::try_from(offset).map_err(io::Error::other)?;
    let len = libc::off_t::try_from(len).map_err(io::Error::other)?;
    // SAFETY: the descriptor is open for the duration of the call; no memory is passed.
    if unsafe { libc::fallocate(file.as_raw_fd(), mode, offset, len) } == 0 {
        return Ok(true);
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        Some(libc::EOPNOTSUPP | libc::ENOSYS) => Ok(false),
        _ => Err(error),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_release_of_the_kernel_is_known() {
        assert!(super::kernel_release().is_some_and(|release| release >= (3, 2)));
    }
}
