//! Copies the messages of due checkpoints to their group's retry topic (`PopReviveService#reviveRetry`).

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rocketmq_codec::message::RetryKind;
use rocketmq_codec::message::properties::{self, name};
use smol_str::SmolStr;

use super::in_flight::{PopCheckpoint, SourceName};
use super::revive_log::Records;
use super::{Checkpoints, State, uptime_ms};
use crate::group::gaps::Gap;
use crate::group::{attempts, limits, retries};
use crate::message::batch::InnerMessage;
use crate::message::failure;
use crate::message::origin::Origin;
use crate::meta::topic::Topic;
use crate::names;
use crate::pipeline::delivery::{Delivery, NotAdded};
use crate::pipeline::writer::Writer;
use crate::services::runner::Attempt;

/// The delay before a failed revival is retried.
const RETRY_MS: i64 = 1_000;

/// Copies the messages of due checkpoints, and closes those. It holds no lock while it reads and wakes consumers, so
/// messages may be acknowledged or deleted meanwhile. The checkpoints that it leaves open are due in the next round.
pub(super) fn revive(checkpoints: &Checkpoints, due: &[PopCheckpoint]) -> Attempt {
    let writer = &*checkpoints.writer;
    let (mut remaining, mut buffer, mut outcome) = (VecDeque::from(due.to_vec()), Vec::new(), Ok(()));
    while !remaining.is_empty() {
        let mut copies = Copies::new(checkpoints);
        while !copies.delivery.is_full()
            && let Some(checkpoint) = remaining.pop_front()
        {
            let before = copies.delivery.batch.records.len();
            // One group's failure must not hold up the others.
            if let Err(error) = copies.add(&checkpoint, &mut buffer) {
                copies.delivery.batch.records.truncate(before);
                checkpoints.lock()?.in_flight.reschedule(&checkpoint, uptime_ms(writer) + RETRY_MS);
                outcome = Err(error);
            }
        }
        let fenced = checkpoints.deletion_fence.lock();
        // Pops and acks need this lock too. So no acknowledged message is copied, and no copy is popped while its
        // original still counts toward the group's lag and limits.
        let mut state = checkpoints.lock()?;
        let is_valid = |Copied { checkpoint, topics }: &&Copied| {
            is_unchanged(&state, checkpoint) && topics.iter().all(|topic| writer.meta.topics.is_current(topic))
        };
        let valid: Vec<_> = copies.copied.iter().filter(is_valid).map(|copied| copied.checkpoint.clone()).collect();
        if valid.len() < copies.copied.len() {
            // Only these are copied again, so that a stream of late acks or deletions cannot hold them up forever.
            remaining = valid.into_iter().chain(remaining).collect();
            continue;
        }
        copies.store(&mut state)?;
        count_revivals(writer, &valid);
        drop((state, fenced));

        writer.waiters.wake_arrived(&mut buffer);
        let freed: BTreeSet<_> =
            valid.iter().filter(|each| each.is_held()).map(|each| &each.source.name.group).collect();
        freed.into_iter().for_each(|group| limits::wake_limited(writer, group));
    }
    outcome
}

/// Whether none of a checkpoint's messages has left flight since it was found due.
fn is_unchanged(state: &State, PopCheckpoint { source, start_offset, pop_time, pending, .. }: &PopCheckpoint) -> bool {
    state.in_flight.find(&source.name, *start_offset, *pop_time).is_some_and(|(_, open)| open.pending == *pending)
}

fn count_revivals(writer: &Writer, revived: &[PopCheckpoint]) {
    for PopCheckpoint { source, pending, .. } in revived {
        let SourceName { group, topic, .. } = &source.name;
        if let Some(topic) = writer.meta.topics.select(names::pop_origin(topic, group).0) {
            let count = pending.count_ones().into();
            topic.stats().count_group(group, |group| _ = group.revivals.fetch_add(count, Ordering::Relaxed));
        }
    }
}

/// A checkpoint whose messages were read.
struct Copied {
    checkpoint: PopCheckpoint,
    /// The topics whose deletion drops the copies.
    topics: Vec<Arc<Topic>>,
}

/// Copies that are not stored yet. Dropping them stores and reports nothing.
struct Copies<'c> {
    checkpoints: &'c Checkpoints,
    delivery: Delivery<'c>,
    copied: Vec<Copied>,
    /// The messages that retention or a purge has deleted, each with its group.
    gaps: Vec<(SmolStr, Gap)>,
}

impl<'c> Copies<'c> {
    fn new(checkpoints: &'c Checkpoints) -> Self {
        Self { checkpoints, delivery: Delivery::new(&checkpoints.writer), copied: Vec::new(), gaps: Vec::new() }
    }

    /// Stores the copies and closes their checkpoints in one append. Between two, the broker could lose its role, and
    /// the next master would revive the messages again.
    fn store(self, State { log, in_flight, .. }: &mut State) -> Attempt {
        let Checkpoints { writer, gaps, .. } = self.checkpoints;
        self.gaps.into_iter().for_each(|(group, gap)| gaps.store_for_members(&group, gap));
        let revived = || self.copied.iter().map(|copied| &copied.checkpoint);
        let mut records = Records::after(writer, self.delivery);
        for PopCheckpoint { source, start_offset, pop_time, .. } in revived() {
            if let Some((revive_queue, open)) = in_flight.find(&source.name, *start_offset, *pop_time) {
                records.ack(log, revive_queue, open, open.pending)?;
            }
        }
        log.skip(&records.store()?);
        for PopCheckpoint { source, start_offset, pop_time, .. } in revived() {
            in_flight.end(&source.name, *start_offset, *pop_time, u32::MAX);
        }
        Ok(())
    }

    /// Adds nothing for a checkpoint that has changed since it was found due.
    fn add(&mut self, checkpoint: &PopCheckpoint, buffer: &mut Vec<u8>) -> Attempt {
        let (writer, delivery) = (&*self.checkpoints.writer, &mut self.delivery);
        let Writer { store, meta, .. } = writer;
        let SourceName { group, topic, queue_id } = &checkpoint.source.name;
        let (origin, retry) = names::pop_origin(topic, group);
        let fenced = self.checkpoints.deletion_fence.lock();
        if !is_unchanged(&*self.checkpoints.lock()?, checkpoint) {
            return Ok(());
        }
        let Some(original) = meta.topics.select(origin) else {
            checkpoint.offsets(checkpoint.pending).for_each(|_| delivery.drop_message(origin, "the topic was deleted"));
            self.copied.push(Copied { checkpoint: checkpoint.clone(), topics: Vec::new() });
            return Ok(());
        };
        let is_put_back = retries::is_own_topic(origin, group);
        let retry_topic = if is_put_back {
            drop(fenced);
            Arc::clone(&original)
        } else {
            retries::claim(writer, fenced, &original, group, retry)?
        };
        let mut topics = vec![Arc::clone(&retry_topic)];
        let mut expired: Vec<Range<i64>> = Vec::new();
        let mut expire = |offset| {
            let start = expired.pop_if(|last| last.end == offset).map_or(offset, |last| last.start);
            expired.push(start..offset + 1);
        };
        for offset in checkpoint.offsets(checkpoint.pending) {
            let entries = store.entries(topic, *queue_id, offset, 1)?;
            let Some(entry) = entries.first().filter(|entry| entry.queue_offset == offset) else {
                if offset < store.max_offset(topic, *queue_id)? {
                    expire(offset);
                } else {
                    delivery
                        .drop_message(origin, "the popped message was deleted before its invisible time had passed");
                }
                continue;
            };
            let Some(message) = delivery.read(topic, entry.physical_offset, buffer)? else {
                if entry.physical_offset < store.cutoff(topic) {
                    expire(offset);
                }
                continue;
            };
            let copied = Origin::of(&message);
            let is_retry = is_put_back || retry != RetryKind::None;
            let is_foreign = is_retry && !retries::is_for(message.properties.as_bytes(), topic, group);
            if is_put_back {
                // That retry topic outlives the topics of its messages.
                topics.extend(meta.topics.select(copied.topic()));
            }
            if is_foreign || copied.is_purged(store, entry.physical_offset) {
                continue;
            }
            let retry_queue_id =
                if is_put_back { 0 } else { retries::queue_for(&meta.config(), &original, &copied, Some(*queue_id)) };
            if entry.physical_offset < store.wanted_log_start() {
                delivery.batch.records.use_disk_reserve();
            }
            let mut text = message.properties.to_string();
            if !is_retry || properties::get(&text, name::FIRST_POP_TIME).is_none() {
                properties::set(&mut text, name::FIRST_POP_TIME, &checkpoint.pop_time.to_string());
            }
            if !is_put_back {
                let first_position = copied.first_position(entry.physical_offset);
                properties::set(&mut text, name::ORIGIN_GROUP, group);
                properties::set(&mut text, name::FIRST_POSITION, &first_position.to_string());
            }
            if let Some(reason) = checkpoint.failure() {
                failure::record(&mut text, reason);
            }
            let copy = |text| InnerMessage {
                store_host: meta.advertised().store_host,
                reconsume_times: attempts::retries_used(topic, message.reconsume_times)
                    .saturating_add((!checkpoint.is_suspended()).into()),
                ..InnerMessage::of(&message, retry_topic.name(), retry_queue_id, text)
            };
            match delivery.add(copy(text)) {
                // Its properties may leave no room for more.
                Err(NotAdded::Permanent(_)) => {
                    let mut text = message.properties.to_string();
                    properties::remove(&mut text, name::ORIGIN_GROUP);
                    delivery.deliver(copy(text))?;
                }
                Err(NotAdded::Transient(refusal)) => return Err(refusal.into()),
                Ok(()) => {}
            }
        }
        self.gaps.extend(expired.into_iter().map(|offsets| (group.clone(), Gap::expired(topic, *queue_id, offsets))));
        self.copied.push(Copied { checkpoint: checkpoint.clone(), topics });
        Ok(())
    }
}
