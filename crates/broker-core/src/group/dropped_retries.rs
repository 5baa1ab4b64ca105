//! The retries of a deleted topic. They wait among those of other topics, in `%RETRY%<group>`, a delay level or a
//! timer, so they cannot go with a queue.
//!
//! A deletion therefore purges them: it raises the position of the log before which the copies of the topic's messages
//! are void. Whatever reads or stores such a copy asks [`Origin::is_purged`], so none is stored again at a later
//! position, and the store can forget the cutoff once it has no record before it.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use parking_lot::Mutex;
use rocketmq_store::{MessageStore, copies_of};

use super::checkpoints::SourceName;
use super::{Groups, retries};
use crate::error::Attempt;
use crate::message::origin::Origin;
use crate::message::queue_entries::visit_entries;
use crate::meta::journal::Key;
use crate::names;
use crate::pipeline::delivery::read_record;
use crate::pipeline::writer::Writer;

/// One request for a lag reads at most this many retries of a queue. The next request continues after them.
const MAX_EXAMINED: i64 = 50_000;

/// Runs `delete`, which deletes the queues of topics, and then drops their retries durably. Those from the log position
/// `spared_from` on stay, because they may belong to a new topic of the same name.
pub(crate) fn with_topics(
    Writer { store, meta, .. }: &Writer,
    topics: &[String],
    spared_from: Option<i64>,
    delete: impl FnOnce() -> Attempt,
) -> Attempt {
    let keeps_retries = !meta.config().clear_retry_topic_when_delete_topic;
    let cutoffs = || -> BTreeMap<String, i64> {
        let position = spared_from.unwrap_or_else(|| store.max_physical_offset());
        // What waits for a deleted retry topic is dropped whatever the setting says.
        let dropped = topics.iter().filter(|topic| !keeps_retries || names::pull_owner(topic).is_some());
        dropped.map(|topic| (copies_of(topic), position)).collect()
    };
    // A retry may just be leaving its delay, and get a position after this cutoff. The second one covers it.
    store.raise_cutoffs(&cutoffs())?;
    delete()?;
    let cutoffs = cutoffs();
    store.raise_cutoffs(&cutoffs)?;
    for (topic, position) in cutoffs {
        meta.journal.note(|| Key::Purge { topic, position });
    }
    Ok(store.save_cutoffs()?)
}

/// Whether the deletion of `topic` has dropped the message at a position of the log, which a consumer may still hold. A
/// deletion by an earlier release has dropped no retries, and a purge lets a consumer retry what it holds.
pub(crate) fn is_of_deleted_topic(store: &MessageStore, topic: &str, position: i64) -> bool {
    store.is_deleted(topic, position) && position < store.cutoff(&copies_of(topic))
}

/// What a group has yet to read in a queue.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Backlog {
    /// The offset after the dropped retries at its beginning.
    pub(crate) start: i64,
    /// How many of the later messages are dropped retries.
    pub(crate) dropped: i64,
    /// How many others it has popped and not acknowledged. They lie before its offset, unlike those of a pull or of an
    /// orderly pop.
    pub(crate) popped: i64,
}

/// Where the dropped retries are in the queues of the groups that have not read past them.
#[derive(Default)]
pub(super) struct DroppedRetries(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// Of the cutoffs. Each deletion of a retry topic changes it, so no entry outlives its queue.
    digest: u64,
    queues: HashMap<(String, i32), Examined>,
}

#[derive(Clone, Default)]
struct Examined {
    offsets: Range<i64>,
    /// Ascending, with gaps between them.
    dropped: Vec<Range<i64>>,
}

impl Groups {
    /// A group's backlog from an offset on, without the retries that a deletion or a purge has dropped. Blocks.
    pub(crate) fn backlog(&self, group: &str, topic: &str, queue_id: i32, from: i64) -> Attempt<Backlog> {
        // A broker that serves no pops has none in flight.
        let popped = self.checkpoints.in_flight(group, topic, queue_id).unwrap_or(0);
        let (store, mut backlog) = (&self.writer.store, Backlog { start: from, dropped: 0, popped });
        if !retries::is_own_topic(topic, group) {
            return Ok(backlog);
        }
        let source = SourceName::new(group, topic, queue_id);
        let in_flight = self.checkpoints.offsets_in_flight(&source);
        let first = in_flight.iter().copied().fold(from, i64::min);
        if first >= store.max_offset(topic, queue_id)? {
            return Ok(backlog);
        }
        let runs = self.dropped_retries.find(store, &source, first.max(store.min_offset(topic, queue_id)?))?;
        let is_dropped = |offset: i64| {
            let next_run = runs.get(runs.partition_point(|run| run.end <= offset));
            next_run.is_some_and(|run| run.start <= offset)
        };
        backlog.popped = in_flight.into_iter().filter(|offset| !is_dropped(*offset)).count() as i64;
        for run in runs.iter().filter(|run| run.end > from) {
            if run.start <= backlog.start {
                backlog.start = run.end;
            } else {
                backlog.dropped += run.end - run.start;
            }
        }
        Ok(backlog)
    }
}

impl DroppedRetries {
    /// Their offsets in a queue, from `first` on.
    fn find(&self, store: &MessageStore, source: &SourceName, first: i64) -> Attempt<Vec<Range<i64>>> {
        let (digest, last_cutoff) = survey_cutoffs(store);
        let key = (source.topic.to_string(), source.queue_id);
        let earlier = {
            let mut known = self.0.lock();
            if known.digest != digest {
                *known = Known { digest, queues: HashMap::new() };
            }
            known.queues.get(&key).filter(|it| (it.offsets.start..=it.offsets.end).contains(&first)).cloned()
        };
        let mut examined = earlier.unwrap_or(Examined { offsets: first..first, dropped: Vec::new() });
        examined.forget_before(first);
        examined.read_on(store, source, last_cutoff)?;
        let mut known = self.0.lock();
        if examined.offsets.is_empty() {
            known.queues.remove(&key);
        } else if known.digest == digest {
            known.queues.insert(key, examined.clone());
        }
        Ok(examined.dropped)
    }
}

impl Examined {
    fn forget_before(&mut self, first: i64) {
        self.offsets.start = first;
        self.dropped.retain(|run| run.end > first);
        if let Some(run) = self.dropped.first_mut() {
            run.start = run.start.max(first);
        }
    }

    /// Examines the next records, up to a position of the log.
    fn read_on(&mut self, store: &MessageStore, source: &SourceName, end_position: i64) -> Attempt {
        let (from, mut buffer) = (self.offsets.end, Vec::new());
        visit_entries(store, (&source.topic, source.queue_id), from, |entry| {
            let (offset, position) = (entry.queue_offset, entry.physical_offset);
            if position >= end_position || offset - from >= MAX_EXAMINED {
                return Ok(false);
            }
            let record = read_record(store, position, &mut buffer)?;
            if record.is_some_and(|record| Origin::of(&record).is_purged(store, position)) {
                let start = self.dropped.pop_if(|last| last.end == offset).map_or(offset, |last| last.start);
                self.dropped.push(start..offset + 1);
            }
            self.offsets.end = offset + 1;
            Ok(true)
        })
    }
}

/// A digest of the cutoffs for copies, and the highest of them.
fn survey_cutoffs(store: &MessageStore) -> (u64, i64) {
    let (suffix, mut hasher, mut highest) = (copies_of(""), DefaultHasher::new(), 0);
    for (name, position) in store.cutoffs().iter().filter(|(name, _)| name.ends_with(&suffix)) {
        (name, position).hash(&mut hasher);
        highest = highest.max(*position);
    }
    (hasher.finish(), highest)
}
