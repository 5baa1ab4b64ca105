//! Moves retries to where their group reads now. Pulls read `%RETRY%<group>` and pops `%RETRY%<group>_<topic>`, so a
//! change from one to the other, or a replay to a group that pops, would leave them unread.
//!
//! Our POP members read both. A message in the first reaches the group whatever its subscriptions are, so it stays
//! there, unless its topic has priorities: only the second has an order by priority.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::body::MessageRequestMode;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MessageRecord, RetryKind, decode_record};

use super::checkpoints::SourceName;
use super::gaps::Gap;
use super::{Groups, retries, wants};
use crate::clients::consumers::Reading;
use crate::message::batch::InnerMessage;
use crate::message::origin::Origin;
use crate::meta::journal::Key;
use crate::meta::topic::Topic;
use crate::names;
use crate::pipeline::delivery::{CHUNK, Delivery, NotAdded};
use crate::pipeline::writer::Writer;
use crate::services::runner::Attempt;
use crate::subscription::Subscription;

const INTERVAL: Duration = Duration::from_secs(1);

/// Gets a message, decoded and as bytes, and changes the properties of its copy. Returns the copy's topic and queue.
/// `None` leaves the message and all later ones where they are.
type Destination<'a> = &'a dyn Fn(&MessageRecord<'_>, &[u8], &mut String) -> Attempt<Option<(Arc<Topic>, i32)>>;

/// Which messages of a group's pull retry topic this service moves, although members read that topic. Their pops stop
/// at such a message.
#[derive(Default)]
pub(crate) struct Moving {
    /// Those with which members pop the priority topics of this broker.
    filters: Vec<Arc<Subscription>>,
}

impl Moving {
    pub(crate) fn of(groups: &Groups, Reading { group, pop_filters, .. }: &Reading) -> Self {
        let is_ranked = |name: &str| {
            groups.writer.meta.topics.select(name).is_some_and(|topic| topic.has_priorities())
                && groups.check_read(group, name, None).is_ok()
        };
        Self { filters: pop_filters.iter().filter(|filter| is_ranked(&filter.data.topic)).cloned().collect() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.filters.is_empty()
    }

    /// A pop filters its retries too, so it would skip a message that no member's filter selects.
    pub(crate) fn includes(&self, message: &MessageRecord<'_>, record: &[u8]) -> bool {
        let topic = Origin::of(message).topic();
        self.filters.iter().any(|filter| filter.data.topic == topic && wants(filter, record))
    }
}

/// Moves one batch from each queue, and returns the pause.
pub(crate) fn round(groups: &Groups) -> Attempt<Duration> {
    let (mut has_more, mut outcome) = (false, Ok(()));
    for reading in groups.clients.consumers.readings() {
        match move_retries(groups, &reading) {
            Ok(is_incomplete) => has_more |= is_incomplete,
            // One group's failure must not hold up the others.
            Err(error) => outcome = Err(error),
        }
    }
    outcome.map(|()| if has_more { Duration::ZERO } else { INTERVAL })
}

fn move_retries(groups: &Groups, reading: &Reading) -> Attempt<bool> {
    let Some(pulled) = groups.writer.meta.topics.select(&names::retry_topic(&reading.group)) else { return Ok(false) };
    if move_back(groups, &reading.group, &pulled)? {
        return Ok(true);
    }
    let is_read = reading.topics.iter().any(|topic| topic == pulled.name());
    if reading.declares_pop {
        move_to_pops(groups, reading, &pulled, is_read)
    } else if is_read && pulled.config().read_queue_nums > 0 {
        move_to_pulls(groups, reading, &pulled)
    } else {
        Ok(false)
    }
}

/// A master of an earlier release revives the messages of `pulled` into a POP retry topic of that topic.
fn move_back(groups: &Groups, group: &str, pulled: &Arc<Topic>) -> Attempt<bool> {
    let mut has_more = false;
    for (revived, _) in retries::pop_topics(&groups.writer.meta, group, pulled.name()) {
        has_more |= move_from(groups, group, &revived, &|_, _, text| {
            properties::remove(text, name::ORIGIN_GROUP);
            Ok(Some((Arc::clone(pulled), 0)))
        })?;
    }
    Ok(has_more)
}

/// `is_read` says whether a member reads the topic `pulled`. If none does, all its messages move.
fn move_to_pops(groups: &Groups, reading: &Reading, pulled: &Arc<Topic>, is_read: bool) -> Attempt<bool> {
    let (Writer { store, meta, .. }, group) = (&*groups.writer, &*reading.group);
    let moving = Moving::of(groups, reading);
    if is_read && moving.is_empty() {
        return Ok(false);
    }
    move_from(groups, group, pulled, &|message, record, text| {
        if is_read && !moving.includes(message, record) {
            return Ok(None);
        }
        let (origin, position) = (Origin::of(message), message.physical_offset);
        let fenced = groups.deletion_fence.lock();
        if !meta.topics.is_current(pulled) || meta.groups.get(group).is_none() {
            return Ok(None);
        }
        let original = meta.topics.select(origin.topic()).filter(|original| original.name() != pulled.name());
        let Some(original) = original else {
            // It goes with its topic, and a later round passes it.
            if meta.topics.check_not_deleting(origin.topic()).is_err() || origin.is_purged(store, position) {
                return Ok(None);
            }
            // No pop could ever return it.
            let letters = meta.topics.ensure(&names::dlq_topic(group), names::DLQ_QUEUES, false, 0)?;
            return Ok(Some((letters, 0)));
        };
        properties::remove(text, name::RETRY_TOPIC);
        properties::set(text, name::ORIGIN_GROUP, group);
        // The move must not save it from a purge or a deletion.
        properties::set(text, name::FIRST_POSITION, &position.to_string());
        let queue_id = retries::queue_for(&meta.config(), &original, &origin, None);
        Ok(Some((retries::claim(&groups.writer, fenced, &original, group, RetryKind::None)?, queue_id)))
    })
}

fn move_to_pulls(groups: &Groups, reading: &Reading, pulled: &Topic) -> Attempt<bool> {
    let (meta, Reading { group, topics, has_popped, .. }) = (&groups.writer.meta, reading);
    let mut has_more = false;
    for topic in topics.iter().filter(|topic| *topic != pulled.name()) {
        let to_pulls = |_: &MessageRecord<'_>, _: &[u8], text: &mut String| {
            properties::remove(text, name::ORIGIN_GROUP);
            properties::set(text, name::RETRY_TOPIC, topic);
            meta.topics.inherit_retention(pulled, topic);
            Ok(meta.topics.select(pulled.name()).map(|current| (current, 0)))
        };
        for (popped, _) in retries::pop_topics(meta, group, topic) {
            // Java's push consumer declares the same type for both, and pops only if the broker says so.
            let pops =
                *has_popped && meta.request_modes.get(&meta.config(), group, topic).mode == MessageRequestMode::Pop;
            if !pops && groups.check_read(group, topic, None).is_ok() {
                has_more |= move_from(groups, group, &popped, &to_pulls)?;
            }
        }
    }
    Ok(has_more)
}

/// Moves one batch from each queue of a topic. Returns whether more are left.
fn move_from(groups: &Groups, group: &str, topic: &Arc<Topic>, destination: Destination<'_>) -> Attempt<bool> {
    let (store, mut has_more) = (&groups.writer.store, false);
    for queue in store.queues_of(topic.name()) {
        let source = SourceName::new(group, topic.name(), queue.queue_id());
        has_more |= move_batch(groups, topic, &source, store.offsets(&queue), destination)?;
    }
    Ok(has_more)
}

fn move_batch(
    groups: &Groups,
    read_topic: &Arc<Topic>,
    source: &SourceName,
    (min, max): (i64, i64),
    destination: Destination<'_>,
) -> Attempt<bool> {
    let (writer, mut buffer) = (&*groups.writer, Vec::new());
    let Writer { store, meta, .. } = writer;
    let (group, topic, queue_id) = (&*source.group, &*source.topic, source.queue_id);
    if let Some(reset) = meta.offsets.take_reset(group, topic, queue_id, -1) {
        meta.order_infos.lock().remove(group, topic, queue_id);
        meta.offsets.commit(group, topic, queue_id, reset);
    }
    let committed = meta.offsets.query(group, topic, queue_id);
    let mut next = committed.unwrap_or(min).max(min);
    if committed.unwrap_or(min) >= max || has_batch_in_flight(writer, source) {
        return Ok(false);
    }
    let (mut delivery, mut used) = (Delivery::new(writer), vec![Arc::clone(read_topic)]);
    for entry in store.entries(topic, queue_id, next, CHUNK)? {
        if delivery.is_full() {
            break;
        }
        if delivery.read(topic, entry.physical_offset, &mut buffer)?.is_some()
            && let (message, _) = decode_record(&buffer, false)?
            && retries::is_for(message.properties.as_bytes(), topic, group)
            && !Origin::of(&message).is_purged(store, entry.physical_offset)
        {
            let mut text = message.properties.to_string();
            let Some((target, target_queue)) = destination(&message, &buffer, &mut text)? else { break };
            let copy = |text| InnerMessage {
                store_host: meta.advertised().store_host,
                ..InnerMessage::of(&message, target.name(), target_queue, text)
            };
            match delivery.add(copy(text.clone())) {
                // Its properties may leave no room for more.
                Err(NotAdded::Permanent(_)) => {
                    properties::remove(&mut text, name::ORIGIN_GROUP);
                    properties::remove(&mut text, name::FIRST_POSITION);
                    delivery.deliver(copy(text))?;
                }
                Err(NotAdded::Transient(refusal)) => return Err(refusal.into()),
                Ok(()) => {}
            }
            used.push(target);
        }
        next = entry.queue_offset + 1;
    }
    if committed == Some(next) {
        return Ok(false);
    }

    let fenced = groups.deletion_fence.lock();
    // A member that has left or changed its filter may have let a pop take some of the messages meanwhile.
    let no_pops = groups.pop_locks.lock(group, topic);
    let (offset, reset, _) = meta.offsets.entry(group, topic, queue_id);
    let is_unread = offset.filter(|offset| *offset >= 0) == committed && reset.is_none();
    if !is_unread || has_batch_in_flight(writer, source) || !used.iter().all(|topic| meta.topics.is_current(topic)) {
        return Ok(true);
    }
    groups.checkpoints.store_move(delivery, source, next)?;
    // For a next master of an earlier release, which does not read the offset from that record.
    meta.journal.note(|| Key::Offset { group: group.to_owned(), topic: topic.to_owned(), queue_id });
    meta.order_infos.lock().remove(group, topic, queue_id);
    if let Some(offset) = committed.filter(|offset| *offset < min) {
        groups.gaps.store_for_members(group, Gap::expired(topic, queue_id, offset..min));
    }
    drop((no_pops, fenced));

    writer.waiters.wake_arrived(&mut buffer);
    // A pop may have stopped at what has moved.
    writer.waiters.serve_queue(group, topic, queue_id);
    Ok(next < max)
}

fn has_batch_in_flight(writer: &Writer, SourceName { group, topic, queue_id }: &SourceName) -> bool {
    let mut infos = writer.meta.order_infos.lock();
    infos.batch(group, topic, *queue_id).is_some_and(|batch| batch.blocks_for(None, writer.clock.now_ms()).is_some())
}
