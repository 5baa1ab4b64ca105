//! Decides which records of a batch are stored already.

use std::cell::Cell;
use std::collections::HashMap;

use rocketmq_codec::Refusal;
use rocketmq_codec::message::{RecordParts, decode_record};
use rocketmq_store::{MessageStore, PutBatch};

use super::marks::Marked;
use super::recent::Recent;
use super::{Index, release};
use crate::error::store_error;
use crate::index::Lookups;
use crate::message::duplicates::{Checks, Duplicate, FirstCopy};
use crate::message::half_message::checks;
use crate::names;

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
    pub(super) fn duplicates(&mut self, batch: &PutBatch) -> Result<Vec<Duplicate>, Refusal> {
        let (mut duplicates, mut positions) = (Vec::new(), Vec::new());
        // The earlier new records of the batch, by their keys.
        let mut earlier = HashMap::new();
        for (at, record) in batch.records().enumerate() {
            let marked = Marked::of(record);
            let is_skippable = marked.id.is_some() && self.checks.skippable_halves.binary_search(&at).is_ok();
            // The commit of a half message is checked in any case.
            let waits_for_commit = marked.is_half() && !is_skippable;
            // Consumers send each failure of a message with the same ids.
            let is_failure = str::from_utf8(marked.topic).is_ok_and(names::holds_failed_messages);
            let by_stamp = marked.stamp_key().filter(|_| !waits_for_commit && !is_failure);
            let by_send = (marked.retried_ms.is_some() || self.expects_originals).then(|| marked.send_key()).flatten();
            let by_send = by_send.filter(|_| !is_failure || marked.copy_id.is_some());
            if by_stamp.is_none() && by_send.is_none() {
                continue;
            }
            let mut found = None;
            if let Some(key) = by_send {
                found = self.earlier_attempt(&marked, key, &mut positions)?;
            }
            if let Some(key) = by_stamp.filter(|_| found.is_none()) {
                self.look_up(key, false, &mut positions);
                found = self.holder_of_id(&marked, &positions)?;
            }
            let keys = by_stamp.into_iter().chain(by_send.filter(|_| self.checks.retry_age_ms.is_some()));
            let in_batch = keys.clone().filter_map(|key| earlier.get(&key).copied()).find(|(_, first)| {
                let first = Marked::of(*first);
                marked.repeats(&first, self.now_ms) || (by_send.is_some() && marked.is_attempt_of(&first))
            });
            let (first, in_batch) = match (found, in_batch) {
                (Some(first), _) => (first, None),
                (None, Some((index, first))) => (FirstCopy::of(&first).unwrap_or_default(), Some(index)),
                (None, None) => {
                    // A half message takes its id only with its commit.
                    earlier.extend(
                        keys.filter(|key| !marked.is_half() || Some(*key) == by_send).map(|key| (key, (at, record))),
                    );
                    continue;
                }
            };
            let is_repeat = first.unique_id().map(str::as_bytes) != marked.unique;
            duplicates.push(Duplicate { index: at, in_batch, is_repeat, first });
        }
        Ok(duplicates)
    }

    fn earlier_attempt(
        &mut self,
        marked: &Marked<'_>,
        key: u64,
        positions: &mut Vec<i64>,
    ) -> Result<Option<FirstCopy>, Refusal> {
        let is_retry = marked.retried_ms.is_some() && !self.checks.is_commit;
        self.look_up(key, is_retry, positions);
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
