//! Delay levels: a message waits in the queue of its level, where messages are due in order
//! (`broker/schedule/ScheduleMessageService.java`).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, properties};
use rocketmq_log::with_causes;
use rocketmq_store::{MessageStore, QueueEntry, StoreError};

use super::copies::{Side, awaits_space, has_copy};
use super::runner::Attempt;
use crate::config::BrokerConfig;
use crate::derived::{DerivedState, Occasion, Presence};
use crate::error::BrokerError;
use crate::event::BrokerEvent;
use crate::message::batch::InnerMessage;
use crate::message::queue_entries::is_before;
use crate::meta::progress::Progress;
use crate::names;
use crate::names::RMQ_SYS_SCHEDULE_TOPIC as TOPIC;
use crate::pipeline::delivery::{CHUNK, Delivery, NotAdded};
use crate::pipeline::routing::slot_start_ms;
use crate::pipeline::writer::Writer;

pub(crate) const FILE: &str = "config/delayOffset.json";
/// The group that deliveries are counted for (`MixAll.java`).
const GROUP: &str = "SCHEDULE_CONSUMER";
/// No non-zero delay level is shorter, so a new message is seen before it is due.
const POLL: Duration = Duration::from_secs(1);

/// The levels that can have messages: those configured now, and those of earlier settings.
pub(crate) fn levels(store: &MessageStore) -> BTreeSet<i32> {
    let stored = store.queues_of(TOPIC).into_iter().map(|queue| queue.queue_id() + 1);
    (1..).take(store.config().message_delay_levels.len()).chain(stored).collect()
}

/// How far each level is delivered.
pub(crate) struct DelayLevels;

impl DerivedState for DelayLevels {
    fn needs_log_before(&self, Writer { store, meta, .. }: &Writer, position: i64) -> Result<bool, StoreError> {
        levels(store).into_iter().try_fold(false, |waits, level| {
            let offset = meta.delay_offsets.lock().get(level);
            Ok(waits || is_before(store, TOPIC, level - 1, offset, position)?)
        })
    }

    fn loss(&self, writer: &Writer, _: &str, presence: Presence) -> Result<Option<&'static str>, StoreError> {
        let is_lost = presence != Presence::Found && !writer.store.queues_of(TOPIC).is_empty();
        Ok(is_lost.then_some("the delayed messages and retries in the commit log may be delivered again"))
    }

    fn reconcile(&self, Writer { store, meta, clock, .. }: &Writer, _: Occasion) -> Result<(), BrokerError> {
        let stored = meta.delay_offsets.lock().clone();
        for (&level, &offset) in &stored.offset_table {
            let queue_id = level.saturating_sub(1);
            let (min, mut end) = (store.min_offset(TOPIC, queue_id)?, store.max_offset(TOPIC, queue_id)?);
            if offset > end {
                // What was not due when the last record was stored cannot have been delivered.
                let is_waiting = |entry: &QueueEntry| entry.tags_code > store.last_store_timestamp();
                while end > min && store.entries(TOPIC, queue_id, end - 1, 1)?.iter().any(is_waiting) {
                    end -= 1;
                }
                meta.delay_offsets.lock().set(level, end, clock.now_ms());
            }
        }
        if *meta.delay_offsets.lock() != stored {
            meta.config().events.emit(BrokerEvent::offsets_corrected(FILE));
        }
        meta.delay_offsets.lock().record_levels(store);
        Ok(())
    }

    /// Its progress has all.
    fn pass_on(&self, _: &Writer) -> Attempt {
        Ok(())
    }

    fn share(&self, writer: &Writer, progress: &mut Progress) {
        progress.delays = writer.meta.delay_offsets.lock().clone();
    }

    fn adopt(&self, writer: &Writer, progress: &mut Progress, _: bool) -> Attempt {
        *writer.meta.delay_offsets.lock() = std::mem::take(&mut progress.delays);
        Ok(())
    }
}

/// When a message of the schedule topic is due, in milliseconds since the epoch; `None` if it has left its level.
pub(crate) fn pending_until(writer: &Writer, message: &MessageRecord<'_>) -> Result<Option<i64>, StoreError> {
    if message.queue_offset < writer.meta.delay_offsets.lock().get(message.queue_id + 1) {
        return Ok(None);
    }
    let entries = writer.store.entries(TOPIC, message.queue_id, message.queue_offset, 1)?;
    Ok(entries.first().map(|entry| due_ms(writer, message, entry.tags_code)))
}

/// `tags_code` is that of its queue entry, which holds the due time by the current levels.
fn due_ms(writer: &Writer, message: &MessageRecord<'_>, tags_code: i64) -> i64 {
    let delay_ms = writer.meta.delay_offsets.lock().delay_ms(message.queue_id + 1, message.physical_offset);
    writer
        .record_times
        .stored_ms(message)
        .saturating_add(delay_ms.unwrap_or(tags_code.saturating_sub(message.store_timestamp)))
}

/// What the service knows about a level.
#[derive(Clone, Copy)]
struct Level {
    number: i32,
    /// The uptime of its next turn, so that a busy level does not make the others keep reading their first message.
    turn: Duration,
    /// Messages before this log position may have been delivered by a process that died before it had passed that on.
    maybe_delivered: i64,
}

impl Level {
    /// Whether an earlier master, or an earlier run, has delivered this message to `topic`.
    fn was_delivered(&mut self, store: &MessageStore, message: &MessageRecord<'_>, topic: &str) -> Attempt<bool> {
        if message.physical_offset >= self.maybe_delivered {
            return Ok(false);
        }
        let has_copy = |place| match has_copy(store, message, place, |_| true) {
            Err(error) if !error.downcast_ref().is_some_and(awaits_space) => {
                tracing::warn!(topic, cause = with_causes(&*error), "a delayed message may be delivered twice");
                Ok(None)
            }
            found => found,
        };
        if has_copy((topic, Side::After))? != Some(true) {
            // A level is delivered in order, so none of the later messages needs a lookup.
            self.maybe_delivered = 0;
            return Ok(false);
        }
        // Apache's client keeps the id of a message that is sent again. The copy may be that of such a twin.
        Ok(has_copy((TOPIC, Side::Before))? == Some(false))
    }
}

/// The service. A level that fails does not hold up the others.
pub(crate) fn service(writer: Arc<Writer>) -> impl FnMut(bool) -> Attempt<Duration> {
    let maybe_delivered = writer.store.max_physical_offset();
    let level = |number| Level { number, turn: Duration::ZERO, maybe_delivered };
    let mut levels: Vec<_> = levels(&writer.store).into_iter().map(level).collect();
    move |is_last| {
        writer.record_times.observe();
        let (now, mut outcome) = (writer.clock.uptime(), Ok(()));
        for level in levels.iter_mut().filter(|level| !is_last && level.turn <= now) {
            // A batch that fails is read again, and needs the same lookups.
            let mut next = *level;
            let delivered = deliver(&writer, &mut next);
            outcome = outcome.and(delivered.map(|pause| *level = Level { turn: now + pause.min(POLL), ..next }));
        }
        outcome.map(|()| levels.iter().map(|level| level.turn.saturating_sub(now)).min().unwrap_or(POLL))
    }
}

/// Delivers one batch of a level, and returns the time until its next message is due.
fn deliver(writer: &Writer, state: &mut Level) -> Attempt<Duration> {
    let (Writer { store, meta, .. }, level) = (writer, state.number);
    let offset = meta.delay_offsets.lock().get(level);
    let entries = store.entries(TOPIC, level - 1, offset, CHUNK)?;
    let now_ms = writer.clock.now_ms();
    let configured = store.config().message_delay_levels.get(level as usize - 1);
    let mut next = if entries.len() == CHUNK { Duration::ZERO } else { POLL };
    let (mut delivery, mut buffer, mut done) = (Delivery::new(writer), Vec::new(), None);
    for entry in entries {
        if delivery.is_full() {
            next = Duration::ZERO;
            break;
        }
        if let Some(message) = delivery.read(TOPIC, entry.physical_offset, &mut buffer)?
            && let Some((topic, queue_id)) = delivery.destination(&message)
        {
            let due_ms = due_ms(writer, &message, entry.tags_code);
            if due_ms <= now_ms {
                if !state.was_delivered(store, &message, topic)? {
                    // Consumers see the level: Java removes DELAY only after it has encoded the properties.
                    delivery.deliver(InnerMessage::of(&message, topic, queue_id, message.properties.to_string()))?;
                }
            } else {
                let wait = Duration::from_millis(due_ms.abs_diff(now_ms));
                let blocks_level = configured.is_some_and(|delay| wait > *delay + POLL);
                let blocks_retention = entry.physical_offset < store.wanted_log_start();
                if !((blocks_level || blocks_retention)
                    && move_to_timers(&meta.config(), &mut delivery, &message, due_ms)?)
                {
                    next = wait;
                    break;
                }
            }
        }
        done = Some(entry.queue_offset + 1);
    }
    let Some(done) = done else { return Ok(next) };
    delivery.commit()?;
    meta.delay_offsets.lock().set(level, done, now_ms);
    let (messages, bytes) = (delivery.batch.records.len() as u64, delivery.batch.records.byte_len() as u64);
    if let Some(topic) = meta.topics.select(TOPIC) {
        topic.stats().count_queue(GROUP, level - 1, |group, queue| {
            group.gets.add(messages, messages, bytes);
            queue.taken.add(messages, messages, bytes);
        });
    }
    Ok(next)
}

/// Moves a message to the timer wheel for the rest of its delay, if possible, because it blocks retention or the newer
/// messages of a shortened level.
fn move_to_timers(
    config: &BrokerConfig,
    delivery: &mut Delivery<'_>,
    message: &MessageRecord<'_>,
    due_ms: i64,
) -> Result<bool, Refusal> {
    if !config.timer_wheel_enable {
        return Ok(false);
    }
    let mut text = message.properties.to_string();
    properties::remove(&mut text, name::DELAY);
    properties::set(&mut text, name::TIMER_DELIVER_MS, &due_ms.to_string());
    properties::set(&mut text, name::TIMER_OUT_MS, &slot_start_ms(config, due_ms).to_string());
    match delivery.add(InnerMessage::of(message, names::TIMER_TOPIC, 0, text)) {
        Err(NotAdded::Transient(refusal)) => Err(refusal),
        added => Ok(added.is_ok()),
    }
}
