//! Records which messages a master stores while its time is in doubt, so that none of them expires or is delivered
//! early if that time is behind. The record is a change in the log, so it precedes them on every replica.

use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_codec::header::MAX_CLOCK_SKEW_MS;
use rocketmq_store::{Doubt, DoubtEnd, MessageStore, StoreError};

use super::cluster_clock::ClusterClock;
use crate::meta::journal::{Journal, Key};

/// Only doubts in which the time may have been wrong are kept, and a clock rarely is.
const MAX_DOUBTS: usize = 64;

pub(crate) struct Doubts {
    /// `None` for a broker that compares its clock with no other.
    clock: Option<Arc<ClusterClock>>,
    store: Arc<MessageStore>,
    journal: Arc<Journal>,
    /// The lowest [offset](ClusterClock::offset_ms) of the clock in the open doubt. It is `None` if that began before
    /// this broker became the master. The lock also orders all changes of the doubts.
    lowest_offset_ms: Mutex<Option<i64>>,
}

impl Doubts {
    pub(crate) fn new(clock: Option<Arc<ClusterClock>>, store: Arc<MessageStore>, journal: Arc<Journal>) -> Self {
        Self { clock, store, journal, lowest_offset_ms: Mutex::new(None) }
    }

    /// The clock, while its time is in doubt.
    #[inline]
    pub(crate) fn doubted_clock(&self) -> Option<&ClusterClock> {
        self.clock.as_deref().filter(|clock| clock.is_doubtful())
    }

    /// Has to precede each append by a doubted clock.
    pub(crate) fn note_append(&self, clock: &ClusterClock) {
        let mut lowest_offset_ms = self.lowest_offset_ms.lock();
        let mut doubts = self.store.doubts();
        if doubts.last().is_some_and(|last| last.end.is_none()) {
            *lowest_offset_ms = lowest_offset_ms.map(|lowest| lowest.min(clock.offset_ms()));
            return;
        }
        if doubts.len() >= MAX_DOUBTS {
            doubts.remove(0);
        }
        let from_ms = self.store.last_store_timestamp();
        doubts.push(Doubt { position: self.store.max_physical_offset(), from_ms, end: None });
        self.store.set_doubts(doubts);
        self.journal.note(|| Key::Doubts);
        *lowest_offset_ms = Some(clock.offset_ms());
    }

    /// Ends the open doubt if the time is known by now, and saves it. Only a master calls this, before it acts by its
    /// clock.
    pub(crate) fn review(&self, now_ms: impl Fn() -> i64) -> Result<(), StoreError> {
        let mut lowest_offset_ms = self.lowest_offset_ms.lock();
        let mut doubts = self.store.doubts();
        let Some(open) = doubts.pop_if(|last| last.end.is_none()) else { return Ok(()) };
        if self.doubted_clock().is_none() {
            let error_ms = match (&self.clock, lowest_offset_ms.take()) {
                (Some(clock), Some(lowest)) => Some(clock.offset_ms() - lowest),
                _ => None,
            };
            let was_right = error_ms.is_some_and(|error_ms| error_ms <= MAX_CLOCK_SKEW_MS);
            if !was_right {
                // The position is read first, so that all before it was stored by that time.
                let position = self.store.max_physical_offset();
                doubts.push(Doubt { end: Some(DoubtEnd { position, time_ms: now_ms(), error_ms }), ..open });
            }
            self.store.set_doubts(doubts);
            self.journal.note(|| Key::Doubts);
        }
        // Sends must not wait for the file.
        drop(lowest_offset_ms);
        self.store.save_cutoffs()
    }

    /// The latest right time for one that this broker or an earlier master has given a pop. It is `i64::MAX` while
    /// that time is still in doubt.
    pub(crate) fn corrected(&self, given_ms: i64) -> i64 {
        let doubts = self.store.doubts();
        let Some(doubt) = doubts.iter().rfind(|doubt| doubt.from_ms <= given_ms) else { return given_ms };
        match doubt.end {
            Some(end) => end.corrected(given_ms).min(end.time_ms).max(given_ms),
            None => i64::MAX,
        }
    }

    /// Another master may continue the open doubt by its own clock.
    pub(crate) fn resigned(&self) {
        *self.lowest_offset_ms.lock() = None;
    }
}
