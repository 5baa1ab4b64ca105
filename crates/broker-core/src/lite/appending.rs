//! Gives messages their offsets in their lite topics.

use std::fmt::Write;
use std::sync::atomic::Ordering;

use rocketmq_codec::message::properties::{self, NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR, name};
use rocketmq_codec::message::{RecordParts, lite};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::LitePlace;

use super::Lite;
use super::reading::index_entry;
use super::state::State;
use super::topic::{LiteTopic, Span};
use crate::lanes::blocking::would_block;
use crate::message::batch::Batch;
use crate::{limits, names};

/// A record that has taken an offset.
struct Taken {
    record: usize,
    parent: usize,
    topic: usize,
    offset: i64,
    is_new: bool,
}

impl Lite {
    /// Refuses a message that could not be stored, so that the other sends of its batch do not fail with it.
    pub(crate) fn check_send(&self, parent: &str, name: &str) -> Result<(), Refusal> {
        let config = self.meta.config();
        let limit = if config.enable_lmq_quota { config.max_lmq_consume_queue_num } else { limits::MAX_LITE_TOPICS };
        if self.serving_since().is_some() && self.count.load(Ordering::Relaxed) < limit {
            return Ok(());
        }
        if self.serve(|state| state.topic_count() < limit || state.span(parent, name).is_some())? {
            return Ok(());
        }
        let remark = format!(
            "lite topic {name} of {parent} would be above the {limit} that broker {} may have; let them expire by \
             lite.topic.expiration, or see enableLmqQuota",
            config.broker_name
        );
        Err(Refusal::new(response_code::LMQ_QUOTA_EXCEEDED, remark))
    }

    /// Calls `store` once the batch's messages for lite topics have their offsets. No other such batch is stored meanwhile.
    pub(crate) fn put<T>(
        &self,
        batch: &mut Batch,
        store: impl FnOnce(&mut Batch) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let stored = self.serve(|state| {
            let index = &mut *self.index.lock();
            if index.is_full() {
                let remark = "the broker has not written its index to lite/ yet; if this lasts, its log says why";
                return Err(Refusal::new(response_code::SYSTEM_BUSY, remark));
            }
            let (mut taken, mut records) = (Vec::new(), 0..);
            let added = batch.records.add_properties(|record, text| {
                taken.extend(take_offset(state, record, records.next().unwrap_or_default(), text));
            });
            let added = added.map_err(|error| Refusal::new(response_code::MESSAGE_ILLEGAL, error.to_string()));
            let stored = added.and_then(|()| store(batch)).inspect_err(|_| give_back(state, &taken))?;
            for Taken { record, parent, topic, offset, is_new } in taken {
                let position = batch.records.outcome(record).unwrap_or_default().physical_offset;
                let Some((parent_name, parent)) = state.parents.get_index_mut(parent) else { continue };
                let span = &mut parent.topics[topic].span;
                span.last_position = position;
                if is_new {
                    span.first_position = position;
                    parent.begins_at(position);
                }
                let Some((name, _)) = parent.topics.get_index(topic) else { continue };
                index.insert(index_entry(LitePlace { parent: parent_name, name, offset }, position), 0);
                if parent.is_awaited(name) {
                    state.arrivals.insert(position, (parent_name.clone(), name.as_ref().into()));
                }
            }
            if index.should_be_written() {
                self.wake_follower();
            }
            Ok(stored)
        });
        // Deduplication has edited the batch by now, so it cannot be passed again.
        if would_block(&stored) { Err(self.not_serving(&self.state.lock())) } else { stored? }
    }
}

/// Writes the properties that place a record in its lite topic, if it has one.
fn take_offset(state: &mut State, record: &RecordParts<'_>, number: usize, text: &mut String) -> Option<Taken> {
    let [name] = properties::bytes_of_each(record.properties, [name::LITE_TOPIC]);
    let (name, parent_name) = (str::from_utf8(name?).ok()?, str::from_utf8(record.topic).ok()?);
    if names::holds_failed_messages(parent_name) || names::is_system_topic(parent_name) {
        return None;
    }
    let parent = state.parent_index(parent_name);
    let topics = &mut state.parents[parent].topics;
    let known = topics.get_index_of(name);
    let topic = known.unwrap_or_else(|| topics.insert_full(name.into(), LiteTopic::new(Span::default())).0);
    let offset = topics[topic].span.next;
    topics[topic].span.next += 1;
    let (queues, offsets) = (name::INNER_MULTI_DISPATCH, name::INNER_MULTI_QUEUE_OFFSET);
    properties::append(text, queues, &lite::queue_name(parent_name, name));
    // Writing to a string cannot fail.
    let _ = write!(text, "{offsets}{NAME_VALUE_SEPARATOR}{offset}{PROPERTY_SEPARATOR}");
    Some(Taken { record: number, parent, topic, offset, is_new: known.is_none() })
}

fn give_back(state: &mut State, taken: &[Taken]) {
    for Taken { parent, topic, is_new, .. } in taken.iter().rev() {
        let topics = &mut state.parents[*parent].topics;
        topics[*topic].span.next -= 1;
        if *is_new {
            debug_assert_eq!(*topic + 1, topics.len(), "new lite topics are the last ones");
            topics.pop();
        }
    }
}
