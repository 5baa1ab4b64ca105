//! The requests of a channel of which no byte has left.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::terms::{Subqueue, Timing};

/// The place of a request in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    pub(super) subqueue: Subqueue,
    number: u64,
}

pub(super) struct Queued<R> {
    pub request: R,
    pub timing: Timing,
    pub content: Content,
}

/// The bytes from which the frames of a request are made.
pub(super) enum Content {
    Copied(Vec<u8>),
    /// They are not ready yet, so its subqueue waits.
    Held,
    /// In a buffer that the handler wants back.
    Released(Vec<u8>),
}

impl Content {
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Copied(bytes) | Self::Released(bytes) => bytes,
            Self::Held => &[],
        }
    }

    pub fn is_held(&self) -> bool {
        matches!(self, Self::Held)
    }
}

impl<R> Queued<R> {
    fn footprint(&self) -> usize {
        size_of::<Self>() + self.content.bytes().len()
    }

    pub fn expects_response(&self) -> bool {
        self.timing.terms.timeout.is_some()
    }
}

pub(super) struct Queue<R> {
    /// Subqueue by subqueue, oldest first.
    requests: BTreeMap<Ticket, Queued<R>>,
    by_key: HashMap<u32, Ticket>,
    next_number: u64,
    control_bytes: usize,
    bulk_bytes: usize,
    /// Of all channels.
    pending_requests: Arc<AtomicUsize>,
}

impl<R> Queue<R> {
    pub fn new(pending_requests: Arc<AtomicUsize>) -> Self {
        let (requests, by_key) = Default::default();
        Self { requests, by_key, next_number: 0, control_bytes: 0, bulk_bytes: 0, pending_requests }
    }

    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// The bytes that leave before a new request of this subqueue.
    pub fn bytes_before(&self, subqueue: Subqueue) -> usize {
        self.control_bytes + if subqueue == Subqueue::Control { 0 } else { self.bulk_bytes }
    }

    /// Whether a new request of this subqueue would be the next to leave.
    pub fn is_clear_for(&self, subqueue: Subqueue) -> bool {
        let is_in_the_way = |(ticket, first): (&Ticket, &Queued<R>)| {
            ticket.subqueue == subqueue || (subqueue != Subqueue::Control && !first.content.is_held())
        };
        !self.first_of_each_subqueue().any(is_in_the_way)
    }

    /// The request whose turn it is.
    pub fn next(&self) -> Option<Ticket> {
        let ready = self.first_of_each_subqueue().filter(|(_, first)| !first.content.is_held());
        ready.map(|(ticket, _)| *ticket).min_by_key(|ticket| (ticket.subqueue != Subqueue::Control, ticket.number))
    }

    fn first_of_each_subqueue(&self) -> impl Iterator<Item = (&Ticket, &Queued<R>)> {
        std::iter::successors(self.requests.first_key_value(), |(ticket, _)| {
            self.requests.range(Ticket { subqueue: ticket.subqueue, number: u64::MAX }..).next()
        })
    }

    pub fn push(&mut self, queued: Queued<R>) -> Ticket {
        let ticket = Ticket { subqueue: queued.timing.terms.subqueue, number: self.next_number };
        self.next_number += 1;
        self.insert(ticket, queued);
        ticket
    }

    pub fn insert(&mut self, ticket: Ticket, queued: Queued<R>) {
        *self.bytes_of(ticket.subqueue) += queued.footprint();
        self.pending_requests.fetch_add(queued.expects_response().into(), Ordering::Relaxed);
        if let Some(key) = queued.timing.terms.key {
            self.by_key.insert(key, ticket);
        }
        self.requests.insert(ticket, queued);
    }

    pub fn remove(&mut self, ticket: Ticket) -> Option<Queued<R>> {
        let queued = self.requests.remove(&ticket)?;
        *self.bytes_of(ticket.subqueue) -= queued.footprint();
        self.pending_requests.fetch_sub(queued.expects_response().into(), Ordering::Relaxed);
        if let Some(key) = queued.timing.terms.key {
            self.by_key.remove(&key);
        }
        Some(queued)
    }

    fn bytes_of(&mut self, subqueue: Subqueue) -> &mut usize {
        if subqueue == Subqueue::Control { &mut self.control_bytes } else { &mut self.bulk_bytes }
    }

    pub fn remove_if(&mut self, is_meant: impl Fn(&Queued<R>) -> bool) -> Vec<Queued<R>> {
        let meant = self.requests.iter().filter(|(_, queued)| is_meant(queued));
        let tickets: Vec<_> = meant.map(|(ticket, _)| *ticket).collect();
        tickets.into_iter().filter_map(|ticket| self.remove(ticket)).collect()
    }

    pub fn contains(&self, ticket: Ticket) -> bool {
        self.requests.contains_key(&ticket)
    }

    pub fn find(&mut self, key: u32) -> Option<(Ticket, &mut R)> {
        let ticket = *self.by_key.get(&key)?;
        Some((ticket, &mut self.requests.get_mut(&ticket)?.request))
    }

    /// Notes that the requests from `ticket` up to the next held one of its subqueue have waited for that ticket until
    /// now.
    pub fn note_ready(&mut self, ticket: Ticket, now_ms: u64) {
        let rest = self.requests.range_mut(ticket..Ticket { number: u64::MAX, ..ticket });
        for (_, queued) in rest.take_while(|(_, queued)| !queued.content.is_held()) {
            queued.timing.note_held_until(now_ms);
        }
    }

    /// The timing of each request, and whether it is held or behind one that is.
    pub fn timings(&mut self) -> impl Iterator<Item = (Ticket, &mut Timing, bool)> {
        let mut held_subqueue = None;
        self.requests.iter_mut().map(move |(ticket, queued)| {
            if queued.content.is_held() {
                held_subqueue = Some(ticket.subqueue);
            }
            (*ticket, &mut queued.timing, held_subqueue == Some(ticket.subqueue))
        })
    }
}
