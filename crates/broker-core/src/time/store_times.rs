//! Store timestamps never decrease, so after the wall clock is set back they lie in the future, and a delay counted
//! from them would be too long by the size of the step. This notes what the clock showed meanwhile.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rocketmq_codec::message::MessageRecord;
use rocketmq_env::Clock;
use rocketmq_store::MessageStore;

/// Observations within this many milliseconds are merged, which bounds their number.
const RESOLUTION_MS: i64 = 250;

/// Log position to a wall time at which everything before it was already stored. Empty unless the clock was set back.
#[derive(Debug, Default)]
pub(super) struct StoreTimes(Mutex<BTreeMap<i64, i64>>);

impl StoreTimes {
    /// Records the end of the log if its timestamps are ahead of the clock.
    pub(super) fn observe(&self, store: &MessageStore, clock: &dyn Clock) {
        let (end, stamped_ms) = (store.max_physical_offset(), store.last_store_timestamp());
        let now_ms = clock.now_ms();
        if stamped_ms <= now_ms {
            return;
        }
        let mut times = self.0.lock();
        while let Some(last) = times.last_entry()
            && *last.key() <= end
            && last.get() / RESOLUTION_MS >= now_ms / RESOLUTION_MS
        {
            last.remove();
        }
        times.entry(end).or_insert(now_ms);
        while let Some(first) = times.first_entry()
            && *first.key() <= store.min_physical_offset()
        {
            first.remove();
        }
    }

    /// A position before which everything was stored before a time, although the store timestamps are later; 0 without one.
    pub(super) fn position_at(&self, before_ms: i64) -> i64 {
        self.0.lock().iter().rfind(|(_, time)| **time < before_ms).map_or(0, |(position, _)| *position)
    }

    /// The latest wall time at which the record can have been stored, in milliseconds.
    pub(super) fn of(&self, record: &MessageRecord<'_>) -> i64 {
        let observed = self.0.lock().range(record.physical_offset + 1..).next().map(|(_, time)| *time);
        observed.map_or(record.store_timestamp, |time| time.min(record.store_timestamp))
    }
}
