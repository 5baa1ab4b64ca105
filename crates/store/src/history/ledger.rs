//! The store's part of the ledger: how many bytes a topic has in the log and the archive.
//!
//! A topic that is asked about often has an exact tally, which is kept up to date from what has changed. The entries of
//! removed messages may be gone by the time that is noticed. So the sum is kept for each block of a queue's offsets,
//! and a removal recounts only the blocks that it has touched. What no tally covers is estimated from samples, because
//! a full disk cannot wait until all entries of all topics are read.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::ops::{AddAssign, Range, SubAssign};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::History;
use crate::StoreError;
use crate::get::Boundary;
use crate::queue::Queue;
use crate::unit::QueueEntry;

const BLOCK_MESSAGES: i64 = 512;

/// Without a tally, a size is exact up to this many messages in a queue, and estimated from that many above.
const SAMPLES: i64 = 16;
const SAMPLE_MESSAGES: i64 = 64;

/// Entries of each queue that a merge of a topic's queues reads at a time.
const MERGE_ENTRIES: usize = 64;

/// The bytes of a topic's records, by where they are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TopicSize {
    /// In the commit log.
    pub live: u64,
    /// Only in the archive.
    pub archived: u64,
}

impl TopicSize {
    /// Both together.
    pub fn total(self) -> u64 {
        self.live + self.archived
    }

    fn of(entry: &QueueEntry, log_start: i64) -> Self {
        let bytes = entry.size.unsigned_abs().into();
        if entry.physical_offset < log_start {
            Self { live: 0, archived: bytes }
        } else {
            Self { live: bytes, archived: 0 }
        }
    }
}

impl AddAssign for TopicSize {
    fn add_assign(&mut self, other: Self) {
        self.live += other.live;
        self.archived += other.archived;
    }
}

impl SubAssign for TopicSize {
    fn sub_assign(&mut self, other: Self) {
        self.live -= other.live;
        self.archived -= other.archived;
    }
}

/// Some readable messages of a queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct Amount {
    pub(super) messages: i64,
    pub(super) bytes: u64,
}

/// By queue id.
type Tallies = HashMap<i32, Tally>;

/// The topics with a tally. Each has its own lock, so that the first count of a large one holds up nothing else.
#[derive(Debug, Default)]
pub(crate) struct Ledger(Mutex<HashMap<String, Arc<Mutex<Tallies>>>>);

impl Ledger {
    /// The next request counts the topic from its start.
    pub(crate) fn forget(&self, topic: &str) {
        self.0.lock().remove(topic);
    }

    pub(super) fn forget_all(&self) {
        self.0.lock().clear();
    }

    /// The whole blocks among some offsets that a current tally has, and their bytes.
    fn tallied(&self, queue: &Queue, offsets: &Range<i64>, log_start: i64) -> Option<(Range<i64>, u64)> {
        let tallies = Arc::clone(self.0.lock().get(queue.topic())?);
        let tallies = tallies.try_lock()?;
        let tally = tallies.get(&queue.queue_id())?;
        let first = block_start(offsets.start.max(tally.offsets.start) + BLOCK_MESSAGES - 1);
        let whole = first..block_start(offsets.end.min(tally.offsets.end));
        if whole.is_empty() || tally.log_start != log_start || !std::ptr::eq(tally.queue.as_ptr(), queue) {
            return None;
        }
        let blocks = tally.blocks.iter().filter(|block| whole.contains(&block.first_offset));
        let bytes = blocks.map(|block| block.size.total()).sum();
        Some((whole, bytes))
    }
}

/// The size of one queue.
#[derive(Debug, Default)]
struct Tally {
    /// A recreated topic has other queues.
    queue: Weak<Queue>,
    /// The offsets and the start of the log, as they were counted.
    offsets: Range<i64>,
    log_start: i64,
    expired: Option<Expired>,
    /// Ascending. One that has never had a readable message is left out.
    blocks: VecDeque<Block>,
    size: TopicSize,
}

/// The last search for the end of a queue's expired messages, which is repeated only when its result may differ.
#[derive(Debug, Clone, Copy)]
struct Expired {
    /// The queue's first readable offset and the time, as they were then.
    min: i64,
    kept_from_ms: i64,
    end: i64,
    /// The store timestamp of the message at `end`, if there was one.
    next_ms: Option<i64>,
}

#[derive(Debug)]
struct Block {
    /// A multiple of [`BLOCK_MESSAGES`].
    first_offset: i64,
    /// Log position of the last message that was counted.
    last_position: i64,
    size: TopicSize,
}

fn block_start(offset: i64) -> i64 {
    offset - offset % BLOCK_MESSAGES
}

impl Tally {
    fn update(&mut self, history: &History, queue: &Arc<Queue>, kept_from_ms: i64) -> Result<(), StoreError> {
        // First, so that the next update recounts a file that is deleted during this one.
        let log_start = history.log_start();
        if self.queue.as_ptr() != Arc::as_ptr(queue) {
            *self = Self { queue: Arc::downgrade(queue), log_start, ..Self::default() };
        }
        let unexpired = self.first_unexpired(history, queue, kept_from_ms)?;
        let (min, max) = queue.readable();
        let min = unexpired.clamp(min, max);
        if min < self.offsets.start || max < self.offsets.end {
            self.blocks.clear();
            (self.offsets, self.size) = (min..min, TopicSize::default());
        }
        let earlier_log_start = std::mem::replace(&mut self.log_start, log_start);
        if min > self.offsets.start {
            self.offsets = min..self.offsets.end.max(min);
            let gone = self.blocks.partition_point(|block| block.first_offset + BLOCK_MESSAGES <= min);
            self.blocks.drain(..gone).for_each(|block| self.size -= block.size);
            self.recount(history, queue, 0..1)?;
        }
        if log_start > earlier_log_start {
            // The messages of a deleted log file have moved to the archive, or have left a gap behind archived ones.
            let [first, last] = [earlier_log_start, log_start]
                .map(|position| self.blocks.partition_point(|block| block.last_position < position));
            self.recount(history, queue, first..last + 1)?;
        }
        history.each_stored(queue, self.offsets.end..max, |entry| self.add(entry))?;
        self.offsets.end = max;
        Ok(())
    }

    fn first_unexpired(&mut self, history: &History, queue: &Queue, kept_from_ms: i64) -> Result<i64, StoreError> {
        let (min, max) = queue.readable();
        if let Some(last) = self.expired
            && last.min <= min
            && last.kept_from_ms <= kept_from_ms
            && last.next_ms.map_or(last.end == max, |next_ms| next_ms >= kept_from_ms)
        {
            return Ok(last.end);
        }
        let (end, next_ms) = history.first_stored_from(queue, kept_from_ms)?;
        self.expired = Some(Expired { min, kept_from_ms, end, next_ms });
        Ok(end)
    }

    fn recount(&mut self, history: &History, queue: &Queue, indexes: Range<usize>) -> Result<(), StoreError> {
        for block in self.blocks.iter_mut().take(indexes.end).skip(indexes.start) {
            let end = self.offsets.end.min(block.first_offset + BLOCK_MESSAGES);
            let offsets = self.offsets.start.max(block.first_offset)..end;
            self.size -= std::mem::take(&mut block.size);
            history.each_stored(queue, offsets, |entry| block.size += TopicSize::of(entry, self.log_start))?;
            self.size += block.size;
        }
        Ok(())
    }

    fn add(&mut self, entry: &QueueEntry) {
        let (first_offset, last_position) = (block_start(entry.queue_offset), entry.physical_offset);
        let size = TopicSize::of(entry, self.log_start);
        match self.blocks.back_mut().filter(|block| block.first_offset == first_offset) {
            Some(block) => {
                block.last_position = last_position;
                block.size += size;
            }
            None => self.blocks.push_back(Block { first_offset, last_position, size }),
        }
        self.size += size;
    }
}

impl History {
    /// The exact bytes of a topic's readable records that were stored from a time on. The topic has a tally from then
    /// on.
    pub(crate) fn size(&self, topic: &str, kept_from_ms: i64) -> Result<TopicSize, StoreError> {
        let (queues, mut size) = (self.queues.of_topic(topic), TopicSize::default());
        if queues.is_empty() {
            self.ledger.forget(topic);
            return Ok(size);
        }
        let tallies = Arc::clone(self.ledger.0.lock().entry(topic.to_owned()).or_default());
        let mut tallies = tallies.lock();
        // An update that fails leaves its tally half done, so it is put back only after a success.
        let mut earlier = std::mem::take(&mut *tallies);
        for queue in &queues {
            let mut tally = earlier.remove(&queue.queue_id()).unwrap_or_default();
            tally.update(self, queue, kept_from_ms)?;
            size += tally.size;
            tallies.insert(queue.queue_id(), tally);
        }
        Ok(size)
    }

    /// The offset of a queue's first readable message that was stored from a time on, and its store timestamp if it has
    /// one.
    fn first_stored_from(&self, queue: &Queue, time_ms: i64) -> Result<(i64, Option<i64>), StoreError> {
        let stored_ms = |offset| Ok::<_, StoreError>(self.stamp_at(queue, offset)?.map(|stamp| stamp.store_timestamp));
        let min = queue.readable().0;
        let oldest_ms = stored_ms(min)?;
        // Mostly nothing is older, which needs no search.
        if oldest_ms >= Some(time_ms) {
            return Ok((min, oldest_ms));
        }
        let offset = self.offset_by_time(queue, time_ms, Boundary::Lower)?;
        Ok((offset, stored_ms(offset)?))
    }

    /// What a queue has at some of its readable offsets.
    pub(super) fn amount(&self, queue: &Queue, offsets: Range<i64>) -> Result<Amount, StoreError> {
        let bytes = match self.ledger.tallied(queue, &offsets, self.log_start()) {
            Some((whole, bytes)) => {
                self.sample(queue, offsets.start..whole.start)? + bytes + self.sample(queue, whole.end..offsets.end)?
            }
            None => self.sample(queue, offsets.clone())?,
        };
        Ok(Amount { messages: self.count(queue, &offsets), bytes })
    }

    /// How many of these offsets have a message. There may be gaps behind archived ones.
    fn count(&self, queue: &Queue, offsets: &Range<i64>) -> i64 {
        let within = |from: i64, to: i64| (to.min(offsets.end) - from.max(offsets.start)).max(0);
        let archived: i64 = {
            let catalog = self.archive.catalog();
            let runs = catalog.runs_from(queue.topic(), queue.queue_id(), offsets.start);
            runs.map(|(_, run)| within(run.first_offset, run.end_offset())).sum()
        };
        archived + within(queue.offsets().0.max(queue.archive_end()), offsets.end)
    }

    fn sample(&self, queue: &Queue, offsets: Range<i64>) -> Result<u64, StoreError> {
        let (mut count, mut bytes) = (0, 0);
        let stride = ((offsets.end - offsets.start + SAMPLES - 1) / SAMPLES).max(SAMPLE_MESSAGES);
        for from in offsets.clone().step_by(stride as usize) {
            let entries = self.entries(queue, from, SAMPLE_MESSAGES as usize)?;
            for entry in entries.iter().filter(|entry| entry.queue_offset < offsets.end.min(from + stride)) {
                (count, bytes) = (count + 1, bytes + u128::from(entry.size.unsigned_abs()));
            }
        }
        Ok((bytes * self.count(queue, &offsets) as u128).checked_div(count).unwrap_or(0) as u64)
    }

    /// The lowest cutoff that leaves a topic a [size](Self::size) of at most `bytes`; 0 if it has no more than that.
    pub(crate) fn position_keeping(&self, topic: &str, kept_from_ms: i64, bytes: u64) -> Result<i64, StoreError> {
        if self.size(topic, kept_from_ms)?.total() <= bytes {
            return Ok(0);
        }
        // Messages that went between the count and the search would be made up for with newer ones. The lock keeps
        // cutoffs and archive as they are, and lets retention delete at most one more log file.
        let _unchanged = self.state.lock();
        loop {
            let log_start = self.log_start();
            let excess = self.size(topic, kept_from_ms)?.total().saturating_sub(bytes);
            let position = self.position_dropping(topic, kept_from_ms, excess)?;
            if self.log_start() == log_start {
                return Ok(position);
            }
        }
    }

    /// The lowest cutoff that drops at least `bytes` of what a topic has stored from a time on, or all of it.
    fn position_dropping(&self, topic: &str, kept_from_ms: i64, mut bytes: u64) -> Result<i64, StoreError> {
        let (queues, mut cursors) = (self.queues.of_topic(topic), Vec::new());
        for queue in &queues {
            cursors.push((self.first_stored_from(queue, kept_from_ms)?.0, VecDeque::new()));
        }
        let mut next_of = |index: usize| {
            let (queue, (offset, buffered)) = (&queues[index], &mut cursors[index]);
            while buffered.is_empty() {
                let entries = self.checked_entries(queue, *offset, MERGE_ENTRIES)?;
                let Some(last) = entries.last() else { break };
                *offset = last.queue_offset + 1;
                buffered.extend(entries.into_iter().filter(|entry| self.is_stored(queue, entry)));
            }
            let entry = buffered.pop_front();
            Ok::<_, StoreError>(entry.map(|entry| Reverse((entry.physical_offset, entry.size.unsigned_abs(), index))))
        };
        let (mut oldest, mut position) = (BinaryHeap::new(), 0);
        for index in 0..queues.len() {
            oldest.extend(next_of(index)?);
        }
        while bytes > 0
            && let Some(Reverse((start, size, index))) = oldest.pop()
        {
            (position, bytes) = (start + 1, bytes.saturating_sub(size.into()));
            oldest.extend(next_of(index)?);
        }
        Ok(position)
    }

    /// Passes the entries of the readable messages at some offsets to `each`.
    fn each_stored(
        &self,
        queue: &Queue,
        Range { start: mut offset, end }: Range<i64>,
        mut each: impl FnMut(&QueueEntry),
    ) -> Result<(), StoreError> {
        while offset < end {
            let min_in_log = queue.min_offset();
            let entries = self.entries(queue, offset, (end - offset).min(BLOCK_MESSAGES) as usize)?;
            entries.iter().filter(|entry| entry.queue_offset < end && self.is_stored(queue, entry)).for_each(&mut each);
            match entries.last() {
                Some(last) => offset = last.queue_offset + 1,
                // A read that retention overtakes finds nothing.
                None if queue.min_offset() != min_in_log => {}
                None => break,
            }
        }
        Ok(())
    }

    /// False for a unit that has outlived its log file, and for one that no record can have, such as a blank.
    fn is_stored(&self, queue: &Queue, entry: &QueueEntry) -> bool {
        let (start, file_bytes) = (entry.physical_offset, self.log.files().segment_bytes() as i64);
        (1..=file_bytes - start.rem_euclid(file_bytes)).contains(&entry.size.into())
            && (start >= self.log_start() || entry.queue_offset < queue.archive_end())
    }
}
