//! Enqueues messages into the wheel (`TimerMessageStore#enqueue`, `#doEnqueue`).

use std::sync::Arc;

use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, properties};

use super::Timers;
use super::log::{Unit, magic};
use crate::names;
use crate::pipeline::delivery::{CHUNK, Delivery};
use crate::services::runner::Attempt;
use crate::stats::timers::Counts;

impl Timers {
    /// Enters the next batch of the timer topic in the wheel; returns whether that was all of it.
    pub(super) fn enqueue(&mut self) -> Attempt<bool> {
        let writer = Arc::clone(&self.writer);
        let entries = writer.store.entries(names::TIMER_TOPIC, 0, self.queue_offset, CHUNK)?;
        if let Some(last) = entries.last() {
            let now_ms = writer.clock.now_ms();
            let (mut delivery, mut buffer, mut units, mut counts) =
                (Delivery::new(&writer), Vec::new(), Vec::new(), Counts::default());
            for entry in &entries {
                let Some(message) = delivery.read(names::TIMER_TOPIC, entry.physical_offset, &mut buffer)? else {
                    continue;
                };
                let Some((topic, out_ms, unit)) = self.unit_of(&message, entry.size, now_ms) else {
                    delivery.drop_message(names::TIMER_TOPIC, "the message names no delivery time or destination");
                    continue;
                };
                counts.add(topic, unit.count());
                if let Some(measures) = &writer.stats.measures {
                    measures.delays.add(topic, (out_ms.saturating_sub(message.born_timestamp) / 1_000) as f64);
                }
                units.push(unit);
            }
            delivery.commit()?;
            units.into_iter().for_each(|unit| self.enter(unit));
            self.queue_offset = last.queue_offset + 1;
            writer.stats.timers.add(counts, now_ms);
            self.changed();
        }
        writer.stats.timers.progress.lock().queue_offset = self.queue_offset;
        self.log.write_out()?;
        Ok(entries.len() < CHUNK)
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
        let window = self.writer.meta.config().timer_roll_window_slot;
        let window_ms = window * self.precision_ms;
        // However late a message is, it goes into its own slot, where its recall is.
        let written_ms = (now_ms - now_ms.rem_euclid(self.precision_ms)).min(out_ms.saturating_add(window_ms));
        let (delay_ms, roll) = match out_ms - written_ms - window_ms {
            ..=0 => (out_ms - written_ms, 0),
            // Enough time is left for the next round.
            beyond if beyond < window_ms / 3 => (window / 2 * self.precision_ms, magic::ROLL),
            _ => (window_ms, magic::ROLL),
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
