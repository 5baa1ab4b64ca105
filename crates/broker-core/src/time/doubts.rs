//! Records which messages a master stores while its time is in doubt, so that none of them expires or is delivered
//! early if that time is behind. The record is a change in the log, so it precedes them on every replica.

use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_codec::header::MAX_CLOCK_SKEW_MS;
use rocketmq_env::Clock;
use rocketmq_store::{Doubt, DoubtEnd, MessageStore, StoreError};

use super::cluster_clock::ClusterClock;
use crate::meta::journal::{Journal, Key};

/// Only doubts in which the time may have been wrong are kept, and a clock rarely is.
const MAX_DOUBTS: usize = 64;

pub(super) struct Doubts {
    /// `None` for a broker that compares its clock with no other.
    clock: Option<Arc<ClusterClock>>,
    store: Arc<MessageStore>,
    journal: Arc<Journal>,
    /// The lowest [offset](ClusterClock::offset_ms) of the clock in the open doubt. It is `None` if that began before
    /// this broker became the master. The lock also orders all changes of the doubts.
    lowest_offset_ms: Mutex<Option<i64>>,
}

impl Doubts {
    pub(super) fn new(clock: Option<Arc<ClusterClock>>, store: Arc<MessageStore>, journal: Arc<Journal>) -> Self {
        Self { clock, store, journal, lowest_offset_ms: Mutex::new(None) }
    }

    #[inline]
    pub(super) fn doubted_clock(&self) -> Option<&ClusterClock> {
        self.clock.as_deref().filter(|clock| clock.is_doubtful())
    }

    /// Has to precede each append by a doubted clock.
    pub(super) fn note_append(&self, clock: &ClusterClock) {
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

    pub(super) fn review(&self, clock: &dyn Clock) -> Result<(), StoreError> {
        let mut lowest_offset_ms = self.lowest_offset_ms.lock();
        let mut doubts = self.store.doubts();
        let Some(open) = doubts.pop_if(|last| last.end.is_none()) else { return Ok(()) };
        if self.doubted_clock().is_none() {
            let error_ms = match (&self.clock, lowest_offset_ms.take()) {
                (Some(compared), Some(lowest)) => Some(compared.offset_ms() - lowest),
                _ => None,
            };
            let was_right = error_ms.is_some_and(|error_ms| error_ms <= MAX_CLOCK_SKEW_MS);
            if !was_right {
                // The position is read first, so that all before it was stored by that time.
                let position = self.store.max_physical_offset();
                doubts.push(Doubt { end: Some(DoubtEnd { position, time_ms: clock.now_ms(), error_ms }), ..open });
            }
            self.store.set_doubts(doubts);
            self.journal.note(|| Key::Doubts);
        }
        // Sends must not wait for the file.
        drop(lowest_offset_ms);
        self.store.save_cutoffs()
    }

    /// The end of the doubt in which the record at a position was stored, if there was one and it has ended.
    pub(super) fn about_position(&self, position: i64) -> Option<DoubtEnd> {
        let last_before = self.store.doubts().into_iter().rfind(|doubt| doubt.position <= position)?;
        last_before.end.filter(|end| position < end.position)
    }

    /// The last doubt in which a clock may have shown a time.
    pub(super) fn about_time(&self, given_ms: i64) -> Option<Doubt> {
        self.store.doubts().into_iter().rfind(|doubt| doubt.from_ms <= given_ms)
    }

    pub(super) fn resigned(&self) {
        *self.lowest_offset_ms.lock() = None;
    }
}

/// The latest right time for a time that the doubted clock has given.
pub(super) fn corrected(doubt: DoubtEnd, given_ms: i64) -> i64 {
    doubt.error_ms.map_or(i64::MAX, |error_ms| given_ms.saturating_add(error_ms))
}
