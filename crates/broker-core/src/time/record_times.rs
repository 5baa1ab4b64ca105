//! When a record was really stored. Whatever counts a delay or an age from a record asks here, because its timestamp
//! can be wrong in two ways:
//!
//! - It is too early if a clock that was behind gave it while the time was [in doubt](super::doubts).
//! - It is too late if the clock was [set back](super::store_times) before, because store timestamps never decrease.
//!
//! Every correction gives the latest possible time, so that nothing is delivered early. The store's retention applies
//! the doubts itself (`MessageStore::kept_from_ms`).

use std::sync::Arc;

use rocketmq_codec::message::MessageRecord;
use rocketmq_env::Clock;
use rocketmq_store::{MessageStore, StoreError};

use super::cluster_clock::ClusterClock;
use super::doubts::{Doubts, corrected};
use super::store_times::StoreTimes;
use crate::limits::NOTABLE_STEP_MS;
use crate::meta::journal::Journal;

pub(crate) struct RecordTimes {
    clock: Arc<dyn Clock>,
    store: Arc<MessageStore>,
    doubts: Doubts,
    store_times: StoreTimes,
}

impl RecordTimes {
    /// `cluster_clock` is `None` for a broker that compares its clock with no other.
    pub(crate) fn new(
        clock: Arc<dyn Clock>,
        cluster_clock: Option<Arc<ClusterClock>>,
        store: Arc<MessageStore>,
        journal: Arc<Journal>,
    ) -> Self {
        let doubts = Doubts::new(cluster_clock, Arc::clone(&store), journal);
        Self { clock, store, doubts, store_times: StoreTimes::default() }
    }

    /// The latest time at which a record can have been stored, in milliseconds since the epoch.
    pub(crate) fn stored_ms(&self, record: &MessageRecord<'_>) -> i64 {
        self.delay_end_after_doubt(record, record.store_timestamp, Some).unwrap_or_else(|| self.store_times.of(record))
    }

    /// The latest right end of a delay that began when a record was stored in doubt; `None` for any other record.
    /// `given_ms` is the end by the doubted clock, and `end_from` counts the delay from another time.
    pub(crate) fn delay_end_after_doubt(
        &self,
        record: &MessageRecord<'_>,
        given_ms: i64,
        end_from: impl FnOnce(i64) -> Option<i64>,
    ) -> Option<i64> {
        let doubt = self.doubts.about_position(record.physical_offset)?;
        Some(corrected(doubt, given_ms).min(end_from(doubt.time_ms)?))
    }

    /// How long ago, at least, this broker's or an earlier master's clock showed `given_ms`. This is for a time in a
    /// record that may have been stored again since, so that its position says nothing.
    pub(crate) fn elapsed_ms(&self, given_ms: i64) -> i64 {
        let latest_ms = match self.doubts.about_time(given_ms).map(|doubt| doubt.end) {
            None => given_ms,
            Some(Some(end)) => corrected(end, given_ms).min(end.time_ms).max(given_ms),
            // The time is still in doubt.
            Some(None) => return 0,
        };
        // The clock may have been set back since.
        self.clock.now_ms().saturating_sub(latest_ms).max(0)
    }

    /// The position before which the messages of a topic were stored before a time, also after the clock was ahead.
    pub(crate) fn position_at(&self, topic: &str, before_ms: i64) -> Result<i64, StoreError> {
        let by_timestamps = self.store.position_at(topic, before_ms)?;
        // A time that is far ahead suggests that this clock is behind, and then its observations are too early.
        if self.notable_lead_ms().is_none() || before_ms > self.clock.now_ms().saturating_add(NOTABLE_STEP_MS) {
            return Ok(by_timestamps);
        }
        self.observe();
        Ok(by_timestamps.max(self.store_times.position_at(before_ms)))
    }

    /// How far the store timestamps are ahead of the clock, if that is notable.
    pub(crate) fn notable_lead_ms(&self) -> Option<i64> {
        let lead_ms = self.store.last_store_timestamp().saturating_sub(self.clock.now_ms());
        (lead_ms > NOTABLE_STEP_MS).then_some(lead_ms)
    }

    /// Whether any record may have been stored by a clock that was behind.
    pub(crate) fn has_doubts(&self) -> bool {
        !self.store.doubts().is_empty()
    }

    /// The clock, while its time is in doubt.
    #[inline]
    pub(crate) fn doubted_clock(&self) -> Option<&ClusterClock> {
        self.doubts.doubted_clock()
    }

    /// Has to precede each append of a master.
    #[inline]
    pub(crate) fn before_append(&self, is_leading: impl FnOnce() -> bool) {
        if let Some(clock) = self.doubted_clock()
            && is_leading()
        {
            self.doubts.note_append(clock);
        }
    }

    /// Notes if the store timestamps are ahead of the clock. A doubted clock may be behind, and would make delays end
    /// early.
    pub(crate) fn observe(&self) {
        if self.doubted_clock().is_none() {
            self.store_times.observe(&self.store, &*self.clock);
        }
    }

    /// Ends the open doubt if the time is known by now, and saves it. Only a master calls this, before it acts by its
    /// clock.
    pub(crate) fn review(&self) -> Result<(), StoreError> {
        self.doubts.review(&*self.clock)
    }

    /// Another master may continue the open doubt by its own clock.
    pub(crate) fn resigned(&self) {
        self.doubts.resigned();
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};

    use rocketmq_codec::header::ClockVerdict;
    use rocketmq_codec::message::decode_record;
    use rocketmq_env::{FaultFs, Parker, VirtualClock};
    use rocketmq_store::{PutBatch, PutMessage, StoreConfig};

    use super::*;

    const START_MS: i64 = 1_900_000_000_000;
    const HOUR_MS: i64 = 3_600_000;

    /// The bytes of a record that is stored now.
    fn put(store: &MessageStore) -> Vec<u8> {
        let (queue, host) = (store.queue("T", 0).unwrap(), SocketAddr::from((Ipv4Addr::LOCALHOST, 1)).into());
        let message = PutMessage {
            queue: &queue,
            flag: 0,
            sys_flag: 0,
            born_timestamp: 0,
            born_host: host,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: b"body",
            properties: "",
        };
        let (mut batch, mut bytes) = (PutBatch::new(), Vec::new());
        batch.push(store, &message).unwrap();
        store.put(&mut batch).unwrap();
        store.records_from(0, 1, usize::MAX, &mut bytes).unwrap();
        bytes
    }

    #[test]
    fn a_clock_that_was_set_back_moves_the_time_of_a_record_only_once_it_is_confirmed() {
        let machine = Arc::new(VirtualClock::new(START_MS));
        let config = StoreConfig {
            commit_log_segment_bytes: 65_536,
            consume_queue_segment_bytes: 2_000,
            max_hash_slot_num: 100,
            max_index_num: 1_000,
            ..StoreConfig::new("/store")
        };
        let store = MessageStore::open(config, FaultFs::new().process(), machine.clone()).unwrap();
        let bytes = put(&store);
        let (record, _) = decode_record(&bytes, false).unwrap();
        machine.set_wall_ms(START_MS - HOUR_MS);
        let compared = Arc::new(ClusterClock::new(machine));
        let clock: Arc<dyn Clock> = compared.clone();
        let journal = Arc::new(Journal::new(Parker::new(&clock).unparker()));
        let times = RecordTimes::new(clock, Some(Arc::clone(&compared)), Arc::clone(&store), journal);
        let purge_position = || times.position_at("T", START_MS - HOUR_MS + 1).unwrap();

        assert_eq!((purge_position(), times.stored_ms(&record)), (0, START_MS));
        compared.adopt(compared.read(), Some(ClockVerdict::Agreed), START_MS);
        assert_eq!((purge_position(), times.stored_ms(&record)), (store.max_physical_offset(), START_MS - HOUR_MS));
    }
}
