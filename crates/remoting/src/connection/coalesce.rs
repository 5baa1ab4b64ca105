//! Responses that one event causes for many waiting requests, written with one system call for each connection.

use std::cell::RefCell;
use std::sync::Arc;

use parking_lot::MutexGuard;

use super::{Connection, Outbound};

/// With more bytes than this, a system call is cheap beside the copy.
const FLUSH_BYTES: usize = 64 * 1024;
/// Bounds the search for a connection, and how long the first response waits.
const MAX_CONNECTIONS: usize = 32;

thread_local! {
    /// The connections with bytes that this thread has yet to write; `None` outside [`coalescing`].
    static UNWRITTEN: RefCell<Option<Vec<Arc<Connection>>>> = const { RefCell::new(None) };
}

/// Writes when dropped, so that a panic leaves no bytes behind.
struct Scope(Option<Vec<Arc<Connection>>>);

impl Drop for Scope {
    fn drop(&mut self) {
        UNWRITTEN.replace(self.0.take()).into_iter().flatten().for_each(|connection| connection.write_buffered());
    }
}

/// Runs `work`, and then writes what it passed to [`Connection::send_coalesced`] on this thread. The peer is woken once too.
pub fn coalescing(work: impl FnOnce()) {
    let _scope = Scope(UNWRITTEN.replace(Some(Vec::new())));
    work();
}

impl Connection {
    /// As [`send`](Connection::send), and in order with it, but inside [`coalescing`] the write may wait for the end of that.
    pub fn send_coalesced(self: &Arc<Self>, frames: &[u8]) {
        self.send_coalesced_parts([frames, &[]]);
    }

    /// The same for a frame whose head and body lie in two places, so that a large body is not copied first.
    pub fn send_coalesced_parts(self: &Arc<Self>, parts: [&[u8]; 2]) {
        UNWRITTEN.with_borrow_mut(|unwritten| {
            let can_wait = self.is_open() && self.outbound_bytes() + parts[0].len() + parts[1].len() < FLUSH_BYTES;
            if !can_wait {
                return self.send_parts(parts);
            }
            let Some(unwritten) = unwritten else { return self.send_parts(parts) };
            let Some(outbound) = self.queue_if_compressed(self.outbound.lock(), parts) else { return };
            if let Err(error) = self.buffer(outbound, parts) {
                return self.write_failed(&error);
            }
            if !unwritten.iter().any(|known| Arc::ptr_eq(known, self)) {
                if unwritten.len() == MAX_CONNECTIONS {
                    unwritten.drain(..).for_each(|connection| connection.write_buffered());
                }
                unwritten.push(Arc::clone(self));
            }
        });
    }

    fn buffer(&self, mut outbound: MutexGuard<'_, Outbound>, parts: [&[u8]; 2]) -> std::io::Result<()> {
        let outbound = &mut *outbound;
        let before = outbound.bytes.len();
        match &mut outbound.tls {
            Some(tls) => tls.encrypt_parts(parts, &mut outbound.bytes)?,
            None => parts.iter().for_each(|part| outbound.bytes.extend_from_slice(part)),
        }
        self.count_queued(outbound.bytes.len() - before);
        Ok(())
    }

    fn write_buffered(&self) {
        let written = self.write_outbound(&mut self.outbound.lock());
        self.after_write(written);
    }
}
