//! Resets of offsets (`broker/processor/AdminBrokerProcessor.java#resetOffset`). The broker keeps the new offsets for
//! upcoming pulls (`#resetOffsetInner`), or notifies the members of the group
//! (`broker/client/net/Broker2Client.java#resetOffset`).

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use rocketmq_codec::body::MessageQueueKey;
use rocketmq_codec::header::ResetOffsetRequestHeader;
use rocketmq_codec::{Refusal, excerpt, response_code};
use rocketmq_store::Boundary;

use crate::clients::channel::{Notification, refuse_older_than};
use crate::context::Core;
use crate::error::{Attempt, store_error};
use crate::group::limits::wake_limited;
use crate::group::retries;
use crate::limits;
use crate::ops::lite;
use crate::ops::offload::follow_up;
use crate::persist::{Table, Written};
use crate::pipeline::writer::Ticket;

/// From this version on clients understand 220 (V3_0_7_SNAPSHOT).
const VERSION_RESET: i32 = 28;

/// The memory that a waiting response counts for.
const WAITING_BYTES: usize = 256;

/// Moves a group to other offsets in a topic and returns them. Respond after [`when_saved`] with the ticket.
///
/// A reset of all queues to their end also drops the group's popped messages and POP retries. Apache's broker keeps
/// them.
pub fn reset(
    core: &Core,
    request: &ResetOffsetRequestHeader<'_>,
    for_cpp: bool,
) -> Result<(BTreeMap<MessageQueueKey, i64>, Ticket), Refusal> {
    let (topic, group) = (&*request.topic, &*request.group);
    if lite::ack::is_lite_group(core, group) {
        return Ok((lite::reset::reset(core, request)?, Ticket::default()));
    }
    let is_broadcasting = core.clients.consumers.is_broadcasting(group);
    let is_server_side = core.meta.config().use_server_side_reset_offset;
    let offsets = if is_server_side || is_broadcasting {
        requested_offsets(core, request)?
    } else {
        offsets_for_members(core, request)?
    };
    core.writer.check_confirmable()?;
    let by_queue = offsets.iter().map(|(queue_id, offset)| (core.meta.queue_key(topic, *queue_id), *offset)).collect();
    if is_by_broker(core, group) {
        let no_pops = core.groups.pop_locks.lock(group, topic);
        let skips_all = request.timestamp < 0 && request.queue_id < 0;
        let ticket = if skips_all { skip_popped(core, group, topic)? } else { Ticket::default() };
        for (queue_id, offset) in offsets {
            core.meta.offsets.reset(group, topic, queue_id, offset);
            core.meta.order_infos.lock().remove(group, topic, queue_id);
        }
        drop(no_pops);
        core.waiters.wake_after_reset(group, topic);
        wake_limited(&core.writer, group);
        return Ok((by_queue, ticket));
    }
    let members = core.clients.consumers.members(group);
    if members.is_empty() {
        let timestamp = request.timestamp;
        let remark = format!(
            "Consumer not online, so can not reset offset, Group: {group} Topic: {topic} Timestamp: {timestamp}"
        );
        return Err(Refusal::new(response_code::CONSUMER_NOT_ONLINE, remark));
    }
    refuse_older_than(VERSION_RESET, &members)?;
    for member in members {
        member.connection.notify(&Notification::ResetOffsets { reset: request, offsets: &by_queue, for_cpp });
    }
    Ok((by_queue, Ticket::default()))
}

/// Whether the broker moves the group itself. A pending reset reaches one member, and broadcasting members each have
/// their own offsets.
pub(super) fn is_by_broker(core: &Core, group: &str) -> bool {
    core.meta.config().use_server_side_reset_offset && !core.clients.consumers.is_broadcasting(group)
}

/// Drops what a group has popped from a topic and not finished. The caller holds the lock of its pops.
fn skip_popped(core: &Core, group: &str, topic: &str) -> Result<Ticket, Refusal> {
    let retry_topics = || retries::pop_topics(&core.meta, group, topic).map(|(found, _)| found);
    let popped: Vec<_> = retry_topics().collect();
    let names: Vec<_> = popped.iter().map(|found| found.name()).chain([topic]).collect();
    let ticket = core.groups.checkpoints.skip(group, &names)?;
    // Only now, because until its checkpoint is closed a revival may add a retry, and create the topic for it.
    for retry_topic in retry_topics() {
        core.groups.skip_all(group, &retry_topic);
        core.meta.order_infos.lock().batches(group, retry_topic.name()).into_iter().for_each(BTreeMap::clear);
    }
    Ok(ticket)
}

/// Calls `then` when the resets so far would survive a restart and a failover.
pub fn when_saved(core: &Arc<Core>, ticket: Ticket, then: Written) {
    let writer = Arc::downgrade(&core.writer);
    let confirm = core.writer.confirming(then);
    let await_log = move |saved: Result<(), Refusal>| {
        if saved.is_ok()
            && let Some(writer) = writer.upgrade()
        {
            return writer.acknowledge(ticket, WAITING_BYTES, confirm);
        }
        confirm(saved);
    };
    follow_up(core, save_offsets, Box::new(await_log));
}

/// Writes the consumer offsets now. Blocks.
pub(super) fn save_offsets(core: &Core) -> Attempt {
    if core.meta.offsets.persist() {
        Ok(())
    } else {
        Err(core.meta.offsets.unsaved_changes().unwrap_or_default().into())
    }
}

/// The offsets that a reset names, by time or for one queue by number.
fn requested_offsets(core: &Core, request: &ResetOffsetRequestHeader<'_>) -> Result<BTreeMap<i32, i64>, Refusal> {
    let (name, group) = (&*request.topic, &*request.group);
    let Some(topic) = core.meta.topics.select(name) else {
        return Err(Refusal::new(
            response_code::TOPIC_NOT_EXIST,
            format!("Topic {name} does not exist", name = excerpt(name)),
        ));
    };
    if core.meta.groups.get(group).is_none() {
        let remark = format!("Group {group} does not exist", group = excerpt(group));
        return Err(Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark));
    }
    let count = topic.config().read_queue_nums;
    limits::check_queues(name, count)?;
    let queues: Range<i32> = match request.queue_id {
        negative if negative < 0 => 0..count,
        one if one < count => one..one + 1,
        other => {
            return Err(Refusal::system_error(format_args!("topic {name} has {count} queues, but no queue {other}")));
        }
    };
    if queues.is_empty() {
        return Err(Refusal::system_error("No queues to reset."));
    }
    let given = request.offset.filter(|offset| *offset != -1 && request.queue_id >= 0);
    let mut offsets = BTreeMap::new();
    for queue_id in topic.own_queues(&core.meta, queues) {
        let offset = match given {
            Some(offset) => checked_offset(core, name, queue_id, offset)?,
            None => offset_at(core, name, queue_id, request.timestamp)?,
        };
        offsets.insert(queue_id, offset);
    }
    Ok(offsets)
}

/// The offsets for a reset by the members, which moves forward only if it is forced.
fn offsets_for_members(core: &Core, request: &ResetOffsetRequestHeader<'_>) -> Result<BTreeMap<i32, i64>, Refusal> {
    let (name, group) = (&*request.topic, &*request.group);
    let Some(topic) = core.meta.topics.select(name) else {
        let remark = format!("[reset-offset] reset offset failed, no topic in this broker. topic={name}");
        return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark));
    };
    let mut offsets = BTreeMap::new();
    limits::check_queues(name, topic.config().read_queue_nums)?;
    for queue_id in topic.own_queues(&core.meta, 0..topic.config().read_queue_nums) {
        let Some(consumed) = core.meta.offsets.query(group, name, queue_id) else {
            return Err(Refusal::system_error(format_args!("The consumer group <{group}> not exist")));
        };
        let wanted = offset_at(core, name, queue_id, request.timestamp)?;
        offsets.insert(queue_id, if request.is_force { wanted } else { wanted.min(consumed) });
    }
    Ok(offsets)
}

/// The offset of the first message stored at or after a time; a negative time means the end of the queue.
fn offset_at(core: &Core, topic: &str, queue_id: i32, timestamp: i64) -> Result<i64, Refusal> {
    let offset = if timestamp < 0 {
        core.store.max_offset(topic, queue_id)
    } else {
        core.store.offset_by_time(topic, queue_id, timestamp, Boundary::Lower)
    };
    Ok(offset.map_err(store_error)?.max(0))
}

fn checked_offset(core: &Core, topic: &str, queue_id: i32, offset: i64) -> Result<i64, Refusal> {
    let min = core.store.min_offset(topic, queue_id).map_err(store_error)?;
    let max = core.store.max_offset(topic, queue_id).map_err(store_error)?;
    if offset < min || offset > max + 1 {
        let remark = format!("Target offset {offset} not in consume queue range [{min}-{max}]");
        return Err(Refusal::new(response_code::SYSTEM_ERROR, remark));
    }
    Ok(offset)
}
