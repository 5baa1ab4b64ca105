//! No member reads past a message that only another member's filter wants.
//!
//! The message is deferred: a copy goes to the group's retry topic, without using an attempt. Any member may own that
//! queue, so the same rule applies there, with a longer delay each time. A copy would be out of order, so an orderly
//! member waits at the message instead, as a pop does. When either has lasted too long, the message becomes a dead
//! letter.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::body::MessageQueue;
use rocketmq_codec::message::MessageRecord;
use rocketmq_codec::message::properties::{self, name};
use rocketmq_store::GetResult;

use super::PullRequest;
use super::check::Permitted;
use crate::clients::consumers::Rivals;
use crate::context::Core;
use crate::group::wants;
use crate::message::failure;
use crate::message::origin::Origin;
use crate::names;
use crate::ops::retain::{Judgment, retain};
use crate::ops::send::back::{defer, give_up_deferring};
use crate::subscription::Subscription;

/// One for each of the default delay levels, which add up to almost five hours.
const MAX_DEFERRALS: i32 = 18;
/// How long an orderly queue waits for a member with the newest filter. It does so once while the filters differ.
const MAX_STOP: Duration = Duration::from_secs(120);

/// What becomes of a message that a pull has found.
enum Fate {
    Deliver,
    /// The read ends before it.
    Stop,
    /// With the count of its deferrals, this one included.
    Defer(i32),
    /// With the cause.
    DeadLetter(&'static str),
}

/// Takes the messages out of a read that are not for its member, and those that an earlier read has copied. Returns
/// whether the read has stopped at a message.
pub(super) fn screen(
    core: &Core,
    pull: &PullRequest<'_>,
    permitted: &Permitted,
    records: &mut Vec<u8>,
    result: &mut GetResult,
) -> Result<bool, Refusal> {
    let (queue, deferred) = (pull.queue(), &core.groups.deferred);
    if records.is_empty() || !pull.shares_queues() {
        return Ok(false);
    }
    let copied = deferred.copied(queue, pull.header.queue_offset..result.next_begin_offset);
    let has_retries = names::pull_owner(queue.topic) == Some(queue.group);
    if copied.is_empty() && permitted.rivals.all.is_empty() && !has_retries {
        return Ok(false);
    }
    let is_orderly = !permitted.rivals.all.is_empty() && is_orderly(core, pull);
    let newer_own = if permitted.rivals.all.is_empty() { None } else { newer_own_filter(core, pull) };
    let mut has_stored = false;
    let is_stopped = retain((records, 0), result, |message, bytes| {
        let (offset, position) = (message.queue_offset, message.physical_offset);
        if copied.binary_search(&position).is_ok() {
            return Ok(Judgment::Drop);
        }
        let fate = if has_retries {
            fate_of_retry(core, pull, message, bytes)
        } else if permitted.rivals.all.is_empty() || wants(&permitted.subscription, bytes) {
            Fate::Deliver
        } else if newer_own.as_ref().is_some_and(|own| wants(own, bytes)) {
            Fate::Stop
        } else if !core.meta.is_master() {
            return Err(core.not_master());
        } else if is_orderly {
            fate_in_order(core, pull, &permitted.rivals, bytes)
        } else {
            Fate::Defer(1)
        };
        // The group's commit follows a copy in the log, so nothing has to wait for its ticket.
        let _ticket = match fate {
            Fate::Deliver => return Ok(Judgment::Keep),
            Fate::Stop => return Ok(Judgment::Stop),
            _ if !core.meta.is_master() => return Err(core.not_master()),
            Fate::Defer(deferrals) => defer(core, queue.group, position, deferrals)?,
            Fate::DeadLetter(cause) => {
                let text = format!(
                    "the filters of group {} differed, and {cause}; replay it when a member wants it",
                    queue.group
                );
                let failure = failure::of_broker("FilterMismatch", &text, core.clock.now_ms());
                give_up_deferring(core, queue.group, position, &failure)?
            }
        };
        deferred.note_copy(queue, offset, position);
        has_stored = true;
        Ok(Judgment::Drop)
    })?;
    if has_stored {
        core.waiters.wake_arrived(&mut Vec::new());
    }
    Ok(is_stopped)
}

/// The filter that a member has registered since it made this pull. Its next pull gets what only that filter wants, in
/// order and without the delay of a copy. A pull with version 0 has a filter that no heartbeat follows.
fn newer_own_filter(core: &Core, pull: &PullRequest<'_>) -> Option<Arc<Subscription>> {
    let header = &pull.header;
    let (own, _) = core.clients.consumers.filters_for(&header.consumer_group, &header.topic, &*pull.channel, None);
    own.filter(|own| (1..own.data.sub_version).contains(&header.sub_version))
}

/// A held pull outlives the lock of a member that has released its queue, and a lock outlives its connection.
fn is_orderly(core: &Core, pull: &PullRequest<'_>) -> bool {
    let (header, broker_name) = (&pull.header, core.meta.config().broker_name.clone());
    let queue = MessageQueue { topic: header.topic.to_string(), broker_name, queue_id: header.queue_id };
    core.clients.consumers.is_orderly(&header.consumer_group, &*pull.channel)
        || core.meta.locks.holder(&header.consumer_group, &queue).is_some()
}

/// A member with an older filter is about to leave, so only the newest filter is worth a wait.
fn fate_in_order(core: &Core, pull: &PullRequest<'_>, rivals: &Rivals, record: &[u8]) -> Fate {
    if !rivals.newest.as_ref().is_some_and(|newest| wants(newest, record)) {
        return Fate::DeadLetter("only an older one than that of its orderly queue's owner wanted this message");
    }
    if core.groups.deferred.note_stop(pull.queue(), core.clock.uptime()) < MAX_STOP {
        return Fate::Stop;
    }
    Fate::DeadLetter("no member that wanted this message took over its orderly queue in time")
}

/// A retry passes no filter, unless it was deferred or another member wants it.
fn fate_of_retry(core: &Core, pull: &PullRequest<'_>, message: &MessageRecord<'_>, record: &[u8]) -> Fate {
    let (consumers, group, topic) =
        (&core.clients.consumers, &*pull.header.consumer_group, Origin::of(message).topic());
    let deferrals = properties::get(&message.properties, name::DEFERRALS).and_then(|count| count.parse::<i32>().ok());
    let (own, rivals) = consumers.filters_for(group, topic, &*pull.channel, None);
    // A pull that has overtaken its heartbeat does not show who wants the message.
    let is_unknown = own.is_none() && !consumers.is_member(group, &*pull.channel);
    if own.as_ref().is_some_and(|own| wants(own, record)) || (is_unknown && deferrals.is_none()) {
        return Fate::Deliver;
    }
    let wanting = rivals.all.iter().find(|rival| wants(rival, record));
    let may_be_wanted = is_unknown || wanting.is_some();
    match (may_be_wanted, deferrals) {
        (false, None) => Fate::Deliver,
        (false, Some(_)) => Fate::DeadLetter("the members that wanted this message have left"),
        (true, Some(MAX_DEFERRALS..)) => {
            Fate::DeadLetter("no member that wanted this message owned the retry queue in time")
        }
        (true, _) => {
            wanting.filter(|_| !is_unknown).into_iter().for_each(|rival| core.groups.pass_retries(group, rival));
            Fate::Defer(deferrals.unwrap_or(0).max(0) + 1)
        }
    }
}
