//! Whether the process can spare the descriptor of a new socket. A new descriptor has the lowest free number.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Sockets that have one of the numbers that are reserved for files. As many lower numbers have to stay free instead.
static BORROWED: AtomicUsize = AtomicUsize::new(0);

/// The descriptor of a socket. It is kept for as long as the socket.
#[derive(Debug)]
pub struct Descriptor {
    is_borrowed: bool,
    shortage: Option<String>,
}

impl Descriptor {
    /// That of a socket that was just opened.
    #[cfg(unix)]
    pub fn of(socket: &impl std::os::fd::AsFd) -> Self {
        use std::os::fd::AsRawFd;

        use crate::open_files::{ADVICE, open_file_limit, reserved_files};

        let (socket, limit, reserved) = (socket.as_fd(), open_file_limit(), reserved_files());
        let is_reserved = |number: i32| u64::try_from(number).unwrap_or(0) >= limit - reserved;
        let is_borrowed = is_reserved(socket.as_raw_fd());
        let owed = BORROWED.fetch_add(usize::from(is_borrowed), Ordering::Relaxed);
        // No portable call counts the free numbers, so they are taken for a moment. Few are owed, and mostly none.
        let take_free = |_| socket.try_clone_to_owned().ok().filter(|copy| !is_reserved(copy.as_raw_fd()));
        let is_short = is_borrowed || (0..owed).map(take_free).collect::<Option<Vec<_>>>().is_none();
        let shortage = is_short.then(|| {
            format!("this process may have {limit} files open, and the rest is kept for those of the store; {ADVICE}")
        });
        Self { is_borrowed, shortage }
    }

    /// There is no limit that a process could reach on this platform.
    #[cfg(not(unix))]
    pub fn of<S>(_socket: &S) -> Self {
        Self { is_borrowed: false, shortage: None }
    }

    /// Why this socket or another one must be closed, if the store would otherwise lack a descriptor.
    pub fn shortage(&self) -> Option<&str> {
        self.shortage.as_deref()
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        BORROWED.fetch_sub(usize::from(self.is_borrowed), Ordering::Relaxed);
    }
}
