//! What a member does with a popped message of a lite topic. Respond when the returned ticket allows it.

use std::time::Duration;

use rocketmq_codec::message::{ReceiptHandle, RecordParts};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::LitePlace;
use smol_str::SmolStr;

use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::lite::batches::{Batch, Renewal};
use crate::lite::group::Group;
use crate::lite::state::{Parent, State};
use crate::lite::topic::Span;
use crate::meta::lite::LiteGroup;
use crate::meta::order_info::OrderInfo;
use crate::ops::pop::check_invisible_time;
use crate::pipeline::delivery::read_record;
use crate::pipeline::writer::Ticket;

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
    let known = core
        .writer
        .lite
        .serve(|state| group_in(state, group, parent)?.batches.name_at(handle.start_offset).cloned())?;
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
            group_in(state, group, parent).and_then(|of| of.batches.get(of.batches.name_at(handle.start_offset)?));
        batch.is_some_and(|batch| batch.info.pop_time == handle.pop_time)
    })
}

/// Whether a handle is of this lite topic, and not of a deleted or expired one that had the same name and offsets. A
/// handle starts at the position of its batch in the commit log.
fn is_of(span: Span, handle: &ReceiptHandle<'_>) -> bool {
    (span.first_position..=span.last_position).contains(&handle.start_offset)
}

/// Where the message of a handle is in the commit log.
pub(crate) fn position_of(
    core: &Core,
    GroupTopic { group, parent, name }: GroupTopic<'_>,
    handle: &ReceiptHandle<'_>,
) -> Result<i64, Refusal> {
    let (lite, offset) = (&core.writer.lite, handle.queue_offset);
    let (span, is_in_batch) = lite.serve(|state| {
        let batch = group_in(state, group, parent).and_then(|of| of.batches.get(name));
        let is_in_batch = batch.is_some_and(|batch| batch.info.pop_time == handle.pop_time);
        (state.span(parent, name).unwrap_or_default(), is_in_batch)
    })?;
    let stamp = lite.reader(parent, name, span).stamp(offset)?.filter(|_| is_in_batch || is_of(span, handle));
    stamp.map(|(position, _)| position).ok_or_else(|| {
        let remark = format!("lite topic {name} of {parent} has no message at offset {offset}; it may have expired");
        Refusal::new(response_code::NO_MESSAGE, remark)
    })
}

/// Moves the group to the first unacknowledged message of the batch. A handle that is acknowledged already or replaced has no effect.
///
/// The caller has to [`record`] it before it responds, which it does once for many acks.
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
        let is_current = is_of(of_parent.topics[&*name].span, handle) && handle.visible_at() > now_ms;
        let batches = &mut of_parent.group(group).batches;
        let acked = match batches.get(&name) {
            Some(batch) if batch.info.pop_time != handle.pop_time || offset < committed => return Ok(()),
            Some(_) => batches.change(&name, now_ms, |batch| ack_in(batch, offset)).flatten(),
            // A crash has lost the batch, or an earlier release has not logged it.
            None if offset == committed && is_current => Some((offset + 1, true)),
            None => return Ok(()),
        };
        let (next, is_done) = acked.ok_or_else(|| {
            let remark = format!("offset {offset} is not in the last batch of lite topic {name} of {parent}");
            Refusal::new(response_code::MESSAGE_ILLEGAL, remark)
        })?;
        of_parent.commit(group, &name, next);
        let has_more = next < of_parent.topics[&*name].span.next;
        let of_group = of_parent.group(group);
        if is_done {
            of_group.batches.remove(&name);
        }
        of_group.call_if_room(called);
        if has_more {
            of_group.offer(&name, called);
        }
        Ok(())
    });
    drop(no_pops);
    core.waiters.wake_called(&mut Vec::new());
    outcome?
}

/// Appends a group's changed offsets and batches, so that the next master has them.
pub fn record(core: &Core, group: &str, parent: &str) -> Result<Ticket, Refusal> {
    core.writer.lite.serve(|state| core.writer.record_lite_batches(state, parent, group))?
}

/// Returns where the group continues, and whether the batch can go; `None` if the message is not in the batch.
fn ack_in(batch: &mut Batch, offset: i64) -> Option<(i64, bool)> {
    let next = batch.info.ack(offset)?;
    batch.failure.take_if(|failure| failure.offset == offset);
    // A finished batch stays while it knows of suspects that it was too short to include.
    Some((next, batch.info.pending().next().is_none() && !batch.info.has_suspect_from(next)))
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
/// until then. `renewed_by` is the connection of a member that will change the time again before it ends.
pub fn change_invisible_time<'a>(
    core: &Core,
    GroupTopic { group, parent, name }: GroupTopic<'_>,
    handle: &ReceiptHandle<'a>,
    invisible_time: i64,
    attempts: Attempts,
    renewed_by: Option<&dyn ClientChannel>,
) -> Result<(ReceiptHandle<'a>, Ticket), Refusal> {
    check_invisible_time(invisible_time)?;
    let (name, offset, now_ms) = (SmolStr::from(name), handle.queue_offset, core.clock.now_ms());
    core.writer.lite.serve(|State { parents, called, .. }| {
        let Some(group) = parents.get_mut(parent).and_then(|parent| parent.groups.get_mut(group)) else { return };
        change_held(group, &name, handle, now_ms, called, |batch| {
            if let Attempts::Used(used) = attempts {
                batch.info.count_attempts(offset, used);
            }
            let suspend = !matches!(attempts, Attempts::OneMore);
            batch.info.change_invisible_time(offset, invisible_time, suspend, now_ms);
            // A message that is released leaves the lease of the others as it is.
            if !suspend {
                batch.renewal =
                    renewed_by.map(|channel| Renewal::new(channel, invisible_time, core.connection_clock()));
            }
        });
    })?;
    core.waiters.wake_called(&mut Vec::new());
    Ok((handle_after(handle, invisible_time, now_ms), record(core, group, parent)?))
}

/// How a member gives back the rest of a batch. All of it is about the first of those messages.
#[derive(Debug, Clone, Copy)]
pub struct HandBack<'a> {
    /// For how many milliseconds its lite topic stays closed.
    pub wait_ms: i64,
    /// The attempts that it has used in all. Without them the count stays.
    pub used_attempts: Option<i32>,
    /// Why it has failed. Without it an earlier failure stays.
    pub failure: Option<&'a str>,
}

/// Takes back a message and the later ones of its batch, and returns its new handle. While the lite topic waits, it is
/// not in flight. The wait ends by the first of the two clocks, because a member times its short waits in real time
/// too.
pub fn hand_back<'a>(
    core: &Core,
    GroupTopic { group, parent, name }: GroupTopic<'_>,
    handle: &ReceiptHandle<'a>,
    HandBack { wait_ms, used_attempts, failure }: HandBack<'_>,
) -> Result<(ReceiptHandle<'a>, Ticket), Refusal> {
    check_invisible_time(wait_ms)?;
    let (name, offset, now_ms) = (SmolStr::from(name), handle.queue_offset, core.clock.now_ms());
    core.writer.lite.serve(|State { parents, called, failures, .. }| {
        let Some(parent) = parents.get_mut(parent) else { return };
        restore_lost_batch(parent, group, &name, handle, now_ms);
        let Some(group) = parent.groups.get_mut(group) else { return };
        change_held(group, &name, handle, now_ms, called, |batch| {
            if let Some(used) = used_attempts {
                batch.info.count_attempts(offset, used);
            }
            if let Some(text) = failure {
                // The former one goes first, so that its room counts.
                batch.failure = None;
                batch.failure = failures.keep(offset, text);
            }
            batch.take_back(offset, wait_ms, now_ms);
            if wait_ms > 0 {
                batch.end_wait_by(core.connection_clock().uptime() + Duration::from_millis(wait_ms.unsigned_abs()));
            }
        });
    })?;
    core.waiters.wake_called(&mut Vec::new());
    Ok((handle_after(handle, wait_ms, now_ms), record(core, group, parent)?))
}

/// A valid handle of a name's next message stands for a batch that the log lacks, as in [`ack`].
fn restore_lost_batch(parent: &mut Parent, group: &str, name: &SmolStr, handle: &ReceiptHandle<'_>, now_ms: i64) {
    let Some((of_group, topic)) = parent.groups.get_mut(group).zip(parent.topics.get(&**name)) else { return };
    let is_next = handle.queue_offset == topic.start(of_group.number) && handle.queue_offset < topic.span.next;
    if of_group.batches.get(name).is_none() && is_next && is_of(topic.span, handle) && handle.visible_at() > now_ms {
        let info = OrderInfo::new(&[handle.queue_offset], None, handle.pop_time, handle.invisible_time, now_ms);
        // The position of any of the name's messages tells its batch from the others.
        of_group.batches.insert(name, Batch::new(info, topic.span.last_position), now_ms);
        // A batch is logged with the offset of its name.
        parent.commit(group, name, handle.queue_offset);
    }
}

/// Edits the batch of a handle if its member still has that message, and calls the pops that may now find something.
fn change_held(
    group: &mut Group,
    name: &SmolStr,
    handle: &ReceiptHandle<'_>,
    now_ms: i64,
    called: &mut Vec<u64>,
    edit: impl FnOnce(&mut Batch),
) {
    let is_held = |batch: &Batch| batch.info.pop_time == handle.pop_time && batch.is_with_member(handle.queue_offset);
    if group.batches.get(name).is_some_and(is_held) {
        group.change_batch(name, now_ms, edit);
        group.call_if_room(called);
        group.offer(name, called);
    }
}

fn handle_after<'a>(handle: &ReceiptHandle<'a>, invisible_time: i64, now_ms: i64) -> ReceiptHandle<'a> {
    let invisible_time = now_ms.saturating_add(invisible_time).saturating_sub(handle.pop_time).max(0);
    ReceiptHandle { invisible_time, ..*handle }
}
