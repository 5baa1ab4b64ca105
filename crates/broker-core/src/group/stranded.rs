//! Moves retries to where their group reads now. Pulls read `%RETRY%<group>` and pops `%RETRY%<group>_<topic>`, so a change from one
//! to the other, or a replay to a group on the 5.x SDKs, would leave them unread. Our POP members read both, but only the
//! second has an order by priority, so the retries of priority topics move for them too.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::body::MessageRequestMode;
use rocketmq_codec::message::RetryKind;
use rocketmq_codec::message::properties::{self, name};

use super::gaps::Gap;
use super::{Groups, retries};
use crate::clients::consumers::Reading;
use crate::message::batch::InnerMessage;
use crate::message::origin::Origin;
use crate::meta::journal::Key;
use crate::meta::topic::Topic;
use crate::names;
use crate::pipeline::delivery::{CHUNK, Delivery};
use crate::services::runner::Attempt;

const INTERVAL: Duration = Duration::from_secs(1);

/// Changes the properties of a copy, and returns its topic and its queue. `None` leaves the message and all later ones where they are.
type Destination<'a> = &'a dyn Fn(&Origin<'_>, &mut String) -> Attempt<Option<(Arc<Topic>, i32)>>;

/// The topics whose retries a group's pops leave in its pull retry topic, for this service to move.
pub(crate) fn prioritized_topics(groups: &Groups, Reading { topics, declares_pop, .. }: &Reading) -> Vec<String> {
    let has_priorities = |name: &&String| groups.writer.meta.topics.select(name).is_some_and(|it| it.has_priorities());
    topics.iter().filter(|_| *declares_pop).filter(has_priorities).cloned().collect()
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
    let (meta, Reading { group, topics, declares_pop, has_popped }) = (&groups.writer.meta, reading);
    let Some(pulled) = meta.topics.select(&names::retry_topic(group)) else { return Ok(false) };
    let is_read = topics.iter().any(|topic| topic == pulled.name());
    if *declares_pop {
        let prioritized = prioritized_topics(groups, reading);
        let to_pops = |origin: &Origin<'_>, text: &mut String| {
            if is_read && !prioritized.iter().any(|topic| topic == origin.topic()) {
                return Ok(None);
            }
            let fenced = groups.deletion_fence.lock();
            if !meta.topics.is_current(&pulled) || meta.groups.get(group).is_none() {
                return Ok(None);
            }
            let original = meta.topics.select(origin.topic()).filter(|original| original.name() != pulled.name());
            let Some(original) = original else {
                // No pop could ever return it.
                let letters = meta.topics.ensure(&names::dlq_topic(group), names::DLQ_QUEUES, false, 0)?;
                return Ok(Some((letters, 0)));
            };
            properties::remove(text, name::RETRY_TOPIC);
            properties::set(text, name::ORIGIN_GROUP, group);
            let queue_id = retries::queue_for(&meta.config(), &original, origin, None);
            Ok(Some((retries::claim(&groups.writer, fenced, &original, group, RetryKind::None)?, queue_id)))
        };
        return if is_read && prioritized.is_empty() { Ok(false) } else { move_from(groups, group, &pulled, &to_pops) };
    }
    let mut has_more = false;
    for topic in topics.iter().filter(|_| is_read && pulled.config().read_queue_nums > 0) {
        let to_pulls = |_: &Origin<'_>, text: &mut String| {
            properties::remove(text, name::ORIGIN_GROUP);
            properties::set(text, name::RETRY_TOPIC, topic);
            meta.topics.inherit_retention(&pulled, topic);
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

/// Copies before it commits, so that a crash or a reader in between can only duplicate a message. Returns whether more are left.
fn move_from(groups: &Groups, group: &str, source: &Arc<Topic>, destination: Destination<'_>) -> Attempt<bool> {
    let (writer, topic, mut buffer, mut has_more) = (&*groups.writer, source.name(), Vec::new(), false);
    let (store, meta) = (&writer.store, &writer.meta);
    for queue in store.queues_of(topic) {
        let (queue_id, (min, max)) = (queue.queue_id(), store.offsets(&queue));
        if let Some(reset) = meta.offsets.take_reset(group, topic, queue_id, -1) {
            meta.offsets.commit(group, topic, queue_id, reset);
        }
        let committed = meta.offsets.query(group, topic, queue_id);
        let mut next = committed.unwrap_or(min).max(min);
        let now_ms = writer.clock.now_ms();
        let is_in_flight = || meta.order_infos.lock().batch(group, topic, queue_id)?.blocks_for(None, now_ms);
        if committed.unwrap_or(min) >= max || is_in_flight().is_some() {
            continue;
        }
        let (mut delivery, mut used) = (Delivery::new(writer), vec![Arc::clone(source)]);
        for entry in store.entries(topic, queue_id, next, CHUNK)? {
            if delivery.is_full() {
                break;
            }
            if let Some(message) = delivery.read(topic, entry.physical_offset, &mut buffer)?
                && retries::is_for(message.properties.as_bytes(), topic, group)
                && !Origin::of(&message).is_purged(store, entry.physical_offset)
            {
                let mut text = message.properties.to_string();
                let Some((target, target_queue)) = destination(&Origin::of(&message), &mut text)? else { break };
                let copy = InnerMessage::of(&message, target.name(), target_queue, text);
                delivery.deliver(InnerMessage { store_host: meta.advertised().store_host, ..copy })?;
                used.push(target);
            }
            next = entry.queue_offset + 1;
        }
        let fenced = groups.deletion_fence.lock();
        if !used.iter().all(|topic| meta.topics.is_current(topic)) {
            return Ok(true);
        }
        delivery.store()?;
        drop(fenced);
        writer.waiters.wake_arrived(&mut buffer);
        if committed == Some(next) {
            continue;
        }
        let no_pops = groups.pop_locks.lock(group, topic);
        if meta.offsets.query(group, topic, queue_id) == committed && meta.offsets.commit(group, topic, queue_id, next)
        {
            // No client would repeat this commit at the next master.
            meta.journal.note(|| Key::Offset { group: group.to_owned(), topic: topic.to_owned(), queue_id });
            meta.order_infos.lock().remove(group, topic, queue_id);
            if let Some(offset) = committed.filter(|offset| *offset < min) {
                groups.gaps.store_for_members(group, Gap::expired(topic, queue_id, offset..min));
            }
            has_more |= next < max && Some(next) > committed;
        }
        drop(no_pops);
        // A pop may have stopped at what has moved.
        writer.waiters.serve_queue(group, topic, queue_id);
    }
    Ok(has_more)
}
