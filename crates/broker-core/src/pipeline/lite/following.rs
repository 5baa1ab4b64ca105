//! Derives the state and the index from the log: at the start, on a slave, and before a broker serves as the master.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::message::RecordParts;
use rocketmq_env::{Clock, Fs, Unparker};
use rocketmq_store::{LitePlace, MessageStore, Reads, StoreError};

use super::Lite;
use super::checkpoint::{self, Reach};
use super::checkpoint_file::{CheckpointFile, FILE};
use super::reading::{horizon, index_entry};
use super::state::State;
use crate::event::BrokerEvent;
use crate::meta::Meta;
use crate::names;
use crate::pipeline::index::{Files, Index};
use crate::pipeline::waiters::QueueWaiters;

/// How much of the log is read under a lock.
pub(super) const STEP_BYTES: u64 = 4 << 20;
/// A broker takes up writing only once it has read its log, unless more than this is missing.
const MAX_AWAITED_BYTES: i64 = 1 << 30;
/// The checkpoint follows the log in steps of this size, or of eight times its own.
const CHECKPOINT_BYTES: i64 = 256 << 20;
const ROUND: Duration = Duration::from_millis(500);

type Attempt<T = ()> = Result<T, Box<dyn Error>>;

/// The lite topics of a master, for a slave whose own log cannot tell them.
#[derive(Debug)]
pub struct LiteSnapshot {
    state: State,
    reach: Reach,
}

impl LiteSnapshot {
    /// Reads what the master has sent.
    pub fn parse(bytes: &[u8]) -> std::io::Result<Self> {
        checkpoint::read(bytes).map(|(state, reach)| Self { state, reach })
    }

    /// It applies once the slave's log has reached this position.
    pub fn log_end(&self) -> i64 {
        self.reach.to
    }

    /// A slave whose log ends before this position cannot join the in-sync set.
    pub fn confirmed(&self) -> i64 {
        self.reach.confirmed
    }
}

fn add_to_index(index: &mut Index, record: &RecordParts<'_>) {
    if let Some(place) = LitePlace::of(record) {
        index.insert(index_entry(place, record.physical_offset()), 0);
    }
}

impl Lite {
    pub(crate) fn open(
        fs: &Arc<dyn Fs>,
        clock: Arc<dyn Clock>,
        store: Arc<MessageStore>,
        meta: Arc<Meta>,
        waiters: Arc<QueueWaiters>,
    ) -> Result<Arc<Self>, StoreError> {
        let mut file = CheckpointFile::new(fs, &meta.config().store.root);
        let repaired = |cause| meta.config().events.emit(BrokerEvent::Repaired { files: FILE, cause });
        let loaded = file.load(&store).unwrap_or_else(|error| {
            repaired(format!(
                "{error}; lite topics are read from the log again, and groups may get old messages again"
            ));
            None
        });
        if let Some(cause) = &file.fallback {
            repaired(format!("{cause}; its copy {FILE}.bak is used, and a damaged file is kept as {FILE}.damaged"));
        }
        let is_ahead = file.reach.take_if(|reach| reach.to > store.max_physical_offset()).is_some();
        if is_ahead {
            repaired("the commit log has lost its end; lite topics are read from it again".to_owned());
        }
        let (has_state, state) = (loaded.is_some(), loaded.filter(|_| !is_ahead).unwrap_or_default());
        let lite = Arc::new(Self {
            fs: Arc::clone(fs),
            clock,
            store,
            meta,
            waiters,
            saved: file.reach.map_or(0, |reach| reach.from).into(),
            cannot_save: false.into(),
            following: Mutex::default(),
            index_files: Mutex::default(),
            checkpoint: file.into(),
            state: state.into(),
            index: Mutex::default(),
            archive_copies: Arc::default(),
            is_active: false.into(),
            is_writer: false.into(),
            serving_since: None.into(),
            needs_snapshot_before: i64::MAX.into(),
            count: 0.into(),
            follower: Default::default(),
            server: Mutex::default(),
        });
        let weak = Arc::downgrade(&lite);
        lite.waiters.set_announcer(move |confirmed| {
            if let Some(lite) = weak.upgrade() {
                let mut state = lite.state.lock();
                state.announce(confirmed);
                lite.publish(&mut state);
            }
        });
        if has_state || lite.meta.topics.has_had_lite() {
            lite.load_index()?;
        }
        if is_ahead {
            // Before the log grows past it. The service repeats and reports a failure.
            let _ = lite.save(&mut lite.checkpoint.lock());
        }
        Ok(lite)
    }

    /// No record before this position concerns a lite topic.
    fn first_position(&self) -> Result<i64, StoreError> {
        // The end first: a record that is not in its queue yet is one of this broker's, and so of no lite topic.
        let mut position = self.store.max_physical_offset();
        for topic in self.parents().iter().map(String::as_str).chain([names::LITE_TOPIC_LOG]) {
            for queue in self.store.queues_of(topic) {
                let first = self.store.entries(topic, queue.queue_id(), 0, 1)?;
                position = first.iter().fold(position, |least, entry| least.min(entry.physical_offset));
            }
        }
        Ok(position.max(self.store.min_physical_offset()))
    }

    /// Those of the topic table, and those that have had lite topics.
    fn parents(&self) -> Vec<String> {
        let topics = self.meta.topics.all();
        let mut parents: Vec<_> = topics.iter().filter(|it| it.is_lite()).map(|it| it.name().to_owned()).collect();
        parents.extend(self.state.lock().parents.keys().map(ToString::to_string));
        parents.sort_unstable();
        parents.dedup();
        parents
    }

    fn load_index(&self) -> Result<(), StoreError> {
        let mut files = self.index_files.lock();
        if files.is_some() {
            return Ok(());
        }
        let (first, log_start) = (self.first_position()?, self.store.min_physical_offset());
        let begin = |index: &mut Index| {
            index.note = log_start;
            Ok(first)
        };
        let (loaded, mut index, damage) =
            Files::load(&self.fs, self.meta.config().store.root.join("lite"), &self.store, begin)?;
        if let Some(damage) = damage {
            let cause = format!("{damage}; the index of the lite topics is read from the log again");
            self.meta.config().events.emit(BrokerEvent::Repaired { files: "lite/", cause });
        }
        let mut state = self.state.lock();
        if state.applied.is_none() {
            (state.applied, state.needs_snapshot, index.note) = (Some(first), log_start > 0, log_start);
        }
        (*self.index.lock(), *files) = (index, Some(loaded));
        self.is_active.store(true, Ordering::Release);
        self.publish(&mut state);
        Ok(())
    }

    /// Begins to keep lite topics, if there is a parent.
    pub(crate) fn activate(&self) -> Attempt {
        if !self.is_active() && self.meta.topics.has_had_lite() {
            // Another caller may be doing the same, and is waited for.
            self.load_index()?;
            self.wake_follower();
        }
        Ok(())
    }

    pub(crate) fn set_follower(&self, service: Unparker) {
        self.follower.get_or_init(|| service);
    }

    /// Names the master's service, which is woken when this broker begins to serve.
    pub(crate) fn set_server(&self, service: Option<Unparker>) {
        *self.server.lock() = service;
    }

    pub(crate) fn wake_follower(&self) {
        self.follower.get().inspect(|service| service.unpark());
    }

    /// Says whether all records come through [`put`](Self::put) and the state from now on.
    pub(in crate::pipeline) fn set_writer(&self, is_writer: bool) {
        {
            let mut state = self.state.lock();
            self.is_writer.store(is_writer, Ordering::Release);
            if !is_writer && self.serving_since.write().take().is_some() {
                state.applied = Some(self.store.max_physical_offset());
                self.index.lock().resume_following(&self.store);
                state.resign();
                self.publish(&mut state);
            }
        }
        // The service continues after a failure, and reports it.
        let _ = self.activate().and_then(|()| self.catch_up(MAX_AWAITED_BYTES));
        self.wake_follower();
    }

    /// Lets a writer serve at once, unless it has more than `max_bytes` to read.
    pub(super) fn catch_up(&self, max_bytes: i64) -> Attempt {
        if !self.is_active() || !self.is_writer.load(Ordering::Acquire) {
            return Ok(());
        }
        let (applied, end) = (self.state.lock().applied, self.store.max_physical_offset());
        let (indexed, lacks_archive) = {
            let index = self.index.lock();
            (index.position(&self.store), index.note > 0)
        };
        let is_archived = |parent: &String| self.store.archived_bytes(parent) > 0;
        if end - indexed.min(applied.unwrap_or(end)) > max_bytes
            || lacks_archive && self.parents().iter().any(is_archived)
        {
            return Ok(());
        }
        while !self.follow()? {}
        Ok(())
    }

    /// Reads the next records, and returns whether none are left. A writer then begins to serve.
    fn follow(&self) -> Attempt<bool> {
        let _following = self.following.lock();
        let (is_full, lacks_archive) = {
            let index = self.index.lock();
            (index.is_full(), index.note > 0)
        };
        if is_full {
            self.write_index(false)?;
        }
        let is_copying = self.store.is_archive_incomplete() || Arc::strong_count(&self.archive_copies) > 1;
        let is_complete = !is_copying || self.is_writer.load(Ordering::Acquire);
        if lacks_archive && is_complete {
            self.read_archive()?;
        }
        let state = &mut *self.state.lock();
        let Some(from) = state.applied else { return Ok(true) };
        let (index, store, end) = (&mut *self.index.lock(), &*self.store, self.store.max_physical_offset());
        let indexed_from = index.position(store);
        let applied = store.walk_log(from, STEP_BYTES, |record| {
            state.apply_record(store, record);
            true
        });
        let is_indexed = index.follow(store, (STEP_BYTES, false), add_to_index)?;
        let (applied, log_start) = (applied?, store.min_physical_offset());
        (state.applied, state.needs_snapshot) = (Some(applied), state.needs_snapshot || from < log_start);
        if indexed_from < log_start {
            index.note = log_start;
        }
        state.forget_deleted(store);
        let is_done = is_indexed && applied >= end && (index.note == 0 || !is_complete);
        // A writer appends nothing for lite topics until it serves them.
        if is_done && self.is_writer.load(Ordering::Acquire) && index.note == 0 {
            index.stop_following();
            self.begin_serving(state);
        }
        self.publish(state);
        Ok(is_done)
    }

    fn begin_serving(&self, state: &mut State) {
        let (now, State { parents, called, .. }) = (self.clock.uptime(), &mut *state);
        for group in parents.values_mut().flat_map(|parent| parent.groups.values_mut()) {
            group.members.values_mut().for_each(|member| member.seen = now);
            group.offer_all(called);
        }
        (state.applied, state.needs_snapshot, *self.serving_since.write()) = (None, false, Some(now));
        self.server.lock().iter().for_each(Unparker::unpark);
    }

    /// Indexes the archived records that were not seen in the log. A state that is rebuilt gets them too.
    fn read_archive(&self) -> Attempt {
        let (store, before) = (&*self.store, self.index.lock().note);
        for (parent, queue) in
            self.parents().iter().flat_map(|it| store.queues_of(it).into_iter().map(move |of| (it, of)))
        {
            let (mut offset, mut is_past) = (0, false);
            while !is_past && store.is_archived(parent, queue.queue_id(), offset) {
                let add = |record: &[u8]| {
                    let Ok(record) = RecordParts::of(record) else { return false };
                    is_past = record.physical_offset() >= before;
                    if let Some(place) = LitePlace::of(&record).filter(|_| !is_past) {
                        let mut state = self.state.lock();
                        if state.needs_snapshot {
                            state.apply_archived(place, record.physical_offset());
                        }
                        add_to_index(&mut self.index.lock(), &record);
                    }
                    true
                };
                let read =
                    store.get_each(parent, queue.queue_id(), offset, 1_024, usize::MAX, None, Reads::Whole, add)?;
                offset = read.next_begin_offset.max(offset + 1);
                if self.index.lock().should_be_written() {
                    self.write_index(false)?;
                }
            }
        }
        let mut index = self.index.lock();
        index.note = if index.note == before { 0 } else { index.note };
        Ok(())
    }

    /// Runs `restore`, which makes archived records readable, and has them indexed afterwards. `before` returns the position before
    /// which a parent gets records back. That is saved first, so that a restart in between does not skip them.
    pub(crate) fn restoring(
        &self,
        before: impl Fn(&str) -> Option<i64>,
        restore: impl FnOnce() -> Result<(), StoreError>,
    ) -> Attempt {
        self.activate()?;
        let Some(before) = self.parents().iter().filter_map(|parent| before(parent)).max() else {
            return Ok(restore()?);
        };
        // Otherwise a concurrent read of the archive could miss the records and still clear the note.
        let _following = self.following.lock();
        if let Some(files) = &mut *self.index_files.lock() {
            let saved = files.raise_note(&self.index, before);
            saved.map_err(|error| format!("the files in lite/ cannot be written: {error}"))?;
        }
        Ok(restore()?)
    }

    /// A slave does not index its archive until the result is dropped.
    pub(crate) fn defer_archive(&self) -> Arc<()> {
        Arc::clone(&self.archive_copies)
    }

    fn write_index(&self, is_last: bool) -> Attempt {
        let parents: Vec<_> = self.state.lock().parents.keys().cloned().collect();
        let needed = parents.iter().map(|parent| self.store.stored_from(parent));
        // The archive's records may be in the index before the state knows their parent.
        let needed = if self.index.lock().note > 0 { 0 } else { needed.min().unwrap_or(0) };
        let Some(files) = &mut *self.index_files.lock() else { return Ok(()) };
        let written = files.maintain(&self.index, &self.store, horizon(needed), is_last);
        Ok(written.map_err(|error| format!("the files in lite/ cannot be written: {error}"))?)
    }

    fn save(&self, file: &mut CheckpointFile) -> Attempt {
        let saved = file.save(&self.state, &self.store);
        self.cannot_save.store(saved.is_err(), Ordering::Release);
        self.saved.store(file.reach.map_or(0, |reach| reach.from), Ordering::Release);
        Ok(saved.map_err(|error| format!("{} cannot be written: {error}", FILE))?)
    }

    /// One round of the service: follows the log, and writes the files.
    pub(crate) fn round(&self, is_last: bool) -> Attempt<Duration> {
        self.activate()?;
        if !self.is_active() {
            return Ok(Duration::MAX);
        }
        let is_done = self.follow()?;
        let saved = {
            let file = &mut *self.checkpoint.lock();
            let position = self.state.lock().applied.unwrap_or_else(|| self.store.max_physical_offset());
            let step = if is_last { 1 } else { CHECKPOINT_BYTES.max(8 * file.bytes as i64) };
            let wanted = self.store.wanted_log_start();
            let is_due = |Reach { from, .. }| position - from >= step || (from + 1..=position).contains(&wanted);
            if file.reach.is_none_or(is_due) || (file.lacks_copy && is_done) { self.save(file) } else { Ok(()) }
        };
        // The index's files cover only what is flushed, which the checkpoint has seen to.
        self.write_index(is_last).and(saved)?;
        Ok(if is_done { ROUND } else { Duration::ZERO })
    }

    /// Whether the checkpoint needs the log before a position. On a full disk it may have to wait for that space.
    pub(crate) fn needs_log_before(&self, position: i64) -> bool {
        let is_needed = self.is_active() && self.saved.load(Ordering::Acquire) < position;
        if is_needed {
            self.wake_follower();
        }
        is_needed && !(self.cannot_save.load(Ordering::Acquire) && self.store.lacks_space().unwrap_or(false))
    }

    /// Runs `shorten`, which truncates the log at `end`. The files are taken back first, so that no start skips what replaces it.
    pub(crate) fn truncating(&self, end: i64, shorten: impl FnOnce() -> Attempt) -> Attempt {
        let _following = self.following.lock();
        let Some(files) = &mut *self.index_files.lock() else { return shorten() };
        let file = &mut *self.checkpoint.lock();
        self.take_back(end)?;
        files.rewind(&self.index, end)?;
        if file.lacks_copy || file.reach.is_some_and(|reach| reach.to > end) {
            self.save(file)?;
        }
        shorten()?;
        self.index.lock().log_truncated(self.store.max_physical_offset());
        Ok(())
    }

    fn take_back(&self, end: i64) -> Result<(), StoreError> {
        let state = &mut *self.state.lock();
        if end < self.store.min_physical_offset() {
            *state = State { needs_snapshot: true, ..State::default() };
        } else {
            self.store.walk_log(end, u64::MAX, |record| {
                state.undo(record, end);
                true
            })?;
        }
        state.applied = Some(state.applied.unwrap_or(end).min(end));
        self.publish(state);
        Ok(())
    }

    /// Whether a slave has to get its master's [`LiteSnapshot`].
    pub(crate) fn needs_snapshot(&self) -> Attempt<bool> {
        self.activate()?;
        Ok(self.needs_snapshot_before.load(Ordering::Acquire) < self.store.min_physical_offset())
    }

    pub(crate) fn snapshot(&self) -> std::io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        checkpoint::write(
            &self.state,
            &self.store,
            self.waiters.confirmed().min(self.store.max_physical_offset()),
            &mut bytes,
        )
        .map(|_| bytes)
    }

    /// Durably replaces the state.
    pub(crate) fn adopt(&self, LiteSnapshot { mut state, reach }: LiteSnapshot) -> Attempt {
        let (_following, file) = (self.following.lock(), &mut *self.checkpoint.lock());
        // Exact at once, so that a truncation can take it back.
        let mut applied = reach.from;
        while applied < reach.to {
            applied = self.store.walk_log(applied, STEP_BYTES, |record| {
                state.apply_record(&self.store, record);
                true
            })?;
        }
        (state.applied, state.needs_snapshot) = (Some(applied), false);
        let replaced = std::mem::replace(&mut *self.state.lock(), state);
        drop(replaced);
        let saved = self.save(file);
        let state = &mut *self.state.lock();
        state.needs_snapshot |= saved.is_err();
        self.publish(state);
        saved
    }
}
