//! The C library's functions for non-blocking TCP over IPv4 and for edge-triggered epoll, as far as tokio uses them. No simulated
//! thread gets a real socket.

use std::ffi::{c_int, c_uint, c_void};
use std::net::SocketAddrV4;
use std::slice;
use std::time::Duration;

use libc::{epoll_event, sockaddr_in, socklen_t};

use super::calls::replace;
use super::network::{FIRST_FD, Fd};
use super::scheduler::Wait;
use super::threads::{block, preempt};
use super::{now, with};

fn decode(address: &sockaddr_in) -> SocketAddrV4 {
    SocketAddrV4::new(u32::from_be(address.sin_addr.s_addr).into(), u16::from_be(address.sin_port))
}

fn encode(address: SocketAddrV4) -> (sockaddr_in, socklen_t) {
    let (sin_addr, sin_port) = (libc::in_addr { s_addr: address.ip().to_bits().to_be() }, address.port().to_be());
    (
        sockaddr_in { sin_family: libc::AF_INET as _, sin_port, sin_addr, sin_zero: [0; 8] },
        size_of::<sockaddr_in>() as _,
    )
}

replace! {
    fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
        assert!(domain == libc::AF_INET && kind & 0xf == libc::SOCK_STREAM, "only TCP over IPv4 is simulated");
        Ok(with(|kernel| kernel.open()))
    }

    fn bind(fd: Fd, address: *const sockaddr_in, length: socklen_t) -> c_int {
        with(|kernel| kernel.listen(fd, decode(&*address))).map(|()| 0)
    }

    fn listen(fd: Fd, backlog: c_int) -> c_int { Ok(0) }

    fn accept4(fd: Fd, address: *mut sockaddr_in, length: *mut socklen_t, flags: c_int) -> c_int {
        let accepted = with(|kernel| kernel.network.file(fd).backlog.pop_front());
        accepted.inspect(|accepted| _ = getpeername(*accepted, address, length)).ok_or(libc::EAGAIN)
    }

    fn connect(fd: Fd, address: *const sockaddr_in, length: socklen_t) -> c_int {
        with(|kernel| kernel.connect(fd, decode(&*address)));
        Err(libc::EINPROGRESS)
    }

    fn getsockname(fd: Fd, address: *mut sockaddr_in, length: *mut socklen_t) -> c_int {
        (*address, *length) = encode(with(|kernel| kernel.network.file(fd).address));
        Ok(0)
    }

    fn getpeername(fd: Fd, address: *mut sockaddr_in, length: *mut socklen_t) -> c_int {
        with(|kernel| kernel.network.file(fd).peer).map(|peer| getsockname(peer, address, length)).ok_or(libc::ENOTCONN)
    }

    fn getsockopt(fd: Fd, level: c_int, name: c_int, value: *mut c_int, length: *mut socklen_t) -> c_int {
        assert_eq!(name, libc::SO_ERROR, "this socket option is not simulated");
        *value = with(|kernel| kernel.network.file(fd).error.unwrap_or(0));
        Ok(0)
    }

    fn setsockopt(fd: Fd, level: c_int, name: c_int, value: *const c_void, length: socklen_t) -> c_int { Ok(0) }

    fn ioctl(fd: Fd, request: usize, argument: usize) -> c_int [fd >= FIRST_FD] { Ok(0) }

    // Only an epoll instance is duplicated, and closing one has no effect.
    fn fcntl(fd: Fd, command: c_int, argument: usize) -> c_int [fd >= FIRST_FD] {
        Ok(if command == libc::F_DUPFD_CLOEXEC { fd } else { libc::O_NONBLOCK })
    }

    fn send(fd: Fd, bytes: *const u8, length: usize, flags: c_int) -> isize {
        let sent = with(|kernel| kernel.send(fd, slice::from_raw_parts(bytes, length)));
        preempt();
        sent.map(|()| length as isize)
    }

    fn writev(fd: Fd, parts: *const libc::iovec, count: c_int) -> isize [fd >= FIRST_FD] {
        let mut bytes = Vec::new();
        for part in slice::from_raw_parts(parts, count as usize) {
            bytes.extend_from_slice(slice::from_raw_parts(part.iov_base.cast(), part.iov_len));
        }
        let sent = with(|kernel| kernel.send(fd, &bytes));
        preempt();
        sent.map(|()| bytes.len() as isize)
    }

    fn recv(fd: Fd, buffer: *mut u8, length: usize, flags: c_int) -> isize {
        let received = with(|kernel| kernel.receive(fd, length, flags & libc::MSG_PEEK != 0));
        received.inspect(|bytes| buffer.copy_from(bytes.as_ptr(), bytes.len())).map(|bytes| bytes.len() as isize)
    }

    fn shutdown(fd: Fd, how: c_int) -> c_int [fd >= FIRST_FD] {
        assert_eq!(how, libc::SHUT_WR, "only the end of writing is simulated");
        with(|kernel| kernel.end_writing(fd));
        Ok(0)
    }

    fn close(fd: Fd) -> c_int [fd >= FIRST_FD] {
        with(|kernel| kernel.close(fd));
        Ok(0)
    }

    fn eventfd(count: c_uint, flags: c_int) -> c_int { Ok(with(|kernel| kernel.open())) }

    // Only to an eventfd, which is never read.
    fn write(fd: Fd, bytes: *const c_void, length: usize) -> isize [fd >= FIRST_FD] {
        with(|kernel| kernel.signal(fd));
        preempt();
        Ok(length as isize)
    }

    fn epoll_create1(flags: c_int) -> c_int { Ok(with(|kernel| kernel.open())) }

    fn epoll_ctl(epoll: Fd, operation: c_int, fd: Fd, event: *const epoll_event) -> c_int {
        with(|kernel| kernel.watch(fd, (operation != libc::EPOLL_CTL_DEL).then(|| (epoll, (*event).u64))));
        Ok(0)
    }

    fn epoll_wait(epoll: Fd, events: *mut epoll_event, most: c_int, timeout_ms: c_int) -> c_int {
        let take = || with(|kernel| kernel.network.take_events(epoll, most as usize));
        let mut ready = take();
        if ready.is_empty() {
            block(Wait::File(epoll), u64::try_from(timeout_ms).ok().map(|ms| now() + Duration::from_millis(ms)));
            ready = take();
        }
        events.copy_from(ready.as_ptr(), ready.len());
        Ok(ready.len() as c_int)
    }
}
