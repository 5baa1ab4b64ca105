//! Long polling for POP: a pop or a notification that finds nothing waits in line (`PopLongPollingService.java`,
//! `NotificationProcessor.java`, `PollingInfoProcessor.java`).

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::message::ReceiptHandle;
use rocketmq_codec::{Refusal, response_code};

use super::check::check_pop;
use super::{PopRequest, Popped, blocked_for, is_group_behind, look, pop_once, vouch_for};
use crate::context::Core;
use crate::error::store_error;
use crate::group::{Fate, Returned, retries};
use crate::ops::backlog::{check_may_block, is_old, is_topic_archived, would_block};
use crate::ops::held::{Held, Outcome, Request, Turn};
use crate::ops::quotas::reads::{self, Reader};
use crate::ops::verdict::check_empty;
use crate::pipeline::writer::Ticket;
use crate::waiters::{LineKey, Recheck};

/// Receives the result of a pop, and its records. It runs on any thread and must not block.
pub type OnPopped = Box<dyn FnOnce(Result<Popped, Refusal>, &[u8]) + Send>;

/// Receives whether there are messages to pop.
pub type OnNotified = Box<dyn FnOnce(Result<bool, Refusal>) + Send>;

/// Pops into `records`. Returns `None` if the pop is held, runs on another thread, or waits for its checkpoint to be durable; the callback
/// that `later` creates gets the result then. Such a pop is dropped if its channel closes first.
pub fn pop_or_hold(
    core: &Arc<Core>,
    request: PopRequest,
    records: &mut Vec<u8>,
    later: impl FnOnce() -> OnPopped,
) -> Result<Option<Popped>, Refusal> {
    if let Some(turn) = reads::next_turn(core, request.reader()) {
        hold(core, request, Respond::Pop(later())).slow_down(core, turn);
        return Ok(None);
    }
    let Some(outcome) = pop_without_disk(core, &request, records) else {
        hold(core, request, Respond::Pop(later())).read_in_background(core);
        return Ok(None);
    };
    let (popped, ticket) = outcome?;
    if popped.messages.is_empty() && !request.wait.is_zero() {
        check_room(core, &request, true)?;
        hold(core, request, Respond::Pop(later())).wait(core);
    } else if ticket.is_ready() {
        return vouch_for(core, &request, popped).map(Some);
    } else {
        deliver(core, &Arc::new(request), popped, ticket, records, later());
    }
    Ok(None)
}

/// As [`pop_or_hold`], for a pop whose response also confirms the acknowledgements that have the ticket `acks`. So it
/// waits for nothing but its own write and theirs. If it would have to, it takes nothing and is
/// [put off](Popped::is_put_off).
pub fn pop_after_acks(
    core: &Arc<Core>,
    request: PopRequest,
    acks: Ticket,
    records: &mut Vec<u8>,
    later: impl FnOnce() -> OnPopped,
) -> Result<Option<Popped>, Refusal> {
    let has_turn = reads::next_turn(core, request.reader()).is_none();
    let outcome = has_turn.then(|| pop_without_disk(core, &request, records)).flatten();
    let (request, (popped, ticket)) = match outcome {
        Some(outcome) => (request, outcome?),
        None => {
            records.clear();
            // The pop that follows gets the gaps, and the verdict on an empty result.
            let request = PopRequest { max_messages: 0, reports_gaps: false, ..request };
            (request, (Popped { is_put_off: true, ..Popped::default() }, Ticket::default()))
        }
    };
    // In this order it keeps the term of the acknowledgements, which is the earlier one.
    let ticket = acks.and(ticket);
    if ticket.is_ready() {
        return vouch_for(core, &request, Popped { is_durable: true, ..popped }).map(Some);
    }
    deliver(core, &Arc::new(request), popped, ticket, records, later());
    Ok(None)
}

/// `None` if the pop has to be repeated on a thread that may block.
fn pop_without_disk(
    core: &Core,
    request: &PopRequest,
    records: &mut Vec<u8>,
) -> Option<Result<(Popped, Ticket), Refusal>> {
    (!pops_archive(core, request)).then(|| pop_once(core, request, records)).filter(|outcome| !would_block(outcome))
}

/// Whether a pop would find a message. Returns `None` if the request is held until one would.
pub fn notify_or_hold(
    core: &Arc<Core>,
    request: PopRequest,
    later: impl FnOnce() -> OnNotified,
) -> Result<Option<bool>, Refusal> {
    let request = PopRequest { max_messages: 1, ..request };
    let has_messages = has_messages(core, &request, &mut Vec::new())?;
    if has_messages {
        return Ok(Some(true));
    }
    if request.wait.is_zero() {
        return check_empty(core, request.topic()).map(|()| Some(false));
    }
    check_room(core, &request, false)?;
    hold(core, request, Respond::Notification(later())).wait(core);
    Ok(None)
}

/// Responds without messages to the pops of the same group and topic that are held for the client of this one.
pub fn end_held_pops(core: &Core, request: &PopRequest) {
    core.groups.end_held_pops(&request.group, &*request.channel, |topic| topic == request.topic());
}

/// How many pops of a group are held for a queue, or for all queues of a topic.
pub fn held_pops(core: &Core, request: &PopRequest) -> Result<usize, Refusal> {
    check_pop(core, request)?;
    let length = |is_orderly| core.waiters.line_length(&LineKey { is_orderly, ..line_of(request, true) });
    Ok(length(false) + length(true))
}

/// Returns messages that no application has received to their group, at once and without using an attempt. It takes no lock of
/// the core, so a callback may call it.
pub fn hand_back(core: &Core, group: &str, topic: &str, handles: Vec<ReceiptHandle<'static>>) {
    core.groups.returns.add(Returned { group: group.into(), topic: topic.into(), handles, fate: Fate::Visible });
}

/// Whether a pop may read the archive. It reads no file itself.
fn pops_archive(core: &Core, request: &PopRequest) -> bool {
    let is_behind_in = |topic: &str, only: Option<i32>| {
        let Some(selected) = core.meta.topics.select(topic).filter(|_| is_topic_archived(core, topic)) else {
            return false;
        };
        only.map_or(0..selected.config().read_queue_nums, |id| id..id.saturating_add(1)).any(|queue_id| {
            let (committed, reset, _) = core.meta.offsets.entry(&request.group, topic, queue_id);
            core.store.is_archived(topic, queue_id, reset.or(committed).unwrap_or(0))
        })
    };
    core.store.has_archive()
        && (is_behind_in(request.topic(), request.queue_id)
            || retries::pop_topics(&core.meta, &request.group, request.topic())
                .any(|(of, _)| is_behind_in(of.name(), None)))
}

fn has_messages(core: &Core, request: &PopRequest, records: &mut Vec<u8>) -> Result<bool, Refusal> {
    if check_pop(core, request)?.allowance(core, request).is_some_and(|allowance| allowance.count() == 0) {
        return Ok(false);
    }
    // The pop that follows reads the archive on another thread. An orderly one may find its queue closed, and be notified again.
    if pops_archive(core, request) {
        if !request.orderly {
            return Ok(true);
        }
        check_may_block()?;
    }
    let peeked = look(core, request, records)?;
    // Only a pop can move past a long run of messages that the filter skips.
    Ok(!peeked.messages.is_empty() || peeked.is_incomplete)
}

fn line_of(request: &PopRequest, takes_messages: bool) -> LineKey {
    let PopRequest { group, queue_id, orderly, .. } = request;
    LineKey {
        topic: request.topic().into(),
        group: group.clone(),
        queue_id: *queue_id,
        is_orderly: *orderly,
        takes_messages,
        filter: BuildHasherDefault::<DefaultHasher>::default().hash_one(&request.wanted().data.sub_string),
    }
}

fn check_room(core: &Core, request: &PopRequest, takes_messages: bool) -> Result<(), Refusal> {
    let (line, limit) = (line_of(request, takes_messages), core.meta.config().pop_polling_size);
    core.waiters.check_room(&*request.channel).map_err(|cause| Refusal::new(response_code::POLLING_FULL, cause))?;
    if core.waiters.line_length(&line) >= limit {
        let LineKey { group, topic, .. } = line;
        let remark =
            format!("too many pops of group {group} wait for topic {topic} (popPollingSize is {limit}); retry later");
        return Err(Refusal::new(response_code::POLLING_FULL, remark));
    }
    Ok(())
}

fn hold(core: &Arc<Core>, request: PopRequest, respond: Respond) -> Box<Held<HeldPop>> {
    Held::new(core, request.interest(core), HeldPop { pop: Arc::new(request), has_waited: false, respond })
}

/// Responds once the checkpoints are durable. If they never are, the messages are delivered anyway: the group's offset
/// is not durable either then, so the worst outcome is a duplicate. Not under a controller, where the next master would not know
/// their handles. Messages that the client would not get go back to the group.
fn deliver(
    core: &Arc<Core>,
    request: &Arc<PopRequest>,
    popped: Popped,
    ticket: Ticket,
    records: &[u8],
    respond: OnPopped,
) {
    if ticket.is_ready() {
        return respond(vouch_for(core, request, popped), records);
    }
    request.channel.expect_messages();
    let (weak, request, records, bytes) = (Arc::downgrade(core), Arc::clone(request), records.to_vec(), records.len());
    let respond = move |durable: Result<(), Refusal>| {
        let Some(core) = weak.upgrade() else { return };
        let popped = Popped { is_durable: durable.is_ok(), ..popped };
        let refusal = durable.err().filter(|_| core.writer.has_controller());
        let is_awaited =
            request.channel.is_open() && request.gives_up_at.is_none_or(|at| core.connection_clock().uptime() < at);
        if is_awaited && refusal.is_none() {
            return respond(vouch_for(&core, &request, popped), &records);
        }
        let handles = popped.messages.iter().map(|message| popped.handle(message, ""));
        hand_back(&core, &request.group, request.topic(), handles.collect());
        respond(refusal.map_or_else(|| Ok(Popped::default()), Err), &[]);
    };
    core.writer.acknowledge(ticket, bytes, Box::new(respond));
}

/// What a waiter must recheck without an arrival: messages that arrived while it was being queued, unconfirmed
/// messages, blocked queues, and a limit that time lifts.
fn recheck(core: &Core, request: &PopRequest, takes_messages: bool) -> Result<Recheck, Refusal> {
    let (now, mut recheck, mut is_ready) = (core.clock.uptime(), Recheck::default(), false);
    let checked = check_pop(core, request)?;
    if let Some(allowance) = checked.allowance(core, request).filter(|allowance| allowance.count() == 0) {
        return Ok(Recheck { at: allowance.grows_at, unconfirmed: None });
    }
    for (index, source) in checked.topics.iter().enumerate() {
        let (name, confirmed) = (source.topic.name(), core.waiters.confirmed());
        let committed = core.meta.offsets.on_topic(&request.group, name);
        for &(_, queue_id) in checked.queues.iter().filter(|(of, _)| *of == index) {
            let (min, max) = core.store.offsets(&*source.topic.queue(&core.store, queue_id).map_err(store_error)?);
            let offset = committed.get(&queue_id).map_or(min, |offset| min.max(*offset));
            if offset >= max {
                continue;
            }
            if let Some(left_ms) = blocked_for(core, request, name, queue_id) {
                let opens = now.saturating_add(Duration::from_millis(left_ms.unsigned_abs()));
                recheck.at = Some(recheck.at.map_or(opens, |at| at.min(opens)));
                continue;
            }
            // A notification cannot move past what its filter skips, so any message after that may be the one to wait
            // for.
            let hidden = |offset| {
                if is_old(core, name, queue_id, offset) {
                    return Ok(false);
                }
                let entries = core.store.entries(name, queue_id, offset, 1).map_err(store_error)?;
                Ok::<_, Refusal>(
                    entries
                        .iter()
                        .any(|entry| (confirmed..core.store.max_physical_offset()).contains(&entry.physical_offset)),
                )
            };
            if confirmed != i64::MAX && hidden(max - 1)? {
                recheck.unconfirmed = Some(confirmed);
            }
            is_ready |= confirmed == i64::MAX || !hidden(offset)?;
        }
    }
    // Nor can a pop move past a message that waits for another member, or to be moved.
    let can_move = takes_messages && checked.rivals.is_empty() && checked.moving.is_empty();
    if is_ready && (can_move || has_messages(core, request, &mut Vec::new())?) {
        recheck.at = Some(Duration::ZERO);
    }
    Ok(recheck)
}

enum Respond {
    Pop(OnPopped),
    Notification(OnNotified),
}

struct HeldPop {
    pop: Arc<PopRequest>,
    has_waited: bool,
    respond: Respond,
}

impl Request for HeldPop {
    type Found = (Popped, Ticket);

    fn read(&mut self, core: &Core, turn: Turn, records: &mut Vec<u8>) -> Result<Outcome<Self::Found>, Refusal> {
        if let Respond::Notification(_) = self.respond {
            let has_messages = has_messages(core, &self.pop, records)?;
            return Ok(if has_messages { Outcome::Found(Default::default()) } else { Outcome::Nothing });
        }
        // As after a reset.
        let is_behind = || turn.was_slowed && is_group_behind(core, &self.pop.group, self.pop.topic());
        if !turn.may_block && (pops_archive(core, &self.pop) || is_behind()) {
            return Ok(Outcome::Old);
        }
        let (popped, ticket) = pop_once(core, &self.pop, records)?;
        if !popped.messages.is_empty() || self.pop.wait.is_zero() {
            return Ok(Outcome::Found((popped, ticket)));
        }
        if !self.has_waited {
            check_room(core, &self.pop, true)?;
        }
        Ok(Outcome::Nothing)
    }

    fn respond(self, core: &Arc<Core>, result: Result<Option<Self::Found>, Refusal>, records: &[u8]) {
        match (self.respond, result) {
            (Respond::Pop(then), Ok(Some((popped, ticket)))) => deliver(core, &self.pop, popped, ticket, records, then),
            (Respond::Pop(then), result) => {
                then(result.and_then(|_| vouch_for(core, &self.pop, Popped::default())), &[])
            }
            (Respond::Notification(then), Ok(None)) => then(check_empty(core, self.pop.topic()).map(|()| false)),
            (Respond::Notification(then), result) => then(result.map(|_| true)),
        }
    }

    fn enter(mut held: Box<Held<Self>>, core: &Arc<Core>) {
        let (pop, takes_messages) = (Arc::clone(&held.request.pop), matches!(held.request.respond, Respond::Pop(_)));
        let had_turn = std::mem::replace(&mut held.request.has_waited, true);
        // After an error, the waiter's next turn responds.
        let at_once = Recheck { at: Some(Duration::ZERO), unconfirmed: None };
        let look = || recheck(core, &pop, takes_messages).unwrap_or(at_once);
        core.waiters.wait_in_line(&line_of(&pop, takes_messages), held, had_turn, look);
    }

    fn reader(&self) -> Option<Reader<'_>> {
        match self.respond {
            Respond::Pop(_) => self.pop.reader(),
            Respond::Notification(_) => None,
        }
    }

    fn leaves_more(&self, (popped, _): &Self::Found) -> bool {
        // After an orderly pop the next waiter has to learn when the queue opens again.
        popped.rest > 0 || self.pop.orderly || matches!(self.respond, Respond::Notification(_))
    }
}
