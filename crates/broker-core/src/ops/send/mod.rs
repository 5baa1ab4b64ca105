//! Sending (`broker/processor/SendMessageProcessor.java`). A front end adds the sends of one socket read to a [`SendBatch`] and stores them
//! with one append.

pub mod back;
pub(super) mod check;
pub mod recall;
pub mod reply;
mod request;
mod retry_topic;
mod run;
mod schedule;
pub mod transaction;

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use rocketmq_codec::body::TopicFilterType;
use rocketmq_codec::message::{batch, properties, sys_flag};
use rocketmq_codec::{Refusal, response_code};
use rocketmq_store::{PutMessage, PutOutcome, QueueHandle};

use self::check::{check_lite, check_queue_id, check_started, concerns_lite, queue_of_sent, static_queue};
use self::recall::RecallHandle;
pub use self::request::{SendOptions, SendRequest};
use self::run::Run;
use crate::context::Core;
use crate::deduplication::marks::{Marker, mark_failed};
use crate::lanes::blocking::would_block;
use crate::message::batch::{Batch, Fate, make_fit};
use crate::message::duplicates::{Checks, RecordKeys};
pub use crate::message::duplicates::{Duplicate, FirstCopy};
use crate::message::parsed_properties::{BrokerProperties, PRIORITY, ParsedProperties, SentIds, SentProperties};
use crate::message::sender_properties::Setter;
use crate::meta::topic::{Topic, TopicWait};
use crate::names;
use crate::ops::quotas::sizes;
use crate::pipeline::sequences::Claims;
pub use crate::pipeline::sequences::Numbered;
use crate::pipeline::writer::Ticket;
use crate::services::firing_log::Firing;

/// A batch that has grown to this size should be stored before more is added.
const MAX_BATCH_BYTES: usize = 4 * 1024 * 1024;

/// Sends that are stored together. A connection keeps one and reuses its memory.
#[derive(Debug, Default)]
pub struct SendBatch {
    batch: Batch,
    requests: usize,
    /// The records of replies. They are appended apart from the sends, because no failure of the store refuses them.
    replies: Batch,
    /// From the first numbered send on.
    claims: Option<Claims>,
    /// Unique ids of the added sends.
    uniq_keys: String,
    /// That of the last send. It outlasts the batch.
    run: Option<Run>,
    /// The settings are read for the first send of a batch, and these stand for them.
    broker_properties: Option<Arc<BrokerProperties>>,
    /// Properties of the current message, as they are stored.
    properties: String,
    /// Round robin for sends that name no queue.
    next_queue: u32,
}

/// A send in a [`SendBatch`].
#[derive(Debug)]
pub struct AddedSend {
    queue_id: i32,
    recall_handle: Option<String>,
    no_wait: bool,
    awaits_topic: TopicWait,
    messages: Range<usize>,
    uniq_key: Range<usize>,
}

/// What the response to a stored send says about it, or about its first copy.
#[derive(Debug)]
pub struct Receipt<'a> {
    /// The queue of its first message.
    pub queue_id: i32,
    /// Its unique id.
    pub uniq_key: Option<&'a str>,
    /// Its recall handle, if it is a timer message.
    pub recall_handle: Option<Cow<'a, str>>,
}

impl AddedSend {
    /// How many messages it has.
    #[inline]
    pub fn message_count(&self) -> usize {
        self.messages.len()
    }

    /// Its own ticket, from that of the batch.
    #[inline]
    pub fn ticket(&self, batch: Ticket) -> Ticket {
        batch.of_request(self.no_wait, self.awaits_topic)
    }
}

impl SendBatch {
    /// A batch for the message of a firing, which begins with that record. `turn` chooses the message's queue.
    pub(super) fn after_firing(core: &Core, firing: &Firing, turn: u32) -> Result<Self, Refusal> {
        let mut batch = Batch::default();
        firing.add_to(&mut batch, &core.writer)?;
        Ok(Self { batch, next_queue: turn, ..Self::default() })
    }

    /// Checks and encodes a send.
    pub fn add(&mut self, core: &Core, request: &SendRequest<'_>) -> Result<AddedSend, Refusal> {
        let added = self.add_checked(core, request);
        if added.is_ok() {
            self.requests += 1;
        } else if self.batch.records.is_empty() {
            // Nobody stores and clears an empty batch, so the ids and checks of refused sends would pile up in it.
            self.clear();
        }
        added
    }

    #[inline]
    fn add_checked(&mut self, core: &Core, request: &SendRequest<'_>) -> Result<AddedSend, Refusal> {
        core.writer.acks.check_capacity()?;
        let broker_properties = match self.broker_properties.take() {
            Some(known) => known,
            None => check_started(core).map(|()| core.broker_properties.load_full())?,
        };
        let run = match self.run.take() {
            Some(run) if run.covers(core, request) => run,
            _ => Run::begin(core, request)?,
        };
        let added = self.add_to(core, request, &run.topic, &broker_properties);
        (self.run, self.broker_properties) = (Some(run), Some(broker_properties));
        added
    }

    /// All that is decided for each send of a run.
    #[inline]
    fn add_to(
        &mut self,
        core: &Core,
        request: &SendRequest<'_>,
        topic: &Topic,
        broker_properties: &BrokerProperties,
    ) -> Result<AddedSend, Refusal> {
        let queue_id = self.queue_for(core, request, topic)?;
        if request.body.is_empty() {
            return Err(core.writer.message_illegal());
        }
        let sender = Setter::of_send(request.topic, request.options.is_ordinary_user);
        let mut sent = broker_properties.edit(request.properties, sender, &mut self.properties);
        if request.options.is_batch {
            self.add_batch(core, request, &sent, (topic, queue_id), sender)
        } else {
            self.add_single(core, request, &mut sent, topic, queue_id)
        }
    }

    /// Whether it should be stored before more is added.
    pub fn is_full(&self) -> bool {
        self.batch.records.byte_len() > MAX_BATCH_BYTES
    }

    /// Stores all sends or none, and wakes the consumers that wait for them. After responding, the caller clears the batch.
    pub fn store(&mut self, core: &Core) -> Result<Ticket, Refusal> {
        let ticket = self.store_without_waking(core)?;
        wake_consumers(core, &mut Vec::new());
        Ok(ticket)
    }

    /// As [`store`](Self::store), for a caller that responds first and then calls [`wake_consumers`] once for all its batches.
    pub fn store_without_waking(&mut self, core: &Core) -> Result<Ticket, Refusal> {
        self.batch.sequence_term = self.claims.as_ref().and_then(Claims::term);
        let stored = core.writer.append(&mut self.batch);
        if stored.is_ok() {
            self.claims.iter_mut().for_each(Claims::commit);
        } else if !would_block(&stored) {
            self.claims = None;
            core.stats.refused(self.requests);
        }
        stored
    }

    /// Takes the sends out, for another thread to store them.
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self { next_queue: self.next_queue, ..Self::default() })
    }

    /// Where the messages of a stored send went.
    #[inline]
    pub fn outcomes(&self, send: &AddedSend) -> impl Iterator<Item = PutOutcome> {
        send.messages.clone().filter_map(|index| self.batch.outcome(index))
    }

    /// For each message of a stored send: its queue, and what stands for it if it is a duplicate.
    pub fn fates(&self, send: &AddedSend) -> impl Iterator<Item = (i32, Option<&Duplicate>)> {
        send.messages.clone().map(|index| match self.batch.fate(index) {
            Fate::Kept(_) => (send.queue_id, None),
            Fate::Duplicate(duplicate) => (duplicate.first.queue_id, Some(duplicate)),
        })
    }

    /// Whether any message of any send was a duplicate.
    #[inline]
    pub fn has_duplicates(&self) -> bool {
        !self.batch.duplicates.is_empty()
    }

    /// The receipt of a stored send.
    #[inline]
    pub fn receipt<'a>(&'a self, core: &Core, send: &'a AddedSend) -> Receipt<'a> {
        let uniq_key = self.uniq_keys.get(send.uniq_key.clone()).filter(|key| !key.is_empty());
        let Fate::Duplicate(Duplicate { first, .. }) = self.batch.fate(send.messages.start) else {
            let recall_handle = send.recall_handle.as_deref().map(Cow::Borrowed);
            return Receipt { queue_id: send.queue_id, uniq_key, recall_handle };
        };
        Receipt {
            queue_id: first.queue_id,
            uniq_key: if send.messages.len() == 1 { first.unique_id() } else { uniq_key },
            recall_handle: RecallHandle::text_for(&core.meta.config().broker_name, &first.properties).map(Cow::Owned),
        }
    }

    /// Forgets the sends.
    pub fn clear(&mut self) {
        debug_assert!(self.claims.as_ref().and_then(Claims::term).is_none(), "storing a batch ends its claims");
        self.batch.clear();
        self.uniq_keys.clear();
        self.broker_properties = None;
        self.requests = 0;
    }

    /// The queue that a send asks for, if it may be sent there.
    #[inline]
    fn queue_for(&mut self, core: &Core, request: &SendRequest<'_>, topic: &Topic) -> Result<i32, Refusal> {
        check_queue_id(request, topic)?;
        if let Some(share) = topic.static_share(&core.meta) {
            self.next_queue = self.next_queue.wrapping_add(1);
            return static_queue(core, request, share, self.next_queue);
        }
        if request.queue_id >= 0 {
            return Ok(request.queue_id);
        }
        if let Some(lowest) = topic.lowest_queue(&core.meta.config()) {
            return Ok(lowest);
        }
        self.next_queue = self.next_queue.wrapping_add(1);
        let queues = topic.config().write_queue_nums;
        if queues <= 0 {
            return Err(Refusal::system_error("the topic has no queue to write to"));
        }
        Ok((self.next_queue % queues.cast_unsigned()).cast_signed())
    }

    /// `SendMessageProcessor#sendMessage`. Each step may refuse the message, so their order decides which error a
    /// client gets.
    fn add_single(
        &mut self,
        core: &Core,
        request: &SendRequest<'_>,
        sent: &mut SentProperties<'_>,
        topic: &Topic,
        mut queue_id: i32,
    ) -> Result<AddedSend, Refusal> {
        let parsed = &mut sent.parsed;
        if sent.names_schedule
            && let Some(schedule) = schedule::properties_for(core, request, request.properties, request.body)?
        {
            self.properties.push_str(&schedule);
        }

        let mut dead_letters = None;
        if request.topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX) {
            dead_letters = retry_topic::prepare(core, request, topic, parsed, &mut self.properties)?;
        }
        if dead_letters.is_some() {
            queue_id = 0;
        }
        let topic = dead_letters.as_deref().unwrap_or(topic);

        if parsed.is_lite || topic.is_lite() {
            check_lite(core, topic, &mut self.properties)?;
            self.batch.has_lite |= topic.is_lite();
        }
        self.apply_start_time(request, topic, parsed)?;
        if let Some(priority) = parsed.priority {
            if parsed.is_ordered || topic.static_share(&core.meta).is_some() {
                properties::remove(&mut self.properties, PRIORITY);
            } else {
                queue_id = priority.min(topic.config().write_queue_nums - 1);
            }
        }
        let uniq_key = self.keep_uniq_key(core, sent.for_store.unique_key);
        let keys = self.mark_for_deduplication(core, request, topic, sent)?;
        let index = self.push_single(core, request, sent, topic, queue_id)?;
        if self.batch.keys.len() == index {
            self.batch.keys.extend(keys);
        }
        let parsed = &sent.parsed;
        if parsed.is_half && request.options.skips_committed {
            self.batch.checks.skippable_halves.push(index);
        }

        let recall_handle = if parsed.is_timer {
            RecallHandle::text_for(&core.meta.config().broker_name, &self.properties)
        } else {
            None
        };
        Ok(AddedSend {
            queue_id,
            recall_handle,
            no_wait: parsed.no_wait,
            awaits_topic: core.meta.topics.wait_of(topic),
            messages: index..index + 1,
            uniq_key,
        })
    }

    /// Makes a timer of a message with `__STARTDELIVERTIME`, if its topic allows that and it is none yet.
    fn apply_start_time(
        &mut self,
        request: &SendRequest<'_>,
        topic: &Topic,
        parsed: &mut ParsedProperties,
    ) -> Result<(), Refusal> {
        if parsed.is_timer {
            return Ok(());
        }
        let Some(time_ms) = topic.start_time(request.properties) else { return Ok(()) };
        if time_ms.parse::<i64>().is_err() {
            let remark = "__STARTDELIVERTIME must be a time in milliseconds since the epoch";
            return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, remark));
        }
        properties::set(&mut self.properties, properties::name::TIMER_DELIVER_MS, time_ms);
        parsed.is_timer = true;
        Ok(())
    }

    /// Copies the message's unique id for its response, generating one if it is missing. Returns its range in
    /// `uniq_keys`.
    fn keep_uniq_key(&mut self, core: &Core, sent: Option<&str>) -> Range<usize> {
        let start = self.uniq_keys.len();
        if let Some(id) = sent {
            self.uniq_keys.push_str(id);
        } else {
            let id = core.unique_ids.next(core.clock.now_ms());
            properties::append(&mut self.properties, properties::name::UNIQ_KEY, &id);
            self.uniq_keys.push_str(&id);
        }
        start..self.uniq_keys.len()
    }

    /// Adds the properties by which a duplicate of the message is recognized, and notes what the append has to look up.
    /// Returns the keys of its record, if they are known without reading that.
    fn mark_for_deduplication(
        &mut self,
        core: &Core,
        request: &SendRequest<'_>,
        topic: &Topic,
        sent: &SentProperties<'_>,
    ) -> Result<Option<RecordKeys>, Refusal> {
        let options = &request.options;
        if let Some(marker) = marker(core, topic, request, sent.parsed.is_half, sent.ids) {
            let stamp = marker.mark(request.properties, options.flag, request.body, &mut self.properties)?;
            add_checks(core, &mut self.batch.checks, request, stamp.is_some())?;
            let known = stamp.zip(sent.for_store.unique_key);
            return Ok(
                known.and_then(|(stamp, unique)| marker.keys(stamp, topic.name(), request.born_timestamp, unique))
            );
        }
        if options.copy_id.is_some() && names::holds_failed_messages(request.topic) {
            let retried_ms = options.retry_age_ms.is_some().then(|| core.clock.now_ms());
            let is_marked = mark_failed(&mut self.properties, options.copy_id, retried_ms);
            if is_marked {
                add_checks(core, &mut self.batch.checks, request, false)?;
            }
        }
        Ok(None)
    }

    /// Encodes the message for its queue, or for the one in which it waits for its time or its commit. Returns its
    /// index in the batch.
    fn push_single(
        &mut self,
        core: &Core,
        request: &SendRequest<'_>,
        SentProperties { parsed, for_store, .. }: &SentProperties<'_>,
        topic: &Topic,
        queue_id: i32,
    ) -> Result<usize, Refusal> {
        let properties = &mut self.properties;
        let waits_in = queue_of_sent(core, parsed, request, topic.name(), queue_id, properties)?;
        if waits_in.is_some() {
            sizes::check_waiting(core, topic.name())?;
        }
        if request.options.retry_age_ms.is_some() {
            // The first attempt had no mark of a retry, and may be stored. The mark must not get this one refused as
            // too long.
            make_fit(properties);
        }
        let queue = match waits_in {
            Some((waiting_topic, waiting_id)) => core.store.queue(waiting_topic, waiting_id).map(Cow::Owned),
            None => topic.queue(&core.store, queue_id),
        };
        let queue = match queue {
            Ok(ref queue) => &**queue,
            Err(error) => return Err(core.writer.queue_refused(error)),
        };
        let message = PutMessage { properties, ..message_to(core, queue, request, topic) };
        let bytes_before = self.batch.records.byte_len();
        // Of what the store acts on, the broker only adds a missing unique key and removes the place in a lite topic.
        let pushed = if for_store.unique_key.is_some() && for_store.light_queues.is_none() {
            self.batch.records.push_parsed(&core.store, &message, *for_store)
        } else {
            self.batch.records.push(&core.store, &message)
        };
        let index = pushed.map_err(|error| core.writer.put_refused(error))?;
        self.check_sequence(core, request).inspect_err(|_| self.batch.records.truncate(index))?;
        if waits_in.is_some() {
            sizes::charge_waiting(core, topic.name(), request.body.len() + self.properties.len());
        }

        let bytes = self.batch.records.byte_len() - bytes_before;
        let waiting_topic = waits_in.and_then(|(name, _)| core.meta.topics.select(name));
        let is_half = matches!(waits_in, Some((names::TRANS_HALF_TOPIC, _)));
        self.batch.puts.add(waiting_topic.as_deref().unwrap_or(topic).stats(), queue, 1, bytes);
        self.batch.puts.sent_to(topic.name(), queue_id, is_half);
        Ok(index)
    }

    /// The last check of a send. After any later one, a refused number would count. And a client learns of all its bad
    /// messages in one round, although those behind the first are out of sequence too.
    #[inline]
    fn check_sequence(&mut self, core: &Core, request: &SendRequest<'_>) -> Result<(), Refusal> {
        let Some(numbered) = request.options.numbered else { return Ok(()) };
        let claims = self.claims.get_or_insert_with(|| Claims::new(&core.writer.sequences));
        if claims.accept(numbered, request.topic, request.queue_id) {
            Ok(())
        } else {
            Err(core.writer.out_of_sequence())
        }
    }

    /// `SendMessageProcessor#sendBatchMessage`: the broker adds no properties to its messages.
    fn add_batch(
        &mut self,
        core: &Core,
        request: &SendRequest<'_>,
        SentProperties { parsed, for_store, .. }: &SentProperties<'_>,
        (topic, queue_id): (&Topic, i32),
        sender: Setter,
    ) -> Result<AddedSend, Refusal> {
        if topic.name().len() > 127 {
            let remark = format!("message topic length too long {}", topic.name().len());
            return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, remark));
        }
        if topic.name().starts_with(names::RETRY_GROUP_TOPIC_PREFIX) {
            let remark = format!("batch request does not support retry group {}", topic.name());
            return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, remark));
        }
        if request.body.len() > core.store.limits().max_message_bytes() {
            return Err(core.writer.message_illegal());
        }
        let uniq_key_start = self.uniq_keys.len();
        if let Some(id) = for_store.unique_key {
            self.uniq_keys.push_str(id);
        }
        let uniq_key = uniq_key_start..self.uniq_keys.len();
        let is_illegal = parsed.delay_level > 0 || parsed.is_timer || parsed.has_inner_num || parsed.is_half;
        if is_illegal || request.options.sys_flag & sys_flag::TRANSACTION_ROLLBACK != 0 {
            return Err(core.writer.message_illegal());
        }
        self.batch.has_lite |= topic.is_lite();
        let queue = topic.queue(&core.store, queue_id).map_err(|error| core.writer.queue_refused(error))?;
        let first = self.batch.records.len();
        let bytes_before = self.batch.records.byte_len();
        let pushed = self.push_elements(core, request, topic, &queue, sender);
        if let Err(refusal) = pushed.and_then(|()| self.check_sequence(core, request)) {
            // The other sends of this batch are still stored, and must not take a part of the refused one along.
            self.batch.records.truncate(first);
            debug_assert_eq!(self.batch.records.byte_len(), bytes_before, "a refused send leaves no record behind");
            return Err(refusal);
        }
        let messages = first..self.batch.records.len();
        self.batch.puts.add(topic.stats(), &queue, messages.len(), self.batch.records.byte_len() - bytes_before);
        self.batch.puts.sent_to(topic.name(), queue_id, false);
        Ok(AddedSend {
            queue_id,
            recall_handle: None,
            no_wait: parsed.no_wait,
            awaits_topic: core.meta.topics.wait_of(topic),
            messages,
            uniq_key,
        })
    }

    /// Checks and encodes the messages in the body of a batch request, up to the first that is refused.
    fn push_elements(
        &mut self,
        core: &Core,
        request: &SendRequest<'_>,
        topic: &Topic,
        queue: &QueueHandle,
        sender: Setter,
    ) -> Result<(), Refusal> {
        let common = message_to(core, queue, request, topic);
        for (index, element) in batch::iter(request.body).enumerate() {
            let element = element.map_err(|_malformed| core.writer.message_illegal())?;
            let mut properties = sender.permitted(&element.properties);
            if let Some(added) = schedule::properties_for(core, request, &element.properties, element.body)? {
                for (name, value) in properties::iter(&added) {
                    properties::set(properties.to_mut(), name, value);
                }
            }
            if topic.start_time(&properties).is_some() {
                return Err(Refusal::new(response_code::MESSAGE_ILLEGAL, "a batch cannot have __STARTDELIVERTIME"));
            }
            if concerns_lite(topic, &properties) {
                check_lite(core, topic, properties.to_mut())?;
            }
            if let Some(marker) = marker(core, topic, request, false, SentIds::of(&element.properties)) {
                let stamp = marker.mark(&element.properties, element.flag, element.body, properties.to_mut())?;
                add_checks(core, &mut self.batch.checks, request, stamp.is_some())?;
            }
            let message = PutMessage { flag: element.flag, body: element.body, properties: &properties, ..common };
            let pushed = if index == 0 {
                self.batch.records.push(&core.store, &message)
            } else {
                self.batch.records.push_joined(&core.store, &message)
            };
            pushed.map_err(|error| core.writer.put_refused(error))?;
        }
        Ok(())
    }
}

/// Serves the held pulls and pops for which messages have arrived. `buffer` is reused for their records.
pub fn wake_consumers(core: &Core, buffer: &mut Vec<u8>) {
    core.waiters.wake_arrived(buffer);
}

/// Reads a part of the log that a retry has to be compared with. The retry is to be added once this returns true; until then, others
/// should get their turn between the calls.
pub fn prepare_retry(core: &Core, age_ms: u64) -> Result<bool, Refusal> {
    core.writer.deduplication.prepare_retry(age_ms)
}

/// `None` for a message that deduplication leaves alone. Failed messages are sent again on purpose.
#[inline]
fn marker<'a>(
    core: &Core,
    topic: &Topic,
    request: &SendRequest<'_>,
    is_half: bool,
    ids: SentIds<'a>,
) -> Option<Marker<'a>> {
    let policy = topic.deduplication();
    let is_retry = request.options.retry_age_ms.is_some();
    let is_concerned = is_retry || policy.covers_retries || ids.is_marked();
    if !is_concerned || names::holds_failed_messages(request.topic) {
        return None;
    }
    Some(Marker { policy, now_ms: core.clock.now_ms(), is_half, is_retry, ids })
}

/// Adds to the `checks` of a batch those that one more marked message needs.
fn add_checks(core: &Core, checks: &mut Checks, request: &SendRequest<'_>, has_stamp: bool) -> Result<(), Refusal> {
    if has_stamp {
        // The append checks this too, but there the other sends of the batch would fail with this one.
        core.writer.deduplication.check_ready()?;
    }
    checks.has_stamps |= has_stamp;
    checks.retry_age_ms = checks.retry_age_ms.max(request.options.retry_age_ms);
    Ok(())
}

/// Builds a message, without properties, from a send.
#[inline]
fn message_to<'q>(
    core: &Core,
    queue: &'q QueueHandle,
    SendRequest { options, body, born_timestamp, peer, .. }: &SendRequest<'q>,
    topic: &Topic,
) -> PutMessage<'q> {
    PutMessage {
        queue,
        flag: options.flag,
        // Half messages are identified by their topic (`TransactionalMessageBridge#parseHalfMessageInner`).
        sys_flag: with_multi_tags(sys_flag::with_transaction_type(options.sys_flag, 0), topic),
        born_timestamp: *born_timestamp,
        born_host: (*peer).into(),
        store_host: core.meta.advertised().store_host,
        reconsume_times: options.reconsume_times,
        prepared_transaction_offset: 0,
        body,
        properties: "",
    }
}

fn with_multi_tags(flags: i32, topic: &Topic) -> i32 {
    match topic.config().topic_filter_type {
        Some(TopicFilterType::MultiTag) => flags | sys_flag::MULTI_TAGS,
        _ => flags,
    }
}
