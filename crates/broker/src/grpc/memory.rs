//! Bounds the bytes of incomplete requests, of popped messages and of unread responses, for each connection and for all together.
//! A full pool holds back only its large holders.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rocketmq_auth::{Holder, Shares};
use rocketmq_env::{Clock, scaled_to_memory, sleep};
use tokio::sync::Notify;

const MIB: usize = 1024 * 1024;
/// Holders are compared in units of this size, so that small requests and responses take no lock.
const UNIT_BYTES: usize = 256 * 1024;
/// While a pool is full, a connection of a large holder must move a frame in this time.
const MAX_STALL: Duration = Duration::from_secs(5);

/// The memory of all connections for one purpose.
#[derive(Debug)]
pub(super) struct Pool {
    pub(super) limit: usize,
    pub(super) connection_limit: usize,
    bytes: AtomicUsize,
    holders: Shares,
    filled: Notify,
    /// An account may no longer be full.
    drained: Notify,
}

impl Pool {
    pub(super) fn for_requests() -> Arc<Self> {
        Self::scaled(512, 256)
    }

    pub(super) fn for_responses() -> Arc<Self> {
        Self::scaled(256, 64)
    }

    pub(super) fn for_popped_messages() -> Arc<Self> {
        Self::scaled(256, 64)
    }

    fn scaled(mib: usize, connection_mib: usize) -> Arc<Self> {
        Self::new(scaled_to_memory(mib * MIB), scaled_to_memory(connection_mib * MIB))
    }

    fn new(limit: usize, connection_limit: usize) -> Arc<Self> {
        let (holders, filled, drained) = Default::default();
        Arc::new(Self { limit, connection_limit, bytes: AtomicUsize::new(0), holders, filled, drained })
    }

    pub(super) fn account(self: &Arc<Self>, holder: Holder) -> Arc<Account> {
        let units = Mutex::new(self.holders.take(holder, 0));
        Arc::new(Account { pool: Arc::clone(self), bytes: AtomicUsize::new(0), units, frames: AtomicU64::new(0) })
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
    units: Mutex<rocketmq_auth::Share>,
    frames: AtomicU64,
}

impl Account {
    pub(super) fn count_for(&self, holder: Holder) {
        self.units.lock().transfer(holder);
    }

    /// Follows a change of its bytes.
    fn count_units(&self, before: usize, after: usize) {
        if before / UNIT_BYTES != after / UNIT_BYTES {
            let mut units = self.units.lock();
            units.resize((self.bytes.load(Ordering::SeqCst) / UNIT_BYTES) as u64);
        }
    }

    pub(super) fn share(self: &Arc<Self>, bytes: usize) -> Share {
        let mut share = Share { account: Arc::clone(self), bytes: 0 };
        share.add(bytes);
        share
    }

    /// Counts a buffer until the last slice of it is dropped.
    pub(super) fn hold(self: &Arc<Self>, buffer: Vec<u8>) -> Bytes {
        Bytes::from_owner(Held { _share: self.share(buffer.capacity()), buffer })
    }

    /// Whether the connection is above its limit, or the pool is and has no more for its holder.
    pub(super) fn is_full(&self) -> bool {
        self.is_over_by(0)
    }

    /// As [`is_full`](Self::is_full), with both limits raised by `bytes`.
    pub(super) fn is_over_by(&self, bytes: usize) -> bool {
        self.bytes.load(Ordering::SeqCst) > self.pool.connection_limit + bytes || self.exceeds_share(bytes)
    }

    fn exceeds_share(&self, slack: usize) -> bool {
        let Pool { limit, bytes, holders, .. } = &*self.pool;
        let used = bytes.load(Ordering::SeqCst).saturating_sub(slack);
        used > *limit && !holders.admits(self.units.lock().holder(), (used, *limit))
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
            if self.exceeds_share(0) && before.is_some() && state() == before {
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
        let had = own.fetch_add(bytes, Ordering::SeqCst);
        self.account.count_units(had, had + bytes);
        let before = pool.bytes.fetch_add(bytes, Ordering::SeqCst);
        if before <= pool.limit && before + bytes > pool.limit {
            pool.filled.notify_waiters();
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let Account { pool, bytes: own, .. } = &*self.account;
        let [had, pool_had] = [own, &pool.bytes].map(|count| count.fetch_sub(self.bytes, Ordering::SeqCst));
        self.account.count_units(had, had - self.bytes);
        let drains = |before, limit| before > limit && before - self.bytes <= limit;
        // While the pool stays full, a holder may have become a small one.
        let may_admit = pool_had > pool.limit && pool_had / MIB != (pool_had - self.bytes) / MIB;
        if drains(had, pool.connection_limit) || drains(pool_had, pool.limit) || may_admit {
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

    fn holder(user: &str, connection: u64) -> Holder {
        let address = [127, 0, 0, 1].into();
        Holder { party: rocketmq_auth::Party::of(Some(user), address), address, connection }
    }

    #[test]
    fn a_user_that_fills_the_pool_over_many_connections_holds_back_only_itself() {
        let pool = Pool::new(12 * MIB, 4 * MIB);
        let _unread = Vec::from_iter((0..20).map(|connection| pool.account(holder("ann", connection)).share(MIB)));
        assert_eq!(["ann", "bob"].map(|user| pool.account(holder(user, 20)).is_full()), [true, false]);
    }

    #[test]
    fn a_full_connection_leaves_room_for_others_until_the_pool_is_full() {
        let pool = Pool::new(100, 60);
        let [first, second, third] = [1, 2, 3].map(|connection| pool.account(holder("ann", connection)));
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
        let account = Pool::new(100, 60).account(holder("ann", 1));
        let slice = account.hold(vec![0; 61]).slice(..1);
        assert!(account.is_full());
        drop(slice);
        assert!(!account.is_full());
    }
}
