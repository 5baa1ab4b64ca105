//! What the accepted connections of a server share, over all its ports: their number, the descriptors, and the memory for responses.
//!
//! Connections do not end by themselves, so a full pool has to close one to admit another. Whose a connection is shows only in its
//! first request. Until then a newcomer to a full pool is a candidate, of which there are few. Then it either replaces a connection of
//! a larger holder, or is refused with the cause.

mod slot;

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_auth::{Holder, Party, Share, Shares};
use rocketmq_env::{Clock, Descriptor, reserved_files, sleep};
use tokio::sync::Notify;

pub use slot::Slot;

/// Unread responses are counted in units of this size, so that a peer that reads them causes no accounting.
pub const UNREAD_UNIT_BYTES: usize = 64 * 1024;

/// How long a candidate has for its handshake and first request before a newcomer may displace it. One of the largest holder's
/// address yields at once.
const CANDIDATE_GRACE: Duration = Duration::from_millis(500);

/// The sizes of a [`ConnectionPool`].
#[derive(Debug, Clone, Copy)]
pub struct PoolLimits {
    /// Connections. The open file limit may allow fewer: its last quarter (at most 1,024 files) is reserved for the store.
    /// Default 262,144.
    pub connections: usize,
    /// Bytes of remoting responses that peers have not read. Above it, the large holders get no more until they have read theirs.
    /// Above twice as much, the largest holder's connections are closed. Default 512 MiB, and less with under 4 GiB of memory.
    pub unread_bytes: usize,
}

impl Default for PoolLimits {
    fn default() -> Self {
        Self { connections: 262_144, unread_bytes: rocketmq_env::scaled_to_memory(512 * 1024 * 1024) }
    }
}

/// Closes a connection without delay, for the given reason. It is called outside the pool's lock.
type Close = Box<dyn FnOnce(&str) + Send>;

/// See [`EventLoops::pool`](crate::EventLoops::pool).
pub struct ConnectionPool {
    limits: PoolLimits,
    state: Mutex<State>,
    connections: Shares,
    unread: Shares,
    is_short_of_memory: AtomicBool,
    last_id: AtomicU64,
    /// There may be room for a candidate.
    changed: Notify,
}

#[derive(Default)]
struct State {
    members: HashMap<u64, Member>,
    /// The oldest first.
    candidates: Vec<Candidate>,
    /// Told to close, and still holding their descriptors.
    closing: HashSet<u64>,
}

struct Member {
    connection: Share,
    unread: Share,
    close: Close,
}

struct Candidate {
    holder: Holder,
    since: Duration,
    /// How many members filled the pool when it came, and by which limit.
    limit: usize,
    cause: String,
    close: Close,
}

impl ConnectionPool {
    pub(crate) fn new(limits: PoolLimits) -> Arc<Self> {
        let (state, connections, unread, is_short_of_memory, last_id, changed) = Default::default();
        Arc::new(Self { limits, state, connections, unread, is_short_of_memory, last_id, changed })
    }

    /// Counts a connection that was just accepted. If the pool is full, it also returns a line for the log, and the connection may be
    /// served only after [`Slot::admit`]. `close` must close it without delay, because further newcomers wait for that.
    pub async fn enter(
        self: &Arc<Self>,
        address: IpAddr,
        descriptor: Descriptor,
        clock: &Arc<dyn Clock>,
        close: impl FnOnce(&str) + Send + 'static,
    ) -> (Slot, Option<String>) {
        let (connection, close) = (self.last_id.fetch_add(1, Ordering::Relaxed), Box::new(close));
        let holder = Holder { party: Party::Address(address), address, connection };
        let cause = loop {
            let changed = self.changed.notified();
            let displaced = {
                let state = &mut *self.state.lock();
                let (count, limit) = (state.members.len(), self.limits.connections);
                let at_limit = || (count >= limit).then(|| format!("{limit} connections are open, which is the limit"));
                let Some(cause) = descriptor.shortage().map(str::to_owned).or_else(at_limit) else {
                    state.members.insert(connection, self.member(holder.clone(), close));
                    break None;
                };
                // They borrow the store's descriptors.
                if ((state.candidates.len() + state.closing.len()) as u64) < (reserved_files() / 8).max(2) {
                    let candidate = Candidate {
                        holder: holder.clone(),
                        since: clock.uptime(),
                        limit: count,
                        cause: cause.clone(),
                        close,
                    };
                    state.candidates.push(candidate);
                    break Some(cause);
                }
                let largest = self.connections.largest_party(None).map(|(party, _)| party);
                let may_displace = |it: &Candidate| {
                    clock.uptime() >= it.since + CANDIDATE_GRACE || largest.as_ref() == Some(&it.holder.party)
                };
                if state.closing.is_empty() { state.displace_candidate(may_displace) } else { None }
            };
            displaced.into_iter().for_each(|Candidate { close, cause, .. }| close(&cause));
            tokio::select! {
                biased;
                () = changed => {}
                () = sleep(clock, CANDIDATE_GRACE / 5) => {}
            }
        };
        let line = cause.map(|cause| match self.connections.largest_party(None) {
            Some((party, count)) => format!("{cause}; {party} has {count} connections, and yields to smaller holders"),
            None => cause,
        });
        (Slot::new(Arc::clone(self), holder, descriptor, line.is_none()), line)
    }

    fn member(&self, holder: Holder, close: Close) -> Member {
        Member { connection: self.connections.take(holder.clone(), 1), unread: self.unread.take(holder, 0), close }
    }

    /// Makes a candidate a member, or says why not. Only one that `may_replace` others gets into a pool that is still full.
    fn admit(&self, holder: &Holder, may_replace: bool) -> Result<(), String> {
        let mut state = self.state.lock();
        let position = state.candidates.iter().position(|it| it.holder.connection == holder.connection);
        let Some(position) = position else { return Err("the server has no room for this connection".to_owned()) };
        let Candidate { limit, cause, .. } = &state.candidates[position];
        let mut replaced = None;
        if state.members.len() >= *limit {
            let yielding = may_replace.then(|| self.who_yields_to(holder)).flatten();
            let yielding = yielding.ok_or_else(|| self.refusal(holder, cause))?;
            replaced = state.remove_to_close(&yielding);
        }
        let Candidate { close, cause, .. } = state.candidates.remove(position);
        state.members.insert(holder.connection, self.member(holder.clone(), close));
        drop(state);
        self.changed.notify_waiters();
        replaced.into_iter().for_each(|close| close(&replacement(&cause)));
        Ok(())
    }

    /// Closes a connection of a larger holder to free a descriptor, or says why not.
    fn make_room(&self, holder: &Holder, cause: &str) -> Result<(), String> {
        let mut state = self.state.lock();
        let close = self.who_yields_to(holder).and_then(|yielding| state.remove_to_close(&yielding));
        drop(state);
        close.map(|close| close(&replacement(cause))).ok_or_else(|| self.refusal(holder, cause))
    }

    /// Links between nodes go before clients, however small those are. That holds only for a quarter of the pool, because anybody can
    /// pose as a node where there are no users.
    fn who_yields_to(&self, holder: &Holder) -> Option<Holder> {
        let links = self.connections.held_by(&Party::Nodes) + u64::from(holder.party == Party::Nodes);
        let spared = (links <= self.connections.total().div_ceil(4)).then_some(&Party::Nodes);
        if spared == Some(&holder.party) {
            return self.connections.largest_of(&self.connections.largest_party(spared)?.0);
        }
        self.connections.who_yields_to(holder, spared)
    }

    fn refusal(&self, Holder { party, .. }: &Holder, cause: &str) -> String {
        let count = self.connections.held_by(party);
        format!("the server takes no more connections of {party}, which has {count}: {cause}")
    }

    fn transfer(&self, holder: &Holder) {
        if let Some(Member { connection, unread, .. }) = self.state.lock().members.get_mut(&holder.connection) {
            connection.transfer(holder.clone());
            unread.transfer(holder.clone());
        }
    }

    fn set_unread(&self, connection: u64, units: u64) {
        let (mut state, mut closed) = (self.state.lock(), Vec::new());
        let Some(member) = state.members.get_mut(&connection) else { return };
        member.unread.resize(units);
        while self.unread_bytes() / 2 > self.limits.unread_bytes
            && let Some(largest) = self.unread.largest_party(None).and_then(|(it, _)| self.unread.largest_of(&it))
            && let Some(close) = state.remove_to_close(&largest)
        {
            closed.push((close, largest.party));
        }
        self.note_memory();
        drop(state);
        for (close, party) in closed {
            let limit = 2 * self.limits.unread_bytes;
            close(&format!("unread responses exceed the limit of {limit} bytes, and {party} has most of them"));
        }
    }

    fn unread_bytes(&self) -> usize {
        usize::try_from(self.unread.total()).map_or(usize::MAX, |units| units.saturating_mul(UNREAD_UNIT_BYTES))
    }

    /// Called under the lock.
    fn note_memory(&self) {
        let is_short = self.unread_bytes() >= self.limits.unread_bytes;
        // Every burst reads it, so it is written only when it changes.
        if self.is_short_of_memory.load(Ordering::Relaxed) != is_short {
            self.is_short_of_memory.store(is_short, Ordering::Relaxed);
        }
    }

    fn leave(&self, connection: u64) {
        let mut state = self.state.lock();
        state.members.remove(&connection);
        state.candidates.retain(|candidate| candidate.holder.connection != connection);
        state.closing.remove(&connection);
        self.note_memory();
        drop(state);
        self.changed.notify_waiters();
    }
}

fn replacement(cause: &str) -> String {
    format!("a smaller holder needs its place: {cause}")
}

impl State {
    fn remove_to_close(&mut self, holder: &Holder) -> Option<Close> {
        let member = self.members.remove(&holder.connection)?;
        self.closing.insert(holder.connection);
        Some(member.close)
    }

    /// Takes the oldest candidate of the address that has most, so that silent ones keep nobody else out.
    fn displace_candidate(&mut self, may_displace: impl FnOnce(&Candidate) -> bool) -> Option<Candidate> {
        let count = |address| self.candidates.iter().filter(|other| other.holder.address == address).count();
        let position =
            (0..self.candidates.len()).min_by_key(|at| Reverse(count(self.candidates[*at].holder.address)))?;
        let candidate = may_displace(&self.candidates[position]).then(|| self.candidates.remove(position))?;
        self.closing.insert(candidate.holder.connection);
        Some(candidate)
    }
}

impl fmt::Debug for ConnectionPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionPool").field("limits", &self.limits).finish_non_exhaustive()
    }
}
