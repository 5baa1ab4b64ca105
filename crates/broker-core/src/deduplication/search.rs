//! Decides which records of a batch are stored already.

use std::cell::Cell;

use rocketmq_codec::Refusal;
use rocketmq_codec::message::{RecordParts, decode_record};
use rocketmq_store::{MessageStore, PutBatch};

use super::marks::Marked;
use super::recent::Recent;
use super::{Index, release};
use crate::error::store_error;
use crate::index::{KeyMap, Lookups};
use crate::message::duplicates::{Checks, Duplicate, FirstCopy, RecordKeys};
use crate::message::half_message::checks;

pub(super) struct Search<'a> {
    pub(super) store: &'a MessageStore,
    pub(super) index: &'a Index,
    pub(super) lookups: &'a mut Lookups,
    pub(super) recent: &'a Recent,
    pub(super) checks: &'a Checks,
    /// Whether a record without marks may be the late original of a stored retry.
    pub(super) expects_originals: bool,
    pub(super) now_ms: i64,
}

impl Search<'_> {
    /// In the order of the batch.
    pub(super) fn duplicates(&mut self, batch: &PutBatch, keys: &[RecordKeys]) -> Result<Vec<Duplicate>, Refusal> {
        let (mut duplicates, mut positions) = (Vec::new(), Vec::new());
        // The indexes of the earlier new records of the batch, by their keys.
        let mut earlier = KeyMap::with_capacity_and_hasher(keys.len(), Default::default());
        for (at, own) in keys.iter().enumerate() {
            let is_skippable = own.has_id && self.checks.skippable_halves.binary_search(&at).is_ok();
            // The commit of a half message is checked in any case.
            let waits_for_commit = own.is_half && !is_skippable;
            // Consumers send each failure of a message with the same ids.
            let by_stamp = own.stamp.filter(|_| !waits_for_commit && !own.is_failure);
            let has_attempts = own.retried_ms.is_some() || self.expects_originals;
            let by_send = own.send.filter(|_| has_attempts && (!own.is_failure || own.has_copy_id));
            let marked_at = |index| batch.record(index).map(Marked::of);
            let mut found = None;
            if let Some(key) = by_send {
                self.look_up(key, own.retried_ms.is_some() && !self.checks.is_commit, &mut positions);
                if !positions.is_empty()
                    && let Some(marked) = marked_at(at)
                {
                    found = self.earlier_attempt(&marked, &positions)?;
                }
            }
            if let Some(key) = by_stamp.filter(|_| found.is_none()) {
                self.look_up(key, false, &mut positions);
                if !positions.is_empty()
                    && let Some(marked) = marked_at(at)
                {
                    found = self.holder_of_id(&marked, &positions)?;
                }
            }
            let shared = by_stamp.into_iter().chain(by_send.filter(|_| self.checks.retry_age_ms.is_some()));
            let in_batch = shared.clone().filter_map(|key| earlier.get(&key).copied()).find_map(|index| {
                let (marked, first) = (marked_at(at)?, marked_at(index)?);
                let is_same =
                    marked.repeats(&first, self.now_ms) || (by_send.is_some() && marked.is_attempt_of(&first));
                is_same.then_some((index, first.record))
            });
            let (first, in_batch) = match (found, in_batch) {
                (Some(first), _) => (first, None),
                (None, Some((index, first))) => (FirstCopy::of(&first).unwrap_or_default(), Some(index)),
                (None, None) => {
                    // A half message takes its id only with its commit.
                    shared
                        .filter(|key| !own.is_half || Some(*key) == by_send)
                        .for_each(|key| _ = earlier.insert(key, at));
                    continue;
                }
            };
            let is_repeat = first.unique_id().map(str::as_bytes) != marked_at(at).and_then(|marked| marked.unique);
            duplicates.push(Duplicate { index: at, in_batch, is_repeat, first });
        }
        Ok(duplicates)
    }

    fn earlier_attempt(&self, marked: &Marked<'_>, positions: &[i64]) -> Result<Option<FirstCopy>, Refusal> {
        let is_retry = marked.retried_ms.is_some() && !self.checks.is_commit;
        // A producer that was asked about the first half message may roll it back, because its transaction has not begun. So the retry
        // is stored too, and only one of the two commits is.
        let was_checked = |first: &Marked<'_>| {
            marked.is_attempt_of(first)
                && decode_record(first.record.record, false).is_ok_and(|(half, _)| checks(&half) > 0)
        };
        let needs_commit =
            self.checks.is_commit || (is_retry && marked.is_half() && self.first_of(positions, was_checked)?.is_some());
        self.first_of(positions, |first| marked.is_attempt_of(first) && !(needs_commit && first.is_half()))
    }

    /// A message that has given up its id still stands for the late retries of its own send.
    fn holder_of_id(&mut self, marked: &Marked<'_>, positions: &[i64]) -> Result<Option<FirstCopy>, Refusal> {
        for position in positions {
            let claim = Cell::new(None);
            let found = self.first_of(&[*position], |first| {
                claim.set(first.release_key().zip(first.stamp).filter(|_| !marked.may_be_retry_of(first)));
                marked.repeats(first, self.now_ms)
            })?;
            if found.is_some()
                && !claim.get().map_or(Ok(false), |(key, stamp)| self.is_released(key, stamp.since_ms))?
            {
                return Ok(found);
            }
        }
        Ok(None)
    }

    fn is_released(&mut self, key: u64, since_ms: i64) -> Result<bool, Refusal> {
        let mut positions = Vec::new();
        self.look_up(key, false, &mut positions);
        positions.into_iter().try_fold(false, |is_released, position| {
            let frees = self.store.with_log_record(position, |record| release::frees(record, key, since_ms));
            Ok(is_released || frees.map_err(store_error)? == Some(true))
        })
    }

    fn look_up(&mut self, key: u64, is_retry: bool, positions: &mut Vec<i64>) {
        positions.clear();
        self.lookups.find(self.index, key, positions);
        if is_retry {
            self.recent.find(key, positions);
        }
        positions.sort_unstable();
    }

    /// The first of these records that matches, unless its topic was deleted since.
    fn first_of(&self, positions: &[i64], matches: impl Fn(&Marked<'_>) -> bool) -> Result<Option<FirstCopy>, Refusal> {
        for position in positions {
            let look = |record: &RecordParts<'_>| {
                let first = Marked::of(*record);
                let counts =
                    matches(&first) && !self.store.is_deleted(&String::from_utf8_lossy(first.topic), *position);
                counts.then(|| FirstCopy::of(record)).flatten()
            };
            if let Some(first) = self.store.with_log_record(*position, look).map_err(store_error)?.flatten() {
                return Ok(Some(first));
            }
        }
        Ok(None)
    }
}
