//! Who loses messages when space is short: first the expired ones go, then those that all readers have finished, and
//! last, if the operator allows it, the oldest of the largest topic.
//!
//! All topics share the log, which shrinks only at its start. So whatever is not to go yet moves from its first file to
//! the archive.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::ops::Range;
use std::time::Duration;

use super::{History, RemovalCause};
use crate::StoreError;
use crate::archive::{Description, Portion};
use crate::light::is_light;
use crate::queue::Queue;

/// What is this many times smaller than the log frees too little. So the smallest topics may keep that much together,
/// and the log is not copied to the archive to gain less.
const SMALL_PART: u64 = 10;

/// About what an object's index takes for a message with one key.
const INDEX_BYTES: u64 = 52;

/// An object counts for this part of a log file besides its bytes, 16 KiB by default. It takes a block, a sync and memory
/// however small it is.
const OBJECTS_PER_FILE: u64 = 64 * 1024;

/// The topics of the store's users. Each has, by queue id, the offset before which all its readers have finished; 0 without an entry.
pub type ReadOffsets = BTreeMap<String, BTreeMap<i32, i64>>;

/// Why messages have to go before they have expired.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Shortage {
    /// The log's first file is deleted because the log is larger than `max_bytes`.
    LogTooLarge { max_bytes: u64 },
    /// It is deleted for a full disk, which may have refused the last copy.
    DiskFull { has_refused_copy: bool },
    /// The disk is full, and no log file can be deleted. Freeing one of these amounts would end a part of the trouble.
    OnlyArchiveLeft { needs: [u64; 2] },
}

/// What [`History::share_out`] has decided.
#[derive(Debug)]
pub(crate) enum Remedy {
    /// The archive has made room, so the disk has to be measured again.
    MadeRoom,
    /// The log's first file may go.
    Delete(Shares),
    /// Nothing may go that would free space.
    Nothing,
}

/// What a topic keeps of its messages in the log's first file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Share {
    All,
    /// All, unless all are read. Those that are read would free little.
    AllOrNothing,
    Unread,
    Nothing,
}

/// A topic that competes for the space. Its sizes are what the messages take in the archive, or would take there.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) topic: String,
    read: BTreeMap<i32, i64>,
    archived: u64,
    /// The whole log counts, because the first file does not tell who has filled the others.
    unread_in_log: u64,
    read_in_log: u64,
    share: Share,
}

/// What becomes of the log's first file.
#[derive(Debug)]
pub(crate) struct Shares {
    pub(super) cause: RemovalCause,
    pub(super) claims: Vec<Claim>,
}

impl Claim {
    fn size(&self) -> u64 {
        self.archived + self.unread_in_log
    }

    fn unread_of(&self, queue_id: i32, offsets: &Range<i64>) -> Range<i64> {
        self.read.get(&queue_id).map_or(0, |read| *read).clamp(offsets.start, offsets.end)..offsets.end
    }

    fn unread_in(&self, history: &History, object: &Description) -> i64 {
        let unread = history.readable_runs(object).map(|(queue_id, offsets)| self.unread_of(queue_id, &offsets));
        unread.map(|offsets| offsets.end - offsets.start).sum()
    }

    /// Returns what is copied of the topic's portion, and how many of the other messages are reported as removed.
    pub(super) fn divide(&self, portion: Portion, cause: RemovalCause) -> (Option<Portion>, i64) {
        debug_assert_eq!(portion.topic, self.topic, "the read offsets are those of the portion's topic");
        let unread = portion.queues.iter().map(|(queue, all)| (queue.clone(), self.unread_of(queue.queue_id(), all)));
        let queues = unread.filter(|(_, offsets)| !offsets.is_empty()).collect();
        let unread = Portion { topic: portion.topic.clone(), queues };
        match self.share {
            Share::All => (Some(portion), 0),
            Share::AllOrNothing if unread.count() > 0 => (Some(portion), 0),
            Share::Unread if unread.count() > 0 => {
                let read = portion.count() - unread.count();
                (Some(unread), cause.reported(read, 0))
            }
            _ => (None, cause.reported(portion.count(), unread.count())),
        }
    }
}

impl RemovalCause {
    /// A log that is kept at its limit drops messages all the time, as its operator has asked. Only unread ones are a loss then.
    fn reported(self, all: i64, unread: i64) -> i64 {
        if self == Self::LogTooLarge { unread } else { all }
    }
}

impl History {
    /// Decides who pays for the next space. If that is the archive, it removes up to about a log file's size from
    /// there. `of_log` is the log's retention.
    pub(crate) fn share_out(
        &self,
        shortage: Shortage,
        of_log: Duration,
        may_remove_unread: bool,
    ) -> Result<Remedy, StoreError> {
        let is_limit = matches!(shortage, Shortage::LogTooLarge { .. });
        let cause = if is_limit { RemovalCause::LogTooLarge } else { RemovalCause::DiskFull };
        let mut shares = Shares { cause, claims: self.claims(cause, of_log)? };
        let file_bytes = self.log.files().segment_bytes();
        let other_files = (self.log.files().segments().len() as u64).saturating_sub(1) * file_bytes;
        let claimed: u64 = shares.claims.iter().map(Claim::size).sum();
        let mut spared = other_files / SMALL_PART;
        let mut is_log_needed = false;
        let excess = match shortage {
            Shortage::LogTooLarge { max_bytes } => {
                spared = spared.min(max_bytes / SMALL_PART);
                claimed.saturating_sub(spared)
            }
            Shortage::DiskFull { has_refused_copy } => {
                let used = self.log.end().saturating_sub(self.log.start());
                let needed = self.unclaimed_in_log(&shares.claims)? + shares.sum(|claim| claim.unread_in_log);
                // Messages that were read are copied too, but only if that frees at least as much as it copies.
                let is_worth_copying_all = needed + shares.sum(|claim| claim.read_in_log) <= used / 2;
                if is_worth_copying_all && !has_refused_copy {
                    for claim in &mut shares.claims {
                        claim.share = Share::All;
                    }
                    return Ok(Remedy::Delete(shares));
                }
                let excess = (needed + used / SMALL_PART).saturating_sub(used);
                is_log_needed = excess > 0;
                // After a refusal one object goes at a time, until the copy fits.
                let least = if has_refused_copy { 1 } else { 0 };
                let most = claimed.saturating_sub(spared);
                excess.max(least).min(most)
            }
            Shortage::OnlyArchiveLeft { needs } => {
                for claim in &mut shares.claims {
                    claim.unread_in_log = 0;
                }
                let archived = shares.sum(|claim| claim.archived);
                // A small archive goes only if that helps: other programs may have filled the disk.
                let helpful = needs.into_iter().filter(|bytes| *bytes <= archived);
                let above_small = archived.saturating_sub((other_files + file_bytes) / SMALL_PART);
                let excess = helpful.fold(above_small, u64::max);
                if excess == 0 {
                    return Ok(Remedy::Nothing);
                }
                excess
            }
        };
        // Unread messages go only if no topic's oldest object can go that all its readers have finished.
        if self.remove_read(&shares)? || may_remove_unread && self.take_from_largest(&mut shares, excess)? {
            self.archive.tidy()?;
            return Ok(Remedy::MadeRoom);
        }
        if may_remove_unread || !is_log_needed {
            shares.spare_smallest(spared);
            return Ok(Remedy::Delete(shares));
        }
        // Moving a log that is nearly all unread to the archive would take long and free nothing.
        let is_worth_copying = self.unread_in_first_file(&shares)? <= file_bytes - file_bytes / SMALL_PART;
        Ok(if is_worth_copying { Remedy::Delete(shares) } else { Remedy::Nothing })
    }

    /// A size limit of the log also bounds the messages that only a hold keeps, apart from the tenth that small topics
    /// have beside the log. Removes the oldest object that was stored before `kept_from_ms`, if that limit is passed,
    /// and returns whether it has.
    pub(crate) fn limit_held(&self, log_bytes: u64, max_bytes: u64, kept_from_ms: i64) -> Result<bool, StoreError> {
        let rules = self.rules();
        let mut topics = self.archived_topics();
        topics.retain(|topic| !rules.contains_key(topic));
        let archived: u64 = topics.iter().map(|topic| self.archive.catalog().bytes_of(topic)).sum();
        if log_bytes + archived <= max_bytes.saturating_add(max_bytes / SMALL_PART) {
            return Ok(false);
        }
        let overdue_from = |topic: &String| {
            let oldest = self.archive.catalog().objects_of(topic).next().cloned()?;
            let is_overdue = oldest.description.runs.iter().all(|run| run.last.store_timestamp < kept_from_ms);
            is_overdue.then_some(oldest.description.log_file)
        };
        let Some((_, topic)) = topics.iter().filter_map(|topic| Some((overdue_from(topic)?, topic))).min() else {
            return Ok(false);
        };
        let claim = self.claim(topic.clone(), self.read_offsets().remove(topic).unwrap_or_default())?;
        let removed = self.remove_oldest(&claim, RemovalCause::LogTooLarge, |_| true)?;
        self.archive.tidy().map(|()| removed.is_some())
    }

    fn read_offsets(&self) -> ReadOffsets {
        self.read_offsets.read().as_ref().map(|source| source()).unwrap_or_default()
    }

    /// What a copy of the unread messages in the log's first file would take.
    fn unread_in_first_file(&self, shares: &Shares) -> Result<u64, StoreError> {
        let end = self.log_start() + self.log.files().segment_bytes() as i64;
        let mut bytes = 0;
        for claim in shares.claims.iter().filter(|claim| claim.unread_in_log > 0) {
            for queue in self.queues.of_topic(&claim.topic) {
                let unread = claim.unread_of(queue.queue_id(), &self.only_in_log(&queue)?);
                let to = queue.first_at_or_behind(end, unread.start, unread.end)?;
                bytes += self.copy_cost(&queue, unread.start..to)?;
            }
        }
        Ok(bytes)
    }

    /// The topics of the users and of the archive. Under a size limit of the log, those with a retention of their own
    /// need no share. On a full disk, a longer one keeps messages that were read as if they were unread.
    fn claims(&self, cause: RemovalCause, of_log: Duration) -> Result<Vec<Claim>, StoreError> {
        let mut topics = self.read_offsets();
        let rules = self.rules();
        if cause == RemovalCause::DiskFull {
            for topic in self.archived_topics().into_iter().chain(rules.keys().cloned()) {
                let is_longer = rules.get(&topic).is_some_and(|keep| keep.time(of_log) > of_log);
                let read = topics.entry(topic).or_default();
                if is_longer {
                    read.clear();
                }
            }
        } else {
            topics.retain(|topic, _| !rules.contains_key(topic));
        }
        topics.into_iter().map(|(topic, read)| self.claim(topic, read)).collect()
    }

    fn claim(&self, topic: String, read: BTreeMap<i32, i64>) -> Result<Claim, StoreError> {
        let archived = self.archive.catalog().objects_of(&topic).map(|it| self.object_cost(it.description.bytes)).sum();
        let mut claim = Claim { topic, read, archived, unread_in_log: 0, read_in_log: 0, share: Share::Unread };
        for queue in self.queues.of_topic(&claim.topic) {
            let offsets = self.only_in_log(&queue)?;
            let unread = claim.unread_of(queue.queue_id(), &offsets);
            claim.read_in_log += self.copy_cost(&queue, offsets.start..unread.start)?;
            claim.unread_in_log += self.copy_cost(&queue, unread)?;
        }
        if claim.unread_in_log > 0 {
            claim.unread_in_log = self.object_cost(claim.unread_in_log);
        }
        Ok(claim)
    }

    /// The bytes of all other topics. They count as needed, because the store's owner carries their waiting messages
    /// forward to the end of the log.
    fn unclaimed_in_log(&self, claims: &[Claim]) -> Result<u64, StoreError> {
        let claimed: BTreeSet<_> = claims.iter().map(|claim| claim.topic.as_str()).collect();
        let mut others = self.queues.all();
        others.retain(|queue| !claimed.contains(queue.topic()) && !is_light(queue.topic()));
        others.iter().map(|queue| Ok(self.amount(queue, self.only_in_log(queue)?)?.bytes)).sum()
    }

    /// The offsets of a queue's readable messages that have no copy in the archive.
    fn only_in_log(&self, queue: &Queue) -> Result<Range<i64>, StoreError> {
        let (min, max) = queue.offsets();
        let from = min.max(queue.readable().0).max(queue.archive_end()).min(max);
        Ok(queue.first_at_or_behind(self.log_start(), from, max)?..max)
    }

    fn copy_cost(&self, queue: &Queue, offsets: Range<i64>) -> Result<u64, StoreError> {
        let amount = self.amount(queue, offsets)?;
        Ok(amount.bytes + INDEX_BYTES * amount.messages.unsigned_abs())
    }

    fn object_cost(&self, bytes: u64) -> u64 {
        bytes + self.log.files().segment_bytes() / OBJECTS_PER_FILE
    }

    /// Removes objects whose messages are all read, and returns whether there were any.
    fn remove_read(&self, shares: &Shares) -> Result<bool, StoreError> {
        let mut freed = 0;
        for claim in shares.claims.iter().filter(|claim| claim.archived > 0) {
            while freed < self.log.files().segment_bytes()
                && let Some(cost) = self.remove_oldest(claim, shares.cause, |unread| unread == 0)?
            {
                freed += cost;
            }
        }
        Ok(freed > 0)
    }

    /// Takes `excess` bytes from whichever topic is the largest at each step, and returns whether it has removed
    /// objects. A topic loses its oldest messages first. So its unread ones get no gap, of which its groups would not
    /// be notified.
    fn take_from_largest(&self, shares: &mut Shares, mut excess: u64) -> Result<bool, StoreError> {
        let mut largest: BinaryHeap<_> = shares.claims.iter().map(Claim::size).zip(0_usize..).collect();
        let mut freed = 0;
        while excess > 0
            && freed < self.log.files().segment_bytes()
            && let Some((size, index)) = largest.pop()
        {
            let claim = &mut shares.claims[index];
            if let Some(cost) = self.remove_oldest(claim, shares.cause, |_| true)? {
                freed += cost;
                excess = excess.saturating_sub(cost);
                largest.push((size.saturating_sub(cost), index));
            } else {
                claim.share = Share::Nothing;
                excess = excess.saturating_sub(claim.unread_in_log);
            }
        }
        Ok(freed > 0)
    }

    /// Removes a topic's oldest object if it `may_go` with so many unread messages, unless the log still has its file.
    /// Returns what it has cost.
    fn remove_oldest(
        &self,
        claim: &Claim,
        cause: RemovalCause,
        may_go: impl Fn(i64) -> bool,
    ) -> Result<Option<u64>, StoreError> {
        let _changing = self.state.lock();
        let Some(oldest) = self.archive.catalog().objects_of(&claim.topic).next().cloned() else { return Ok(None) };
        let object = &oldest.description;
        let unread = claim.unread_in(self, object);
        if object.log_file >= self.log_start() || !may_go(unread) {
            return Ok(None);
        }
        self.note_removal(&claim.topic, cause, cause.reported(self.count_readable(object), unread));
        self.archive.remove(&claim.topic, object.log_file);
        self.refresh_archived(&claim.topic)?;
        Ok(Some(self.object_cost(object.bytes)))
    }
}

impl Shares {
    fn sum(&self, bytes_of: fn(&Claim) -> u64) -> u64 {
        self.claims.iter().map(bytes_of).sum()
    }

    /// Lets the smallest topics keep read messages beside their unread ones, as long as all that fits into `bytes`.
    fn spare_smallest(&mut self, mut bytes: u64) {
        self.claims.sort_by_key(Claim::size);
        for claim in self.claims.iter_mut().filter(|claim| claim.share == Share::Unread && claim.size() > 0) {
            if claim.size() + claim.read_in_log <= bytes {
                claim.share = Share::AllOrNothing;
                bytes -= claim.read_in_log;
            }
            bytes = bytes.saturating_sub(claim.size());
        }
    }
}
