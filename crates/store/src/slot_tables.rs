//! Compact per-queue state for the put path, in contiguous tables indexed by slot.
//!
//! With 40,000 queues each access to a queue is a cache miss that costs half as much as a put. So a put only takes the
//! next offset here, and its unit is appended later, in a prefetched batch ([`dispatch`](crate::dispatch)).

use std::sync::Arc;
use std::sync::atomic::{AtomicPtr, Ordering};

use rocketmq_env::prefetch;

use crate::queue::Queue;
use crate::slot::Slot;
use crate::unit::UNIT_BYTES;

/// Queues by their slots.
#[derive(Debug, Default)]
pub(crate) struct Slots {
    entries: Vec<Entry>,
    hint: Arc<TableHint>,
    vacant: Vec<u32>,
    last_generation: u32,
}

/// The address of a slot table, for prefetching by threads that do not hold its lock.
#[derive(Debug, Default)]
pub(crate) struct TableHint(AtomicPtr<u8>);

impl TableHint {
    fn set<T>(&self, table: &mut [T]) {
        self.0.store(table.as_mut_ptr().cast(), Ordering::Relaxed);
    }

    fn prefetch<T>(&self, slot: Slot) {
        prefetch(self.0.load(Ordering::Relaxed).wrapping_add(slot.index as usize * size_of::<T>()));
    }
}

/// Addresses of the tables that a put uses.
#[derive(Debug)]
pub(crate) struct Hints {
    pub(crate) offsets: Arc<TableHint>,
    pub(crate) entries: Arc<TableHint>,
}

impl Hints {
    /// Prefetches a slot's entries before a put.
    pub(crate) fn prefetch(&self, slot: Slot) {
        self.offsets.prefetch::<NextOffset>(slot);
        self.entries.prefetch::<Entry>(slot);
    }
}

#[derive(Debug, Default)]
struct Entry {
    queue: Option<Arc<Queue>>,
    /// Last known address of the queue's next unit; a prefetch hint.
    tail_end: AtomicPtr<u8>,
}

impl Slots {
    /// Gives the queue a slot.
    pub(crate) fn add(&mut self, queue: Queue) -> Arc<Queue> {
        self.last_generation += 1;
        let index = self.vacant.pop().unwrap_or_else(|| {
            self.entries.push(Entry::default());
            self.hint.set(&mut self.entries);
            u32::try_from(self.entries.len() - 1).unwrap_or(u32::MAX)
        });
        let queue = Arc::new(queue.at(Slot { index, generation: self.last_generation }));
        if let Some(entry) = self.entries.get_mut(index as usize) {
            entry.queue = Some(Arc::clone(&queue));
        }
        queue
    }

    /// All queues.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Queue>> {
        self.entries.iter().filter_map(|entry| entry.queue.as_ref())
    }

    /// The queue of a slot that was not vacated.
    pub(crate) fn get(&self, slot: Slot) -> Option<&Arc<Queue>> {
        self.entries.get(slot.index as usize)?.queue.as_ref()
    }

    /// Prefetches the queue before a unit is appended.
    pub(crate) fn prefetch(&self, slot: Slot) {
        let Some(entry) = self.entries.get(slot.index as usize) else { return };
        let Some(queue) = &entry.queue else { return };
        queue.prefetch();
        // A unit may span two cache lines.
        let tail_end = entry.tail_end.load(Ordering::Relaxed);
        prefetch(tail_end);
        prefetch(tail_end.wrapping_add(UNIT_BYTES - 1));
    }

    /// Notes where the next unit of the queue will be written.
    pub(crate) fn note_tail_end(&self, slot: Slot, tail_end: *mut u8) {
        if let Some(entry) = self.entries.get(slot.index as usize) {
            entry.tail_end.store(tail_end, Ordering::Relaxed);
        }
    }

    pub(crate) fn hint(&self) -> Arc<TableHint> {
        Arc::clone(&self.hint)
    }

    /// Frees a queue's slot for reuse. The queue must have no undispatched messages.
    pub(crate) fn vacate(&mut self, slot: Slot) {
        if self.entries.get_mut(slot.index as usize).and_then(|entry| entry.queue.take()).is_some() {
            self.vacant.push(slot.index);
        }
    }
}

/// The offset that the next message of each queue gets; changes under the append lock only.
#[derive(Debug, Default)]
pub(crate) struct NextOffsets {
    table: Vec<NextOffset>,
    hint: Arc<TableHint>,
}

#[derive(Debug, Clone, Copy, Default)]
struct NextOffset {
    value: i64,
    generation: u32,
    is_closed: bool,
}

impl NextOffsets {
    /// The next offsets of the queues found at startup.
    pub(crate) fn of_all(slots: &Slots) -> Self {
        let mut offsets = Self::default();
        slots.all().for_each(|queue| offsets.set(queue.slot(), queue.max_offset()));
        offsets
    }

    /// `None` for a slot that another queue has now. The first offset of a queue that is new is 0.
    fn of(&mut self, slot: Slot) -> Option<&mut NextOffset> {
        let index = slot.index as usize;
        if index >= self.table.len() {
            self.table.resize(index + 1, NextOffset::default());
            self.hint.set(&mut self.table);
        }
        let next = self.table.get_mut(index)?;
        if next.generation < slot.generation {
            *next = NextOffset { generation: slot.generation, ..NextOffset::default() };
        }
        (next.generation == slot.generation).then_some(next)
    }

    pub(crate) fn hint(&self) -> Arc<TableHint> {
        Arc::clone(&self.hint)
    }

    /// Whether the queue takes messages: its topic was not deleted.
    pub(crate) fn is_open(&mut self, slot: Slot) -> bool {
        self.of(slot).is_some_and(|next| !next.is_closed)
    }

    /// What the next message gets.
    pub(crate) fn next(&mut self, slot: Slot) -> i64 {
        self.of(slot).map_or(0, |next| next.value)
    }

    /// Takes the next offset of an open queue.
    pub(crate) fn take(&mut self, slot: Slot) -> i64 {
        let Some(next) = self.of(slot) else { return 0 };
        next.value += 1;
        next.value - 1
    }

    /// Sets the next offset, to roll back one that was taken.
    pub(crate) fn set(&mut self, slot: Slot, offset: i64) {
        if let Some(next) = self.of(slot) {
            next.value = offset;
        }
    }

    /// Closes the queue to puts, or reopens it.
    pub(crate) fn set_closed(&mut self, slot: Slot, is_closed: bool) {
        if let Some(next) = self.of(slot) {
            next.is_closed = is_closed;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slot(index: u32, generation: u32) -> Slot {
        Slot { index, generation }
    }

    #[test]
    fn a_slot_given_to_another_queue_starts_at_0_and_takes_nothing_for_the_one_before() {
        let mut offsets = NextOffsets::default();
        offsets.set(slot(3, 7), 41);
        assert_eq!((offsets.take(slot(3, 7)), offsets.take(slot(3, 7)), offsets.next(slot(3, 7))), (41, 42, 43));
        offsets.set_closed(slot(3, 7), true);
        assert!(!offsets.is_open(slot(3, 7)));
        assert!(offsets.is_open(slot(3, 9)));
        assert_eq!(offsets.take(slot(3, 9)), 0);
        assert!(!offsets.is_open(slot(3, 7)));
        offsets.set_closed(slot(3, 7), false);
        assert!(!offsets.is_open(slot(3, 7)));
        assert_eq!(offsets.next(slot(3, 9)), 1);
    }

    #[test]
    fn a_deletion_that_failed_gives_the_queue_back_as_it_was() {
        let mut offsets = NextOffsets::default();
        offsets.set(slot(0, 1), 5);
        offsets.set_closed(slot(0, 1), true);
        offsets.set_closed(slot(0, 1), false);
        assert!(offsets.is_open(slot(0, 1)));
        assert_eq!(offsets.take(slot(0, 1)), 5);
        offsets.set(slot(0, 1), 5);
        assert_eq!(offsets.next(slot(0, 1)), 5);
    }
}
