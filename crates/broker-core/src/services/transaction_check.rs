//! Asks producers for the outcome of transactions that have not ended
//! (`broker/transaction/queue/TransactionalMessageServiceImpl.java#check`).
//!
//! A half message that is checked is copied to the end of its queue, so that the checker's offset can pass it.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::header::CheckTransactionStateRequestHeader;
use rocketmq_codec::message::message_id::offset_id;
use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, RecordFields, decode_record, encode_record, patch_record, properties};
use rocketmq_store::{GetStatus, PutOutcome, QueueEntry, StoreError};

use super::runner::Attempt;
use super::transaction_age::prepared_ms;
use crate::clients::Clients;
use crate::clients::channel::{ClientChannel, Notification};
use crate::config::BrokerConfig;
use crate::derived::{DerivedState, Occasion};
use crate::error::BrokerError;
use crate::message::batch::InnerMessage;
use crate::message::destination::destination;
use crate::message::half_message::{checks, ended_by, immunity_ms, origin};
use crate::message::queue_entries::is_before;
use crate::names;
use crate::names::{TRANS_CHECK_GROUP as GROUP, TRANS_HALF_TOPIC as HALVES, TRANS_OP_TOPIC as OPS};
use crate::pipeline::delivery::{CHUNK, Delivery, NotAdded, read_record};
use crate::pipeline::writer::Writer;

/// Half messages with no producer to check stay in place until each round has to scan this many entries after them.
const MAX_RESCAN: i64 = 65_536;
/// A transaction is abandoned if its producer group stays disconnected for this long.
const MAX_WAIT_FOR_PRODUCER: Duration = Duration::from_secs(30 * 24 * 3_600);

/// The service.
pub(crate) struct TransactionCheck {
    writer: Arc<Writer>,
    clients: Arc<Clients>,
    started: Duration,
    last_round: Duration,
}

/// What to do with an open transaction.
enum Verdict {
    /// Neither it nor any later message is due for a check.
    TooYoung,
    /// No producer is available, so no check is counted.
    Postpone,
    Ask(Arc<dyn ClientChannel>),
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
    pub(crate) fn new(writer: Arc<Writer>, clients: Arc<Clients>) -> Self {
        let started = writer.clock.uptime();
        Self { writer, clients, started, last_round: started }
    }

    /// Checks the half messages when it is time, and returns the pause until the next time.
    pub(crate) fn round(&mut self, is_last: bool) -> Attempt<Duration> {
        let now = self.writer.clock.uptime();
        let interval = Duration::from_millis(self.writer.meta.config().transaction_check_interval.max(1));
        if !is_last && now >= self.last_round + interval {
            for queue in self.writer.store.queues_of(HALVES) {
                self.check(queue.queue_id())?;
            }
            self.last_round = now;
        }
        Ok((self.last_round + interval).saturating_sub(now))
    }

    fn check(&self, queue_id: i32) -> Attempt {
        let Writer { clock, meta, store, .. } = &*self.writer;
        let began_ms = clock.now_ms();
        let Some((mut next, end)) = unchecked(&self.writer, HALVES, queue_id)? else { return Ok(()) };
        let ops = Ops::read(&self.writer, queue_id)?;
        let (mut postponed, mut seen, mut buffer) = (Vec::new(), HashSet::new(), Vec::new());
        'scan: while next < end {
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
                // A crash can leave two copies of one half message unchecked.
                if half.as_ref().is_some_and(|half| ops.ended.contains(&origin(half)) || !seen.insert(origin(half))) {
                    continue;
                }
                let is_in_the_way = entry.physical_offset < store.wanted_log_start() || end - next > MAX_RESCAN;
                let verdict = match half.as_ref().map(|half| self.judge(half, began_ms)).transpose()? {
                    Some(Verdict::TooYoung) => {
                        next = entry.queue_offset;
                        break 'scan;
                    }
                    Some(Verdict::Postpone) if !is_in_the_way => {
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
        let is_done =
            |(_, last, stored): &&(i64, i64, i64)| postponed.is_empty() && *last < next && *stored < needed_from;
        if let Some((offset, ..)) = ops.read.iter().take_while(is_done).last() {
            meta.offsets.commit(GROUP, OPS, queue_id, offset + 1);
        }
        Ok(())
    }

    fn judge(&self, half: &MessageRecord<'_>, now_ms: i64) -> Result<Verdict, Refusal> {
        let config = self.writer.meta.config();
        if checks(half) >= config.transaction_check_max.max(1) {
            return Ok(Verdict::GiveUp("no producer knew the outcome within transactionCheckMax checks"));
        }
        let age_ms = now_ms - prepared_ms(&self.writer, half)?;
        let immunity_ms = immunity_ms(&config, half);
        if self.writer.record_times.stored_ms(half) >= now_ms
            || immunity_ms.is_none() && age_ms <= config.transaction_time_out
        {
            return Ok(Verdict::TooYoung);
        }
        let group = properties::get(&half.properties, name::PRODUCER_GROUP).unwrap_or_default();
        // Downtime does not count: no producer could connect then.
        let waited = Duration::from_millis(age_ms.unsigned_abs()).min(self.writer.clock.uptime() - self.started);
        let (topic, _) = destination(&half.properties).unwrap_or_default();
        Ok(match self.clients.producers.available(group, topic) {
            _ if immunity_ms.is_some_and(|immunity_ms| age_ms <= immunity_ms) => Verdict::Postpone,
            Some(producer) if !producer.is_congested() => Verdict::Ask(producer),
            None if waited > MAX_WAIT_FOR_PRODUCER => Verdict::GiveUp("no producer of the group connected for 30 days"),
            _ => Verdict::Postpone,
        })
    }

    /// Copies a half message or abandons it, and moves the offset past it.
    fn apply(&self, queue_id: i32, entry: &QueueEntry, mut verdict: Verdict) -> Result<(), Refusal> {
        let Writer { clock, meta, stats, .. } = &*self.writer;
        let (mut delivery, mut buffer, mut copy) = (Delivery::new(&self.writer), Vec::new(), None);
        let half = delivery.read(HALVES, entry.physical_offset, &mut buffer)?;
        if let Some(half) = &half
            && let Some((topic, _)) = delivery.destination(half)
        {
            if !matches!(verdict, Verdict::GiveUp(_)) {
                let mut text = half.properties.to_string();
                properties::set(&mut text, name::TRANSACTION_PREPARED_QUEUE_OFFSET, &origin(half).to_string());
                if matches!(verdict, Verdict::Ask(_)) {
                    properties::set(&mut text, name::TRANSACTION_CHECK_TIMES, &(checks(half) + 1).to_string());
                }
                match delivery.add(InnerMessage::of(half, HALVES, queue_id, text.clone())) {
                    Ok(()) => copy = Some(text),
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
        match (copy.zip(delivery.batch.records.outcome(0)), verdict, destination(&half.properties)) {
            (Some((text, stored)), Verdict::Ask(producer), _) => {
                ask_for_end(&meta.config(), &*producer, &half, &text, stored)
            }
            (None, _, Some((topic, _))) => stats.half_messages.lock().add(topic, -1, clock.now_ms()),
            _ => {}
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

/// Sends a transaction check for a half message whose copy was `stored` (code 39,
/// `AbstractTransactionalMessageCheckListener.java`). The producer replies with its own request, code 37.
fn ask_for_end(
    config: &BrokerConfig,
    producer: &dyn ClientChannel,
    half: &MessageRecord<'_>,
    text: &str,
    stored: PutOutcome,
) {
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
    patch_record(&mut record, stored.queue_offset, stored.physical_offset, half.store_timestamp);
    let id = properties::get(text, properties::name::UNIQ_KEY);
    let offset_id = offset_id(&half.store_host, stored.physical_offset);

    let header = CheckTransactionStateRequestHeader {
        topic: Some(names::TRANS_HALF_TOPIC.into()),
        tran_state_table_offset: stored.queue_offset,
        commit_log_offset: stored.physical_offset,
        msg_id: id.map(Into::into),
        transaction_id: id.map(Into::into),
        offset_msg_id: Some(offset_id.as_str().into()),
        broker_name: Some(config.broker_name.as_str().into()),
    };
    producer.notify(&Notification::CheckTransaction(header, &record));
}
