//! Keeps the order of a producer's numbered attempts, whichever connections deliver them.
//!
//! A *line* is what one producer of one user sends to one queue. A batch *claims* a line with the first attempt that it
//! accepts for it, and until the batch is stored or given up, the attempts of other batches are out of sequence. So the
//! check is atomic with the append although no lock is held in between, while the batch may wait in a lane.

mod shard;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::{Mutex, MutexGuard};
use rocketmq_codec::message::Sequence;
use rocketmq_env::Clock;

use self::shard::{Last, Line, Prehashed, SHARDS, Shard};

/// Who has numbered an attempt, and its number.
#[derive(Debug, Clone, Copy)]
pub struct Numbered<'a> {
    /// `None` for a client that has not authenticated. Its address would not do, because a reconnect may change that.
    pub user: Option<&'a str>,
    /// The id that the producer has chosen.
    pub producer_id: &'a str,
    /// The number.
    pub sequence: Sequence,
}

/// The last stored number of each line.
#[derive(Debug)]
pub(crate) struct Sequences {
    clock: Arc<dyn Clock>,
    /// Its key is secret, so no client can make two lines collide.
    hasher: RandomState,
    term: AtomicU32,
    shards: [Mutex<Shard>; SHARDS],
}

impl Sequences {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        let shards = std::array::from_fn(|_| Mutex::default());
        Self { clock, hasher: RandomState::new(), term: AtomicU32::new(0), shards }
    }

    /// How often the broker has stopped writing. What it stored in an earlier term may have been truncated since.
    pub(crate) fn term(&self) -> u32 {
        self.term.load(Ordering::Acquire)
    }

    pub(crate) fn end_term(&self) {
        self.term.fetch_add(1, Ordering::AcqRel);
    }

    pub(crate) fn forget_idle(&self) {
        let now = self.clock.uptime();
        for shard in &self.shards {
            shard.lock().forget_idle(now);
        }
    }

    fn shard(&self, line: Line) -> MutexGuard<'_, Shard> {
        self.shards[line.shard()].lock()
    }
}

/// The lines that one batch has claimed. Dropping it releases them.
#[derive(Debug)]
pub(crate) struct Claims {
    sequences: Arc<Sequences>,
    /// That of the first claim.
    term: u32,
    /// By the id of the line, with the last attempt that the batch has for it.
    lines: HashMap<u64, (Line, Sequence), Prehashed>,
}

impl Claims {
    pub(crate) fn new(sequences: &Arc<Sequences>) -> Self {
        Self { sequences: Arc::clone(sequences), term: 0, lines: HashMap::default() }
    }

    /// The term in which the batch has to be stored, if it has a numbered attempt.
    pub(crate) fn term(&self) -> Option<u32> {
        (!self.lines.is_empty()).then_some(self.term)
    }

    /// Whether an attempt is in sequence. If so, the batch has to keep it.
    pub(crate) fn accept(&mut self, numbered: Numbered<'_>, topic: &str, queue_id: i32) -> bool {
        let Numbered { user, producer_id, sequence } = numbered;
        let sequences = &*self.sequences;
        if self.lines.is_empty() {
            self.term = sequences.term();
        }
        let id = sequences.hasher.hash_one((user, producer_id, topic, queue_id));
        match self.lines.entry(id) {
            Entry::Occupied(claimed) => {
                let (_, last) = claimed.into_mut();
                if !sequence.may_come_after(*last) {
                    return false;
                }
                *last = sequence;
            }
            Entry::Vacant(unclaimed) => {
                let line = Line { user: sequences.hasher.hash_one(user), id };
                if !sequences.shard(line).claim(line, sequence, self.term) {
                    return false;
                }
                unclaimed.insert((line, sequence));
            }
        }
        true
    }

    /// Lets the numbers of a stored batch count, and releases its lines.
    pub(crate) fn commit(&mut self) {
        let Some(term) = self.term() else { return };
        let stored_at = self.sequences.clock.uptime();
        for (_, (line, sequence)) in self.lines.drain() {
            let mut shard = self.sequences.shard(line);
            shard.remember(line, Last { sequence, term, stored_at });
            shard.release(line);
        }
    }
}

impl Drop for Claims {
    fn drop(&mut self) {
        for (line, _) in self.lines.values() {
            self.sequences.shard(*line).release(*line);
        }
    }
}

#[cfg(test)]
mod tests {
    use rocketmq_env::VirtualClock;

    use super::*;

    const FOLLOWS: i32 = 1 << 30;

    fn batches<const N: usize>() -> [Claims; N] {
        let sequences = Arc::new(Sequences::new(Arc::new(VirtualClock::new(0))));
        std::array::from_fn(|_| Claims::new(&sequences))
    }

    fn accept(batch: &mut Claims, user: &str, bits: i32) -> bool {
        let sequence = Sequence::of_series(i32::MIN | bits).unwrap();
        batch.accept(Numbered { user: Some(user), producer_id: "p", sequence }, "T", 0)
    }

    #[test]
    fn no_attempt_passes_a_batch_that_waits_to_be_stored() {
        let [mut waiting, mut other] = batches();
        assert!(accept(&mut waiting, "ann", 1));
        assert!(!accept(&mut other, "ann", 2));
        waiting.commit();
        assert!(accept(&mut other, "ann", FOLLOWS | 2));
    }

    #[test]
    fn a_batch_that_is_given_up_frees_its_lines_and_its_numbers_do_not_count() {
        let [mut failed, mut other] = batches();
        assert!(accept(&mut failed, "ann", 1));
        drop(failed);
        assert!(!accept(&mut other, "ann", FOLLOWS | 2));
        assert!(accept(&mut other, "ann", 1));
    }

    #[test]
    fn two_users_with_one_producer_id_have_their_own_numbers() {
        let [mut first, mut second] = batches();
        assert!(accept(&mut first, "ann", 1) && accept(&mut second, "bob", 9));
        first.commit();
        second.commit();
        assert!(accept(&mut first, "ann", FOLLOWS | 2));
    }
}
