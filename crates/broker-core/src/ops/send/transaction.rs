//! Ending transactions (`broker/processor/EndTransactionProcessor.java`).

use rocketmq_auth::Actions;
use rocketmq_codec::message::message_id::decode_offset_id;
use rocketmq_codec::message::properties::name;
use rocketmq_codec::message::{MessageRecord, properties, sys_flag};
use rocketmq_codec::{Refusal, response_code};

use crate::context::Core;
use crate::deduplication::marks::mark_committed;
use crate::message::batch::InnerMessage;
use crate::message::destination::destination;
use crate::message::duplicates::Checks;
use crate::message::half_message::{immunity_ms, op_properties, origin};
use crate::names;
use crate::ops::access::visit_record;
use crate::pipeline::delivery::{Delivery, read_record};
use crate::pipeline::latest_ends::Transaction;
use crate::pipeline::writer::Ticket;
use crate::services::transaction_age::prepared_ms;

/// How a producer's transaction ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolution {
    /// Its message is delivered.
    Commit,
    /// Its message is discarded.
    Rollback,
    /// The producer does not know yet; the broker will check later.
    Unknown,
}

/// A producer's request to end a transaction.
#[derive(Debug)]
pub struct EndRequest<'a> {
    /// The group that sent the half message.
    pub producer_group: &'a str,
    /// The offset of the half message in its queue.
    pub queue_offset: i64,
    /// Its offset in the commit log.
    pub physical_offset: i64,
    /// How the transaction ended.
    pub resolution: Resolution,
    /// Whether it responds to a transaction check.
    pub is_from_check: bool,
}

/// The queue offset of the half message at a commit log offset; `None` unless it has this id and is for this topic, on which the
/// caller must have Pub.
pub fn find_half(core: &Core, physical_offset: i64, topic: &str, message_id: &str) -> Result<Option<i64>, Refusal> {
    let mut buffer = Vec::new();
    // After a failover, another message may be at that offset.
    let Some(half) = read_record(&core.store, physical_offset, &mut buffer)? else { return Ok(None) };
    if half.topic != names::TRANS_HALF_TOPIC
        || properties::get(&half.properties, name::UNIQ_KEY) != Some(message_id)
        || properties::get(&half.properties, name::REAL_TOPIC) != Some(topic)
    {
        return Ok(None);
    }
    // A body can imitate a record.
    visit_record(core, physical_offset, Actions::PUB, &mut |_| Ok(()))?;
    Ok(Some(half.queue_offset))
}

/// Delivers a half message, or discards it. The op message that ends it is stored in the same append, after the
/// delivered message.
pub fn end(core: &Core, end: &EndRequest<'_>) -> Result<Ticket, Refusal> {
    if end.resolution == Resolution::Unknown && !end.is_from_check {
        return Ok(Ticket::default());
    }
    let mut buffer = Vec::new();
    let half = read_record(&core.store, end.physical_offset, &mut buffer)?;
    let half = half.filter(|record| record.topic == names::TRANS_HALF_TOPIC);
    let found = half.as_ref().and_then(|half| Some((half, destination(&half.properties)?)));
    let (half, (topic, _)) = found.ok_or_else(|| Refusal::system_error("Find prepared transaction message failed"))?;
    check_end(core, end, half)?;
    let (is_commit, flag) = match end.resolution {
        Resolution::Commit => (true, sys_flag::TRANSACTION_COMMIT),
        Resolution::Rollback => (false, sys_flag::TRANSACTION_ROLLBACK),
        Resolution::Unknown => {
            core.writer.checks.lock().answered(half);
            return Ok(Ticket::default());
        }
    };
    // If the end cannot be stored, the next round queues another check.
    core.writer.checks.lock().remove(half);
    let transaction = match core.writer.inherited_ends.outcome(&core.store, half)? {
        Some(known) => Transaction::Ended(known),
        None => core.writer.latest_ends.claim(half, flag)?,
    };
    let claim = match transaction {
        Transaction::Open(claim) => claim,
        // The first end may still wait for the disk or the slaves, so the ticket covers the whole log.
        Transaction::Ended(known) if known == flag => return Ok(core.writer.ticket(core.store.max_physical_offset())),
        Transaction::Ended(_) => {
            let done = if is_commit { "rolled back" } else { "committed" };
            let remark = format!("the transaction was {done} already");
            return Err(Refusal::new(response_code::ILLEGAL_OPERATION, remark));
        }
    };
    let ticket = store_end(core, half, flag)?;
    claim.stored();
    core.writer.count_half(topic, half.physical_offset, -1);
    let Some(topic) = core.writer.topic_of(topic, half.physical_offset) else { return Ok(ticket) };
    let ends = if is_commit { &topic.stats().commits } else { &topic.stats().rollbacks };
    ends.add(1, 1, 0);
    if is_commit && let Some(measures) = &core.stats.measures {
        measures.committed(topic.stats(), core.clock.now_ms() - half.born_timestamp);
    }
    Ok(ticket)
}

fn store_end(core: &Core, half: &MessageRecord<'_>, flag: i32) -> Result<Ticket, Refusal> {
    let is_commit = flag == sys_flag::TRANSACTION_COMMIT;
    let mut delivery = Delivery::new(&core.writer);
    if is_commit && let Some((topic, queue_id)) = delivery.destination(half) {
        let mut text = half.properties.to_string();
        // TRAN_MSG stays: Java removes it only after it has encoded the properties. So a consumer that forwards the message creates a new
        // half message, which must not have this one's offset.
        for waited in [name::REAL_TOPIC, name::REAL_QUEUE_ID, name::TRANSACTION_PREPARED_QUEUE_OFFSET] {
            properties::remove(&mut text, waited);
        }
        let has_retry = core.writer.deduplication.has_retry(half)?;
        let (has_stamps, commits_retry) = mark_committed(&mut text, has_retry, core.clock.now_ms());
        delivery.batch.checks = Checks { has_stamps, commits_retry, is_commit, ..Checks::default() };
        delivery.schedule(InnerMessage {
            sys_flag: sys_flag::with_transaction_type(half.sys_flag, sys_flag::TRANSACTION_COMMIT),
            prepared_transaction_offset: half.physical_offset,
            ..InnerMessage::of(half, topic, queue_id, text)
        })?;
    }
    let mut ended = format!("{},", half.queue_offset);
    if origin(half) != half.queue_offset {
        ended.push_str(&format!("{},", origin(half)));
    }
    let text = op_properties(half, flag);
    let host = core.meta.advertised().store_host;
    let op = InnerMessage::new(names::TRANS_OP_TOPIC, ended.as_bytes(), text, host, core.clock.now_ms());
    delivery.add(InnerMessage { queue_id: half.queue_id, is_counted: false, ..op })?;
    delivery.commit()
}

/// `#rejectCommitOrRollback`, `#checkPrepareMessage`.
fn check_end(core: &Core, end: &EndRequest<'_>, half: &MessageRecord<'_>) -> Result<(), Refusal> {
    let config = core.meta.config();
    if !end.is_from_check
        && let Some(immunity_ms) = immunity_ms(&config, half)
    {
        let check_after_ms = config.transaction_time_out.max(immunity_ms);
        if core.clock.now_ms() - prepared_ms(&core.writer, half)? > check_after_ms {
            let remark = format!("the transaction is older than {check_after_ms} ms: the broker asks how it ended");
            return Err(Refusal::new(response_code::ILLEGAL_OPERATION, remark));
        }
    }
    if properties::get(&half.properties, name::PRODUCER_GROUP) != Some(end.producer_group) {
        return Err(Refusal::system_error("The producer group wrong"));
    }
    if half.queue_offset != end.queue_offset {
        return Err(Refusal::system_error("The transaction state table offset wrong"));
    }
    Ok(())
}

/// Resumes the checks of an abandoned half message, by its offset message id
/// (`AdminBrokerProcessor#resumeCheckHalfMessage`).
pub fn resume_check(core: &Core, id: &str) -> Result<Ticket, Refusal> {
    let (_, offset) = decode_offset_id(id).map_err(Refusal::system_error)?;
    let mut bytes = Vec::new();
    let half = read_record(&core.store, offset, &mut bytes)?;
    let half = half.filter(|half| [names::TRANS_HALF_TOPIC, names::TRANS_CHECK_MAX_TIME_TOPIC].contains(&&*half.topic));
    let Some((half, (topic, _))) = half.as_ref().and_then(|half| Some((half, destination(&half.properties)?))) else {
        return Err(Refusal::system_error(format_args!("no half message of a transaction has the id {id}")));
    };
    let mut text = half.properties.clone().into_owned();
    properties::remove(&mut text, name::TRANSACTION_PREPARED_QUEUE_OFFSET);
    properties::set(&mut text, name::TRANSACTION_CHECK_TIMES, "0");
    let mut delivery = Delivery::new(&core.writer);
    delivery.add(InnerMessage::of(half, names::TRANS_HALF_TOPIC, 0, text))?;
    let ticket = delivery.commit()?;
    core.writer.count_half(topic, core.store.max_physical_offset(), 1);
    Ok(ticket)
}
