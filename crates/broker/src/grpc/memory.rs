//! Bounds the bytes of incomplete requests, of popped messages and of unread responses, for each connection and for all together.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use rocketmq_env::{Clock, sleep};
use tokio::sync::Notify;

const MIB: usize = 1024 * 1024;
/// While a pool is full, a connection that holds some of it must move a frame in this time.
const MAX_STALL: Duration = Duration::from_secs(5);

/// The memory of all connections for one purpose.
#[derive(Debug)]
pub(super) struct Pool {
    pub(super) limit: usize,
    pub(super) connection_limit: usize,
    bytes: AtomicUsize,
    filled: Notify,
    /// The pool or one of its accounts is no longer full.
    drained: Notify,
}

impl Pool {
    pub(super) fn for_requests() -> Arc<Self> {
        Self::new(512 * MIB, 256 * MIB)
    }

    pub(super) fn for_responses() -> Arc<Self> {
        Self::new(256 * MIB, 64 * MIB)
    }

    pub(super) fn for_popped_messages() -> Arc<Self> {
        Self::new(256 * MIB, 64 * MIB)
    }

    fn new(limit: usize, connection_limit: usize) -> Arc<Self> {
        let (filled, drained) = Default::default();
        Arc::new(Self { limit, connection_limit, bytes: AtomicUsize::new(0), filled, drained })
    }

    pub(super) fn account(self: &Arc<Self>) -> Arc<Account> {
        Arc::new(Account { pool: Arc::clone(self), bytes: AtomicUsize::new(0), frames: AtomicU64::new(0) })
    }

    fn is_full(&self) -> bool {
        self.bytes.load(Ordering::SeqCst) > self.limit
    }
}

/// One connection's part of a pool. It counts memory that is taken already, so its users ask before they take more.
#[derive(Debug)]
pub(super) struct Account {
    pub(super) pool: Arc<Pool>,
    bytes: AtomicUsize,
    frames: AtomicU64,
}

impl Account {
    pub(super) fn share(self: &Arc<Self>, bytes: usize) -> Share {
        let mut share = Share { account: Arc::clone(self), bytes: 0 };
        share.add(bytes);
        share
    }

    /// Counts a buffer until the last slice of it is dropped.
    pub(super) fn hold(self: &Arc<Self>, buffer: Vec<u8>) -> Bytes {
        Bytes::from_owner(Held { _share: self.share(buffer.capacity()), buffer })
    }

    /// Whether the connection or the pool is above its limit.
    pub(super) fn is_full(&self) -> bool {
        self.is_over_by(0)
    }

    /// Whether the connection or the pool is more than `bytes` above its limit.
    pub(super) fn is_over_by(&self, bytes: usize) -> bool {
        self.bytes.load(Ordering::SeqCst) > self.pool.connection_limit + bytes
            || self.pool.bytes.load(Ordering::SeqCst) > self.pool.limit + bytes
    }

    pub(super) async fn room(&self) {
        loop {
            let drained = self.pool.drained.notified();
            if !self.is_full() {
                return;
            }
            drained.await;
        }
    }

    /// Notes that the client has sent or read a frame.
    pub(super) fn progressed(&self) {
        self.frames.fetch_add(1, Ordering::Relaxed);
    }

    /// How often it has progressed.
    pub(super) fn frames(&self) -> u64 {
        self.frames.load(Ordering::Relaxed)
    }

    /// Completes when the connection keeps memory from the others without using it, which would show as progress of `user`.
    pub(super) async fn stalled(&self, user: &Self, clock: &Arc<dyn Clock>) {
        let state = || (self.bytes.load(Ordering::SeqCst) > 0).then(|| user.frames());
        loop {
            let filled = self.pool.filled.notified();
            if !self.pool.is_full() {
                filled.await;
            }
            let before = state();
            sleep(clock, MAX_STALL).await;
            if self.pool.is_full() && before.is_some() && state() == before {
                return;
            }
        }
    }
}

/// Bytes that count toward an account until this is dropped.
#[derive(Debug)]
pub(super) struct Share {
    account: Arc<Account>,
    bytes: usize,
}

impl Share {
    pub(super) fn add(&mut self, bytes: usize) {
        let Account { pool, bytes: own, .. } = &*self.account;
        self.bytes += bytes;
        own.fetch_add(bytes, Ordering::SeqCst);
        let before = pool.bytes.fetch_add(bytes, Ordering::SeqCst);
        if before <= pool.limit && before + bytes > pool.limit {
            pool.filled.notify_waiters();
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let Account { pool, bytes: own, .. } = &*self.account;
        let drains = |count: &AtomicUsize, limit| {
            let before = count.fetch_sub(self.bytes, Ordering::SeqCst);
            before > limit && before - self.bytes <= limit
        };
        if drains(own, pool.connection_limit) | drains(&pool.bytes, pool.limit) {
            pool.drained.notify_waiters();
        }
    }
}

struct Held {
    buffer: Vec<u8>,
    _share: Share,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_full_connection_leaves_room_for_others_until_the_pool_is_full() {
        let pool = Pool::new(100, 60);
        let (first, second, third) = (pool.account(), pool.account(), pool.account());
        let held = first.share(61);
        assert!(first.is_full() && !second.is_full());
        let _more = second.share(40);
        let mut room = Box::pin(third.room());
        assert!(room.as_mut().now_or_never().is_none());
        drop(held);
        assert!(room.now_or_never().is_some() && !first.is_full());
    }

    #[test]
    fn a_buffer_counts_until_its_last_slice_is_dropped() {
        let account = Pool::new(100, 60).account();
        let slice = account.hold(vec![0; 61]).slice(..1);
        assert!(account.is_full());
        drop(slice);
        assert!(!account.is_full());
    }
}
