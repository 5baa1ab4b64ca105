//! Keeps the submissions of one producer to one broker in order while some of them are being compressed.

use std::collections::VecDeque;

use parking_lot::{Mutex, MutexGuard};

type Submit = Box<dyn FnOnce() + Send>;

#[derive(Default)]
pub struct SendQueue(Mutex<Slots>);

#[derive(Default)]
struct Slots {
    /// `None` while it is prepared, and again while it is submitted, so that nothing overtakes it.
    slots: VecDeque<Option<Submit>>,
    /// The number of the first slot.
    first: u64,
}

impl SendQueue {
    /// Whether a submission can leave at once. Only JavaScript's thread reserves slots, so for it that stays true.
    pub fn is_empty(&self) -> bool {
        self.0.lock().slots.is_empty()
    }

    /// Returns the number of a slot that has to be [filled](Self::fill).
    pub fn reserve(&self) -> u64 {
        let mut queue = self.0.lock();
        let slot = queue.first + queue.slots.len() as u64;
        queue.slots.push_back(None);
        slot
    }

    /// Runs `submit` after those of all earlier slots: on this thread, or on the one that fills the last of them.
    pub fn fill(&self, slot: u64, submit: impl FnOnce() + Send + 'static) {
        let mut queue = self.0.lock();
        let index = (slot - queue.first) as usize;
        queue.slots[index] = Some(Box::new(submit));
        while let Some(submit) = queue.slots.front_mut().and_then(Option::take) {
            MutexGuard::unlocked(&mut queue, submit);
            queue.slots.pop_front();
            queue.first += 1;
        }
    }
}
