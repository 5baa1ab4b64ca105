//! Who loses messages when space is short. All topics share the log, so a file that one has pushed out holds messages of the others.
//! Those of the smallest topics move to the archive if they are unread, within one budget, so that the store still shrinks.

use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;
use std::time::Duration;

use super::{History, RemovalCause};
use crate::StoreError;
use crate::archive::{Description, Portion};

/// About what an object's index takes for a message with one key.
const INDEX_BYTES: u64 = 52;

/// An object counts for this part of a log file besides its bytes, 16 KiB by default. It takes a block, a sync and memory
/// however small it is.
const OBJECTS_PER_FILE: u64 = 64 * 1024;

/// The topics of the store's users. Each has, by queue id, the offset before which all its readers have finished; 0 without an entry.
pub type ReadOffsets = BTreeMap<String, BTreeMap<i32, i64>>;

/// Why a log file is deleted before it has expired.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shortage {
    /// [`RemovalCause::DiskFull`] or [`RemovalCause::LogTooLarge`].
    pub(crate) cause: RemovalCause,
    /// How many bytes the small topics may keep together, in the log and the archive.
    pub(crate) budget: u64,
}

/// A topic that nothing but its share keeps in the archive.
pub(super) struct Claim<'a> {
    pub(super) topic: &'a str,
    pub(super) read: &'a BTreeMap<i32, i64>,
    /// What it has in the log's first file, unless that is copied already.
    pub(super) portion: Option<Portion>,
}

/// What becomes of the claims' portions.
#[derive(Default)]
pub(super) struct Shares {
    pub(super) kept: Vec<Portion>,
    /// By topic: how many messages to report once the file is deleted.
    pub(super) lost: Vec<(String, i64)>,
}

impl Claim<'_> {
    fn count_unread(&self, queue_id: i32, offsets: Range<i64>) -> i64 {
        (offsets.end - offsets.start.max(self.read.get(&queue_id).copied().unwrap_or(0))).max(0)
    }

    fn unread_in_file(&self) -> i64 {
        let queues = self.portion.iter().flat_map(|portion| &portion.queues);
        queues.map(|(queue, offsets)| self.count_unread(queue.queue_id(), offsets.clone())).sum()
    }

    fn unread_in(&self, history: &History, object: &Description) -> i64 {
        history.readable_runs(object).map(|(queue_id, offsets)| self.count_unread(queue_id, offsets)).sum()
    }
}

impl RemovalCause {
    /// A log that is kept at its limit drops messages all the time, as its operator has asked. Only unread ones are a loss then.
    fn reported(self, all: i64, unread: i64) -> i64 {
        if self == Self::LogTooLarge { unread } else { all }
    }
}

impl History {
    /// The topics that depend on a share: all of the users', except those that are copied for a retention of their own. On a full
    /// disk only one that is longer than the log's counts.
    pub(crate) fn sharing_topics(&self, of_log: Duration, cause: RemovalCause) -> ReadOffsets {
        let mut topics = self.read_offsets.read().as_ref().map(|source| source()).unwrap_or_default();
        let rules = self.rules();
        topics.retain(|topic, _| {
            rules.get(topic).is_none_or(|keep| cause == RemovalCause::DiskFull && keep.time(of_log) <= of_log)
        });
        topics
    }

    /// Divides the budget, smallest topic first, and removes the objects that exceed a share. A topic loses its oldest messages
    /// first, so its queues get no gap, of which their groups would not be notified.
    pub(super) fn share_out(&self, claims: Vec<Claim<'_>>, shortage: Shortage) -> Result<Shares, StoreError> {
        let (Shortage { cause, mut budget }, mut shares) = (shortage, Shares::default());
        let mut give_up = |claim: &Claim<'_>| {
            let count = cause.reported(claim.portion.as_ref().map_or(0, Portion::count), claim.unread_in_file());
            shares.lost.push((claim.topic.to_owned(), count));
        };
        let mut unread = Vec::new();
        for claim in claims {
            self.remove_oldest(&claim, cause, |object| claim.unread_in(self, object) == 0)?;
            let archived = self.archive_cost(claim.topic);
            if archived == 0 && claim.unread_in_file() == 0 {
                give_up(&claim);
            } else {
                let in_log = self.log_cost(&claim)?;
                unread.push((archived + in_log, in_log, claim));
            }
        }
        unread.sort_by_key(|(cost, ..)| *cost);
        for (mut cost, in_log, claim) in unread {
            self.remove_oldest(&claim, cause, |object| {
                let is_too_much = cost > budget;
                cost = cost.saturating_sub(if is_too_much { self.object_cost(object.bytes) } else { 0 });
                is_too_much
            })?;
            if in_log > budget {
                give_up(&claim);
            } else {
                budget = budget.saturating_sub(cost);
                shares.kept.extend(claim.portion);
            }
        }
        // This makes room for the copy. Retention repeats and reports a failure.
        let _ = self.archive.tidy();
        Ok(shares)
    }

    fn object_cost(&self, bytes: u64) -> u64 {
        bytes + self.log.files().segment_bytes() / OBJECTS_PER_FILE
    }

    fn archive_cost(&self, topic: &str) -> u64 {
        self.archive.catalog().objects_of(topic).map(|object| self.object_cost(object.description.bytes)).sum()
    }

    /// An estimate of what the topic's messages that are only in the log would take in the archive. The whole log counts, because
    /// the first file does not tell who has filled the others.
    fn log_cost(&self, claim: &Claim<'_>) -> Result<u64, StoreError> {
        let mut bytes = 0;
        for queue in self.queues.of_topic(claim.topic) {
            let (min, max) = queue.offsets();
            let from = min.max(queue.readable().0).max(queue.archive_end()).min(max);
            let from = queue.first_at_or_behind(self.log_start(), from, max)?;
            bytes += self.estimate_bytes(&queue, from..max, max - from)? + INDEX_BYTES * (max - from) as u64;
        }
        Ok(if claim.portion.is_some() { self.object_cost(bytes) } else { bytes })
    }

    /// Removes a topic's oldest objects while they are `is_spent`, unless the log still has their file.
    fn remove_oldest(
        &self,
        claim: &Claim<'_>,
        cause: RemovalCause,
        mut is_spent: impl FnMut(&Description) -> bool,
    ) -> Result<(), StoreError> {
        if self.archive.catalog().bytes_of(claim.topic) == 0 {
            return Ok(());
        }
        let _changing = self.state.lock();
        self.archive.remove_while(claim.topic, |object| {
            let is_removed = object.log_file < self.log_start() && is_spent(object);
            if is_removed {
                let count = cause.reported(self.count_readable(object), claim.unread_in(self, object));
                self.note_removal(claim.topic, cause, count);
            }
            is_removed
        });
        self.refresh_archived(claim.topic)
    }

    /// The topics in the archive that are not `spared`, each with its bytes there.
    pub(crate) fn archived_except(&self, spared: &ReadOffsets) -> Vec<(u64, String)> {
        let catalog = self.archive.catalog();
        let others = catalog.topics().filter(|(topic, _)| !spared.contains_key(*topic));
        others.map(|(topic, bytes)| (bytes, topic.to_owned())).collect()
    }

    /// Removes the oldest object of whichever of these topics has the most bytes, until about `bytes` are freed.
    pub(crate) fn shrink_archive(&self, topics: Vec<(u64, String)>, bytes: u64) -> Result<(), StoreError> {
        let (_changing, mut largest, mut freed) = (self.state.lock(), BinaryHeap::from(topics), 0);
        while let Some((_, topic)) = largest.pop().filter(|_| freed < bytes) {
            let Some(oldest) = self.archive.catalog().objects_of(&topic).next().cloned() else { continue };
            self.note_removal(&topic, RemovalCause::DiskFull, self.count_readable(&oldest.description));
            self.archive.remove(&topic, oldest.description.log_file);
            self.refresh_archived(&topic)?;
            freed += oldest.description.bytes;
            largest.push((self.archive.catalog().bytes_of(&topic), topic));
        }
        self.archive.tidy()
    }
}
