//! Copies the messages of due checkpoints to their group's retry topic (`PopReviveService#reviveRetry`).

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::atomic::Ordering;

use rocketmq_codec::message::RetryKind;
use rocketmq_codec::message::properties::{self, name};
use smol_str::SmolStr;

use super::in_flight::{PopCheckpoint, SourceName};
use super::{Checkpoints, State, uptime_ms};
use crate::group::deletion_fence::Watch;
use crate::group::gaps::Gap;
use crate::group::{attempts, limits, retries};
use crate::message::batch::InnerMessage;
use crate::message::failure;
use crate::message::origin::Origin;
use crate::names;
use crate::pipeline::delivery::{Delivery, NotAdded};
use crate::pipeline::writer::Writer;
use crate::services::runner::Attempt;

/// The delay before a failed revival is retried.
const RETRY_MS: i64 = 1_000;

/// Copies the messages of due checkpoints, and closes those. It holds no lock while it reads and wakes consumers, so
/// messages may be acknowledged or deleted meanwhile. The checkpoints that it leaves open are due in the next round.
pub(super) fn revive(checkpoints: &Checkpoints, watch: Watch<'_>, due: &[PopCheckpoint]) -> Attempt {
    let writer = &*checkpoints.writer;
    let (mut remaining, mut buffer, mut outcome) = (VecDeque::from(due.to_vec()), Vec::new(), Ok(()));
    while !remaining.is_empty() {
        let (mut copies, mut copied) = (Copies::new(writer), Vec::new());
        while !copies.delivery.is_full()
            && let Some(checkpoint) = remaining.pop_front()
        {
            let before = copies.delivery.batch.records.len();
            match copies.add(&checkpoint, watch, &mut buffer) {
                Ok(()) => copied.push(checkpoint),
                // One group's failure must not hold up the others.
                Err(error) => {
                    copies.delivery.batch.records.truncate(before);
                    checkpoints.lock()?.in_flight.reschedule(&checkpoint, uptime_ms(writer) + RETRY_MS);
                    outcome = Err(error);
                }
            }
        }
        let Some(fenced) = watch.confirm() else { return outcome };
        // Pops and acks need this lock too. So no acknowledged message is copied, and no copy is popped while its
        // original still counts toward the group's lag and limits.
        let mut state = checkpoints.lock()?;
        if !copied.iter().all(|checkpoint| is_unchanged(&state, checkpoint)) {
            // Only the others are copied again, so that a stream of late acks cannot hold them up forever.
            let unchanged = copied.into_iter().filter(|checkpoint| is_unchanged(&state, checkpoint));
            remaining = unchanged.chain(remaining).collect();
            continue;
        }
        copies.delivery.store()?;
        copies.gaps.into_iter().for_each(|(group, gap)| checkpoints.gaps.store_for_members(&group, gap));
        count_revivals(writer, &copied);
        let closed = checkpoints.close(&mut state, &copied);
        drop((state, fenced));

        writer.waiters.wake_arrived(&mut buffer);
        let freed: BTreeSet<_> =
            copied.iter().filter(|each| each.is_held()).map(|each| &each.source.name.group).collect();
        freed.into_iter().for_each(|group| limits::wake_limited(writer, group));
        closed?;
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

/// Copies that are not stored yet. Dropping them stores and reports nothing.
struct Copies<'w> {
    writer: &'w Writer,
    delivery: Delivery<'w>,
    /// The messages that retention has deleted, each with its group.
    gaps: Vec<(SmolStr, Gap)>,
}

impl<'w> Copies<'w> {
    fn new(writer: &'w Writer) -> Self {
        Self { writer, delivery: Delivery::new(writer), gaps: Vec::new() }
    }

    fn add(&mut self, checkpoint: &PopCheckpoint, watch: Watch<'_>, buffer: &mut Vec<u8>) -> Attempt {
        let Writer { store, meta, .. } = self.writer;
        let delivery = &mut self.delivery;
        let SourceName { group, topic, queue_id } = &checkpoint.source.name;
        let (origin, retry) = names::pop_origin(topic, group);
        let Some(original) = meta.topics.select(origin) else {
            checkpoint.offsets(checkpoint.pending).for_each(|_| delivery.drop_message(origin, "the topic was deleted"));
            return Ok(());
        };
        // Without a topic, the watch will not be confirmed either.
        let Some(retry_topic) = retries::claim(meta, watch, &original, group, retry)? else { return Ok(()) };
        let mut expired: Vec<Range<i64>> = Vec::new();
        for offset in checkpoint.offsets(checkpoint.pending) {
            let entries = store.entries(topic, *queue_id, offset, 1)?;
            let Some(entry) = entries.first().filter(|entry| entry.queue_offset == offset) else {
                if offset < store.max_offset(topic, *queue_id)? {
                    let start = expired.pop_if(|last| last.end == offset).map_or(offset, |last| last.start);
                    expired.push(start..offset + 1);
                } else {
                    delivery
                        .drop_message(origin, "the popped message was deleted before its invisible time had passed");
                }
                continue;
            };
            let Some(message) = delivery.read(topic, entry.physical_offset, buffer)? else { continue };
            let copied = Origin::of(&message);
            let is_foreign = retry != RetryKind::None && !retries::is_for(message.properties.as_bytes(), topic, group);
            if is_foreign || copied.is_purged(store, entry.physical_offset) {
                continue;
            }
            let retry_queue_id = retries::queue_for(&meta.config(), &original, &copied, Some(*queue_id));
            if entry.physical_offset < store.wanted_log_start() {
                delivery.batch.records.use_disk_reserve();
            }
            let mut text = message.properties.to_string();
            if retry == RetryKind::None || properties::get(&text, name::FIRST_POP_TIME).is_none() {
                properties::set(&mut text, name::FIRST_POP_TIME, &checkpoint.pop_time.to_string());
            }
            properties::set(&mut text, name::ORIGIN_GROUP, group);
            properties::set(&mut text, name::FIRST_POSITION, &copied.first_position(entry.physical_offset).to_string());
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
        Ok(())
    }
}
