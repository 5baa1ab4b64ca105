//! What a consumer does with a popped message (`AckMessageProcessor.java`, `ChangeInvisibleTimeProcessor.java`).
//!
//! `topic` is always the topic that was popped; a handle says whether its message came from a retry topic. Respond when the returned ticket
//! allows it.

pub mod blocking;
pub mod discard;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::message::{ReceiptHandle, RetryKind};
use rocketmq_codec::{Refusal, response_code};

use super::lite;
use super::lite::ack::{Attempts, GroupTopic};
use super::pop::check_invisible_time;
use super::send::back::to_dead_letters;
use super::send::check::no_such_group;
use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::error::store_error;
use crate::group::checkpoints::{Receipt, Redelivery, SourceName};
use crate::group::limits::wake_limited;
use crate::group::{Fate, Returned, retries};
use crate::lanes::blocking::check_may_read_queue;
use crate::message::failure;
use crate::names;
use crate::pipeline::delivery::read_record;
use crate::pipeline::writer::Ticket;
use crate::services::runner::Attempt;

/// Acknowledges messages in one write. A handle that is acknowledged already, replaced or expired has no effect.
///
/// # Errors
/// The error of the first handle that names no message; the others are acknowledged anyway.
pub fn ack(core: &Core, group: &str, topic: &str, handles: &[ReceiptHandle<'_>]) -> Result<Ticket, Refusal> {
    let Acked { ticket, invalid, .. } = ack_existing(core, group, topic, handles)?;
    invalid.map_or(Ok(ticket), Err)
}

/// The result of [`ack_existing`].
#[derive(Default)]
pub struct Acked {
    /// The ticket of the write.
    pub ticket: Ticket,
    /// The refusal of the first handle that names no message.
    pub invalid: Option<Refusal>,
    /// The indexes of the handles that came too late: their message is redelivered, or was acknowledged before.
    pub too_late: BTreeSet<usize>,
}

/// As [`ack`], but it fails only if the write does.
pub fn ack_existing(core: &Core, group: &str, topic: &str, handles: &[ReceiptHandle<'_>]) -> Result<Acked, Refusal> {
    let mut too_late = BTreeSet::new();
    if handles.iter().any(|handle| is_lite(core, group, handle)) {
        for (index, handle) in handles.iter().enumerate() {
            too_late.extend(has_expired(core, group, topic, handle).then_some(index));
            let name = &lite::ack::name_of(core, group, topic, handle)?;
            lite::ack::ack(core, GroupTopic { group, parent: topic, name }, handle)?;
        }
        return Ok(Acked { ticket: lite::ack::record(core, group, topic)?, invalid: None, too_late });
    }
    core.groups.checkpoints.check_loaded()?;
    core.writer.acks.check_capacity()?;
    let (mut acks, mut indexes_of_acks) = (Vec::with_capacity(handles.len()), Vec::with_capacity(handles.len()));
    let (mut indexes, mut outcome, mut orderly_queues) = (0.., Ok(()), Vec::new());
    for same_queue in handles.chunk_by(|a, b| (a.retry, a.queue_id) == (b.retry, b.queue_id)) {
        let located = locate(core, group, topic, &same_queue[0]);
        for (handle, index) in same_queue.iter().zip(&mut indexes) {
            let checked = located.clone().and_then(|(source, (min, max))| {
                // A message that has expired while its consumer worked on it was consumed all the same.
                let min = if handle.queue_offset < min && is_in_flight(core, group, topic, handle) { 0 } else { min };
                check_offset(&source, handle, min..max + 1).map(|()| source)
            });
            match checked {
                Ok(source) if !handle.is_orderly() => {
                    acks.push((source, *handle));
                    indexes_of_acks.push(index);
                }
                orderly_or_invalid => {
                    too_late.extend(has_expired(core, group, topic, handle).then_some(index));
                    outcome =
                        outcome.and(orderly_or_invalid.and_then(|source| {
                            ack_orderly(core, &source, handle).map(|()| orderly_queues.push(source))
                        }));
                }
            }
        }
    }
    let ticket = match acks.is_empty() {
        true => Ok(Ticket::default()),
        false => core.groups.checkpoints.ack(&acks, |at| _ = too_late.insert(indexes_of_acks[at])),
    };
    let recorded = record_batches(core, group, &orderly_queues);
    wake_limited(&core.writer, group);
    Ok(Acked { ticket: ticket?.and(recorded?), invalid: outcome.err(), too_late })
}

/// Makes a message visible `invisible_time` milliseconds from now, and returns its new handle. With `suspend` the redelivery does not count
/// as an attempt.
pub fn change_invisible_time<'a>(
    core: &Core,
    group: &str,
    topic: &str,
    handle: &ReceiptHandle<'a>,
    invisible_time: i64,
    suspend: bool,
) -> Result<(ReceiptHandle<'a>, Ticket), Refusal> {
    change(core, group, topic, handle, invisible_time, Redelivery { is_suspended: suspend, ..Redelivery::default() })
}

/// Why a consumer changes the invisible time.
#[derive(Clone, Copy)]
pub enum Purpose<'a> {
    /// As in [`change_invisible_time`].
    Change {
        /// The redelivery does not count as an attempt.
        suspend: bool,
    },
    /// This client still works on the message, and will renew it again.
    Renewal(&'a Arc<dyn ClientChannel>),
    /// The message has failed. Its redelivery carries the reason, and meanwhile it does not count toward the group's
    /// limit of messages in flight. Neither holds in an orderly queue.
    Failure(Option<&'a str>),
}

/// Changes the invisible time for any [`Purpose`]. With `is_repeatable` the same handle may be used again after a lost
/// response, and the message is still delivered only once.
pub fn change_for<'a>(
    core: &Core,
    group: &str,
    topic: &str,
    handle: &ReceiptHandle<'a>,
    invisible_time: i64,
    purpose: Purpose<'_>,
    is_repeatable: bool,
) -> Result<(ReceiptHandle<'a>, Ticket), Refusal> {
    let plain = Redelivery { is_repeatable, ..Redelivery::default() };
    let redelivery = match purpose {
        Purpose::Change { suspend } => Redelivery { is_suspended: suspend, ..plain },
        Purpose::Renewal(channel) => Redelivery { renewed_by: Some(channel), ..plain },
        Purpose::Failure(reason) => {
            Redelivery { has_failed: true, failure: reason.filter(|reason| failure::is_valid(reason)), ..plain }
        }
    };
    change(core, group, topic, handle, invisible_time, redelivery)
}

/// A round of the service behind [`hand_back`](super::pop::hold::hand_back). A message that it fails on waits out its invisible time.
pub(crate) fn release_returned(core: &Core) -> Attempt<Duration> {
    let mut outcome = Ok(());
    for Returned { group, topic, handles, fate } in core.groups.returns.take() {
        for handle in handles.iter().filter(|handle| is_in_flight(core, &group, &topic, handle)) {
            outcome = outcome.and(match &fate {
                Fate::Visible => change_invisible_time(core, &group, &topic, handle, 0, true).map(drop),
                Fate::DeadLetter { failure } => dead_letter(core, &group, &topic, handle, failure.as_deref()).map(drop),
            });
        }
    }
    Ok(outcome.map(|()| Duration::MAX)?)
}

/// Whether an ack comes too late: the message is redelivered, or was acknowledged before.
fn has_expired(core: &Core, group: &str, topic: &str, handle: &ReceiptHandle<'_>) -> bool {
    handle.visible_at() <= core.clock.now_ms() && !is_in_flight(core, group, topic, handle)
}

fn is_in_flight(core: &Core, group: &str, topic: &str, handle: &ReceiptHandle<'_>) -> bool {
    if is_lite(core, group, handle) {
        return lite::ack::is_in_flight(core, group, topic, handle);
    }
    let source = SourceName::new(group, &names::pop_topic(topic, group, handle.retry), handle.queue_id);
    if !handle.is_orderly() {
        return core.groups.checkpoints.is_open(&source, handle);
    }
    let mut infos = core.meta.order_infos.lock();
    infos.batch(group, &source.topic, source.queue_id).is_some_and(|batch| batch.pop_time == handle.pop_time)
}

fn change<'a>(
    core: &Core,
    group: &str,
    topic: &str,
    handle: &ReceiptHandle<'a>,
    invisible_time: i64,
    redelivery: Redelivery<'_>,
) -> Result<(ReceiptHandle<'a>, Ticket), Refusal> {
    if is_lite(core, group, handle) {
        let place = GroupTopic { group, parent: topic, name: &lite::ack::name_of(core, group, topic, handle)? };
        let attempts = Attempts::of(redelivery.is_suspended);
        let renewed_by = redelivery.renewed_by.map(Arc::as_ref);
        return lite::ack::change_invisible_time(core, place, handle, invisible_time, attempts, renewed_by);
    }
    check_invisible_time(invisible_time)?;
    core.writer.acks.check_capacity()?;
    let source = locate_message(core, group, topic, handle, redelivery.is_repeatable)?;
    core.meta.groups.find(group).ok_or_else(|| no_such_group(group))?;
    if handle.is_orderly() {
        core.groups.checkpoints.check_loaded()?;
        let now_ms = core.clock.now_ms();
        let mut infos = core.meta.order_infos.lock();
        if let Some(batch) =
            infos.batch(group, &source.topic, source.queue_id).filter(|batch| batch.pop_time == handle.pop_time)
        {
            batch.change_invisible_time(handle.queue_offset, invisible_time, redelivery.is_suspended, now_ms);
        }
        drop(infos);
        core.waiters.serve_queue(group, &source.topic, source.queue_id);
        wake_limited(&core.writer, group);
        let invisible_time = now_ms.saturating_add(invisible_time).saturating_sub(handle.pop_time).max(0);
        return Ok((ReceiptHandle { invisible_time, ..*handle }, record_batches(core, group, &[source])?));
    }
    let receipt = core.groups.checkpoints.renew(source, handle, invisible_time, redelivery)?;
    if redelivery.has_failed || redelivery.is_suspended {
        wake_limited(&core.writer, group);
    }
    let Receipt { pop_time, invisible_time, revive_queue_id, ticket } = receipt;
    let renewed =
        ReceiptHandle { start_offset: handle.queue_offset, pop_time, invisible_time, revive_queue_id, ..*handle };
    Ok((renewed, ticket))
}

/// Copies a message to the group's dead letter topic, and then acknowledges it.
pub fn dead_letter(
    core: &Core,
    group: &str,
    topic: &str,
    handle: &ReceiptHandle<'_>,
    failure: Option<&str>,
) -> Result<Ticket, Refusal> {
    if is_lite(core, group, handle) {
        let place = GroupTopic { group, parent: topic, name: &lite::ack::name_of(core, group, topic, handle)? };
        let copied = to_dead_letters(core, group, lite::ack::position_of(core, place, handle)?, failure)?;
        core.waiters.wake_arrived(&mut Vec::new());
        lite::ack::ack(core, place, handle)?;
        return Ok(copied.and(lite::ack::record(core, group, topic)?));
    }
    let source = locate_message(core, group, topic, handle, false)?;
    check_may_read_queue(&core.store, &source.topic, source.queue_id, handle.queue_offset)?;
    // The commit log offset in a handle is untrusted client input, and could name a message of any topic.
    let entries = core.store.entries(&source.topic, source.queue_id, handle.queue_offset, 1).map_err(store_error)?;
    let position = entries
        .first()
        .filter(|entry| entry.queue_offset == handle.queue_offset)
        .map_or(-1, |entry| entry.physical_offset);
    let is_own = |properties: &str| {
        handle.retry == RetryKind::None || retries::is_for(properties.as_bytes(), &source.topic, group)
    };
    if !read_record(&core.store, position, &mut Vec::new())?.is_some_and(|record| is_own(&record.properties)) {
        let remark = format!("group {group} has no message at offset {} of {}", handle.queue_offset, source.topic);
        return Err(Refusal::new(response_code::NO_MESSAGE, remark));
    }
    let copied = to_dead_letters(core, group, position, failure)?;
    core.waiters.wake_arrived(&mut Vec::new());
    Ok(copied.and(ack(core, group, topic, &[*handle])?))
}

fn is_lite(core: &Core, group: &str, handle: &ReceiptHandle<'_>) -> bool {
    handle.is_orderly() && lite::ack::is_lite_group(core, group)
}

/// The queue of a handle, with its min and max offset.
fn locate(
    core: &Core,
    group: &str,
    topic: &str,
    handle: &ReceiptHandle<'_>,
) -> Result<(SourceName, (i64, i64)), Refusal> {
    let (topic, queue_id) = (core.meta.topics.find(&names::pop_topic(topic, group, handle.retry))?, handle.queue_id);
    // A queue that was removed from the topic may still have messages in flight.
    let queue = core.store.find_queue(topic.name(), queue_id).map_err(store_error)?;
    let count = topic.config().read_queue_nums;
    if queue.is_none() && !(0..count).contains(&queue_id) {
        let remark =
            format!("queueId[{queue_id}] is illegal, topic:[{}] topicConfig.readQueueNums:[{count}]", topic.name());
        return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, remark));
    }
    Ok((SourceName::new(group, topic.name(), queue_id), queue.map_or((0, 0), |queue| core.store.offsets(&queue))))
}

/// The queue of a handle whose message is to be delivered again, or copied.
fn locate_message(
    core: &Core,
    group: &str,
    topic: &str,
    handle: &ReceiptHandle<'_>,
    is_repeatable: bool,
) -> Result<SourceName, Refusal> {
    let (source, (min, max)) = locate(core, group, topic, handle)?;
    // An orderly batch has no checkpoint.
    if !handle.is_orderly() {
        core.groups.checkpoints.check_not_discarded(&source, handle, is_repeatable)?;
    }
    check_offset(&source, handle, min..max)?;
    Ok(source)
}

fn check_offset(source: &SourceName, handle: &ReceiptHandle<'_>, valid: std::ops::Range<i64>) -> Result<(), Refusal> {
    let (SourceName { topic, queue_id, .. }, offset) = (source, handle.queue_offset);
    if !valid.contains(&offset) {
        let remark =
            format!("queue {queue_id} of topic {topic} has no message at offset {offset}; it may have expired");
        return Err(Refusal::new(response_code::NO_MESSAGE, remark));
    }
    Ok(())
}

/// Moves the group's offset to the first unacknowledged message of the batch (`AckMessageProcessor#ackOrderly`).
fn ack_orderly(core: &Core, source: &SourceName, handle: &ReceiptHandle<'_>) -> Result<(), Refusal> {
    let (group, topic, queue_id, offset) = (&*source.group, &*source.topic, source.queue_id, handle.queue_offset);
    {
        let _exclusive = core.groups.pop_locks.lock(group, topic);
        let Some(committed) = core.meta.offsets.query(group, topic, queue_id).filter(|committed| *committed <= offset)
        else {
            return Ok(());
        };
        let mut infos = core.meta.order_infos.lock();
        let (next_offset, is_done) = match infos.batch(group, topic, queue_id) {
            Some(batch) if batch.pop_time != handle.pop_time => return Ok(()),
            Some(batch) => {
                let next_offset = batch.ack(offset).ok_or_else(|| {
                    let remark =
                        format!("offset {offset} is not in the last batch of queue {queue_id} of topic {topic}");
                    Refusal::new(response_code::MESSAGE_ILLEGAL, remark)
                })?;
                (next_offset, batch.pending().next().is_none())
            }
            // A crash or an earlier release lost the batch. Apache's broker moves past any offset then, and so skips
            // unacknowledged messages. So would a handle from before a deletion of the topic.
            None if offset == committed && !core.store.was_ever_deleted(topic) => (offset + 1, true),
            None => return Ok(()),
        };
        core.meta.offsets.commit(group, topic, queue_id, next_offset);
        if is_done {
            infos.remove(group, topic, queue_id);
        }
    }
    core.waiters.serve_queue(group, topic, queue_id);
    Ok(())
}

fn record_batches(core: &Core, group: &str, queues: &[SourceName]) -> Result<Ticket, Refusal> {
    if queues.is_empty() {
        return Ok(Ticket::default());
    }
    core.writer.record_batches(group, queues.iter().map(|source| (&*source.topic, source.queue_id)))
}
