//! Moves retries to where their group reads now. Pulls read `%RETRY%<group>` and pops `%RETRY%<group>_<topic>`, so a change from one
//! to the other, or a replay to a group on the 5.x SDKs, would leave them unread.

use std::time::Duration;

use rocketmq_codec::body::MessageRequestMode;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_codec::message::{MessageRecord, RetryKind};

use super::{Groups, retries};
use crate::clients::consumers::Reading;
use crate::event::BrokerEvent;
use crate::meta::topic::Topic;
use crate::names;
use crate::pipeline::batch::InnerMessage;
use crate::pipeline::delivery::{CHUNK, Delivery};
use crate::services::runner::Attempt;

const INTERVAL: Duration = Duration::from_secs(1);

/// Changes the properties of a copy, and returns its topic.
type Destination<'a> = &'a dyn Fn(&MessageRecord<'_>, &mut String) -> Attempt<String>;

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

fn move_retries(groups: &Groups, Reading { group, topics, declares_pop, has_popped }: &Reading) -> Attempt<bool> {
    let meta = &groups.writer.meta;
    let Some(pulled) = meta.topics.select(&names::retry_topic(group)) else { return Ok(false) };
    if !topics.iter().any(|topic| topic == pulled.name()) {
        let to_pops = |message: &MessageRecord<'_>, text: &mut String| {
            let origin = properties::get(&message.properties, name::RETRY_TOPIC);
            let Some(original) =
                origin.filter(|origin| *origin != pulled.name()).and_then(|origin| meta.topics.select(origin))
            else {
                // No pop could ever return it.
                return Ok(meta
                    .topics
                    .ensure(&names::dlq_topic(group), names::DLQ_QUEUES, false, 0)?
                    .name()
                    .to_owned());
            };
            properties::remove(text, name::RETRY_TOPIC);
            properties::set(text, name::ORIGIN_GROUP, group);
            Ok(retries::claim(meta, &original, group, RetryKind::None)?.name().to_owned())
        };
        return if *declares_pop { move_from(groups, group, &pulled, &to_pops) } else { Ok(false) };
    }
    let mut has_more = false;
    for topic in topics.iter().filter(|_| !declares_pop && pulled.config().read_queue_nums > 0) {
        let to_pulls = |_: &MessageRecord<'_>, text: &mut String| {
            properties::remove(text, name::ORIGIN_GROUP);
            properties::set(text, name::RETRY_TOPIC, topic);
            Ok(pulled.name().to_owned())
        };
        for (popped, _) in retries::pop_topics(meta, group, topic) {
            // Java's push consumer declares the same type for both, and pops only if the broker says so.
            let pops =
                *has_popped && meta.request_modes.get(&meta.config(), group, topic).mode == MessageRequestMode::Pop;
            if !pops && !meta.groups.is_read_forbidden(group, topic) {
                has_more |= move_from(groups, group, &popped, &to_pulls)?;
            }
        }
    }
    Ok(has_more)
}

/// Copies before it commits, so that a crash or a reader in between can only duplicate a message. Returns whether more are left.
fn move_from(groups: &Groups, group: &str, source: &Topic, destination: Destination<'_>) -> Attempt<bool> {
    let (writer, topic, mut buffer, mut has_more) = (&*groups.writer, source.name(), Vec::new(), false);
    let (store, meta) = (&writer.store, &writer.meta);
    for queue in store.queues_of(topic) {
        let (queue_id, (min, max)) = (queue.queue_id(), store.offsets(&queue));
        if let Some(reset) = meta.offsets.take_reset(group, topic, queue_id, -1) {
            meta.offsets.commit(group, topic, queue_id, reset);
        }
        let committed = meta.offsets.query(group, topic, queue_id);
        let mut next = committed.unwrap_or(min).max(min);
        if committed.unwrap_or(min) >= max {
            continue;
        }
        let mut delivery = Delivery::new(writer);
        for entry in store.entries(topic, queue_id, next, CHUNK)? {
            if delivery.is_full() {
                break;
            }
            next = entry.queue_offset + 1;
            let Some(message) = delivery.read(topic, entry.physical_offset, &mut buffer)? else { continue };
            if retries::is_for(message.properties.as_bytes(), topic, group) {
                let mut text = message.properties.to_string();
                let target = destination(&message, &mut text)?;
                let copy = InnerMessage::of(&message, &target, 0, text);
                delivery.deliver(InnerMessage { store_host: meta.advertised().store_host, ..copy })?;
            }
        }
        delivery.commit()?;
        let _no_pops = groups.pop_locks.lock(group, topic);
        if meta.offsets.query(group, topic, queue_id) == committed && meta.offsets.commit(group, topic, queue_id, next)
        {
            meta.order_infos.lock().remove(group, topic, queue_id);
            if let Some(count) = committed.map(|offset| min - offset).filter(|count| *count > 0) {
                let (topic, group) = (topic.to_owned(), group.to_owned());
                meta.config().events.emit(BrokerEvent::MessagesExpired { topic, group, count });
            }
            has_more |= next < max && Some(next) > committed;
        }
    }
    Ok(has_more)
}
