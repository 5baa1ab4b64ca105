//! Popping lite topics (`PopLiteMessageProcessor.java`): a member gets the next messages of its names, and each name is closed to its
//! whole group until those are acknowledged or visible again.

use std::sync::Arc;

use rocketmq_codec::message::{ORDERLY_REVIVE_QUEUE, RetryKind};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::{GetResult, GetStatus};
use smol_str::SmolStr;

use super::members::{check_id, check_read, touch};
use super::wait_for_call;
use crate::context::Core;
use crate::event::BrokerEvent;
use crate::group::gaps::Gap;
use crate::group::limits::Allowance;
use crate::group::{ReadAccess, attempts};
use crate::lite::batches::{Batch, Renewal};
use crate::lite::failures::KeptFailure;
use crate::lite::group::{Group, Wildcard};
use crate::lite::reading::{Limits, Read, Stop};
use crate::lite::state::{Parent, State};
use crate::lite::topic::Span;
use crate::meta::group_limits::GroupLimits;
use crate::meta::lite::LiteGroup;
use crate::meta::order_info::OrderInfo;
pub use crate::meta::order_info::Pace;
use crate::ops::backlog::recent_from;
use crate::ops::held::{Held, Outcome, Request, Turn};
use crate::ops::pop::hold::OnPopped;
use crate::ops::pop::{PopRequest, Popped, PoppedMessage, begin_ordered, check_amounts, vouch_for};
use crate::ops::quotas::reads::{self, Reader};

/// Names that a pass of a wildcard group offers at a time.
const PASS_NAMES: usize = 64;

/// The member that sends a pop.
#[derive(Debug)]
pub struct Popper {
    /// Its client id.
    pub client: SmolStr,
    /// It is refused if the broker knows none of its names, as after its group was deleted.
    pub has_names: bool,
    /// How many names it can start at once.
    pub max_names: Option<usize>,
    /// The most messages of one name, which is at least one.
    pub max_per_name: Option<usize>,
    /// How it goes through the messages of a name.
    pub pace: Pace,
}

/// A pop with the member that sent it. Its queue, filter and start do not count.
struct LitePop {
    request: PopRequest,
    client: SmolStr,
    has_names: bool,
    max_names: Option<usize>,
    max_per_name: Option<usize>,
    pace: Pace,
}

/// Pops into `records`. Returns `None` if the pop is held or runs on another thread; the callback that `later`
/// creates gets the result then.
pub fn pop_or_hold(
    core: &Arc<Core>,
    request: PopRequest,
    Popper { client, has_names, max_names, max_per_name, pace }: Popper,
    records: &mut Vec<u8>,
    later: impl FnOnce() -> OnPopped,
) -> Result<Option<Popped>, Refusal> {
    check_amounts(&request)?;
    let pop = LitePop { request, client, has_names, max_names, max_per_name, pace };
    let hold = |pop: LitePop| {
        let (interest, number) = (pop.request.interest(core), core.waiters.next_number());
        Held::new(core, interest, HeldPop { pop, number, respond: later() })
    };
    if let Some(turn) = reads::next_turn(core, pop.request.reader()) {
        hold(pop).slow_down(core, turn);
        core.waiters.wake_called(records);
        return Ok(None);
    }
    let outcome = Outcome::of(pop.once(core, false, records));
    core.waiters.wake_called(&mut Vec::new());
    let is_old = match outcome? {
        Outcome::Found(popped) => return vouch_for(core, &pop.request, popped).map(Some),
        Outcome::Nothing => {
            let room = core.waiters.check_room(&*pop.request.channel);
            room.map(|()| false).map_err(|cause| Refusal::new(response_code::POLLING_FULL, cause))?
        }
        Outcome::Old => true,
    };
    let held = hold(pop);
    if is_old {
        held.read_in_background(core)
    } else {
        held.wait(core)
    }
    core.waiters.wake_called(records);
    Ok(None)
}

impl LitePop {
    /// The caller wakes the waiters that were called.
    fn once(&self, core: &Core, may_block: bool, records: &mut Vec<u8>) -> Result<Outcome<Popped>, Refusal> {
        let (PopRequest { group, invisible_time, .. }, parent) = (&self.request, self.request.topic());
        let (lite, reader) = (&core.writer.lite, check_read(core, group, parent)?);
        let _running = begin_ordered(core)?;
        let _exclusive = core.groups.pop_locks.lock(group, parent);
        let group_limits = GroupLimits::of(&reader.group.attributes);
        let rate = group_limits.and_then(|limits| core.groups.rate_allowance(group, limits));
        let max_messages = self.request.max_messages.min(rate.as_ref().map_or(usize::MAX, Allowance::count));
        // Under a rate, the later messages of a turn would start at other times than those at which they were counted.
        let max_per_name = if rate.is_some() { 1 } else { self.max_per_name.unwrap_or(usize::MAX) };
        let pop_time = lite.serve(|state| {
            let gate = &mut state.parent(parent).0.group(group).gate;
            gate.max_in_flight = group_limits.and_then(|limits| limits.max_in_flight);
            gate.rate_opens_at = rate.as_ref().and_then(|rate| rate.grows_at);
            self.begin(core, state, &reader)
        })??;
        let mut popped = Popped {
            pop_time,
            invisible_time: *invisible_time,
            revive_queue_id: ORDERLY_REVIVE_QUEUE,
            is_limited: group_limits.is_some(),
            ..Popped::default()
        };
        let (recent_from, mut names, mut missing) = ((!may_block).then(|| recent_from(core)), Vec::new(), 0);
        let mut outcome = Ok(Stop::Done);
        let max_bytes = self.request.max_bytes();
        records.clear();
        while popped.messages.len() < max_messages && records.len() < max_bytes && matches!(outcome, Ok(Stop::Done)) {
            let Some((name, span, offset)) = lite.serve(|state| self.next_name(state, &names))? else { break };
            let count = max_per_name.min(max_messages - popped.messages.len());
            let limits = Limits { count, bytes: max_bytes, recent_from };
            let read = lite.reader(parent, &name, span).read(offset, limits, records);
            let (found, is_full) = read.as_ref().map_or((0, false), |it| (it.messages.len(), it.is_full));
            if let Some(count) = read.as_ref().ok().map(|read| read.missing).filter(|count| *count > 0) {
                core.groups.gaps.keep(group, Gap::in_lite_topic(parent, &name, offset..offset + count));
                missing += count;
            }
            lite.serve(|state| {
                self.take(core, state, (&name, span, offset), read.as_ref().ok(), &mut popped, records)
            })?;
            names.extend((found > 0).then_some(name));
            outcome = read.map(|read| if read.stop == Stop::Old && found == 0 { Stop::Old } else { Stop::Done });
            if is_full || self.max_names.is_some_and(|max| names.len() >= max.max(1)) {
                break;
            }
        }
        if let Some(rate) = rate
            && !popped.messages.is_empty()
        {
            rate.spend(popped.messages.len(), core.clock.uptime());
        }
        lite.serve(|state| {
            if !names.is_empty() {
                // The response does not wait for the ticket. A member has one pop in flight, so each wait for the disk
                // or a replica would idle its workers, and only a duplicate after a crash is at stake.
                core.writer.record_lite_batches(state, parent, group)?;
            }
            self.end(state, names, pop_time);
            Ok::<_, Refusal>(())
        })??;
        if missing > 0 {
            let (topic, group) = (parent.to_owned(), group.to_string());
            core.meta.config().events.emit(BrokerEvent::MessagesExpired { topic, group, count: missing });
        }
        if popped.messages.is_empty() {
            return Ok(match outcome? {
                Stop::Old => Outcome::Old,
                _ if self.request.wait.is_zero() => Outcome::Found(popped),
                _ => Outcome::Nothing,
            });
        }
        for message in &mut popped.messages {
            message.has_attempt = attempts::allows(message.reconsume_times, reader.group.retry_max_times);
        }
        let (status, count, bytes) = (GetStatus::Found, popped.messages.len(), records.len());
        let result =
            GetResult { status, next_begin_offset: 0, min_offset: 0, max_offset: 1, count, bytes, is_damaged: false };
        core.stats.got(reader.topic.stats(), group, 0, &result, pop_time);
        reads::charge(core, self.request.reader(), bytes);
        Ok(Outcome::Found(popped))
    }

    /// Returns the pop time.
    fn begin(&self, core: &Core, state: &mut State, reader: &ReadAccess) -> Result<i64, Refusal> {
        let (parent, called) = state.parent(self.request.topic());
        let group = parent.group(&self.request.group);
        let is_wildcard = LiteGroup::of(&reader.group).is_some_and(|lite| lite.is_wildcard());
        if group.wildcard.is_some() != is_wildcard {
            group.call_all(called);
            group.wildcard = is_wildcard.then(|| Wildcard { needs_pass: true, ..Wildcard::default() });
        }
        check_id(group, (&self.request.group, &self.client), &*self.request.channel)?;
        let member = touch(core, group, &self.client, &self.request.channel)?;
        if self.has_names && !is_wildcard && member.names.is_empty() {
            let remark = format!("member {} of group {} has no lite topics here", self.client, self.request.group);
            return Err(Refusal::new(response_code::SUBSCRIPTION_NOT_EXIST, remark));
        }
        let repeated = member.last_attempt.take_if(|(id, _)| Some(&*id) == self.request.attempt_id.as_ref());
        let now_ms = core.clock.now_ms();
        if let Some((attempt_id, names)) = repeated {
            names.iter().for_each(|name| take_back_undelivered(group, name, &attempt_id, now_ms, called));
        }
        group.reopen_due(now_ms, called);
        Ok(now_ms)
    }

    /// The next name that is open and has a message, with the group's offset there.
    fn next_name(&self, state: &mut State, taken: &[SmolStr]) -> Option<(SmolStr, Span, i64)> {
        let (Parent { topics, groups, .. }, called) = state.parent(self.request.topic());
        let group = groups.get_mut(&self.request.group)?;
        if !group.admits() {
            return None;
        }
        loop {
            // On every turn, so that busy names cannot keep the others out.
            let mut offered = 0;
            while let Some(wildcard) = &mut group.wildcard
                && offered < if wildcard.inbox.len() < PASS_NAMES { PASS_NAMES } else { 1 }
                && (wildcard.unscanned > 0 || std::mem::take(&mut wildcard.needs_pass))
            {
                let end = if wildcard.unscanned > 0 { wildcard.unscanned.min(topics.len()) } else { topics.len() };
                wildcard.unscanned = end.saturating_sub(1);
                if let Some((name, topic)) = end.checked_sub(1).and_then(|index| topics.get_index(index))
                    && topic.start(group.number) < topic.span.next
                {
                    wildcard.inbox.push(&name.as_ref().into(), called);
                    offered += 1;
                }
            }
            let name = group.inbox(&self.client)?.pop()?;
            let is_own = group.wildcard.is_some() || group.subscribers(&name).contains(&self.client);
            let Some(topic) = topics.get(&*name).filter(|_| is_own && !taken.contains(&name)) else { continue };
            if group.batches.is_closed(&name) {
                continue;
            }
            let offset = topic.start(group.number);
            if offset < topic.span.next {
                return Some((name, topic.span, offset));
            }
        }
    }

    /// Closes a name for the messages that were read, or else notes when to look at it again.
    fn take(
        &self,
        core: &Core,
        state: &mut State,
        (name, span, offset): (&SmolStr, Span, i64),
        read: Option<&Read>,
        popped: &mut Popped,
        records: &mut Vec<u8>,
    ) {
        let (parent_name, group_name) = (self.request.topic(), &*self.request.group);
        if let Some(Read { stop: Stop::Unconfirmed(position), .. }) = read {
            state.arrivals.insert(*position, (parent_name.into(), name.clone()));
        }
        let (parent, _) = state.parent(parent_name);
        let is_same = parent.topics.get(&**name).is_some_and(|topic| topic.span.first_position <= span.last_position);
        if let Some(read) = read.filter(|read| is_same && (read.missing > 0 || !read.messages.is_empty())) {
            // From now on its lag counts.
            parent.commit(group_name, name, offset + read.missing);
        }
        let group = parent.group(group_name);
        let Some((first, read)) = read.filter(|_| is_same).and_then(|read| Some((read.messages.first()?, read))) else {
            if !matches!(read, Some(Read { stop: Stop::Unconfirmed(_), .. })) {
                group.inbox(&self.client).into_iter().for_each(|inbox| inbox.put_back(name, read.is_some()));
            }
            return;
        };
        let (previous, failure) =
            group.batches.remove(name).map(|batch| (batch.info, batch.failure)).unwrap_or_default();
        let offsets: Vec<_> = read.messages.iter().map(|message| message.offset).collect();
        let PopRequest { attempt_id, invisible_time, channel, is_renewed, .. } = &self.request;
        let info = OrderInfo::new(&offsets, attempt_id.as_deref(), popped.pop_time, *invisible_time, popped.pop_time);
        let info = info.taken_at(self.pace).after(&previous);
        let taken_before = popped.messages.len();
        popped.messages.extend(read.messages.iter().map(|message| PoppedMessage {
            record: message.record.clone(),
            reconsume_times: info.redeliveries(message.offset),
            has_attempt: true,
            is_suspect: info.pace() != Pace::AheadOfAcks,
            retry: RetryKind::None,
            queue_id: 0,
            start_offset: first.position,
            queue_offset: message.offset,
            physical_offset: message.position,
        }));
        if let Some(failure) = &failure {
            add_failure(failure, &mut popped.messages[taken_before..], records);
        }
        let mut batch = Batch::new(info, first.position);
        batch.failure = failure;
        batch.renewal = is_renewed.then(|| Renewal::new(&**channel, *invisible_time, core.connection_clock()));
        group.batches.insert(name, batch, popped.pop_time);
    }

    fn end(&self, state: &mut State, names: Vec<SmolStr>, pop_time: i64) {
        let (parent, called) = state.parent(self.request.topic());
        let group = parent.group(&self.request.group);
        if let Some(member) = group.members.get_mut(&self.client).filter(|_| !names.is_empty()) {
            (member.consumed_ms, member.last_attempt) = (pop_time, self.request.attempt_id.clone().zip(Some(names)));
            group.pass_turn(&self.client, called);
        }
    }
}

/// Opens a name that a pop has taken whose response the client has not got. That uses no attempt.
fn take_back_undelivered(group: &mut Group, name: &SmolStr, attempt_id: &str, now_ms: i64, called: &mut Vec<u64>) {
    group.change_batch(name, now_ms, |batch| {
        let first = batch.info.pending().next();
        if let Some(first) = first
            && batch.info.is_attempt(Some(attempt_id))
        {
            batch.take_back(first, 0, now_ms);
        }
    });
    group.offer(name, called);
}

/// Writes a failure into the record of its message, if that is among `messages`. They are the last in `records`.
fn add_failure(failure: &KeptFailure, messages: &mut [PoppedMessage], records: &mut Vec<u8>) {
    let mut from_failed = messages.iter_mut().skip_while(|message| message.queue_offset != failure.offset);
    let Some(failed) = from_failed.next() else { return };
    let (old_end, new_end) = (failed.record.end, failure.write_into(records, failed.record.clone()));
    failed.record.end = new_end;
    for PoppedMessage { record, .. } in from_failed {
        *record = record.start - old_end + new_end..record.end - old_end + new_end;
    }
}

struct HeldPop {
    pop: LitePop,
    number: u64,
    respond: OnPopped,
}

impl Request for HeldPop {
    type Found = Popped;

    fn read(&mut self, core: &Core, turn: Turn, records: &mut Vec<u8>) -> Result<Outcome<Popped>, Refusal> {
        self.pop.once(core, turn.may_block, records)
    }

    fn reader(&self) -> Option<Reader<'_>> {
        self.pop.request.reader()
    }

    fn respond(self, core: &Arc<Core>, result: Result<Option<Popped>, Refusal>, records: &[u8]) {
        let result = result.and_then(|popped| vouch_for(core, &self.pop.request, popped.unwrap_or_default()));
        (self.respond)(result, records);
    }

    /// Waits for a name. If there is one already, it is called at once.
    fn enter(held: Box<Held<Self>>, core: &Arc<Core>) {
        wait_for_call(core, held, |Self { pop, number, .. }, state| {
            let (parent, called) = state.parent(pop.request.topic());
            let group = parent.group(&pop.request.group);
            let has_names = group.has_names(&pop.client);
            match group.inbox(&pop.client).filter(|_| !has_names) {
                Some(inbox) => inbox.waiting.push_back(*number),
                None => called.push(*number),
            }
            *number
        });
    }

    /// Leaves the line. If it may have been called for a name that it does not take, the next one is.
    fn leave(&self, core: &Core, passes_turn: bool) {
        // A broker that no longer serves has called all.
        let _ = core.writer.lite.serve(|state| {
            let (parent, called) = state.parent(self.pop.request.topic());
            let Some(group) = parent.groups.get_mut(&self.pop.request.group) else { return };
            group
                .inbox(&self.pop.client)
                .into_iter()
                .for_each(|inbox| inbox.waiting.retain(|other| *other != self.number));
            if passes_turn {
                group.pass_turn(&self.pop.client, called);
            }
        });
    }
}
