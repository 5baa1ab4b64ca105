//! Counts the units of the wheel by topic, for `config/timermetrics`.

use std::collections::HashMap;

use rocketmq_codec::message::properties::{self, java_string_hash, name};
use rocketmq_log::LogError;

use super::Timers;
use super::log::Unit;
use crate::pipeline::delivery::read_record;
use crate::pipeline::writer::Writer;
use crate::stats::timers::{Counts, OF_DELETED};

/// A unit has the hash of its topic. Its record, which may be days old, is read only if that names no single topic.
pub(super) struct Counter<'w> {
    writer: &'w Writer,
    topics: HashMap<i32, Vec<String>>,
    buffer: Vec<u8>,
    pub(super) counts: Counts<'w>,
}

impl<'w> Counter<'w> {
    pub(super) fn new(writer: &'w Writer) -> Self {
        let mut topics: HashMap<i32, Vec<String>> = HashMap::new();
        for topic in writer.stats.timers.waiting().timing_count.into_keys() {
            topics.entry(java_string_hash(&topic)).or_default().push(topic);
        }
        Self { writer, topics, buffer: Vec::new(), counts: Counts::new(writer) }
    }

    pub(super) fn add(&mut self, unit: &Unit, count: i32) {
        let topics = self.topics.entry(unit.topic_hash).or_default();
        if let [topic] = topics.as_slice() {
            return self.counts.add(topic, unit.physical_offset, count);
        }
        // A record that cannot be read only lacks from a statistic here. Its delivery meets the error again.
        let Ok(Some(message)) = read_record(&self.writer.store, unit.physical_offset, &mut self.buffer) else { return };
        let topic = properties::get(&message.properties, name::REAL_TOPIC).unwrap_or_default();
        self.counts.add(topic, unit.physical_offset, count);
        if topics.is_empty() {
            topics.push(topic.to_owned());
        }
    }
}

impl Timers {
    /// The counts are saved less often than the wheel, so after a crash they are taken from it again.
    pub(super) fn correct_counts(&self) -> Result<(), LogError> {
        let stats = &self.writer.stats.timers;
        let in_wheel: i64 = self.wheel.slots().values().map(|slot| i64::from(slot.count)).sum();
        let counted: i64 = stats.metrics.lock().timing_count.values().map(|metric| metric.count).sum();
        // An earlier release has counted the timers of a deleted topic for its successor.
        let is_misplaced = stats.metrics.lock().timing_count.get(OF_DELETED).is_some_and(|metric| metric.count < 0);
        if self.damage.is_some() || counted == in_wheel && !is_misplaced {
            return Ok(());
        }
        let mut counter = Counter::new(&self.writer);
        for time in self.wheel.slots().keys() {
            self.units_of(*time)?.iter().for_each(|unit| counter.add(unit, unit.count()));
        }
        stats.metrics.lock().timing_count.clear();
        stats.add(counter.counts, self.writer.clock.now_ms());
        Ok(())
    }
}
