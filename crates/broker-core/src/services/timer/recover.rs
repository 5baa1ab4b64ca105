//! Checks the wheel and the log at the start (`TimerMessageStore#recover`), and rebuilds them from the timer topic.

use rocketmq_log::LogError;
use rocketmq_store::StoreError;

use super::Timers;
use super::follow::WAS_SLAVE;
use super::log::{DAMAGED_LOG, UNIT_BYTES, Unit, magic, unit_at};
use crate::event::BrokerEvent;
use crate::names;
use crate::services::runner::Attempt;

/// The one cause of a rebuild that is no repair.
const IN_MEMORY: &str = "the wheel has no file";
const SNAPSHOTS: &str = "Apache's broker has kept the wheel in snapshots (timerWheelSnapshotFlush)";
const OTHER_PRECISION: &str = "timerPrecisionMs has changed, or the wheel is damaged";

impl Timers {
    /// Truncates the log at the checkpoint, since the rest is read from the topic again, and enters in the wheel what
    /// Apache's broker had written only to the log. Returns why the files cannot be trusted, if they cannot.
    pub(super) fn recover(&mut self) -> Result<Option<&'static str>, StoreError> {
        let store = &self.writer.store;
        let max_offset = store.max_offset(names::TIMER_TOPIC, 0)?;
        if self.queue_offset > max_offset {
            // Of another store, or ahead of a log that lost its end. Nothing was delivered after the last record was stored.
            self.checkpoint.read_ms = self.checkpoint.read_ms.min(store.last_store_timestamp());
            self.checkpoint.queue_offset = max_offset;
            return Ok(Some("config/timercheck is ahead of the commit log"));
        }
        if self.checkpoint.is_copy {
            return Ok(Some(WAS_SLAVE));
        }
        if self.wheel.had_snapshots {
            return Ok(Some(SNAPSHOTS));
        }
        let start = self.checkpoint.log_end;
        if !self.wheel.has_file() || !(self.log.start()..=self.log.end()).contains(&start) || self.queue_offset == 0 {
            let is_unused = max_offset == 0 && self.log.end() == 0 && self.wheel.newest.is_none();
            let cause = if self.wheel.is_in_memory { IN_MEMORY } else { "a file is missing or has another size" };
            return Ok((!is_unused).then_some(cause));
        }
        let unread = store.entries(names::TIMER_TOPIC, 0, self.queue_offset, 1)?;
        let unread = unread.first().map_or(store.max_physical_offset(), |entry| entry.physical_offset);
        let mut reader = self.log.reader();
        if let Some((time, slot)) = self.wheel.newest
            && unit_at(&mut reader, slot.last)?.is_some_and(|unit| unit.due_ms() / self.precision_ms != time)
        {
            return Ok(Some(OTHER_PRECISION));
        }
        let (mut end, mut kept, mut unindexed) = (start, None, Vec::new());
        while let Some((position, unit)) = self.log.next(&mut reader, end)? {
            end = position + UNIT_BYTES as i64;
            if unit.physical_offset >= unread {
                kept.get_or_insert(position);
            }
            // If the rest of a slot was about to replace it, the slot still has all of it.
            if kept.is_none() && unit.magic & magic::REST == 0 {
                unindexed.push((position, unit));
            }
        }
        if !self.wheel.ends_before(end) {
            return Ok(Some(DAMAGED_LOG));
        }
        let kept = kept.unwrap_or(end);
        self.wheel.cut(kept, |position| {
            Ok::<_, LogError>(unit_at(&mut reader, position)?.map_or((-1, 0), |unit| (unit.before, unit.count())))
        })?;
        for (position, unit) in unindexed {
            let time = unit.due_ms() / self.precision_ms;
            if unit.due_ms() >= self.checkpoint.read_ms && self.wheel.get(time).is_none_or(|slot| slot.last < position)
            {
                self.wheel.add(time, position, unit.count());
            }
        }
        drop(reader);
        self.log.cut(kept)?;
        if self.checkpoint.slots.is_some_and(|slots| slots != self.wheel.slots().len() as i64) {
            return Ok(Some("the wheel does not match config/timercheck"));
        }
        Ok((!self.chains_are_intact()?).then_some(DAMAGED_LOG))
    }

    /// Whether each slot leads through all of its units, and through no others. The log has no checksums.
    fn chains_are_intact(&self) -> Result<bool, LogError> {
        let mut reader = self.log.reader();
        let records = 0..self.writer.store.max_physical_offset();
        for (time, slot) in self.wheel.slots() {
            let (mut at, mut first, mut count) = (slot.last, -1, 0);
            while at >= 0 {
                let is_valid = |unit: &Unit| {
                    unit.before < at
                        && unit.due_ms() / self.precision_ms == *time
                        && records.contains(&unit.physical_offset)
                };
                let Some(unit) = unit_at(&mut reader, at)?.filter(is_valid) else { return Ok(false) };
                (first, at, count) = (at, unit.before, count + unit.count());
            }
            if (first, count) != (slot.first, slot.count) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Empties a wheel that cannot be trusted. The next batches enter every message of the timer topic again that the
    /// checkpoint does not show as delivered. A crash meanwhile leads to another rebuild.
    pub(super) fn begin_rebuild(&mut self) -> Attempt {
        if self.damage.is_none() || self.is_rebuilding {
            return Ok(());
        }
        self.wheel.clear()?;
        self.log.cut(self.log.start())?;
        self.open.clear();
        self.rolled.clear();
        self.writer.congested_slots.lock().clear();
        self.writer.stats.timers.metrics.lock().timing_count.clear();
        self.queue_offset = self.writer.store.min_offset(names::TIMER_TOPIC, 0)?;
        self.to_reach = Some(self.checkpoint.clone());
        (self.carried_to, self.expired_to) = (0, 0);
        (self.aligned_to, self.is_rebuilding) = (Some(self.roll_window), true);
        Ok(())
    }

    /// Trusts the wheel again, once it has all messages.
    pub(super) fn finish_rebuild(&mut self) -> Attempt {
        let Some(cause) = self.damage else { return Ok(()) };
        let had_timers = self.checkpoint.queue_offset > 0 && !self.checkpoint.is_copy;
        self.checkpoint.log_end = self.log.start();
        self.maybe_delivered = self.writer.store.last_store_timestamp() / self.precision_ms;
        self.write_checkpoint()?;
        (self.damage, self.is_rebuilding, self.is_copy_unsaved) = (None, false, false);
        if had_timers && cause != IN_MEMORY {
            let restored: i64 = self.wheel.slots().values().map(|slot| i64::from(slot.count.max(0))).sum();
            let cause = format!("{cause}; {restored} waiting timer message(s) were restored from the commit log");
            self.writer.meta.config().events.emit(BrokerEvent::Repaired { files: "timerwheel and timerlog", cause });
        }
        Ok(())
    }
}
