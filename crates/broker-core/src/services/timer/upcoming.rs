//! The timer messages that are due next, for tools.

use std::collections::{BTreeSet, HashSet};

use parking_lot::Mutex;
use rocketmq_codec::message::properties::java_string_hash;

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

/// Only its record tells when a message beyond the wheel's window is due. A listing reads at most this many of those.
const MAX_FAR_RECORDS: usize = 20_000;

/// A message that waits.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Upcoming {
    /// Milliseconds since the epoch.
    pub(crate) due_ms: i64,
    /// Its offset in the timer topic.
    pub(crate) queue_offset: i64,
    /// What a recall names it by.
    key: String,
}

/// What a listing has read so far.
struct Listing<'a> {
    writer: &'a Writer,
    is_wanted: &'a dyn Fn(&str) -> bool,
    found: BTreeSet<Upcoming>,
    recalled: HashSet<String>,
    /// Of those found. A message that is stored again has two records until its slot has passed.
    identities: HashSet<String>,
    far_records: usize,
    buffer: Vec<u8>,
}

impl Timers {
    /// The first `count` messages by due time for the wanted topics, and whether an earlier one may be missing.
    /// Of a slot with more than `count`, it takes those that were sent first. Blocks.
    pub(crate) fn upcoming(
        timers: &Mutex<Self>,
        writer: &Writer,
        is_wanted: &dyn Fn(&str) -> bool,
        count: usize,
    ) -> Attempt<(Vec<Upcoming>, bool)> {
        let (found, recalled, identities) = Default::default();
        let mut listing =
            Listing { writer, is_wanted, found, recalled, identities, far_records: 0, buffer: Vec::new() };
        let (precision_ms, Snapshot { times, unread }) = {
            let timers = timers.lock();
            (timers.precision_ms, timers.snapshot())
        };
        visit_entries(&writer.store, (names::TIMER_TOPIC, 0), unread, |entry| {
            listing.far_records += 1;
            listing.add(entry.physical_offset)?;
            Ok(listing.far_records < MAX_FAR_RECORDS)
        })?;
        let topics = writer.meta.topics.all();
        let names = topics.iter().map(|topic| topic.name());
        let hashes: HashSet<i32> = names.filter(|topic| is_wanted(topic)).map(java_string_hash).collect();
        for time in times {
            // No message is due before its slot, and its recall is in that slot at the latest.
            let last = listing.waiting().nth(count.saturating_sub(1));
            if last.is_some_and(|last| last.due_ms <= time * precision_ms) {
                break;
            }
            let mut units = timers.lock().units_of(time)?;
            units.retain(|unit| hashes.contains(&unit.topic_hash));
            listing.add_slot(&units, count)?;
        }
        let Listing { found, recalled, far_records, .. } = listing;
        let first = found.into_iter().filter(|each| !recalled.contains(&each.key)).take(count);
        Ok((first.collect(), far_records >= MAX_FAR_RECORDS))
    }
}

impl Listing<'_> {
    fn waiting(&self) -> impl Iterator<Item = &Upcoming> {
        self.found.iter().filter(|each| !self.recalled.contains(&each.key))
    }

    /// `units` has the newest first.
    fn add_slot(&mut self, units: &[Unit], count: usize) -> Attempt {
        let (recalls, messages): (Vec<&Unit>, Vec<&Unit>) = units.iter().partition(|unit| unit.count() < 0);
        for recall in recalls {
            self.add(recall.physical_offset)?;
        }
        let mut added = 0;
        for unit in messages.into_iter().rev() {
            let is_far = unit.magic & magic::ROLL != 0;
            if is_far && self.far_records < MAX_FAR_RECORDS {
                self.far_records += 1;
                self.add(unit.physical_offset)?;
            } else if !is_far && added < count {
                added += usize::from(self.add(unit.physical_offset)?);
            }
        }
        Ok(())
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
        let key = format!("{}+{}", origin.place, origin.id.unwrap_or_default());
        let is_dropped = store.is_deleted(origin.place, position) || origin.is_purged(store, position);
        if is_dropped || self.recalled.contains(&key) || !(self.is_wanted)(origin.place) {
            return Ok(false);
        }
        let Some(due_ms) = pending_until(self.writer, &message) else { return Ok(false) };
        if !self.identities.insert(identity(&message)) {
            return Ok(false);
        }
        self.found.insert(Upcoming { due_ms, queue_offset: message.queue_offset, key });
        Ok(true)
    }
}
