//! Timers on a slave. It keeps only the master's checkpoint, and builds its wheel from the timer topic when it is promoted.

use std::time::Duration;

use rocketmq_codec::message::decode_record;
use rocketmq_store::StoreError;

use super::checkpoint::TimerCheckpoint;
use super::{CHECKPOINT_INTERVAL, Timers};
use crate::names;
use crate::pipeline::delivery::CHUNK;
use crate::services::runner::Attempt;

pub(super) const WAS_SLAVE: &str = "the broker was a slave";
/// The shared read time of an idle master advances by this many slots at once, because each step costs a slave a flush.
const IDLE_STEP_SLOTS: i64 = 3_600;

impl Timers {
    /// Offers the checkpoint to slaves. Apache's, once promoted, visits every slot from the read time on, which takes minutes from
    /// 1970. So that time advances even while there are no timers and nothing is written.
    pub(super) fn share_checkpoint(&self) {
        let mut shared = self.checkpoint.clone();
        if self.damage.is_none() && self.checkpoint_due.is_none() {
            let now_ms = self.writer.clock.now_ms();
            let first_ms = self.wheel.first().map_or(now_ms, |(time, _)| time * self.precision_ms);
            let step_ms = IDLE_STEP_SLOTS * self.precision_ms;
            shared.read_ms = shared.read_ms.max(first_ms.min(now_ms - now_ms.rem_euclid(step_ms)));
        }
        *self.writer.meta.timer_checkpoint.lock() = shared.encode();
    }

    /// A slave's round: saves the master's latest checkpoint.
    pub(crate) fn follow(&mut self) -> Attempt<Duration> {
        let TimerCheckpoint { read_ms, queue_offset, .. } =
            TimerCheckpoint::decode(&self.writer.meta.timer_checkpoint.lock());
        self.maybe_delivered = self.writer.store.last_store_timestamp() / self.precision_ms;
        if queue_offset != self.checkpoint.queue_offset || queue_offset > 0 && read_ms != self.checkpoint.read_ms {
            self.adopt(read_ms, queue_offset);
        }
        if self.checkpoint.is_copy && self.checkpoint_due.is_some() {
            // Flush the deliveries that it covers first.
            self.writer.store.flush()?;
            self.checkpoint_file.write(&self.checkpoint)?;
            self.checkpoint_due = None;
        }
        self.report_checkpoint(read_ms, queue_offset);
        Ok(CHECKPOINT_INTERVAL)
    }

    /// Discards the wheel, which may point to records that were truncated.
    pub(super) fn log_truncated(&mut self) -> Attempt {
        let max_offset = self.writer.store.max_offset(names::TIMER_TOPIC, 0)?;
        if self.queue_offset > 0 {
            self.adopt(self.checkpoint.read_ms, self.checkpoint.queue_offset.min(max_offset));
            self.share_checkpoint();
        }
        self.follow().map(drop)
    }

    fn adopt(&mut self, read_ms: i64, queue_offset: i64) {
        self.checkpoint = TimerCheckpoint { read_ms, queue_offset, is_copy: true, ..TimerCheckpoint::default() };
        (self.queue_offset, self.damage, self.checkpoint_due) = (queue_offset, Some(WAS_SLAVE), Some(Duration::ZERO));
    }

    /// Whether a message before this position of the commit log may still wait at the master.
    pub(super) fn waits_at_master(&self, position: i64) -> Result<bool, StoreError> {
        let (store, master) = (&self.writer.store, self.writer.replicas.upstream.lock().clone());
        // The master carries waiting messages forward before it deletes a file.
        if position <= master.log_start {
            return Ok(false);
        }
        let (mut offset, mut buffer) = (0, Vec::new());
        loop {
            let mut entries = store.entries(names::TIMER_TOPIC, 0, offset, CHUNK)?;
            entries.retain(|entry| entry.physical_offset < position);
            let Some(last) = entries.last() else { return Ok(false) };
            offset = last.queue_offset + 1;
            for entry in entries {
                buffer.clear();
                store.record_at(entry.physical_offset, &mut buffer)?;
                let out_ms = decode_record(&buffer, false)
                    .ok()
                    .and_then(|(message, _)| Some(self.unit_of(&message, entry.size, self.checkpoint.read_ms)?.1));
                if out_ms.is_some_and(|out_ms| !self.checkpoint.has_delivered(entry.queue_offset, out_ms)) {
                    return Ok(true);
                }
            }
        }
    }
}
