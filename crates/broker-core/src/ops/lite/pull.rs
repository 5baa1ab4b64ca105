//! Pulling a lite topic, by its parent and its name or by the name of its light queue. It changes nothing, and unlike on Apache's broker
//! an arrival wakes it.

use std::sync::Arc;

use rocketmq_codec::header::pull_sys_flag;
use rocketmq_codec::message::{RecordParts, lite, properties};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::{GetResult, GetStatus, MessageFilter};
use smol_str::SmolStr;

use super::wait_for_call;
use crate::context::Core;
use crate::lite::reading::{Limits, Stop};
use crate::lite::topic::Span;
use crate::names;
use crate::ops::backlog::{overload, recent_from};
use crate::ops::held::{Held, Outcome, Request, Turn};
use crate::ops::pull::check::{Permitted, check_pull};
use crate::ops::pull::end::{CONFIRMATION_WAIT_MS, after_waiting, is_withheld, respond_or_confirm};
use crate::ops::pull::{OnPulled, PullRequest, Pulled, outcome};
use crate::ops::quotas::reads::{self, Reader};

/// Whether a pull is for this module.
pub fn is_of_lite_topic(PullRequest { header, .. }: &PullRequest<'_>) -> bool {
    header.lite_topic.as_deref().is_some_and(|name| !name.is_empty()) || header.topic.starts_with(lite::QUEUE_PREFIX)
}

/// What one read of the lite topic has found.
struct ReadResult {
    pulled: Pulled,
    span: Option<Span>,
    stop: Stop,
}

/// As [the pull of a queue](crate::ops::pull::hold::pull_or_hold).
pub fn pull_or_hold(
    core: &Arc<Core>,
    request: PullRequest<'_>,
    max_bytes: usize,
    records: &mut Vec<u8>,
    later: impl FnOnce() -> OnPulled,
) -> Result<Option<Pulled>, Refusal> {
    let (mut request, invalid) =
        (request.into_owned(), |remark| Refusal::new(response_code::INVALID_PARAMETER, remark));
    if let Some((parent, name)) = lite::split_queue_name(&request.header.topic) {
        (request.header.lite_topic, request.header.topic) = (Some(name.to_owned().into()), parent.to_owned().into());
    }
    let name = SmolStr::from(request.header.lite_topic.as_deref().unwrap_or_default());
    names::validate_lite_topic(&name).map_err(invalid)?;
    if request.header.queue_id != 0 || request.has_flag(pull_sys_flag::COMMIT_OFFSET) {
        return Err(invalid("a pull of a lite topic names queue 0, and commits no offset".to_owned()));
    }
    let permitted = check(core, &request)?;
    let turn = reads::next_turn(core, request.reader());
    let found = match turn {
        Some(_) => {
            let span = core.writer.lite.serve(|state| state.span(&request.header.topic, &name))?.unwrap_or_default();
            let pulled = Pulled::unread(&request, &permitted, (span.first, span.next));
            ReadResult { pulled, span: None, stop: Stop::Done }
        }
        None => read(core, (&request, &name, &permitted), Some(max_bytes), records)?,
    };
    let waits = found.pulled.code == response_code::PULL_NOT_FOUND && request.has_flag(pull_sys_flag::SUSPEND);
    let is_withheld = matches!(found.stop, Stop::Unconfirmed(_)) && is_withheld(core, &request, &found.pulled);
    if !waits && !is_withheld && turn.is_none() && found.stop != Stop::Old {
        return respond_or_confirm(core, &request, found.pulled, later);
    }
    core.waiters.check_room(&*request.channel).map_err(|cause| overload(&cause))?;
    let hold_ms = match (request.has_flag(pull_sys_flag::SUSPEND), is_withheld) {
        (true, _) => request.header.suspend_timeout_millis,
        (false, true) => CONFIRMATION_WAIT_MS,
        (false, false) => 0,
    };
    let interest = request.interest(permitted.subscription, core.clock.uptime(), hold_ms);
    let (is_old, number) = (found.stop == Stop::Old, core.waiters.next_number());
    let held = Held::new(core, interest, HeldPull { request, name, number, last: found, respond: later() });
    match turn {
        Some(turn) => held.slow_down(core, turn),
        None if is_old => held.read_in_background(core),
        None => held.wait(core),
    }
    core.waiters.wake_called(records);
    Ok(None)
}

fn check(core: &Core, request: &PullRequest<'_>) -> Result<Permitted, Refusal> {
    let permitted = check_pull(core, request)?;
    if !permitted.topic.is_lite() {
        let remark =
            format!("topic {} has no lite topics: its attribute message.type is not LITE", request.header.topic);
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    Ok(permitted)
}

/// Only an event loop has a limit in bytes of its own, and it reads nothing old.
fn read(
    core: &Core,
    (request, name, permitted): (&PullRequest<'_>, &str, &Permitted),
    of_event_loop: Option<usize>,
    records: &mut Vec<u8>,
) -> Result<ReadResult, Refusal> {
    let (fields, lite, began_ms) = (&request.header, &core.writer.lite, core.clock.now_ms());
    let (found, offset) = (lite.serve(|state| state.span(&fields.topic, name))?, fields.queue_offset);
    let mut reader = lite.reader(&fields.topic, name, found.unwrap_or_default());
    let Span { first, first_position, next, .. } = reader.span;
    // The reader has been in an expired lite topic of this name, or retention has passed it.
    let is_behind = offset > next || offset != first && fields.after.is_some_and(|after| after < first_position);
    let (mut status, mut next_begin_offset, mut stop, mut count) =
        (GetStatus::OffsetOverflowOne, offset, Stop::Done, 0);
    records.clear();
    if is_behind {
        (status, next_begin_offset) = (GetStatus::OffsetOverflowBadly, first);
    } else if offset < next {
        let bytes = of_event_loop.unwrap_or(usize::MAX).min(core.store.limits().max_transfer_bytes());
        let bytes = bytes.min(reads::max_bytes(request.reader()));
        let recent_from = of_event_loop.map(|_| recent_from(core));
        let read =
            reader.read(offset, Limits { count: request.max_count(core).max(1), bytes, recent_from }, records)?;
        if read.missing > 0 {
            (status, next_begin_offset) = (GetStatus::OffsetTooSmall, offset + read.missing);
        } else if read.messages.is_empty() {
            stop = read.stop;
        } else {
            let mut end = 0;
            for message in &read.messages {
                if permitted.subscription.filter().is_none_or(|filter| wants(filter, &records[message.record.clone()]))
                {
                    records.copy_within(message.record.clone(), end);
                    (end, count) = (end + message.record.len(), count + 1);
                }
            }
            records.truncate(end);
            next_begin_offset += read.messages.len() as i64;
            status = if count > 0 { GetStatus::Found } else { GetStatus::NoMatchedMessage };
        }
    }
    records.truncate(if count > 0 { records.len() } else { 0 });
    let result = GetResult {
        status,
        next_begin_offset,
        min_offset: reader.span.first,
        max_offset: next,
        count,
        bytes: records.len(),
        is_damaged: false,
    };
    if count > 0 {
        // Its offsets are not those of the parent's queue.
        core.stats.got(
            permitted.topic.stats(),
            &fields.consumer_group,
            0,
            &GetResult { next_begin_offset: 0, ..result },
            began_ms,
        );
    }
    reads::charge(core, request.reader(), records.len());
    let header = permitted.header(next_begin_offset, result.min_offset, next);
    let (code, status) = outcome(&result, offset);
    Ok(ReadResult { pulled: Pulled { code, status, header, count, is_partial: false }, span: found, stop })
}

fn wants(filter: &dyn MessageFilter, record: &[u8]) -> bool {
    let tags_code =
        RecordParts::of(record).map(|parts| properties::tags_code(&String::from_utf8_lossy(parts.properties)));
    tags_code.is_ok_and(|code| filter.matches(code)) && filter.matches_record(record)
}

struct HeldPull {
    request: PullRequest<'static>,
    name: SmolStr,
    number: u64,
    last: ReadResult,
    respond: OnPulled,
}

impl Request for HeldPull {
    type Found = Pulled;

    fn read(&mut self, core: &Core, turn: Turn, records: &mut Vec<u8>) -> Result<Outcome<Pulled>, Refusal> {
        let (permitted, of_event_loop) = (check(core, &self.request)?, (!turn.may_block).then_some(usize::MAX));
        let found = read(core, (&self.request, &self.name, &permitted), of_event_loop, records)?;
        if found.pulled.code != response_code::PULL_NOT_FOUND {
            return Ok(Outcome::Found(found.pulled));
        }
        self.last = found;
        Ok(if self.last.stop == Stop::Old { Outcome::Old } else { Outcome::Nothing })
    }

    fn reader(&self) -> Option<Reader<'_>> {
        self.request.reader()
    }

    fn respond(mut self, core: &Arc<Core>, result: Result<Option<Pulled>, Refusal>, records: &[u8]) {
        let empty = || after_waiting(core, &self.request, self.last.pulled);
        (self.respond)(result.and_then(|found| found.map_or_else(empty, Ok)), records);
    }

    fn enter(held: Box<Held<Self>>, core: &Arc<Core>) {
        wait_for_call(core, held, |Self { request, name, number, last, .. }, state| {
            let parent = &*request.header.topic;
            if state.span(parent, name) == last.span {
                state.parent(parent).0.readers.entry(name.clone()).or_default().push(*number);
            } else {
                state.called.push(*number);
            }
            if let Stop::Unconfirmed(position) = last.stop {
                state.arrivals.insert(position, (parent.into(), name.clone()));
            }
            *number
        });
    }

    fn leave(&self, core: &Core, _passes_turn: bool) {
        // A broker that no longer serves has called all.
        let _ = core.writer.lite.serve(|state| {
            let readers = &mut state.parent(&self.request.header.topic).0.readers;
            if let Some(numbers) = readers.get_mut(&self.name) {
                numbers.retain(|other| *other != self.number);
                if numbers.is_empty() {
                    readers.remove(&self.name);
                }
            }
        });
    }
}
