//! Popping: the members of a group share all queues, and each message stays invisible until it is acknowledged or its time has passed
//! (`broker/processor/PopMessageProcessor.java`, `PeekMessageProcessor.java`).

mod check;
pub mod hold;

use std::ops::Range;
use std::sync::Arc;

use parking_lot::MutexGuard;
use rocketmq_auth::Actions;
use rocketmq_codec::level::Level;
use rocketmq_codec::message::{ORDERLY_REVIVE_QUEUE, ReceiptHandle, RetryKind, decode_record};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_env::{Unparker, event_loop};
use rocketmq_store::{Boundary, GetResult, GetStatus, MessageStore, StoreError};

use self::check::{CheckedPop, PopTopic, check_pop};
pub use self::check::{PopRequest, PopStart};
use super::access::authorize_retries;
use super::backlog::is_old;
use super::forbidden_retries::screen;
use super::pull::check::refuse_unless_filtered_by;
use super::retain::{Judgment, retain};
use super::{spent, verdict};
use crate::context::Core;
use crate::error::store_error;
use crate::group::checkpoints::{SourceName, Taken};
pub use crate::group::gaps::Gap;
use crate::group::{ReadFilter, attempts, is_for_others_only, skips};
use crate::lanes::blocking::{check_may_block, check_may_read_queue, must_block};
use crate::meta::offsets::Offsets;
use crate::meta::order_info::OrderInfo;
use crate::names;
use crate::pipeline::writer::Ticket;
use crate::services::pause::Running;
use crate::subscription::Subscription;

/// Messages of one pop; a checkpoint has a bit for each.
pub const MAX_MESSAGES: usize = 32;
/// The longest invisible time, in milliseconds: the default limit of Apache's timers, by which its broker redelivers. A message in
/// flight holds back the offset of its queue.
const MAX_INVISIBLE_MS: i64 = 3 * 24 * 3_600_000;
/// Reads of one pop that may find nothing but messages that the filter skips. A held pop continues in the background.
const MAX_EMPTY_READS: usize = 64;

/// The result of a pop. Its records are in the caller's buffer.
#[derive(Debug, Default)]
pub struct Popped {
    /// Milliseconds since the epoch.
    pub pop_time: i64,
    /// Milliseconds.
    pub invisible_time: i64,
    /// The queue of the revive topic that has the checkpoints.
    pub revive_queue_id: i32,
    /// Messages left in the queues, whether or not they match the filter.
    pub rest: i64,
    /// The highest priority among those, if the pop went by priority.
    pub rest_priority: Option<i32>,
    /// It stopped before the end of a long run of messages that the filter skips.
    pub(super) is_incomplete: bool,
    /// Messages of one queue are consecutive. Empty if nothing was found.
    pub messages: Vec<PoppedMessage>,
    /// What the group has missed since a member was last told, if the request asks for that.
    pub gaps: Vec<Gap>,
    /// Whether its group is a lite group with limits.
    pub is_limited: bool,
    /// Of a pop after acknowledgements: whether their ticket allows the response to confirm them.
    pub is_durable: bool,
    /// Of a pop after acknowledgements: it has not read anything, and its client has to repeat it without them.
    pub is_put_off: bool,
}

/// One message of a pop.
#[derive(Debug, Clone)]
pub struct PoppedMessage {
    /// Where its record is in the buffer. The record is as it was stored: that of a redelivered message names the retry topic.
    pub record: Range<usize>,
    /// How often it was delivered to this group before.
    pub reconsume_times: i32,
    /// Whether the group's `retryMaxTimes` allows this delivery. Remoting clients may have a limit of their own.
    pub has_attempt: bool,
    /// Of a lite topic: its member has to wait for its acknowledgement before it starts the next message.
    pub is_suspect: bool,
    /// Which topic it was read from.
    pub retry: RetryKind,
    /// Its queue.
    pub queue_id: i32,
    /// The offset of the first message that this pop took from the queue.
    pub start_offset: i64,
    /// Its offset in the queue.
    pub queue_offset: i64,
    /// Its offset in the commit log.
    pub physical_offset: i64,
}

impl Popped {
    /// The receipt handle of one of its messages.
    pub fn handle<'a>(&self, message: &PoppedMessage, broker_name: &'a str) -> ReceiptHandle<'a> {
        ReceiptHandle {
            start_offset: message.start_offset,
            pop_time: self.pop_time,
            invisible_time: self.invisible_time,
            revive_queue_id: self.revive_queue_id,
            retry: message.retry,
            broker_name,
            queue_id: message.queue_id,
            queue_offset: message.queue_offset,
            physical_offset: Some(message.physical_offset),
        }
    }
}

/// Parses the filter of a pop. An empty expression selects every message.
pub fn subscription(
    core: &Core,
    topic: &str,
    expression: &str,
    expression_type: Option<&str>,
) -> Result<Arc<Subscription>, Refusal> {
    let invalid = |cause: &str| {
        let remark = format!("parse the consumer's subscription failed: {cause}");
        Refusal::new(response_code::SUBSCRIPTION_PARSE_FAILED, remark)
    };
    let (expression, expression_type) = if expression.is_empty() { ("*", None) } else { (expression, expression_type) };
    let parsed = Subscription::parse(topic, expression, expression_type).map_err(|cause| invalid(&cause))?;
    refuse_unless_filtered_by(core, &parsed.data.expression_type).map_err(|refusal| invalid(&refusal.remark))?;
    Ok(Arc::new(parsed))
}

/// Whether a group's retry topic may be popped without order. An earlier release that became the master would revive
/// those messages into a topic for which its own clients cannot acknowledge.
pub fn allows_any_order(core: &Core) -> bool {
    core.writer.replicas.slave_below(Level::PUTS_RETRIES_BACK).is_none()
}

/// Reads what a pop would get, and changes nothing.
pub fn peek(core: &Core, request: &PopRequest, records: &mut Vec<u8>) -> Result<Popped, Refusal> {
    vouch_for(core, request, look(core, request, records)?)
}

/// Refuses the result of a pop if it is empty, and this broker [cannot know](verdict::check_empty) that there is nothing. Otherwise it
/// adds the group's gaps.
pub(super) fn vouch_for(core: &Core, request: &PopRequest, mut popped: Popped) -> Result<Popped, Refusal> {
    if popped.messages.is_empty() && request.max_messages > 0 {
        verdict::check_empty(core, request.topic())?;
    }
    if request.reports_gaps {
        popped.gaps = core.groups.gaps.take(&request.group, request.topic());
    }
    Ok(popped)
}

fn look(core: &Core, request: &PopRequest, records: &mut Vec<u8>) -> Result<Popped, Refusal> {
    let checked = check_pop(core, request)?;
    let mut reading = Reading::new(core, request, &checked, false, records);
    reading.read_all()?;
    Ok(reading.popped)
}

/// Pops once. The messages may be delivered when the ticket allows it.
pub(super) fn pop_once(core: &Core, request: &PopRequest, records: &mut Vec<u8>) -> Result<(Popped, Ticket), Refusal> {
    check_amounts(request)?;
    let checked = check_pop(core, request)?;
    core.writer.acks.check_capacity()?;
    let _running = request.orderly.then(|| begin_ordered(core)).transpose()?;
    let _exclusive = lock_offsets(core, &request.group, request.topic())?;
    let allowance = checked.allowance(core, request);
    let mut reading = Reading::new(core, request, &checked, true, records);
    if let Some(allowance) = &allowance {
        reading.max_messages = reading.max_messages.min(allowance.count());
    }
    reading.read_all()?;
    let Reading { mut popped, batches, .. } = reading;
    if batches.is_empty() {
        return Ok((popped, Ticket::default()));
    }
    let offsets: Vec<_> = popped.messages.iter().map(|message| message.queue_offset).collect();
    let taken = |batch: &Batch<'_>| Taken {
        source: SourceName {
            group: request.group.clone(),
            topic: batch.topic.topic.name().into(),
            queue_id: batch.queue_id,
        },
        offsets: &offsets[batch.messages.clone()],
        next_offset: batch.result.next_begin_offset,
    };
    let taken: Vec<_> = batches.iter().map(taken).collect();
    let mut ticket = Ticket::default();
    if request.orderly {
        close_queues(core, request, &taken, &mut popped);
        // As in a lite group, the response does not wait for the ticket.
        let queues = taken.iter().map(|Taken { source, .. }| (&*source.topic, source.queue_id));
        core.writer.record_batches(&request.group, queues)?;
    } else {
        // A pop that cannot be confirmed would hide its messages, and use up an attempt.
        core.writer.check_confirmable()?;
        let receipt = core.groups.checkpoints.add(
            &taken,
            request.invisible_time,
            request.is_renewed.then_some(&request.channel),
        )?;
        (popped.pop_time, popped.revive_queue_id, ticket) = (receipt.pop_time, receipt.revive_queue_id, receipt.ticket);
        if request.respects_batches() {
            forget_expired_batches(core, &taken);
        }
    }
    if let Some(allowance) = allowance {
        allowance.spend(popped.messages.len(), core.clock.uptime());
    }
    for message in &mut popped.messages {
        message.has_attempt = attempts::allows(message.reconsume_times, checked.max_retries);
    }
    for Batch { topic, queue_id, result, .. } in &batches {
        core.stats.got(topic.topic.stats(), &request.group, *queue_id, result, popped.pop_time);
    }
    super::quotas::reads::charge(core, request.reader(), records.len());
    Ok((popped, ticket))
}

/// An event loop does not wait for the other pops of a group that is behind, because they may be waiting for the disk.
fn lock_offsets<'c>(core: &'c Core, group: &str, topic: &str) -> Result<MutexGuard<'c, ()>, Refusal> {
    if let Some(exclusive) = core.groups.pop_locks.try_lock(group, topic) {
        return Ok(exclusive);
    }
    if event_loop::is_current() && is_group_behind(core, group, topic) {
        return Err(must_block());
    }
    Ok(core.groups.pop_locks.lock(group, topic))
}

/// Whether a group's next message is old in the queue of a topic where it has the largest lag.
fn is_group_behind(core: &Core, group: &str, topic: &str) -> bool {
    let Some(selected) = core.meta.topics.select(topic) else { return false };
    let lag = |(queue_id, offset): (i32, i64)| {
        let (_, max) = core.store.offsets(&*selected.queue(&core.store, queue_id).ok()?);
        (offset < max).then_some((max - offset, queue_id, offset))
    };
    let offsets = core.meta.offsets.on_topic(group, topic).into_iter();
    let readable = offsets.filter(|(queue_id, _)| *queue_id < selected.config().read_queue_nums);
    readable.filter_map(lag).max().is_some_and(|(_, queue_id, offset)| is_old(core, topic, queue_id, offset))
}

/// Refuses an orderly or lite pop during a planned stop, which in turn waits until the result is dropped.
///
/// The response to such a pop does not wait for the slaves. A held pop that is woken after they have confirmed the end
/// of the log would deliver a batch that the next master delivers too.
pub(super) fn begin_ordered(core: &Core) -> Result<Running<'_>, Refusal> {
    core.rounds.try_begin().ok_or_else(|| core.not_master())
}

pub(super) fn check_amounts(request: &PopRequest) -> Result<(), Refusal> {
    if request.max_messages > MAX_MESSAGES || (request.max_messages == 0 && !request.wait.is_zero()) {
        let remark = format!("a pop takes from 1 to {MAX_MESSAGES} messages, not {}", request.max_messages);
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    check_invisible_time(request.invisible_time)
}

pub(super) fn check_invisible_time(invisible_time: i64) -> Result<(), Refusal> {
    if !(0..=MAX_INVISIBLE_MS).contains(&invisible_time) {
        let remark =
            format!("the invisible time must be from 0 to {MAX_INVISIBLE_MS} ms (3 days), but is {invisible_time} ms");
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    Ok(())
}

/// Records the batches of an orderly pop, and counts their redeliveries.
fn close_queues(core: &Core, request: &PopRequest, taken: &[Taken<'_>], popped: &mut Popped) {
    let (group, now_ms) = (&*request.group, core.clock.now_ms());
    let mut infos = core.meta.order_infos.lock();
    // Only the pop time distinguishes the handles of two deliveries.
    while taken.iter().any(|Taken { source, .. }| {
        infos.batch(group, &source.topic, source.queue_id).is_some_and(|previous| previous.pop_time == popped.pop_time)
    }) {
        popped.pop_time += 1;
    }
    let mut messages = popped.messages.iter_mut();
    for Taken { source, offsets, .. } in taken {
        let batch =
            OrderInfo::new(offsets, request.attempt_id.as_deref(), popped.pop_time, request.invisible_time, now_ms);
        let batch = infos.replace(group, &source.topic, source.queue_id, batch);
        for message in messages.by_ref().take(offsets.len()) {
            message.reconsume_times = message.reconsume_times.saturating_add(batch.redeliveries(message.queue_offset));
        }
        core.meta.offsets.commit(group, &source.topic, source.queue_id, offsets[0]);
    }
}

/// Their messages have checkpoints now, so a late ack must not move the group's offset back.
fn forget_expired_batches(core: &Core, taken: &[Taken<'_>]) {
    let mut infos = core.meta.order_infos.lock();
    for Taken { source, .. } in taken {
        infos.remove(&source.group, &source.topic, source.queue_id);
    }
}

/// For how many more milliseconds an orderly batch closes a queue to a pop.
pub(super) fn blocked_for(core: &Core, request: &PopRequest, topic: &str, queue_id: i32) -> Option<i64> {
    let mut infos = request.respects_batches().then(|| core.meta.order_infos.lock())?;
    infos.batch(&request.group, topic, queue_id)?.blocks_for(request.attempt_id.as_deref(), core.clock.now_ms())
}

/// What one queue gave.
struct Batch<'a> {
    topic: &'a PopTopic,
    queue_id: i32,
    /// Indexes into [`Popped::messages`].
    messages: Range<usize>,
    result: GetResult,
}

/// The state of a pop or peek as it reads the queues.
struct Reading<'a> {
    core: &'a Core,
    request: &'a PopRequest,
    checked: &'a CheckedPop,
    /// False for a peek.
    moves_offsets: bool,
    max_messages: usize,
    max_bytes: usize,
    records: &'a mut Vec<u8>,
    popped: Popped,
    batches: Vec<Batch<'a>>,
    empty_reads: usize,
}

impl<'a> Reading<'a> {
    fn new(
        core: &'a Core,
        request: &'a PopRequest,
        checked: &'a CheckedPop,
        moves_offsets: bool,
        records: &'a mut Vec<u8>,
    ) -> Self {
        records.clear();
        let popped = Popped {
            pop_time: core.clock.now_ms(),
            invisible_time: request.invisible_time,
            revive_queue_id: if request.orderly { ORDERLY_REVIVE_QUEUE } else { 0 },
            ..Popped::default()
        };
        let max_messages = request.max_messages.min(MAX_MESSAGES);
        Self {
            core,
            request,
            checked,
            moves_offsets,
            max_messages,
            max_bytes: request.max_bytes(),
            records,
            popped,
            batches: Vec::new(),
            empty_reads: 0,
        }
    }

    fn read_all(&mut self) -> Result<(), Refusal> {
        let (store, CheckedPop { topics, queues, .. }) = (&self.core.store, self.checked);
        let committed = topics.iter().map(|topic| self.offsets_on(topic)).collect::<Result<Vec<_>, _>>()?;
        for &(index, queue_id) in queues {
            let (topic, committed) = (&topics[index], &committed[index]);
            let (min, max) = store.offsets(&*topic.topic.queue(store, queue_id).map_err(store_error)?);
            let committed = committed.get(&queue_id).copied().filter(|offset| *offset >= 0);
            let mut offset = self.start_offset(topic, queue_id, committed, min..max);
            let priority = self.checked.priority_of(topic, queue_id);
            let is_wanted = self.popped.messages.len() < self.max_messages
                && priority.is_none_or(|priority| priority >= self.request.min_priority);
            if offset < max && is_wanted && blocked_for(self.core, self.request, topic.topic.name(), queue_id).is_none()
            {
                offset = self.read_queue(topic, queue_id, offset)?;
            }
            if offset < max {
                self.popped.rest += max - offset;
                self.popped.rest_priority = self.popped.rest_priority.max(priority);
            }
        }
        Ok(())
    }

    /// The group's offsets on a topic. A group that is new to it gets them in all queues at once, also in those that
    /// this pop does not read, because from then on a queue without one counts as added.
    fn offsets_on(&self, PopTopic { topic, .. }: &PopTopic) -> Result<Offsets, Refusal> {
        let (Core { store, meta, .. }, group, name) = (self.core, &*self.request.group, topic.name());
        let committed = meta.offsets.on_topic(group, name);
        let is_new = committed.values().all(|offset| *offset < 0);
        if !is_new || self.request.start == PopStart::First || name.starts_with(names::RETRY_GROUP_TOPIC_PREFIX) {
            return Ok(committed);
        }
        let first_offset = |queue_id| {
            if let Some(start) = self.core.groups.declared_start(group, name, queue_id)? {
                return Ok((queue_id, start));
            }
            let (min, max) = store.offsets(&*topic.queue(store, queue_id).map_err(store_error)?);
            check_may_read_queue(store, name, queue_id, 0)?;
            if let PopStart::Time(time) = self.request.start {
                check_may_block()?;
                let offset = store.offset_by_time(name, queue_id, time, Boundary::Lower).map_err(store_error)?;
                return Ok((queue_id, offset.max(min)));
            }
            let is_young = self.core.groups.is_young(name, queue_id)?;
            // Apache's broker includes the last message, so that one sent just before the first pop is not missed.
            Ok((queue_id, if is_young { 0 } else { min.max(max - 1) }))
        };
        let first_offsets =
            (0..topic.config().read_queue_nums).map(first_offset).collect::<Result<Offsets, Refusal>>()?;
        for (queue_id, offset) in first_offsets.iter().filter(|_| self.moves_offsets) {
            meta.offsets.commit(group, name, *queue_id, *offset);
        }
        Ok(first_offsets)
    }

    /// Where the group is in a queue that has these offsets, after a reset, its first pop, or retention.
    fn start_offset(&self, topic: &PopTopic, queue_id: i32, committed: Option<i64>, queue: Range<i64>) -> i64 {
        let (meta, group, name) = (&self.core.meta, &*self.request.group, topic.topic.name());
        let reset = self.moves_offsets.then(|| meta.offsets.take_reset(group, name, queue_id, -1)).flatten();
        if reset.is_some() {
            meta.order_infos.lock().remove(group, name, queue_id);
        }
        let wanted = reset.or(committed).unwrap_or(queue.start);
        let offset = wanted.clamp(queue.start, queue.end.max(queue.start));
        if self.moves_offsets && (reset.is_some() || committed != Some(offset)) {
            meta.offsets.commit(group, name, queue_id, offset);
            if offset > wanted {
                self.core.groups.gaps.report_to_members(group, Gap::expired(name, queue_id, wanted..offset));
            }
        }
        offset
    }

    /// Reads one batch, and returns the offset after it.
    fn read_queue(&mut self, topic: &'a PopTopic, queue_id: i32, mut offset: i64) -> Result<i64, Refusal> {
        let Core { store, meta, waiters, .. } = self.core;
        let (name, PopRequest { channel, group, subscription, .. }) = (topic.topic.name(), self.request);
        let read_filter = ReadFilter::of(store, (group, name), subscription, &self.checked.rivals);
        let (first, mut at) = (self.popped.messages.len(), self.records.len());
        let (count, bytes) = (self.max_messages - first, self.max_bytes.saturating_sub(at));
        let filter = read_filter.as_ref().map(|filter| filter as _);
        let (start, counts_skips) = (at, self.moves_offsets && subscription.filter().is_some());
        let may_be_slow = event_loop::is_current() && is_old(self.core, name, queue_id, offset);
        let get = if may_be_slow { MessageStore::get_quickly } else { MessageStore::get_before };
        let mut result = loop {
            let result =
                match get(store, waiters.confirmed(), name, queue_id, offset, count, bytes, filter, self.records) {
                    // Nothing is taken before all queues are read, so another thread can begin again.
                    Err(StoreError::NotQuick) => return Err(must_block()),
                    result => result.map_err(store_error)?,
                };
            if result.status == GetStatus::Found {
                break result;
            }
            if result.next_begin_offset <= offset {
                return Ok(offset);
            }
            let gap = Gap::passed(name, queue_id, offset, &result);
            if counts_skips {
                skips::count(&topic.topic, group, queue_id, offset, &result, &[]);
            }
            offset = result.next_begin_offset.min(result.max_offset);
            if self.moves_offsets {
                meta.offsets.commit(&self.request.group, name, queue_id, offset);
                gap.into_iter().for_each(|gap| self.core.groups.gaps.report_to_members(group, gap));
            }
            self.empty_reads += 1;
            if self.empty_reads >= MAX_EMPTY_READS {
                self.popped.is_incomplete |= offset < result.max_offset;
                return Ok(offset);
            }
        };
        // A get returns its first message whatever its size.
        if first > 0 && self.records.len() > self.max_bytes {
            self.records.truncate(at);
            return Ok(offset);
        }
        if topic.retry == RetryKind::None {
            spent::hide_removed(self.core, (group, name), (self.records, at), &mut result)?;
            match self.moves_offsets {
                true => screen(self.core, &**channel, (group, name), (self.records, at), &mut result)?,
                false => authorize_retries(self.core, &**channel, name, &self.records[at..], Actions::SUB)?,
            }
            if result.count == 0 {
                if self.moves_offsets {
                    meta.offsets.commit(group, name, queue_id, result.next_begin_offset);
                }
                return Ok(result.next_begin_offset);
            }
        }
        if self.stop_at_others(at, &mut result)? && result.count == 0 {
            return Ok(offset);
        }
        while at < self.records.len() {
            let (record, size) = decode_record(&self.records[at..], false).map_err(Refusal::system_error)?;
            let messages = &mut self.popped.messages;
            messages.push(PoppedMessage {
                record: at..at + size,
                reconsume_times: attempts::retries_used(name, record.reconsume_times),
                has_attempt: true,
                is_suspect: false,
                retry: topic.retry,
                queue_id,
                start_offset: messages.get(first).map_or(record.queue_offset, |first| first.queue_offset),
                queue_offset: record.queue_offset,
                physical_offset: record.physical_offset,
            });
            at += size;
        }
        if counts_skips {
            skips::count(&topic.topic, group, queue_id, offset, &result, &self.records[start..]);
        }
        let next_offset = result.next_begin_offset;
        self.batches.push(Batch { topic, queue_id, messages: first..self.popped.messages.len(), result });
        Ok(next_offset)
    }

    /// Ends the read, whose records begin at `start`, before a message that is for another member or is about to move.
    /// Returns whether there is one.
    fn stop_at_others(&mut self, start: usize, result: &mut GetResult) -> Result<bool, Refusal> {
        let (core, wanted, CheckedPop { rivals, moving, .. }) = (self.core, self.request.wanted(), self.checked);
        if rivals.is_empty() && moving.is_empty() {
            return Ok(false);
        }
        retain((self.records, start), result, |record, bytes| {
            if !moving.is_empty() && moving.includes(record, bytes) {
                core.groups.mover.lock().iter().for_each(Unparker::unpark);
                return Ok(Judgment::Stop);
            }
            Ok(if is_for_others_only(wanted, rivals, bytes) { Judgment::Stop } else { Judgment::Keep })
        })
    }
}
