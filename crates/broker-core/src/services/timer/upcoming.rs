//! The timer messages that are due next, for tools.

use std::collections::{BTreeSet, HashSet};

use parking_lot::Mutex;
use rocketmq_codec::message::properties::{self, java_string_hash, name};
use rocketmq_store::IndexKey;

use super::dequeue::{pending_until, recalled_by};
use super::log::{Unit, magic};
use super::{Snapshot, Timers};
use crate::message::origin::Origin;
use crate::message::queue_entries::visit_entries;
use crate::names;
use crate::pipeline::delivery::read_record;
use crate::pipeline::writer::Writer;
use crate::services::copies::identity;
use crate::services::runner::Attempt;

/// Only its record tells when a message beyond the wheel's window is due, or whether one with a key still waits. A
/// listing reads at most this many of those.
const MAX_SEARCHED_RECORDS: usize = 20_000;

/// Which messages to list.
pub(crate) struct Selection<'a> {
    /// By the topic that they are for.
    pub(crate) is_wanted: &'a dyn Fn(&str) -> bool,
    /// One of their keys, or their id.
    pub(crate) key: Option<&'a str>,
    /// Only those after the message with this `TIMER_OUT_MS` and this position in the commit log.
    pub(crate) after: (i64, i64),
    pub(crate) count: usize,
}

/// A message that waits. They are ordered by slot and position, which their units tell. The order by due time would
/// take the records of a whole slot for each page.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Upcoming {
    /// The slot in which it is due.
    time: i64,
    position: i64,
    /// Milliseconds since the epoch.
    pub(crate) due_ms: i64,
    /// Its offset in the timer topic.
    pub(crate) queue_offset: i64,
    id: String,
    /// What a recall names it by.
    key: String,
}

/// What a listing has read so far.
struct Listing<'a> {
    writer: &'a Writer,
    is_wanted: &'a dyn Fn(&str) -> bool,
    precision_ms: i64,
    /// A slot and a position.
    after: (i64, i64),
    count: usize,
    found: BTreeSet<Upcoming>,
    recalled: HashSet<String>,
    /// Of those found. A message that is stored again has two records until its slot has passed.
    identities: HashSet<String>,
    searched: usize,
    buffer: Vec<u8>,
}

impl Timers {
    /// The first messages of a selection, and whether one may be missing among them. Blocks.
    pub(crate) fn upcoming(
        timers: &Mutex<Self>,
        writer: &Writer,
        &Selection { is_wanted, key, after: (after_ms, after_position), count }: &Selection<'_>,
    ) -> Attempt<(Vec<Upcoming>, bool)> {
        let precision_ms = timers.lock().precision_ms;
        let (found, recalled, identities, buffer) = Default::default();
        let after = (after_ms / precision_ms, after_position);
        let mut listing =
            Listing { writer, is_wanted, precision_ms, after, count, found, recalled, identities, searched: 0, buffer };
        match key {
            Some(key) => listing.add_with_key(key)?,
            None => listing.add_from_wheel(timers)?,
        }
        let Listing { found, recalled, searched, .. } = listing;
        let first = found.into_iter().filter(|each| !recalled.contains(&each.key)).take(count);
        Ok((first.collect(), searched >= MAX_SEARCHED_RECORDS))
    }
}

impl Listing<'_> {
    fn waiting(&self) -> impl Iterator<Item = &Upcoming> {
        self.found.iter().filter(|each| !self.recalled.contains(&each.key))
    }

    fn add_from_wheel(&mut self, timers: &Mutex<Timers>) -> Attempt {
        let writer = self.writer;
        let Snapshot { times, unread } = timers.lock().snapshot();
        visit_entries(&writer.store, (names::TIMER_TOPIC, 0), unread, |entry| {
            self.searched += 1;
            self.add(entry.physical_offset)?;
            Ok(self.searched < MAX_SEARCHED_RECORDS)
        })?;
        let topics = writer.meta.topics.all();
        let names = topics.iter().map(|topic| topic.name());
        let hashes: HashSet<i32> = names.filter(|topic| (self.is_wanted)(topic)).map(java_string_hash).collect();
        for time in times {
            // No message is due before its slot, and its recall is in that slot at the latest.
            if self.waiting().nth(self.count.saturating_sub(1)).is_some_and(|last| last.time < time) {
                break;
            }
            let mut units = timers.lock().units_of(time)?;
            units.retain(|unit| hashes.contains(&unit.topic_hash));
            self.add_slot(time, &units)?;
        }
        Ok(())
    }

    /// `units` has the newest first.
    fn add_slot(&mut self, time: i64, units: &[Unit]) -> Attempt {
        let is_far = |unit: &Unit| unit.magic & magic::ROLL != 0;
        let (recalls, messages): (Vec<&Unit>, Vec<&Unit>) = units.iter().partition(|unit| unit.count() < 0);
        for recall in recalls {
            if is_far(recall) || time >= self.after.0 {
                self.add(recall.physical_offset)?;
            }
        }
        let mut added = 0;
        for unit in messages.into_iter().rev() {
            if is_far(unit) && self.searched < MAX_SEARCHED_RECORDS {
                self.searched += 1;
                self.add(unit.physical_offset)?;
            } else if !is_far(unit) && added < self.count && (time, unit.physical_offset) > self.after {
                added += usize::from(self.add(unit.physical_offset)?);
            }
        }
        Ok(())
    }

    fn add_with_key(&mut self, key: &str) -> Attempt {
        let mut before = i64::MAX;
        while self.searched < MAX_SEARCHED_RECORDS {
            let positions = self.add_matches(IndexKey::Key(key), before)?;
            let Some(&oldest) = positions.first() else { break };
            self.searched += positions.len();
            before = oldest;
        }
        // A recall has none of the keys of its message, only the id.
        let candidates: Vec<_> = self.found.iter().map(|each| (each.id.clone(), each.key.clone())).collect();
        let mut waiting = 0;
        for (id, key) in candidates {
            self.add_matches(IndexKey::Unique(&id), i64::MAX)?;
            waiting += usize::from(!self.recalled.contains(&key));
            if waiting == self.count {
                break;
            }
        }
        Ok(())
    }

    /// Adds the newest records with a key before a position of the commit log, and returns their ascending positions.
    fn add_matches(&mut self, key: IndexKey<'_>, before: i64) -> Attempt<Vec<i64>> {
        let store = &self.writer.store;
        let found = store.query_before(before, names::TIMER_TOPIC, key, usize::MAX, (0, i64::MAX), |_| true)?;
        for position in found.physical_offsets.iter().rev() {
            self.add(*position)?;
        }
        Ok(found.physical_offsets)
    }

    /// Notes the message or the recall at a position of the commit log. Returns whether it is a message that waits.
    fn add(&mut self, position: i64) -> Attempt<bool> {
        let store = &self.writer.store;
        let Some(message) = read_record(store, position, &mut self.buffer)? else { return Ok(false) };
        if let Some(key) = recalled_by(&message) {
            self.recalled.insert(key);
            return Ok(false);
        }
        let origin = Origin::of(&message);
        let id = origin.id.unwrap_or_default();
        let key = format!("{}+{id}", origin.place);
        let is_dropped = store.is_deleted(origin.place, position) || origin.is_purged(store, position);
        if is_dropped || self.recalled.contains(&key) || !(self.is_wanted)(origin.place) {
            return Ok(false);
        }
        let Some(due_ms) = pending_until(self.writer, &message) else { return Ok(false) };
        let out_ms = properties::get(&message.properties, name::TIMER_OUT_MS).and_then(|ms| ms.parse::<i64>().ok());
        let time = out_ms.unwrap_or(0) / self.precision_ms;
        if !self.identities.insert(identity(&message)) || (time, position) <= self.after {
            return Ok(false);
        }
        let queue_offset = message.queue_offset;
        self.found.insert(Upcoming { time, position, due_ms, queue_offset, id: id.to_owned(), key });
        Ok(true)
    }
}
