//! What a member does with a popped message of a lite topic.

use rocketmq_codec::message::{ReceiptHandle, RecordParts};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::LitePlace;
use smol_str::SmolStr;

use crate::context::Core;
use crate::lite::group::Group;
use crate::lite::state::State;
use crate::meta::lite::LiteGroup;
use crate::ops::pop::check_invisible_time;
use crate::pipeline::delivery::read_record;

/// A lite topic as one group consumes it.
#[derive(Debug, Clone, Copy)]
pub struct GroupTopic<'a> {
    /// The consumer group.
    pub group: &'a str,
    /// The parent topic.
    pub parent: &'a str,
    /// The lite topic.
    pub name: &'a str,
}

/// Whether a group consumes lite topics.
pub fn is_lite_group(core: &Core, group: &str) -> bool {
    core.meta.groups.get(group).is_some_and(|config| LiteGroup::of(&config).is_some())
}

fn group_in<'s>(state: &'s State, group: &str, parent: &str) -> Option<&'s Group> {
    state.parents.get(parent)?.groups.get(group)
}

/// The lite topic of a handle that this broker has written whole.
pub(crate) fn name_of(core: &Core, group: &str, parent: &str, handle: &ReceiptHandle<'_>) -> Result<SmolStr, Refusal> {
    let known =
        core.writer.lite.serve(|state| group_in(state, group, parent)?.name_of_batch(handle.start_offset).cloned())?;
    if let Some(name) = known {
        return Ok(name);
    }
    let mut record = Vec::new();
    read_record(&core.store, handle.physical_offset.unwrap_or(-1), &mut record)?;
    let place = RecordParts::of(&record).ok().and_then(|record| LitePlace::of(&record));
    place
        .filter(|place| (place.parent, place.offset) == (parent, handle.queue_offset))
        .map(|place| place.name.into())
        .ok_or_else(|| {
            let remark = format!(
                "group {group} consumes lite topics, and the request names no message of one; it may have expired"
            );
            Refusal::new(response_code::NO_MESSAGE, remark)
        })
}

pub(crate) fn is_in_flight(core: &Core, group: &str, parent: &str, handle: &ReceiptHandle<'_>) -> bool {
    core.writer.lite.view(|state| {
        let batch =
            group_in(state, group, parent).and_then(|of| of.batches.get(of.name_of_batch(handle.start_offset)?));
        batch.is_some_and(|batch| batch.info.pop_time == handle.pop_time)
    })
}

/// Where the message of a handle is in the commit log.
pub(crate) fn position_of(
    core: &Core,
    GroupTopic { parent, name, .. }: GroupTopic<'_>,
    handle: &ReceiptHandle<'_>,
) -> Result<i64, Refusal> {
    let (lite, offset) = (&core.writer.lite, handle.queue_offset);
    let span = lite.serve(|state| state.span(parent, name))?.unwrap_or_default();
    lite.reader(parent, name, span).stamp(offset)?.map(|(position, _)| position).ok_or_else(|| {
        let remark = format!("lite topic {name} of {parent} has no message at offset {offset}; it may have expired");
        Refusal::new(response_code::NO_MESSAGE, remark)
    })
}

/// Moves the group to the first unacknowledged message of the batch. A handle that is acknowledged already or replaced has no effect.
pub fn ack(
    core: &Core,
    GroupTopic { group, parent, name }: GroupTopic<'_>,
    handle: &ReceiptHandle<'_>,
) -> Result<(), Refusal> {
    let (offset, name, now_ms) = (handle.queue_offset, SmolStr::from(name), core.clock.now_ms());
    let no_pops = core.groups.pop_locks.lock(group, parent);
    let outcome = core.writer.lite.serve(|state| {
        let State { parents, called, .. } = state;
        let Some(of_parent) = parents.get_mut(parent).filter(|of| of.topics.contains_key(&*name)) else {
            return Ok(());
        };
        let number = of_parent.group(group).number;
        let committed = of_parent.topics[&*name].start(number);
        let (next, is_done) = match of_parent.group(group).batches.get_mut(&name) {
            Some(batch) if batch.info.pop_time != handle.pop_time || offset < committed => return Ok(()),
            Some(batch) => {
                let next = batch.info.ack(offset).ok_or_else(|| {
                    let remark = format!("offset {offset} is not in the last batch of lite topic {name} of {parent}");
                    Refusal::new(response_code::MESSAGE_ILLEGAL, remark)
                })?;
                // A finished batch stays while it knows of suspects that it was too short to include.
                (next, batch.info.pending().next().is_none() && !batch.info.has_suspect_from(next))
            }
            // A restart or a failover has lost the batch.
            None if offset == committed && handle.visible_at() > now_ms => (offset + 1, true),
            None => return Ok(()),
        };
        of_parent.commit(group, &name, next);
        let has_more = next < of_parent.topics[&*name].span.next;
        let of_group = of_parent.group(group);
        if is_done {
            of_group.open(&name);
        }
        if has_more {
            of_group.reopen_if_due(&name, now_ms);
            of_group.offer(&name, called);
        }
        Ok(())
    });
    drop(no_pops);
    core.waiters.wake_called(&mut Vec::new());
    outcome?
}

/// What the next delivery of a message does to its count of attempts.
#[derive(Debug, Clone, Copy)]
pub enum Attempts {
    /// It counts as a redelivery.
    OneMore,
    /// The count stays.
    Same,
    /// The member has retried it by itself, and so many are used in all.
    Used(i32),
}

impl Attempts {
    /// For a request that has only Apache's flag `suspend`.
    pub fn of(suspend: bool) -> Self {
        if suspend { Self::Same } else { Self::OneMore }
    }
}

/// Makes a message visible `invisible_time` milliseconds from now, and returns its new handle. Its lite topic is closed
/// until then.
pub fn change_invisible_time<'a>(
    core: &Core,
    GroupTopic { group, parent, name }: GroupTopic<'_>,
    handle: &ReceiptHandle<'a>,
    invisible_time: i64,
    attempts: Attempts,
) -> Result<ReceiptHandle<'a>, Refusal> {
    check_invisible_time(invisible_time)?;
    let (name, now_ms) = (SmolStr::from(name), core.clock.now_ms());
    core.writer.lite.serve(|state| {
        let State { parents, called, .. } = state;
        let Some(group) = parents.get_mut(parent).and_then(|parent| parent.groups.get_mut(group)) else { return };
        let Some(batch) = group.batches.get_mut(&name).filter(|batch| batch.info.pop_time == handle.pop_time) else {
            return;
        };
        if let Attempts::Used(used) = attempts {
            batch.info.count_attempts(handle.queue_offset, used);
        }
        let suspend = !matches!(attempts, Attempts::OneMore);
        batch.info.change_invisible_time(handle.queue_offset, invisible_time, suspend, now_ms);
        batch.is_overdue = false;
        if group.reopen_if_due(&name, now_ms) {
            group.offer(&name, called);
        }
    })?;
    core.waiters.wake_called(&mut Vec::new());
    let invisible_time = now_ms.saturating_add(invisible_time).saturating_sub(handle.pop_time).max(0);
    Ok(ReceiptHandle { invisible_time, ..*handle })
}
