//! The lines that share a lock, and the limits of how many are remembered.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasherDefault, Hasher};
use std::time::Duration;

use indexmap::IndexMap;
use rocketmq_codec::message::Sequence;

pub(super) const SHARDS: usize = 64;
/// Of all users. A line takes about 60 bytes.
const MAX_LINES: usize = 1024 * 1024 / SHARDS;
const MAX_LINES_OF_USER: usize = MAX_LINES / 4;
/// A user may have so many even if the others have filled the table.
const RESERVED_LINES_OF_USER: usize = 2_048 / SHARDS;
/// The oldest of so many lines makes room for a new one. Finding the oldest of all would take a pass, or a list.
const EVICTION_SAMPLES: usize = 16;
/// About as long as TCP goes on retransmitting an attempt.
const MAX_IDLE: Duration = Duration::from_secs(15 * 60);

/// The hashes that stand for a line and for its user.
#[derive(Debug, Clone, Copy)]
pub(super) struct Line {
    pub(super) user: u64,
    pub(super) id: u64,
}

impl Line {
    /// By bits from the middle, because a hash table goes by the lowest and the highest.
    pub(super) fn shard(self) -> usize {
        (self.id >> 32) as usize % SHARDS
    }
}

/// The last attempt of a line that was stored, or found to be a duplicate.
#[derive(Debug)]
pub(super) struct Last {
    pub(super) sequence: Sequence,
    pub(super) term: u32,
    pub(super) stored_at: Duration,
}

type Lines = IndexMap<u64, Last, Prehashed>;

#[derive(Debug, Default)]
pub(super) struct Shard {
    /// The sizes of the batches in flight bound it.
    claimed: HashSet<u64, Prehashed>,
    by_user: HashMap<u64, Lines, Prehashed>,
    line_count: usize,
}

impl Shard {
    /// Claims a line, if it is free and this attempt may be its next.
    pub(super) fn claim(&mut self, line: Line, sequence: Sequence, term: u32) -> bool {
        let last = self.by_user.get(&line.user).and_then(|lines| lines.get(&line.id));
        // A number of an earlier term still fences older ones, but does not prove that its message is in the log.
        if sequence.follows() && last.is_none_or(|last| last.term != term) {
            return false;
        }
        last.is_none_or(|last| sequence.may_come_after(last.sequence)) && self.claimed.insert(line.id)
    }

    pub(super) fn release(&mut self, line: Line) {
        self.claimed.remove(&line.id);
    }

    /// Without room for a new line, another one of the same user is forgotten.
    pub(super) fn remember(&mut self, line: Line, last: Last) {
        let lines = self.by_user.entry(line.user).or_default();
        if let Some(known) = lines.get_mut(&line.id) {
            *known = last;
            return;
        }
        let limit = if self.line_count < MAX_LINES { MAX_LINES_OF_USER } else { RESERVED_LINES_OF_USER };
        if lines.len() < limit {
            self.line_count += 1;
        } else {
            evict(lines, line.id as usize);
        }
        lines.insert(line.id, last);
    }

    pub(super) fn forget_idle(&mut self, now: Duration) {
        self.by_user.retain(|_, lines| {
            lines.retain(|_, last| now < last.stored_at + MAX_IDLE);
            lines.shrink_to(2 * lines.len());
            !lines.is_empty()
        });
        self.line_count = self.by_user.values().map(Lines::len).sum();
    }
}

fn evict(lines: &mut Lines, random: usize) {
    // Neighbors are of about the same age, so the samples are spread.
    let (first, step) = (random % lines.len(), lines.len() / EVICTION_SAMPLES);
    let samples = (0..EVICTION_SAMPLES).map(|sample| (first + sample * step) % lines.len());
    if let Some(oldest) = samples.min_by_key(|index| lines[*index].stored_at) {
        lines.swap_remove_index(oldest);
    }
}

/// For keys that are random hashes already.
pub(super) type Prehashed = BuildHasherDefault<IdentityHasher>;

#[derive(Debug, Default)]
pub(super) struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.first_chunk().copied().map_or(0, u64::from_ne_bytes);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(user: u64, index: usize) -> Line {
        Line { user, id: (user << 32 | index as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15) }
    }

    /// Stores in so many lines, a millisecond apart.
    fn fill(shard: &mut Shard, user: u64, count: usize) {
        let sequence = Sequence::of_series(i32::MIN).unwrap();
        for index in 0..count {
            shard.remember(
                line(user, index),
                Last { sequence, term: 0, stored_at: Duration::from_millis(index as u64) },
            );
        }
    }

    fn has(shard: &Shard, line: Line) -> bool {
        shard.by_user.get(&line.user).is_some_and(|lines| lines.contains_key(&line.id))
    }

    #[test]
    fn a_user_without_room_replaces_only_its_own_old_lines() {
        let (mut shard, many) = (Shard::default(), 2 * MAX_LINES_OF_USER);
        fill(&mut shard, 0, 100);
        for user in 1..=5 {
            fill(&mut shard, user, many);
            assert!((many - 10..many).all(|index| has(&shard, line(user, index))));
        }
        let counts = [0, 1, 5].map(|user| shard.by_user[&user].len());
        assert_eq!(counts, [100, MAX_LINES_OF_USER, RESERVED_LINES_OF_USER]);
        assert_eq!(shard.line_count, MAX_LINES + RESERVED_LINES_OF_USER);
    }

    #[test]
    fn an_idle_line_is_forgotten_and_frees_its_room() {
        let mut shard = Shard::default();
        fill(&mut shard, 0, 2);
        shard.forget_idle(MAX_IDLE);
        assert_eq!((has(&shard, line(0, 0)), has(&shard, line(0, 1)), shard.line_count), (false, true, 1));
    }
}
