//! One connection's place in the pool.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use rocketmq_auth::{Holder, Party};
use rocketmq_env::Descriptor;

use super::{ConnectionPool, UNREAD_UNIT_BYTES};

/// Counts a connection for its holder, until it [leaves](Self::leave) or is dropped.
#[derive(Debug)]
pub struct Slot {
    pool: Arc<ConnectionPool>,
    id: u64,
    holder: Mutex<Holder>,
    /// `None` once it has left.
    descriptor: Mutex<Option<Descriptor>>,
    is_admitted: AtomicBool,
    /// The connection counts for a user or for the nodes, and not only for its address.
    is_identified: AtomicBool,
    /// In units of [`UNREAD_UNIT_BYTES`].
    unread: AtomicU64,
}

impl Slot {
    pub(super) fn new(pool: Arc<ConnectionPool>, holder: Holder, descriptor: Descriptor, is_admitted: bool) -> Self {
        Self {
            pool,
            id: holder.connection,
            holder: Mutex::new(holder),
            descriptor: Mutex::new(Some(descriptor)),
            is_admitted: is_admitted.into(),
            is_identified: false.into(),
            unread: 0.into(),
        }
    }

    /// Whom it counts for.
    pub fn holder(&self) -> Holder {
        self.holder.lock().clone()
    }

    /// Whether the connection may be served.
    pub fn is_admitted(&self) -> bool {
        self.is_admitted.load(Ordering::Relaxed)
    }

    /// Whether it counts for a user or for the nodes.
    pub fn is_identified(&self) -> bool {
        self.is_identified.load(Ordering::Relaxed)
    }

    /// Decides on a connection by its first request. `sender` has the party and the client's address, or is `None` if the request
    /// lacks the credentials that it needs, so that a stranger closes nobody's connection.
    ///
    /// # Errors
    /// If the pool is full and no larger holder has to yield. The text is for the client.
    pub fn admit(&self, sender: Option<(Party, IpAddr)>) -> Result<(), String> {
        let may_replace = sender.is_some();
        sender.into_iter().for_each(|(party, address)| self.count_for(party, address));
        if !self.is_admitted() {
            self.pool.admit(&self.holder(), may_replace)?;
            self.is_admitted.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Counts all that the connection holds for another party or address from now on.
    pub(crate) fn count_for(&self, party: Party, address: IpAddr) {
        self.is_identified.store(!matches!(party, Party::Address(_)), Ordering::Relaxed);
        let holder = Holder { party, address, connection: self.id };
        if std::mem::replace(&mut *self.holder.lock(), holder.clone()) != holder {
            self.pool.transfer(&holder);
        }
    }

    /// Lets the connection keep a socket that it has opened to a master. If descriptors are short, a larger holder has to yield.
    pub(crate) fn afford(&self, descriptor: Descriptor) -> Result<Descriptor, String> {
        descriptor.shortage().map_or(Ok(()), |cause| self.pool.make_room(&self.holder(), cause))?;
        Ok(descriptor)
    }

    /// Records how many bytes the peer has not read. Only the connection's task calls it.
    pub(crate) fn set_unread(&self, bytes: usize) {
        let units = (bytes / UNREAD_UNIT_BYTES) as u64;
        if self.unread.load(Ordering::Relaxed) != units {
            self.unread.store(units, Ordering::Relaxed);
            self.pool.set_unread(self.id, units);
        }
    }

    pub(crate) fn is_short_of_memory(&self) -> bool {
        self.pool.is_short_of_memory.load(Ordering::Relaxed)
    }

    /// Whether a connection with this many unread bytes gets no more for now. One that has read its responses is always served.
    pub(crate) fn exceeds_share(&self, unread_bytes: usize) -> bool {
        let pool = &self.pool;
        unread_bytes >= UNREAD_UNIT_BYTES
            && self.is_short_of_memory()
            && !pool.unread.admits(&self.holder(), (pool.unread_bytes(), pool.limits.unread_bytes))
    }

    /// Ends all its shares. The socket is closed by now.
    pub fn leave(&self) {
        let Some(descriptor) = self.descriptor.lock().take() else { return };
        drop(descriptor);
        self.pool.leave(self.id);
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.leave();
    }
}
