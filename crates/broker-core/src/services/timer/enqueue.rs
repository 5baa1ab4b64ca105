//! Enqueues messages into the wheel (`TimerMessageStore#enqueue`, `#doEnqueue`).

use std::sync::Arc;

use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, properties};
use rocketmq_store::QueueEntry;

use super::checkpoint::TimerCheckpoint;
use super::departures::RolledCopy;
use super::log::{Unit, magic};
use super::{Role, Timers};
use crate::names;
use crate::pipeline::delivery::{CHUNK, Delivery};
use crate::services::runner::Attempt;
use crate::stats::timers::Counts;

impl Timers {
    /// Enters the next batch of the timer topic in the wheel; returns whether that was all of it. For a slave, all ends
    /// with its master's checkpoint.
    pub(super) fn enqueue(&mut self, role: Role) -> Attempt<bool> {
        self.log.write_out()?;
        let end = self.to_reach.as_ref().map_or(i64::MAX, |checkpoint| checkpoint.queue_offset);
        let mut entries = self.writer.store.entries(names::TIMER_TOPIC, 0, self.queue_offset, CHUNK)?;
        entries.retain(|entry| entry.queue_offset < end);
        let entered = self.enter_messages(&entries, role)?;
        self.log.write_out()?;
        if role == Role::Master && self.damage.is_none() && self.to_reach.is_none() {
            self.writer.stats.timers.progress.lock().queue_offset = self.queue_offset;
        }
        if entered < entries.len() || entries.len() == CHUNK {
            return Ok(false);
        }
        self.forget_rolled()?;
        let Some(TimerCheckpoint { read_ms, .. }) = self.to_reach else { return Ok(true) };
        // A checkpoint says nothing of the messages after its offset.
        if self.queue_offset <= end {
            self.forget_delivered(read_ms)?;
        }
        self.to_reach = None;
        Ok(role == Role::Slave)
    }

    /// Returns how many of the entries it has passed. A slave stops at a record that it cannot read.
    fn enter_messages(&mut self, entries: &[QueueEntry], role: Role) -> Attempt<usize> {
        let writer = Arc::clone(&self.writer);
        let (now_ms, log_start) = (writer.clock.now_ms(), writer.store.min_physical_offset());
        let (mut delivery, mut buffer, mut counts) = (Delivery::new(&writer), Vec::new(), Counts::new(&*writer));
        let (mut units, mut rolled, mut passed) = (Vec::new(), Vec::new(), entries.len());
        for (index, entry) in entries.iter().enumerate() {
            // The master of that time has reported what became of such a message.
            let is_read_again = role == Role::Slave || self.is_rebuilding;
            if is_read_again && entry.physical_offset < log_start {
                continue;
            }
            let Some(message) = delivery.read(names::TIMER_TOPIC, entry.physical_offset, &mut buffer)? else {
                if role == Role::Master {
                    continue;
                }
                passed = index;
                break;
            };
            let Some((topic, out_ms, unit)) = self.unit_of(&message, entry.size, now_ms) else {
                if !is_read_again {
                    delivery.drop_message(names::TIMER_TOPIC, "the message names no delivery time or destination");
                }
                continue;
            };
            if self.to_reach.as_ref().is_some_and(|checkpoint| checkpoint.has_delivered(entry.queue_offset, out_ms)) {
                continue;
            }
            if is_read_again || entry.queue_offset < self.inherited_end {
                rolled.extend(RolledCopy::of(&message, out_ms / self.precision_ms));
            } else if let Some(measures) = &writer.stats.measures
                && let Some(destination) = writer.topic_of(topic, entry.physical_offset)
            {
                measures.delayed(destination.stats(), out_ms.saturating_sub(message.born_timestamp));
            }
            counts.add(topic, unit.physical_offset, unit.count());
            units.push(unit);
        }
        let Some(last) = entries.iter().take(passed).next_back() else { return Ok(0) };
        if role == Role::Master {
            delivery.commit()?;
        }
        if self.wheel.slots().is_empty() {
            self.aligned_to = Some(self.roll_window);
        }
        units.into_iter().for_each(|unit| self.enter(unit));
        self.rolled.extend(rolled);
        self.queue_offset = last.queue_offset + 1;
        writer.stats.timers.add(counts, now_ms);
        self.changed();
        Ok(passed)
    }

    /// The destination topic of a message, the start of its final slot, and its unit if it enters the wheel now.
    pub(super) fn unit_of<'m>(
        &self,
        message: &'m MessageRecord<'_>,
        size: i32,
        now_ms: i64,
    ) -> Option<(&'m str, i64, Unit)> {
        let [out_ms, recalls, topic] =
            properties::get_each(&message.properties, [name::TIMER_OUT_MS, name::TIMER_DEL_UNIQKEY, name::REAL_TOPIC]);
        let (topic, out_ms) = (topic?, out_ms?.parse::<i64>().ok()?.max(self.precision_ms));
        let window_ms = self.roll_window * self.precision_ms;
        // However late a message is, it goes into its own slot, where its recall is.
        let written_ms = (now_ms - now_ms.rem_euclid(self.precision_ms)).min(out_ms.saturating_add(window_ms));
        let (delay_ms, roll) = match out_ms - written_ms {
            delay_ms if delay_ms <= window_ms => (delay_ms, 0),
            // It rolls a whole number of windows before it is due, so that each replica chooses the same slot.
            delay_ms => (((delay_ms / self.precision_ms - 1) % self.roll_window + 1) * self.precision_ms, magic::ROLL),
        };
        let unit = Unit {
            before: -1,
            magic: magic::DEFAULT | roll | recalls.map_or(0, |_| magic::DELETE),
            written_ms,
            delay_ms: i32::try_from(delay_ms).ok()?,
            physical_offset: message.physical_offset,
            size,
            topic_hash: properties::java_string_hash(topic),
        };
        Some((topic, out_ms, unit))
    }

    /// Puts a unit at the end of its slot.
    pub(super) fn enter(&mut self, mut unit: Unit) {
        let time = unit.due_ms() / self.precision_ms;
        unit.before = self.wheel.get(time).map_or(-1, |slot| slot.last);
        let place = self.log.push(&unit);
        if self.wheel.add(time, place, unit.count()) > self.writer.meta.config().timer_congest_num_each_slot {
            self.writer.congested_slots.lock().insert(time);
        }
    }
}
