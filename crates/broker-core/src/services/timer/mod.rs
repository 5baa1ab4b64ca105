//! Timer messages: each waits in one topic, and is indexed by a wheel with a slot for each second until it is due
//! (`store/timer/TimerMessageStore.java`). The topic is the source of truth: wheel and log are rebuilt from it if they
//! cannot be trusted.

mod checkpoint;
mod counting;
mod departures;
mod dequeue;
mod enqueue;
mod follow;
mod log;
mod recover;
mod upcoming;
mod wheel;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::invalid_value;
use rocketmq_env::Fs;
use rocketmq_log::{LogError, with_causes};
use rocketmq_store::StoreConfig;
use rocketmq_store::StoreError;

use super::runner::Attempt;
use crate::derived::{DerivedState, Occasion, Presence};
use crate::error::BrokerError;
use crate::message::queue_entries::visit_entries;
use crate::meta::progress::Progress;
use crate::names;
use crate::pipeline::writer::Writer;
use checkpoint::{CheckpointFile, TimerCheckpoint};
use departures::RolledCopy;
use dequeue::OpenSlot;
pub(crate) use dequeue::{pending_until, recalled_id, roll_times, slot_end_ms};
use log::{TimerLog, Unit, unit_at};
pub(crate) use upcoming::Selection;
use wheel::Wheel;

pub(crate) const FILE: &str = "config/timercheck";
/// How long retention waits for a busy service before it leaves a file for its next round.
const LOCK_TIMEOUT: Duration = Duration::from_millis(100);
/// How often the checkpoint is written while messages arrive (`timerFlushIntervalMs`).
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// A round ends after this many batches, so that a backlog delays neither a stop nor the checkpoint.
const BATCHES_PER_ROUND: usize = 256;

/// Only a master delivers, and reports what it has to drop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Master,
    Slave,
}

/// The timer service and its files.
pub(crate) struct Timers {
    writer: Arc<Writer>,
    precision_ms: i64,
    /// In slots. A message that is due later than that from now is rolled.
    roll_window: i64,
    /// See [`TimerCheckpoint::aligned_to`].
    aligned_to: Option<i64>,
    wheel: Wheel,
    log: TimerLog,
    /// The next message of the timer topic to enqueue.
    queue_offset: i64,
    /// The messages before this offset were stored by another broker, or by an earlier run.
    inherited_end: i64,
    /// Copies among those whose originals have yet to leave the wheel. No checkpoint is written meanwhile.
    rolled: Vec<RolledCopy>,
    /// A checkpoint whose deliveries the wheel has yet to show: the master's, or the last one before a rebuild.
    to_reach: Option<TimerCheckpoint>,
    /// Slots of which a part has left the wheel, by time.
    open: BTreeMap<i64, OpenSlot>,
    /// Up to this slot, messages in the wheel may have been delivered by a process that died before its checkpoint.
    maybe_delivered: i64,
    /// Why wheel and log have to be rebuilt before anything is delivered.
    damage: Option<&'static str>,
    is_rebuilding: bool,
    /// A slave has removed the messages before this position of the commit log.
    expired_to: i64,
    /// No slot has a record before this position of the commit log, except the slots in `to_carry`.
    carried_to: i64,
    to_carry: Vec<i64>,
    /// The uptime at which the checkpoint has to be written; `None` while it is up to date.
    checkpoint_due: Option<Duration>,
    checkpointed: Duration,
    checkpoint: TimerCheckpoint,
    /// Whether `checkpoint` is a master's progress that the file lacks.
    is_copy_unsaved: bool,
    checkpoint_file: CheckpointFile,
}

/// Where the waiting messages are at one moment, for a reader that does not keep the service locked.
struct Snapshot {
    /// Of the slots.
    times: Vec<i64>,
    /// The first message of the timer topic that is in none of them.
    unread: i64,
}

impl Timers {
    /// Reads the files and checks them against each other and the timer topic.
    pub(crate) fn load(writer: Arc<Writer>, fs: &Arc<dyn Fs>) -> Result<Self, BrokerError> {
        let config = writer.meta.config();
        let (root, file_bytes) = (&config.store.root, config.mapped_file_size_timer_log);
        StoreConfig::check_range(
            "mappedFileSizeTimerLog",
            file_bytes,
            invalid_value::Unit::Bytes,
            crate::limits::MIN_TIMER_FILE_BYTES..=u64::MAX,
        )?;
        let failed = |path: PathBuf| move |source| BrokerError::ConfigFile { path, source };
        let checkpoint_file = CheckpointFile { fs: Arc::clone(fs), path: root.join(FILE) };
        let checkpoint = checkpoint_file.load().map_err(failed(checkpoint_file.path.clone()))?;
        let precision_ms = config.timer_precision_ms;
        let path = root.join("timerwheel");
        let wheel = if config.timer_wheel_file_enable {
            Wheel::load(Arc::clone(fs), path.clone(), checkpoint.read_ms / precision_ms)
        } else {
            Wheel::in_memory(Arc::clone(fs), path.clone())
        };
        let wheel = wheel.map_err(failed(path))?;
        let log = TimerLog::open(Arc::clone(fs), root.join("timerlog"), file_bytes);
        let mut timers = Self {
            precision_ms,
            roll_window: config.timer_roll_window_slot,
            aligned_to: checkpoint.aligned_to.filter(|window| *window == config.timer_roll_window_slot),
            wheel,
            log: log.map_err(StoreError::from)?,
            queue_offset: checkpoint.queue_offset,
            inherited_end: 0,
            rolled: Vec::new(),
            to_reach: None,
            open: BTreeMap::new(),
            maybe_delivered: 0,
            damage: None,
            is_rebuilding: false,
            expired_to: 0,
            carried_to: 0,
            to_carry: Vec::new(),
            checkpoint_due: None,
            checkpointed: Duration::ZERO,
            checkpoint,
            is_copy_unsaved: false,
            checkpoint_file,
            writer,
        };
        timers.damage = timers.recover()?;
        timers.correct_counts().map_err(StoreError::from)?;
        timers.share_checkpoint();
        let congested = timers.wheel.slots().iter().filter(|(_, slot)| slot.count > config.timer_congest_num_each_slot);
        timers.writer.congested_slots.lock().extend(congested.map(|(time, _)| *time));
        timers.report_checkpoint(timers.checkpoint.read_ms, timers.queue_offset);
        Ok(timers)
    }

    /// Takes the progress from a checkpoint, as long as this service has not delivered anything itself. What fell due
    /// since then still waits, and may be the ack of a pop whose invisible time has passed.
    fn report_checkpoint(&self, read_ms: i64, queue_offset: i64) {
        let now_ms = self.writer.clock.now_ms();
        let mut progress = self.writer.stats.timers.progress.lock();
        progress.queue_offset = queue_offset;
        // What is due exactly at the start of a slot was in the slot before. A checkpoint of a clock that ran ahead
        // says nothing of the timers that come after it.
        progress.delivered_ms = read_ms.min(now_ms);
        progress.caught_up_ms = now_ms;
    }

    /// How many messages are overdue, and how many are due within each bound (seconds from now) and not within the one before.
    pub(crate) fn waits<const N: usize>(&self, now_ms: i64, bounds: &[i64; N]) -> (i64, [i64; N]) {
        let (mut overdue, mut counts) = (0, [0; N]);
        for (time, slot) in self.wheel.slots() {
            let left_ms = time.saturating_mul(self.precision_ms) - now_ms;
            let class = bounds.iter().position(|bound| left_ms < bound * 1_000);
            let count = if left_ms < 0 { Some(&mut overdue) } else { class.and_then(|class| counts.get_mut(class)) };
            if let Some(count) = count {
                *count += i64::from(slot.count.max(0));
            }
        }
        (overdue, counts)
    }

    /// Shows `visit` the log positions of the records that wait for a topic with one of these hashes, until it returns false. It may
    /// also get others. The service goes on meanwhile.
    pub(crate) fn visit_waiting(
        timers: &Mutex<Self>,
        topic_hashes: &[i32],
        mut visit: impl FnMut(i64) -> Attempt<bool>,
    ) -> Attempt {
        let (store, Snapshot { times, unread }) = {
            let timers = timers.lock();
            (Arc::clone(&timers.writer.store), timers.snapshot())
        };
        for time in times {
            let units = timers.lock().units_of(time)?;
            for unit in units.iter().filter(|unit| topic_hashes.contains(&unit.topic_hash)) {
                if !visit(unit.physical_offset)? {
                    return Ok(());
                }
            }
        }
        visit_entries(&store, (names::TIMER_TOPIC, 0), unread, |entry| visit(entry.physical_offset))
    }

    fn snapshot(&self) -> Snapshot {
        match self.damage {
            Some(_) => Snapshot { times: Vec::new(), unread: 0 },
            None => Snapshot { times: self.wheel.slots().keys().copied().collect(), unread: self.queue_offset },
        }
    }

    /// The units of a slot, the newest first.
    fn units_of(&self, time: i64) -> Result<Vec<Unit>, LogError> {
        let (mut reader, mut at) = (self.log.reader(), self.wheel.get(time).map_or(-1, |slot| slot.last));
        let mut units = Vec::new();
        while let Some(unit) = unit_at(&mut reader, at)?.filter(|unit| unit.before < at) {
            at = unit.before;
            units.push(unit);
        }
        Ok(units)
    }

    /// Whether an undelivered message may lie before this position of the commit log.
    fn waits_before(&self, position: i64) -> Result<bool, StoreError> {
        let replicas = &self.writer.replicas;
        // The master carries waiting messages forward before it deletes a file.
        if !replicas.is_leading() && position <= replicas.upstream.lock().log_start {
            return Ok(false);
        }
        let unread = self.writer.store.entries(names::TIMER_TOPIC, 0, self.queue_offset, 1)?;
        let is_unread = unread.iter().any(|entry| entry.physical_offset < position);
        Ok(self.damage.is_some() || is_unread || !self.slots_before(position)?.is_empty())
    }

    /// The slots with a record before this position. A slot's first unit is its oldest.
    fn slots_before(&self, position: i64) -> Result<Vec<i64>, LogError> {
        let (mut reader, mut times) = (self.log.reader(), Vec::new());
        for (time, slot) in self.wheel.slots() {
            if unit_at(&mut reader, slot.first)?.is_none_or(|unit| unit.physical_offset < position) {
                times.push(*time);
            }
        }
        Ok(times)
    }

    /// Delivers what is due and returns the pause until there may be more. The last round only writes the checkpoint.
    pub(crate) fn round(&mut self, is_last: bool) -> Attempt<Duration> {
        let period_ms = self.precision_ms / 10;
        let pause =
            Duration::from_millis((period_ms - self.writer.clock.now_ms().rem_euclid(period_ms)).unsigned_abs());
        let has_more = if is_last { Ok(false) } else { self.advance() };
        if self.damage.is_none() && self.rolled.is_empty() {
            if self.checkpoint_due.is_some_and(|due| is_last || due <= self.writer.clock.uptime()) {
                self.write_checkpoint()?;
            }
            if is_last && !self.open.is_empty() {
                self.close_open_slots();
                self.write_checkpoint()?;
            }
            if self.checkpoint_due.is_none() {
                self.share_checkpoint();
            }
        }
        Ok(if has_more? { Duration::ZERO } else { pause })
    }

    /// Returns whether there is more to do at once.
    fn advance(&mut self) -> Attempt<bool> {
        for _ in 0..BATCHES_PER_ROUND {
            self.begin_rebuild()?;
            let now_ms = self.writer.clock.now_ms();
            // A slot is dequeued only when every recall and every rolled message for it is in the wheel.
            if !self.enqueue(Role::Master)? {
                continue;
            }
            self.finish_rebuild()?;
            if !self.dequeue_due(now_ms)? && !self.carry_forward(now_ms)? {
                let mut progress = self.writer.stats.timers.progress.lock();
                (progress.delivered_ms, progress.caught_up_ms) = (now_ms, now_ms);
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Handles a batch of the earliest slot; false if nothing is due.
    fn dequeue_due(&mut self, now_ms: i64) -> Attempt<bool> {
        match self.wheel.first() {
            Some((time, _)) if time * self.precision_ms <= now_ms => self.dequeue(time, now_ms, now_ms),
            _ => Ok(false),
        }
    }

    /// Rewrites the messages of a slot whose files retention wants to delete; false if there is none.
    fn carry_forward(&mut self, now_ms: i64) -> Attempt<bool> {
        let wanted = self.writer.store.wanted_log_start();
        if wanted > self.carried_to {
            (self.to_carry, self.carried_to) = (self.slots_before(wanted)?, wanted);
        }
        let Some(&time) = self.to_carry.last() else { return Ok(false) };
        // The whole slot moves, which keeps its order. One that is due leaves by itself.
        while time * self.precision_ms > now_ms && self.damage.is_none() && self.dequeue(time, now_ms, i64::MAX)? {}
        self.to_carry.pop();
        Ok(true)
    }

    fn changed(&mut self) {
        self.checkpoint_due.get_or_insert(self.checkpointed + CHECKPOINT_INTERVAL);
    }

    /// Makes everything durable, and then the checkpoint that records it (`TimerFlushService`).
    fn write_checkpoint(&mut self) -> Attempt {
        // First the deliveries: a slot that has left the wheel is not delivered again after a power cut.
        self.writer.store.flush()?;
        self.log.write_out()?;
        self.log.sync(self.checkpoint.log_end)?;
        self.wheel.flush()?;
        let now_ms = self.writer.clock.now_ms();
        let first_ms = self.wheel.first().map_or(now_ms, |(time, _)| time * self.precision_ms);
        let mut checkpoint = TimerCheckpoint {
            read_ms: first_ms.min(now_ms - now_ms.rem_euclid(self.precision_ms)),
            log_end: self.log.end(),
            queue_offset: self.queue_offset,
            version: self.checkpoint.version.clone(),
            slots: Some(self.wheel.slots().len() as i64),
            aligned_to: self.alignment(),
            is_copy: false,
        };
        checkpoint.version.next(0, now_ms);
        self.checkpoint_file.write(&checkpoint).map_err(|error| format!("cannot write config/timercheck: {error}"))?;
        (self.checkpoint, self.checkpoint_due, self.checkpointed) = (checkpoint, None, self.writer.clock.uptime());
        let in_use = || self.wheel.slots().values().map(|slot| slot.first).min().unwrap_or(i64::MAX);
        Ok(self.log.remove_expired(self.writer.store.min_physical_offset(), in_use)?)
    }
}

impl DerivedState for Mutex<Timers> {
    fn needs_log_before(&self, _: &Writer, position: i64) -> Result<bool, StoreError> {
        self.try_lock_for(LOCK_TIMEOUT).map_or(Ok(true), |timers| timers.waits_before(position))
    }

    fn loss(&self, writer: &Writer, _: &str, _: Presence) -> Result<Option<&'static str>, StoreError> {
        let is_lost = self.lock().queue_offset == 0 && writer.store.max_offset(names::TIMER_TOPIC, 0)? > 0;
        Ok(is_lost.then_some("the timer messages in the commit log that are due may be delivered again"))
    }

    fn before_truncation(&self) -> Attempt {
        self.lock().give_up_wheel(i64::MAX)
    }

    fn reconcile(&self, _: &Writer, occasion: Occasion) -> Result<(), BrokerError> {
        self.lock().fit_to_log(occasion).map_err(|error| BrokerError::Replication(with_causes(&*error)))
    }

    /// The checkpoint has each slot that is finished, and the next master looks up the messages of an open one.
    fn pass_on(&self, _: &Writer) -> Attempt {
        Ok(())
    }

    fn share(&self, writer: &Writer, progress: &mut Progress) {
        progress.timers = Some(writer.meta.timer_checkpoint.lock().clone());
    }

    fn adopt(&self, writer: &Writer, progress: &mut Progress, durably: bool) -> Attempt {
        if let Some(checkpoint) = progress.timers.take() {
            writer.meta.timer_checkpoint.lock().clone_from(&checkpoint);
            *writer.meta.sent_timer_checkpoint.lock() = Some(checkpoint);
        }
        if durably { self.lock().take_master_checkpoint() } else { Ok(()) }
    }
}
