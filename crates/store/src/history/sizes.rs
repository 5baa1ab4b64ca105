//! The exact size of topics that are asked about often, kept up to date from what has changed.
//!
//! The entries of removed messages may be gone by the time that is noticed. So the sum is kept for each block of a queue's offsets,
//! and a removal recounts only the blocks that it has touched.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::ops::Range;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::History;
use crate::StoreError;
use crate::get::QueueEntry;
use crate::queue::Queue;

const BLOCK_MESSAGES: i64 = 512;

/// Entries of each queue that a merge of a topic's queues reads at a time.
const MERGE_ENTRIES: usize = 64;

/// By queue id.
type Tallies = HashMap<i32, Tally>;

/// The topics that were asked about. Each has its own lock, so that the first count of a large one holds up nothing else.
#[derive(Debug, Default)]
pub(crate) struct Sizes(Mutex<HashMap<String, Arc<Mutex<Tallies>>>>);

impl Sizes {
    /// The next request counts the topic from its start.
    pub(crate) fn forget(&self, topic: &str) {
        self.0.lock().remove(topic);
    }

    pub(super) fn forget_all(&self) {
        self.0.lock().clear();
    }
}

/// The size of one queue.
#[derive(Debug, Default)]
struct Tally {
    /// A recreated topic has other queues.
    queue: Weak<Queue>,
    /// The readable offsets and the start of the log, as they were counted.
    offsets: Range<i64>,
    log_start: i64,
    /// Ascending. One that has never had a readable message is left out.
    blocks: VecDeque<Block>,
    bytes: u64,
}

#[derive(Debug)]
struct Block {
    /// A multiple of [`BLOCK_MESSAGES`].
    first_offset: i64,
    /// Log position of the last message that was counted.
    last_position: i64,
    bytes: u64,
}

impl Tally {
    fn update(&mut self, history: &History, queue: &Arc<Queue>) -> Result<(), StoreError> {
        // First, so that the next update recounts a file that is deleted during this one.
        let log_start = history.log_start();
        let (min, max) = queue.readable();
        if self.queue.as_ptr() != Arc::as_ptr(queue) || min < self.offsets.start || max < self.offsets.end {
            *self = Self { queue: Arc::downgrade(queue), offsets: min..min, log_start, ..Self::default() };
        }
        if min > self.offsets.start {
            let gone = self.blocks.partition_point(|block| block.first_offset + BLOCK_MESSAGES <= min);
            self.bytes -= self.blocks.drain(..gone).map(|block| block.bytes).sum::<u64>();
            self.recount(history, queue, 0..1)?;
        }
        if log_start > self.log_start {
            // Behind archived messages, a deleted log file leaves a gap and the min offset stays.
            let [first, last] = [self.log_start, log_start]
                .map(|position| self.blocks.partition_point(|block| block.last_position < position));
            self.recount(history, queue, first..last + 1)?;
        }
        history.each_stored(queue, self.offsets.end..max, |entry| self.add(entry))?;
        (self.offsets, self.log_start) = (min..max, log_start);
        Ok(())
    }

    fn recount(&mut self, history: &History, queue: &Queue, indexes: Range<usize>) -> Result<(), StoreError> {
        for block in self.blocks.iter_mut().take(indexes.end).skip(indexes.start) {
            let offsets = block.first_offset..self.offsets.end.min(block.first_offset + BLOCK_MESSAGES);
            self.bytes -= std::mem::take(&mut block.bytes);
            history.each_stored(queue, offsets, |entry| block.bytes += size_of(entry))?;
            self.bytes += block.bytes;
        }
        Ok(())
    }

    fn add(&mut self, entry: &QueueEntry) {
        let (first_offset, last_position) =
            (entry.queue_offset - entry.queue_offset % BLOCK_MESSAGES, entry.physical_offset);
        match self.blocks.back_mut().filter(|block| block.first_offset == first_offset) {
            Some(block) => (block.last_position, block.bytes) = (last_position, block.bytes + size_of(entry)),
            None => self.blocks.push_back(Block { first_offset, last_position, bytes: size_of(entry) }),
        }
        self.bytes += size_of(entry);
    }
}

fn size_of(entry: &QueueEntry) -> u64 {
    entry.size.unsigned_abs().into()
}

impl History {
    /// The bytes of a topic's readable records.
    pub(crate) fn size(&self, topic: &str) -> Result<u64, StoreError> {
        let queues = self.queues.of_topic(topic);
        if queues.is_empty() {
            self.sizes.forget(topic);
            return Ok(0);
        }
        let tallies = Arc::clone(self.sizes.0.lock().entry(topic.to_owned()).or_default());
        let mut tallies = tallies.lock();
        // An update that fails leaves its tally half done, so it is put back only after a success.
        let mut earlier = std::mem::take(&mut *tallies);
        for queue in &queues {
            let mut tally = earlier.remove(&queue.queue_id()).unwrap_or_default();
            tally.update(self, queue)?;
            tallies.insert(queue.queue_id(), tally);
        }
        Ok(tallies.values().map(|tally| tally.bytes).sum())
    }

    /// The lowest cutoff that leaves at most `bytes` of a topic; 0 if it has no more than that.
    pub(crate) fn position_keeping(&self, topic: &str, bytes: u64) -> Result<i64, StoreError> {
        if self.size(topic)? <= bytes {
            return Ok(0);
        }
        // Messages that went between the count and the search would be made up for with newer ones. The lock keeps cutoffs and
        // archive as they are, and lets retention delete at most one more log file.
        let _unchanged = self.state.lock();
        loop {
            let log_start = self.log_start();
            let position = self.position_dropping(topic, self.size(topic)?.saturating_sub(bytes))?;
            if self.log_start() == log_start {
                return Ok(position);
            }
        }
    }

    /// The lowest cutoff that drops at least `bytes` of a topic, or all of it.
    fn position_dropping(&self, topic: &str, mut bytes: u64) -> Result<i64, StoreError> {
        let queues = self.queues.of_topic(topic);
        let mut cursors: Vec<_> = queues.iter().map(|_| (0, VecDeque::new())).collect();
        let mut next_of = |index: usize| {
            let (queue, (offset, buffered)) = (&queues[index], &mut cursors[index]);
            while buffered.is_empty() {
                let entries = self.checked_entries(queue, *offset, MERGE_ENTRIES)?;
                let Some(last) = entries.last() else { break };
                *offset = last.queue_offset + 1;
                buffered.extend(entries.into_iter().filter(|entry| self.is_stored(queue, entry)));
            }
            let entry = buffered.pop_front();
            Ok::<_, StoreError>(entry.map(|entry| Reverse((entry.physical_offset, size_of(&entry), index))))
        };
        let (mut oldest, mut position) = (BinaryHeap::new(), 0);
        for index in 0..queues.len() {
            oldest.extend(next_of(index)?);
        }
        while let Some(Reverse((start, size, index))) = oldest.pop().filter(|_| bytes > 0) {
            (position, bytes) = (start + 1, bytes.saturating_sub(size));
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
