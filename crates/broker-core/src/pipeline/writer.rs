//! The one write path, and the one rule for when a write may be acknowledged.
//!
//! [`Writer::append`] stores a batch and returns a [`Ticket`]. [`Writer::acknowledge`] waits for what the ticket names:
//! the file of a new topic, the flush, the slaves, and the route of a new topic, in this order.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use rocketmq_codec::{Cause, Refusal, response_code};
use rocketmq_env::{Clock, Clocks};
use rocketmq_log::with_causes;
use rocketmq_store::{FlushDiskType, MessageStore, PutError, StoreError};

use super::inherited_ends::InheritedEnds;
use super::latest_ends::LatestEnds;
use super::pending_checks::PendingChecks;
use super::sequences::Sequences;
use crate::acks::{OnAck, PendingAcks};
use crate::deduplication::Deduplication;
use crate::event::BrokerEvent;
use crate::lite::Lite;
use crate::message::batch::Batch;
use crate::meta::Meta;
use crate::meta::topic::TopicWait;
use crate::replicas::Replicas;
use crate::stats::BrokerStats;
use crate::time::cluster_clock::{ClusterClock, Trust};
use crate::time::record_times::RecordTimes;
use crate::waiters::QueueWaiters;

/// Proof of a write, with what its acknowledgement still has to wait for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    /// End of the write in the commit log.
    pub(super) end: i64,
    awaits_flush: bool,
    /// The term in which slaves have to confirm it, if they have to. A term ends when the broker resigns as master. Its
    /// log may then be truncated, so that in a later term `end` is a position among other records.
    pub(super) awaits_slaves: Option<u32>,
    awaits_topic: TopicWait,
}

impl From<TopicWait> for Ticket {
    fn from(awaits_topic: TopicWait) -> Self {
        Self { awaits_topic, ..Self::default() }
    }
}

impl Ticket {
    /// Whether it may be acknowledged now; if not, pass it to [`Writer::acknowledge`].
    #[inline]
    pub fn is_ready(&self) -> bool {
        !self.awaits_flush && self.awaits_topic == TopicWait::None && self.awaits_slaves.is_none()
    }

    /// The ticket that waits for both writes.
    pub fn and(self, other: Self) -> Self {
        Self {
            end: self.end.max(other.end),
            awaits_flush: self.awaits_flush || other.awaits_flush,
            awaits_slaves: self.awaits_slaves.or(other.awaits_slaves),
            awaits_topic: self.awaits_topic.max(other.awaits_topic),
        }
    }

    /// The ticket of one request in a batch. `no_wait` is its property WAIT=false.
    #[inline]
    pub(crate) fn of_request(self, no_wait: bool, awaits_topic: TopicWait) -> Self {
        if !no_wait {
            return Self { awaits_topic, ..self };
        }
        // A request that waits for the file of its new topic waits for the flush too.
        let awaits_flush = self.awaits_flush && awaits_topic == TopicWait::DiskAndRoute;
        Self { end: self.end, awaits_flush, awaits_slaves: None, awaits_topic }
    }
}

/// Appends messages from any source to the store.
pub struct Writer {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) connection_clock: Arc<dyn Clock>,
    pub(crate) store: Arc<MessageStore>,
    pub(crate) meta: Arc<Meta>,
    pub(crate) stats: Arc<BrokerStats>,
    pub(crate) waiters: Arc<QueueWaiters>,
    /// The other copies of the log.
    pub replicas: Arc<Replicas>,
    pub(crate) acks: PendingAcks,
    pub(crate) deduplication: Deduplication,
    pub(crate) lite: Arc<Lite>,
    pub(crate) sequences: Arc<Sequences>,
    pub(crate) latest_ends: LatestEnds,
    /// The checks of open transactions, which their ends release.
    pub(crate) checks: Mutex<PendingChecks>,
    pub(crate) inherited_ends: InheritedEnds,
    pub(crate) record_times: RecordTimes,
    /// Timer slots that take no more messages, as time / precision.
    pub(crate) congested_slots: Mutex<BTreeSet<i64>>,
    /// The fence of writes. An append holds the read lock from its check until it has its ticket, so none is in flight
    /// once this is set to false. With a plain flag, an append could pass the check, the broker could become a slave
    /// and begin to copy its new master's log, and the append would then put its records among the copied ones.
    pub(super) writable: RwLock<bool>,
    /// Held while changes of the tables are read and appended. Otherwise one thread could read an entry, a second could
    /// read and append a newer value of it, and the first would then append the older one. A replica applies the
    /// records in order, so it would undo the newer change.
    pub(super) recording: Mutex<()>,
    /// Whether a failure of the store was reported, and no put has succeeded since.
    pub(super) store_failed: AtomicBool,
}

impl Writer {
    pub(crate) fn new(
        Clocks { messages: clock, connections: connection_clock }: Clocks,
        cluster_clock: Option<Arc<ClusterClock>>,
        store: Arc<MessageStore>,
        meta: Arc<Meta>,
        stats: Arc<BrokerStats>,
        waiters: Arc<QueueWaiters>,
        (deduplication, lite): (Deduplication, Arc<Lite>),
    ) -> Self {
        let acks = PendingAcks::new(&meta.config());
        let replicas =
            Arc::new(Replicas::new(&meta.config(), connection_clock.clone(), store.clone(), waiters.clone()));
        let record_times = RecordTimes::new(clock.clone(), cluster_clock, store.clone(), meta.journal.clone());
        let sequences = Arc::new(Sequences::new(connection_clock.clone()));
        Self {
            clock,
            connection_clock,
            store,
            meta,
            stats,
            waiters,
            replicas,
            acks,
            deduplication,
            lite,
            sequences,
            latest_ends: LatestEnds::default(),
            checks: Default::default(),
            inherited_ends: InheritedEnds::default(),
            record_times,
            congested_slots: Mutex::default(),
            writable: RwLock::new(false),
            recording: Mutex::default(),
            store_failed: AtomicBool::new(false),
        }
    }

    /// Allows or fences writes; waits for the appends in flight.
    ///
    /// Deduplication and the lite topics are in the writer's role for as long as the fence is open. Outside of that
    /// role, deduplication does not refuse a send while its index is behind the log, but leaves the refusal to the
    /// fence. If the fence were open then, a send whose first copy is not indexed yet would be stored a second time.
    pub(crate) fn set_writable(&self, writable: bool) {
        if writable {
            self.deduplication.set_writer(true);
            self.lite.set_writer(true);
            *self.writable.write() = true;
        } else {
            *self.writable.write() = false;
            self.sequences.end_term();
            self.deduplication.set_writer(false);
            self.lite.set_writer(false);
            self.record_times.resigned();
        }
    }

    /// Stores all messages of a batch, or none. The caller wakes the queue waiters afterwards.
    pub(crate) fn append(&self, batch: &mut Batch) -> Result<Ticket, Refusal> {
        self.record_times.before_append(|| self.replicas.is_leading());
        // Changes of the tables enter the log before the messages that depend on them. Suppose that a send creates its
        // topic, and its message came first. A slave could confirm the message and be elected before it has the topic's
        // record, and the acknowledged message would be in a topic that the new master does not know.
        if self.meta.journal.has_pending() {
            self.record_changes(false)?;
        }
        self.put(batch)
    }

    /// As [`append`](Self::append), without recording the changes of the tables first.
    pub(super) fn put(&self, batch: &mut Batch) -> Result<Ticket, Refusal> {
        let ticket = self.deduplication.put(batch, |batch| match batch.has_lite {
            true => self.lite.put(batch, |batch| self.store_new(batch)),
            false => self.store_new(batch),
        })?;
        for topic in batch.duplicates.iter().filter_map(|duplicate| self.meta.topics.select(&duplicate.first.topic)) {
            topic.stats().duplicates.add(1, 1, 0);
        }
        Ok(ticket)
    }

    /// Appends the records that deduplication has left in the batch.
    ///
    /// The ticket covers the whole log, even if none is left. A retry can arrive while its first copy still waits for
    /// the disk or the slaves. If the retry were acknowledged at once, a power cut or a failover could then drop the
    /// only copy of an acknowledged message.
    fn store_new(&self, batch: &mut Batch) -> Result<Ticket, Refusal> {
        let began_ms = self.clock.now_ms();
        let writable = self.writable.read();
        // A batch may wait in a lane while the broker resigns, truncates the attempts that those of the batch follow,
        // and is elected again.
        if !*writable || batch.sequence_term.is_some_and(|term| term != self.sequences.term()) {
            return Err(self.read_only());
        }
        // A send that could not be confirmed is refused before it is stored, or each of its retries would leave a copy.
        if batch.puts.has_sends() {
            self.replicas.check_enough()?;
            self.acks.check_slaves()?;
        }
        if batch.records.is_empty() {
            return Ok(self.ticket(self.store.max_physical_offset()));
        }
        // A master that waits for its slaves still writes records of its own. By a clock that is ahead, those would
        // pass a wrong time on to all later messages.
        if self.replicas.are_too_few() && self.record_times.doubted_clock().is_some() {
            batch.records.keep_last_time();
        }
        let stored = match self.store.put(&mut batch.records) {
            Ok(stored) => stored,
            Err(error) => {
                self.replicas.fitness.write_failed(&error, batch.records.byte_len());
                return Err(self.store_refused(&error));
            }
        };
        // The ticket gets its term before the fence is released. Otherwise this thread could stall here while the
        // broker resigns, truncates these records as a slave, and is elected again. The ticket would get the new term,
        // the slaves would confirm other records at the same position, and a message that is gone would be
        // acknowledged.
        let ticket = self.ticket(stored.end);
        drop(writable);
        self.replicas.wake_links();
        if self.store_failed.load(Ordering::Relaxed) {
            self.store_failed.store(false, Ordering::Relaxed);
        }
        if stored.store_timestamp > began_ms {
            self.record_times.observe();
        }
        self.stats.stored(&batch.records);
        self.count_puts(batch, ticket, began_ms);
        Ok(ticket)
    }

    /// Counts a stored batch. A producer's put latency includes the flush, if its response waits for that.
    fn count_puts(&self, batch: &mut Batch, ticket: Ticket, began_ms: i64) {
        if !ticket.awaits_flush || !batch.puts.has_sends() {
            self.stats.count(&batch.puts, began_ms, |topic| self.meta.topics.contains(topic));
            return;
        }
        let (stats, meta) = (Arc::clone(&self.stats), Arc::clone(&self.meta));
        let puts = mem::take(&mut batch.puts);
        self.store.when_flushed(
            ticket.end,
            Box::new(move |flushed| {
                if flushed.is_ok() {
                    stats.count(&puts, began_ms, |topic| meta.topics.contains(topic));
                }
            }),
        );
    }

    /// Whether timers and schedules have to wait, because the time is in doubt.
    pub(crate) fn awaits_time(&self) -> bool {
        match self.record_times.doubted_clock().map(ClusterClock::trust) {
            None => false,
            // A master that is set up to work without slaves has only its own clock to go by.
            Some(Trust::Alone) => self.replicas.are_too_few(),
            Some(_) => true,
        }
    }

    /// The ticket for everything that was written before `end`.
    pub(crate) fn ticket(&self, end: i64) -> Ticket {
        Ticket {
            end,
            awaits_flush: self.meta.config().store.flush_disk_type == FlushDiskType::SyncFlush,
            awaits_slaves: self.replicas.awaited_term(),
            awaits_topic: TopicWait::None,
        }
    }

    /// Calls `then` when the ticket may be acknowledged, or when that has failed or timed out. `bytes` is the memory
    /// that it holds.
    ///
    /// The write waits for these in turn, each only if the ticket asks for it. The first three can time out.
    ///
    /// 1. The file with its new topic, or a restart would find a message without a topic.
    /// 2. The flush of the log.
    /// 3. The slaves, in the ticket's term.
    /// 4. The route of its new topic. The message is safe by then, so this wait has its own limit and never fails.
    pub(crate) fn acknowledge(&self, ticket: Ticket, bytes: usize, then: OnAck) {
        if ticket.is_ready() {
            return then(Ok(()));
        }
        // Each step owns the one that follows it, so they are built from the last to the first.
        let respond = self.acks.counted(bytes, then);
        let await_route: OnAck = match ticket.awaits_topic {
            TopicWait::None => Box::new(respond),
            TopicWait::Route | TopicWait::DiskAndRoute => self.meta.after_routes(respond),
        };
        let ack = self.acks.add(self.connection_clock.uptime(), await_route);

        let slaves = ticket.awaits_slaves.map(|term| (Arc::clone(&self.replicas), term));
        let await_slaves = move |on_disk: Result<(), Refusal>| match slaves {
            Some((replicas, term)) if on_disk.is_ok() => {
                replicas.complete_when_copied(term, ticket.end, ack.left_to_slaves());
            }
            _ => ack.complete(on_disk),
        };

        let store = Arc::clone(&self.store);
        let unavailable = |remark| Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark);
        let await_flush = move |topic_written: Result<(), Refusal>| {
            if let Err(cause) = topic_written {
                return await_slaves(Err(unavailable(format!("the topic is not on disk yet: {cause}"))));
            }
            if !ticket.awaits_flush {
                return await_slaves(Ok(()));
            }
            store.when_flushed(
                ticket.end,
                Box::new(move |flushed| await_slaves(flushed.map_err(|error| unavailable(error.to_string())))),
            );
        };

        if ticket.awaits_topic == TopicWait::DiskAndRoute {
            self.meta.topics.when_written(Box::new(await_flush));
        } else {
            await_flush(Ok(()));
        }
    }

    fn read_only(&self) -> Refusal {
        Refusal::not_master(format!("broker {} is read-only now", self.meta.config().broker_name))
    }

    /// The refusal for an attempt that is out of sequence. What its append would have been refused for comes first.
    pub(crate) fn out_of_sequence(&self) -> Refusal {
        if !*self.writable.read() {
            return self.read_only();
        }
        if let Err(refusal) = self.check_confirmable() {
            return refusal;
        }
        let remark = "this attempt would be stored out of order; send it again after the earlier ones";
        Refusal::new(response_code::SYSTEM_BUSY, remark).because(Cause::OutOfSequence)
    }

    /// The refusal for a failed put. The first of a series is also an event.
    pub(crate) fn store_refused(&self, error: &StoreError) -> Refusal {
        if matches!(error, StoreError::BatchTooLarge { .. }) {
            return self.message_illegal();
        }
        if let StoreError::TopicDeleted { topic } = error {
            // The client's retry then goes to the new queue.
            self.meta.topics.forget_queues(topic);
            return Refusal::new(response_code::SERVICE_NOT_AVAILABLE, error.to_string());
        }
        let mut cause = with_causes(error);
        if error.is_storage_full()
            && let Some(holder) = self.stats.holds.largest()
        {
            cause = format!("{cause}; {holder}");
        }
        // Apache's guess, where it is right.
        let guess = if error.is_storage_full() {
            "It may be caused by one of the following reasons: the broker's disk is full, messages are put to the slave, \
             message store has been shut down, etc. "
        } else {
            ""
        };
        let remark = format!("service not available now. {guess}[{cause}]");
        if !self.store_failed.swap(true, Ordering::Relaxed) {
            self.meta.config().events.emit(BrokerEvent::StoreFailed { cause });
        }
        Refusal::new(response_code::SERVICE_NOT_AVAILABLE, remark)
    }

    /// The refusal for a send whose queue cannot be created.
    pub(crate) fn queue_refused(&self, error: StoreError) -> Refusal {
        self.replicas.fitness.queue_failed(&error);
        crate::error::store_error(error)
    }

    /// MESSAGE_ILLEGAL with Apache's remark.
    pub(crate) fn message_illegal(&self) -> Refusal {
        let limit = self.store.limits().max_message_bytes();
        let remark = format!(
            "the message is illegal, maybe msg body or properties length not matched. msg body length limit {limit}B, msg \
             properties length limit 32KB."
        );
        Refusal::new(response_code::MESSAGE_ILLEGAL, remark)
    }

    pub(crate) fn put_refused(&self, error: PutError) -> Refusal {
        let mut refusal = self.message_illegal();
        refusal.remark = format!("{} ({error})", refusal.remark);
        refusal
    }
}
