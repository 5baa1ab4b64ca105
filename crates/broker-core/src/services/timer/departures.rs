//! Takes the messages out of the wheel that another broker, or an earlier run, has delivered or rolled.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use rocketmq_codec::message::MessageRecord;

use super::Timers;
use super::counting::Counter;
use super::dequeue::roll_times;
use super::log::{Unit, magic};
use crate::pipeline::delivery::read_record;
use crate::services::copies::identity;
use crate::services::runner::Attempt;

/// A rolled copy that has entered the wheel, where its original may still be.
#[derive(Debug)]
pub(super) struct RolledCopy {
    /// The slot in which it is due. Its original's is a whole number of roll windows before that.
    final_slot: i64,
    physical_offset: i64,
    original: Generation,
}

/// One of the copies of a message: its identity, and how often it has been rolled.
type Generation = (String, i64);

impl RolledCopy {
    /// `None` for a message that has not been rolled.
    pub(super) fn of(message: &MessageRecord<'_>, final_slot: i64) -> Option<Self> {
        let rolls = Some(roll_times(message)).filter(|rolls| *rolls > 0)?;
        Some(Self { final_slot, physical_offset: message.physical_offset, original: (identity(message), rolls - 1) })
    }
}

/// Changes of the wheel. They are collected first, so that a failed read leaves it as it was.
#[derive(Default)]
struct Changes {
    /// All units of each slot that changes.
    slots: BTreeMap<i64, Vec<Unit>>,
    removed: Vec<Unit>,
}

impl Timers {
    /// Removes the originals of the copies that have entered the wheel.
    pub(super) fn forget_rolled(&mut self) -> Attempt {
        if self.rolled.is_empty() {
            return Ok(());
        }
        let phase = |time: i64| time.rem_euclid(self.roll_window);
        let phases: HashSet<i64> = self.rolled.iter().map(|copy| phase(copy.final_slot)).collect();
        // Messages may be equal, so each copy replaces one original before it.
        let mut copies: HashMap<&Generation, Vec<i64>> = HashMap::new();
        for copy in &self.rolled {
            copies.entry(&copy.original).or_default().push(copy.physical_offset);
        }
        let (mut changes, mut buffer) = (Changes::default(), Vec::new());
        for &time in self.wheel.slots().keys().filter(|time| phases.contains(&phase(**time))) {
            let (mut kept, removed_before) = (Vec::new(), changes.removed.len());
            for unit in self.units_of(time)? {
                let message = read_record(&self.writer.store, unit.physical_offset, &mut buffer)?;
                let copy = message
                    .and_then(|message| copies.get_mut(&(identity(&message), roll_times(&message))))
                    .and_then(|positions| positions.pop_if(|position| *position > unit.physical_offset));
                if copy.is_some() { changes.removed.push(unit) } else { kept.push(unit) }
            }
            if changes.removed.len() > removed_before {
                changes.slots.insert(time, kept);
            }
        }
        self.apply(changes)?;
        self.rolled = Vec::new();
        Ok(())
    }

    /// Removes all that is due before `read_ms`. A message that only had to roll by then, and whose copy has not come,
    /// moves on to a later slot: its master may roll it at another time.
    pub(super) fn forget_delivered(&mut self, read_ms: i64) -> Attempt {
        let from_ms = self.writer.clock.now_ms().max(read_ms);
        let (mut changes, mut moved, mut buffer) = (Changes::default(), Vec::new(), Vec::new());
        for &time in self.wheel.slots().keys().take_while(|time| **time * self.precision_ms < read_ms) {
            let mut kept = Vec::new();
            for unit in self.units_of(time)? {
                if unit.magic & magic::ROLL == 0 {
                    if unit.due_ms() < read_ms {
                        changes.removed.push(unit)
                    } else {
                        kept.push(unit)
                    }
                    continue;
                }
                let message = read_record(&self.writer.store, unit.physical_offset, &mut buffer)?;
                match message.as_ref().and_then(|message| self.unit_of(message, unit.size, from_ms)) {
                    Some((_, out_ms, _)) if out_ms < read_ms => changes.removed.push(unit),
                    Some((_, _, later)) => moved.push(later),
                    None => kept.push(unit),
                }
            }
            changes.slots.insert(time, kept);
        }
        for unit in moved {
            let time = unit.due_ms() / self.precision_ms;
            let units = match changes.slots.entry(time) {
                Entry::Occupied(slot) => slot.into_mut(),
                Entry::Vacant(slot) => slot.insert(self.units_of(time)?),
            };
            units.push(unit);
        }
        self.apply(changes)
    }

    /// Removes the messages whose records retention has deleted. The master has carried them forward or dropped them.
    pub(super) fn forget_expired(&mut self) -> Attempt {
        let log_start = self.writer.store.min_physical_offset();
        if log_start <= self.expired_to {
            return Ok(());
        }
        let mut changes = Changes::default();
        for time in self.slots_before(log_start)? {
            let (expired, kept): (Vec<_>, _) =
                self.units_of(time)?.into_iter().partition(|unit| unit.physical_offset < log_start);
            changes.removed.extend(expired);
            changes.slots.insert(time, kept);
        }
        self.apply(changes)?;
        self.expired_to = log_start;
        Ok(())
    }

    fn apply(&mut self, Changes { slots, removed }: Changes) -> Attempt {
        if slots.is_empty() {
            return Ok(());
        }
        let writer = Arc::clone(&self.writer);
        let mut counter = Counter::new(&writer);
        removed.iter().for_each(|unit| counter.add(unit, -unit.count()));
        for (time, mut units) in slots {
            self.wheel.remove(time);
            writer.congested_slots.lock().remove(&time);
            // Retention takes a slot's first unit for its oldest.
            units.sort_unstable_by_key(|unit| unit.physical_offset);
            units.into_iter().for_each(|unit| self.enter(Unit { magic: unit.magic | magic::REST, ..unit }));
        }
        writer.stats.timers.add(counter.counts, writer.clock.now_ms());
        self.changed();
        Ok(self.log.write_out()?)
    }
}
