//! Popped messages that are not acknowledged yet (`PopBufferMergeService.java`, `PopReviveService.java`).
//!
//! The revive topic is the source of truth: a pop appends a checkpoint to it, and an acknowledgement or a revival
//! appends an ack. Memory holds the checkpoints that are still open, and is rebuilt from the topic whenever the broker
//! becomes writable.
//!
//! Apache's broker sends the same records through the timer wheel, which writes each twice and makes revivals late. It
//! can still read ours, and those that it left in the wheel are merged here when they come out. See also
//! [`carry::hand_over`].

mod carry;
mod change;
mod in_flight;
mod record;
mod replay;
mod revival;
mod revive;
mod revive_log;
mod skip;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use rocketmq_codec::message::ReceiptHandle;
use rocketmq_codec::{Refusal, response_code};
use rocketmq_env::Unparker;
use rocketmq_store::StoreError;

use super::deletion_fence::DeletionFence;
use super::gaps::Gaps;
use crate::clients::channel::ClientChannel;
use crate::clients::renewer::Renewer;
use crate::derived::DerivedState;
use crate::group::readers::Readers;
use crate::limits;
use crate::pipeline::delivery::Delivery;
use crate::pipeline::writer::{Ticket, Writer};
use crate::services::runner::Attempt;
pub(crate) use change::Redelivery;
pub(crate) use in_flight::SourceName;
use in_flight::{InFlight, PopCheckpoint};
pub(crate) use replay::replay_pops_before;
pub(crate) use revive::Reviver;
use revive_log::{Records, ReviveLog};

/// How many checkpoints a deletion or a reset closes before it lets other pops have the lock.
const CLOSED_AT_ONCE: usize = 16 * 1024;

/// A popped message that is not acknowledged.
pub(crate) struct OpenMessage {
    /// A consumer works on it.
    pub(crate) is_held: bool,
    pub(crate) is_suspended: bool,
    /// Until its revival.
    pub(crate) left_ms: i64,
    pub(crate) failure: Option<String>,
}

/// Messages that a pop took from one queue.
pub(crate) struct Taken<'a> {
    pub(crate) source: SourceName,
    /// Ascending; from 1 to 32.
    pub(crate) offsets: &'a [i64],
    /// Where the group continues in the queue.
    pub(crate) next_offset: i64,
}

/// The handle fields of a new checkpoint, and the ticket of its write.
pub(crate) struct Receipt {
    pub(crate) pop_time: i64,
    /// Counted from the pop time.
    pub(crate) invisible_time: i64,
    pub(crate) revive_queue_id: i32,
    pub(crate) ticket: Ticket,
}

/// The open checkpoints of all groups.
pub(crate) struct Checkpoints {
    writer: Arc<Writer>,
    gaps: Arc<Gaps>,
    deletion_fence: Arc<DeletionFence>,
    /// `None` unless the broker is writable. Held over each append, so that memory changes in the order of the log.
    state: Mutex<Option<State>>,
}

struct State {
    in_flight: InFlight,
    log: ReviveLog,
    /// When it was loaded, in milliseconds since the epoch. Apache's broker may have popped what is older.
    loaded_ms: i64,
    /// No checkpoint that a deletion has discarded had a later pop time.
    discarded_to_ms: i64,
    /// By queue, the offset before which a reset has ended all messages in flight.
    skipped_to: HashMap<SourceName, i64>,
    reviver: Unparker,
    /// The uptime in milliseconds at which the reviver wakes by itself.
    reviver_wakes_ms: i64,
    /// A replayed checkpoint is due, but the timer service has not come that far.
    awaits_timers: bool,
}

impl State {
    fn insert(&mut self, revive_queue: usize, checkpoint: PopCheckpoint) {
        if checkpoint.due_ms < self.reviver_wakes_ms {
            self.reviver_wakes_ms = checkpoint.due_ms;
            self.reviver.unpark();
        }
        self.in_flight.insert(self.log.place(revive_queue), checkpoint);
    }

    /// The first pop time from `earliest` on that makes the checkpoints distinct from all open ones.
    fn unused_pop_time<'a>(&self, earliest: i64, starts: impl Iterator<Item = (&'a SourceName, i64)> + Clone) -> i64 {
        let is_used = |time| starts.clone().any(|(source, start)| self.in_flight.find(source, start, time).is_some());
        (earliest..=i64::MAX).find(|time| !is_used(*time)).unwrap_or(earliest)
    }

    fn is_open(&self, source: &SourceName, handle: &ReceiptHandle<'_>) -> bool {
        let open = self.in_flight.find(source, handle.start_offset, handle.pop_time);
        open.is_some_and(|(_, open)| open.pending_among(std::iter::once(handle.queue_offset)) != 0)
    }

    fn check_room(&self) -> Result<(), Refusal> {
        if self.in_flight.len() < limits::MAX_OPEN_CHECKPOINTS {
            return Ok(());
        }
        let remark = format!(
            "{} pops are unacknowledged, which is this broker's limit; acknowledge messages or shorten their invisible time",
            limits::MAX_OPEN_CHECKPOINTS
        );
        Err(Refusal::new(response_code::POLLING_FULL, remark))
    }
}

impl Checkpoints {
    pub(crate) fn new(writer: Arc<Writer>, gaps: Arc<Gaps>, deletion_fence: Arc<DeletionFence>) -> Self {
        Self { writer, gaps, deletion_fence, state: Mutex::default() }
    }

    /// Rebuilds the open checkpoints from the revive topic, unless that is done. Blocks.
    pub(crate) fn load(&self, reviver: &Unparker) -> Attempt {
        if self.state.lock().is_none() {
            let (mut log, mut in_flight) = (ReviveLog::open(&self.writer)?, InFlight::default());
            replay::read_log(&self.writer, &mut log, &mut in_flight, replay::Scope::Everything)?;
            let (loaded_ms, reviver) = (self.writer.clock.now_ms(), reviver.clone());
            *self.state.lock() = Some(State {
                in_flight,
                log,
                loaded_ms,
                discarded_to_ms: loaded_ms,
                skipped_to: HashMap::new(),
                reviver,
                reviver_wakes_ms: 0,
                awaits_timers: false,
            });
        }
        Ok(())
    }

    /// Frees the memory and refuses pops from now on. The reviver has stopped.
    pub(crate) fn unload(&self) {
        if let Some(state) = self.state.lock().take() {
            state.log.save_progress(&self.writer, &state.in_flight);
        }
    }

    fn lock(&self) -> Result<MappedMutexGuard<'_, State>, Refusal> {
        MutexGuard::try_map(self.state.lock(), Option::as_mut).map_err(|_unloaded| {
            let remark =
                format!("broker {} is read-only now, and POP needs to write", self.writer.meta.config().broker_name);
            Refusal::not_master(remark)
        })
    }

    /// Refuses unless this broker serves POP now.
    pub(crate) fn check_loaded(&self) -> Result<(), Refusal> {
        self.lock().map(drop)
    }

    /// Stores a checkpoint for each queue, and only then moves the group's offsets.
    pub(crate) fn add(
        &self,
        taken: &[Taken<'_>],
        invisible_time: i64,
        renewed_by: Option<&Arc<dyn ClientChannel>>,
    ) -> Result<Receipt, Refusal> {
        let (writer, mut state) = (&*self.writer, self.lock()?);
        state.check_room()?;
        // A deletion takes this lock after its name has left the table, so it discards all that has passed here.
        for Taken { source, .. } in taken {
            check_exists(writer, source)?;
        }
        let starts = taken.iter().map(|taken| (&taken.source, taken.offsets[0]));
        let pop_time = state.unused_pop_time(writer.clock.now_ms(), starts);
        let (revive_queue, due_ms) =
            (state.log.revive_queue_for(invisible_time), uptime_ms(writer).saturating_add(invisible_time));
        let (mut records, mut added) = (Records::new(writer), Vec::with_capacity(taken.len()));
        for Taken { source, offsets, next_offset } in taken {
            let checkpoint = PopCheckpoint::new(state.in_flight.source(source), offsets, pop_time, due_ms)
                .renewed_by(self.renewer(renewed_by), invisible_time);
            records.checkpoint(&state.log, revive_queue, &checkpoint, invisible_time, Some(*next_offset))?;
            added.push(checkpoint);
        }
        let stored = records.store()?;
        added.into_iter().for_each(|checkpoint| state.insert(revive_queue, checkpoint));
        state.log.skip(&stored);
        for Taken { source, next_offset, .. } in taken {
            writer.meta.offsets.commit(&source.group, &source.topic, source.queue_id, *next_offset);
        }
        state.log.mark_offsets_moved(writer, revive_queue, &stored);
        Ok(Receipt {
            pop_time,
            invisible_time,
            revive_queue_id: state.log.queue_id(revive_queue),
            ticket: stored.ticket,
        })
    }

    /// Stores the copies of a group's messages before `next_offset`, and moves its offset there. A record in the same
    /// append has the offset, so that the messages are not copied again after a crash or a failover.
    pub(crate) fn store_move<'w>(
        &'w self,
        copies: Delivery<'w>,
        source: &SourceName,
        next_offset: i64,
    ) -> Result<(), Refusal> {
        let (writer, mut state) = (&*self.writer, self.lock()?);
        let (mut records, revive_queue) = (Records::after(writer, copies), state.log.revive_queue_for(0));
        records.moved(&state.log, revive_queue, source, next_offset)?;
        let stored = records.store()?;
        state.log.skip(&stored);
        writer.meta.offsets.commit(&source.group, &source.topic, source.queue_id, next_offset);
        state.log.mark_offsets_moved(writer, revive_queue, &stored);
        Ok(())
    }

    fn renewer(&self, channel: Option<&Arc<dyn ClientChannel>>) -> Option<Renewer> {
        channel.map(|channel| Renewer::new(&**channel, &*self.writer.connection_clock))
    }

    /// Whether the message of a handle is still in flight under it.
    pub(crate) fn is_open(&self, source: &SourceName, handle: &ReceiptHandle<'_>) -> bool {
        self.lock().is_ok_and(|state| state.is_open(source, handle))
    }

    /// Ends messages. Consecutive handles of one checkpoint share a record; those of no open checkpoint are ignored.
    /// `too_late` gets the index of each whose invisible time has passed and whose message has left flight.
    pub(crate) fn ack(
        &self,
        acks: &[(SourceName, ReceiptHandle<'_>)],
        mut too_late: impl FnMut(usize),
    ) -> Result<Ticket, Refusal> {
        let mut state = self.lock()?;
        // Under the same lock as the write, or a revival could come between this answer and the ack.
        let now_ms = self.writer.clock.now_ms();
        for (index, (source, handle)) in acks.iter().enumerate() {
            if handle.visible_at() <= now_ms && !state.is_open(source, handle) {
                too_late(index);
            }
        }
        self.store_with_acks(&mut state, Records::new(&self.writer), acks, None)
    }

    /// Refuses a handle that may be from before the deletion of its topic. Its offset would name a message of the new
    /// topic. If it has only expired, its message was delivered again, so the refusal loses nothing.
    pub(crate) fn check_not_discarded(
        &self,
        source: &SourceName,
        handle: &ReceiptHandle<'_>,
        is_repeatable: bool,
    ) -> Result<(), Refusal> {
        let state = self.lock()?;
        let is_open =
            state.is_open(source, handle) || is_repeatable && state.is_open(source, &change::successor(handle));
        let is_gone = handle.pop_time <= state.discarded_to_ms && !is_open;
        if !is_gone || !self.writer.store.was_ever_deleted(&source.topic) {
            return Ok(());
        }
        let remark =
            format!("topic {} was deleted and created again, and this message is no longer in flight", source.topic);
        Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark))
    }

    fn store_with_acks(
        &self,
        state: &mut State,
        mut records: Records<'_>,
        acks: &[(SourceName, ReceiptHandle<'_>)],
        added: Option<(usize, PopCheckpoint)>,
    ) -> Result<Ticket, Refusal> {
        let mut ended = Vec::new();
        let same_checkpoint = |(a, first): &(SourceName, ReceiptHandle<'_>),
                               (b, second): &(SourceName, ReceiptHandle<'_>)| {
            (first.start_offset, first.pop_time, a) == (second.start_offset, second.pop_time, b)
        };
        for run in acks.chunk_by(same_checkpoint) {
            let (source, handle) = &run[0];
            match state.in_flight.find(source, handle.start_offset, handle.pop_time) {
                Some((revive_queue, checkpoint)) => {
                    let bits = checkpoint.pending_among(run.iter().map(|(_, handle)| handle.queue_offset));
                    records.ack(&state.log, revive_queue, checkpoint, bits)?;
                    ended.push((source, handle, bits));
                }
                None if handle.pop_time <= state.loaded_ms && replay::has_timers(&self.writer) => {
                    run.iter().try_for_each(|(_, handle)| records.timed_ack(&state.log, source, handle))?;
                }
                None => {}
            }
        }
        let stored = records.store()?;
        if let Some((revive_queue, checkpoint)) = added {
            // As in a replay, a checkpoint replaces the one that has its key.
            state.in_flight.end(&checkpoint.source.name, checkpoint.start_offset, checkpoint.pop_time, u32::MAX);
            state.insert(revive_queue, checkpoint);
        }
        for (source, handle, bits) in ended {
            state.in_flight.end(source, handle.start_offset, handle.pop_time, bits);
        }
        state.log.skip(&stored);
        Ok(stored.ticket)
    }

    /// Closes checkpoints permanently. Memory forgets them even if the write fails: a restart then redelivers their
    /// messages.
    fn close(&self, state: &mut State, checkpoints: &[PopCheckpoint]) -> Result<Ticket, Refusal> {
        let (mut records, mut outcome) = (Records::new(&self.writer), Ok(()));
        for PopCheckpoint { source, start_offset, pop_time, .. } in checkpoints {
            if let Some((revive_queue, open)) = state.in_flight.find(&source.name, *start_offset, *pop_time) {
                outcome = outcome.and(records.ack(&state.log, revive_queue, open, open.pending));
                state.in_flight.end(&source.name, *start_offset, *pop_time, u32::MAX);
            }
        }
        let stored = outcome.and(records.store())?;
        state.log.skip(&stored);
        Ok(stored.ticket)
    }

    /// Ends the messages in flight of a deleted topic or group.
    pub(crate) fn discard(&self, is_deleted: impl Fn(&SourceName) -> bool) {
        while let Ok(mut state) = self.lock() {
            let selected = state.in_flight.iter().filter(|checkpoint| is_deleted(&checkpoint.source.name));
            let checkpoints: Vec<_> = selected.take(CLOSED_AT_ONCE).cloned().collect();
            if checkpoints.is_empty() {
                state.in_flight.forget_unused_sources();
                state.skipped_to.retain(|source, _| !is_deleted(source));
                return;
            }
            let pop_times = checkpoints.iter().map(|checkpoint| checkpoint.pop_time);
            state.discarded_to_ms = pop_times.fold(state.discarded_to_ms, i64::max);
            if let Err(refusal) = self.close(&mut state, &checkpoints) {
                tracing::warn!(cause = refusal.remark, "a restart may redeliver popped messages of a deleted group");
            }
        }
    }

    /// How many messages a group has popped from a queue and not acknowledged. Orderly pops are not counted.
    pub(crate) fn in_flight(&self, group: &str, topic: &str, queue_id: i32) -> Result<i64, Refusal> {
        Ok(self.lock()?.in_flight.count(&SourceName::new(group, topic, queue_id)))
    }

    /// How many of those messages its consumers hold.
    pub(crate) fn held_in(&self, source: &SourceName) -> Result<i64, Refusal> {
        let state = self.lock()?;
        if state.in_flight.count(source) == 0 {
            return Ok(0);
        }
        let held = state.in_flight.iter().filter(|open| open.source.name == *source && open.is_held());
        Ok(held.map(|open| i64::from(open.pending.count_ones())).sum())
    }

    /// The offsets of the messages in flight, unordered.
    pub(crate) fn offsets_in_flight(&self, source: &SourceName) -> Vec<i64> {
        let Some(state) = self.lock().ok().filter(|state| state.in_flight.count(source) > 0) else { return Vec::new() };
        state
            .in_flight
            .iter()
            .filter(|open| open.source.name == *source)
            .flat_map(|open| open.offsets(open.pending))
            .collect()
    }

    /// How many messages the consumers of a group hold: those in flight that have neither failed nor been handed back.
    pub(crate) fn held_by(&self, group: &str) -> usize {
        self.lock().map_or(0, |state| state.in_flight.held_by(group).try_into().unwrap_or_default())
    }

    /// The message at an offset, if it is in flight. Orderly pops are not known here.
    pub(crate) fn open_message(&self, source: &SourceName, offset: i64) -> Result<Option<OpenMessage>, Refusal> {
        Ok(self.lock()?.in_flight.with_message(source, offset).map(|open| OpenMessage {
            is_held: open.is_held(),
            is_suspended: open.is_suspended(),
            left_ms: open.due_ms.saturating_sub(uptime_ms(&self.writer)),
            failure: open.failure().map(Into::into),
        }))
    }

    /// Lowers the offsets of readers to their first messages that were popped and are not acknowledged. Returns whether
    /// it could, because only a master that serves pops knows those.
    pub(crate) fn lower_to_open(&self, readers: &mut Readers) -> bool {
        let Ok(state) = self.lock() else { return false };
        for checkpoint in state.in_flight.iter() {
            let SourceName { group, topic, queue_id } = &checkpoint.source.name;
            let reader = readers.get_mut(&**group).and_then(|topics| topics.get_mut(&**topic));
            if let Some(offset) = reader.and_then(|reader| reader.offsets.get_mut(queue_id)) {
                *offset = checkpoint.offsets(checkpoint.pending).fold(*offset, i64::min);
            }
        }
        true
    }

    /// Called after each round of the timer service, which may have delivered records of Apache's broker.
    pub(crate) fn timers_advanced(&self) {
        if let Ok(state) = self.lock()
            && (state.awaits_timers || state.log.has_unread(&self.writer.store))
        {
            state.reviver.unpark();
        }
    }
}

impl DerivedState for Checkpoints {
    /// Each pop and ack is in the log. But Apache's broker may open the directory of a single broker, and revive late.
    /// Pops are refused from then on, because the hand-over may move offsets back.
    fn pass_on(&self, writer: &Writer) -> Attempt {
        if !writer.meta.config().replication.is_enabled()
            && let Some(state) = self.state.lock().take()
        {
            carry::hand_over(writer, state)?;
        }
        Ok(())
    }

    /// Whether an open checkpoint, or one of its messages, lies before this position of the commit log.
    fn needs_log_before(&self, Writer { store, replicas, .. }: &Writer, position: i64) -> Result<bool, StoreError> {
        let Ok(state) = self.lock() else {
            // A master carries checkpoints forward before it deletes a file.
            let is_gone_at_master = !replicas.is_leading() && position <= replicas.upstream.lock().log_start;
            return Ok(!is_gone_at_master && ReviveLog::open(&self.writer)?.has_unread(store));
        };
        Ok(state.log.is_needed_before(store, &state.in_flight, position)?
            || !revive::with_messages_before(store, &state.in_flight, position, 1)?.is_empty())
    }
}

/// Refuses a pop whose topic or group was deleted while it read.
fn check_exists(Writer { meta, .. }: &Writer, SourceName { group, topic, .. }: &SourceName) -> Result<(), Refusal> {
    if meta.groups.get(group).is_none() {
        let remark = format!("group {group} was deleted while it popped topic {topic}");
        return Err(Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark));
    }
    meta.topics.find(topic).map(drop)
}

/// Invisible times run on the monotonic clock, so that a step of the wall clock neither ends nor prolongs them.
fn uptime_ms(writer: &Writer) -> i64 {
    i64::try_from(writer.clock.uptime().as_millis()).unwrap_or(i64::MAX)
}
