//! The open checkpoints in memory: about 65 bytes each, found by their key and by their due time. No I/O.
//!
//! Checkpoints that were written one after the other share a block. The block knows their earliest due time and their place in the revive
//! topic, so neither needs an index entry for each checkpoint.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::BuildHasher;
use std::num::NonZeroI64;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use rocketmq_env::Clock;
use smol_str::SmolStr;

use crate::clients::renewer::Renewer;

const BLOCK_CHECKPOINTS: usize = 128;
/// The memory for the reasons of failures. Beyond it, messages are retried without their reason.
const MAX_FAILURES_BYTES: usize = 64 * 1024 * 1024;

/// A queue that a group pops.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct SourceName {
    pub(crate) group: SmolStr,
    /// The topic that has the messages, which may be a retry topic.
    pub(crate) topic: SmolStr,
    pub(crate) queue_id: i32,
}

impl SourceName {
    pub(crate) fn new(group: &str, topic: &str, queue_id: i32) -> Self {
        Self { group: group.into(), topic: topic.into(), queue_id }
    }
}

/// What the checkpoints of one queue and group share.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) name: SourceName,
    /// Messages in flight.
    count: AtomicI64,
    /// Messages that the consumers of its group hold, from all sources.
    held_by_group: Arc<AtomicI64>,
}

/// Up to 32 messages that were popped together. Source, start offset and pop time are its key.
#[derive(Debug, Clone)]
pub(super) struct PopCheckpoint {
    pub(super) source: Arc<Source>,
    pub(super) start_offset: i64,
    pub(super) pop_time: i64,
    /// The uptime at which its messages are revived.
    pub(super) due_ms: i64,
    /// A bit for each message that is not acknowledged.
    pub(super) pending: u32,
    key_hash: u32,
    details: Option<Box<Details>>,
}

/// What only some checkpoints need.
#[derive(Debug, Clone, Default)]
struct Details {
    /// Each message's distance from the start offset; empty if they are consecutive.
    distances: Box<[i32]>,
    is_suspended: bool,
    has_failed: bool,
    timer_copy: Option<NonZeroI64>,
    failure: Option<Box<str>>,
    /// With the invisible time.
    renewer: Option<Box<(Renewer, i64)>>,
}

impl PopCheckpoint {
    /// Takes from 1 to 32 ascending offsets.
    pub(super) fn new(source: Arc<Source>, offsets: &[i64], pop_time: i64, due_ms: i64) -> Self {
        Self::starting_at(source, offsets[0], offsets, pop_time, due_ms)
    }

    /// Apache's checkpoints may start before their first message.
    pub(super) fn starting_at(
        source: Arc<Source>,
        start_offset: i64,
        offsets: &[i64],
        pop_time: i64,
        due_ms: i64,
    ) -> Self {
        let distances = offsets.iter().map(|offset| (offset - start_offset) as i32);
        let has_gaps = distances.clone().zip(0..).any(|(distance, index)| distance != index);
        let details = has_gaps.then(|| Box::new(Details { distances: distances.collect(), ..Details::default() }));
        Self { source, start_offset, pop_time, due_ms, pending: u32::MAX >> (32 - offsets.len()), key_hash: 0, details }
    }

    /// The revival of a suspended checkpoint does not count as a delivery attempt.
    pub(super) fn suspended(mut self, is_suspended: bool) -> Self {
        if is_suspended {
            self.details.get_or_insert_default().is_suspended = true;
        }
        self
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.details.as_ref().is_some_and(|details| details.is_suspended)
    }

    /// If the timer wheel holds a copy of it: when that is due, in milliseconds since the epoch.
    pub(super) fn timer_copy(&self) -> Option<i64> {
        self.details.as_ref()?.timer_copy.map(NonZeroI64::get)
    }

    pub(super) fn set_timer_copy(&mut self, due_ms: Option<i64>) {
        if self.timer_copy() != due_ms {
            self.details.get_or_insert_default().timer_copy = due_ms.and_then(NonZeroI64::new);
        }
    }

    /// The revived message carries the reason.
    pub(super) fn failed(mut self, has_failed: bool, reason: Option<&str>) -> Self {
        if has_failed {
            let details = self.details.get_or_insert_default();
            (details.has_failed, details.failure) = (true, reason.map(Into::into));
        }
        self
    }

    pub(super) fn has_failed(&self) -> bool {
        self.details.as_ref().is_some_and(|details| details.has_failed)
    }

    /// Whether a consumer works on its messages. Otherwise they only wait for their revival.
    pub(super) fn is_held(&self) -> bool {
        !self.has_failed() && !self.is_suspended()
    }

    /// Changes the counts of its source.
    fn count(&self, messages: i64) {
        let before = self.source.count.fetch_add(messages, Ordering::Relaxed);
        debug_assert!(before + messages >= 0, "a message leaves flight once: {self:?}");
        if self.is_held() {
            self.source.held_by_group.fetch_add(messages, Ordering::Relaxed);
        }
    }

    pub(super) fn renewed_by(mut self, renewer: Option<Renewer>, invisible_time: i64) -> Self {
        if let Some(renewer) = renewer {
            self.details.get_or_insert_default().renewer = Some(Box::new((renewer, invisible_time)));
        }
        self
    }

    /// See [`Renewer::time_left`].
    pub(super) fn time_to_renew(&self, connection_clock: &dyn Clock) -> Option<Duration> {
        let (renewer, invisible_time) = self.details.as_ref()?.renewer.as_deref()?;
        renewer.time_left(Duration::from_millis(invisible_time.unsigned_abs()), connection_clock)
    }

    pub(super) fn failure(&self) -> Option<&str> {
        self.details.as_ref()?.failure.as_deref()
    }

    pub(super) fn distance(&self, index: u32) -> i32 {
        let listed = self.details.as_ref().and_then(|details| details.distances.get(index as usize));
        listed.copied().unwrap_or(index.cast_signed())
    }

    /// The queue offsets of the messages with these bits.
    pub(super) fn offsets(&self, bits: u32) -> impl Iterator<Item = i64> {
        indexes(bits).map(|index| self.start_offset + i64::from(self.distance(index)))
    }

    /// The bits of the pending messages at these offsets.
    pub(super) fn pending_among(&self, offsets: impl Iterator<Item = i64>) -> u32 {
        let index_of =
            |offset| indexes(self.pending).find(|index| self.start_offset + i64::from(self.distance(*index)) == offset);
        offsets.filter_map(index_of).fold(0, |bits, index| bits | 1 << index)
    }
}

fn indexes(bits: u32) -> impl Iterator<Item = u32> {
    (bits.trailing_zeros()..u32::BITS - bits.leading_zeros()).filter(move |index| bits >> index & 1 == 1)
}

/// Where the record of a checkpoint is.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Place {
    /// Its queue of the revive topic.
    pub(super) revive_queue: usize,
    /// The record is at this offset or after it.
    pub(super) offset: i64,
    /// It was read from the topic, so Apache's broker may have left acks for it in the timer wheel.
    pub(super) is_replayed: bool,
}

#[derive(Debug, Default)]
struct Block {
    place: Place,
    /// None of its checkpoints is due before this.
    earliest_ms: i64,
    checkpoints: Vec<PopCheckpoint>,
    /// How many were ever added.
    added: usize,
}

/// All open checkpoints.
#[derive(Debug, Default)]
pub(super) struct InFlight {
    sources: HashMap<SourceName, Arc<Source>>,
    held_by_group: HashMap<SmolStr, Arc<AtomicI64>>,
    blocks: Vec<Block>,
    /// The blocks that are empty.
    free: Vec<u32>,
    /// The block that takes new checkpoints, by revive queue and whether they are replayed.
    filling: HashMap<(usize, bool), u32>,
    /// Key hash and block of every checkpoint. A tree never stalls a pop to rehash.
    index: BTreeSet<(u32, u32)>,
    len: usize,
    failures_bytes: usize,
    /// The keys of closed checkpoints whose copy is still in the timer wheel. It must not open them again.
    awaited_copies: HashSet<(SourceName, i64, i64)>,
}

impl InFlight {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn has_room_for_failures(&self) -> bool {
        self.failures_bytes < MAX_FAILURES_BYTES
    }

    /// Messages in flight of one source.
    pub(super) fn count(&self, name: &SourceName) -> i64 {
        self.sources.get(name).map_or(0, |source| source.count.load(Ordering::Relaxed))
    }

    /// Messages that the consumers of a group hold.
    pub(super) fn held_by(&self, group: &str) -> i64 {
        self.held_by_group.get(group).map_or(0, |held| held.load(Ordering::Relaxed))
    }

    /// The latest checkpoint in which the message at an offset is pending. It looks at all of them.
    pub(super) fn with_message(&self, name: &SourceName, offset: i64) -> Option<&PopCheckpoint> {
        let source = self.sources.get(name).filter(|source| source.count.load(Ordering::Relaxed) > 0)?;
        self.iter()
            .filter(|open| Arc::ptr_eq(&open.source, source) && open.offsets(open.pending).any(|other| other == offset))
            .max_by_key(|open| open.pop_time)
    }

    pub(super) fn source(&mut self, name: &SourceName) -> Arc<Source> {
        let create = || {
            let held_by_group = Arc::clone(self.held_by_group.entry(name.group.clone()).or_default());
            Arc::new(Source { name: name.clone(), count: AtomicI64::new(0), held_by_group })
        };
        Arc::clone(self.sources.entry(name.clone()).or_insert_with(create))
    }

    /// Frees the sources without a checkpoint. The next pop of one adds it again.
    pub(super) fn forget_unused_sources(&mut self) {
        self.sources.retain(|_, source| Arc::strong_count(source) > 1);
        self.held_by_group.retain(|_, held| Arc::strong_count(held) > 1);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &PopCheckpoint> {
        self.blocks.iter().flat_map(|block| &block.checkpoints)
    }

    fn key_hash(&self, source: &Arc<Source>, start_offset: i64, pop_time: i64) -> u32 {
        self.sources.hasher().hash_one((Arc::as_ptr(source), start_offset, pop_time)) as u32
    }

    /// The block of a checkpoint, and its index there.
    fn locate(&self, name: &SourceName, start_offset: i64, pop_time: i64) -> Option<(u32, usize)> {
        let source = self.sources.get(name)?;
        let hash = self.key_hash(source, start_offset, pop_time);
        let has_key = |other: &PopCheckpoint| {
            (other.start_offset, other.pop_time) == (start_offset, pop_time) && Arc::ptr_eq(&other.source, source)
        };
        self.index
            .range((hash, 0)..=(hash, u32::MAX))
            .find_map(|(_, id)| Some((*id, self.blocks[*id as usize].checkpoints.iter().position(has_key)?)))
    }

    /// An open checkpoint with its revive queue.
    pub(super) fn find(&self, name: &SourceName, start_offset: i64, pop_time: i64) -> Option<(usize, &PopCheckpoint)> {
        let (id, at) = self.locate(name, start_offset, pop_time)?;
        let block = &self.blocks[id as usize];
        Some((block.place.revive_queue, &block.checkpoints[at]))
    }

    /// Adds a checkpoint whose key is not in use. Its place is not before that of the revive queue's previous one.
    pub(super) fn insert(&mut self, place: Place, mut checkpoint: PopCheckpoint) {
        debug_assert!(self.locate(&checkpoint.source.name, checkpoint.start_offset, checkpoint.pop_time).is_none());
        debug_assert_ne!(checkpoint.pending, 0, "an open checkpoint has a message");
        let key = (place.revive_queue, place.is_replayed);
        let id = match self.filling.get(&key) {
            Some(id) if self.blocks[*id as usize].added < BLOCK_CHECKPOINTS => *id,
            _ => {
                let id = self.free.pop().unwrap_or_else(|| {
                    self.blocks.push(Block::default());
                    self.blocks.len() as u32 - 1
                });
                self.blocks[id as usize] = Block { place, earliest_ms: i64::MAX, ..Block::default() };
                self.filling.insert(key, id);
                id
            }
        };
        checkpoint.key_hash = self.key_hash(&checkpoint.source, checkpoint.start_offset, checkpoint.pop_time);
        checkpoint.count(checkpoint.pending.count_ones().into());
        self.index.insert((checkpoint.key_hash, id));
        self.failures_bytes += checkpoint.failure().map_or(0, str::len);
        let block = &mut self.blocks[id as usize];
        block.earliest_ms = block.earliest_ms.min(checkpoint.due_ms);
        block.checkpoints.push(checkpoint);
        block.added += 1;
        self.len += 1;
    }

    /// Ends the messages with these bits, and removes the checkpoint when none is left.
    pub(super) fn end(&mut self, name: &SourceName, start_offset: i64, pop_time: i64, bits: u32) {
        let Some((id, at)) = self.locate(name, start_offset, pop_time) else { return };
        let Block { checkpoints, place, .. } = &mut self.blocks[id as usize];
        let checkpoint = &mut checkpoints[at];
        checkpoint.count(-i64::from((checkpoint.pending & bits).count_ones()));
        checkpoint.pending &= !bits;
        if checkpoint.pending != 0 {
            return;
        }
        self.failures_bytes -= checkpoint.failure().map_or(0, str::len);
        if checkpoint.timer_copy().is_some() {
            self.awaited_copies.insert((name.clone(), start_offset, pop_time));
        }
        let hash = checkpoints.remove(at).key_hash;
        self.len -= 1;
        if checkpoints.iter().all(|other| other.key_hash != hash) {
            self.index.remove(&(hash, id));
        }
        if checkpoints.len() * 2 < checkpoints.capacity() {
            checkpoints.shrink_to_fit();
        }
        if checkpoints.is_empty() {
            self.free.push(id);
            let key = (place.revive_queue, place.is_replayed);
            if self.filling.get(&key) == Some(&id) {
                self.filling.remove(&key);
            }
        }
    }

    fn used_blocks(&self) -> impl Iterator<Item = &Block> {
        self.blocks.iter().filter(|block| !block.checkpoints.is_empty())
    }

    /// No checkpoint of this kind is due before the returned uptime.
    pub(super) fn earliest_ms(&self, is_replayed: bool) -> i64 {
        let blocks = self.used_blocks().filter(|block| block.place.is_replayed == is_replayed);
        blocks.map(|block| block.earliest_ms).min().unwrap_or(i64::MAX)
    }

    /// Copies of about `limit` due checkpoints, earliest first. `until_ms` gets whether a checkpoint is replayed.
    pub(super) fn due(&mut self, until_ms: impl Fn(bool) -> i64, limit: usize) -> Vec<PopCheckpoint> {
        let is_due = |block: &&mut Block| {
            !block.checkpoints.is_empty() && block.earliest_ms <= until_ms(block.place.is_replayed)
        };
        let mut blocks: Vec<_> = self.blocks.iter_mut().filter(is_due).collect();
        blocks.sort_unstable_by_key(|block| (block.earliest_ms, block.place.offset));
        let mut due = Vec::new();
        for block in blocks {
            if due.len() >= limit {
                break;
            }
            let until_ms = until_ms(block.place.is_replayed);
            due.extend(block.checkpoints.iter().filter(|checkpoint| checkpoint.due_ms <= until_ms).cloned());
            block.earliest_ms = block.checkpoints.iter().map(|checkpoint| checkpoint.due_ms).min().unwrap_or(i64::MAX);
        }
        due.sort_by_key(|checkpoint| checkpoint.due_ms);
        due
    }

    /// Notes that the copy of a checkpoint has left the timer wheel; false if the checkpoint is not known.
    pub(super) fn copy_arrived(&mut self, name: &SourceName, start_offset: i64, pop_time: i64) -> bool {
        let was_awaited = self.awaited_copies.remove(&(name.clone(), start_offset, pop_time));
        let place = self.locate(name, start_offset, pop_time);
        place.map(|(id, at)| self.blocks[id as usize].checkpoints[at].set_timer_copy(None)).is_some() || was_awaited
    }

    /// Changes when a checkpoint is due.
    pub(super) fn reschedule(&mut self, checkpoint: &PopCheckpoint, due_ms: i64) {
        if let Some((id, at)) = self.locate(&checkpoint.source.name, checkpoint.start_offset, checkpoint.pop_time) {
            let block = &mut self.blocks[id as usize];
            block.checkpoints[at].due_ms = due_ms;
            block.earliest_ms = block.earliest_ms.min(due_ms);
        }
    }

    /// Lets a checkpoint be revived when it is due, even if its consumer has time left.
    pub(super) fn forget_renewer(&mut self, checkpoint: &PopCheckpoint) {
        if let Some((id, at)) = self.locate(&checkpoint.source.name, checkpoint.start_offset, checkpoint.pop_time)
            && let Some(details) = &mut self.blocks[id as usize].checkpoints[at].details
        {
            details.renewer = None;
        }
    }

    /// Lowers each revive queue's offset to that from which a replay finds all its open checkpoints.
    pub(super) fn lower_to_oldest(&self, offsets: &mut [i64]) {
        for Block { place, .. } in self.used_blocks() {
            offsets[place.revive_queue] = offsets[place.revive_queue].min(place.offset);
        }
    }

    /// Copies of about `limit` checkpoints of a revive queue that may lie before `offset`. What is inserted next gets a
    /// new block.
    pub(super) fn before(&mut self, revive_queue: usize, offset: i64, limit: usize) -> Vec<PopCheckpoint> {
        self.filling.retain(|(filled, _), _| *filled != revive_queue);
        let blocks =
            self.used_blocks().filter(|block| block.place.revive_queue == revive_queue && block.place.offset < offset);
        blocks.flat_map(|block| &block.checkpoints).take(limit).cloned().collect()
    }

    /// Frees what no checkpoint uses.
    pub(super) fn shrink(&mut self) {
        if self.len == 0 {
            debug_assert!(self.index.is_empty() && self.failures_bytes == 0 && self.free.len() == self.blocks.len());
            debug_assert!(self.held_by_group.values().all(|held| held.load(Ordering::Relaxed) == 0));
            self.awaited_copies.shrink_to_fit();
            *self = Self { awaited_copies: std::mem::take(&mut self.awaited_copies), ..Self::default() };
        }
        self.sources.retain(|_, source| Arc::strong_count(source) > 1);
        self.held_by_group.retain(|_, held| Arc::strong_count(held) > 1);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_checkpoint_takes_48_bytes() {
        assert!(size_of::<PopCheckpoint>() <= 48);
    }

    #[test]
    fn random_pops_and_acks_agree_with_a_plain_map() {
        let (mut in_flight, name) = (InFlight::default(), SourceName::new("G", "T", 0));
        // Start offset to pending offsets and due time.
        let mut model: BTreeMap<i64, (BTreeSet<i64>, i64)> = BTreeMap::new();
        let mut seed = 7_u64;
        let mut random = |below: i64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33).cast_signed() % below
        };
        for step in 0..20_000 {
            if random(3) == 0 {
                let gap = 1 + random(2);
                let offsets: Vec<i64> = (0..=random(4)).map(|index| step * 10 + index * gap).collect();
                let checkpoint = PopCheckpoint::new(in_flight.source(&name), &offsets, 5, random(1_000));
                model.insert(offsets[0], (offsets.iter().copied().collect(), checkpoint.due_ms));
                in_flight
                    .insert(Place { revive_queue: random(2) as usize, offset: step, is_replayed: false }, checkpoint);
            } else if let Some((&start, (pending, _))) = model.range_mut(random(step * 10 + 1)..).next() {
                let offset = start + random(5);
                let bits = in_flight.find(&name, start, 5).unwrap().1.pending_among([offset].into_iter());
                assert_eq!(bits != 0, pending.remove(&offset));
                in_flight.end(&name, start, 5, bits);
                if pending.is_empty() {
                    model.remove(&start);
                    assert!(in_flight.find(&name, start, 5).is_none());
                }
            }
        }
        assert_eq!(in_flight.len(), model.len());
        assert_eq!(in_flight.count(&name), model.values().map(|(pending, _)| pending.len() as i64).sum::<i64>());
        let due = in_flight.due(|_| 500, usize::MAX);
        let due: BTreeSet<i64> = due.iter().flat_map(|checkpoint| checkpoint.offsets(checkpoint.pending)).collect();
        let expected = model.values().filter(|(_, due_ms)| *due_ms <= 500).flat_map(|(pending, _)| pending);
        assert!(due.iter().eq(expected));
    }
}
