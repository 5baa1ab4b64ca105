//! Checks the wheel and the log at the start (`TimerMessageStore#recover`), and rebuilds them from the timer topic.

use std::collections::HashMap;
use std::sync::Arc;

use rocketmq_log::LogError;
use rocketmq_store::StoreError;
use smol_str::SmolStr;

use super::Timers;
use super::dequeue::{identity, roll_times};
use super::follow::WAS_SLAVE;
use super::log::{DAMAGED_LOG, UNIT_BYTES, Unit, magic, unit_at};
use crate::event::BrokerEvent;
use crate::names;
use crate::pipeline::delivery::{CHUNK, Delivery};
use crate::services::runner::Attempt;
use crate::stats::timers::Counts;

/// The one cause of a rebuild that is no repair.
const IN_MEMORY: &str = "the wheel has no file";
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

    /// Enters every message of the timer topic again that the checkpoint does not show as delivered. Can be repeated after a failure or a crash.
    pub(super) fn rebuild(&mut self, cause: &str) -> Attempt {
        let writer = Arc::clone(&self.writer);
        let now_ms = writer.clock.now_ms();
        let (mut delivery, mut buffer, mut offset) = (Delivery::new(&writer), Vec::new(), 0);
        // By topic, identity and number of rolls: a rolled copy replaces its predecessor.
        let mut waiting: HashMap<(SmolStr, String, i64), Vec<Unit>> = HashMap::new();
        loop {
            let entries = writer.store.entries(names::TIMER_TOPIC, 0, offset, CHUNK)?;
            let Some(last) = entries.last() else { break };
            offset = last.queue_offset + 1;
            for entry in entries.iter().filter(|entry| entry.physical_offset >= writer.store.min_physical_offset()) {
                let Some(message) = delivery.read(names::TIMER_TOPIC, entry.physical_offset, &mut buffer)? else {
                    continue;
                };
                let Some((topic, out_ms, unit)) = self.unit_of(&message, entry.size, now_ms) else { continue };
                if self.checkpoint.has_delivered(entry.queue_offset, out_ms) {
                    continue;
                }
                let mut key = (topic.into(), identity(&message), roll_times(&message) - 1);
                waiting.get_mut(&key).and_then(Vec::pop);
                key.2 += 1;
                waiting.entry(key).or_default().push(unit);
            }
        }
        let (mut units, mut counts) = (Vec::new(), Counts::default());
        for ((topic, ..), copies) in waiting {
            counts.add(&topic, copies.iter().map(Unit::count).sum());
            units.extend(copies);
        }
        units.sort_unstable_by_key(|unit| unit.physical_offset);
        let report = format!("{cause}; {} waiting timer message(s) were restored from the commit log", units.len());
        let had_timers = self.checkpoint.queue_offset > 0 && !self.checkpoint.is_copy;

        self.wheel.clear()?;
        self.checkpoint.log_end = self.log.start();
        self.log.cut(self.log.start())?;
        self.open.clear();
        writer.congested_slots.lock().clear();
        units.into_iter().for_each(|unit| self.enter(unit));
        self.queue_offset = offset.max(writer.store.min_offset(names::TIMER_TOPIC, 0)?);
        (self.maybe_delivered, self.carried_to) = (writer.store.last_store_timestamp() / self.precision_ms, 0);
        self.write_checkpoint()?;
        self.damage = None;

        writer.stats.timers.metrics.lock().timing_count.clear();
        writer.stats.timers.add(counts, now_ms);
        if had_timers && cause != IN_MEMORY {
            writer.meta.config().events.emit(BrokerEvent::Repaired { files: "timerwheel and timerlog", cause: report });
        }
        delivery.commit()?;
        Ok(())
    }
}
