//! The port reservations of `ts/cluster/ports.ts`, for Rust tests, which run beside those of Node.js.
//!
//! Tests include this file by its path, because a dependency on the test kit would make them compile the broker.

use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::net::{SocketAddr, TcpListener};
use std::ops::Range;

const PORT_RANGE: Range<u16> = 12_000..31_000;
const PORT_BLOCK: u16 = 10;

thread_local! {
    static LOCKS: RefCell<Vec<TcpListener>> = const { RefCell::new(Vec::new()) };
}

/// An address whose port no other test gets until this thread ends, whether a server listens on it or not. The same holds for
/// the two ports on each side.
pub fn free_address() -> SocketAddr {
    let address = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
    let reserve = |first: u16| {
        let lock = TcpListener::bind(address(first)).ok()?;
        (first + 1..first + PORT_BLOCK).all(|port| TcpListener::bind(address(port)).is_ok()).then_some((first, lock))
    };
    let mut blocks: Vec<u16> = PORT_RANGE.step_by(PORT_BLOCK.into()).collect();
    let order = RandomState::new();
    blocks.sort_by_cached_key(|first| order.hash_one(first));
    let (first, lock) = blocks.into_iter().find_map(reserve).unwrap();
    LOCKS.with_borrow_mut(|locks| locks.push(lock));
    address(first + 4)
}
