//! Asks producers for the outcome of transactions that have not ended
//! (`broker/transaction/queue/TransactionalMessageServiceImpl.java#check`).
//!
//! A half message that is checked is copied to the end of its queue, so that the checker's offset can pass it. The
//! copy has the number of its check, which rises only after an answer. A round queues the checks that are due in
//! [`PendingChecks`], and they are sent as fast as the producers answer.
//!
//! Only the operator's `transactionCheckMax` gives a transaction up. Neither its age nor the answer "unknown" shows
//! that it has not committed: Apache's clients give that answer whenever their listener throws.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::header::CheckTransactionStateRequestHeader;
use rocketmq_codec::message::message_id::offset_id;
use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, RecordFields, decode_record, encode_record, patch_record, properties};
use rocketmq_env::Unparker;
use rocketmq_store::{GetStatus, QueueEntry, StoreError};

use super::runner::Attempt;
use super::transaction_age::prepared_ms;
use crate::clients::Clients;
use crate::clients::channel::{ClientChannel, Notification};
use crate::config::{BrokerConfig, UNLIMITED_CHECKS};
use crate::derived::{DerivedState, Occasion};
use crate::error::BrokerError;
use crate::event::BrokerEvent;
use crate::message::batch::InnerMessage;
use crate::message::destination::destination;
use crate::message::half_message::{checks, ended_by, immunity_ms, origin};
use crate::message::queue_entries::is_before;
use crate::names;
use crate::names::{TRANS_CHECK_GROUP as GROUP, TRANS_HALF_TOPIC as HALVES, TRANS_OP_TOPIC as OPS};
use crate::pipeline::delivery::{CHUNK, Delivery, NotAdded, read_record};
use crate::pipeline::pending_checks::{CheckState, PendingChecks, Recipients, WINDOW};
use crate::pipeline::writer::Writer;

/// Half messages that wait for a producer stay in place until each round has to scan this many entries after them.
const MAX_RESCAN: i64 = 65_536;
/// Without a limit, only this many checks get a number of their own. Each number takes a copy of the half message, so
/// an outage would otherwise fill the log.
const NUMBERED_CHECKS: i32 = 15;
/// Transactions that stay open for this long are reported.
const REPORT_AFTER_MS: i64 = 3_600_000;

/// The service.
pub(crate) struct TransactionCheck {
    writer: Arc<Writer>,
    clients: Arc<Clients>,
    last_round: Duration,
    /// Whose transactions were overdue in the last round, and have been reported.
    overdue: BTreeSet<Recipients>,
}

/// What to do with an open transaction.
enum Verdict {
    /// Neither it nor any later message is due for a check.
    TooYoung,
    /// It waits for a producer, for an answer, or for the end of its immunity.
    Postpone,
    /// Its last check is queued again with the same number.
    Repeat,
    /// Its next check is due.
    Ask,
    GiveUp(&'static str),
}

/// The contents of the op messages that are still needed.
#[derive(Debug, Default)]
struct Ops {
    /// Offsets of half messages that ended.
    ended: HashSet<i64>,
    /// For each op message: its offset, the last half message that it names, and its store time.
    read: Vec<(i64, i64, i64)>,
}

impl TransactionCheck {
    /// Begins with a pause: no producer is connected yet.
    pub(crate) fn new(writer: Arc<Writer>, clients: Arc<Clients>, wake: Unparker) -> Self {
        *writer.checks.lock() = PendingChecks::new(wake);
        let last_round = writer.clock.uptime();
        Self { writer, clients, last_round, overdue: BTreeSet::new() }
    }

    /// Scans the half messages when it is time, sends queued checks, and returns the pause until the next call.
    pub(crate) fn round(&mut self, is_last: bool) -> Attempt<Duration> {
        if is_last {
            *self.writer.checks.lock() = PendingChecks::default();
            return Ok(Duration::MAX);
        }
        let now = self.writer.clock.uptime();
        let interval = Duration::from_millis(self.writer.meta.config().transaction_check_interval.max(1));
        if now >= self.last_round + interval {
            let silent = self.writer.checks.lock().expire(now, interval);
            for Recipients { group, topic } in silent {
                self.writer.meta.config().events.emit(BrokerEvent::ChecksUnanswered { group, topic });
            }
            let mut overdue = BTreeSet::new();
            for queue in self.writer.store.queues_of(HALVES) {
                self.check(queue.queue_id(), now, &mut overdue)?;
            }
            for Recipients { group, topic } in overdue.difference(&self.overdue).cloned() {
                self.writer.meta.config().events.emit(BrokerEvent::TransactionsOverdue { group, topic });
            }
            self.overdue = overdue;
            self.last_round = now;
        }
        Ok(if self.send_queued(now)? { Duration::ZERO } else { (self.last_round + interval).saturating_sub(now) })
    }

    /// Sends checks to the producers that have room. Returns whether more could be sent.
    fn send_queued(&self, now: Duration) -> Result<bool, Refusal> {
        let all = self.writer.checks.lock().release_answered();
        let mut has_more = false;
        for recipients in &all {
            has_more |= self.send_window(recipients, now)?;
        }
        Ok(has_more)
    }

    /// Sends at most one window, so that producers that answer at once hold up no others. Returns whether more could be
    /// sent.
    fn send_window(&self, recipients: &Recipients, now: Duration) -> Result<bool, Refusal> {
        let mut buffer = Vec::new();
        let mut producers = self.clients.producers.available(&recipients.group, &recipients.topic);
        for _ in 0..WINDOW {
            producers.retain(|producer| !producer.is_congested());
            let next = self.writer.checks.lock().take_next(recipients, &producers, now);
            let Some((producer, position)) = next else { return Ok(false) };
            if let Some(half) = read_record(&self.writer.store, position, &mut buffer)? {
                ask_for_end(&self.writer.meta.config(), &*producer, &half);
            }
        }
        Ok(true)
    }

    fn check(&self, queue_id: i32, now: Duration, overdue: &mut BTreeSet<Recipients>) -> Attempt {
        let Writer { clock, meta, store, .. } = &*self.writer;
        let began_ms = clock.now_ms();
        let Some((mut next, end)) = unchecked(&self.writer, HALVES, queue_id)? else { return Ok(()) };
        let ops = Ops::read(&self.writer, queue_id)?;
        self.writer.checks.lock().remove_ended(|(queue, offset)| queue == queue_id && ops.ended.contains(&offset));
        let (mut postponed, mut seen, mut buffer) = (Vec::new(), HashSet::new(), Vec::new());
        // The first ended transaction with a copy that the next round reads again.
        let mut first_reread = i64::MAX;
        'scan: while next < end {
            // A large backlog can take the whole interval to scan, and its producers must not be idle meanwhile.
            self.send_queued(now)?;
            let entries = store.entries(HALVES, queue_id, next, CHUNK)?;
            if entries.is_empty() {
                break;
            }
            for entry in entries.into_iter().take_while(|entry| entry.queue_offset < end) {
                next = entry.queue_offset + 1;
                if ops.ended.contains(&entry.queue_offset) {
                    continue;
                }
                let half = read_record(store, entry.physical_offset, &mut buffer)?;
                let first_offset = half.as_ref().map(origin);
                if let Some(ended) = first_offset.filter(|offset| ops.ended.contains(offset)) {
                    if !postponed.is_empty() {
                        first_reread = first_reread.min(ended);
                    }
                    continue;
                }
                // A crash can leave two copies of one half message unchecked.
                if first_offset.is_some_and(|offset| !seen.insert(offset)) {
                    continue;
                }
                let is_in_the_way = entry.physical_offset < store.wanted_log_start() || end - next > MAX_RESCAN;
                let verdict = half.as_ref().map(|half| self.judge(half, began_ms, overdue)).transpose()?;
                if let (Some(half), Some(Verdict::Repeat)) = (&half, &verdict) {
                    self.writer.checks.lock().queue(recipients_of(half), half, entry.physical_offset);
                }
                let verdict = match verdict {
                    Some(Verdict::TooYoung) => {
                        next = entry.queue_offset;
                        break 'scan;
                    }
                    Some(Verdict::Postpone | Verdict::Repeat) if !is_in_the_way => {
                        postponed.push(entry);
                        continue;
                    }
                    verdict => verdict,
                };
                for earlier in postponed.drain(..) {
                    self.apply(queue_id, &earlier, Verdict::Postpone)?;
                }
                self.apply(queue_id, &entry, verdict.unwrap_or(Verdict::Postpone))?;
            }
        }
        let next = postponed.first().map_or(next, |entry| entry.queue_offset);
        meta.offsets.commit(GROUP, HALVES, queue_id, next);
        // An op message is needed while a copy of its half message can still lie ahead.
        let needed_from = began_ms - meta.config().transaction_time_out;
        let is_done = |(_, last, stored): &&(i64, i64, i64)| *last < next.min(first_reread) && *stored < needed_from;
        if let Some((offset, ..)) = ops.read.iter().take_while(is_done).last() {
            meta.offsets.commit(GROUP, OPS, queue_id, offset + 1);
        }
        Ok(())
    }

    /// Also adds the recipients of a transaction that has been open for too long to `overdue`.
    fn judge(
        &self,
        half: &MessageRecord<'_>,
        now_ms: i64,
        overdue: &mut BTreeSet<Recipients>,
    ) -> Result<Verdict, Refusal> {
        let config = self.writer.meta.config();
        let state = self.writer.checks.lock().state(half);
        let is_answered = state == Some(CheckState::Answered);
        if is_answered && checks(half) >= config.transaction_check_max.max(1) {
            return Ok(Verdict::GiveUp("no producer knew the outcome within transactionCheckMax checks"));
        }
        let age_ms = now_ms - prepared_ms(&self.writer, half)?;
        let immunity_ms = immunity_ms(&config, half);
        if self.writer.record_times.stored_ms(half) >= now_ms
            || immunity_ms.is_none() && age_ms <= config.transaction_time_out
        {
            return Ok(Verdict::TooYoung);
        }
        if immunity_ms.is_some_and(|immunity_ms| age_ms <= immunity_ms) {
            return Ok(Verdict::Postpone);
        }
        let recipients = recipients_of(half);
        let has_producer = !self.clients.producers.available(&recipients.group, &recipients.topic).is_empty();
        if age_ms > REPORT_AFTER_MS {
            overdue.insert(recipients);
        }
        if !has_producer {
            return Ok(Verdict::Postpone);
        }
        let is_numbered = config.transaction_check_max != UNLIMITED_CHECKS || checks(half) < NUMBERED_CHECKS;
        Ok(match state {
            Some(CheckState::Queued | CheckState::InFlight) => Verdict::Postpone,
            _ if (is_answered && is_numbered) || checks(half) == 0 => Verdict::Ask,
            _ => Verdict::Repeat,
        })
    }

    /// Copies a half message or abandons it, and moves the offset past it.
    fn apply(&self, queue_id: i32, entry: &QueueEntry, mut verdict: Verdict) -> Result<(), Refusal> {
        let meta = &self.writer.meta;
        let (mut delivery, mut buffer, mut is_copied) = (Delivery::new(&self.writer), Vec::new(), false);
        let half = delivery.read(HALVES, entry.physical_offset, &mut buffer)?;
        if let Some(half) = &half
            && let Some((topic, _)) = delivery.destination(half)
        {
            if !matches!(verdict, Verdict::GiveUp(_)) {
                let mut text = half.properties.to_string();
                properties::set(&mut text, name::TRANSACTION_PREPARED_QUEUE_OFFSET, &origin(half).to_string());
                if matches!(verdict, Verdict::Ask) {
                    properties::set(&mut text, name::TRANSACTION_CHECK_TIMES, &(checks(half) + 1).to_string());
                }
                match delivery.add(InnerMessage::of(half, HALVES, queue_id, text)) {
                    Ok(()) => is_copied = true,
                    Err(NotAdded::Permanent(_)) => {
                        verdict = Verdict::GiveUp("its properties leave no room for a check")
                    }
                    Err(NotAdded::Transient(refusal)) => return Err(refusal),
                }
            }
            if let Verdict::GiveUp(cause) = verdict {
                // `DefaultTransactionalMessageCheckListener.java#resolveDiscardMsg`
                let kept_in = names::TRANS_CHECK_MAX_TIME_TOPIC;
                meta.topics.ensure(kept_in, 1, false, 0)?;
                let given_up = InnerMessage::of(half, kept_in, 0, half.properties.to_string());
                delivery.deliver(InnerMessage { is_counted: false, ..given_up })?;
                delivery.drop_message(topic, &format!("the transaction was given up and moved to {kept_in}: {cause}"));
            }
        }
        delivery.commit()?;
        meta.offsets.commit(GROUP, HALVES, queue_id, entry.queue_offset + 1);
        let Some(half) = half else { return Ok(()) };
        match (delivery.batch.records.outcome(0).filter(|_| is_copied), verdict) {
            (Some(copy), Verdict::Ask) => {
                self.writer.checks.lock().queue(recipients_of(&half), &half, copy.physical_offset)
            }
            (Some(copy), _) => self.writer.checks.lock().moved(&half, copy.physical_offset),
            (None, _) => {
                self.writer.checks.lock().remove(&half);
                if let Some((topic, _)) = destination(&half.properties) {
                    self.writer.count_half(topic, half.physical_offset, -1);
                }
            }
        }
        Ok(())
    }
}

/// The open transactions. How far they are checked is among the offsets of the groups.
pub(crate) struct Transactions;

impl DerivedState for Transactions {
    fn needs_log_before(&self, Writer { store, meta, .. }: &Writer, position: i64) -> Result<bool, StoreError> {
        store.queues_of(HALVES).iter().try_fold(false, |waits, queue| {
            let offset = meta.offsets.query(GROUP, HALVES, queue.queue_id()).unwrap_or_default();
            Ok(waits || is_before(store, HALVES, queue.queue_id(), offset, position)?)
        })
    }

    /// A transaction is still open after an answer that is not in the log, so the next master asks again in any case.
    fn pass_on(&self, _: &Writer) -> Attempt {
        Ok(())
    }

    fn reconcile(&self, writer: &Writer, occasion: Occasion) -> Result<(), BrokerError> {
        if occasion == Occasion::Truncation {
            writer.latest_ends.clear();
        }
        writer.inherited_ends.reset(&writer.store);
        Ok(())
    }
}

impl Ops {
    /// Reads the op messages that are still needed (`#fillOpRemoveMap`).
    fn read(writer: &Writer, queue_id: i32) -> Result<Self, StoreError> {
        let mut ops = Self::default();
        let Some((mut next, end)) = unchecked(writer, OPS, queue_id)? else { return Ok(ops) };
        let mut records = Vec::new();
        while next < end {
            records.clear();
            let got = writer.store.get(OPS, queue_id, next, CHUNK, usize::MAX, None, &mut records)?;
            if got.status != GetStatus::Found && !got.is_expired() && !got.is_damaged {
                break;
            }
            next = got.next_begin_offset;
            let mut unread = records.as_slice();
            while let Ok((op, size)) = decode_record(unread, false) {
                let mut last = -1;
                for offset in ended_by(&op) {
                    ops.ended.insert(offset);
                    last = last.max(offset);
                }
                ops.read.push((op.queue_offset, last, writer.record_times.stored_ms(&op)));
                unread = unread.get(size..).unwrap_or_default();
            }
        }
        Ok(ops)
    }
}

/// Where the service continues in a queue, and its end; `None` if there is no such queue.
fn unchecked(writer: &Writer, topic: &str, queue_id: i32) -> Result<Option<(i64, i64)>, StoreError> {
    let Some(queue) = writer.store.find_queue(topic, queue_id)? else { return Ok(None) };
    let (min, max) = writer.store.offsets(&queue);
    Ok(Some((writer.meta.offsets.query(GROUP, topic, queue_id).unwrap_or(min).max(min).min(max), max)))
}

fn recipients_of(half: &MessageRecord<'_>) -> Recipients {
    let group = properties::get(&half.properties, name::PRODUCER_GROUP).unwrap_or_default();
    let (topic, _) = destination(&half.properties).unwrap_or_default();
    Recipients { group: group.to_owned(), topic: topic.to_owned() }
}

/// Sends a transaction check (code 39, `AbstractTransactionalMessageCheckListener.java`). The producer replies with its
/// own request, code 37.
fn ask_for_end(config: &BrokerConfig, producer: &dyn ClientChannel, half: &MessageRecord<'_>) {
    let text: &str = &half.properties;
    let Some((topic, queue_id)) = destination(text) else { return };
    let fields = RecordFields {
        topic,
        queue_id,
        flag: half.flag,
        sys_flag: half.sys_flag,
        born_timestamp: half.born_timestamp,
        born_host: half.born_host,
        store_host: half.store_host,
        reconsume_times: half.reconsume_times,
        prepared_transaction_offset: half.prepared_transaction_offset,
        body: half.body,
        body_crc: half.body_crc,
        properties: text,
    };
    let mut record = Vec::new();
    if encode_record(&mut record, &fields).is_err() {
        return;
    }
    patch_record(&mut record, half.queue_offset, half.physical_offset, half.store_timestamp);
    let id = properties::get(text, properties::name::UNIQ_KEY);
    let offset_id = offset_id(&half.store_host, half.physical_offset);

    let header = CheckTransactionStateRequestHeader {
        topic: Some(names::TRANS_HALF_TOPIC.into()),
        tran_state_table_offset: half.queue_offset,
        commit_log_offset: half.physical_offset,
        msg_id: id.map(Into::into),
        transaction_id: id.map(Into::into),
        offset_msg_id: Some(offset_id.as_str().into()),
        broker_name: Some(config.broker_name.as_str().into()),
    };
    producer.notify(&Notification::CheckTransaction(header, &record));
}
