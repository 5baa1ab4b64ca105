//! Dequeues messages from the wheel (`TimerMessageStore#dequeue`).

use std::collections::{HashSet, VecDeque};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, properties};
use rocketmq_store::MessageStore;

use super::Timers;
use super::log::{DAMAGED_LOG, Unit, magic, unit_at};

use crate::message::batch::InnerMessage;
use crate::names;
use crate::pipeline::delivery::{CHUNK, Delivery, read_record};
use crate::pipeline::routing::{requested_ms, slot_start_ms};
use crate::pipeline::writer::Writer;
use crate::services::copies::{Side, has_copy};
use crate::services::runner::Attempt;
use crate::stats::timers::Counts;

/// The values of `timerPrecisionMs`, widest first. A message may have been stored under another one than the current.
const PRECISIONS_MS: [i64; 4] = [1_000, 500, 200, 100];

/// A slot that is being dequeued. Apache's broker delivers a slot when it has passed; here each message leaves at its own time.
#[derive(Debug, Default)]
pub(super) struct OpenSlot {
    /// Position of the last unit that was loaded.
    last: Option<i64>,
    /// What is left, by due time and position.
    waiting: VecDeque<(i64, i64, Unit)>,
    /// The messages that were recalled, as `topic+id`.
    recalled: HashSet<String>,
    /// Whether the wheel may have both a message of this slot and its rolled copy.
    pub(super) has_rolled: bool,
}

impl Timers {
    /// Takes one batch of what is due by `until_ms` out of a slot, and removes the slot when it is empty. A message that is not due at `now_ms`
    /// is rolled: stored in the timer topic again. Returns whether anything changed.
    pub(super) fn dequeue(&mut self, time: i64, now_ms: i64, until_ms: i64) -> Attempt<bool> {
        let Some(&slot) = self.wheel.get(time) else { return Ok(false) };
        if !self.load_slot(time, slot.last, now_ms)? {
            return Ok(self.damaged());
        }
        let writer = Arc::clone(&self.writer);
        let open = self.open.entry(time).or_default();
        let (mut delivery, mut buffer, mut counts, mut handled) =
            (Delivery::new(&writer), Vec::new(), Counts::new(&*writer), 0);
        for (_, _, unit) in open.waiting.iter().take(CHUNK).take_while(|(due_ms, ..)| *due_ms <= until_ms) {
            if delivery.is_full() {
                break;
            }
            handled += 1;
            let Some(message) = delivery.read(names::TIMER_TOPIC, unit.physical_offset, &mut buffer)? else {
                // The unit may be what is damaged. If it is the record, the rebuild reports that.
                if unit.physical_offset >= writer.store.min_physical_offset() {
                    return Ok(self.damaged());
                }
                continue;
            };
            let [topic, key] = properties::get_each(&message.properties, [name::REAL_TOPIC, name::UNIQ_KEY])
                .map(Option::unwrap_or_default);
            counts.add(topic, unit.physical_offset, -unit.count());
            let rolls = unit.magic & magic::ROLL != 0 || due_ms(&message) > now_ms;
            let is_recalled = !open.recalled.is_empty() && open.recalled.contains(&format!("{topic}+{key}"));
            let is_done = !rolls && (is_recalled || unit.magic & magic::DELETE != 0);
            if is_done || time <= self.maybe_delivered && has_successor(&writer.store, &message, topic)? {
                continue;
            }
            let Some(mut to) = delivery.destination(&message) else { continue };
            let mut text = message.properties.to_string();
            properties::set(&mut text, name::TIMER_ENQUEUE_MS, &unit.written_ms.to_string());
            properties::set(&mut text, name::TIMER_DEQUEUE_MS, &now_ms.to_string());
            let is_postponed = postpone_after_doubt(&writer, &message, &mut text, (!rolls).then_some(now_ms));
            if rolls || is_postponed {
                properties::set(&mut text, name::TIMER_ROLL_TIMES, &(roll_times(&message) + 1).to_string());
                to = (names::TIMER_TOPIC, 0);
                open.has_rolled = true;
            }
            delivery.deliver(InnerMessage::of(&message, to.0, to.1, text))?;
        }
        delivery.commit()?;
        open.waiting.drain(..handled);
        writer.stats.timers.add(counts, now_ms);
        if open.waiting.is_empty() && until_ms >= (time + 1) * self.precision_ms {
            self.open.remove(&time);
            self.wheel.remove(time);
            writer.congested_slots.lock().remove(&time);
            self.checkpoint_due = Some(Duration::ZERO);
            return Ok(true);
        }
        Ok(handled > 0)
    }

    /// See [`TimerCheckpoint::aligned_to`](super::TimerCheckpoint::aligned_to).
    pub(super) fn alignment(&self) -> Option<i64> {
        if self.open.values().any(|open| open.has_rolled) {
            return None;
        }
        self.aligned_to
    }

    fn damaged(&mut self) -> bool {
        self.damage = Some(DAMAGED_LOG);
        true
    }

    /// Loads the units that came into a slot since the last time; false if their chain is broken.
    fn load_slot(&mut self, time: i64, last: i64, now_ms: i64) -> Attempt<bool> {
        let open = self.open.entry(time).or_default();
        let slot_is_due = now_ms >= time * self.precision_ms + PRECISIONS_MS[0];
        let (mut at, mut reader, mut buffer, mut loaded) = (last, self.log.reader(), Vec::new(), Vec::new());
        while at > open.last.unwrap_or(-1) {
            let Some(unit) = unit_at(&mut reader, at)?.filter(|unit| unit.before < at) else { return Ok(false) };
            let (is_recall, mut due) = (unit.magic & magic::DELETE != 0, i64::MIN);
            if unit.magic & magic::ROLL == 0 && (is_recall || !slot_is_due) {
                match read_record(&self.writer.store, unit.physical_offset, &mut buffer)? {
                    Some(message) => {
                        open.recalled.extend(recalled_by(&message));
                        // A recall marker is dequeued last, so that a restart still finds it.
                        let latest = time * self.precision_ms + PRECISIONS_MS[0];
                        due = if is_recall { slot_end_ms(&message) } else { due_ms(&message) }.min(latest);
                    }
                    None if unit.physical_offset >= self.writer.store.min_physical_offset() => return Ok(false),
                    None => {}
                }
            }
            loaded.push((due, at, unit));
            at = unit.before;
        }
        if !loaded.is_empty() {
            open.waiting.extend(loaded);
            open.waiting.make_contiguous().sort_by_key(|(due, position, unit)| (*due, unit.count() < 0, *position));
        }
        open.last = Some(last);
        Ok(true)
    }

    /// Replaces each open slot by what is left of it, for whichever broker continues.
    pub(super) fn close_open_slots(&mut self) {
        for (time, mut open) in mem::take(&mut self.open) {
            if self.wheel.get(time).map(|slot| slot.last) != open.last {
                self.maybe_delivered = self.maybe_delivered.max(time);
                if open.has_rolled {
                    self.aligned_to = None;
                }
                continue;
            }
            self.wheel.remove(time);
            open.waiting.make_contiguous().sort_unstable_by_key(|(_, position, _)| *position);
            for (_, _, unit) in open.waiting {
                self.enter(Unit { magic: unit.magic | magic::REST, ..unit });
            }
        }
    }
}

/// What a marker recalls, as `topic+id`.
pub(super) fn recalled_by(marker: &MessageRecord<'_>) -> Option<String> {
    Some(format!("{}+{}", properties::get(&marker.properties, name::REAL_TOPIC)?, recalled_id(marker)?))
}

/// The id that a marker recalls: only a message of its own topic, whatever `appendTopicForTimerDeleteKey` was.
pub(crate) fn recalled_id<'m>(marker: &'m MessageRecord<'_>) -> Option<&'m str> {
    let [topic, key] = properties::get_each(&marker.properties, [name::REAL_TOPIC, name::TIMER_DEL_UNIQKEY]);
    Some(key?.trim_start_matches(&format!("{}+", topic?)))
}

/// The latest end that the slot can have had when the message was sent.
pub(crate) fn slot_end_ms(message: &MessageRecord<'_>) -> i64 {
    let out_ms: i64 =
        properties::get(&message.properties, name::TIMER_OUT_MS).and_then(|ms| ms.parse().ok()).unwrap_or(0);
    out_ms.saturating_add(PRECISIONS_MS.into_iter().find(|precision| out_ms % precision == 0).unwrap_or(0))
}

/// When a message may be delivered. The end of its slot bounds a delay that would be counted from the store time of a rolled copy.
fn due_ms(message: &MessageRecord<'_>) -> i64 {
    requested_ms(&message.properties, message.store_timestamp).unwrap_or(i64::MAX).min(slot_end_ms(message))
}

/// Turns a delay that a doubted clock has counted into the right delivery time, in `text`, the properties of the
/// message's next copy. Returns whether that time is after `leaves_ms`, at which the message leaves its last slot, and
/// gives it a new slot then. Until that moment it keeps its slot, because a recall looks for it there.
fn postpone_after_doubt(
    writer: &Writer,
    message: &MessageRecord<'_>,
    text: &mut String,
    leaves_ms: Option<i64>,
) -> bool {
    let due_from = |start_ms| requested_ms(&message.properties, start_ms).ok();
    if let Some(due_ms) = writer.record_times.delay_end_after_doubt(message, slot_end_ms(message), due_from) {
        properties::remove(text, name::TIMER_DELAY_SEC);
        properties::remove(text, name::TIMER_DELAY_MS);
        properties::set(text, name::TIMER_DELIVER_MS, &due_ms.to_string());
    }
    let Some(leaves_ms) = leaves_ms else { return false };
    // Counted from the beginning of time, a delay has passed. So only a delivery time can be later.
    let due_ms = requested_ms(text, i64::MIN).unwrap_or(i64::MIN);
    if due_ms <= leaves_ms {
        return false;
    }
    properties::set(text, name::TIMER_OUT_MS, &slot_start_ms(&writer.meta.config(), due_ms).to_string());
    true
}

/// When a message of the timer topic is due, in milliseconds since the epoch; `None` if the service has passed that time.
pub(crate) fn pending_until(writer: &Writer, message: &MessageRecord<'_>) -> Option<i64> {
    let progress = writer.stats.timers.progress.lock();
    Some(due_ms(message))
        .filter(|due_ms| *due_ms > progress.delivered_ms || message.queue_offset >= progress.queue_offset)
}

pub(crate) fn roll_times(message: &MessageRecord<'_>) -> i64 {
    let times =
        properties::get(&message.properties, name::TIMER_ROLL_TIMES).and_then(|times| times.parse::<i32>().ok());
    times.map_or(0, i64::from)
}

/// Whether the key index shows that a message was already delivered to `topic`, or rolled.
fn has_successor(store: &MessageStore, message: &MessageRecord<'_>, topic: &str) -> Attempt<bool> {
    let is_rolled = |copy: &MessageRecord<'_>| roll_times(copy) > roll_times(message);
    match has_copy(store, message, (topic, Side::After), |_| true)? {
        Some(false) => Ok(has_copy(store, message, (names::TIMER_TOPIC, Side::After), is_rolled)? == Some(true)),
        is_delivered => Ok(is_delivered == Some(true)),
    }
}
