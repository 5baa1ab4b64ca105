//! The process's open file limit. Sockets count too, and a broker that spent all descriptors on clients could not open
//! its message files, so the last quarter is reserved for files.

use std::io;

/// Maximum number of descriptors reserved for files.
const MAX_RESERVED_FILES: u64 = 1024;

/// Advice for when the limit is too low.
#[cfg(unix)]
pub(crate) const ADVICE: &str = "raise the limit: ulimit -n, LimitNOFILE of systemd, --ulimit nofile of Docker";

/// The limit, after it was raised as far as this process may do that itself, as a JVM does; `u64::MAX` where there is none.
#[cfg(all(unix, not(miri)))]
pub fn open_file_limit() -> u64 {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the call writes to nothing but `limit`.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) } != 0 {
        return u64::MAX;
    }
    // (`OPEN_MAX`: macOS accepts no more, whatever the hard limit is.)
    let most = if cfg!(target_os = "macos") { limit.rlim_max.min(10_240) } else { limit.rlim_max };
    let raised = libc::rlimit { rlim_cur: most, ..limit };
    // SAFETY: the call only reads `raised`.
    if limit.rlim_cur < most && unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const raised) } == 0 {
        return most;
    }
    limit.rlim_cur
}

/// There is no limit that a process could reach, or Miri cannot query it.
#[cfg(any(not(unix), miri))]
pub fn open_file_limit() -> u64 {
    u64::MAX
}

/// How many descriptors are reserved for files.
pub fn reserved_files() -> u64 {
    (open_file_limit() / 4).min(MAX_RESERVED_FILES)
}

/// How many files a [`FilePool`](crate::FilePool) may have open, up to `wanted`: half of the reserved descriptors,
/// leaving the rest for files outside pools.
pub fn open_files_of_pool(wanted: usize) -> usize {
    usize::try_from(reserved_files() / 2).map_or(wanted, |most| wanted.min(most)).max(1)
}

/// Adds the limit and advice to an open error that the limit caused.
pub fn explain_open(error: io::Error) -> io::Error {
    #[cfg(unix)]
    if error.raw_os_error() == Some(libc::EMFILE) {
        let text = format!("too many open files, this process may have {}; {ADVICE}", open_file_limit());
        return io::Error::new(error.kind(), text);
    }
    error
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_as_high_as_it_may_be_and_the_error_says_what_it_is() {
        let limit = open_file_limit();
        let mut now = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        // SAFETY: the call writes to nothing but `now`.
        assert_eq!(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut now) }, 0);
        assert_eq!((now.rlim_cur, now.rlim_max), (limit, limit));
        let text = explain_open(io::Error::from_raw_os_error(libc::EMFILE)).to_string();
        assert!(text.contains(&limit.to_string()) && text.contains("ulimit -n"), "{text}");
        let other = explain_open(io::Error::from_raw_os_error(libc::EACCES));
        assert_eq!(other.raw_os_error(), Some(libc::EACCES));
    }
}
