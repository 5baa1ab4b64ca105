//! Follows the queues in which messages wait, and the progress of the services that deliver them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use parking_lot::Mutex;
use rocketmq_codec::message::MessageRecord;
use rocketmq_codec::message::properties::{self, java_string_hash, name};
use rocketmq_store::copies_of;

use super::records::{Record, Records};
use crate::error::Attempt;
use crate::message::half_message;
use crate::message::queue_entries::visit_entries;
use crate::names::{RMQ_SYS_SCHEDULE_TOPIC, TIMER_TOPIC, TRANS_CHECK_GROUP, TRANS_HALF_TOPIC, TRANS_OP_TOPIC};
use crate::pipeline::delivery::read_record;
use crate::pipeline::writer::Writer;
use crate::services::delay_levels;
use crate::services::timer::{self, Timers};

/// A topic of the broker and a queue id.
type Queue = (&'static str, i32);

const TIMERS: Queue = (TIMER_TOPIC, 0);
const HALVES: Queue = (TRANS_HALF_TOPIC, 0);
const ENDS: Queue = (TRANS_OP_TOPIC, 0);

/// What waits for the topics that are followed.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    topics: BTreeMap<String, Records>,
    /// The topics whose earlier messages have yet to be looked for.
    new_topics: BTreeSet<String>,
    /// The next offset to read in each queue.
    offsets: BTreeMap<Queue, i64>,
}

impl Waiting {
    pub(super) fn of(&self, topic: &str) -> Option<&Records> {
        self.topics.get(topic)
    }

    pub(super) fn keep_only(&mut self, topics: &BTreeSet<&str>) {
        self.topics.retain(|topic, _| topics.contains(topic.as_str()));
        self.new_topics.retain(|topic| topics.contains(topic.as_str()));
        if self.topics.is_empty() {
            self.offsets.clear();
        }
    }

    pub(super) fn start_over(&mut self) {
        self.topics.values_mut().for_each(|records| *records = Records::default());
        self.new_topics = self.topics.keys().cloned().collect();
        self.offsets.clear();
    }

    /// After a failure it can be repeated.
    pub(super) fn follow(&mut self, writer: &Writer, timers: Option<&Mutex<Timers>>, topics: &[&str]) -> Attempt {
        for &topic in topics {
            if !self.topics.contains_key(topic) {
                self.topics.insert(topic.to_owned(), Records::default());
                self.new_topics.insert(topic.to_owned());
            }
        }
        if self.topics.is_empty() {
            return Ok(());
        }
        let outcome = self.read_queues(writer, timers);
        let delivered_ms = writer.stats.timers.progress.lock().delivered_ms;
        let delay_offsets = writer.meta.delay_offsets.lock().clone();
        for (topic, records) in &mut self.topics {
            records.remove_delivered(delivered_ms, |level| delay_offsets.get(level));
            let purged_to = writer.store.cutoff(&copies_of(topic));
            records.remove_dropped(purged_to, |position| writer.store.is_deleted(topic, position));
        }
        outcome
    }

    fn read_queues(&mut self, writer: &Writer, timers: Option<&Mutex<Timers>>) -> Attempt {
        if !self.new_topics.is_empty() {
            self.find_earlier(writer, timers)?;
        }
        if timers.is_some() {
            self.read_on(writer, TIMERS, 0)?;
        }
        for level in delay_levels::levels(&writer.store) {
            let undelivered = writer.meta.delay_offsets.lock().get(level);
            self.read_on(writer, (RMQ_SYS_SCHEDULE_TOPIC, level - 1), undelivered)?;
        }
        self.read_transactions(writer)
    }

    /// Most of the timer topic may be delivered long ago, so the wheel is asked for the new topics. The other queues
    /// are read again from where their services are.
    fn find_earlier(&mut self, writer: &Writer, timers: Option<&Mutex<Timers>>) -> Attempt {
        self.offsets.retain(|queue, _| *queue == TIMERS);
        let end = writer.store.max_offset(TIMER_TOPIC, 0)?;
        self.offsets.entry(TIMERS).or_insert(end);
        if let Some(timers) = timers {
            let hashes: Vec<_> = self.new_topics.iter().map(|topic| java_string_hash(topic)).collect();
            let mut buffer = Vec::new();
            Timers::visit_waiting(timers, &hashes, |position| self.add(writer, position, &mut buffer).map(|()| true))?;
        }
        self.new_topics.clear();
        Ok(())
    }

    /// Adds the new records of a queue, as far as they are not before the offset `from`.
    fn read_on(&mut self, writer: &Writer, queue: Queue, from: i64) -> Attempt {
        let mut buffer = Vec::new();
        visit_entries(&writer.store, queue, self.next_offset(queue, from), |entry| {
            self.add(writer, entry.physical_offset, &mut buffer)?;
            self.offsets.insert(queue, entry.queue_offset + 1);
            Ok(true)
        })
    }

    fn next_offset(&self, queue: Queue, from: i64) -> i64 {
        self.offsets.get(&queue).map_or(from, |next| from.max(*next))
    }

    fn read_transactions(&mut self, writer: &Writer) -> Attempt {
        let Writer { store, meta, .. } = writer;
        let checked = |(topic, queue_id): Queue| meta.offsets.query(TRANS_CHECK_GROUP, topic, queue_id).unwrap_or(0);
        // The ends first, so that the half message of each is known when they are applied.
        let (mut next_end, mut ended, mut buffer) =
            (self.next_offset(ENDS, checked(ENDS)), BTreeSet::new(), Vec::new());
        visit_entries(store, ENDS, next_end, |entry| {
            if let Some(op) = read_record(store, entry.physical_offset, &mut buffer)? {
                ended.extend(half_message::ended_by(&op));
            }
            next_end = entry.queue_offset + 1;
            Ok(true)
        })?;
        let unchecked = checked(HALVES);
        self.read_on(writer, HALVES, unchecked)?;
        let first = store.entries(TRANS_HALF_TOPIC, 0, unchecked, 1)?;
        let checked_to = first.first().map_or(i64::MAX, |entry| entry.physical_offset);
        self.topics.values_mut().for_each(|records| records.remove_ended(&ended, checked_to));
        self.offsets.insert(ENDS, next_end);
        Ok(())
    }

    /// Adds the record at a position of the log, if it waits for a topic that is followed. The service that would
    /// deliver a missing one reports it.
    fn add(&mut self, writer: &Writer, position: i64, buffer: &mut Vec<u8>) -> Attempt {
        let Some(message) = read_record(&writer.store, position, buffer)? else { return Ok(()) };
        let topic = properties::get(&message.properties, name::REAL_TOPIC);
        let Some(records) = topic.and_then(|topic| self.topics.get_mut(topic)) else { return Ok(()) };
        let record = Record { position, bytes: message.total_size as u32, due_ms: i64::MIN, rolls: 0 };
        match &*message.topic {
            TIMER_TOPIC => add_timer(writer, records, &message, record),
            RMQ_SYS_SCHEDULE_TOPIC => {
                if let Some(due_ms) = delay_levels::pending_until(writer, &message)? {
                    records.add_to_level(message.queue_id + 1, message.queue_offset, Record { due_ms, ..record });
                }
            }
            TRANS_HALF_TOPIC => records.add_half(half_message::origin(&message), record),
            _ => {}
        }
        Ok(())
    }
}

fn add_timer(writer: &Writer, records: &mut Records, message: &MessageRecord<'_>, record: Record) {
    let [slot_ms, id] = properties::get_each(&message.properties, [name::TIMER_OUT_MS, name::UNIQ_KEY]);
    let Some(slot_ms) = slot_ms.and_then(|text| text.parse().ok()) else { return };
    if let Some(recalled) = timer::recalled_id(message) {
        records.recall_timer(slot_ms, hash_of(recalled), timer::slot_end_ms(message));
    } else if let Some(due_ms) = timer::pending_until(writer, message) {
        let rolls = u32::try_from(timer::roll_times(message)).unwrap_or(0);
        records.add_timer(slot_ms, hash_of(id.unwrap_or_default()), Record { due_ms, rolls, ..record });
    }
}

fn hash_of(id: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    id.hash(&mut hasher);
    hasher.finish()
}
